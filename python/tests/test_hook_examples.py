"""The examples of hooks do on small cells what they are for."""

from pathlib import Path

import numpy as np
import pytest

import fauxmaster as fm


@pytest.mark.parametrize("name", ["drf", "easy"])
def test_a_discipline_equals_the_built_in_one_job_by_job(example, shared, name):
    mine = getattr(example(name), name.title())
    for log, until in (
        ("examples/table/jobs.swf", None),
        (shared / "traces/swf/HPC2N-2002-first3170.swf.gz", "500h"),
    ):
        ways = ({"policy": mine}, {"queue": name}, {"queue": "fifo"})
        options = {"drain": True, "until": until, "per_processor": True}
        ours, theirs, other = (fm.replay(f"swf:{log}", **options, **way).jobs for way in ways)
        assert ours == theirs
        assert ours["starting_time"] != other["starting_time"]


SMALL = {"trace": "part:100:google-2011-4h"}


@pytest.mark.parametrize(
    ("name", "options", "metric", "sign"),
    [
        ("drf", {}, "wait_s.mean", -1),
        ("easy", {}, "wait_s.mean", -1),
        ("lifetime", SMALL | {"queue": "round-robin"}, "empty_machines", 1),
        ("lost_work", SMALL, "lost_work_core_hours", -1),
        ("defragment", SMALL, "empty_machines", 1),
    ],
)
def test_an_example_beats_its_baseline_at_its_aim(example, tmp_path, name, options, metric, sign):
    module = example(name)
    assert len(Path(module.__file__).read_text().splitlines()) <= 60
    options = module.STUDY["options"] | options
    study = fm.study(
        module.STUDY, run="replay", options=options, metrics=[metric], seeds=2, out=tmp_path / "out"
    )
    assert study.failures == {}
    [difference] = study.differences["mean"].to_pylist()
    assert difference * sign > 0


def test_a_machine_reserves_five_deviations_above_its_real_usage(example, shared):
    seen = []

    class Watched(example("overcommit").NSigma):
        migration_cost = 0

        def timer(self, cell):
            if len(cell.running) and cell.running.age.min() > 11 * 3600:
                total = cell.running.cpu_usage(10 * 3600).sum(axis=0)
                seen.append((cell.running.cpu.sum(), total.mean() + 5 * total.std()))

    options = {"cluster": "1:cpu=256,ram=4Ti", "columns": "ram=mem_capacity:KiB", "for_": "24h"}
    trace = f"opendc:{shared}/traces/opendc/bitbrains-small"
    fm.replay(trace, Watched, reclaim="baseline", drain=False, **options)
    reserved, predicted = np.array(seen).T
    assert len(seen) > 100 and 0 < predicted.min() < predicted.max() < 100
    assert reserved == pytest.approx(predicted, abs=0.05)
