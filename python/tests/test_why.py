"""Why a policy loses: the findings in cases whose answer is known, and the pages in the folder."""

import json
import random
from pathlib import Path

import pytest
from support import chromium, command, watched

import fauxmaster as fm

# Spreading puts a and b on different machines. The large job then waits from 100 s until a ends at 3,700 s.
JOBS = "id,submit,duration,cpu,gpu\na,0,3700,4,1\nb,1,7200,4,1\n<b>large,100,600,2,8\n"
OPTIONS = {"trace": "jobs.csv", "cluster": "2:cpu=64,gpu=8"}


@fm.by_class
def spread(task, machines):
    return machines.free_gpu


@fm.by_class
def tight(task, machines):
    return -machines.free_gpu


@pytest.fixture(autouse=True)
def jobs(project):
    project.write({"jobs.csv": JOBS})


def study(policy=spread, **fields):
    usual = {"options": OPTIONS, "vary": {"policy": ["best-fit", policy]}, "metrics": ["gpu_waiting"]}
    return fm.study(**{"run": "replay", "seeds": 1, "out": "out"} | usual | fields)


@pytest.fixture
def benchmark(project):
    """Return a function that runs a suite in which spreading needs seven machines, and packing two."""
    small = "".join(f"s{job},{job},7200,4,1\n" for job in range(6))
    cases = {
        "waves": {"options": OPTIONS},
        "moment": {"run": "compact", "options": OPTIONS | {"at": "200s"}},
    }
    project.write({"jobs.csv": f"id,submit,duration,cpu,gpu\n{small}large,100,600,2,8\n"})

    def run(policy, **options):
        suite = {
            "title": "T",
            "version": 1,
            "share": "1%",
            "seeds": 2,
            "policies": ["best-fit"],
            "cases": cases,
        }
        project.write({"suite.yaml": json.dumps(suite)})
        return fm.benchmark(
            policy, against=["best-fit"], suite="suite.yaml", out="out", **{"with_inputs": True} | options
        )

    return run


def pages():
    return sorted(Path("out/why").glob("*.html"))


def test_the_shape_the_resource_and_the_moment_are_found():
    explanation = study().why()
    results = explanation.results
    assert (results["loser"], results["winner"], results["machine_count"]) == ("spread", "best-fit", 2)
    assert results["same_machines"] and results["reproduced"]
    large = explanation.shapes.to_pylist()[0]
    assert (large["name"], results["unit"]) == ("8 GPUs, 2 cores", "GPU-hours")
    assert (large["loser"], large["winner"]) == pytest.approx((8, 0), abs=0.01)
    assert results["divergence_s"] == pytest.approx(100, abs=1)
    assert "The cell has 14 GPUs free, but no machine has more than 7 GPUs free." in explanation.summary()
    assert json.loads(command("experiments why out --json").stdout) == results
    assert fm.verify("out")


def test_a_stranded_resource_is_named(project):
    def by_kind(task, machines):
        return machines.row * (1 if task.cpu > task.ram else -1)

    def mixing(task, machines):
        return -machines.row

    project.write({"jobs.csv": "submit,duration,cpu,memory_gib\n0,900,1,7\n5,900,2,1\n10,900,8,1\n"})
    options = OPTIONS | {"cluster": "2:cpu=8,ram=8Gi", "until": "800s", "average-until": "end"}
    explanation = study(options=options, vary={"policy": [mixing, by_kind]}, metrics=["cpu_waiting"]).why()
    assert (explanation.results["loser"], explanation.results["stranded"]) == ("by_kind", "CPU")


@pytest.mark.parametrize(
    "options",
    [{}, {"start": "empty"}, {"rules": "master"}, {"back-off": True, "decision-time": "job=0.1s,task=5ms"}],
)
def test_the_shapes_add_up_to_the_metric_on_a_real_trace(options):
    options = {
        "trace": "part:20:google-2011-4h",
        "start": "recorded",
        "until": "1h",
        "warm-up": "10m",
    } | options
    done = study("e-pvm", options=options, metrics=["task_hours_waited"], resample=True)
    explanation = done.why()
    totals = [sum(explanation.shapes[side].to_pylist()) for side in ("winner", "loser")]
    assert totals == pytest.approx(sorted(done.results["value"].to_pylist()), rel=1e-4)
    assert totals[0] > 1 and explanation.results["reproduced"]


def test_a_case_of_a_study_is_chosen_by_its_other_factors():
    clusters = {"two": {"cluster": "2:cpu=64,gpu=8"}, "three": {"cluster": "3:cpu=64,gpu=8"}}
    done = study(options={"trace": "jobs.csv"}, vary={"size": clusters, "policy": ["best-fit", spread]})
    assert done.why().results["case"] == "size=two"
    assert done.why({"size": "three"}).results["title"] == "spread ties with best-fit in size=three"
    assert "best-fit does not lose here" in done.why("size=two", policy="best-fit").summary()
    assert not done.why({"policy": spread}, factor="size").results["same_machines"]
    for wrong, said in [
        ({"case": "size=four"}, "size=two"),
        ({"against": "fgd"}, "best-fit"),
        ({"seed": 9}, "no seed 9, but 1"),
        ({"metric": "joy"}, "no run has"),
    ]:
        with pytest.raises(ValueError, match=said):
            done.why(**wrong)


def test_a_policy_that_does_not_repeat_its_run_gets_a_warning():
    class Erratic(fm.Policy):
        def admit(self, waiting, cell):
            return waiting.submitted + random.uniform(1, 3000)

    assert "Warning: a repeated run gave other results" in study(Erratic).why().summary()


def test_each_lost_case_of_a_benchmark_has_a_page_on_the_machines_of_the_winner(benchmark):
    card = benchmark(spread)
    assert sorted(set(card.runs["machines"].to_pylist())) == [2, 7]
    written = pages()
    assert len(written) == 2 and all(str(page) in card.summary() for page in written)
    for case, unit in [("waves", "GPU-hours"), ("moment", "GPUs")]:
        explanation = card.why(case)
        assert explanation.page in written and explanation.results["reproduced"]
        assert "On 6 machines, one fewer than spread needs, tasks with 8 GPUs" in explanation.summary()
        assert (explanation.results["machine_count"], explanation.results["unit"]) == (2, unit)
        assert explanation.shapes["name"][0].as_py() == "8 GPUs, 2 cores"
    assert fm.verify("out")


def test_a_page_is_reused_with_its_runs_and_goes_with_them(benchmark):
    benchmark(spread, no_why=True)
    assert pages() == []
    benchmark(spread)
    times = [page.stat().st_mtime_ns for page in pages()]
    benchmark(spread)
    assert len(times) == 2 and [page.stat().st_mtime_ns for page in pages()] == times

    pages()[0].write_text("my notes")
    benchmark(tight)
    assert pages() == [] and "is behind" not in Path("out/index.html").read_text()
    assert [file.read_text() for file in Path("out/why").glob("*~")] == ["my notes"]


def test_one_click_opens_the_explorer_at_the_divergence_coloured_by_gpus(benchmark):
    expect = pytest.importorskip("playwright.sync_api").expect
    benchmark(spread)
    with chromium() as browser:
        page = browser.new_page()
        problems = watched(page, lambda url: url.startswith("file:"))
        page.goto(Path("out/index.html").absolute().as_uri())
        page.get_by_role("link", name="Why spread is behind best-fit in waves").click()
        expect(page.get_by_role("slider", name="Time")).to_have_attribute("aria-valuetext", "0:01:40")
        expect(page.locator("#colour option:checked")).to_have_text("allocated GPU")
        left, right = (page.get_by_role("region", name=name) for name in ("Left", "Right"))
        expect(left).to_contain_text("needs 8. No machine has that much free")
        expect(left).to_contain_text("needs 2. Green shows")
        expect(right).to_contain_text("Waiting tasks: 0")

        page.get_by_role("link", name="The report").click()
        page.get_by_role("link", name="in moment").click()
        expect(left).to_contain_text("Waiting tasks: 1")
        assert problems == []


def test_names_stay_text_on_the_page_and_in_a_notebook():
    explanation = study().why()
    assert "“<b>large” waits" in explanation.summary()
    assert "<b>large" not in explanation.page.read_text() + explanation._repr_html_()


def test_private_inputs_reach_a_page_only_on_request(benchmark, capsys):
    card = benchmark(spread, with_inputs=False)
    assert pages() == [] and "Lost cases get no page" in card.summary()
    card.why()
    assert "names and requests from your input files" in capsys.readouterr().err
    assert "names and requests from your input files" in benchmark(spread, with_inputs=False).summary()


def test_changed_code_or_data_does_not_explain_the_stored_runs(benchmark):
    def signed(task, machines):
        return int(Path("sign.txt").read_text()) * machines.free_gpu

    Path("sign.txt").write_text("1")
    card = benchmark(signed, with_inputs=False)
    with pytest.raises(ValueError, match="to explain a new version, run it first"):
        card.why(policies=[signed])
    Path("sign.txt").write_text("-1")
    with pytest.raises(ValueError, match="has changed since signed read it"):
        card.why()
    assert pages() == []


def test_the_mean_wait_counts_each_independent_task(project):
    project.write(
        {"jobs.csv": "id,submit,duration,cpu,tasks\nrun,0,3600,1,3\nwide,5,3600,4,1\nsmall,10,60,0.5,2\n"}
    )
    options = OPTIONS | {"cluster": "1:cpu=4"}
    done = study(options=options, vary={"queue": ["fcfs", "fifo"]}, metrics=["wait_s.mean"])
    explanation = done.why()
    totals = [sum(explanation.shapes[side].to_pylist()) for side in ("winner", "loser")]
    assert explanation.results["unit"] == "job-hours"
    assert totals == pytest.approx(
        [6 * mean / 3600 for mean in sorted(done.results["value"].to_pylist())], abs=1e-4
    )
    assert "holds the job back. The job “wide” has waited the longest." in explanation.summary()
