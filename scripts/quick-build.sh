#!/usr/bin/env bash
# Builds programs in the quick build, and puts them into target/release, which users have in their PATH.
#
# usage: scripts/quick-build.sh OPTION OF CARGO…
#
# The quick build is cargo's dev profile, so cargo itself writes to target/debug.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

programs=$(cargo build --locked --message-format json-render-diagnostics "$@" |
    sed -n 's/.*"executable":"\([^"]*\)".*/\1/p' | sort)
names=
while read -r program; do
    name=${program##*/}
    folder=${program%/debug/*}/release
    mkdir -p "$folder"
    # Unlike a copy, a new link leaves a running program and cargo's own release files untouched.
    [[ $program -ef $folder/$name ]] || ln -f "$program" "$folder/$name"
    names+=${names:+, }$name
done <<<"$programs"
echo "${folder#"$PWD"/} now has the quick build of these programs: $names" >&2
