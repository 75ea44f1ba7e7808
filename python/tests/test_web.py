"""The web page of a live cell, in headless Chromium, by keyboard and accessibility tree."""

import json
import re
import shlex
import ssl
import subprocess
from urllib.parse import quote

import pytest
from support import LocalCell, chromium, fetch, installed, program, running, until, watched, with_local_cell

pytestmark = with_local_cell

expect = pytest.importorskip("playwright.sync_api").expect

NAME = '<b>"onfocus="x()"autofocus="%#'
SECRET = "s3cr3t"
SCRIPT = "<script>alert(1)</script>"
PAGES = ["/", "/jobs", "/job/web", "/task/web/0", "/task/huge/0", "/queue", "/machines", "/events"]


@pytest.fixture(scope="module")
def cell(tmp_path_factory):
    with LocalCell(tmp_path_factory.mktemp("web"), "--masters=1", "--web") as cell:
        cell.origin = f"http://{cell.described()['web'][0]}"
        cell("settings", "queue=easy")
        always = {"run": {"restart": "always"}, "container": {"env": {"PASSWORD": SECRET}}}
        cell.submit("web", "echo started with $PASSWORD; exec sleep 1000", count=2, **always)
        cell.submit("huge", limit={"cpu": 3, "ram": "64MiB"}, run={"restart": "never"})
        cell.submit("crash", "echo no such file >&2; exit 3", run={"restart": "never"})
        cell.submit(NAME, f"echo '{SCRIPT}'; exec sleep 1000", user=NAME, run={"restart": "always"})
        cell.submit("..", run={"restart": "always"})
        for job, phase, count in [("web", "running", 2), ("crash", "failed", 1), (NAME, "running", 1)]:
            cell.wait(job, phase, count)
        yield cell


@pytest.fixture(scope="module")
def browser():
    with chromium() as browser:
        yield browser


@pytest.fixture
def visit(cell, browser):
    """Return a function that logs a user in, in a browser profile of their own."""
    visits = []

    def visit(user, path=None, **options):
        page = browser.new_context(**options).new_page()
        visits.append((page, watched(page, lambda url: url.startswith(cell.origin))))
        page.goto(cell.link(user))
        expect(page.get_by_role("heading", name="Overview")).to_be_visible()
        if path:
            page.goto(cell.origin + path)
        return page

    yield visit
    for page, problems in visits:
        page.context.close()
        assert problems == []


def column(page, table, number=1):
    return page.get_by_role("table", name=table).locator(f"td:nth-child({number})")


def test_borgcfg_opens_the_page_logged_in_and_its_link_works_once(cell, browser, tmp_path):
    assert f"web page: {cell.origin}\n" in cell.said
    opener, opened = tmp_path / "opener", tmp_path / "opened"
    opener.write_text(f'echo "$1" > {opened}.new; mv {opened}.new {opened}')
    cell.environment["BROWSER"] = f"sh {opener}"
    link = cell("web", "--user", "ann")
    assert until(lambda: opened.exists() and opened.read_text()) == link
    first, second = browser.new_page(), browser.new_page()
    first.goto(link)
    expect(first.get_by_role("banner")).to_contain_text("ann at replica 1")
    assert first.url == f"{cell.origin}/" and first.context.cookies() == []
    second.goto(link)
    expect(second.get_by_role("status")).to_contain_text("used already")
    first.goto(f"{cell.origin}/jobs#token=junk")
    expect(first.get_by_role("heading", name="Jobs")).to_be_visible()
    first.get_by_role("button", name="Log out").click()
    for page in (first, second):
        page.reload()
        expect(page.get_by_role("heading", name="Log in")).to_be_visible()
        page.context.close()


def test_keys_lead_from_the_overview_to_why_a_task_is_pending(cell, visit):
    page, presses = visit("ann"), 0
    while page.evaluate("document.activeElement.textContent") != "huge/0":
        page.keyboard.press("Tab")
        presses += 1
        assert presses < 15
        assert page.evaluate("getComputedStyle(document.activeElement).outlineStyle") == "solid"
    page.keyboard.press("Enter")
    lines = [line for line in cell("why", "huge/0").splitlines() if "has waited for" not in line]
    assert any("less CPU" in line for line in lines)
    for line in lines:
        expect(page.get_by_role("region", name="Why")).to_contain_text(line)
    expect(page.get_by_role("main")).to_be_focused()
    page.get_by_role("link", name="Queue").press("Enter")
    (queued,) = cell.json("queue")["jobs"]
    expect(page.get_by_role("row", name=queued["job"])).to_contain_text(queued["reason"])
    page.go_back()
    expect(page.get_by_role("heading", name="Task huge/0")).to_be_visible()


def test_a_dead_task_shows_its_cause_its_logs_and_its_machine(cell, visit):
    page = visit("ann")
    page.get_by_role("list", name="Needs attention").get_by_role("link", name="crash/0").click()
    expect(page.get_by_role("region", name="Why")).to_contain_text("exit code 3")
    expect(page.get_by_role("group", name="Logs")).to_have_text("no such file")
    last_run = rf"on py{cell.port}\S* for [\d.]+ s.*The task caused its end: exit-code"
    expect(page.get_by_role("main")).to_contain_text(re.compile(last_run))
    placements = page.get_by_role("table", name="Placements: 1")
    expect(placements).to_contain_text("failed: exit code 3")
    placements.get_by_role("link", name=f"py{cell.port}").click()
    findings = page.get_by_role("list", name="Needs attention")
    expect(findings).to_contain_text("1 failure here in the last hour. The latest: crash/0 failed")
    findings.get_by_role("link", name="1 failure").click()
    expect(column(page, "Events", 2)).to_have_text([re.compile("crash/0 failed: exit code 3")])


def test_the_numbers_are_those_of_borgcfg(cell, visit):
    cell.wait("..", "running")
    page, status = visit("ann"), cell.json("status")
    for phase in ("running", "pending"):
        expect(
            page.get_by_role("link", name=f"{status['cell']['tasks'][phase]} {phase} tasks")
        ).to_be_visible()
    machines = cell.json("machines")["machines"]
    reserved = sum(it["capacity"]["cpu_milli"] - it["free_by_reservations"]["cpu_milli"] for it in machines)
    cpu = page.get_by_role("figure").filter(has_text="CPU")
    expect(cpu).to_contain_text(f"capacity 2 coreslimits 0.2 coresreservations {reserved / 1000} cores")
    expect(page.get_by_role("figure").filter(has_text="Memory")).to_contain_text(re.compile(r"usage \S+ .iB"))
    page.get_by_role("link", name="Jobs", exact=True).click()
    page.get_by_role("link", name="job", exact=True).click()
    expect(column(page, "Jobs")).to_have_text([it["name"] for it in status["jobs"]])
    expect(column(page, "Jobs", 6)).to_have_text([str(it["counts"]["running"]) for it in status["jobs"]])
    page.get_by_role("combobox", name="With tasks").select_option("pending")
    expect(column(page, "Jobs")).to_have_text(["huge"])
    page.get_by_role("combobox", name="With tasks").focus()
    page.go_back()
    expect(page.get_by_role("combobox", name="With tasks")).to_have_value("")


def test_the_page_updates_itself_and_its_commands_work(cell, visit):
    cell.submit("short;lived", run={"restart": "always"})
    page = visit("ann", "/jobs?name=short")
    page.get_by_role("link", name="short;lived").click()
    expect(page.get_by_role("row", name="short;lived/0 running")).to_be_visible()
    expect(page.get_by_role("banner")).to_contain_text(re.compile(r"As of \d+ s ago"))
    spec = page.get_by_text("Show the spec")
    spec.press("Enter")
    cell(*shlex.split(page.get_by_text("borgcfg kill").inner_text())[1:], "--user", "ann")
    expect(page.get_by_role("row", name="short;lived/0 killed", exact=False).first).to_be_visible()
    expect(spec).to_be_focused()
    expect(page.get_by_text('"exec sleep 1000"')).to_be_visible()


def test_only_its_owner_sees_to_which_file_a_task_writes(cell, visit):
    cell.submit("writer", "echo hello", run={"restart": "never", "output": "/tmp/out-${BORG_INDEX}"})
    cell.wait("writer", "finished", 1)
    expect(visit("ann", "/task/writer/0").get_by_role("main")).to_contain_text("its output to /tmp/out-0")
    of_stranger = visit("stranger", "/task/writer/0").get_by_role("main")
    expect(of_stranger).to_contain_text("Task writer/0")
    expect(of_stranger).not_to_contain_text("/tmp/out-0")


def test_the_queue_page_says_whether_services_queue(cell, visit):
    main = visit("ann", "/queue").get_by_role("main")
    expect(main).to_contain_text("Services bypass the batch queue")
    cell("settings", "services_queue=true")
    expect(main).to_contain_text("Services below the production band queue too")
    cell("settings", "services_queue=false")


def test_a_task_without_a_cpu_limit_is_shown_with_none(cell, visit):
    cell.submit("unbounded", limit={"ram": "64MiB"}, run={"restart": "always"})
    page = visit("ann", "/job/unbounded")
    row = page.get_by_role("row", name="unbounded/0 running")
    expect(row).to_contain_text(re.compile(", no limit.* of 64 MiB"))
    row.get_by_role("link", name="unbounded/0").click()
    expect(page.get_by_role("main")).to_contain_text(re.compile("no limit.*limit 64 MiB"))
    cell("kill", "unbounded", "--user", "ann", "--wait")


@pytest.mark.parametrize("path", ["/job/new-job", "/task/new-task/0", "/machine/new-machine"])
def test_what_was_just_added_has_a_page_at_once(cell, tmp_path, path):
    token, (kind, name) = cell.token("ann"), path.split("/")[1:3]
    # This also leaves the server with a snapshot that is fresh, and lacks the name.
    assert fetch(cell.origin + path, token)[0] == 404
    if kind == "machine":
        (tmp_path / "new.json").write_text(
            json.dumps({"machines": [{"name": name, "cpu": 1, "ram": "1GiB"}]})
        )
        cell("machines", "add", tmp_path / "new.json", "--address", "127.0.0.1:1")
        undo = ["machines", "remove", name]
    else:
        cell.submit(name, run={"restart": "always"})
        undo = ["kill", name, "--user", "ann", "--wait"]
    status = fetch(cell.origin + path, token)[0]
    cell(*undo)
    assert status == 200


def test_an_alloc_lists_its_tasks_and_a_removed_machine_its_events(cell, visit, tmp_path):
    limit = {"cpu": "50m", "ram": "64MiB"}
    alloc_sets = {"alloc_sets": [{"name": "pod", "priority": 50, "limit": limit}]}
    cell("submit", "-", "--user", "ann", input=json.dumps(alloc_sets))
    cell.submit("inside", alloc_set="pod", run={"restart": "always"})
    (tmp_path / "gone.json").write_text(json.dumps({"machines": [{"name": "gone", "cpu": 1, "ram": "1GiB"}]}))
    cell("machines", "add", tmp_path / "gone.json", "--address", "127.0.0.1:1")
    cell("machines", "remove", "gone")
    page = visit("ann", "/events?machine=gone")
    page.get_by_role("row", name="removed").get_by_role("link").first.click()
    expect(page.get_by_role("heading", name="Machine gone")).to_be_visible()
    page.goto(f"{cell.origin}/task/inside/0")
    page.get_by_role("link", name="pod/0").click()
    expect(page.get_by_role("heading", name="Alloc pod/0")).to_be_visible()
    expect(page.get_by_role("table", name="Tasks: 1")).to_contain_text("inside/0")
    cell("kill", "inside", "pod", "--user", "ann", "--wait")


def test_users_text_stays_text(cell, visit):
    page = visit(NAME)
    page.get_by_role("link", name="Jobs", exact=True).click()
    page.get_by_role("link", name="My jobs").click()
    expect(page.get_by_role("searchbox", name="User")).to_have_value(NAME)
    page.get_by_role("link", name=NAME).click()
    page.get_by_role("link", name=f"{NAME}/0").first.click()
    expect(page.get_by_role("group", name="Logs")).to_have_text(SCRIPT)
    expect(page).to_have_title(f"Task {NAME}/0 · dev")
    assert page.locator("main script, main b, [onfocus]").count() == 0
    page.goto(f"{cell.origin}/jobs?user=ann")
    page.get_by_role("link", name="..", exact=True).click()
    expect(page.get_by_role("heading", name="Job ..")).to_be_visible()
    status, body, _ = fetch(f"{cell.origin}/job/{quote(SCRIPT)}?{quote(SCRIPT)}=1", cell.token("ann"))
    assert status == 404 and "&lt;script&gt;" in body and SCRIPT not in body


@pytest.mark.parametrize(("width", "scheme"), [(1280, "light"), (360, "dark")])
def test_every_control_has_a_name_and_no_page_is_wider_than_the_window(cell, visit, width, scheme):
    page = visit("ann", viewport={"width": width, "height": 800}, color_scheme=scheme)
    tree = page.context.new_cdp_session(page)
    roles = {"link", "button", "combobox", "searchbox", "application", "image", "table", "navigation"}
    for path in [*PAGES, f"/machine/py{cell.port}-0"]:
        page.goto(cell.origin + path)
        expect(page.get_by_role("heading", level=1)).to_be_visible()
        expect(page.get_by_text("Loading")).to_have_count(0)
        nodes = tree.send("Accessibility.getFullAXTree")["nodes"]
        controls = [it for it in nodes if it.get("role", {}).get("value") in roles]
        assert len(controls) > 5 and all(it["name"]["value"] for it in controls), path
        assert page.evaluate("document.documentElement.scrollWidth") <= width, path


def test_a_ninth_tab_loads(cell, visit):
    first = visit("ann")
    for _ in range(8):
        tab = first.context.new_page()
        tab.goto(f"{cell.origin}/events")
        expect(tab.get_by_role("table", name="Events")).to_be_visible()


def test_specs_and_logs_are_for_their_owner_and_for_who_may_read_all(cell):
    def sees(token):
        bodies = [fetch(cell.origin + path, token)[1] for path in PAGES]
        assert all("at replica 1" in body for body in bodies)
        return [path for path, body in zip(PAGES, bodies, strict=True) if SECRET in body]

    ann, ben = cell.token("ann"), cell.token("ben")
    until(lambda: sees(ann) == ["/job/web", "/task/web/0"])
    assert sees(ben) == []
    assert "logs are visible only to <bdi>ann</bdi>" in fetch(f"{cell.origin}/task/web/0", ben)[1]
    cell("permissions", "ben", "read-all")
    until(lambda: sees(ben) == ["/job/web", "/task/web/0"])
    audit = [json.loads(line) for it in cell.state.glob("**/audit.jsonl") for line in it.open()]
    assert {("ben", "web login"), ("ben", "logs")} <= {(it["user"], it["what"]) for it in audit}


def test_a_task_that_connects_sees_nothing(cell):
    installed("curl")
    urls = [cell.origin + path for path in [*PAGES, "/metrics", "/targets?port=1"]]
    urls.append(f"http://{cell.described()['metrics'][0]}/metrics")
    script = f"curl --silent --noproxy '*' --write-out '[%{{http_code}}]' {shlex.join(urls)}"
    cell.submit("curious", script, user="eve", run={"restart": "never"})
    cell.wait("curious", "finished")
    seen = cell("logs", "curious/0", "--user", "eve")
    assert re.findall(r"\[(\d+)]", seen) == ["200"] * len(PAGES) + ["401"] * 3
    assert not re.search(f"huge|crash|ann\\b|py{cell.port}|borgmaster_|borglet_", seen)


def test_bad_requests_are_refused(cell):
    token, metrics = cell.token("ann"), cell("web", "--metrics-token").strip()
    status, _, headers = fetch(cell.origin, token)
    assert status == 200 and headers["Cache-Control"] == "no-store"
    assert headers["Content-Security-Policy"].startswith(
        "default-src 'none'; script-src 'self'; style-src 'self';"
    )
    assert fetch(cell.origin, token, Host="evil.example")[0] == 421
    assert fetch(f"{cell.origin}/job/web", token, method="POST")[0] == 405
    assert [fetch(cell.origin, it)[0] for it in (metrics, token[:-8] + "A" * 8, "x")] == [401] * 3
    for query in ["phase=asleep", "sort=colour", "page=-1", "owner=ann"]:
        status, body, _ = fetch(f"{cell.origin}/jobs?{query}", token)
        assert status == 400 and f"Parameter {query.split('=')[0]}" in body


def test_the_map_and_its_table_with_many_machines(browser, tmp_path):
    with LocalCell(tmp_path, "--masters=1", "--web") as cell:
        page = browser.new_page()
        page.goto(cell.link("ann"))
        expect(page.get_by_role("main")).to_contain_text("There is no task")
        fakes = f"borglets --count 250 --listen 127.0.0.1:0 --master 127.0.0.1:{cell.port}".split()
        with running(program("loadgen"), *fakes, stdout=subprocess.DEVNULL):
            expect(page.get_by_role("link", name="252 of 252 machines up")).to_be_visible()
            cell.submit("wide", limit={"cpu": 24, "ram": "1GiB"})
            cell.wait("wide", "running")
            busy = cell.json("status", "wide")["tasks"][0]["machine"]
            page.get_by_role("link", name="Machines", exact=True).click()
            page.get_by_role("link", name="Next page").click()
            names = [it["name"] for it in cell.json("machines")["machines"]]
            expect(column(page, "Machines: 101 to 200 of 252")).to_have_text(names[100:200])
            page.get_by_role("link", name="reserved CPU").click()
            expect(page.get_by_role("row").nth(1)).to_contain_text(re.compile(f"{busy}up1.*75"))
            page.get_by_role("combobox", name="Order").select_option("by value")
            expect(page.locator("canvas[data-by-value]")).to_be_visible()
            page.get_by_role("application").press("ArrowRight")
            expect(page.get_by_role("main").get_by_role("status")).to_have_text(busy)
            page.keyboard.press("Enter")
            expect(page.get_by_role("row", name="wide/0 running")).to_be_visible()
        cell.kill(f"py{cell.port}-1")
        cell("settings", "silent_after_ms=10000")
        page.goto(f"{page.url.split('/machine/')[0]}/machine/py{cell.port}-1")
        expect(page.get_by_role("list", name="Needs attention")).to_contain_text("was declared down")
        page.context.close()


def test_the_page_is_off_until_asked_for_and_survives_a_failover(browser, tmp_path, capfd):
    with LocalCell(tmp_path) as cell:
        cell.submit("web", run={"restart": "always"})
        cell.wait("web", "running")
        with pytest.raises(subprocess.CalledProcessError):
            cell.link("ann")
        assert "`borgcfg dev up --web`" in capfd.readouterr().err
        assert fetch(f"http://127.0.0.1:{cell.port + 10}")[0] == 0
        cell("dev", "up", "--web")
        leader = cell.leader()
        # Until a restarted replica knows that its state is current, its page moves to one that does.
        until(lambda: fetch(f"http://127.0.0.1:{cell.port + 9 + leader}/healthz")[0] == 200)
        page = browser.new_page()
        page.goto(cell.link("ann", "--cell", cell.described()["masters"][leader - 1]))
        expect(page.locator("body")).to_have_attribute("data-replicas", re.compile(r"\S+ \S+"))
        page.get_by_role("link", name="web/0").first.click()
        expect(page.get_by_role("heading", name="Task web/0")).to_be_visible()
        cell.kill(f"master-{leader}")
        expect(page.get_by_role("status")).to_contain_text("the page has moved to this replica")
        assert page.url.endswith("/task/web/0") and f":{cell.port + 9 + leader}/" not in page.url
        expect(page.get_by_role("main")).to_contain_text(re.compile(r"usage \S+ .iB"))
        assert cell.json("status", "web")["tasks"][0]["placed_count"] == 1
        cell("kill", "web", "--user", "ann")
        expect(page.get_by_role("region", name="Why")).to_contain_text("web/0 is killed")
        here = int(re.search(r":(\d+)/", page.url)[1]) - cell.port - 9
        cell.kill(f"master-{6 - leader - here}")
        expect(page.get_by_role("status")).to_contain_text("knows no leader")
        until(lambda: fetch(f"http://127.0.0.1:{cell.port + 9 + here}/healthz")[0] == 503)
        page.get_by_role("button", name="Log out").click()
        assert not any(it["localStorage"] for it in page.context.storage_state()["origins"])
        page.context.close()


def test_beyond_loopback_the_page_takes_tls_and_a_renewed_certificate_needs_no_restart(tmp_path):
    def certify(name):
        words = "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout key.pem -out cert.pem"
        names = ["-subj", f"/CN={name}", "-addext", "subjectAltName=DNS:localhost"]
        subprocess.run([installed("openssl"), *words.split(), *names], cwd=tmp_path, check=True)
        return ssl.create_default_context(cafile=tmp_path / "cert.pem")

    master = [program("borgmaster"), "--data=data", "--store=embedded", "--listen=127.0.0.1:0"]
    master.append("--log-format=json")
    refused = subprocess.run([*master, "--web=0.0.0.0:0"], cwd=tmp_path, stderr=subprocess.PIPE)
    assert refused.returncode == 2 and "needs TLS" in json.loads(refused.stderr)["error"]
    first = certify("first")
    master += ["--web=127.0.0.1:0", "--http-certificate=cert.pem", "--http-key=key.pem"]
    master += ["--http-host=localhost", "--http-host=cell.example"]
    with running(*master, cwd=tmp_path, stderr=subprocess.PIPE) as process:
        url = next(line["url"] for line in map(json.loads, process.stderr) if "url" in line)
        assert url.startswith("https://localhost:")
        assert fetch(url, context=first, Host="cell.example")[0] == 200
        assert fetch(url.replace("https", "http"))[0] == 0
        second = certify("second")
        assert [fetch(url, context=it)[0] for it in (first, second)] == [0, 200]
