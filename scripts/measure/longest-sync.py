#!/usr/bin/env python3
"""Prints how many milliseconds the slowest of some small writes to the temporary folder took.

usage: scripts/measure/longest-sync.py SECONDS

A master answers no change before its disk does, so this tells a slow disk from a slow master.
"""

import os
import sys
import tempfile
import time

PAUSE_SECONDS = 0.02

end = time.monotonic() + float(sys.argv[1])
longest = 0.0
with tempfile.TemporaryFile() as file:
    while (begin := time.monotonic()) < end:
        os.pwrite(file.fileno(), bytes(4096), 0)
        os.fdatasync(file.fileno())
        longest = max(longest, time.monotonic() - begin)
        time.sleep(PAUSE_SECONDS)
print(round(longest * 1000))
