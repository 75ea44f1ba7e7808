"""Errors name options by their keywords, and leave the user's own text as it is."""

import json
from pathlib import Path

import pytest

import fauxmaster as fm

ODD_NAMES = ["run--old.csv", "week --at work.csv", "a --drain b.csv", "--old.csv"]
CLUSTER = "1:cpu=4"


@pytest.fixture(autouse=True)
def folder_with_jobs(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    Path("jobs.csv").write_text("id,submit,duration,cpu\na,0,60,1\n")


def error_of(function, *arguments, **options):
    with pytest.raises((ValueError, OSError)) as raised:
        function(*arguments, **options)
    return str(raised.value)


@pytest.mark.parametrize("name", ODD_NAMES)
@pytest.mark.parametrize("function", [fm.replay, fm.load, fm.pack])
def test_a_missing_trace_keeps_its_name(function, name):
    assert name in error_of(function, name)


@pytest.mark.parametrize("name", ["run--old.csv", "a --drain b.csv"])
def test_the_path_within_a_trace_keeps_its_name(name):
    assert name in error_of(fm.replay, f"jobs:{name}", cluster=CLUSTER)


@pytest.mark.parametrize("name", ODD_NAMES)
@pytest.mark.parametrize("option", ["usage", "speeds", "catalogue", "until"])
def test_the_value_of_an_option_stays_as_it_is(option, name):
    assert name in error_of(fm.replay, "jobs.csv", cluster=CLUSTER, **{option: name})


@pytest.mark.parametrize("name", ODD_NAMES)
def test_a_study_keeps_the_names_of_its_files(name):
    assert name in error_of(fm.study, name, out="out")
    fields = {"run": "replay", "options": {"trace": name}}
    assert name in error_of(fm.study, fields, out="out")
    Path("study.json").write_text(json.dumps(fields))
    assert name in error_of(fm.study, "study.json", out="out")


def test_options_are_named_by_their_keywords():
    assert "for 'usage_ratio'" in error_of(fm.replay, "jobs.csv", usage_ratio=(2, 2))
    assert "'no_such_option'" in error_of(fm.replay, "jobs.csv", no_such_option=1)
    assert "from_ soon" in error_of(fm.replay, "jobs.csv", cluster=CLUSTER, from_="soon")
    assert "for_ long" in error_of(fm.replay, "jobs.csv", cluster=CLUSTER, for_="long")


def test_one_message_has_both_a_keyword_and_the_same_word_of_the_user():
    message = error_of(fm.replay, "jobs.csv", cluster=CLUSTER, until="a --until b")
    assert "'a --until b' for 'until'" in message


def test_the_notes_of_a_replay_name_options_by_their_keywords(capsys):
    Path("a --columns b.csv").write_text("id,submit,duration,cpu,steps\na,0,60,1,5\n")
    # The second replay takes its notes from the trace cache.
    for _ in range(2):
        fm.replay("a --columns b.csv", cluster=CLUSTER)
        notes = capsys.readouterr().err
        assert 'a --columns b.csv: its run times are the work; columns="steps=COLUMN" takes' in notes


def test_the_notes_of_a_cell_name_options_by_their_keywords():
    with pytest.warns(UserWarning) as caught:
        fm.load("jobs.csv", cluster="1:cpu=4,gpu=1", at="10s")
    notes = str(caught[0].message)
    assert 'add columns="gpu=COLUMN"' in notes and "\nat: the tasks that run" in notes
    assert "--" not in notes
