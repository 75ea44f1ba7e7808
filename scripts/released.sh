#!/usr/bin/env bash
# Checks that what worked with the released versions still does, with the programs and libraries that `make test-all`
# has just built. The released versions are in ../shared/released. A clone without ../shared skips this check.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."
. scripts/step.sh

released=$(realpath -m ../shared/released)
if [[ ! -d ../shared ]]; then
    skip "needs ../shared/released" "the check against released versions"
    exit
elif [[ ! -x $released/check ]]; then
    echo "../shared exists, but ../shared/released/check does not" >&2
    exit 1
fi
echo "reading the released versions from ../shared/released"
built=$(realpath "${CARGO_TARGET_DIR:-target}/debug")
work=$(mktemp -d)
trap 'rm -r "$work"' EXIT

# The Rust programs are linked by rustc: in a package of their own, cargo would compile the libraries once more.
crates=(cell scheduler traces replay fauxmaster experiments)
cargo build --locked --lib "${crates[@]/#/--package=}"
libraries=()
for folder in "$built"/build/*/*/out; do libraries+=(-L "dependency=$folder"); done
for crate in "${crates[@]}"; do libraries+=(--extern "$crate=$built/lib$crate.rlib"); done
for program in "$released"/*/programs/*.rs; do
    echo "program ${program#"$released"/}"
    rustc --edition 2024 "${libraries[@]}" -o "$work/program" "$program"
    (cd "$work" && timeout 600 ./program "$released/input" >/dev/null)
done

RELEASED_BIN=$built RELEASED_PROGRAMS=skip "$released/check" "$PWD"
