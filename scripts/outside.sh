#!/usr/bin/env bash
# Checks what the workspace leaves out: the Python package in python/, scripts in Python, and the template of a policy in Rust.
#
# usage: scripts/outside.sh lint    format, clippy, ruff and the type checker
#        scripts/outside.sh test    builds and installs both, and runs their tests
#
# The package is installed into a virtual environment in the cache, with what its tests need from PyPI. Without Python
# 3.11 it is skipped, with a message; with CI=true that is an error.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

cache=${XDG_CACHE_HOME:-$HOME/.cache}/cell-manager
# The two share what they are built with. The workspace's own builds have other features.
export CARGO_TARGET_DIR=${CARGO_TARGET_DIR:-$PWD/target}/outside
template=examples/own-policy

environment=$cache/python
has_python() { python3 -c 'import sys, venv, ensurepip; sys.exit(sys.version_info < (3, 11))' 2>/dev/null; }
if has_python; then
    [[ -x $environment/bin/python ]] && "$environment/bin/python" -c '' 2>/dev/null ||
        python3 -m venv --clear "$environment"
elif [[ ${CI:-false} == true ]]; then
    echo "the Python package needs Python 3.11 or newer, with venv" >&2
    exit 1
else
    echo "skipped: the Python package (it needs Python 3.11 or newer, with venv: \`sudo apt-get install python3-venv\`)"
    environment=
fi
pip() { "$environment/bin/python" -m pip --disable-pip-version-check --quiet "$@"; }

case ${1:-} in
lint)
    for crate in python "$template"; do
        cargo fmt --manifest-path "$crate/Cargo.toml" --check
        cargo clippy --manifest-path "$crate/Cargo.toml" --all-targets --locked -- -D warnings
    done
    [[ -n $environment ]] || exit 0
    pip install ruff==0.17.8 mypy==2.5.0 numpy gymnasium
    cd python
    "$environment/bin/ruff" format --check . ../scripts
    "$environment/bin/ruff" check . ../scripts
    "$environment/bin/mypy" src ../scripts
    ;;
test)
    cargo test --manifest-path "$template/Cargo.toml" --locked --release
    [[ -n $environment ]] || exit 0
    pip install './python[dev,examples]'
    cd python
    "$environment/bin/python" -m pytest --quiet -rs | tee "$cache/python-tests.log"
    if [[ ${CI:-false} == true ]] && grep '^SKIPPED' "$cache/python-tests.log"; then
        echo "with CI=true no test is skipped" >&2
        exit 1
    fi
    ;;
*)
    sed -n '2,/^set/{/^#/s/^# \{0,1\}//p}' "${BASH_SOURCE[0]}" >&2
    exit 2
    ;;
esac
