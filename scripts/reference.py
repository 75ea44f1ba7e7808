#!/usr/bin/env python3
"""Generate the references of options, of study fields and of the Python package in `docs/reference`.

Their sources are the programs' `--help`, the JSON Schema of studies, and the installed package's docstrings.
`make reference` builds these and runs this script, and a test checks that the pages are current.
"""

import importlib
import inspect
import json
import os
import re
import subprocess
import textwrap
from collections.abc import Iterator
from pathlib import Path
from typing import Any

ROOT = Path(__file__).parents[1]
LABORATORY = ["fauxmaster", "experiments", "optimizer"]
PROGRAMS = [*LABORATORY, "borgcfg", "borgmaster", "borglet", "loadgen"]

Schema = dict[str, Any]


def plain(text: str) -> str:
    """Escape what Markdown would take for markup, outside of code spans."""
    parts = text.split("`")
    parts[::2] = [re.sub(r"[<*\[_$~\\]", r"\\\g<0>", it) for it in parts[::2]]
    return "`".join(parts)


def cell(text: str) -> str:
    """Return a text as a cell of a table."""
    return plain(" ".join(text.split())).replace("|", "\\|")


def page(title: str, source: str, parts: Iterator[str]) -> str:
    """Return a page of paragraphs."""
    return "\n\n".join([f"# {title}", f"`make reference` generates this page from {source}.", *parts]) + "\n"


def sections(text: str) -> tuple[str, str, dict[str, str]]:
    """Take a help text apart: its introduction, its usage, and the indented text under each heading."""
    about, _, rest = text.partition("Usage: ")
    usage, _, rest = rest.partition("\n\n")
    parts = re.split(r"(?m)^(\S.*):\n(?= )", rest)
    lists = {}
    for heading, body in zip(parts[1::2], parts[2::2], strict=True):
        lists[heading], *after = re.split(r"(?m)^(?=\S)", body, maxsplit=1)
        if heading.startswith(("Policies", "More policies")):
            del lists[heading]  # They have a page of their own.
        if heading.startswith("Example"):
            about += f"\n\n{heading}:\n{lists.pop(heading)}"
        about += "".join(after)
    return about, usage, lists


def options(body: str) -> Iterator[tuple[str, str]]:
    """Yield each option or argument of a list, with its description as a cell."""
    # An entry that is no option, such as a setting, is a word at the margin with its description beside it.
    for entry in re.split(r"(?m)^(?= {2,6}[-<\[]| {2}\w+ {2})", body):
        head, *rest = re.split(r"\n| {2,}", entry.strip(), maxsplit=1)
        if head and not head.startswith(("-h, --help", "-V, --version")):
            # The lines of `--trace` are formats, each above its indented description.
            text = re.sub(r"(?m)^ {10}(\S+)\n {14}", r"- `\1`: ", "".join(rest))
            text = re.sub(r"(?m)^ *- ([\w.-]+): ", r"- `\1`: ", text)
            lines = [cell(it.strip().removeprefix("- ")) for it in text.splitlines() if it.strip()]
            yield head, "<br>".join(lines)


def command(program: Path, words: list[str], seen: dict[tuple[str, str], str]) -> Iterator[str]:
    """Yield the paragraphs of a command and of those below it. `seen` has where options were described."""
    line = [str(program), *(["help", *words] if words else ["--help"])]
    text = subprocess.run(line, capture_output=True, text=True, check=True, env={}).stdout
    name, (about, usage, lists) = " ".join([program.name, *words]), sections(text)
    below = re.findall(r"(?m)^  (\S+)", lists.pop("Commands", ""))
    yield f"## {name}"
    for paragraph in filter(str.strip, about.split("\n\n")):
        is_code = paragraph.startswith("Example") or "\n " in paragraph
        yield f"```text\n{paragraph.strip()}\n```" if is_code else plain(paragraph.strip())
    yield "```text\n" + "\n".join(it.strip() for it in usage.splitlines()) + "\n```"
    repeated = dict[str, list[str]]()
    for heading, body in lists.items():
        rows = []
        for head, meaning in options(body):
            first = seen.setdefault((head, meaning), name)
            if first == name:
                rows.append(f"| {cell(f'`{head}`')} | {meaning} |")
            # The other programs' own options are global, and would be repeated below every command.
            elif first != program.name or program.name in ("borglet", "borgmaster"):
                repeated.setdefault(first, []).append(re.findall(r"--[\w-]+|^[<\[][^>\]]+.", head)[0])
        if rows:
            yield "\n".join([f"| {heading} | Meaning |", "|---|---|", *rows])
    for first, names in repeated.items():
        owner = first.split()[0]
        other_page = "" if owner == program.name else f"{owner}.md"
        link = f"[`{first}`]({other_page}#{first.replace(' ', '-')})"
        yield f"It also takes these options of {link}: " + ", ".join(f"`{it}`" for it in names) + "."
    for word in below:
        if word != "help":
            yield from command(program, [*words, word], seen)


def value(schema: Schema, definitions: Schema) -> str:
    """Say what a field takes."""
    if "$ref" in schema:
        name = schema["$ref"].rpartition("/")[2]
        is_described = "properties" in definitions[name] or "oneOf" in definitions[name]
        return f"[{name}](#{name.lower()})" if is_described else value(definitions[name], definitions)
    if "enum" in schema:
        return ", ".join(f"`{it}`" for it in schema["enum"])
    if "anyOf" in schema:
        return " or ".join(filter(None, (value(it, definitions) for it in schema["anyOf"])))
    kind = schema["type"][0] if isinstance(schema["type"], list) else schema["type"]
    if kind == "array":
        return f"list of {value(schema['items'], definitions)}"
    names = {"null": "", "string": "text", "boolean": "`true` or `false`", "object": "names with values"}
    return names.get(kind, "number")


def fields(schema: Schema) -> Iterator[str]:
    """Yield the tables of a study's fields."""
    for name, it in [("Study", schema), *schema["$defs"].items()]:
        if "properties" in it:
            rows = ["| field | value | meaning |", "|---|---|---|"]
            for field, about in it["properties"].items():
                needed = " (required)" if field in it.get("required", []) else ""
                default = (
                    f" By default `{about['default']}`."
                    if isinstance(about.get("default"), str) and about["default"]
                    else ""
                )
                meaning = cell(about["description"] + default)
                rows.append(f"| `{field}`{needed} | {value(about, schema['$defs'])} | {meaning} |")
        elif "oneOf" in it:
            rows = ["| value | meaning |", "|---|---|"]
            rows += [f"| `{one['const']}` | {cell(one['description'])} |" for one in it["oneOf"]]
        else:
            continue
        yield f"## {name}"
        yield "\n".join(rows)


def call(name: str, function: Any) -> str:
    """Return how something is called, without the types."""
    parameters = [it for it in inspect.signature(function).parameters.values() if it.name != "self"]
    bare = inspect.Signature([it.replace(annotation=it.empty) for it in parameters])
    return name + re.sub(r"<function (\w+) at \w+>", r"\1", str(bare))


def docstring(item: Any) -> Iterator[str]:
    """Yield the paragraphs of a docstring."""
    for paragraph in filter(None, inspect.cleandoc(item.__doc__ or "").split("\n\n")):
        is_code = paragraph.startswith((">>>", "    ")) or ":\n    " in paragraph
        yield f"```text\n{textwrap.dedent(paragraph)}\n```" if is_code else plain(paragraph)


def members(kind: type) -> Iterator[str]:
    """Yield a row for each public attribute and method of a class."""
    try:
        source = inspect.getsource(kind)
    except (OSError, TypeError):
        source = ""
    # The docstring below an attribute exists only in the source.
    described = dict(re.findall(r'(?m)^    ([a-z]\w*)(?::| =) .*\n    """([^\0]*?)"""', source))
    for name, member in vars(kind).items():
        is_described = callable(member) or hasattr(member, "__get__")
        if not name.startswith("_") and name not in described and is_described and member.__doc__:
            described[call(name, member) if inspect.isfunction(member) else name] = member.__doc__
    # The order of a native class's members differs from build to build.
    for name, text in described.items() if source else sorted(described.items()):
        yield f"| {cell(f'`{name}`')} | {cell(text)} |"


def package() -> Iterator[str]:
    """Yield the paragraphs of the Python package."""
    for module in map(importlib.import_module, ["fauxmaster", "fauxmaster.gym"]):
        yield f"## {module.__name__}"
        yield from docstring(module)
        own = [name for name, it in vars(module).items() if getattr(it, "__module__", "") == module.__name__]
        for name in getattr(module, "__all__", [it for it in own if not it.startswith("_")]):
            item = getattr(module, name)
            if inspect.isfunction(item) or inspect.isclass(item):
                yield f"### {name}"
                if inspect.isfunction(item) or hasattr(item, "reset"):
                    yield f"```python\n{call(name, item)}\n```"
                yield from docstring(item)
                if inspect.isclass(item) and (rows := list(members(item))):
                    yield "\n".join(["| member | meaning |", "|---|---|", *rows])


def pages(programs: Path) -> dict[str, str]:
    """Return the text of each page by its file's name."""
    made = {}
    # The laboratory's programs share most options, which only the first page describes.
    seen_in_laboratory: dict[tuple[str, str], str] = {}
    for name in PROGRAMS:
        seen = seen_in_laboratory if name in LABORATORY else {}
        made[f"{name}.md"] = page(f"Options of {name}", "`--help`", command(programs / name, [], seen))
    schema = json.loads((ROOT / "experiments/study.schema.json").read_text("utf-8"))
    made["study.md"] = page("Fields of a study", "the JSON Schema of `experiments schema`", fields(schema))
    made["python.md"] = page("The Python package", "the docstrings that `help` shows", package())
    return made


if __name__ == "__main__":
    for file, content in pages(Path(os.environ.get("CARGO_TARGET_DIR", ROOT / "target")) / "debug").items():
        (ROOT / "docs/reference" / file).write_text(content, "utf-8")
