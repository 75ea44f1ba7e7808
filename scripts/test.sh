#!/usr/bin/env bash
# Runs the whole test suite from one build, and lists the slowest tests and the skipped ones. `make test` runs this.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."
. scripts/step.sh

# `benches` has no tests, but asks for features with which most of the workspace would be compiled once more.
tested=(--workspace --exclude benches --exclude fauxmaster-python --locked)
work=$(mktemp -d)
export SKIPPED_TESTS=$work/skipped FAUXMASTER_CACHE=$work/cache
touch "$work/log"

report() {
    if grep -q ' PASS \[' "$work/log"; then
        echo "== the 20 slowest tests =="
        sed -nE 's/^ *(PASS|LEAK|FAIL|TIMEOUT) \[ *([0-9.]+)s\] (\([^)]*\) )?/\2 /p' "$work/log" | sort -rn | uniq |
            awk 'NR <= 20 { printf "%5.0f s  %s %s\n", $1, $2, $3 }'
    fi
    if [[ -s $SKIPPED_TESTS ]]; then
        echo "== skipped, in whole or in part: $(cut -f 2 "$SKIPPED_TESTS" | sort -u | wc -l) (the runner counts them as passed) =="
        sort -u "$SKIPPED_TESTS" | awk -F '\t' '$1 != reason { print (reason = $1) ":" } { print "    " $2 }'
    fi
    grep -A 50 '^ *Summary \[' "$work/log" || true
    rm -r "$work"
}
trap report EXIT

suite() {
    if cargo nextest --version >/dev/null 2>&1; then
        cargo nextest run "${tested[@]}" --color never 2>&1 | tee "$work/log"
    else
        cargo test "${tested[@]}" --tests
    fi
}

step "set-up for tests" scripts/setup.sh test
step "build of the tests" cargo build "${tested[@]}" --tests --examples
step "build of the Python package" scripts/python.sh install
step "doc tests" cargo test --quiet --doc --locked --package scheduler
step "Python tests" scripts/python.sh test
step "Rust tests" suite
