name: CI

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: true

env:
  # The `rust-version` of Cargo.toml.
  RUSTUP_TOOLCHAIN: "1.100"

jobs:
  readme:
    name: The README's commands, as an ordinary user
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - run: rustup toolchain install "$RUSTUP_TOOLCHAIN" --profile minimal
      - run: make benchmark
      - name: Allow user namespaces, which a local cell needs without root
        run: sudo sysctl kernel.apparmor_restrict_unprivileged_userns=0
      # With CI=true, the tests that need root would fail instead of being skipped.
      - run: CI=false make test

  all:
    name: Linters and all tests, as root
    runs-on: ubuntu-24.04
    timeout-minutes: 150
    # The tests install Debian's packages and boot Debian's kernel. They need privileges for cgroups and mounts.
    container:
      image: rust:1.100-bookworm
      # containerd cannot keep its overlay file systems on the container's own one, so /tmp is a volume.
      options: --init --privileged --cgroupns host --volume /tmp
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - name: Install the tools
        run: |
          git config --global --add safe.directory "$GITHUB_WORKSPACE"
          apt-get update
          apt-get install --yes --no-install-recommends python3-venv
          rustup toolchain install "$RUSTUP_TOOLCHAIN" --profile minimal --component clippy,rustfmt
          cargo install --locked cargo-nextest@0.9.143
      - run: make docs
      - run: CARGO_TARGET_DIR="$PWD/target" .ci/run
