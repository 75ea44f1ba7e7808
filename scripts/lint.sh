#!/usr/bin/env bash
# Checks format, lints and docs of all code. `make lint` runs this.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."
. scripts/step.sh

step "set-up for linters" scripts/setup.sh lint
step "format" cargo fmt --all --check
step "features and lock files" scripts/check-features.sh
step "ruff and mypy" scripts/python.sh lint
# This also covers cargo's own lints, such as the one for unused dependencies.
export CARGO_BUILD_WARNINGS=deny
step "clippy" cargo clippy --workspace --all-targets --locked -- -D warnings
step "rustdoc" cargo doc --no-deps --workspace --locked
if cargo deny --version >/dev/null 2>&1; then
    step "licences and advisories" cargo deny check
else
    skip "needs cargo-deny" "the check of licences and advisories"
fi
