#!/usr/bin/env bash
# Fails if a crate of the laboratory, built alone, gives a dependency other features than the test build does. Cargo
# would then compile our crates once more for the Python package, the released programs or `make check`.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."
. scripts/builds.sh

features() { cargo tree --locked --prefix none --format '{p} {f}' "$@" | sed 's/ (\*)$//' | sort -u; }
all=$(features --workspace --exclude benches)
# Below `proposer` only the generator of the wire's code differs, which costs the Python package three small crates.
for package in cell scheduler traces replay fauxmaster experiments fauxmaster-python; do
    pruned=()
    [[ $package != fauxmaster-python ]] || pruned=(--prune proposer)
    own=$(features --package "$package" --edges no-dev "${pruned[@]}")
    different=$(comm -23 <(echo "$own") <(echo "$all"))
    [[ -n $different ]] || continue
    echo "\`$package\` alone lacks some of these features; add them to dev/workspace-hack/Cargo.toml:" >&2
    grep -F "$(cut -d ' ' -f 1,2 <<<"$different")" <<<"$all" >&2
    exit 1
done
# `make test` must compile no C++, and `make test-all` must be able to reuse its build.
# `tempfile` is also built for build scripts, and `cargo tree` shows the dependencies of only one of its two builds.
quick=$(features --prune tempfile "${quick_build[@]}")
if grep -E '^(librocksdb-sys|highs-sys|bindgen|cmake) ' <<<"$quick" >&2; then
    echo "the quick build of scripts/builds.sh needs these packages, and so more than a C compiler" >&2
    exit 1
fi
if comm -23 <(echo "$quick") <(features "${full_build[@]}") | grep -v '^borgmaster ' >&2; then
    echo "these packages have other features in the full build of scripts/builds.sh, and would be compiled twice" >&2
    exit 1
fi
# The template's sources are tested through dev/own-policy. Its own manifest and lock file have to resolve, too.
dependencies() { cargo tree --locked --prefix none --depth 1 "$@" | tail -n +2; }
diff <(dependencies --package own-policy) <(dependencies --manifest-path examples/own-policy/Cargo.toml) || {
    echo "dev/own-policy and examples/own-policy differ in their dependencies" >&2
    exit 1
}
