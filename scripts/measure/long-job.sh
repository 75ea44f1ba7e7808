#!/usr/bin/env bash
# Runs a batch script of ten minutes across a network cut of two minutes, a cordon and a change of leader, in a new cell with
# the default settings. Prints how often the script started, and fails unless it finished after one start.
#
# usage: scripts/measure/long-job.sh BIN_DIR
#
# The script's machine has a network namespace of its own. Three replicas and three idle machines share another. Needs root.
set -euo pipefail
[[ ${IS_APART:-} ]] || IS_APART=1 exec unshare --net "$0" "$@"
PATH=$(realpath "${1:?usage: $0 BIN_DIR}"):$PATH
export USER=root BORGCFG_CELL=10.9.0.1:7101,10.9.0.1:7102,10.9.0.1:7103

# Tasks cannot see the machine's /tmp.
work=$(mktemp -d /srv/long-job.XXXXXX)
chmod 777 "$work"
cd "$work"
finish() {
    kill $(jobs -p) 2>/dev/null || true
    wait
    for number in 0 1 2 3; do borglet clean --data "machine-$number" >/dev/null 2>&1 || true; done
    rm -rf "$work"
}
trap finish EXIT

unshare --net sleep infinity &
other_network=/proc/$!/ns/net
while [[ $other_network -ef /proc/self/ns/net ]]; do sleep 0.1; done
ip link add near type veth peer name far netns $!
ip address add 10.9.0.1/24 dev near
ip link set lo up
ip link set near up
nsenter --net="$other_network" sh -c 'ip address add 10.9.0.2/24 dev far; ip link set lo up; ip link set far up'

printf 'data = "masters"\n[cell]\nname = "lab"\nadmins = ["root", "admin"]\n' >cell.toml
for id in 1 2 3; do
    printf '[[replica]]\nid = %d\nclient = "10.9.0.1:710%d"\npeer = "10.9.0.1:720%d"\n' $id $id $id >>cell.toml
done
for id in 1 2 3; do
    borgmaster --config cell.toml --replica $id --insecure 2>"replica-$id.log" &
    replica_pids[id]=$!
done

start_machine() { # NUMBER NETWORK ADDRESS
    nsenter --net="$2" borglet --data "machine-$1" --name "long-$$-$1" --listen "$3:730$1" --insecure \
        --master $BORGCFG_CELL --cpu 1 --ram 1GiB --no-proxy 2>"machine-$1.log" &
    until borgcfg machines 2>/dev/null | grep -Eq "^long-$$-$1 +up"; do sleep 0.5; done
}
start_machine 0 "$other_network" 10.9.0.2
printf '#!/bin/sh\n#SBATCH --mem=32M --time=15\ndate >>starts\nsleep 600\n' >train.sh
borgcfg submit train.sh --wait >/dev/null
for number in 1 2 3; do start_machine $number /proc/$$/ns/net 10.9.0.1; done

step() { # SECONDS TEXT
    sleep "$1"
    echo "$SECONDS s: $2; the machine is $(borgcfg machines | grep "^long-$$-0" | sed -E 's/^\S+ +//; s/  .*//')"
}
step 30 "cutting the network"
ip link set near down
step 120 "restoring the network"
ip link set near up
step 60 "cordoning the machine"
borgcfg machines cordon "long-$$-0" >/dev/null
step 60 "killing the leader"
kill -9 "${replica_pids[$(borgcfg replicas | awk '/leader/ { print $1 }')]}"
step 60 "waiting for the end"
borgcfg wait train.sh --for finished --within 10m

echo "$SECONDS s: the script has finished; starts: $(wc -l <starts)"
[[ $(wc -l <starts) == 1 ]]
