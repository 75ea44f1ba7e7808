#!/usr/bin/env bash
# Runs the tests, and ends with what was skipped or left out.
#
# usage: scripts/test.sh quick   the tests that need only Rust and a C compiler; `make test` runs this
#        scripts/test.sh all     installs what the other tests need, and runs every test once; `make test-all` runs this
#
# The quick tests are those of the quick build (scripts/builds.sh) that scripts/test-all-only.txt does not name.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."
. scripts/step.sh
. scripts/builds.sh

scope=${1:-all}
if [[ ! $scope =~ ^(quick|all)$ ]]; then
    echo "usage: scripts/test.sh quick|all" >&2
    exit 2
fi

list=scripts/test-all-only.txt
patterns=()
while read -r pattern; do patterns+=("$pattern"); done < <(grep -v '^\(#\|\[\|$\)' "$list")

work=$(mktemp -d)
export SKIPPED_TESTS=${SKIPPED_TESTS:-$work/skipped} FAUXMASTER_CACHE=$work/cache
# Texts that overlap in any figure fail the test that has drawn the figure.
export CELL_MANAGER_CHECK_FIGURES=1
touch "$work/log"

has_nextest() { cargo nextest --version >/dev/null 2>&1; }

run_tests() { # OPTIONS OF CARGO... [-- FILTERS...]
    if has_nextest; then
        cargo nextest run --locked --tests --color never "$@"
    else
        cargo test --locked --tests --no-fail-fast "$@"
    fi 2>&1 | tee -a "$work/log"
}

skips=()
for pattern in "${patterns[@]}"; do skips+=(--skip "$pattern"); done

quick_tests() { run_tests "${quick_build[@]}" -- "${skips[@]}"; }

# Runs exactly the tests that `quick_tests` does not.
other_tests() {
    if has_nextest; then
        run_tests "${full_build[@]}" --filterset \
            "$(printf 'package(=%s) | ' "${full_only_packages[@]}")$(printf 'test(~%s) | ' "${patterns[@]}")none()"
    else
        run_tests "${full_build[@]}" -- "${patterns[@]}"
        run_tests "${full_only_packages[@]/#/--package=}" -- "${skips[@]}"
    fi
}

list_tests() { cargo test --quiet --locked --tests "${full_build[@]}" -- --list "$@" | sed -n 's/: test$//p' | sort -u; }

# Fails if the two runs together have missed a test of the full build, or if a line of the list names no test.
check_that_all_tests_ran() {
    list_tests | comm -23 - <(list_tests --ignored) >"$work/all"
    {
        awk '$1 == "test" { print $2 } $1 ~ /^(PASS|LEAK)$/ { print $NF }' "$work/log" | sort -u | comm -13 - "$work/all" |
            sed "s|.*|the test & did not run: add it to $list|"
        for pattern in "${patterns[@]}"; do
            grep -qF "$pattern" "$work/all" || echo "$list: no test has $pattern in its name"
        done
    } | tee "$work/problems" >&2
    [[ ! -s $work/problems ]]
}

report() {
    local status=$?
    if [[ $scope == all ]] && grep -q ' PASS \[' "$work/log"; then
        echo "== the 20 slowest tests =="
        sed -nE 's/^ *(PASS|LEAK|FAIL|TIMEOUT) \[ *([0-9.]+)s\] (\([^)]*\) )?/\2 /p' "$work/log" | sort -rn | uniq |
            awk 'NR <= 20 { printf "%5.0f s  %s %s\n", $1, $2, $3 }'
    fi
    echo "== result =="
    grep -E '^ *(FAIL|TIMEOUT|SIG[A-Z]+) \[|^test .* FAILED$' "$work/log" | sort -u || true
    local passed
    passed=$(sed -nE 's/^( *Summary|test result:) .* ([0-9]+) passed.*/\2/p' "$work/log" | awk '{ sum += $1 } END { print sum + 0 }')
    if ((status == 0)); then
        echo "$passed Rust tests passed, and no test failed."
    else
        echo "FAILED or interrupted: see above. $passed Rust tests passed."
    fi
    report_skipped
    if [[ $scope == quick ]]; then
        echo "== left out; \`make test-all\` adds these tests =="
        sed -n 's/^\[\(.*\)\]$/    \1/p' "$list"
    fi
    rm -r "$work"
}
trap report EXIT
# Without these, the report of an interrupted run would see the status 0.
trap 'exit 130' INT
trap 'exit 143' TERM HUP

if [[ $scope == all ]]; then
    step "set-up for all tests" scripts/setup.sh test
else
    scripts/setup.sh
fi
step "build of the quick tests" cargo build --locked --tests "${quick_build[@]}"
step "quick tests" quick_tests
[[ $scope == all ]] || exit 0

step "build of the other tests" cargo build --locked --tests --examples "${full_build[@]}"
step "build of the Python package" scripts/python.sh install
step "doc tests" cargo test --quiet --doc --locked --package scheduler
step "Python tests" scripts/python.sh test
step "other Rust tests" other_tests
check_that_all_tests_ran
