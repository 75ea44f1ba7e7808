#!/usr/bin/env bash
# Fails if `make programs`, whose build is also that of `make benchmark`, compiles anything after the tests were built.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."
. scripts/step.sh

programs=${CARGO_TARGET_DIR:-target}/release
if [[ -e $programs/.tuned ]]; then
    skip "the target folder has the fully optimised programs" "the check that the programs reuse the build of the tests"
    exit
fi
output=$(CARGO_TERM_COLOR=never make --no-print-directory programs 2>&1) || {
    echo "$output" >&2
    exit 1
}
if grep Compiling <<<"$output" >&2; then
    echo "\`make programs\` has compiled these packages once more; see scripts/check-features.sh" >&2
    exit 1
fi
"$programs/fauxmaster" --version
"$programs/experiments" --version
