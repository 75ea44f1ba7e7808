"""What the programs print for a person: brief replays, help, and the errors of a first try."""

import re
import subprocess

import pytest
from support import ROOT, program

PROGRAMS = ["fauxmaster", "experiments", "optimizer", "borgcfg", "borgmaster", "borglet"]
GOOGLE = "--trace part:40:google-2011-4h --start empty --accounting limits"
TABLE = "--trace examples/table/jobs.csv --cluster 3:cpu=48,gpu=8"


@pytest.fixture
def clone(script, tmp_path):
    """Return a folder in which commands run on a terminal."""
    return script("manual.clone").Clone(tmp_path, program("optimizer").parent, tmp_path.parent / "cache")


def run(name, *words):
    return subprocess.run([program(name), *words], capture_output=True, text=True, cwd=ROOT)


def commands_of(*words):
    listed = run(*words, "--help").stdout.partition("\nCommands:\n")[2].partition("\n\n")[0]
    return [name for name in re.findall(r"(?m)^  (\S+)", listed) if name != "help"]


def command_lines(*words):
    yield words
    for name in commands_of(*words):
        yield from command_lines(*words, name)


def mixed_columns(text):
    """Return the columns of a text's tables that have more than one unit of time."""
    mixed = []
    for table in text.split("┌")[1:]:
        rows = [line.strip("│").split("┆") for line in table.splitlines() if line.startswith("│")]
        for column in zip(*rows, strict=True):
            if len(set(re.findall(r"\d (s|min|h)\b", " ".join(column)))) > 1:
                mixed.append(column)
    return mixed


@pytest.mark.parametrize(
    ("options", "shown", "left_out"),
    [
        (GOOGLE, "CPU demand waiting", "GPU"),
        (f"{GOOGLE} --fewest-machines", "machines needed", "cost"),
        (f"{GOOGLE} --auto-limits --scale", "without autoscaling", "cost"),
        ("--trace part:40:google-2011-4h --recorded", "CPU allocated", "cost"),
        ("--trace examples/table/jobs.swf --queue easy", "bounded slowdown", "stranded"),
        (f"{TABLE},price=25,idle=900W,peak=3kW", "energy", "stranded CPU"),
        (
            f"{TABLE},price=1,idle=1W,peak=2W --queue sjf --machine-mtbf 5h --racks 2 "
            "--spread-services --until 14h",
            "machine failures",
            "stranded CPU",
        ),
    ],
)
def test_a_terminal_and_a_pipe_get_25_lines_with_the_workloads_metrics(clone, options, shown, left_out):
    text = clone.output_of(f"fauxmaster replay {options}")
    assert len(text.splitlines()) <= 25 and "--full" in text, text
    assert shown in text and left_out not in text, text
    assert clone.output_of(f"fauxmaster replay {options} 2>&1 | cat") == text


def test_a_pipe_gets_the_same_json_and_full_output_which_has_one_unit_per_column(clone):
    command = f"fauxmaster replay {TABLE}"
    full = clone.output_of(f"{command} --full")
    assert clone.output_of(f"{command} --full 2>&1 | cat") == full
    assert len(full.splitlines()) > 60 and mixed_columns(full) == []
    assert clone.output_of(f"{command} --json") == clone.output_of(f"{command} --json 2>&1 | cat")
    allocated = re.search(r"GPUs allocated +(\S+ %)", clone.output_of(command))[1]
    assert re.search(rf"GPUs allocated +┆ +{allocated}", full)


@pytest.mark.parametrize("name", [*PROGRAMS, "loadgen"])
def test_short_help_fits_60_lines_with_an_example_and_long_help_has_headings(name):
    for words in command_lines(name):
        short = run(*words, "-h").stdout
        assert len(short.splitlines()) <= 60 and "Example" in short, words
        for section in re.split(r"(?m)^\S.*:$", run(*words, "--help").stdout):
            assert len(re.findall(r"(?m)^ {6}--", section)) <= 15, f"{words}: add options to help.rs"
    mentioned = re.findall(r"[\w-]+", run(name, "-h").stdout)
    assert [command for command in commands_of(name) if command not in mentioned] == []


def test_a_command_typed_into_the_wrong_program_names_the_right_one():
    commands = {name: commands_of(name) for name in PROGRAMS}
    for wrong in PROGRAMS:
        for right in PROGRAMS:
            for command in set(commands[right]) - set(commands[wrong]):
                done = run(wrong, command)
                assert done.returncode == 2 and f"`{right} {command}`" in done.stderr, done


@pytest.mark.parametrize(
    ("line", "expected"),
    [
        ("fauxmaster replay --trace jbos.csv --cluster 1:cpu=4", "jbos.csv: cannot read: No such file"),
        ("fauxmaster describe jbos.csv", "jbos.csv: cannot read: No such file"),
        ("optimizer pack --trace jbos.csv", "jbos.csv: cannot read: No such file"),
        ("fauxmaster pack --trace alibaba-openb-2023", "`experiments traces --download alibaba-openb-2023`"),
        ("fauxmaster replay --trace part:9:helios-venus", "`experiments traces` says where"),
        ("fauxmaster replay --policy mine.py", "pip install ./python"),
        ("fauxmaster replay --policies a,b", "`experiments run --help`"),
        ("fauxmaster replay --policy best-fit,e-pvm", "`experiments run`"),
        ("fauxmaster why --trace cell:examples/constraints --task where --quiet", "such as nowhere/0"),
        ("fauxmaster replay --polcy a", "'--policy'"),
        (f"fauxmaster replay {TABLE},mem=4Gi", "unknown key `mem`"),
    ],
)
def test_a_first_mistake_gets_one_line_that_says_what_to_do(line, expected):
    done = run(*line.split())
    assert done.returncode == 2 and expected in done.stderr and done.stderr.count("\n") == 1, done


def test_brief_output_reports_skipped_rows_first_and_no_routine_notes(clone):
    # The title and the odd rows give more notes than brief output has room for.
    rows = ["j0,0,60,1,1Gi", "j1,1,60,many,1Gi", "j2,2,60,9,1Gi", "j3,3,60,,1Gi", "j3,4,60,1,1Gi"]
    rows += ["j4,5,0,1,", "j5,5,,1,1Gi", "j6,,5,1,1Gi"]
    lines = ["My jobs", "id,submit,duration,cpu,memory,colour", *(f"{row},x" for row in rows)]
    (clone.folder / "jobs.csv").write_text("\n".join(lines))
    line = "fauxmaster replay --trace jobs.csv --cluster 3:cpu=4 --lenient"
    text = clone.output_of(line)
    assert "wrong rows" in text.splitlines()[0] and "more notes" in text, text
    assert "state no memory" in text and "read in the format" not in text
    assert "read in the format" in clone.output_of(f"{line} --full")
