"""Extra columns, metric functions and the parameters of policies."""

import datetime
import pickle

import pandas as pd
import pyarrow.compute as pc
import pytest
from project import LONG_FIRST, OPTIONS, SHORT_FIRST, last_value

import fauxmaster as fm

WITH_EXTRAS = """\
id,submit,duration,cpu,deadline,cost centre,age,serial
relaxed,0,100,4,900,"a,b",,9007199254740993
urgent,0,100,4,100,,7,2
"""


class EarliestDeadline(fm.Policy):
    def order(self, waiting, cell):
        return waiting.deadline


def by_id(table, column):
    return dict(zip(table["job_id"].to_pylist(), table[column].to_pylist(), strict=True))


def test_extra_columns_reach_hooks_and_records_also_from_the_trace_cache(project):
    project.write({"jobs.csv": WITH_EXTRAS})
    for _ in range(2):
        replay = pickle.loads(pickle.dumps(fm.replay(policy=EarliestDeadline, **OPTIONS)))
        assert by_id(replay.jobs, "waiting_time") == {"urgent": 0, "relaxed": 100}
        assert by_id(replay.jobs, "extra_cost centre") == {"urgent": None, "relaxed": "a,b"}
        assert by_id(replay.tasks, "extra_age") == {"urgent": 7, "relaxed": None}
        assert by_id(replay.jobs, "extra_serial")["relaxed"] == "9007199254740993"


def test_a_single_task_and_an_ended_task_have_extra_columns_and_built_in_names_win(project):
    scored, ended = {}, []

    class Reader(fm.Policy):
        def score(self, task, machines, cell):
            scored[task.job] = [task.deadline, task.extra("age"), task.age]
            return machines.free_cpu

        def on_events(self, events, cell):
            ended.extend(events[events.kind == "finish"].deadline)

    project.write({"jobs.csv": WITH_EXTRAS})
    fm.replay(policy=Reader, **OPTIONS)
    assert scored["urgent"] == [100, 7, 0]
    assert ended[0] == 900


def test_a_mistyped_column_lists_the_extra_ones(project):
    project.write({"jobs.csv": "submit,duration,cpu,due\n0,9,4,1\n0,9,4,2\n"})
    with pytest.raises(AttributeError, match="no column 'deadline'; the job table's extra columns are due"):
        fm.replay(policy=EarliestDeadline, **OPTIONS)


def test_dates_are_on_the_clock_of_the_trace_and_rows_of_a_service_keep_their_values():
    submitted = datetime.datetime(2025, 3, 1, 1)
    deadlines = [submitted + datetime.timedelta(hours=hours) for hours in (1, 2, 3)]
    jobs = pd.DataFrame({"service": ["web", None, "web"], "deadline": deadlines})
    replay = fm.replay(jobs.assign(submit=submitted, duration=60, cpu=[1, 2, 3]), cluster="1:cpu=8")
    assert replay.tasks.sort_by("requested_cpu")["extra_deadline"].to_pylist() == [7200, 10_800, 14_400]


@pytest.mark.parametrize("options", [{"load": 2}, {"from_": "10m"}, {"queue": "easy"}, {"cells": 2}])
def test_a_job_keeps_its_value_when_the_workload_changes(options):
    jobs = pd.DataFrame({"submit": range(1800, 0, -60), "duration": 90, "cpu": [1, 2, 6] * 10})
    records = fm.replay(jobs.assign(twin=jobs.cpu), cluster="4:cpu=4", **options).jobs
    assert records.num_rows > 10
    assert records["extra_twin"].to_pylist() == records["requested_cpu"].to_pylist()


def test_points_in_time_are_reported_when_jobs_are_copied():
    jobs = pd.DataFrame({"submit": range(0, 1800, 60), "duration": 90, "cpu": 4})
    with pytest.warns(UserWarning, match="`deadline` seems to hold points in time"):
        fm.replay(jobs.assign(deadline=jobs.submit + 200), EarliestDeadline, cluster="1:cpu=4", load=2)
    relative = fm.replay(jobs.assign(deadline=200), EarliestDeadline, cluster="1:cpu=4", load=2)
    assert "points in time" not in relative.summary()


def test_unix_times_and_a_stray_text_are_reported_and_typed_text_stays_text(project):
    jobs = pd.DataFrame({"submit": [1_740_819_600] * 2, "duration": 90, "cpu": 4, "version": ["3.10", "007"]})
    with pytest.warns(UserWarning, match="`deadline` seems to hold Unix times"):
        replay = fm.replay(jobs.assign(deadline=jobs.submit + 200), EarliestDeadline, cluster="1:cpu=4")
    assert replay.jobs["extra_version"].to_pylist() == ["3.10", "007"]

    project.write({"jobs.csv": "submit,duration,cpu,deadline\n0,9,4,1\n0,9,4,tbd\n0,9,4,2\n"})
    with pytest.warns(UserWarning, match='"tbd" in jobs.csv, line 3'), pytest.raises(ValueError):
        fm.replay(policy=EarliestDeadline, **OPTIONS)


def own_wait_s(replay):
    return pc.mean(replay.jobs["waiting_time"])


def jobs_by(replay):
    return {"count": replay.jobs.num_rows, "finished_share": 1, "undefined": None}


def test_a_metric_function_gets_the_statistics_of_the_equal_built_in_metric(project):
    jobs = pd.DataFrame({"submit": range(0, 3000, 50), "duration": [20, 200, 60] * 20, "cpu": 4})
    study = project.study(
        None,
        options={"trace": jobs.assign(requested=jobs.duration), "cluster": "1:cpu=4"},
        vary={"queue": ["fcfs", "sjf"]},
        metrics=["wait_s.mean", own_wait_s, jobs_by],
        seeds=3,
        resample=True,
    )
    rows = {row["metric"]: row for row in study.differences.to_pylist()}
    assert list(rows) == ["wait_s.mean", "own_wait_s", "jobs_by.count", "jobs_by.finished_share"]
    assert rows["own_wait_s"]["low"] < rows["own_wait_s"]["mean"] < 0
    for column in ["mean", "low", "high"]:
        assert rows["own_wait_s"][column] == pytest.approx(rows["wait_s.mean"][column], rel=1e-3)
    assert "Own wait (s)" in study.figure("own_wait_s")
    assert "Jobs by, finished (%)" in study.figure("jobs_by.finished_share")
    assert fm.verify("out").is_same and fm.verify("out", sample=1).is_same


def test_an_edited_metric_is_computed_again_also_for_a_study_file(project):
    def with_factor(factor):
        def scaled(replay):
            return factor * replay.jobs.num_rows

        return fm.study("study.yaml", metrics=[scaled], out="out")

    project.write({"study.yaml": f"run: replay\noptions: {OPTIONS}\nmetrics: [scaled]\nseeds: 1"})
    assert [last_value(with_factor(factor)) for factor in (1, 3)] == [2, 6]
    assert with_factor(3).reused_count == 1


def test_the_keys_of_a_series_keep_the_unit_and_a_mistyped_key_is_reported(project):
    def waited_s(replay):
        return replay.jobs.to_pandas().groupby("job_id").waiting_time.mean()

    figures = [{"name": "typo", "kind": "bars", "x": "policy", "metric": "waited_s.lnog"}]
    with pytest.warns(UserWarning, match="`waited_s.lnog`; the function has returned waited_s.long"):
        assert "Waited, long (s)" in project.study("e-pvm", metrics=[waited_s], figures=figures).summary()


def test_a_function_keeps_the_name_of_a_newer_built_in_metric(project):
    def cascades(replay):
        return 42

    rows = project.study("e-pvm", metrics=[cascades]).results.to_pylist()
    assert {(row["metric"], row["value"]) for row in rows} == {("cascades", 42)}


def test_wrong_metric_functions_are_explained(project):
    def summary(replay):
        return 1

    def whole_column(replay):
        return replay.jobs["waiting_time"]

    with pytest.raises(ValueError, match="has a meaning in the study's files"):
        project.study("e-pvm", metrics=[summary])
    with pytest.raises(ValueError, match="needs `run: replay`"):
        project.study("e-pvm", metrics=[own_wait_s], run="pack")
    with pytest.raises(ValueError, match="needs a name"):
        project.study("e-pvm", metrics=[lambda replay: 1])
    failure = project.study("e-pvm", metrics=[whole_column]).failures["policy=e-pvm seed=1"]
    assert "ChunkedArray" in failure and f"line {whole_column.__code__.co_firstlineno}" in failure


class ByAttribute(fm.Policy):
    sign = 1

    def order(self, waiting, cell):
        return self.sign * waiting.cpu


class ByArgument(fm.Policy):
    def __init__(self, sign=1):
        self.sign = sign
        self.derived = 2 * sign

    def order(self, waiting, cell):
        return self.derived * waiting.cpu


@pytest.mark.parametrize("policy", [ByAttribute, ByAttribute(), ByArgument])
def test_a_parameter_is_an_axis_and_other_policies_run_once(policy, project):
    study = project.study(None, vary={"policy": ["best-fit", policy], "policy.sign": [1, -1]})
    assert study.run_count == 3
    assert study.results["policy.sign"].to_pylist() == [1, -1, 1, -1]
    assert study.results["value"].to_pylist()[2:] == [SHORT_FIRST, LONG_FIRST]
    assert ">Sign<" in study.figure("wait_s.mean")
    assert fm.verify("out").is_same
    assert project.study(None, vary={"policy": [policy], "policy.sign": [-1, 5]}).reused_count == 1


def test_an_argument_of_a_score_is_a_parameter(project):
    @fm.by_class
    def mine(task, machines, weight=1):
        return weight * machines.free_cpu

    def machines_used(replay):
        return len(replay.tasks["machine"].unique())

    options = OPTIONS | {"cluster": "2:cpu=8", "policy": mine}
    study = project.study(None, options=options, vary={"policy.weight": [-0.5, 0.5]}, metrics=[machines_used])
    assert study.results["value"].to_pylist() == [1, 2]


def test_a_parameter_that_would_have_no_effect_is_refused(project):
    with pytest.raises(ValueError, match=r"vary.policy.sing\[0\].*did you mean `sign`"):
        project.study(None, vary={"policy": [ByAttribute], "policy.sing": [1]})
    with pytest.raises(ValueError, match="pass the class and not an instance"):
        project.study(None, vary={"policy": [ByArgument()], "policy.sign": [1]})


def test_a_parameter_that_changes_nothing_is_reported(project):
    with pytest.warns(UserWarning, match="ByArgument has the same results at all levels") as caught:
        project.study(None, vary={"policy": [ByAttribute, ByArgument()], "policy.sign": [1, -1]})
    assert sum("has the same results at all levels" in str(it.message) for it in caught) == 1


def test_a_placeholder_gives_a_parameter_a_number(project):
    options = OPTIONS | {"policy": ByAttribute, "policy.sign": "${direction}"}
    assert last_value(project.study(None, options=options, vary={"direction": [1, -1]})) == LONG_FIRST
