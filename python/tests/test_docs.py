"""The commands of the README and the tutorial run, the references are current, and the book builds."""

import os
import re
import subprocess
import sys
import tomllib
from urllib.parse import unquote, urldefrag

import pytest
from support import ROOT, LocalCell, chromium, installed, program, with_local_cell

import fauxmaster as fm

# What makes the commands of the pages small, in addition to --quick.
SMALLER = {"experiments benchmark": "--cases vm,daily-right-sized --seeds 1", "experiments run": ""}
# The build and installation of the tests take their place, and `LocalCell` that of `make cell`.
DONE_BEFORE = ("make test", "make cell", "python3 -m venv", "MATURIN_PEP517_ARGS=", "export PATH")


def blocks(page, language):
    return re.findall(rf"(?ms)^```{language}\n(.*?)^```", (ROOT / page).read_text("utf-8"))


def commands(page):
    lines = "".join(blocks(page, "sh")).replace("\\\n", "").splitlines()
    return [it.split(" #")[0].strip() for it in lines if not it.startswith(DONE_BEFORE)]


@pytest.fixture
def shell(tmp_path):
    """Return a function that runs a command of a page in a stand-in for a fresh clone."""
    for name in ["examples", "Makefile"]:
        (tmp_path / name).symlink_to(ROOT / name)
    folders = [program("experiments").parent, os.path.dirname(sys.executable), os.environ["PATH"]]
    own = {"PATH": os.pathsep.join(map(str, folders)), "TEXMFVAR": str(tmp_path), "MAKEFLAGS": ""}

    def run(line, environment=os.environ):
        if ".py:" in line:
            # The page has activated the virtual environment by now.
            own["PATH"] = os.path.dirname(sys.executable) + os.pathsep + own["PATH"]
        if line.startswith("make "):
            line = run(f"command {line} -sn -o setup BUILD=true EXPERIMENTS=experiments")
        for command, options in SMALLER.items():
            quick = "" if "--quick" in line else "--quick"
            line = line.replace(command, f"{command} {quick} {options}")
        done = subprocess.run(
            line, shell=True, cwd=tmp_path, env=environment | own, input="", capture_output=True, text=True
        )
        assert done.returncode == 0, f"{line}: {done.stdout}{done.stderr}"
        return done.stdout

    return run


@with_local_cell
def test_the_commands_of_the_readme_run(shell, tmp_path):
    (policy,) = blocks("README.md", "python")
    assert len(policy.splitlines()) <= 10
    (tmp_path / "mine.py").write_text(policy)
    with LocalCell(tmp_path / "cell") as cell:
        lines = commands("README.md")
        lines.remove("borgcfg dev down")  # Leaving the block runs it.
        said = {it: shell(it, cell.environment) for it in lines}
    first_result = said["make benchmark"].splitlines()
    assert len(first_result) <= 17 and first_result[-1].endswith("out/benchmark/index.html")
    assert "Why mine.py:balanced is behind" in said["experiments why out/mine"]
    assert "hello from hello/0" in said["borgcfg logs hello/0"]
    assert "shape-fit" in (tmp_path / "out/benchmark/trade-off.svg").read_text()


def test_the_tutorial_leads_to_a_paper_with_intervals_that_fits_its_columns(shell, tmp_path):
    for name in ["pdflatex", "pdffonts"]:
        installed(name)
    paper = (ROOT / "examples/paper.tex").read_text()
    assert all(it in paper for it in blocks("docs/tutorial.md", "latex"))
    study = "experiments run examples/tutorial.yaml --out out/tutorial"
    assert f"$ {study}\n" in "".join(blocks("docs/tutorial.md", "console"))
    for line in [study, *commands("docs/tutorial.md")]:
        shell(line)
    assert "Overfull" not in (tmp_path / "out/paper.log").read_text(errors="replace")
    assert "Type 3" not in shell("pdffonts out/paper.pdf")
    text = " ".join(shell("pdftotext out/paper.pdf -").split())
    assert "CPU demand waiting (%)" in text and "Kubernetes" in text
    assert ">0.95</text>" in (tmp_path / "out/tutorial/waiting.svg").read_text()
    # Each note is there once: in the captions.
    assert text.count("Mean of 2 seeds.") == 2 and text.count("Shading:") == 1


def test_the_references_are_those_of_the_programs_and_the_package(script):
    pytest.importorskip("gymnasium")
    pages = script("reference").pages(program("borgcfg").parent)
    stale = [it for it, text in pages.items() if (ROOT / "docs/reference" / it).read_text("utf-8") != text]
    assert stale == [], "`make reference` generates them again"
    helped = subprocess.check_output([program("fauxmaster"), "replay", "--help"], text=True)
    names = set(re.findall(r"(?m)^ {6}(--[\w-]+)", helped))
    assert len(names) > 50 and [it for it in names if f"`{it}" not in pages["fauxmaster.md"]] == []
    assert "| `left_ram_share` |" in pages["python.md"] and "| `labels` |" in pages["study.md"]
    assert "| `base` | The built-in policy" in pages["python.md"] and "| `the` |" not in pages["python.md"]
    assert "`[SBATCH`" not in pages["experiments.md"]
    assert "| `--autoscaler " in pages["fauxmaster.md"] and "| `--autoscaler " not in pages["experiments.md"]


def test_the_book_has_every_page_no_dead_link_and_a_search_that_finds(script, tmp_path):
    book, out = script("book"), tmp_path / "book"
    if not book.mdbook():
        pytest.skip("needs mdBook")
    book.build(out)
    pages = [it.relative_to(ROOT) for it in (ROOT / "docs").rglob("*.md") if it.name != "SUMMARY.md"]
    assert [it for it in pages if not (out / it.with_suffix(".html")).exists()] == []
    texts = {it: it.read_text("utf-8") for it in out.rglob("*.html") if it.stem not in ("print", "404")}
    dead = []
    for page, text in texts.items():
        main = text.partition("<main>")[2].partition("</main>")[0]
        for path, anchor in map(urldefrag, re.findall(r'(?:href|src)="([^":]+)"', main)):
            target = (page.parent / unquote(path)).resolve() if path else page
            if not target.exists() or (anchor and f'id="{unquote(anchor)}"' not in texts[target]):
                dead.append(f"{page.name}: {path}#{anchor}")
    assert dead == []
    with chromium() as browser:
        page = browser.new_page()
        page.goto((out / "index.html").as_uri() + "?search=stranding")
        page.get_by_role("link", name=re.compile("Concepts » ")).first.click()
        assert "concepts.html" in page.url


def test_the_reference_of_policies_has_every_policy_and_discipline():
    page = (ROOT / "docs/reference/policies.md").read_text("utf-8")
    helped = subprocess.check_output([program("fauxmaster"), "replay", "--help"], text=True)
    queues = re.findall(r"- ([\w-]+):", helped.partition("--queue <QUEUE>")[2].partition("\n      --")[0])
    # Versions of Kubernetes have a table of their own, and the aliases are for stored data.
    elsewhere = ("kube-1.", "kube-default", "kube-most-allocated")
    names = [name for name in [*fm.policies(), *queues] if not name.startswith(elsewhere)]
    assert len(queues) > 10 and [it for it in names if f"`{it}`" not in page] == []


def test_programs_package_changelog_and_citation_agree_on_the_version():
    version = tomllib.loads((ROOT / "Cargo.toml").read_text())["workspace"]["package"]["version"]
    for name in ["fauxmaster", "experiments", "optimizer", "borgcfg", "borgmaster", "borglet"]:
        assert subprocess.check_output([program(name), "--version"], text=True) == f"{name} {version}\n"
    assert fm.__version__ == version.replace("-dev", ".dev0")
    headings = re.findall(r"(?m)^## (\d+\.\d+)(.*)", (ROOT / "CHANGELOG.md").read_text("utf-8"))
    assert version.startswith(headings[0][0] + ".") and ("not released" in headings[0][1]) == (
        "dev" in version
    )
    released = next(number for number, rest in headings if "not released" not in rest)
    assert f'version: "{released}"' in (ROOT / "CITATION.cff").read_text("utf-8")
