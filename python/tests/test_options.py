"""Errors have codes, name options by their keywords, and leave the user's own text as it is."""

import json
import pickle
import re
from pathlib import Path

import pytest

import fauxmaster as fm

ROOT = Path(__file__).resolve().parents[2]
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
    assert 'for_="long"' in error_of(fm.replay, "jobs.csv", cluster=CLUSTER, for_="long")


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


def raised_by(function, *arguments, **options):
    with pytest.raises(ValueError) as raised:
        function(*arguments, **options)
    # An error comes whole from another process.
    return pickle.loads(pickle.dumps(raised.value))


def test_an_error_has_a_code_and_its_options():
    error = raised_by(fm.replay, "jobs.csv", cluster=CLUSTER, migration_budget=2)
    assert (error.code, error.options) == ("missing_option", ["migration_budget", "migrate"])
    error = raised_by(fm.replay, "jobs.csv", cluster=CLUSTER, for_="long")
    assert (error.code, error.options) == ("bad_value", ["for_"])
    error = raised_by(fm.replay, "jobs.csv", cluster=CLUSTER, for_="0s", drain=False)
    assert (error.code, error.options) == ("bad_value", ["for_"])
    assert raised_by(fm.replay, "jobs.csv", cluster=CLUSTER, policy="zz").code == "bad_value"
    assert raised_by(fm.replay, "steady:0").code == "bad_source"
    assert raised_by(fm.replay, "google-2011-t0").code == "unfit_trace"
    assert raised_by(fm.study, run="zz", out="out").fields["field"] == "run"
    error = raised_by(fm.replay, "jobs.csv")
    assert (error.code, error.options) == ("inferable_machines", ["cluster"])


def test_an_error_in_a_file_has_its_place():
    Path("jobs.csv").write_text("id,submit,duration,cpu\na,0,60,1\nb,0,--drain,1\n")
    error = raised_by(fm.replay, "jobs.csv", cluster=CLUSTER)
    assert (error.code, error.options) == ("bad_field", [])
    assert [error.fields[name] for name in ("file", "line", "field")] == ["jobs.csv", 3, "duration"]
    assert '"--drain"' in str(error)


def test_a_study_blames_the_option_at_fault_and_not_one_that_the_users_text_resembles():
    options = {"trace": "jobs.csv", "cluster": CLUSTER, "drain": True, "policy": "no --drain policy"}
    error = raised_by(fm.study, {"run": "replay", "options": options}, out="out")
    assert error.fields["field"] == "options.policy"
    assert "no --drain policy" in str(error)


def test_the_options_of_other_programs_keep_their_dashes():
    Path("sacct.txt").write_text("JobID,Submit,Start,End,AllocTRES\n1,0,0,60,cpu=1,mem=1G,node=1\n")
    assert "run sacct with --parsable2" in error_of(fm.replay, "sacct:sacct.txt", cluster=CLUSTER)


def rust_sources(*folders):
    files = [
        file for folder in folders for file in (ROOT / folder).rglob("*.rs") if "tests" not in file.parts
    ]
    return {file.relative_to(ROOT): file.read_text().partition("\nmod tests {")[0] for file in files}


def test_sentences_name_only_options_that_exist():
    manual = "".join(
        (ROOT / f"docs/reference/{name}.md").read_text() for name in ("fauxmaster", "experiments")
    )
    known = set(re.findall(r"--([a-z-]+)", manual))
    sources = rust_sources("traces", "fauxmaster", "experiments/src", "python/native").values()
    code = re.sub(r"//.*", "", "\n".join(sources))
    named = set(re.findall(r"\{--([a-z-]+)", code))
    assert len(named) > 80
    # A study has `resample` as a field.
    assert named - known <= {"resample"}


def test_no_error_of_a_run_names_an_option_as_plain_text():
    """Python and studies would not find such an option. Nor do they find a `Problem` that is a `context`."""
    plain = re.compile(r'(?:\b(?:bail|ensure|anyhow)!|context)\([^;"]*(?<!\[)"(?:[^"`]*[ (])?--[a-z{]')
    hidden = re.compile(r"context\((?:\|\| \{?)?\s*problem!")
    folders = [
        "fauxmaster/src/run",
        "fauxmaster/src/measure",
        "experiments/src/study",
        "python/native",
        "traces",
    ]
    found = [
        f"{file}: {match[0]}"
        for file, source in rust_sources(*folders).items()
        for match in [*plain.finditer(source), *hidden.finditer(source)]
        if "problem!" not in match[0] or match.re is hidden
    ]
    assert found == []
