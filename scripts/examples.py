#!/usr/bin/env python3
"""Run the examples of the manual, and write their real output and figures into the pages.

`make examples` builds the programs and runs this script. A test fails if a page differs from the result.
"""

import argparse
import difflib
import os
import re
import sys
import tempfile
from contextlib import ExitStack
from dataclasses import dataclass, field
from pathlib import Path

from manual.clone import ROOT, Clone, machine_prefix
from manual.markup import Block, ExampleError, blocks, first_stray_line


@dataclass
class Result:
    """What the examples of one page produced."""

    # The current contents of the page and of its figures.
    files: dict[Path, bytes] = field(default_factory=dict)
    # The files that the commands wrote, relative to the clone.
    written: set[Path] = field(default_factory=set)

    def stale(self) -> list[Path]:
        """Return the files whose stored contents are out of date."""
        return [path for path, data in self.files.items() if not path.exists() or path.read_bytes() != data]

    def differences(self) -> str:
        """Describe what is out of date; the text is empty if nothing is."""
        lines = []
        for path in self.stale():
            lines.append(f"{path.name} is out of date; `make examples` regenerates it")
            if path.suffix == ".md":
                stored = path.read_text("utf-8").splitlines()
                lines += difflib.unified_diff(stored, self.files[path].decode().splitlines(), lineterm="")
        return "\n".join(lines)


def pages() -> list[Path]:
    """Return the pages of the manual."""
    return sorted([*ROOT.glob("*.md"), *ROOT.glob("docs/**/*.md")])


def transcript(block: Block, clone: Clone) -> str:
    """Run the commands of a `console` block, and return them with their output."""
    for condition in block.values("until"):
        clone.repeat_until_success(condition)
    expected_statuses = set(map(int, block.values("exit")))
    unused_statuses = set(expected_statuses)
    all_lines = []
    text = ""
    for step in block.steps():
        outcome = clone.run(step.command)
        if outcome.status not in {0, *expected_statuses}:
            raise outcome.as_error(step.command)
        unused_statuses.discard(outcome.status)
        output = block.excerpt(clone.with_usual_names(outcome.output))
        all_lines += output.splitlines()
        is_current = block.stable_part(output) == block.stable_part(step.output)
        text += f"$ {step.command}\n{step.output if is_current else output}"

    if unused_statuses:
        raise ExampleError(f"no command exited with status {min(unused_statuses)}")
    for pattern in block.values("show"):
        if not any(re.search(pattern, line) for line in all_lines):
            raise ExampleError(f"`show: {pattern}` matches no line")
    return text


def pictures(block: Block, clone: Clone, with_screenshots: bool) -> dict[str, bytes]:
    """Return the pictures of a block whose commands have run, by their paths relative to the page."""
    made = {}
    for value in block.values("figure"):
        source, _, target = value.rpartition(" as ")
        made[target] = (clone.folder / source).read_bytes()
    for value in block.values("screenshot") if with_screenshots else []:
        address, _, target = value.rpartition(" as ")
        made[target] = clone.screenshot(address)
    return made


def run_page(page: Path, programs: Path, cache: Path, with_screenshots: bool = False) -> Result:
    """Run the examples of a page from top to bottom, in a clone of its own."""
    text = page.read_text("utf-8")
    if line := first_stray_line(text):
        problem = "a block must begin in column 0, directly below its directives"
        raise ExampleError(f"{page.name}:{line}: {problem}")

    result = Result()
    current = ""
    copied_until = 0
    has_cell = False
    with ExitStack() as cleanup:
        clone = Clone(Path(cleanup.enter_context(tempfile.TemporaryDirectory())), programs, cache)
        for block in blocks(text):
            body = block.body
            try:
                block.check_directives()
                for path in block.values("file"):
                    body = (ROOT / path).read_text("utf-8")
                if block.language == "console":
                    if not has_cell and any("borgcfg " in step.command for step in block.steps()):
                        prefix = cleanup.enter_context(machine_prefix())
                        cleanup.enter_context(clone.live_cell(prefix))
                        has_cell = True
                    body = transcript(block, clone)
                    for target, data in pictures(block, clone, with_screenshots).items():
                        result.files[page.parent / target] = data
            except (ExampleError, OSError, re.error) as error:
                raise ExampleError(f"{page.name}:{block.line}: {error}") from error
            current += text[copied_until : block.span.start] + body
            copied_until = block.span.stop
        result.written = clone.written()
    if page.read_text("utf-8") != text:
        raise ExampleError(f"{page.name} was edited while its examples ran; run them again")
    result.files[page] = (current + text[copied_until:]).encode()
    return result


def main() -> int:
    """Regenerate or check the pages that the command line names."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("pages", nargs="*", type=Path, help="the pages to run; by default, all")
    parser.add_argument("--check", action="store_true", help="print what is out of date, and write nothing")
    parser.add_argument("--screenshots", action="store_true", help="also take the screenshots again")
    built = Path(os.environ.get("CARGO_TARGET_DIR", ROOT / "target")) / "debug"
    parser.add_argument("--programs", type=Path, default=built, help="the folder of the built programs")
    options = parser.parse_args()

    status = 0
    with tempfile.TemporaryDirectory() as temporary:
        cache = Path(os.environ.get("FAUXMASTER_CACHE", temporary))
        for page in options.pages or pages():
            try:
                result = run_page(page, options.programs.resolve(), cache, options.screenshots)
            except (ExampleError, OSError) as error:
                print(error, file=sys.stderr)
                status = 1
                continue
            if options.check and result.stale():
                print(result.differences())
                status = 1
                continue
            for path in result.stale():
                path.parent.mkdir(exist_ok=True)
                path.write_bytes(result.files[path])
                print(f"updated {os.path.relpath(path)}")
    return status


if __name__ == "__main__":
    sys.exit(main())
