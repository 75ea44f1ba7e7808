#!/usr/bin/env bash
# Measures how long one user's submissions take, alone and while 2,000 clients of another user ask at once.
# Each client has a session, of which a cell keeps 2,048. The cell has one replica and needs proof.
# It runs in a network of its own.
#
# usage: scripts/measure-flood.sh
#
# Needs root, the programs that `make cell` builds, and `cargo build --release -p loadgen`.
set -euo pipefail
[[ ${IS_APART:-} ]] || IS_APART=1 exec unshare --net "$0"
ip link set lo up
ulimit -n hard
PATH=$(realpath "${CARGO_TARGET_DIR:-target}/release"):$PATH
work=$(mktemp -d)
trap 'jobs -p | xargs -r kill; wait; rm -rf "$work"' EXIT

borgmaster --data "$work/master" --listen 127.0.0.1:7100 --security required 2>/dev/null &
borgcfg --cell 127.0.0.1:7100 status >/dev/null
ask() { loadgen clients --masters 127.0.0.1:7100 "$@"; }

echo "== ben alone =="
ask --user ben --op submit --prefix alone --clients 1 --seconds 3
ask --user ann --op submit --prefix flood --clients 2000 --seconds 20 >"$work/flood" &
flood=$!
# The flood's clients open their sessions first.
sleep 8
echo "== ben beside the flood =="
ask --user ben --op submit --prefix beside --clients 1 --seconds 8
wait $flood
echo "== the flood =="
cat "$work/flood"
