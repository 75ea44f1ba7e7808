// Keeps the page current: it fetches the same address with the user's token, and patches what differs. All markup is
// the server's. Short requests instead of a stream leave the browser's six connections to other tabs.

const [POLL_MS, SOON_MS, ANSWER_MS, STALE_MS] = [2000, 250, 4000, 8000];
const byId = (id) => document.getElementById(id);
const main = byId("main");
const replicas = document.body.dataset.replicas;
const maps = new WeakMap();
const logouts = new BroadcastChannel("logout");
let token = localStorage.getItem("token");
let [timer, request, isPaused] = [0, null, false];
// The address that is shown, the time of its state, and a message for the user beside the server's.
let [shown, currentAt, told] = [null, 0, ""];
let pointedAt = -Infinity;
history.scrollRestoration = "manual";

const write = (node, text) => node.textContent === text || (node.textContent = text);
const here = () => location.pathname + location.search;

// Takes the credential from the fragment: a code from `borgcfg web`, or the token from another replica's page.
async function logIn() {
  const given = new URLSearchParams(location.hash.slice(1));
  if (!given.has("code") && !given.has("token")) return;
  history.replaceState(null, "", here());
  const isCode = given.has("code");
  const headers = { Authorization: `Bearer ${encodeURIComponent(given.get(isCode ? "code" : "token"))}` };
  const answer = await fetch(isCode ? "/login" : "/", { method: isCode ? "POST" : "HEAD", headers }).catch(() => null);
  if (!answer?.ok) return (told = "That link was used already, is too old, or is for another replica.");
  told = isCode ? "" : "Failover: the page has moved to this replica.";
  localStorage.setItem("token", (token = isCode ? await answer.text() : given.get("token")));
}

function logOut() {
  [token, told] = [null, ""];
  load();
}

function showLogin() {
  write(byId("notice"), told);
  if (!shown && main.querySelector("h1")) return;
  [shown, byId("session").hidden, document.title] = [null, true, "Log in"];
  byId("top").replaceChildren();
  main.replaceChildren(byId("login").content.cloneNode(true));
}

// Makes a node like another, and keeps what the user has done to it: focus, selection, typing, open details.
function patch(old, fresh) {
  if (old.nodeName !== fresh.nodeName || old.className !== fresh.className) return old.replaceWith(fresh);
  if (old.nodeType === Node.TEXT_NODE) return write(old, fresh.textContent);
  if (old.isEqualNode(fresh)) return;
  if (old.nodeName === "FORM") return old.contains(document.activeElement) || old.replaceWith(fresh);
  if (old.nodeName === "TBODY" && wouldShift(old, fresh)) return;
  const own = { DETAILS: ["open"], CANVAS: ["width", "height"] }[old.nodeName] ?? [];
  for (const name of old.getAttributeNames()) if (!fresh.hasAttribute(name) && !own.includes(name)) old.removeAttribute(name);
  for (const { name, value } of fresh.attributes) if (old.getAttribute(name) !== value) old.setAttribute(name, value);
  const [before, after] = [[...old.childNodes], [...fresh.childNodes]];
  // Parts come and go in the middle of a page: those around them stay if they are matched from both ends.
  while (before.length && after.length && before.length !== after.length && isAlike(before[0], after[0])) {
    patch(before.shift(), after.shift());
  }
  const extra = before.length - after.length;
  if (extra > 0) before.splice(0, extra).forEach((node) => node.remove());
  if (extra < 0) after.splice(0, -extra).forEach((node) => old.insertBefore(node, before[0] ?? null));
  before.forEach((node, at) => patch(node, after[at]));
}

const isAlike = (a, b) => a.nodeName === b.nodeName && a.className === b.className;

// Rows must not move while somebody is about to click one.
function wouldShift(old, fresh) {
  const links = (body) => [...body.querySelectorAll("a")].map((it) => it.getAttribute("href")).join();
  return performance.now() - pointedAt < POLL_MS && old.matches(":hover") && links(old) !== links(fresh);
}

function show(page) {
  const [before, now] = [shown, (shown = new URL(location))];
  const isNew = before && before.pathname !== now.pathname;
  const values = [...page.querySelectorAll("form [name]")].map((it) => [it.name, it.value]);
  const focused = document.activeElement;
  const href = main.contains(focused) && focused.getAttribute("href");
  if (isNew) main.replaceChildren();
  patch(byId("top"), page.getElementById("top"));
  patch(main, page.getElementById("main"));
  document.title = page.title;
  byId("session").hidden = false;
  currentAt = performance.now() - Number(main.dataset.ageMs);
  write(byId("notice"), `${told} ${main.dataset.notice}`.trim());
  if (before?.search !== now.search) values.forEach(([name, value]) => (main.querySelector("form").elements[name].value = value));
  if (isNew) {
    main.focus({ preventScroll: true });
    scrollTo(0, history.state?.scrollY ?? 0);
  } else if (href && (!focused.isConnected || focused.getAttribute("href") !== href)) {
    [...main.querySelectorAll("a")].find((it) => it.getAttribute("href") === href)?.focus({ preventScroll: true });
  }
  drawMap();
  showAge();
}

function showAge() {
  const age = performance.now() - currentAt;
  const text = age < 120e3 ? `${Math.floor(age / 1e3)} s` : `${Math.floor(age / 60e3)} min`;
  write(byId("age"), `As of ${text} ago`);
  byId("age").classList.toggle("stale", age > STALE_MS);
}

function drawMap() {
  const canvas = main.querySelector(".map");
  if (!canvas) return;
  if (!maps.has(canvas)) maps.set(canvas, new MachineMap(canvas, choose));
  const items = canvas.dataset.shares.split(",");
  const shares = items.map((it) => (it === "x" ? null : parseInt(it) / 100));
  const rows = [...items.keys()].filter((row) => items[row]);
  if ("byValue" in canvas.dataset) sortByValue(rows, shares);
  maps.get(canvas).draw(shares, rows, Number(canvas.dataset.chosen ?? -1), (row) => items[row].endsWith("d"));
  drawLegend(main.querySelector(".legend"));
}

function choose(row) {
  main.querySelector(".map").dataset.chosen = row;
  drawMap();
  history.replaceState(null, "", changed([["chosen", row]]));
  load();
}

function changed(pairs) {
  const url = new URL(location);
  for (const [name, value] of pairs) value === "" ? url.searchParams.delete(name) : url.searchParams.set(name, value);
  return url;
}

// Moves to the first other replica that knows a leader. Only the navigation carries the token, in its fragment.
async function failOver() {
  for (const origin of replicas.split(" ").filter(Boolean)) {
    const answer = await fetch(`${origin}/healthz`, { signal: AbortSignal.timeout(POLL_MS) }).catch(() => null);
    if (!answer?.ok) continue;
    // A copy that stayed here would outlive a logout there. Other tabs have theirs in memory.
    localStorage.removeItem("token");
    return location.replace(`${origin}${here()}#token=${token}`);
  }
}

function stop() {
  clearTimeout(timer);
  request?.abort();
}

async function load() {
  stop();
  const own = (request = new AbortController());
  if (!token) return showLogin();
  try {
    const signal = AbortSignal.any([own.signal, AbortSignal.timeout(ANSWER_MS)]);
    const answer = await fetch(location.origin + here(), { headers: { Authorization: `Bearer ${token}` }, signal });
    // The token stays: a replica that has just started may not know its issuer yet.
    if (answer.status === 401) {
      showLogin();
    } else {
      const page = new DOMParser().parseFromString(await answer.text(), "text/html");
      if (!page.getElementById("main")) throw new Error(answer.statusText);
      // The content security policy names the replicas, and is fixed when the document loads.
      if (page.body.dataset.replicas !== replicas) return location.reload();
      show(page);
      if (Number(main.dataset.ageMs) > STALE_MS) await failOver();
    }
  } catch {
    if (own.signal.aborted) return;
    write(byId("notice"), "This replica does not answer. The page keeps trying, here and at the other replicas.");
    await failOver();
  }
  if (own.signal.aborted || document.hidden) return;
  const isComing = main.querySelector(".coming");
  if (isComing || !isPaused) timer = setTimeout(load, isComing ? SOON_MS : POLL_MS);
}

function go(url) {
  [told, pointedAt] = ["", -Infinity];
  history.replaceState({ scrollY }, "");
  if (String(url) !== location.href) history.pushState(null, "", url);
  return load();
}

addEventListener("click", async (event) => {
  const link = event.target.closest("a");
  if (!link || event.button || event.ctrlKey || event.metaKey || event.shiftKey || event.altKey) return;
  event.preventDefault();
  if (link.matches(".skip")) return main.focus();
  const turnsPage = link.rel;
  await go(link.href);
  if (turnsPage) main.querySelector("table")?.scrollIntoView();
});
addEventListener("submit", (event) => {
  event.preventDefault();
  go(changed([...new FormData(event.target), ["page", ""], ["until", ""]]));
});
addEventListener("change", (event) => event.target.matches("select") && event.target.form.requestSubmit());
addEventListener("keydown", (event) => {
  if (event.key === "Enter" && event.target.matches(".map")) main.querySelector(".machine a")?.click();
});
addEventListener("pointermove", () => (pointedAt = performance.now()));
addEventListener("popstate", () => logIn().then(load));
addEventListener("storage", (event) => event.key === "token" && event.newValue && (token = event.newValue) && load());
logouts.addEventListener("message", logOut);
addEventListener("resize", drawMap);
darkScheme.addEventListener("change", drawMap);
document.addEventListener("visibilitychange", () => document.hidden || isPaused || load());
byId("pause").addEventListener("click", () => {
  isPaused = !isPaused;
  write(byId("pause"), isPaused ? "Resume" : "Pause");
  isPaused ? stop() : load();
});
byId("logout").addEventListener("click", () => {
  localStorage.removeItem("token");
  logouts.postMessage(null);
  logOut();
});
setInterval(showAge, 500);
logIn().then(load);
