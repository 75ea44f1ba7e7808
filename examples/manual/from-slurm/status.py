#!/usr/bin/env python3
"""Print the state of the job with the given number in the words that Snakemake expects."""

import json
import subprocess
import sys

job = json.loads(subprocess.check_output(["borgcfg", "status", sys.argv[1], "--json"]))["job"]
if job["ended"] is None:
    print("running")
elif job["counts"]["failed"] or job["counts"]["killed"]:
    print("failed")
else:
    print("success")
