#!/usr/bin/env bash
# Builds borglet-init without shared libraries: it is started for each task, and loading these takes half of
# its start. Where the C library has no static version, they stay.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

if echo 'int main(void) { return 0; }' | cc -static -x c -o /dev/null - 2>/dev/null; then
    cargo rustc --release --locked -p borglet-init --bin borglet-init -- -C target-feature=+crt-static
else
    cargo build --release --locked -p borglet-init
fi
