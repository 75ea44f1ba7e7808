#!/usr/bin/env bash
# Makes a fully optimised wheel of the Python package, with the licences of all that it contains. Prints its size.
#
# usage: scripts/wheel.sh OUT   the new wheel replaces earlier wheels of the package in the folder OUT
#
# The wheel works with CPython 3.11 or later on any Linux with this machine's architecture and glibc 2.17 or later.
# For that, Zig links it against glibc 2.17 instead of this machine's version, and maturin checks the result.
# The tools come from PyPI, and are kept in a virtual environment in the cache.
set -euo pipefail
out=$(realpath -m "$1")
# A folder of its own, because the linker and the flags differ from those of all other builds.
target=$(realpath -m "${CARGO_TARGET_DIR:-$(dirname "${BASH_SOURCE[0]}")/../target}/wheel")
cd "$(dirname "${BASH_SOURCE[0]}")/.."
umask 022

tools=${XDG_CACHE_HOME:-$HOME/.cache}/cell-manager/wheel-tools
"$tools/bin/python" -m pip --version >/dev/null 2>&1 || python3 -m venv --clear "$tools"
export PATH=$tools/bin:$PATH
python -m pip --disable-pip-version-check --quiet install --constraint python/constraints.txt \
    maturin wheel==0.48.0 ziglang==0.17.1

# Time stamp of all files in the wheel.
SOURCE_DATE_EPOCH=${SOURCE_DATE_EPOCH:-$(git log -1 --format=%ct 2>/dev/null || stat -c %Y Cargo.toml)}
export SOURCE_DATE_EPOCH
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

# The licences come first, so that a missing text does not waste a build.
mkdir "$work/licenses"
cp LICENSE "$work/licenses"
scripts/licences.sh fauxmaster-python >"$work/licenses/copyright"
gzip -9nc "$(rustc --print sysroot)/share/doc/rust/COPYRIGHT-library.html" >"$work/licenses/rust-library.html.gz"

# Panics in Rust and assertions in C name their source files, and should not show this machine's folders. These flags also
# replace the user's own, which could tie the wheel to this machine's processor.
cargo_home=${CARGO_HOME:-$HOME/.cargo}
export CARGO_ENCODED_RUSTFLAGS=--remap-path-prefix=$cargo_home=cargo$'\x1f'--remap-path-prefix=$target=target
export CFLAGS=-ffile-prefix-map=${cargo_home@Q}=cargo CC_SHELL_ESCAPED_FLAGS=1
(cd python && maturin build --release --features sqlite --strip --zig --compatibility manylinux2014 --auditwheel check \
    --target-dir "$target" --out "$work/built")

# maturin takes licences only from python/, so they are added afterwards.
python -m wheel unpack --dest "$work/unpacked" "$work"/built/*.whl >/dev/null
metadata=$(echo "$work"/unpacked/*/*.dist-info)
mv "$work/licenses" "$metadata"
for file in "$metadata"/licenses/*; do
    sed -i "0,/^Requires-Python:/s//License-File: ${file##*/}\n&/" "$metadata/METADATA"
done
python -m wheel pack --dest-dir "$work" "$work"/unpacked/* >/dev/null

mkdir -p "$out"
rm -f "$out"/fauxmaster-*.whl
mv "$work"/*.whl "$out"
du --apparent-size -BK "$out"/fauxmaster-*.whl
