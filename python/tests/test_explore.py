"""The explorer of `experiments why`, in headless Chromium, by keyboard and accessibility tree."""

import csv
import json
import subprocess

import pytest
from support import chromium, program, watched

expect = pytest.importorskip("playwright.sync_api").expect

NAME = '<!--<script>"onfocus="x()'
JOBS = [
    ("id", "submit", "duration", "cpu", "memory_gib", "priority"),
    ("a", 0, 3000, 2, 1, 100),
    ("b", 0, 3000, 2, 1, 100),
    (NAME, 100, 3000, 3, 1, 100),
    ("urgent", 400, 3000, 4, 1, 200),
]
STUDY = {
    "run": "replay",
    "options": {"trace": "jobs.csv", "cluster": "2:cpu=4,ram=8Gi"},
    "vary": {"policy": ["best-fit", "e-pvm", "kube-1.34"]},
    "metrics": ["cpu_waiting"],
    "seeds": 1,
}


@pytest.fixture
def explorer_of(tmp_path):
    """Return a function that gives the address of the page on which a policy loses to best fit."""

    def experiments(*words):
        return subprocess.check_output([program("experiments"), *words], cwd=tmp_path)

    def explorer_of(policy):
        found = json.loads(experiments("why", "out", f"--policy={policy}", "--against=best-fit", "--json"))
        return (tmp_path / "out" / found["page"]).as_uri()

    with (tmp_path / "jobs.csv").open("w") as file:
        csv.writer(file).writerows(JOBS)
    (tmp_path / "study.json").write_text(json.dumps(STUDY))
    experiments("run", "study.json", "--out=out")
    return explorer_of


@pytest.fixture
def page():
    with chromium() as browser:
        page = browser.new_page()
        problems = watched(page, lambda url: url.startswith("file:"))
        yield page
        assert problems == []


def test_keys_lead_to_machines_reasons_and_preemptions(explorer_of, page):
    def press(keys):
        for key in keys.split():
            page.keyboard.press(key)

    page.goto(explorer_of("e-pvm"))
    loser, winner = (page.get_by_role("region", name=name) for name in ("Left", "Right"))
    expect(loser.get_by_role("status")).to_contain_text("Choose a machine")
    press("Tab Tab Home ArrowRight ArrowRight")
    slider = page.get_by_role("slider", name="Time")
    expect(slider).to_have_attribute("aria-valuetext", "0:02:08")
    expect(winner.get_by_role("table", name="Waiting tasks: 0")).to_be_visible()
    expect(winner).to_contain_text("68.8 % of memory")
    press("Tab Tab Tab Tab ArrowRight")
    expect(loser.get_by_role("status")).to_contain_text("8 GiB, 12.5 % allocated and 37.5 % stranded")
    expect(loser.get_by_role("row", name="/0 100 2 1")).to_have_count(1)
    press("Tab Enter")
    expect(loser.get_by_role("group")).to_contain_text(NAME)
    assert "1 cores less CPU" in loser.get_by_role("group").inner_text()
    # The job waits for three cores, and each machine has two free.
    expect(loser.get_by_role("row", name=" 100 1 3 1 0:00:28")).to_have_count(1)
    cpu = loser.get_by_role("figure", name=f"free CPU (cores). A task of “{NAME}” needs 3.")
    expect(cpu).not_to_contain_text("Green")
    expect(cpu.get_by_role("listitem", name="from 2 cores: 2")).to_have_count(1)
    expect(winner.get_by_role("listitem", name="from 1 cores: 1")).to_have_count(1)
    expect(page.get_by_role("img", name="Waiting tasks over time, from 0 to")).to_be_visible()
    expect(page.get_by_text("1 waiting (peak 1): e-pvm")).to_be_visible()
    first = loser.get_by_role("status").inner_text()
    loser.get_by_role("application").click(position={"x": 70, "y": 10})
    assert loser.get_by_role("status").inner_text() != first
    page.get_by_role("combobox", name="Left policy").select_option("best-fit")
    expect(loser.get_by_role("group")).to_have_count(0)
    for _ in range(3):
        slider.press("ArrowRight")
    preemptions = winner.get_by_role("table", name="Preemptions since the last sample: 1")
    expect(preemptions).to_contain_text(NAME)
    preemptions.get_by_role("button").press("Enter")
    expect(winner.get_by_role("table", name="Tasks on this machine")).to_contain_text("urgent/0")

    page.goto(explorer_of("kube-1.34"))
    expect(loser.get_by_role("group")).to_contain_text("too little CPU free (2)")
