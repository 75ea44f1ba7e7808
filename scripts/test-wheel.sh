#!/usr/bin/env bash
# Installs a wheel as a user without Rust would, and uses its commands and its module in an empty folder.
#
# usage: scripts/test-wheel.sh WHEEL [LOG]   LOG is a job log in the Standard Workload Format, by default a synthetic one
#
# PYTHON names another interpreter than python3. NumPy and PyArrow come from PyPI.
set -euo pipefail
wheel=$(realpath -e "$1")
log=$(realpath -e "${2:-$(dirname "${BASH_SOURCE[0]}")/../examples/table/jobs.swf}")
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

"${PYTHON:-python3}" -m venv "$work/environment"
mkdir "$work/empty"
cd "$work/empty"

(
    # Neither a compiler nor another copy of the programs can be found from here on.
    export PATH=$work/environment/bin XDG_CACHE_HOME=$work/cache
    unset PYTHONPATH
    pip --disable-pip-version-check --quiet install --only-binary :all: "$wheel"

    fauxmaster --version
    fauxmaster replay --trace "swf:$log" --drain --quiet
    echo "{ run: replay, options: { trace: 'swf:$log', drain: true }, vary: { queue: [fcfs, easy] }, seeds: 1 }" >study.yaml
    experiments run study.yaml --out report
    test -s report/index.html

    python - <<'END'
from importlib import metadata

import fauxmaster as fm

cell = fm.load("part:20:google-2011-t0")
print(fm.pack(cell, lambda task, machines: -machines.left_cpu_share).summary())

package = metadata.distribution("fauxmaster")
licences = package.metadata.get_all("License-File")
assert "copyright" in licences, "the wheel lacks the licences of its libraries"
for name in licences:
    (file,) = (file for file in package.files if file.match(f"licenses/{name}"))
    assert file.read_binary(), f"{file} is empty"
END
)
echo "the wheel works without Rust"
