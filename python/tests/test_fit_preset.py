"""`scripts/measure/fit-preset.py`, and the preset against the record."""

import subprocess
import sys

from support import ROOT, program


def test_the_fit_on_a_part_of_the_cell_is_the_preset_and_is_near_the_record(shared):
    tables = shared / "traces/google-2011"
    words = [ROOT / "scripts/measure/fit-preset.py", program("fauxmaster"), f"part:2000:google-2011:{tables}"]
    head, *rows = subprocess.check_output([sys.executable, *words, "0.8", "0.86"], text=True).splitlines()
    assert head.startswith("best: 0.86;")
    allocation, *free = ([float(it.replace(",", "")) for it in row.split("|")[2:4]] for row in rows[:3])
    assert abs(allocation[1] - allocation[0]) <= 2
    assert all(1 / 1.5 <= preset / recorded <= 1.5 for recorded, preset in free)
