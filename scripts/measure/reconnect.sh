#!/usr/bin/env bash
# Measures the time from kill -9 of the leader until the next one has heard 10,000 fake machines, each over a TLS
# connection of its own. It runs in a network of its own.
#
# usage: scripts/measure/reconnect.sh
#
# Needs root, the programs that `make cell` builds, and `cargo build --release -p loadgen`.
set -euo pipefail
source "$(dirname "$0")/../three-replicas.sh"
# To addresses of loopback or of an interface, a master would connect by a socket in the file system, without TLS.
ip route add local 10.1.0.0/16 dev lo
ulimit -n hard

start_replica() {
    borgmaster --config cell.toml --replica "$1" 2>/dev/null &
    pids[$1]=$!
}
for id in 1 2 3; do start_replica $id; done
exec {said}< <(exec loadgen borglets --count 10000 --first 10.1.0.1 --listen 0.0.0.0:7300 --insecure --master $BORGCFG_CELL)
pids[0]=$!

until_all_are_heard() {
    while read -r -t 120 -u "$said" line || exit; do [[ $line != all* ]] || return 0; done
}
until_all_are_heard
for _ in {1..5}; do
    sleep 5
    leader=$(borgcfg replicas | awk '/leader/ { print $1 }')
    begin=${EPOCHREALTIME/./}
    kill -9 "${pids[leader]}"
    wait "${pids[leader]}" 2>/dev/null || true
    until_all_are_heard
    printf '%.1f s, ' "$((${EPOCHREALTIME/./} - begin))e-6"
    echo "$(ss -Htn state established dport = :7300 | wc -l) connections"
    start_replica "$leader"
done
