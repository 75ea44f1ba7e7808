"""The page of `experiments replay --explore`, in headless Chromium, by keyboard and accessibility tree."""

import csv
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


@pytest.fixture
def replay(tmp_path):
    with (tmp_path / "jobs.csv").open("w") as file:
        csv.writer(file).writerows(JOBS)
    words = "replay --trace jobs.csv --cluster 2:cpu=4,ram=8Gi --policies best-fit,e-pvm,kube-1.34"
    words += " --seeds 0 --out out"
    return lambda *more: subprocess.run(
        [program("experiments"), *words.split(), *more], cwd=tmp_path, check=True
    )


@pytest.fixture
def page():
    with chromium() as browser:
        page = browser.new_page()
        problems = watched(page, lambda url: url.startswith("file:"))
        yield page
        assert problems == []


def test_keys_lead_to_machines_reasons_and_preemptions(replay, page, tmp_path):
    def press(keys):
        for key in keys.split():
            page.keyboard.press(key)

    replay("--explore")
    page.goto((tmp_path / "out/index.html").as_uri())
    page.get_by_role("link", name="Explore two").click()
    left, right = (page.get_by_role("region", name=name) for name in ("Left", "Right"))
    expect(right.get_by_role("status")).to_contain_text("Choose a machine")
    press("Tab Tab Home ArrowRight")
    slider = page.get_by_role("slider", name="Time")
    expect(slider).to_have_attribute("aria-valuetext", "0:05:00")
    expect(left.get_by_role("table", name="Waiting tasks: 0")).to_be_visible()
    expect(left).to_contain_text("68.8 % of memory")
    press("Tab Tab Tab Tab ArrowRight")
    expect(right.get_by_role("status")).to_contain_text("8 GiB, 12.5 % allocated and 37.5 % stranded")
    expect(right.get_by_role("row", name="/0 100 2 1")).to_have_count(1)
    press("Tab Tab Tab Enter")
    expect(right.get_by_role("group")).to_contain_text(NAME)
    assert "1 cores less CPU" in right.get_by_role("group").inner_text()
    # The job waits for three cores, and each machine has two free.
    expect(right.get_by_role("row", name=" 100 1 3 1 0:03:20")).to_have_count(1)
    cpu = right.get_by_role("figure", name="free CPU (cores). The first waiting task needs 3.")
    expect(cpu).not_to_contain_text("Green")
    expect(cpu.get_by_role("listitem", name="from 2 cores: 2")).to_have_count(1)
    expect(left.get_by_role("listitem", name="from 1 cores: 1")).to_have_count(1)
    expect(page.get_by_role("img", name="Waiting tasks over time, from 0 to")).to_be_visible()
    expect(page.get_by_text("1 waiting (peak 1): e-pvm")).to_be_visible()
    first = right.get_by_role("status").inner_text()
    right.get_by_role("application").click(position={"x": 70, "y": 10})
    assert right.get_by_role("status").inner_text() != first
    page.get_by_role("combobox", name="Right policy").select_option("best-fit")
    expect(right.get_by_role("group")).to_have_count(0)
    page.get_by_role("combobox", name="Right policy").select_option("kube-1.34")
    expect(right.get_by_role("group")).to_contain_text("too little CPU free (2)")
    slider.press("ArrowRight")
    preemptions = left.get_by_role("table", name="Preemptions since the last sample: 1")
    expect(preemptions).to_contain_text(NAME)
    preemptions.get_by_role("button").press("Enter")
    expect(left.get_by_role("table", name="Tasks on this machine")).to_contain_text("urgent/0")


def test_the_page_is_verified_and_goes_with_its_report(replay, tmp_path):
    replay("--explore")
    assert b"explore.html" in subprocess.check_output([program("experiments"), "verify", "out"], cwd=tmp_path)
    replay()
    assert not (tmp_path / "out/explore.html").exists()
