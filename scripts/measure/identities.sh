#!/usr/bin/env bash
# Measures what identities cost in a local cell, beside a version without them. It runs in a network of its own.
#
# usage: scripts/measure/identities.sh OLD
#
# OLD is the folder with the programs that `make cell` builds at commit 2d38698, with the `#[global_allocator]` of
# today's borgmaster added. Needs root, the same programs of this version,
# and `cargo build --release -p loadgen`.
set -euo pipefail
[[ ${IS_APART:-} ]] || IS_APART=1 exec unshare --net "$0" "$@"
ip link set lo up
old=$(realpath "${1:?usage: $0 OLD}")
new=$(realpath "${CARGO_TARGET_DIR:-target}/release")
ratios=$(realpath "$(dirname "$0")/ratios.py")
export USER=root
work=$(mktemp -d)
chmod 755 "$work"
cd "$work"

# Runs borgcfg for the cell $1, which is `new` or `old`.
declare -A port=([new]=17100 [old]=18100)
cfg() { "${!1}/borgcfg" --cell "127.0.0.1:${port[$1]}" "${@:2}"; }
down() { for cell in new old; do "${!cell}/borgcfg" dev down --folder "$work/$cell" >/dev/null 2>&1 || true; done; }
trap 'down; rm -rf "$work"' EXIT
for cell in new old; do
    "${!cell}/borgcfg" dev up --folder "$work/$cell" --port "${port[$cell]}" --prefix "$cell" >/dev/null
done

# Runs the function $2 for both cells, in $1 rounds of two pairs.
compare() {
    for _ in $(seq "$1"); do "$2" new && "$2" old && "$2" old && "$2" new; done | "$ratios"
}

echo "== milliseconds from submission to running, by the cell's events: 150 jobs, beside no identities =="
job_count=0
start() {
    local job=job-$((++job_count))
    # The pause keeps submissions out of step with the master's ticks.
    sleep "0.0$((RANDOM % 10))"
    echo "{name: $job, priority: 50, limit: {ram: 8MiB}, run: {command: [sleep, infinity], grace_seconds: 0}}" >job.yaml
    cfg "$1" submit job.yaml >/dev/null
    until sleep 0.15 && cfg "$1" events "$job" --json >events && grep -q '"started"' events; do :; done
    awk -F '[:,]' '/"submitted"/ { from = $4 } /"started"/ { print $4 - from }' events
    cfg "$1" kill "$job" >/dev/null
}
compare 75 start

echo "== changes a second by 64 clients, beside no identities =="
change() {
    "$new/loadgen" clients --masters "$(seq -s, -f '127.0.0.1:%g' "${port[$1]}" $((port[$1] + 2)))" --user root --seconds 2 |
        awk '/per second/ { print $3 }'
}
compare 15 change
