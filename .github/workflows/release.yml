# Builds the wheel, the archive and the Debian package of a tag such as v1.2.3, and attaches them to the tag's release.
# A new release is a draft, which a maintainer publishes.
name: Release

on:
  push:
    tags: ["v*"]

permissions:
  contents: read

env:
  # The `rust-version` of Cargo.toml.
  RUSTUP_TOOLCHAIN: "1.100"

jobs:
  version:
    name: The tag is the version
    runs-on: ubuntu-24.04
    timeout-minutes: 5
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - run: |
          version=$(sed -n 's/^version *= *"\(.*\)"/\1/p' Cargo.toml | head -n 1)
          if [[ $GITHUB_REF_NAME != "v$version" ]]; then
            echo "::error::The tag is $GITHUB_REF_NAME, but Cargo.toml has the version $version."
            exit 1
          elif [[ $version == *-dev ]]; then
            echo "::error::$version is a development version. Remove -dev in Cargo.toml."
            exit 1
          fi

  wheel:
    name: The wheel
    needs: version
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - run: rustup toolchain install "$RUSTUP_TOOLCHAIN" --profile minimal
      - run: make wheel
      - name: Try the wheel in an empty folder
        run: scripts/test-wheel.sh out/wheel/*.whl
      - name: Try the wheel on an older system without Rust, with the oldest Python that it supports
        run: |
          docker run --rm --volume "$PWD:/source:ro" --workdir /source python:3.11-slim-bullseye \
            scripts/test-wheel.sh out/wheel/*.whl
      - uses: actions/upload-artifact@v6
        with:
          name: wheel
          path: out/wheel
          if-no-files-found: error

  packages:
    name: The archive and the Debian package
    needs: version
    runs-on: ubuntu-24.04
    timeout-minutes: 240
    # The programs need the glibc of the system that builds them, so this is the oldest system that docs/install.md names.
    container: rust:1.100-bookworm
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - name: Install the tools
        run: |
          git config --global --add safe.directory "$GITHUB_WORKSPACE"
          rustup toolchain install "$RUSTUP_TOOLCHAIN" --profile minimal
      - run: make package
      - name: Try both packages in an empty folder
        run: |
          cd "$(mktemp -d)"
          tar -xzf "$GITHUB_WORKSPACE"/out/package/*.tar.gz --strip-components=1
          bin/fauxmaster pack --trace part:100:google-2011-t0
          apt-get install --yes --no-install-recommends "$GITHUB_WORKSPACE"/out/package/*.deb
          fauxmaster pack --trace part:100:google-2011-t0
      - uses: actions/upload-artifact@v6
        with:
          name: packages
          path: out/package
          if-no-files-found: error

  # Only this job may write to the repository, so it runs no code of the project or its dependencies.
  attach:
    name: Attach the files to the release
    needs: [wheel, packages]
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@v7
        with:
          merge-multiple: true
      - env:
          GH_TOKEN: ${{ github.token }}
          GH_REPO: ${{ github.repository }}
        run: |
          files=(*.whl *.tar.gz *.deb)
          sha256sum "${files[@]}" >SHA256SUMS
          gh release view "$GITHUB_REF_NAME" >/dev/null ||
            gh release create "$GITHUB_REF_NAME" --draft --verify-tag --title "${GITHUB_REF_NAME#v}" --notes "See CHANGELOG.md."
          gh release upload "$GITHUB_REF_NAME" "${files[@]}" SHA256SUMS
