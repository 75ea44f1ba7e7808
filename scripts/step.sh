# Sourced by the scripts of CI.

# Runs a command and prints its seconds, also into the file that STEP_TIMES names.
step() { # NAME COMMAND...
    local begin=$SECONDS
    echo "== $1 =="
    "${@:2}"
    printf '%5d s  %s\n' $((SECONDS - begin)) "$1" | tee -a "${STEP_TIMES:-/dev/null}"
}
