"""The manual shows real output, and the script that regenerates it notices what is stale."""

import re
from collections import defaultdict
from concurrent.futures import ThreadPoolExecutor

import pytest
from support import ROOT, program, with_local_cell


@with_local_cell
def test_every_page_shows_current_output_and_the_pages_run_in_any_order(script, tmp_path):
    examples = script("examples")
    programs = program("optimizer").parent

    def run(page):
        return examples.run_page(page, programs, tmp_path)

    # Two live cells at once could choose the same ports for their tasks and services.
    with ThreadPoolExecutor(1) as live, ThreadPoolExecutor(1) as laboratory:
        started = {
            page: (live if "borgcfg " in page.read_text("utf-8") else laboratory).submit(run, page)
            for page in examples.pages()
        }
    results = {page: future.result() for page, future in started.items()}
    differences = "\n".join(filter(None, (result.differences() for result in results.values())))
    assert not differences, differences

    # Each page ran in a fresh clone. The order cannot matter if pages also keep out of each other's files.
    writers = defaultdict(set)
    for page, result in results.items():
        for path in result.written:
            assert path.parts[0] == "out", f"{page.name} writes {path}"
            writers[path.parts[1]].add(page.name)
    assert len(writers) > 20
    assert {name: pages for name, pages in writers.items() if len(pages) > 1} == {}


def test_examples_that_no_test_can_run_have_their_own_folders_too(script):
    writers = defaultdict(set)
    for page in script("examples").pages():
        for block in script("manual.markup").blocks(page.read_text("utf-8")):
            if block.language in ("sh", "console", "python"):
                for folder in re.findall(r'(?:--out |out=")(out/[\w-]+)', block.body):
                    writers[folder].add(page.name)
    assert writers["out/tutorial"] == {"tutorial.md"}
    assert {folder: pages for folder, pages in writers.items() if len(pages) > 1} == {}


@pytest.mark.parametrize(
    ("name", "directive"), [("tutorial", "figure"), ("benchmark", "screenshot"), ("cell/web", "screenshot")]
)
def test_a_page_shows_the_picture_that_its_example_makes(name, directive):
    page = ROOT / f"docs/{name}.md"
    text = page.read_text("utf-8")
    picture = re.search(rf"<!-- {directive}: .* as (\S+) -->", text)[1]
    assert f"]({picture})" in text and (page.parent / picture).is_file()


def test_the_concepts_and_the_glossary_define_the_basic_terms():
    concepts = "".join(
        (ROOT / f"docs/{name}.md").read_text("utf-8") for name in ["concepts", "reference/glossary"]
    )
    defined = " ".join(re.findall(r"(?m)\*[^*\n]+\*|^\|[^|]+\|", concepts))
    terms = ["fauxmaster", "score", "pass", "alloc", "controller", "pinned", "width", "openb", "drain"]
    assert [term for term in terms if not re.search(rf"\b{term}\b", defined)] == []


@pytest.fixture
def regenerated(script, tmp_path):
    """Return a function from the text of a page to its text after `make examples`."""

    def regenerate(text):
        page = tmp_path / "page.md"
        page.write_text(text)
        result = script("examples").run_page(page, tmp_path, tmp_path)
        current = result.files[page].decode()
        assert bool(result.differences()) == (current != text)
        return current

    return regenerate


def console(body, *directives):
    return "".join(f"<!-- {directive} -->\n" for directive in directives) + f"```console\n{body}\n```\n"


def test_stale_output_and_stale_files_are_replaced(regenerated):
    assert regenerated(console("$ echo new\nold")) == console("$ echo new\nnew")
    on_terminal = "$ test -t 1 && \\\n  echo error >&2"
    assert regenerated(console(on_terminal)) == console(f"{on_terminal}\nerror")
    block = "<!-- file: examples/hello.yaml -->\n```yaml\n{}```\n"
    assert regenerated(block.format("old\n")) == block.format((ROOT / "examples/hello.yaml").read_text())


def test_only_what_varies_may_differ(regenerated):
    def page(output):
        return console(f"$ echo 3 tasks in 2 s\n{output}", r"varies: \d+ s")

    assert regenerated(page("3 tasks in 70 s")) == page("3 tasks in 70 s")
    assert regenerated(page("4 tasks in 70 s")) == page("3 tasks in 2 s")


def test_an_excerpt_marks_its_gaps(regenerated):
    assert regenerated(console("$ seq 5", "show: 3")) == console("$ seq 5\n...\n3\n...", "show: 3")


@pytest.mark.parametrize(
    ("text", "problem"),
    [
        (console("$ false | cat"), "page.md:1: `false . cat` exited with status 1"),
        (console("typed by hand"), "page.md:1: a console block must begin"),
        (console("$ seq 5", "show: 9"), "page.md:2: `show` matches no line"),
        (console("$ seq 5", "show: ("), "page.md:2: missing"),
        (console("$ seq 5", "show: 1", "show: 9"), "page.md:3: `show: 9` matches no line"),
        (console("$ true", "exit: 1"), "page.md:2: no command exited with status 1"),
        (console("$ true", "vary: 9"), "page.md:2: unknown directive `vary`"),
        ("- item\n  ```console\n  $ true\n  ```\n", "page.md:2: .* column 0"),
        ("<!-- show: 3 -->\nText\n", "page.md:1: .* column 0"),
    ],
)
def test_a_broken_example_is_an_error_with_its_line(regenerated, script, text, problem):
    with pytest.raises(script("examples").ExampleError, match=problem):
        regenerated(text)
