#!/usr/bin/env bash
# Checks that everything that building needs is installed.
#
# usage: scripts/setup.sh             for most of the workspace
#        scripts/setup.sh optimizer   also for the optimizer's solver, which is written in C++
#        scripts/setup.sh master      also for the master's storage (RocksDB), also written in C++
#        scripts/setup.sh package     for all programs, and for packages of them
#        scripts/setup.sh wheel       also Python, for a wheel of the Python package
#        scripts/setup.sh lint        like optimizer, with rustfmt and clippy
#        scripts/setup.sh docs        also mdBook, in a cache
#        scripts/setup.sh test        like optimizer, with the programs that tests run, such as runc and Slurm,
#                                     and Kubernetes and a virtual machine with cgroup v2, in a
#                                     cache (scripts/guest.sh). It lists all this first, and on a terminal it
#                                     asks before it changes the system.
#        scripts/setup.sh test --list only prints that list
#
# As root on Debian or Ubuntu it installs what is missing, except Rust; elsewhere it installs
# nothing. The last line says what is installed (exit code 0), or what is missing and how to get it
# (exit code 1).
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

missing() {
    echo "set-up: $1" >&2
    exit 1
}

wanted=$(sed -n 's/^rust-version *= *"\([0-9.]*\)".*/\1/p' Cargo.toml | head -n 1)
[[ -n $wanted ]] || missing "Cargo.toml states no rust-version; it should, under [workspace.package]"

# Succeeds if version $1 is at least version $2, compared number by number.
at_least() {
    local -a have want
    local i
    IFS=. read -r -a have <<<"$1"
    IFS=. read -r -a want <<<"$2"
    for i in 0 1 2; do
        ((10#${have[i]:-0} > 10#${want[i]:-0})) && return 0
        ((10#${have[i]:-0} < 10#${want[i]:-0})) && return 1
    done
    return 0
}

# rustup's installer adds this folder to PATH in new shells only.
if ! command -v cargo >/dev/null; then
    if [[ -x ${HOME:-/nonexistent}/.cargo/bin/cargo ]]; then
        missing "cargo is in $HOME/.cargo/bin but not in PATH: run \`. \"\$HOME/.cargo/env\"\`, then try again"
    fi
    missing "cargo is missing: install Rust $wanted or newer with rustup, see https://rustup.rs"
fi
cargo --version >/dev/null 2>&1 || missing "cargo does not run: with rustup, \`rustup default stable\` installs a toolchain"
command -v rustc >/dev/null || missing "rustc is missing beside cargo: install Rust $wanted or newer with rustup, see https://rustup.rs"

version_line=$(rustc --version 2>/dev/null) || missing "rustc does not run: with rustup, \`rustup default stable\` installs a toolchain"
version=$(sed -n 's/^rustc \([0-9][0-9.]*\).*/\1/p' <<<"$version_line")
[[ -n $version ]] || missing "cannot read the version of rustc from: $version_line"
at_least "$version" "$wanted" || missing "Rust $version is too old, $wanted or newer is needed: \`rustup update stable\`, or see https://rustup.rs"

# Installs Debian packages; needs root.
install() {
    # Keep packages from starting services: tests start their own.
    local policy=/usr/sbin/policy-rc.d
    if [[ ! -e $policy ]]; then
        printf '#!/bin/sh\nexit 101\n' >"$policy" && chmod 755 "$policy"
        trap 'rm -f /usr/sbin/policy-rc.d' EXIT
    fi
    { apt-get update -qq && DEBIAN_FRONTEND=noninteractive DEBCONF_NOWARNINGS=yes apt-get install -y -qq --no-install-recommends "$@"; } \
        </dev/null >/dev/null
}
can_install() { [[ $(id -u) == 0 ]] && command -v apt-get >/dev/null; }

# Rust links with the C compiler. On Debian the compiler can be installed without the C library's
# headers.
has_c() { cc -E -x c - <<<'#include <stdio.h>' >/dev/null 2>&1; }
# CMake builds HiGHS, the optimizer's solver; RocksDB does without. Both need libclang for their
# bindings.
has_libclang() {
    [[ -n ${LIBCLANG_PATH:-} ]] || ldconfig -p 2>/dev/null | grep -q 'libclang\(-[0-9]*\)\?\.so' ||
        compgen -G '/usr/lib/llvm-*/lib/libclang*.so*' >/dev/null || [[ -d /Library/Developer/CommandLineTools ]]
}
# Sets `lacks` to the Debian packages that building needs and that are missing.
look() {
    lacks=()
    has_c || lacks+=(gcc libc6-dev)
    command -v make >/dev/null || lacks+=(make)
    # Cargo downloads over TLS.
    [[ ! -e /etc/debian_version || -e /etc/ssl/certs/ca-certificates.crt ]] || lacks+=(ca-certificates)
    [[ $1 =~ ^(optimizer|master|package|lint|test)$ ]] || return 0
    [[ $1 == master ]] || command -v cmake >/dev/null || lacks+=(cmake)
    command -v c++ >/dev/null || lacks+=(g++)
    has_libclang || lacks+=(libclang-dev)
    command -v clang >/dev/null || lacks+=(clang)
    [[ $1 != package || ! -e /etc/debian_version ]] || command -v dpkg-shlibdeps >/dev/null || lacks+=(dpkg-dev)
}
# Sets `tests_lack` to the Debian packages whose programs `make test-all` runs and that are missing.
look_for_test_programs() {
    local need
    tests_lack=()
    [[ -e /etc/debian_version ]] || return 0
    for need in ip:iproute2 nsenter:util-linux mount:mount ps:procps python3:python3 runc:runc crun:crun \
        containerd:containerd busybox:busybox-static nft:nftables faketime:faketime curl:curl ssh:openssh-client \
        slurmctld:slurmctld slurmd:slurmd sbatch:slurm-client munged:munge pdffonts:poppler-utils chromium:chromium \
        prometheus:prometheus openssl:openssl pdflatex:texlive-latex-recommended mpiexec.openmpi:openmpi-bin; do
        # Search the `PATH` that tasks have.
        PATH=/usr/sbin:/usr/bin:/sbin:/bin command -v "${need%%:*}" >/dev/null || tests_lack+=("${need##*:}")
    done
    compgen -G '/usr/lib/*/openmpi/include/mpi.h' >/dev/null || tests_lack+=(libopenmpi-dev)
}
cache=${XDG_CACHE_HOME:-${HOME:-}/.cache}/cell-manager
has_kube_scheduler() { [[ -n ${KUBE_SCHEDULER:-} || -x $cache/kube-scheduler-1.34 ]]; }
control_plane=$cache/kubernetes-1.34
has_control_plane() { [[ -x $control_plane/kubectl ]]; }
has_mdbook() { [[ -x $cache/bin/mdbook ]] || command -v mdbook >/dev/null; }

# Prints all that `make test-all` is about to install, and where.
list_for_tests() {
    local packages
    packages=$(echo "${lacks[*]:-} ${tests_lack[*]:-}" | xargs)
    echo "set-up: the full test suite installs the following."
    if [[ -n $packages ]] && can_install; then
        echo "  On this system, with apt-get and with their dependencies: $packages"
        echo "    No service is started now, but Debian enables the services of these packages for the next boot."
    elif [[ -n $packages ]]; then
        echo "  Nothing on this system, because that needs root and apt-get. Missing: $packages"
    fi
    echo "  In $cache:"
    echo "    a virtual environment with the Python packages of python/constraints.txt, from PyPI"
    scripts/guest.sh --ready </dev/null || echo "    QEMU and a Linux kernel, unpacked from Debian's packages"
    if command -v micromamba >/dev/null; then
        has_kube_scheduler || echo "    kube-scheduler 1.34, from conda-forge"
        has_control_plane || echo "    etcd, kubectl and the rest of a Kubernetes 1.34 control plane, from conda-forge"
        has_mdbook || echo "    mdBook 0.5, from conda-forge"
    fi
}

look "${1:-}"
tests_lack=()
if [[ ${1:-} == test ]]; then
    look_for_test_programs
    list_for_tests
    [[ ${2:-} != --list ]] || exit 0
    if ((${#lacks[@]} + ${#tests_lack[@]} > 0)) && can_install && [[ -t 0 && ${CI:-false} != true ]]; then
        read -r -p "Install these? [y/N] " answer || true
        [[ $answer == [yY]* ]] || missing "nothing was installed; \`make test\` needs none of these"
    fi
fi
if ((${#lacks[@]} > 0)) && can_install; then
    echo "set-up: installing ${lacks[*]}"
    install "${lacks[@]}" || missing "apt-get could not install ${lacks[*]}"
    look "${1:-}"
fi
((${#lacks[@]} == 0)) || missing "building needs ${lacks[*]}: on Debian or Ubuntu \`sudo apt-get install ${lacks[*]}\`, on Fedora \`sudo dnf install make cmake gcc-c++ clang clang-devel\`, on macOS \`xcode-select --install\` and \`brew install cmake llvm\`"

# Missing packages are no error here: the tests that need them are skipped with a message.
if ((${#tests_lack[@]} > 0)) && can_install; then
    echo "set-up: installing ${tests_lack[*]} for tests"
    install "${tests_lack[@]}" && tests_lack=()
fi
((${#tests_lack[@]} == 0)) ||
    echo "set-up: skipping the tests that need ${tests_lack[*]}: to run them, \`sudo apt-get install ${tests_lack[*]}\`" >&2
if [[ ${1:-} == test ]]; then
    scripts/guest.sh --fetch </dev/null ||
        echo "set-up: skipping the tests under cgroup v2: no virtual machine (scripts/guest.sh)" >&2
fi

# Keeps the program $2 of conda-forge's package $1 as $3, and so on for further pairs: a whole package may take a gigabyte.
install_from_conda_forge() (
    command -v micromamba >/dev/null && mkdir -p "$(dirname "$3")" && work=$(mktemp -d "$3.XXXXXX") || exit
    trap 'rm -rf "$work"' EXIT
    CONDA_PKGS_DIRS=$work/packages micromamba create --quiet --yes --no-deps --prefix "$work/env" --override-channels \
        --channel conda-forge "$1" </dev/null >/dev/null || exit
    while (($# >= 3)); do
        mv "$work/env/bin/$2" "$3" || exit
        shift 2
    done
)
if [[ ${1:-} == test ]] && ! has_kube_scheduler; then
    install_from_conda_forge kubernetes-server=1.34 kube-scheduler "$cache/kube-scheduler-1.34" ||
        echo "set-up: skipping the tests of the real kube-scheduler: install micromamba, or name one in KUBE_SCHEDULER" >&2
fi
if [[ ${1:-} == test ]] && ! has_control_plane; then
    # kubectl comes last, so that it stands for all.
    install_from_conda_forge kubernetes-server=1.34 kube-apiserver "$control_plane/kube-apiserver" \
        kube-controller-manager "$control_plane/kube-controller-manager" kube-scheduler "$control_plane/kube-scheduler" &&
        install_from_conda_forge etcd etcd "$control_plane/etcd" &&
        install_from_conda_forge kubernetes-client=1.34 kubectl "$control_plane/kubectl" ||
        echo "set-up: skipping the tests on a Kubernetes control plane: install micromamba" >&2
fi
if [[ ${1:-} =~ ^(docs|test)$ ]] && ! has_mdbook && ! install_from_conda_forge mdbook=0.5 mdbook "$cache/bin/mdbook"; then
    if [[ $1 == docs ]]; then
        cargo install --locked --root "$cache" mdbook@0.5.2 || missing "cargo could not install mdBook"
    else
        echo "set-up: skipping the test of the book: \`make docs\` installs mdBook" >&2
    fi
fi

has_python() { python3 -c 'import sys, venv, ensurepip; sys.exit(sys.version_info < (3, 11))' 2>/dev/null; }
if [[ ${1:-} == wheel ]] && ! has_python; then
    if can_install; then
        echo "set-up: installing python3-venv"
        install python3-venv || missing "apt-get could not install python3-venv"
    fi
    has_python || missing "a wheel needs Python 3.11 or newer as \`python3\`, with venv: on Debian or Ubuntu \`sudo apt-get install python3-venv\`"
fi

if [[ ${1:-} == lint ]]; then
    cargo fmt --version >/dev/null 2>&1 || missing "rustfmt is missing: \`rustup component add rustfmt\`"
    cargo clippy --version >/dev/null 2>&1 || missing "clippy is missing: \`rustup component add clippy\`"
fi

runner="cargo test"
if cargo nextest --version >/dev/null 2>&1; then runner="cargo nextest"; fi
echo "set-up: Rust $version (at least $wanted), tests run with $runner"
