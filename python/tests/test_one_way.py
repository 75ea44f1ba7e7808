"""The README, the guides and the help teach one way to do each thing, and list the earlier ways elsewhere."""

import re
import subprocess

import pytest
from support import ROOT, program

GUIDES = sorted(page for page in ROOT.glob("docs/*.md") if page.name != "SUMMARY.md")
EARLIER_NAMES = [
    "kube-default",
    "kube-most-allocated",
    "shape-fit",
    "experiments replay",
    "experiments compare",
    "experiments gap",
    "experiments gpu",
    "optimizer replay",
    "fm.compare",
    "make demo",
    "--rules master",
]


def short_help(name):
    return subprocess.check_output([program(name), "-h"], text=True)


def listed_under(heading, text):
    """Return the first word of each line in a list of the help."""
    return re.findall(r"(?m)^  (\S+)", text.partition(f"{heading}:\n")[2].partition("\n\n")[0])


@pytest.mark.parametrize(
    "page", [ROOT / "README.md", *GUIDES, *sorted(ROOT.glob("docs/cell/*.md"))], ids=lambda page: page.name
)
def test_a_guide_uses_no_earlier_policy_command_suite_or_version_of_studies(page):
    text = page.read_text("utf-8")
    # The results compare the recommended policy with its predecessor.
    names = [name for name in EARLIER_NAMES if (name, page.name) != ("shape-fit", "results.md")]
    assert [name for name in names if re.search(rf"{re.escape(name)}(?![\w.-])", text)] == []

    benchmarks = re.findall(r"(?m)^(?:\$ )?experiments benchmark .*|fm\.benchmark\(.*", text)
    assert [call for call in benchmarks if not re.search(r'--suite (v3|\S+\.yaml)|suite="v3"', call)] == []
    for study in re.findall(r"experiments run (examples/\S+)", text):
        assert "\nversion: 2\n" in "\n" + (ROOT / study).read_text("utf-8"), study


def test_one_page_covers_the_earlier_names():
    page = (ROOT / "docs/reference/earlier.md").read_text("utf-8")
    assert [name for name in EARLIER_NAMES if f"`{name}`" not in page] == []


def test_the_readme_begins_with_the_figure_and_two_commands_and_leads_to_every_guide():
    readme = (ROOT / "README.md").read_text("utf-8")
    first_screen = readme.partition("\n## ")[0]
    assert re.search(r"(?s)trade-off\.svg\).*\nmake benchmark .*\nmake test ", first_screen)
    results = readme.partition("\n## Results\n")[2].partition("\n## ")[0]
    assert 0 < len(re.findall(r"(?m)^- ", results)) <= 4
    assert len(GUIDES) == 12 and [page.name for page in GUIDES if f"(docs/{page.name})" not in readme] == []


def test_each_question_of_the_results_has_one_figure():
    _, *answers = (ROOT / "docs/results.md").read_text("utf-8").split("\n## ")
    assert answers and all(answer.partition("\n")[0].endswith("?") for answer in answers)
    assert [answer.count("\n![") for answer in answers] == [1] * len(answers)


def test_each_release_in_the_changelog_begins_with_what_to_do():
    *releases, _first_release = (ROOT / "CHANGELOG.md").read_text("utf-8").split("\n## ")[1:]
    assert len(releases) >= 5
    for release in releases:
        assert re.findall(r"(?m)^### (.*)", release)[:3] == ["To do", "Main additions", "Corrected results"]


@pytest.mark.parametrize(
    ("name", "taught", "other"),
    [
        ("fauxmaster", ["replay", "removable"], ["compact", "kube-check"]),
        ("experiments", ["run", "benchmark", "why"], ["paper", "replay", "compare", "gap", "gpu"]),
        ("optimizer", ["compact", "repack"], ["pareto", "replay"]),
    ],
)
def test_the_help_lists_the_taught_commands_before_the_others(name, taught, other):
    text = short_help(name)
    first, more = (re.findall(r"(?m)^  (\S+)", part) for part in text.split("More commands:"))
    assert first[0] == taught[0] and set(taught) <= set(first)
    assert set(other) <= set(more)


def test_the_policies_of_the_guide_come_first_in_the_help_and_on_a_terminal(script, tmp_path):
    table = (
        (ROOT / "docs/policies.md")
        .read_text("utf-8")
        .partition("## Choose a policy")[2]
        .partition("\n## ")[0]
    )
    taught = re.findall(r"(?m)^\| `(\S+)` \|", table)
    piped = subprocess.check_output([program("fauxmaster"), "policies"], text=True)
    names = [line.split()[0] for line in piped.splitlines()]
    others = [name for name in names if name not in taught]
    assert taught[0] == "shape-fit-2" and len(taught) + len(others) == len(names)

    text = short_help("fauxmaster")
    assert listed_under("Policies", text) == taught
    assert text.partition("describes:\n")[2].partition("\n\n")[0].replace(",", "").split() == others

    clone = script("manual.clone").Clone(tmp_path, program("fauxmaster").parent, tmp_path / "cache")
    on_terminal = clone.output_of("fauxmaster policies")
    assert listed_under("Policies", on_terminal) == taught
    assert listed_under("More policies", on_terminal) == others
