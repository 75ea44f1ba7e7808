"""Do the runs of a bundle: `python -m fauxmaster._work BUNDLE`, which a study writes for other machines."""

from __future__ import annotations

import json
import sys
from pathlib import Path

from . import _native
from ._host import Host


def main(bundle: str) -> int:
    """Return 0 if all runs of the bundle are done."""
    host = Host(json.loads(Path(bundle).read_text("utf-8")))
    return 0 if json.loads(_native.study_work(bundle, host)) else 1


if __name__ == "__main__":
    sys.exit(main(sys.argv[1]))
