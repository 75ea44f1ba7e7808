# Sourced by the scripts that build tests: the options of cargo for each of the two test builds.
#
# Both builds give every dependency the same features, so the full build reuses the quick one. It compiles only the
# program `borgmaster` and its tests again, to add RocksDB. scripts/check-features.sh checks that.

# `benches` has no tests, but asks for features with which most of the workspace would be compiled once more.
full_build=(--workspace --exclude benches --exclude fauxmaster-python)

# The packages that only `make test-all` tests.
full_only_packages=(
    # These contain C++.
    borgmaster-store optimizer
    # The quick tests use most of these as libraries. Their own tests would compile each of them once more.
    borgmaster-web callers cell client compose jobfile monitoring optimizer-search own-policy proto
)

# Of the default features, this turns off only the master's `rocksdb`.
quick_build=("${full_build[@]}" "${full_only_packages[@]/#/--exclude=}" --no-default-features --features experiments/default)
