# Sourced by the scripts of CI.

# Runs a command and prints its elapsed and CPU seconds, also into the file that STEP_TIMES names.
step() { # NAME COMMAND...
    local begin=$SECONDS cpu_before
    echo "== $1 =="
    read_cpu_seconds
    cpu_before=$cpu_seconds
    "${@:2}"
    read_cpu_seconds
    printf '%5d s %5d CPU s  %s\n' $((SECONDS - begin)) $((cpu_seconds - cpu_before)) "$1" | tee -a "${STEP_TIMES:-/dev/null}"
}

# Sets `cpu_seconds` to the CPU time of this shell's finished commands. In a subshell, `times` would start from zero.
read_cpu_seconds() {
    local file
    file=$(mktemp)
    times >"$file"
    cpu_seconds=$(awk -F '[ms]' 'NR == 2 { print int(60 * ($1 + $3) + $2 + $4) }' "$file")
    rm "$file"
}

# Says that a check is skipped, and adds it to the file that SKIPPED_TESTS names.
skip() { # REASON WHAT
    echo "skipped: $2 ($1)" >&2
    printf '%s\t%s\n' "$1" "$2" >>"${SKIPPED_TESTS:-/dev/null}"
}

# Prints one line for each reason in the file that SKIPPED_TESTS names, and keeps the full list in the target folder.
report_skipped() {
    local kept=${CARGO_TARGET_DIR:-target}/skipped-tests.txt
    rm -f "$kept"
    [[ -s $SKIPPED_TESTS ]] || return 0
    mkdir -p "${kept%/*}"
    sort -u "$SKIPPED_TESTS" >"$kept"
    echo "== skipped in whole or in part, and counted as passed; $(realpath "$kept") has the names =="
    awk -F '\t' '{ count[$1]++; name[$1] = $2 }
        END { for (reason in count) printf "    %s: %s\n", reason, count[reason] == 1 ? name[reason] : count[reason] " tests" }' "$kept" | sort
}
