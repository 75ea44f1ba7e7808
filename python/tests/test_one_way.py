"""The README, the guides and the help teach one way to do each thing."""

import re
import subprocess

import pytest
from support import ROOT, program

GUIDES = sorted(page for page in ROOT.glob("docs/*.md") if page.name != "SUMMARY.md")
# Stored data and scripts may have these, but nobody needs to learn them.
UNTAUGHT_NAMES = [
    "kube-default",
    "kube-most-allocated",
    "shape-fit",
    "--rules master",
    "--suite v3",
    'suite="v3"',
    "version: 2",
    "version=2",
    '"version": 2',
]
DELETED_NAMES = [
    "experiments replay",
    "experiments compare",
    "experiments gap",
    "experiments gpu",
    "optimizer replay",
    "fm.compare",
    "make demo",
    "make comparison",
    "make report",
    "make replay",
    "--suite v1",
    "--suite v2",
    "Replay-v0",
    "Replay-v1",
    "Pack-v0",
    "earlier.md",
]


def names_in(text, names):
    return [name for name in names if re.search(rf"{re.escape(name)}(?![\w-]|\.\w)", text)]


def short_help(name):
    return subprocess.check_output([program(name), "-h"], text=True)


def listed_under(heading, text):
    """Return the first word of each line in a list of the help."""
    return re.findall(r"(?m)^  (\S+)", text.partition(f"{heading}:\n")[2].partition("\n\n")[0])


@pytest.mark.parametrize(
    "page", [ROOT / "README.md", *GUIDES, *sorted(ROOT.glob("docs/cell/*.md"))], ids=lambda page: page.name
)
def test_a_guide_and_its_examples_use_no_untaught_or_deleted_name(page):
    text = page.read_text("utf-8")
    examples = re.findall(r"(?:experiments run|\$ python) ((?:python/)?examples/\S+)", text)
    text += "".join((ROOT / example).read_text("utf-8") for example in examples)
    # The results compare the recommended policy with its predecessor.
    names = [name for name in UNTAUGHT_NAMES if (name, page.name) != ("shape-fit", "results.md")]
    assert names_in(text, names + DELETED_NAMES) == []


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
        assert re.findall(r"(?m)^### (.*)", release)[0] == "To do"


@pytest.mark.parametrize(
    ("name", "taught", "other"),
    [
        ("fauxmaster", ["replay", "removable"], ["compact", "kube-check"]),
        ("experiments", ["run", "benchmark", "why"], ["paper"]),
        ("optimizer", ["compact", "repack"], ["pareto"]),
    ],
)
def test_the_help_lists_the_taught_commands_before_the_others(name, taught, other):
    text = short_help(name)
    first, more = (re.findall(r"(?m)^  (\S+)", part) for part in text.split("More commands:"))
    assert first[0] == taught[0] and set(taught) <= set(first)
    assert set(other) <= set(more)


def test_the_policies_of_the_guide_come_first_in_the_help_and_in_the_list():
    table = (
        (ROOT / "docs/policies.md")
        .read_text("utf-8")
        .partition("## Choose a policy")[2]
        .partition("\n## ")[0]
    )
    taught = re.findall(r"(?m)^\| `(\S+)` \|", table)
    listed = subprocess.check_output([program("fauxmaster"), "policies"], text=True)
    others = listed_under("More policies", listed)
    assert taught[0] == "least-loss" and listed_under("Policies", listed) == taught
    assert others and not set(others) & set(taught)

    text = short_help("fauxmaster")
    assert listed_under("Policies", text) == taught
    assert text.partition("describes:\n")[2].partition("\n\n")[0].replace(",", "").split() == others
