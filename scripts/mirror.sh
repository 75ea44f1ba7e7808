#!/usr/bin/env bash
# Makes FOLDER a checkout with the commit and the working tree of the current one, without what git ignores. Only files
# that differ are written, so that cargo, which goes by file times, rebuilds only their crates. FOLDER/target stays.
#
# usage: scripts/mirror.sh FOLDER
set -euo pipefail

source=$(git rev-parse --show-toplevel)
mkdir -p "$1"
cd "$1"
# Everything else in the folder is deleted below.
if [[ -n $(ls -A) && ! -e .git/mirror ]]; then
    echo "$1 is neither empty nor a mirror" >&2
    exit 2
fi
# In a hook of git, these point at the source.
unset $(git rev-parse --local-env-vars)
git init --quiet
touch .git/mirror
git fetch --quiet --update-shallow "$source" HEAD
tree=$(
    export GIT_DIR=$PWD/.git GIT_INDEX_FILE=$PWD/.git/source-index GIT_WORK_TREE=$source
    cd "$source" && git read-tree FETCH_HEAD && git add --all && git write-tree
)
[[ $(git rev-parse --quiet --verify HEAD) == "$(git rev-parse FETCH_HEAD)" ]] || git update-ref HEAD FETCH_HEAD
git read-tree --reset -u "$tree"
git clean --quiet -xdf --exclude /target
