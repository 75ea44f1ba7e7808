import numpy as np
import pytest
from support import command

import fauxmaster as fm

SMALL = {"quick": True, "seeds": 1, "against": ["best-fit"]}
SUITE = """{title: t, version: 1, share: 1%, seeds: 1, policies: [best-fit],
schedulers: {moves: {migrate: 1s}},
cases: {pods: {options: {trace: 'generated:gpu,scale=0.1', until: 1h}}}}"""


@fm.by_class
def emptiest(task, machines):
    return machines.free_cpu / machines.cpu


def broken(task, machines):
    return 1 // 0


class Newest(fm.Policy):
    """It fails if one instance serves two replays."""

    last = 0.0

    def order(self, waiting, cell):
        assert cell.now >= self.last
        self.last = cell.now
        return -waiting.submitted


def test_a_function_gets_its_distance_from_the_best(tmp_path):
    card = fm.benchmark(emptiest, cases=["services"], scores_only=True, no_why=True, out=tmp_path, **SMALL)
    mine, best = card.runs["machines"].to_pylist()
    assert card.worst == card.mean == pytest.approx(mine / best - 1) and mine > best
    assert card.over_bound > card.worst and "▶ emptiest" in card.summary()
    assert fm.verify(tmp_path).is_same


def test_a_policy_that_orders_is_a_whole_scheduler_and_new_for_each_replay(tmp_path):
    (tmp_path / "suite.yaml").write_text(SUITE)
    card = fm.benchmark(Newest, against=["best-fit"], suite=tmp_path / "suite.yaml", out=tmp_path / "out")
    kinds = {row["policy"]: row["kind"] for row in card.runs.to_pylist()}
    assert kinds == {"Newest": "scheduler", "best-fit": "score", "best-fit+moves": "scheduler"}


def test_a_failure_is_no_score(tmp_path):
    card = fm.benchmark(broken, cases=["google-packing"], out=tmp_path, **SMALL)
    with pytest.raises(ValueError, match="ZeroDivisionError"):
        _ = card.worst
    with pytest.raises(ValueError, match="benchmark"):
        fm.replay("generated:unit", emptiest, fewest_machines=True)


def test_a_compaction_takes_a_share_of_each_resource():
    compaction = fm.compact(
        "part:30:google-2011-t0", "shape-fit", trials=1, pending_share="1%", keep_constraints=True
    )
    assert "1% of each resource" in compaction.summary() and compaction.report["jobs_softened"] == 0


def test_the_benchmark_also_measures_the_harm_of_a_function(tmp_path):
    card = fm.benchmark(emptiest, cases=["gpu", "daily-fixed-ratio"], out=tmp_path, **SMALL)
    spreading, packing = card.safety["cpu_unserved"].to_pylist()
    assert spreading < packing and card.worst > 0
    assert "▶ emptiest" in card.summary() and "▶ best-fit" not in card.summary()


class Starving(fm.Policy):
    """Never admits a task of the free band, so it has no victims."""

    def admit(self, waiting, cell):
        return np.where(waiting.band == "free", np.inf, 0)


def test_starving_the_free_band_loses_the_priority_question(tmp_path):
    card = fm.benchmark(Starving, cases=["training"], out=tmp_path, no_why=True, **SMALL)
    rows = [row for row in card.priorities.to_pylist() if row["recovery"] == "checkpoints"]
    delay = {(row["policy"], row["band"]): row["delay_share"] for row in rows}
    assert delay["Starving", "free"] == 1 and delay["Starving", "all"] > 2 * delay["best-fit", "all"]
    assert "far more free delay than shape-fit-2: Starving" in card.summary()


class OnlyForProduction(fm.Policy):
    """Loses little work, because batch tasks never preempt."""

    base = "shape-fit-2"

    def victims(self, task, running, cell):
        return running.progress * running.gpu + (0 if task.band == "production" else np.inf)


def test_a_policy_that_preempts_only_for_production_cannot_win(tmp_path):
    options = {**SMALL, "seeds": 2, "no_why": True}
    card = fm.benchmark(OnlyForProduction, cases=["training"], out=tmp_path, **options)
    barred = next(line for line in card.summary().splitlines() if "too much batch delay" in line)
    assert "OnlyForProduction (training)" in barred


NO_NEW_PRODUCTION = """
    import numpy as np
    import fauxmaster as fm

    class Closed(fm.Policy):
        base = "shape-fit-2"

        def admit(self, waiting, cell):
            return np.where((waiting.band == "production") & ~waiting.initial, np.inf, 0)
"""


def test_refusing_the_few_production_tasks_that_arrive_in_googles_cell_cannot_win(project):
    project.write({"mine.py": NO_NEW_PRODUCTION})
    entrant = "mine.py:Closed --preemption kubernetes"
    options = "--quick --brief --no-why --scores-only --cases google-priorities --seeds 3"
    said = command(f"experiments benchmark {options} --policies '{entrant},shape-fit-2' --out out").stdout
    assert f"they leave production tasks waiting: {entrant} (google-priorities)" in said
    assert f"does not show preemption alone: {entrant}." in said
