#!/usr/bin/env bash
# Measures the time from the start of `borgcfg revoke` until the machine's link has ended, ten times. The cell has the
# usual settings: a poll every 2 seconds. It runs in a network of its own.
#
# usage: scripts/measure/revocation.sh
#
# Needs root, and the programs that `make cell` builds.
set -euo pipefail
[[ ${IS_APART:-} ]] || IS_APART=1 exec unshare --net "$0"
ip link set lo up
# To addresses of loopback or of an interface, a master would connect by a socket in the file system, without TLS.
ip route add local 10.1.0.0/16 dev lo
ip address add 10.2.0.1 dev lo
PATH=$(realpath "${CARGO_TARGET_DIR:-target}/release"):$PATH
export USER=admin BORGCFG_CELL=10.2.0.1:7100
work=$(mktemp -d)
cd "$work"
machine=revoked-$$
pids=()
trap '{ kill -9 "${pids[@]}"; wait; } 2>/dev/null; borglet clean --name $machine --data machine; rm -rf "$work"' EXIT

borgmaster --listen $BORGCFG_CELL --security required --data master 2>/dev/null &
pids[0]=$!
sleep 3

# Prints the master's end of each connection to the machine.
links() { ss -Htn state established sport = :7300 | awk '{ print $4 }'; }
for _ in {1..10}; do
    borgcfg machines invite $machine >invitation.txt
    borglet --invitation invitation.txt --data machine --listen 10.1.0.1:7300 2>/dev/null &
    pids[1]=$!
    # The pause lets the link open, and keeps revocations out of step with polls.
    sleep "$((4 + RANDOM % 2)).$((RANDOM % 10))"
    link=$(links)
    [[ $link ]] || { echo "the master has no link to the machine" >&2 && exit 1; }
    begin=${EPOCHREALTIME/./}
    borgcfg revoke machine/$machine >/dev/null
    while links | grep -qxF "$link"; do :; done
    printf '%.0f ms\n' "$((${EPOCHREALTIME/./} - begin))e-3"
    kill "${pids[1]}"
    wait "${pids[1]}" || true
    unset 'pids[1]'
done
