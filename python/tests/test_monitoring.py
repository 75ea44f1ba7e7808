"""Metrics and JSON logs of a local cell, and the files of `deploy/` with the real Prometheus."""

import json
import math
import re
import shutil
import subprocess
from contextlib import ExitStack
from itertools import count
from urllib.parse import urlencode

import pytest
from support import ROOT, LocalCell, fetch, free_port, installed, program, running, until, with_local_cell

pytestmark = with_local_cell

DEPLOY = ROOT / "deploy"


@pytest.fixture(scope="module")
def cell(tmp_path_factory):
    with LocalCell(tmp_path_factory.mktemp("metrics"), "--web") as cell:
        cell.metrics_token = cell("web", "--metrics-token").strip()
        cell.submit('a"b\\c', count=2)
        cell.submit("huge", count=5, limit={"cpu": 3, "ram": "8MiB"})
        cell.submit("crash", "exit 3", run={"restart": "never"})
        cell.wait('a"b\\c', "running", 2)
        cell.wait("crash", "failed")
        yield cell


def scrape(cell, address):
    # A borglet takes the token once it has heard of the replica's key.
    status = until(lambda: (it := fetch(f"http://{address}/metrics", cell.metrics_token))[0] == 200 and it)
    return status[1]


def series(text):
    lines = (line.rsplit(" ", 1) for line in text.splitlines() if not line.startswith("#"))
    return {name: float(value) for name, value in lines}


def total(cell, kind, name):
    return sum(series(scrape(cell, address)).get(name, 0) for address in cell.described()[kind])


def test_sums_over_replicas_and_machines_count_each_task_once(cell):
    until(lambda: total(cell, "web", 'borgmaster_tasks{band="free",phase="failed"}') == 1)
    for kind, name, expected in [
        ("web", "borgmaster_is_leader", 1),
        ("web", 'borgmaster_tasks{band="free",phase="pending"}', 5),
        ("web", 'borgmaster_tasks{band="free",phase="running"}', 2),
        ("web", 'borgmaster_task_exits_total{cause="failed"}', 1),
        ("web", "borgmaster_placed_tasks_total", 3),
        ("web", 'borgmaster_limit_cpu_cores{band="free"}', 0.1),
        ("web", "borgmaster_capacity_ram_bytes", 2 << 30),
        ("metrics", "borglet_tasks", 2),
        ("metrics", 'borglet_task_exits_total{cause="failed"}', 1),
        ("metrics", "borglet_task_start_duration_seconds_count", 3),
    ]:
        assert total(cell, kind, name) == expected, name
    assert total(cell, "web", 'borgmaster_pending_oldest_seconds{band="free"}') > 0


def test_promtool_accepts_metrics_and_rules_and_the_manual_lists_every_metric(cell):
    promtool, manual = installed("promtool"), (ROOT / "docs/cell/monitoring.md").read_text()
    served = {"pressure_ratio"}  # Only cgroup v2 has it.
    for address in cell.described()["web"] + cell.described()["metrics"]:
        text = scrape(cell, address)
        subprocess.run([promtool, "check", "metrics"], input=text, text=True, check=True)
        served.update(re.findall(r"# TYPE [a-z]+_(\w+)", text))
    assert served == set(re.findall(r"`(\w+)`", " ".join(re.findall(r"(?m)^\| (`.*?) \|", manual))))
    for words in ["check rules alerts.yaml", "test rules alerts.test.yaml"]:
        subprocess.run([promtool, *words.split()], cwd=DEPLOY / "prometheus", check=True)
    rules, tests = ((DEPLOY / "prometheus" / it).read_text() for it in ["alerts.yaml", "alerts.test.yaml"])
    assert set(re.findall(r"alert: (\w+)", rules)) == set(re.findall(r"alertname: (\w+)", tests))


def test_prometheus_has_data_for_every_query_of_the_dashboard_and_every_metric_of_an_alert(cell, tmp_path):
    folder = shutil.copytree(DEPLOY / "prometheus", tmp_path / "prometheus")
    (folder / "cell.token").write_text(cell("web", "--metrics-token"))
    config = (folder / "prometheus.yaml").read_text().replace("15s", "250ms")
    config = re.sub(r', "127.0.0.1:722[23]"', "", config)
    config = re.sub(r":(7\d{3})", lambda it: f":{int(it[1]) - 7100 + cell.port}", config)
    # Discovery gives all machines one port, which on one host is that of the first.
    port = cell.described()["metrics"][0].split(":")[1]
    token = "authorization: { type: Bearer, credentials_file: cell.token }"
    discovery = f"http://{cell.described()['web'][0]}/targets?port={port}"
    config += f"  - {{ job_name: found, {token}, http_sd_configs: [{{ url: '{discovery}', {token} }}] }}\n"
    (folder / "prometheus.yaml").write_text(config)
    panels = json.loads((DEPLOY / "grafana/cell.json").read_text())["panels"]
    queries = [it["expr"].replace("$__rate_interval", "1m") for p in panels for it in p.get("targets", [])]
    queries += re.findall(r"borg(?:master|let)_\w+(?:{.*?})?", (folder / "alerts.yaml").read_text())
    queries += ["sum(up) == 7", f'up{{job="found",machine="py{cell.port}-0"}} == 1']
    address, numbers = f"127.0.0.1:{free_port()}", count()

    def has_data(query):
        status, body, _ = fetch(f"http://{address}/api/v1/query?{urlencode({'query': query})}")
        assert status in (0, 200, 503), (query, body)
        return status == 200 and any(
            math.isfinite(float(it["value"][1])) for it in json.loads(body)["data"]["result"]
        )

    def all_have_data():
        # Quantiles need something to happen between two scrapes.
        cell.submit(name := f"short-{next(numbers)}")
        cell.wait(name, "running")
        cell("kill", name, "--user", "ann")
        queries[:] = [query for query in queries if not has_data(query)]
        return not queries

    options = ["--config.file=prometheus.yaml", "--storage.tsdb.path=data", f"--web.listen-address={address}"]
    with running(installed("prometheus"), *options, cwd=folder):
        try:
            until(all_have_data)
        finally:
            assert queries == []


def test_series_do_not_grow_with_the_cell_and_leave_with_the_leadership(cell):
    leader = cell.leader()
    address = cell.described()["web"][leader - 1]
    before = until(lambda: "borgmaster_usage_ram" in (it := scrape(cell, address)) and series(it))
    assert len(before) < 1000 and len(series(scrape(cell, cell.described()["metrics"][0]))) < 150
    fakes = f"borglets --count 50 --listen 127.0.0.1:0 --master 127.0.0.1:{cell.port}".split()
    with running(program("loadgen"), *fakes, stdout=subprocess.DEVNULL):
        for number in range(10):
            cell.submit(f"more-{number}", user=f"user-{number}", count=20, limit={"cpu": 2, "ram": "8MiB"})
        running_tasks = 'borgmaster_tasks{band="free",phase="running"}'
        after = until(lambda: (it := series(scrape(cell, address)))[running_tasks] > 200 and it)
        assert after.keys() == before.keys()
        cell("replicas", "transfer", leader % 3 + 1)
        after = until(lambda: not (it := series(scrape(cell, address)))["borgmaster_is_leader"] and it)
        assert running_tasks not in after
        until(lambda: series(scrape(cell, address))["borgmaster_leader_changes_total"] > 0)


def test_each_line_of_a_borglets_log_is_json(cell, tmp_path):
    (borglet,) = (it for it in cell.described()["processes"] if it["name"] == f"py{cell.port}-1")
    cell.kill(borglet["name"])
    until(lambda: fetch(f"http://{cell.described()['metrics'][1]}")[0] == 0)
    with running(*borglet["command"], "--log-format=json", stderr=subprocess.PIPE) as process:
        line = next(it for it in map(json.loads, process.stderr) if it["message"] == "listening")
    assert (line["level"], line["source"], line["cpu_milli"]) == ("INFO", f"machine/{borglet['name']}", 1000)
    assert re.fullmatch(r"[-\d]{10}T[:.\d]+Z", line["timestamp"])


def test_a_broken_machine_is_counted_and_its_failed_starts_are_listed_as_evictions(tmp_path):
    with LocalCell(tmp_path, "--masters=1", "--web") as cell, ExitStack() as repairs:
        cell.metrics_token = cell("web", "--metrics-token").strip()
        closed = 'borgmaster_closed_machines{reason="failed-starts"}'
        assert total(cell, "web", closed) == 0
        tasks_folder = min(cell.state.glob("*/tasks"))
        tasks_folder.rmdir()
        tasks_folder.touch()
        repairs.callback(tasks_folder.unlink)
        limit = {"cpu": "250m", "ram": "64MiB"}
        cell.submit("sweep", "true", count=12, limit=limit, run={"restart": "never"})
        cell.wait("sweep", "finished", 12)
        until(lambda: total(cell, "web", closed) == 1)

        events, token = f"http://{cell.described()['web'][0]}/events", cell.token("ann")
        until(lambda: "finished" in fetch(f"{events}?kind=jobs", token)[1])
        assert "could not be started" in fetch(f"{events}?kind=evictions", token)[1]
        assert "No events." in fetch(f"{events}?kind=failures", token)[1]
