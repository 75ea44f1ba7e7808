#!/usr/bin/env bash
# Upgrades a cell of three replicas from the first released version, one replica after the other. The cell has to take
# jobs under each leader, and refuses to be closed beside an old replica. It runs in a network of its own.
#
# usage: scripts/test-upgrade.sh OLD
#
# OLD is the program `borgmaster` of commit bf1e54f. Needs root, and `cargo build --release -p borgmaster -p borgcfg`.
set -euo pipefail
old=$(realpath "${1:?usage: $0 OLD}")
source "$(dirname "$0")/three-replicas.sh"

fail() {
    tail -n 5 replica-*.log >&2
    echo "failed: $1" >&2
    exit 1
}

# Repeats a command until it succeeds, for at most a minute.
eventually() {
    local end=$((SECONDS + 60))
    until "$@" >said 2>&1; do
        ((SECONDS < end)) || fail "$*: $(cat said)"
        sleep 0.2
    done
}

# Starts the replica $1 with the program $2, in place of the one that runs. Both versions get the same command line.
start_replica() {
    if [[ ${pids[$1]:-} ]]; then
        kill "${pids[$1]}"
        wait "${pids[$1]}" || true
    fi
    "$2" --config cell.toml --replica "$1" 2>>"replica-$1.log" &
    pids[$1]=$!
}

leads() {
    borgcfg replicas transfer "$1"
    [[ $(borgcfg replicas | awk '/leader/ { print $1 }') == "$1" ]]
}

job_count=0
submit_under_each_leader() {
    local id
    for id in 1 2 3; do
        eventually leads $id
        echo "{name: job-$((++job_count)), priority: 50, limit: {ram: 8MiB}}" >job.yaml
        borgcfg submit job.yaml >/dev/null
    done
    for id in $(seq $job_count); do borgcfg status "job-$id" >/dev/null; done
    echo "$1: each leader takes a job, and all $job_count are there"
}

for id in 1 2 3; do start_replica $id "$old"; done
submit_under_each_leader "three old replicas"
start_replica 1 borgmaster
submit_under_each_leader "two old replicas"
start_replica 2 borgmaster
submit_under_each_leader "one old replica"

for id in 1 2 3; do
    eventually leads $id
    if borgcfg security required 2>said; then fail "the cell was closed beside an old replica"; fi
    echo "closing it under leader $id: $(cat said)"
    grep -q replica/3 said || fail "the refusal does not name replica 3"
done

start_replica 3 borgmaster
all_have_keys() { borgcfg security | grep 'with keys: 3 replicas'; }
eventually all_have_keys
# The old replica's calls without proof stay on the list for an hour.
borgcfg security required --force
submit_under_each_leader "no old replica, and the cell is closed"
