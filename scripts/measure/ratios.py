#!/usr/bin/env python3
"""Compares two programs that ran in turn: ours, the other, the other, ours, and so on.

Reads a line of figures for each run, 30 pairs or more. Prints for each figure both medians, and the mean
ratio with its 95 % interval.
"""

import math
import statistics
import sys

# Student's t for 30 pairs; with more pairs the interval is up to 4 % too wide.
T = 2.05

for runs in zip(*(map(float, line.split()) for line in sys.stdin), strict=True):
    own, other = runs[0::4] + runs[3::4], runs[1::4] + runs[2::4]
    logs = [math.log(a / b) for a, b in zip(own, other, strict=True)]
    error = T * statistics.stdev(logs) / math.sqrt(len(logs))
    ratio, low, high = (math.exp(statistics.mean(logs) + side) for side in (0, -error, error))
    medians = f"{statistics.median(own):.0f} beside {statistics.median(other):.0f}"
    print(f"{medians}: ratio {ratio:.2f} ({low:.2f} to {high:.2f})")
