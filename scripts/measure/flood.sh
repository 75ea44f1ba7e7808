#!/usr/bin/env bash
# Measures how long ben's submissions take while ann keeps 10,000 calls open. Each row has a new cell of one replica
# that needs proof, in a network of its own. Ben submits a job every 10 ms, for 20 seconds.
#
# usage: scripts/measure/flood.sh
#
# Needs root, the programs that `make cell` builds, and `cargo build --release -p loadgen`.
set -euo pipefail
[[ ${IS_APART:-} ]] || IS_APART=1 exec unshare --net "$0"
ip link set lo up
ip route add local 10.1.0.0/16 dev lo
ulimit -n hard
PATH=$(realpath "${CARGO_TARGET_DIR:-target}/release"):$PATH
longest_sync=$(dirname "$0")/longest-sync.py
export USER=admin BORGCFG_CELL=127.0.0.1:7100
work=$(mktemp -d)
trap 'jobs -rp | xargs -r kill; wait; rm -rf "$work"' EXIT

# usage: measure TITLE keys|root HEAD_START [OPTIONS OF THE FLOOD]
# With a head start of 0 seconds, ben begins just before the flood.
measure() {
    local title=$1 proof=$2 head_start=$3 master flood disk
    shift 3
    rm -rf "${work:?}"/*
    # The disk of a virtual machine may stall for a while after the row before has freed its memory.
    sync
    for _ in {1..6}; do (($("$longest_sync" 8) > 20)) || break; done
    borgmaster --data "$work/master" --listen 0.0.0.0:7100 --advertise 10.1.0.1:7100 --security required 2>/dev/null &
    master=$!
    until borgcfg security --json 2>/dev/null | grep -q '"key"'; do sleep 0.1; done
    ip address add 10.1.0.1/32 dev lo
    for user in ann ben; do
        borgcfg users invite $user >"$work/$user.txt"
        XDG_CONFIG_HOME=$work/$user borgcfg login "$work/$user.txt" >/dev/null
    done
    # To an address of an interface, programs connect by a socket in the file system. From now on they use TLS.
    [[ $proof == root ]] || ip address del 10.1.0.1/32 dev lo
    exec {flood}< <(
        # The flood would have a machine of its own, so it leaves the cores that it shares with the master to the master.
        (($# == 0)) || XDG_CONFIG_HOME=$work/ann exec nice -n 10 \
            loadgen flood --master 10.1.0.1:7100 --user ann --seconds $((head_start + 20)) "$@"
    )
    (($# == 0)) || read -r -u "$flood"
    sleep "$head_start"
    exec {disk}< <(echo "longest sync beside the master ms $("$longest_sync" 20)")
    XDG_CONFIG_HOME=$work/ben loadgen clients --masters 10.1.0.1:7100 --user ben --op submit --clients 1 \
        --every-ms 10 --seconds 20 | grep ' ms ' | cat - /dev/fd/{"$flood","$disk"} |
        paste -sd , | sed "s/,/, /g; s/^/$title: /"
    exec {flood}<&- {disk}<&-
    kill $master
    wait $master
}

measure "ben alone" keys 0
for count in 1 100 10000; do
    measure "ann submits, connections: $count" keys 0 --connections $count
done
measure "ann asks for the status" keys 0 --status
measure "ann keeps 1,000 calls open, and is never refused" keys 0 --calls 1000
measure "ann has filled the queue before" keys 60 --connections 100
measure "root submits in the names of both" root 0 --connections 100
