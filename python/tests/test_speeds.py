"""Speeds as Python sees and gives them, and Gavel's jobs."""

from pathlib import Path

import numpy as np
import pyarrow as pa
import pyarrow.csv
import pytest

import fauxmaster as fm


class Stay(fm.Policy):
    """FIFO on the fastest type that has room."""

    def order(self, waiting, cell):
        return waiting.job.astype(int)

    def schedule(self, queue, cell):
        for job in range(len(queue)):
            if not queue.start(job) and cell.machines.free_cpu.max() < queue.jobs.cpu[job]:
                return

    def score(self, task, machines, cell):
        return task.speed_on(machines.row)


class Move(Stay):
    every, at_events, migration_cost = 1e7, True, 0

    def timer(self, cell):
        return dict.fromkeys(cell.running.id, -1)


@pytest.mark.parametrize("policy", [Stay, Move])
def test_gavels_jobs_end_as_in_the_reference(shared, policy):
    folder = shared / "traces/gavel"
    # Cores stand for GPUs, so that a pool is one machine.
    pools = ["1:cpu=8,type=v100", "1:cpu=16,type=p100", "1:cpu=24,type=k80"]
    options = {"cluster": pools, "columns": "cpu=gpu,gpu=-,priority=100", "pass_every": "0s"}
    options["after_eviction"] = "suspend"
    jobs = fm.replay(folder / "jobs.csv.gz", policy, speeds=folder / "speeds.csv.gz", **options).jobs
    found = {int(it["job_id"]): it["turnaround_time"] for it in jobs.to_pylist()}
    rows = pyarrow.csv.read_csv(folder / "completion_times.csv.gz").to_pylist()
    assert len(found) == 96
    assert found == pytest.approx({it["id"]: it[policy.__name__.lower()] for it in rows}, abs=0.01)


def test_two_jobs_on_a_gpu_have_the_speed_of_gavels_pair(shared):
    files = [shared / f"traces/gavel/{it}.csv.gz" for it in ("speeds", "pairs")]
    pair = next(it for it in pyarrow.csv.read_csv(files[1]).to_pylist() if it["model"] == it["beside"])
    jobs = pa.Table.from_pylist([{"submit": 0, "kind": pair["model"], "gpu": 0.5, "steps": 1000}] * 2)
    replay = fm.replay(jobs, cluster=f"1:cpu=8,gpu=1,type={pair['gpu_type']}", speeds=files)
    assert replay.jobs["finish_time"].to_pylist() == pytest.approx([1000 / pair["steps_per_s"]] * 2)


JOB = fm.jobs(
    pa.table({"submit": [0], "kind": ["x"], "steps": [1000]}),
    cluster=["1:cpu=2,type=old", "1:cpu=2,type=new"],
    columns="max-tasks=2",
)


def linear(kind, machine_type, size, spread):
    return size * {"old": 1, "new": 4}[machine_type] / (1 + spread)


def test_a_hook_sees_the_speeds_of_a_function_and_moves_and_resizes():
    seen = []

    class Mine(fm.Policy):
        every, migration_cost, resize_cost = 100, 20, 10

        def score(self, task, machines, cell):
            return cell.machines.type[machines.row] == ("new" if cell.now else "old")

        def timer(self, cell):
            it = cell.running
            seen.append([it.kind[0], it.speed[0], it.min_tasks[0], it.tasks_now[0], it.max_tasks[0]])
            assert it.speed_on([0, 1], tasks=2).tolist() == [[2, 8]]
            assert it.speed_on(1, tasks=2, spread=1) == 4 and not it.speed_on(1, tasks=3)
            return {it.id[0]: 1}

        def resize(self, cell):
            return {cell.running.id[0]: 2} if cell.now == 200 else None

    # 100 steps on the old machine, 320 on the new one, and 580 with two tasks from 210 s on.
    assert fm.replay(JOB, Mine, speeds=linear).jobs["finish_time"].to_pylist() == [282.5]
    assert seen == [["x", 1, 1, 1, 2], ["x", 4, 1, 1, 2]]


def test_a_table_in_memory_is_a_factor_of_a_study(tmp_path):
    tables = {f"times {it}": pa.table({"kind": ["x"], "machine_type": ["*"], "speed": [it]}) for it in (1, 4)}
    study = fm.study(
        run="replay",
        options={"trace": JOB},
        vary={"model": {name: {"speeds": fm.speeds(it)} for name, it in tables.items()}},
        metrics=["makespan_s"],
        seeds=1,
        out=tmp_path / "out",
    )
    assert study.results["value"].to_pylist() == [1000, 250]


def test_wrong_speeds_and_sizes_name_their_function():
    class Greedy(fm.Policy):
        every, resize_cost = 10, 0

        def resize(self, cell):
            return {cell.running.id[0]: 3}

    with pytest.raises(ValueError, match=r"(?s)the speed nan.*test_speeds.py.*'kind': 'x'"):
        fm.replay(JOB, speeds=lambda *_: np.nan)
    with pytest.raises(ValueError, match=r"Greedy.resize .*its bounds are 1 and 2"):
        fm.replay(JOB, Greedy, speeds=linear)
    Greedy.resize_cost = None
    with pytest.warns(UserWarning, match="needs resize_cost"):
        fm.replay(JOB, Greedy, speeds=linear)


@pytest.mark.parametrize("name", ["gpu_types", "elastic"])
def test_an_example_completes_jobs_sooner_than_its_baseline(example, tmp_path, name):
    module = example(name)
    assert len(Path(module.__file__).read_text().splitlines()) <= 60
    metrics = module.STUDY["metrics"][:1]
    study = fm.study(module.STUDY, run="replay", metrics=metrics, seeds=2, out=tmp_path / "out")
    assert study.failures == {} and max(study.differences["mean"].to_pylist()) < 0


def test_packing_slows_bitbrains_and_spreading_does_not(shared, tmp_path, monkeypatch):
    monkeypatch.chdir(shared / "traces/opendc")
    text = (Path(__file__).parents[2] / "examples/speeds/overcommit.yaml").read_text()
    (tmp_path / "study.yaml").write_text(text.replace("seeds: 10", "seeds: 1"))
    study = fm.study(tmp_path / "study.yaml", out=tmp_path / "out")
    rows = [it for it in study.results.to_pylist() if it["metric"] == "placement_slowdown"]
    slowdowns = {it["policy"]: it["value"] for it in rows if int(it["machines"]) == 4}
    assert slowdowns["best-fit"] > 1.01 and slowdowns["kube-1.34"] == 1
