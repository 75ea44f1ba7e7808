#!/usr/bin/env bash
# Checks the Python package in python/ and the scripts in Python.
#
# usage: scripts/python.sh lint      ruff and the type checker
#        scripts/python.sh install   builds the package in the quick build, from the libraries of the tests
#        scripts/python.sh reference runs scripts/reference.py with the installed package
#        scripts/python.sh examples  runs scripts/examples.py with the installed package, and passes options on
#        scripts/python.sh test      runs the tests of the installed package and of the scripts
#
# The package is installed into a virtual environment in the cache, with what its tests need from PyPI in the
# versions of python/constraints.txt. Without Python 3.11 it is skipped, with a message; with CI=true that is an error.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."
. scripts/step.sh

cache=${XDG_CACHE_HOME:-$HOME/.cache}/cell-manager
environment=$cache/python
if ! python3 -c 'import sys, venv, ensurepip; sys.exit(sys.version_info < (3, 11))' 2>/dev/null; then
    skip "needs Python 3.11 or newer, with venv" "the Python package"
    [[ ${CI:-false} != true ]]
    exit
fi
"$environment/bin/python" -c '' 2>/dev/null || python3 -m venv --clear "$environment"
export PATH=$environment/bin:$PATH
# maturin runs cargo in python/.
[[ -z ${CARGO_TARGET_DIR:-} ]] || CARGO_TARGET_DIR=$(realpath -m "$CARGO_TARGET_DIR")
install() { python -m pip --disable-pip-version-check --quiet install --no-compile --constraint constraints.txt "$@"; }

cd python
case ${1:-} in
lint)
    install ruff mypy numpy gymnasium
    ruff format --check . ../scripts
    ruff check . ../scripts
    mypy --cache-dir "$cache/mypy" src ../scripts
    ;;
install)
    # An isolated build has a new PATH each time, for which cargo would compile PyO3 again.
    install maturin
    MATURIN_PEP517_ARGS='--profile dev' install --no-build-isolation '.[dev,examples]'
    ;;
reference)
    python ../scripts/reference.py
    ;;
examples)
    python ../scripts/examples.py "${@:2}"
    ;;
test)
    python -m pytest --numprocesses 2 --quiet -rfEs --no-fold-skipped --durations 5 | tee "$cache/python-tests.log"
    sed -nE 's/^SKIPPED (.*) - Skipped: (.*)/\2\tpython \1/p' "$cache/python-tests.log" >>"${SKIPPED_TESTS:-/dev/null}"
    # The fixture `shared` gives its reason only if the whole folder is missing, as in a public clone.
    # The set-up script does not install micromamba.
    if [[ ${CI:-false} == true ]] && grep '^SKIPPED' "$cache/python-tests.log" |
        grep -vF -e 'needs data in ../shared' -e 'needs micromamba'; then
        echo "with CI=true no test is skipped" >&2
        exit 1
    fi
    ;;
*)
    sed -n '2,/^set/{/^#/s/^# \{0,1\}//p}' ../scripts/python.sh >&2
    exit 2
    ;;
esac
