// The page of `experiments why`. `explorer.rs` describes the data. Names only become text nodes.

const byId = (id) => document.getElementById(id);
const runs = JSON.parse(byId("data").textContent);
const [slider, colour, order] = ["time", "colour", "order"].map(byId);
// Policies drain at different times.
const times = [...new Set(runs.flatMap((run) => run.samples.map((it) => it.time)))].sort((a, b) => a - b);
const resources = ["CPU", "memory", "GPU"].slice(0, runs[0].machines.some((it) => it.capacity[2]) ? 3 : 2);
let chosen = -1;

const number = new Intl.NumberFormat("en", { maximumFractionDigits: 2 }).format;
const percent = (share) => `${(100 * share).toFixed(1)}\u00a0%`;
const twoDigits = (it) => String(Math.floor(it) % 60).padStart(2, "0");
const clock = (seconds) => `${Math.floor(seconds / 3600)}:${twoDigits(seconds / 60)}:${twoDigits(seconds)}`;
const units = ["cores", "GiB", "GPUs"];
const inUnits = ([cpu, ram, gpu]) => [cpu / 1000, ram / 1024, gpu / 1000].slice(0, resources.length);
const capacityOf = ({ capacity: [cpu, ram, gpu] }) => inUnits([cpu, ram / 2 ** 20, gpu]);
// The lower end of each bin of free room: 0, then powers of two, since tasks differ by orders of magnitude.
const bins = resources.map((_, at) => {
  const most = runs[0].machines.reduce((most, it) => Math.max(most, capacityOf(it)[at]), 0);
  const last = Math.floor(Math.log2(most));
  return most ? [0, ...Array.from({ length: 9 }, (_, step) => 2 ** (last - 8 + step))].filter((it) => !it || it >= 0.25 || it >= most / 16) : [];
});
const stateAt = (machine, at) => machine.states.findLast((it) => it[0] <= at)[1];

function element(name, ...children) {
  const made = document.createElement(name);
  made.append(...children);
  return made;
}

function table(caption, columns, rows) {
  const line = (kind, cells) => element("tr", ...cells.map((it) => element(kind, it)));
  const head = rows.length ? [element("thead", line("th", columns))] : [];
  return element("table", element("caption", caption), ...head, element("tbody", ...rows.map((it) => line("td", it))));
}

function counted(what, count, listed) {
  const sum = listed.reduce((a, b) => a + b, 0);
  return `${what}: ${number(count)}${sum < count ? `, of which ${number(sum)} are listed` : ""}`;
}

function choose(row) {
  chosen = row;
  sides.forEach((side) => side.showMachines());
}

class Side {
  constructor(section, index) {
    this.part = (selector) => section.querySelector(selector);
    this.part("select").selectedIndex = Math.min(index, runs.length - 1);
    this.map = new MachineMap(this.part(".map"), choose);
    this.openJobs = new Set();
  }

  show(time) {
    this.run = runs[this.part("select").selectedIndex];
    this.at = this.run.samples.findLastIndex((it) => it.time <= time);
    const sample = this.run.samples[this.at];
    const { packing } = sample;
    const stranded = resources.map((it) => `${percent(packing[`stranded_${it.toLowerCase()}`])} of ${it}`);
    const age = sample.time < time ? `As of ${clock(sample.time)}. ` : "";
    this.part(".totals").textContent = `${age}Stranded: ${stranded.join(", ")}. Empty machines: ${percent(packing.empty_machines)}.`;
    this.showMachines();
    this.showQueue(sample);
    this.showPreemptions(sample);
  }

  showMachines() {
    const { machines, texts } = this.run;
    const column = Number(colour.value);
    const shares = machines.map((it) => stateAt(it, this.at)).map((it) => it && it[column] / 1000);
    const rows = [...shares.keys()];
    if (order.selectedIndex) sortByValue(rows, shares);
    this.map.draw(shares, rows, chosen);
    const machine = machines[chosen];
    this.part(".machine").textContent = machine ? this.describe(machine) : "Choose a machine to see its tasks.";
    if (!machine) return;
    const tasks = machine.tasks.filter(([, first, last]) => first <= this.at && this.at <= last);
    const cells = ([[job, index, priority, ...size]]) => [`${texts[job]}/${index}`, priority, ...inUnits(size).map(number)];
    const columns = ["task", "priority", ...units.slice(0, resources.length)];
    this.part(".tasks").replaceChildren(table(`Tasks on this machine, with their limits: ${tasks.length}`, columns, tasks.map(cells)));
  }

  describe(machine) {
    const state = stateAt(machine, this.at);
    if (!state) return `Machine ${machine.name} is down.`;
    const [cpu, ram, gpu] = machine.capacity;
    const sizes = [`${number(cpu / 1000)} cores`, `${number(ram / 2 ** 30)} GiB`, `${gpu / 1000} GPUs`];
    const part = (_, at) => `${sizes[at]}, ${percent(state[at] / 1000)} allocated and ${percent(state[at + 3] / 1000)} stranded`;
    return `Machine ${machine.name}: ${resources.map(part).join("; ")}.`;
  }

  // Returns what is free on each machine that is up. Shares are stored in thousandths, so this is the largest amount that
  // rounds to the stored share, and a round amount does not come back a little short.
  freeRoom() {
    const states = this.run.machines.map((it) => [capacityOf(it), stateAt(it, this.at)]).filter((it) => it[1]);
    return states.map(([capacity, state]) => capacity.map((it, at) => Math.max(0, state[at] < 1000 ? it * (1 - Math.max(0, state[at] - 0.5001) / 1000) : 0)));
  }

  // Both sides have one scale. The machines with enough room for one waiting task are green. That task belongs to the job
  // that the page is about, or else to the most important job.
  showRoom(allCounts, tallest) {
    const room = this.freeRoom();
    const { queue } = this.run.samples[this.at];
    const named = queue.find(([job]) => this.run.texts[job] === slider.dataset.job);
    const first = named ?? queue[0];
    const subject = named ? `A task of “${slider.dataset.job}”` : "The first waiting task";
    const figures = allCounts.map((counts, at) => {
      const need = first && inUnits(first.slice(5))[at];
      const fitting = histograms(room.filter((free) => need > 0 && free[at] >= need))[at];
      const bars = counts.map((count, bin) => {
        const bar = element("i");
        bar.style.height = `${count && Math.max(1, (46 * count) / tallest[at])}px`;
        const item = element("li", element("div", count ? number(count) : "", bar), element("span", number(bins[at][bin])));
        item.ariaLabel = `from ${number(bins[at][bin])} ${units[at]}: ${count}`;
        bar.style.setProperty("--fitting", `${count && (100 * fitting[bin]) / count}%`);
        return item;
      });
      const legend = fitting.some(Boolean) ? " Green shows the machines with that much free." : " No machine has that much free.";
      const wanted = need ? `. ${subject} needs ${number(need)}.${legend}` : "";
      return element("figure", element("figcaption", `Machines by free ${resources[at]} (${units[at]})${wanted}`), element("ol", ...bars));
    });
    this.part(".room").replaceChildren(...figures.filter((_, at) => bins[at].length));
  }

  showQueue({ queue, waiting }) {
    const { texts } = this.run;
    const rows = queue.map(([job, priority, count, seconds, reason, ...size]) => {
      const why = element("details", element("summary", texts[job]), texts[reason]);
      why.open = this.openJobs.has(texts[job]);
      why.addEventListener("toggle", () => this.openJobs[why.open ? "add" : "delete"](texts[job]));
      return [why, priority, number(count), ...inUnits(size).map(number), clock(seconds)];
    });
    const caption = counted("Waiting tasks", waiting, queue.map((it) => it[2]));
    this.part(".queue").replaceChildren(table(caption, ["job (click for the reason)", "priority", "tasks", ...units.slice(0, resources.length), "waited"], rows));
  }

  showPreemptions({ preemptions, preempted }) {
    const { machines, texts } = this.run;
    const rows = preemptions.map(([[job, by, row], count]) => {
      const button = element("button", machines[row].name);
      button.addEventListener("click", () => choose(row));
      return [texts[job], texts[by] ?? "its gang or the queue discipline", button, count];
    });
    const caption = counted("Preemptions since the last sample", preempted, preemptions.map((it) => it[1]));
    this.part(".preemptions").replaceChildren(table(caption, ["job", "preempted by", "machine", "tasks"], rows));
  }
}

function histograms(room) {
  return bins.map((ends, at) => {
    const counts = ends.map(() => 0);
    if (ends.length) for (const free of room) counts[ends.findLastIndex((it) => it <= free[at])]++;
    return counts;
  });
}

// Draws the number of waiting tasks of both sides above the slider.
function showLengths() {
  const lengths = sides.map(({ run }) => times.map((time) => run.samples.findLast((it) => it.time <= time).waiting));
  const most = Math.max(...lengths.flat());
  const paths = lengths.map((counts, side) => {
    const path = document.createElementNS(byId("lengths").namespaceURI, "path");
    const points = counts.map((count, at) => `${at / Math.max(1, times.length - 1)} ${1 - count / (most || 1)}`);
    path.setAttribute("d", `M${points.join(" ")}`);
    path.classList.add(`c${side}`);
    return path;
  });
  byId("lengths").replaceChildren(...paths);
  byId("lengths").ariaLabel = `Waiting tasks over time, from 0 to ${number(most)}`;
  const keys = lengths.map((counts, side) => {
    const key = element("span", `${number(counts[slider.value])} waiting (peak ${number(Math.max(...counts))}): ${sides[side].run.policy}`);
    key.classList.add(`c${side}`);
    return key;
  });
  byId("keys").replaceChildren(...keys);
}

// Returns the position of the resource with the largest allocated share, over all runs and samples.
function scarcestResource() {
  const shares = resources.map((_, resource) => {
    let allocated = 0;
    let available = 0;
    for (const { machines, samples } of runs) {
      for (const { capacity, states } of machines) {
        for (const [index, [firstSample, state]] of states.entries()) {
          if (!state) continue;
          const sampleCount = (states[index + 1]?.[0] ?? samples.length) - firstSample;
          allocated += sampleCount * capacity[resource] * state[resource];
          available += sampleCount * capacity[resource];
        }
      }
    }
    return available ? allocated / available : 0;
  });
  return shares.indexOf(Math.max(...shares));
}

function show() {
  const time = times[slider.value];
  slider.ariaValueText = byId("clock").textContent = clock(time);
  drawLegend(byId("legend"));
  sides.forEach((side) => side.show(time));
  const counts = sides.map((side) => histograms(side.freeRoom()));
  const tallest = bins.map((_, at) => Math.max(...counts.flatMap((it) => it[at])));
  sides.forEach((side, index) => side.showRoom(counts[index], tallest));
  showLengths();
}

for (const [kind, first] of [["allocated", 0], ["stranded", 3]]) {
  resources.forEach((name, at) => colour.add(new Option(`${kind} ${name}`, first + at)));
}
const sides = [...document.querySelectorAll("section")].map((section, index) => new Side(section, index));
slider.max = times.length - 1;
slider.value = slider.dataset.start ? times.indexOf(Number(slider.dataset.start)) : Math.floor(times.length / 2);
// A packing has only one moment.
slider.closest(".time").hidden = times.length === 1;
colour.value = scarcestResource();
addEventListener("input", show);
addEventListener("resize", show);
darkScheme.addEventListener("change", show);
show();
