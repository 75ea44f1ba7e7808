#!/usr/bin/env bash
# Fuzzes the readers in fuzz/fuzz_targets, each beginning with valid files of its format. `make fuzz` runs this.
#
# usage: scripts/fuzz.sh SECONDS [TARGET...]   each target for so long; without names, all of them
#
# An input fails if it causes a panic, or takes more than 10 seconds or 2 GiB. Logs and inputs stay in out/fuzz, and
# the next run goes on from them.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."
if [[ ! ${1:-} =~ ^[1-9][0-9]*$ ]]; then
    echo "usage: $0 SECONDS [TARGET...]" >&2
    exit 2
fi
if ! cargo fuzz --version >/dev/null 2>&1; then
    echo "fuzz: cargo-fuzz is missing: \`cargo install cargo-fuzz --locked\`" >&2
    exit 1
fi
seconds=$1
targets=("${@:2}")
((${#targets[@]} > 0)) || mapfile -t targets < <(cargo fuzz list)

# Prints an input of the target `traces`: the format's number $1, and the first lines of each file.
trace() {
    printf '%b' "\\0$1"
    for file in "${@:2}"; do
        zcat -f "$file" | sed -n 1,12p
        printf '\0'
    done | head -c -1
}

# Puts the first inputs of the target $1 into the folder $2. `messages` and `frames` find their own.
begin() {
    local t0=traces/data/google-2011-t0 hours=traces/data/google-2011-4h small=cases/released/bf1e54f/inputs
    case $1 in
    job_files) cp --backup=numbered examples/*.yaml examples/*/jobs.yaml "$2" ;;
    manifests) cp examples/manifests/*.yaml examples/manifests/live/* "$2" ;;
    kube_config) cp examples/kube-scheduler/* "$2" ;;
    cell_files)
        printf '\0' | cat - examples/cell-file/small.cell >"$2/file"
        printf '\1' >"$2/state"
        ;;
    traces)
        trace 0 $t0/cell_t0_{machines,tasks}.csv.gz >"$2/google-2011-t0"
        trace 1 $hours/{machine,task}_events/part-0.csv.gz >"$2/google-2011"
        trace 2 $small/{nodes,pods}.csv >"$2/openb"
        trace 3 <(printf '; MaxNodes: 4\n; MaxProcs: 8\n1 0 5 60 2 -1 -1 2 90 -1 1 1 1 1 1 -1 -1 -1\n') >"$2/swf"
        trace 4 <(echo 0,5,add,,64,0.5,0.5) <(echo 10,70,1,1,2,Terminated,50,0.01) >"$2/alibaba-2017"
        trace 5 $small/running/cell.yaml >"$2/cell"
        ;;
    esac
}

status=0
for target in "${targets[@]}"; do
    # These readers have no unsafe code. A sanitizer would slow them down, and needs a nightly compiler.
    cargo fuzz build --sanitizer none "$target"
    folder=out/fuzz/$target
    if [[ ! -d $folder/inputs ]]; then
        mkdir -p "$folder/inputs"
        begin "$target" "$folder/inputs"
    fi
    if cargo fuzz run --sanitizer none "$target" "$folder/inputs" -- -max_total_time="$seconds" -timeout=10 \
        -rss_limit_mb=2048 -artifact_prefix="$folder/" >"$folder/log" 2>&1; then
        echo "$target: $(tail -n 1 "$folder/log")"
    else
        echo "$target: an input fails; $folder/log names it" >&2
        status=1
    fi
done
exit $status
