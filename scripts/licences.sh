#!/usr/bin/env bash
# Prints the licences of everything that programs of this project contain: its own code, the bundled
# trace, and the libraries that are linked in, with their texts. Each different text appears once.
#
# usage: scripts/licences.sh PROGRAM…   names of crates, one of which has the feature `sqlite`
#
# Fails if a library comes without a text, so that nothing is distributed without its licence.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

# Cargo unpacks the sources of crates here.
sources=${CARGO_HOME:-$HOME/.cargo}/registry/src
# Lines such as `clap v4.6.1|MIT OR Apache-2.0`. Crates of this workspace show their path.
crates=$(cargo tree --locked --features sqlite --edges normal,no-proc-macro --prefix none --format '{p}|{l}' "${@/#/--package=}" |
    grep -v -e ' (/' -e '^$' | sed 's/ (\*)$//' | LC_ALL=C sort -u)

# Prints the texts that come with a crate, also those of C and C++ libraries inside it.
texts_of() {
    compgen -G "$sources/*/$1" >/dev/null || return 0
    find "$sources"/*/"$1" -type f \( -iname 'licen[cs]e*' -o -iname 'notice*' -o -iname 'unlicense*' \) |
        LC_ALL=C sort
}

files=(LICENSE)
list=''
while IFS='|' read -r crate licence; do
    name=${crate% v*}
    folder=$name-${crate##* v}
    mapfile -t texts < <(texts_of "$folder")
    # Some crates leave their text to another crate of the same project: tonic-prost to tonic, mimalloc to
    # libmimalloc-sys, alloc-stdlib to alloc-no-stdlib.
    if ((${#texts[@]} == 0)) && [[ $licence != *Apache-2.0* ]]; then
        mapfile -t texts < <(texts_of "${name%%-*}-${crate##* v}")
        # Only now, because beside another text `COPYING` is often the GPL of a dual licence.
        ((${#texts[@]} > 0)) || mapfile -t texts < <(find "$sources"/*/"$folder" -maxdepth 1 -name COPYING)
        ((${#texts[@]} > 0)) || mapfile -t texts < <(texts_of "lib$name-sys-${crate##* v}")
        ((${#texts[@]} > 0)) || [[ $name != alloc-stdlib ]] ||
            mapfile -t texts < <(texts_of "$(sed -n 's/^alloc-no-stdlib v\([^|]*\)|.*/alloc-no-stdlib-\1/p' <<<"$crates" | tail -1)")
        ((${#texts[@]} > 0)) || {
            echo "licences: $crate ($licence) has no text of its licence in $sources" >&2
            exit 1
        }
    fi
    files+=("${texts[@]}")
    list+="  $name ${crate##* v}: $licence"$'\n'
done <<<"$crates"

cat <<END
This is cell-manager. Its own code is under the Apache License 2.0.

The programs fauxmaster, experiments, optimizer and loadgen contain a trace of Google's:

$(sed -n '/^## Attribution/,/^## Known anomalies/{/^#/d;p}' traces/data/google-2011-t0/README.md)

experiments contains the font DejaVu Sans Condensed, whose licence is among those of the library dejavu.

The programs contain these libraries, and Rust's standard library (rust-library.html.gz):

$list
The texts of all licences follow, each after the names of the files that hold it.
END

# Texts that differ only in white space are the same.
awk '
    FNR == 1 { end(); name = FILENAME; sub(/.*\/registry\/src\/[^\/]*\//, "", name) }
    { text = text $0 "\n"; $1 = $1; if (NF > 0) key = key $0 " " }
    END {
        end()
        for (i = 1; i <= count; i++) printf "\n%s\n%s\n\n%s", line, names[i], texts[i]
    }
    BEGIN { line = sprintf("%80s", ""); gsub(/ /, "-", line) }
    function end() {
        if (key == "") return
        if (key in seen) names[seen[key]] = names[seen[key]] "\n" name
        else { seen[key] = ++count; names[count] = name; texts[count] = text }
        key = text = ""
    }
' "${files[@]}"
