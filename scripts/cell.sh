#!/usr/bin/env bash
# Builds the programs of a local cell, and starts it. `make cell` runs this.
#
# A new cell keeps its data in the embedded store, which needs no C++. A cell that has its data in
# RocksDB, as earlier versions made it, goes on with RocksDB.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."
. scripts/builds.sh

# `borgcfg dev up` keeps the cell here.
cell=${XDG_STATE_HOME:-${HOME:-}/.local/state}/cell-manager/dev

# Succeeds if a replica has its data in RocksDB. An earlier version that was started on an embedded
# store by mistake has left files of RocksDB beside it, without data.
has_rocksdb() {
    local file
    for file in "$cell"/masters/*/db/CURRENT; do
        [[ -e $file && ! -e ${file%CURRENT}replica.redb ]] && return 0
    done
    return 1
}

if has_rocksdb; then
    echo "The local cell in $cell has its data in RocksDB, so RocksDB is built too: the first time, that takes some minutes more."
    echo "To do without, end that cell with \`borgcfg dev down\`, which removes its data; \`make cell\` then starts a new one."
    scripts/setup.sh master
    packages=("${full_build[@]}")
else
    scripts/setup.sh
    packages=("${quick_build[@]}")
fi
# Naming the packages of the tests gives all dependencies the features that they have there.
scripts/quick-build.sh "${packages[@]}" --bin borgmaster --bin borgcfg --bin borglet
scripts/static-init.sh
borgcfg=${CARGO_TARGET_DIR:-target}/release/borgcfg
# A cell that is there keeps its policy.
[[ -d $cell/masters ]] && is_new=false || is_new=true
"$borgcfg" dev up --web
if $is_new; then
    env -u BORGCFG_CELL "$borgcfg" settings policy=least-loss
fi
