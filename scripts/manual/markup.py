"""Find the examples in a Markdown page. CONTRIBUTING.md describes the markup for authors."""

import re
from dataclasses import dataclass, field

BLOCK = re.compile(
    r"^(?P<comments>(?:<!-- [\w-]+: [^\n]* -->\n+)*)"
    r"(?P<fence>```+)(?P<language>[^\n`]*)\n(?P<body>.*?)^(?P=fence)$",
    re.MULTILINE | re.DOTALL,
)
DIRECTIVE = re.compile(r"<!-- ([\w-]+): (.*) -->")
CONSOLE_DIRECTIVES = {"show", "varies", "exit", "until", "figure", "screenshot"}
COMMAND = re.compile(r"^\$ ((?:.*\\\n)*.*)\n", re.MULTILINE)


class ExampleError(Exception):
    """An example is marked wrongly, or its command failed."""


@dataclass
class Step:
    """A command of a `console` block, with the output that the page shows for it."""

    command: str
    output: str


@dataclass
class Block:
    """A fenced code block, with the directives in the comments above it."""

    language: str
    body: str
    line: int
    span: slice
    directives: dict[str, list[str]] = field(default_factory=dict)

    def values(self, directive: str) -> list[str]:
        """Return the values of a directive, which may be repeated."""
        return self.directives.get(directive, [])

    def steps(self) -> list[Step]:
        """Split a `console` block into its commands."""
        before, *parts = COMMAND.split(self.body)
        if before or not parts:
            raise ExampleError("a console block must begin with `$ COMMAND`")
        return [Step(command, output) for command, output in zip(parts[::2], parts[1::2], strict=True)]

    def check_directives(self) -> None:
        """Refuse a directive that would have no effect on this block."""
        known = CONSOLE_DIRECTIVES if self.language == "console" else {"file"}
        if unknown := sorted(self.directives.keys() - known):
            raise ExampleError(f"unknown directive `{unknown[0]}`; expected one of {sorted(known)}")

    def excerpt(self, output: str) -> str:
        """Return the lines that `show` selects, with `...` in place of the others."""
        patterns = self.values("show")
        if not patterns or not output:
            return output
        kept: list[str] = []
        for line in output.splitlines():
            if any(re.search(pattern, line) for pattern in patterns):
                kept.append(line)
            elif kept[-1:] != ["..."]:
                kept.append("...")
        if kept == ["..."]:
            raise ExampleError(f"`show` matches no line of:\n{output}")
        return "\n".join(kept) + "\n"

    def stable_part(self, output: str) -> str:
        """Return the output without what `varies` matches, and without the padding that depends on it."""
        patterns = self.values("varies")
        for pattern in patterns:
            output = re.sub(pattern, "*", output, flags=re.MULTILINE)
        return re.sub(r"([ ─═╌])\1+", r"\1", output) if patterns else output


def blocks(text: str) -> list[Block]:
    """Return the code blocks of a page, in order."""
    found = []
    for match in BLOCK.finditer(text):
        line = text.count("\n", 0, match.start("body"))
        block = Block(match["language"], match["body"], line, slice(*match.span("body")))
        for name, value in DIRECTIVE.findall(match["comments"]):
            block.directives.setdefault(name, []).append(value)
        found.append(block)
    return found


def first_stray_line(text: str) -> int | None:
    """Return the first line with example markup that `blocks` does not find, so that nothing checks it."""
    outside = BLOCK.sub(lambda block: "\n" * block[0].count("\n"), text)
    # Four blanks make an indented code block, which quotes the markup.
    names = "|".join(["file", *sorted(CONSOLE_DIRECTIVES)])
    stray = re.search(rf"^ {{0,3}}(```console|<!-- ({names}): )", outside, re.MULTILINE)
    return outside.count("\n", 0, stray.start()) + 1 if stray else None
