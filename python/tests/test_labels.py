"""Labels of pods and nodes, as scores and hooks see them in a replay."""

import pytest
from test_drain import HOST, ZONE
from test_record import EXAMPLE

import fauxmaster as fm


def test_functions_and_hooks_see_the_labels_of_a_recording():
    seen = set()

    class Checks(fm.Policy):
        def score(self, task, machines, cell):
            assert list(machines.node_label(HOST)) == list(cell.machines.name[machines.row])
            assert set(cell.machines.node_label(ZONE)) == set("abc")
            assert set(machines.node_label("absent", "none")) == {"none"}
            assert "logs" in cell.running.pod_label("app")
            return function(task, machines)

    def function(task, machines):
        assert f"/{task.pod_label('app')}" in task.job and task.pod_label("absent") == ""
        seen.add(task.pod_label("app"))
        return machines.free_cpu

    for policy in Checks, function:
        seen.clear()
        fm.replay(f"kube-history:{EXAMPLE}", policy)
        assert {"web", "cache"} <= seen


def test_a_cached_score_may_read_the_labels_of_nodes_but_not_of_pods():
    def metrics(decorate):
        score = decorate(lambda task, machines: [int(name[5:]) for name in machines.node_label(HOST)])
        return fm.replay(f"kube-history:{EXAMPLE}", score, start="empty").metrics

    assert metrics(fm.by_class) == metrics(lambda score: score)
    with pytest.raises(RuntimeError, match=r"task\.pod_label"):
        fm.replay(f"kube-history:{EXAMPLE}", fm.by_class(lambda task, machines: task.pod_label("app")))


def test_an_extra_column_keeps_the_name_pod_label(tmp_path):
    seen = []

    class Reads(fm.Policy):
        def score(self, task, machines, cell):
            seen.extend([task.pod_label, *cell.waiting.pod_label])
            return machines.free_cpu

    (tmp_path / "jobs.csv").write_text("id,submit,duration,cpu,pod_label\na,0,60,1,blue\n")
    fm.replay(str(tmp_path / "jobs.csv"), Reads, cluster="1:cpu=4", drain=True)
    assert seen == ["blue", "blue"]
