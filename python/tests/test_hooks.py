"""Each hook changes its own decision and no other, and the scheduler's guarantees hold."""

import subprocess
from dataclasses import dataclass

import numpy as np
import pyarrow as pa
import pytest

import fauxmaster as fm


def job(name, submit, duration, cpu=4, **more):
    return {
        "id": name,
        "submit": submit,
        "duration": duration,
        "cpu": cpu,
        "priority": 100,
        "user": "ann",
        "nodes": 1,
        "requested_time": 90_000,
    } | more


def replay(policy, *jobs, machines=1, **options):
    return fm.replay(pa.Table.from_pylist(jobs), policy, cluster=f"{machines}:cpu=4,ram=8Gi", **options)


def of_jobs(result, column="starting_time"):
    return {it["job_id"]: it[column] for it in result.jobs.to_pylist()}


def policy(**members):
    return type("Mine", (fm.Policy,), members)


TIGHT = {"start": "empty", "offered_load": 1.05, "until": "40m", "warm_up": "0s"}


@pytest.mark.parametrize("base", ["borg-hybrid", "random-fit"])
def test_indifferent_hooks_decide_as_the_base(base):
    def zeros(self, *given):
        return np.zeros(len(given[-2]))

    mine = policy(base=base, order=zeros, admit=zeros, victims=zeros)
    ours, theirs = (fm.replay("part:40:google-2011-4h", it, **TIGHT) for it in (mine, base))
    assert sum(theirs.tasks["preemptions"].to_pylist()) > 0
    assert ours.events == theirs.events


@pytest.mark.parametrize("nodes", [1, 2])
def test_the_order_holds_within_a_priority(nodes):
    size = {"nodes": nodes, "cpu": 4 * nodes}
    jobs = [job(name, 0, 10, requested_time=time, **size) for name, time in (("long", 90), ("short", 20))]
    mine = policy(order=lambda self, waiting, cell: waiting.requested)
    result = replay(mine, *jobs, job("urgent", 0, 10, priority=110, **size), machines=nodes)
    assert of_jobs(result) == {"urgent": 0, "short": 10, "long": 20}


@pytest.mark.parametrize("base", ["borg-hybrid", "kube-default"])
def test_a_gang_is_admitted_with_its_latest_task(base):
    mine = policy(base=base, admit=lambda self, waiting, cell: waiting.submitted + 50 + 25 * waiting.index)
    result = replay(mine, job("gang", 0, 10, nodes=2), job("one", 1, 10), machines=2)
    assert sorted(result.tasks["starting_time"].to_pylist()) == [51, 75, 75]


def test_what_is_held_without_a_time_is_offered_again():
    mine = policy(admit=lambda self, waiting, cell: np.full(len(waiting), np.inf if len(cell.running) else 0))
    assert of_jobs(replay(mine, job("a", 0, 100, 1), job("b", 5, 10, 1))) == {"a": 0, "b": 100}

    @fm.plan(batch=10)
    def delay(queue, machines, now):
        return [0 if now.seconds >= 5 else -1] * len(queue)

    assert of_jobs(replay(delay, job("a", 0, 10))) == {"a": 5}


@pytest.mark.parametrize("spared", ["a", "b"])
@pytest.mark.parametrize("way", ["score", "gang", 0, -1])
def test_the_cheapest_victim_of_a_lower_priority_goes(spared, way):
    mine = policy(victims=lambda self, task, running, cell: running.job == spared)
    if isinstance(way, int):
        mine.plan = lambda self, queue, machines, cell: np.where(machines.fits[:, 0], 0, way)
    jobs = [
        job("a", 0, 99, 1),
        job("b", 1, 99, 1),
        job("equal", 2, 99, 2, priority=110),
        job("new", 9, 5, 1, priority=110),
    ]
    if way == "gang":
        jobs = [it | {"nodes": 2, "cpu": 2 * it["cpu"]} for it in jobs]
    result = replay(mine, *jobs, machines=jobs[0]["nodes"])
    assert {name for name, count in of_jobs(result, "preemptions").items() if count} == {"a", "b"} - {spared}
    assert of_jobs(result)["new"] == 9


def test_a_drain_waits_for_admission_and_outlasts_a_timer():
    assert of_jobs(replay(Delay(90_000), job("a", 0, 1))) == {"a": 90_000}
    mine = policy(timer=lambda self, cell: dict.fromkeys(cell.running.id, -1), every=2, migration_cost=0)
    assert "was switched off" in replay(mine, job("a", 0, 9), after_eviction="restart").summary()


def test_a_spared_victim_is_asked_about_again():
    mine = policy(victims=lambda self, task, running, cell: np.where(running.age < 8, np.inf, 0))
    assert of_jobs(replay(mine, job("a", 0, 99), job("b", 1, 9, priority=200)))["b"] == 8


def test_an_infinite_cost_spares():
    mine = policy(victims=lambda self, task, running, cell: np.full(len(running), np.inf))
    assert of_jobs(replay(mine, job("a", 0, 99), job("b", 1, 9, priority=200)))["b"] == 99


@pytest.mark.parametrize("hook", ["reserve", "peak"])
@pytest.mark.parametrize(("cores", "start"), [(2, 300), (2.1, 1000)])
def test_a_reservation_makes_room(hook, cores, start):
    def answer(self, *given):
        return np.full(len(given[0]) if hook == "reserve" else 1, cores), None

    result = replay(policy(**{hook: answer}), job("a", 0, 1000), job("b", 1, 10, 2), reclaim="baseline")
    assert of_jobs(result)["b"] == start


def test_a_migration_costs_its_time_and_keeps_the_rules():
    def timer(self, cell):
        return dict(zip(cell.running.id, self.to(cell.running), strict=True)) if cell.now == 60 else None

    def migration_count(result):
        return result.report["metrics"]["migrations"]["value"]

    swap = policy(timer=timer, every=60, migration_cost=7, to=lambda self, it: 1 - it.machine)
    moved = replay(swap, job("a", 0, 100), machines=2)
    assert (of_jobs(moved, "finish_time"), migration_count(moved)) == ({"a": 107}, 1)
    full = replay(swap, job("a", 0, 100), job("b", 0, 100), machines=2)
    assert migration_count(full) == 0 and "2 of its moves were refused" in full.summary()
    swap.to = lambda self, it: np.where(it.index == 0, 3 - sum(it.machine), it.machine)
    gang = replay(swap, job("a", 0, 100, nodes=2), machines=3)
    assert (of_jobs(gang, "finish_time"), migration_count(gang)) == ({"a": 107}, 1)
    swap.to = lambda self, it: np.where(it.index == 0, -1, it.machine)
    evicted = replay(swap, job("gang", 0, 100, nodes=2), job("prod", 0, 100, 1, priority=200), machines=2)
    assert of_jobs(evicted, "preemptions") == {"gang": 2, "prod": 0}


def test_a_score_chooses_among_the_nodes_that_a_kubernetes_base_leaves():
    last = policy(base="kube-default", score=lambda self, task, machines, cell: machines.row)
    result = replay(last, job("a", 0, 100, 2), job("b", 1, 100, 2), job("c", 2, 100, 2), machines=3)
    assert of_jobs(result, "allocated_resources") == {"a": "2", "b": "2", "c": "1"}


def test_a_function_serves_the_autoscaled_replay_and_then_its_baseline():
    times = []

    def tightest(task, machines, now):
        times.append(now.seconds)
        return -machines.free_cpu

    options = {"until": "2h", "accounting": "limits", "start": "empty"}
    scaled = fm.replay("part:20:google-2011-4h", tightest, auto_limits="autopilot", **options)
    assert (np.diff(times) < 0).sum() == 1, "the clock goes back once"
    plain = fm.replay("part:20:google-2011-4h", tightest, **options)
    both = scaled.report["autoscaling"]
    waited = sum(band["task_hours_pending"] for band in plain.report["bands"])
    assert both["as_submitted"]["task_hours_pending"] == pytest.approx(waited)
    assert both["autoscaled"]["slack"]["cpu"] < both["as_submitted"]["slack"]["cpu"]


def test_a_policy_sees_the_past():
    seen = {}

    def timer(self, cell):
        if cell.now == 1000:
            for name in ("running", "waiting", "finished", "machines"):
                table = getattr(cell, name)
                columns = [
                    it
                    for it in dir(table)
                    if it[0] != "_" and it != "remaining" and not callable(getattr(table, it))
                ]
                seen.update({f"{name}.{it}": getattr(table, it).tolist() for it in columns})
            seen.update(usage=cell.running.cpu_usage(1200), cell=cell)

    mine = policy(timer=timer, every=1000, migration_cost=0)
    replay(
        mine,
        job("done", 0, 100),
        job("runs", 5, 2000, 3, user="bob"),
        job("waits", 200, 1, requested_time=60),
    )
    expected = {
        "running.user": "bob",
        "running.age": 900,
        "running.machine": 0,
        "waiting.submitted": 200,
        "waiting.requested": 60,
        "finished.job": "done",
        "finished.finished": 100,
        "machines.free_cpu": 1,
    }
    assert {name: seen[name] for name in expected} == {name: [it] for name, it in expected.items()}
    assert np.isnan(seen["usage"]).tolist() == [[True, True, False, False]]
    with pytest.raises(RuntimeError, match="only during the call"):
        seen["cell"].running.cpu_usage(300)
    fm.replay("part:40:google-2011-4h", mine, until="20m", warm_up="0s")
    assert sum(seen["running.initial"]) > 100 and max(seen["running.logical_name"]) > 0


@pytest.mark.parametrize("base", ["borg-hybrid", "kube-default"])
def test_a_policy_hears_of_every_arrival_start_and_end(base):
    heard = []

    def on_events(self, events, cell):
        assert events.seconds.max() <= cell.now
        assert set(events[events.kind == "submit"].machine) <= {-1}
        heard.extend(zip(events.seconds, events.kind, events.job, events.machine, strict=True))

    replay(policy(base=base, on_events=on_events), job("a", 0, 10), job("b", 5, 20))
    assert heard == [
        (0, "submit", "a", -1),
        (0, "schedule", "a", 0),
        (5, "submit", "b", -1),
        (10, "finish", "a", 0),
        (10, "schedule", "b", 0),
        (30, "finish", "b", 0),
    ]


def test_events_come_before_the_next_decision():
    class TakeTurns(fm.Policy):
        last = None

        def on_events(self, events, cell):
            self.last = [self.last, *events[events.kind == "finish"].user][-1]

        def order(self, waiting, cell):
            return waiting.user == self.last

    jobs = [job("a1", 0, 10), job("a2", 1, 10), job("b", 2, 10, user="bob"), job("a3", 3, 10)]
    assert of_jobs(replay(TakeTurns, *jobs)) == {"a1": 0, "b": 10, "a2": 20, "a3": 30}
    assert of_jobs(replay("borg-hybrid", *jobs))["a2"] == 10


@pytest.mark.parametrize(("name", "said"), [("on_event", "is no hook"), ("on_events", "is not called")])
def test_a_method_that_resembles_on_events_gets_a_warning(name, said):
    mine = policy(order=lambda self, waiting, cell: waiting.cpu, **{name: lambda self: None})
    with pytest.warns(UserWarning, match=f"{name} {said}"):
        assert of_jobs(replay(mine, job("a", 0, 10))) == {"a": 0}


def test_run_times_need_a_declared_oracle():
    def foreseen(seed=1, **members):
        seen = []
        mine = policy(
            order=lambda self, waiting, cell: seen.extend(waiting.remaining) or waiting.cpu, **members
        )
        result = replay(mine, *(job(f"j{at}", 0, 100, 0.01) for at in range(400)), seed=seed)
        assert result.report["oracle"] and "Mine is an oracle" in result.summary()
        return seen

    with pytest.raises(RuntimeError, match="oracle = True"):
        foreseen()
    assert set(foreseen(oracle=True)) == {100}
    noisy = foreseen(oracle=True, noise=0.5)
    assert noisy == foreseen(oracle=True, noise=0.5) != foreseen(2, oracle=True, noise=0.5)
    assert (np.log(noisy).mean(), np.log(noisy).std()) == pytest.approx((np.log(100), 0.5), abs=0.07)


PLACE = r" \(.*test_hooks.py, line \d+\) "


@pytest.mark.parametrize(
    ("members", "message"),
    [
        ({"order": lambda s, w, c: w.cpu * np.nan}, f"Mine.order{PLACE}returned NaN for task a/0"),
        ({"order": lambda s, w, c: [1]}, "(?s)2 numbers are needed.*task a/0"),
        ({"admit": lambda s, w, c: w.cpu > 0}, "an array of bool"),
        ({"admit": lambda s, w, c: 1 / 0}, f"Mine.admit{PLACE}was asked about task a/0"),
        ({"victims": lambda s, t, r, c: -r.cpu}, "returned -4 for task a/0"),
        ({"schedule": lambda s, q, c: q.start(7)}, "no job 7"),
        ({"schedule": lambda s, q, c: q.start(0), "score": lambda s, t, m, c: 1 / 0}, "division"),
        ({"timer": lambda s, c: {0: 0}, "migration_cost": 0}, "an id that no task has"),
        ({"timer": lambda s, c: {c.running.id[0]: 9}, "migration_cost": 0}, "there is no row 9"),
        ({"timer": lambda s, c: {c.waiting.id[0]: 0}, "migration_cost": 0}, "does not run"),
        ({"timer": lambda s, c: {}}, "migration_cost is None"),
        ({"peak": lambda s, c: 0}, "needs .*reclaim"),
        ({"victim": lambda s, t, r, c: 0}, "call it victims"),
        ({"order": lambda s, w: 0}, "self, waiting, cell"),
        ({"peak": lambda s, c: 0, "base": "kube-default"}, "reclaims nothing"),
        ({"plan": lambda s, q, m, c: 0, "base": "kube-default"}, "a Kubernetes base does not go with"),
        ({"base": "none"}, "Mine.base: unknown policy"),
    ],
)
def test_a_mistake_is_named(members, message):
    with pytest.raises(Exception, match=message):
        replay(policy(**members), job("a", 0, 400), job("b", 0, 400), job("c", 9, 9, priority=200))


def test_a_packing_refuses_hooks_that_need_time(cell):
    with pytest.raises(ValueError, match=f"Mine.admit{PLACE}needs a replay"):
        fm.pack(cell, policy(admit=lambda self, waiting, cell: waiting.submitted))


BASE = "best-fit"


class Delay(fm.Policy):
    base = BASE

    def __init__(self, seconds=10):
        super().__init__()
        self.seconds, self.__name__ = seconds, f"delay{seconds}"

    def admit(self, waiting, cell):
        return waiting.submitted + self.seconds


@dataclass
class Counting(fm.Policy):
    seen: object = ()
    seconds = 1

    def admit(self, waiting, cell):
        if self.seen != () and cell.now == 0:
            self.seen.append(0)
        return waiting.submitted + self.seconds + len(self.seen)


def test_runs_get_the_present_attributes_and_share_no_state(tmp_path, monkeypatch):
    def waits(mine):
        trace = fm.jobs(pa.Table.from_pylist([job("a", 0, 10)]), cluster="1:cpu=4,ram=8Gi")
        fields = {"options": {"trace": trace}, "vary": {"policy": [mine]}, "metrics": ["wait_s.mean"]}
        return fm.study(fields, run="replay", seeds=2, out=tmp_path / "out").results["value"].to_pylist()

    monkeypatch.setattr(Counting, "seconds", 5)
    assert waits(Counting()) == [5, 5] and fm.verify(tmp_path / "out")
    with pytest.warns(UserWarning, match="self.seen"):
        assert waits(Counting(bytearray())) == [6, 6]


def test_other_processes_run_classes_and_instances_and_verify_repeats_them(tmp_path):
    trace = fm.jobs(pa.Table.from_pylist([job("a", 0, 10)]), cluster="1:cpu=4,ram=8Gi")
    fields = {"options": {"trace": trace}, "vary": {"policy": [Delay, Delay(30)]}, "metrics": ["wait_s.mean"]}
    for command in fm.study(
        fields, run="replay", seeds=1, out=tmp_path / "out", print_commands=True
    ).commands:
        subprocess.run(command, shell=True, check=True)
    assert fm.gather(tmp_path / "out").results["value"].to_pylist() == [10, 30]
    assert fm.verify(tmp_path / "out")
