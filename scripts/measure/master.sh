#!/usr/bin/env bash
# Compares the work per CPU second of two builds of the master, which take turns. It runs in a network of its own.
#
# usage: scripts/measure/master.sh NEW OLD
#
# NEW and OLD are folders with a release build of `borgmaster`. NEW also has `borgcfg` and `loadgen`, which drive both.
# Needs root. The three lines of the result are submissions, placements until the tasks run, and whole lives of tasks.
set -euo pipefail
[[ ${IS_APART:-} ]] || IS_APART=1 exec unshare --net "$0" "$@"
ip link set lo up
new=$(realpath "${1:?usage: $0 NEW OLD}")
old=$(realpath "${2:?usage: $0 NEW OLD}")
ratios=$(realpath "$(dirname "$0")/ratios.py")
export USER=root BORGCFG_CELL=127.0.0.1:7100
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"

task_count=10000
echo "{name: large, priority: 50, count: $task_count, limit: {cpu: 100m, ram: 64MiB}, run: {max_running: $task_count}}" >probe.yaml
echo "{name: large, priority: 50, count: $task_count, limit: {cpu: 100m, ram: 64MiB}}" >large.yaml

borgcfg() { "$new/borgcfg" "$@"; }
cpu_nanoseconds() { cat /proc/"$master"/task/*/schedstat | awk '{ sum += $1 } END { printf "%.0f", sum }'; }
per_cpu_second() { echo $(($1 * 1000000000 / ($(cpu_nanoseconds) - began))); }

start_master() {
    rm -rf data
    "$1/borgmaster" --data data --listen "$BORGCFG_CELL" --store embedded 2>master.log &
    master=$!
    # The probe is refused until the new cell has adopted its rules.
    until borgcfg apply probe.yaml --plan >/dev/null 2>&1; do sleep 0.05; done
}

measure() (
    trap 'kill $(jobs -p); wait' EXIT
    start_master "$1"
    began=$(cpu_nanoseconds)
    "$new/loadgen" clients --masters "$BORGCFG_CELL" --user root --op submit --seconds 1 >/dev/null
    submissions=$(per_cpu_second "$(borgcfg status --json --limit 1 | grep -o '"job_count": *[0-9]*' | tr -dc 0-9)")
    kill "$master"
    wait

    start_master "$1"
    "$new/loadgen" borglets --count 1000 --listen 127.0.0.1:7300 --master "$BORGCFG_CELL" --user root >/dev/null 2>&1 &
    until [[ $(borgcfg machines --limit 1000 | grep -c ' up ') == 1000 ]]; do sleep 0.1; done
    began=$(cpu_nanoseconds)
    borgcfg submit large.yaml --wait >/dev/null 2>&1
    placements=$(per_cpu_second $task_count)
    borgcfg kill large --wait >/dev/null 2>&1
    echo "$submissions $placements $(per_cpu_second $task_count)"
)

for _ in $(seq 15); do
    for folder in "$new" "$old" "$old" "$new"; do measure "$folder"; done
done | "$ratios"
