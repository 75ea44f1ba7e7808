"""Results that a notebook displays as tables and figures, and that are plain strings everywhere else."""

from __future__ import annotations

import base64
import errno
import html
import re
from pathlib import Path
from typing import Any

_BOXED_TABLE = re.compile(r"(?m)^(┌.*\n(?:[│╞├].*\n)+└.*)$")


class Text(str):
    """Text for a terminal. A notebook shows its tables as HTML."""

    def _repr_pretty_(self, printer: Any, is_cycle: bool) -> None:
        printer.text(str(self))

    def _repr_html_(self) -> str:
        parts = (part.strip("\n") for part in _BOXED_TABLE.split(self))
        return "".join(
            _table(part) if _BOXED_TABLE.fullmatch(part) else _paragraph(part) for part in parts if part
        )


def _paragraph(text: str) -> str:
    return f'<pre style="white-space: pre-wrap">{html.escape(text)}</pre>'


def _table(boxed: str) -> str:
    def rows(lines: str, tag: str) -> str:
        of_cells = (line.strip("│").split("┆") for line in lines.split("\n") if line.startswith("│"))
        return "".join(f"<tr>{''.join(_cell(text, tag) for text in cells)}</tr>" for cells in of_cells)

    head, _, body = boxed.rpartition("\n╞")
    # The classes keep a notebook from reading text between dollar signs as a formula.
    table = '<table class="tex2jax_ignore mathjax_ignore">'
    return f"{table}<thead>{rows(head, 'th')}</thead><tbody>{rows(body, 'td')}</tbody></table>"


def _cell(text: str, tag: str) -> str:
    return f"<{tag}>{html.escape(text.strip())}</{tag}>"


class Svg(str):
    """The source of a figure. A notebook shows the figure."""

    @classmethod
    def read(cls, folder: Path, name: str) -> Svg:
        """Read a figure of a report. The figure of a metric such as `wait_s.mean` is `wait_s-mean.svg`."""
        for stem in (name, name.replace(".", "-")):
            if (path := folder / f"{stem}.svg").is_file():
                return cls(path.read_text("utf-8"))
        known = ", ".join(sorted(file.stem for file in folder.glob("*.svg"))) or "none"
        raise FileNotFoundError(errno.ENOENT, f"No such figure (the report has {known})", str(path))

    def _repr_pretty_(self, printer: Any, is_cycle: bool) -> None:
        printer.text("<a figure as SVG>")

    def _repr_svg_(self) -> str:
        return str(self)

    def _image(self) -> str:
        """Return an image element, which keeps the figure's styles away from the rest of a notebook."""
        data = base64.b64encode(self.encode()).decode()
        return f'<img alt="figure" style="max-width: 100%" src="data:image/svg+xml;base64,{data}">'
