#!/usr/bin/env bash
# Runs a program in a virtual machine (QEMU) whose kernel has control groups of version 2 only. The
# borglet's tests need it on machines with version 1. The processor is emulated, so programs run
# several times as slow.
#
# usage: scripts/guest.sh --fetch             downloads what is missing: Debian's kernel, and QEMU
#                                             if none is installed
#        scripts/guest.sh --ready             succeeds if everything is there
#        scripts/guest.sh PROGRAM [WORD...]   runs the program in the virtual machine as root, with
#                                             these arguments
#
# The program sees this machine's files, as far as the caller may read them; what it writes stays in
# the virtual machine's memory. It has no network. Its variables CI and IN_GUEST are `true`. This
# script prints the program's output and exits with its code, or with 124 if everything together
# takes longer than GUEST_SECONDS (1200), or with 125 if the virtual machine fails.
#
# Downloads are unpacked into a cache and not installed: Debian's QEMU conflicts with other
# packages, and the machine itself would boot an installed kernel.
set -euo pipefail

cache=${XDG_CACHE_HOME:-${HOME:-/tmp}/.cache}/cell-manager/guest
# Kernel modules, in the order in which they have to be loaded.
modules=(virtio_ring virtio virtio_pci_legacy_dev virtio_pci_modern_dev virtio_pci
    netfs fscache 9pnet 9p 9pnet_virtio overlay veth)

fail() {
    echo "guest: $1" >&2
    exit 125
}

# Sets `qemu` to the command that starts QEMU; fails if there is none.
find_qemu() {
    local files=$cache/qemu libraries=lib/x86_64-linux-gnu
    local usr=$files/usr
    qemu=(qemu-system-x86_64)
    # Debian 12 installs libraries in both places.
    command -v "${qemu[0]}" >/dev/null ||
        qemu=(env "LD_LIBRARY_PATH=$usr/$libraries:$files/$libraries" "$usr/bin/qemu-system-x86_64"
            -L "$usr/share/seabios" -L "$usr/share/qemu")
    "${qemu[@]}" --version >/dev/null 2>&1
}

has_kernel() { [[ -e $cache/kernel/vmlinuz && -e $cache/kernel/busybox ]]; }

is_ready() { find_qemu && has_kernel; }

# Downloads packages and unpacks them into a folder. The arguments: folder, packages, and options of
# tar that choose the files.
unpack() {
    local to=$1 package
    local -a packages
    read -r -a packages <<<"$2"
    shift 2
    ((${#packages[@]} > 0)) || fail "apt-get does not know what to fetch"
    mkdir "$to"
    (cd "$to" && apt-get -qq -o APT::Sandbox::User=root download "${packages[@]}" >/dev/null) ||
        fail "apt-get could not download ${packages[*]}"
    for package in "$to"/*.deb; do
        dpkg-deb --fsys-tarfile "$package" | tar -x -C "$to" "$@" || fail "$package could not be unpacked"
        rm "$package"
    done
}

fetch_qemu() {
    # Includes all dependencies that are not installed.
    unpack "$work/qemu" "$(apt-get -s --no-install-recommends install qemu-system-x86 |
        awk '$1 == "Inst" && $3 !~ /^\[/ { printf "%s ", $2 }')"
    rm -rf "$cache/qemu"
    mv "$work/qemu" "$cache"
    find_qemu || fail "QEMU does not run: $("${qemu[@]}" --version 2>&1 | tail -n 1)"
}

# Fetches the standard kernel, because Debian's cloud kernel cannot share files over 9p, and busybox
# for the first process.
fetch_kernel() {
    local name file number=10 in="./lib/modules/*/kernel"
    unpack "$work/unpacked" "$(apt-cache depends linux-image-amd64 | awk '$1 == "Depends:" { printf "%s ", $2 }')" \
        --wildcards './boot/vmlinuz-*' "$in/fs/*" "$in/net/9p/*" "$in/drivers/virtio/*" "$in/drivers/net/veth.*"
    mkdir "$work/kernel"
    mv "$work"/unpacked/boot/vmlinuz-* "$work/kernel/vmlinuz"
    for name in "${modules[@]}"; do
        file=$(find "$work/unpacked/lib" -name "$name.ko*" -print -quit)
        # A module without a file is built into the kernel.
        [[ -z $file ]] || mv "$file" "$work/kernel/$((number += 1))-${file##*/}"
    done
    unpack "$work/busybox" busybox-static --wildcards '*/bin/busybox'
    find "$work/busybox" -name busybox -type f -exec mv {} "$work/kernel" \;
    # Later versions of Debian compress the modules.
    find "$work/kernel" -name '*.xz' -exec "$work/kernel/busybox" unxz {} +
    rm -rf "$cache/kernel"
    mv "$work/kernel" "$cache"
}

fetch() {
    is_ready && return
    command -v apt-get >/dev/null || fail "downloading needs apt-get, which is missing"
    [[ $(id -u) != 0 ]] || apt-get -qq update >/dev/null || true
    mkdir -p "$cache"
    find_qemu || fetch_qemu
    has_kernel || fetch_kernel
}

# Starts QEMU so that it ends with this script, however that ends. Fails if the kernel has not
# started its first process within three minutes; five seconds is usual.
start() {
    local second
    rm -f "$work/output"
    setpriv --pdeathsig TERM timeout --foreground --kill-after 5 "${GUEST_SECONDS:-1200}" "${qemu[@]}" \
        -machine pc -accel tcg,thread=multi -cpu max -smp 2 -m 3G -nodefaults -no-user-config -display none -no-reboot \
        -kernel "$cache/kernel/vmlinuz" -initrd "$work/initramfs" \
        -append "console=ttyS0 quiet loglevel=1 panic=-1 mitigations=off tsc=reliable clocksource=tsc" \
        -fsdev local,id=host,path=/,security_model=none,readonly=on,multidevs=remap \
        -device virtio-9p-pci,fsdev=host,mount_tag=host \
        -chardev "stdio,id=serial,signal=off,logfile=$work/output" -serial chardev:serial </dev/null &
    pid=$!
    for ((second = 0; second < 180; second++)); do
        sleep 1
        ! has_started || return 0
        kill -0 "$pid" 2>/dev/null || break
    done
    # The guest may have started, and even ended, since the last look.
    ! has_started || return 0
    kill "$pid" 2>/dev/null || true
    wait "$pid" || [[ $? != 124 ]] || exit 124
    pid=
    return 1
}

has_started() { grep -q '^guest: runs' "$work/output" 2>/dev/null; }

# Waits for QEMU to end. Fails, and ends it, if the kernel reports a soft lockup of 100 seconds or
# more: shorter ones may only mean that this machine is busy.
survives() {
    while kill -0 "$pid" 2>/dev/null; do
        if grep -qE 'soft lockup - CPU#[0-9]+ stuck for [0-9]{3,}s' "$work/output"; then
            echo "guest: the kernel has locked up" >&2
            kill "$pid" 2>/dev/null || true
            wait "$pid" || true
            pid=
            return 1
        fi
        sleep 1
    done
}

attempt() { start && survives; }

run() {
    local code root=$work/root
    is_ready || fail "QEMU or its kernel is missing: run scripts/guest.sh --fetch"
    mkdir -p "$root"/{bin,modules}
    cp "$cache/kernel/busybox" "$root/bin"
    ln -s busybox "$root/bin/sh"
    cp "$cache"/kernel/*.ko "$root/modules"
    cp "${BASH_SOURCE[0]%/*}/guest-init.sh" "$root/init"
    printf '%s\n' ${SHOW_LOGS+"SHOW_LOGS=$SHOW_LOGS"} "$(realpath "$1")" "${@:2}" >"$root/command"
    (cd "$root" && find . | "$cache/kernel/busybox" cpio -o -H newc 2>/dev/null) >"$work/initramfs"

    # On a busy machine the emulated timers are late, and the kernel sometimes hangs while it tests
    # them. Rarely, both emulated processors lock up in the kernel later. Neither is the program's
    # fault: try again.
    attempt || attempt || attempt || fail "the kernel did not start, or locked up, in three attempts"
    wait "$pid" && code=0 || code=$?
    pid=
    [[ $code != 124 && $code != 137 ]] || exit 124
    code=$(sed -n 's/^guest: exit code \([0-9]*\)\r*$/\1/p' "$work/output" | tail -n 1)
    [[ -n $code ]] || fail "the virtual machine ended before its program"
    exit "$code"
}

work=$(mktemp -d)
pid=
trap '[[ -z $pid ]] || kill "$pid" 2>/dev/null || true; wait; rm -rf "$work"' EXIT
trap 'exit 130' INT
trap 'exit 143' TERM HUP

case ${1:-} in
--fetch) fetch ;;
--ready) is_ready ;;
-* | "") fail "usage: scripts/guest.sh --fetch | --ready | PROGRAM [WORD...]" ;;
*) run "$@" ;;
esac
