"""What a plan chose and did not fit."""

from __future__ import annotations

from dataclasses import dataclass


@dataclass(frozen=True)
class Refused:
    """Placements of a plan that were refused because the task did not fit. These tasks kept waiting."""

    count: int
    """Number of refused placements."""
    first: list[str]
    """The first refused tasks, as JOB/INDEX."""

    def line(self) -> str:
        """Return a line for the end of a summary; nothing if all fitted."""
        if not self.count:
            return ""
        more = ", ..." if self.count > len(self.first) else ""
        return f"\nrefused, because it did not fit: {self.count:,} ({', '.join(self.first)}{more})"
