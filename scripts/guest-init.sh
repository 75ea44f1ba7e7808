#!/bin/sh
# First process of the virtual machine that scripts/guest.sh starts. It runs twice. In the initramfs
# it mounts the host's files read-only, with a layer in memory for changes, and switches to them.
# There it runs the command, prints its exit code, and powers the machine off.
set -e

if [ "$1" != run ]; then
    /bin/busybox --install -s /bin
    PATH=/bin
    for module in /modules/*; do
        insmod "$module"
    done
    mkdir /host /above /new
    mount -t 9p -o trans=virtio,version=9p2000.L,msize=512000,cache=loose,ro host /host
    mount -t tmpfs above /above
    mkdir /above/upper /above/work
    mount -t overlay -o lowerdir=/host,upperdir=/above/upper,workdir=/above/work files /new
    mount -t proc proc /new/proc
    mount -t sysfs sysfs /new/sys
    mount -t cgroup2 cgroup2 /new/sys/fs/cgroup
    mount -t devtmpfs devtmpfs /new/dev
    mkdir /new/dev/pts /new/dev/shm
    # On a real machine, udev makes these links.
    ln -s /proc/self/fd /new/dev/fd
    ln -s fd/0 /new/dev/stdin
    ln -s fd/1 /new/dev/stdout
    ln -s fd/2 /new/dev/stderr
    mount -t devpts devpts /new/dev/pts
    mount -t tmpfs shm /new/dev/shm
    mount -t tmpfs run /new/run
    ip link set lo up
    hostname guest
    cp /init /new/run/guest-init
    cp /command /new/run/guest-command
    exec switch_root /new /run/guest-init run
fi

# Keep the console from adding carriage returns: its output is saved as a file.
stty -onlcr
echo "guest: runs"
# Temporary files get a file system of their own, because tests mount overlays on them, and the root
# is an overlay already.
mkdir -m 1777 /run/tmp
export CI=true IN_GUEST=true HOME=/root TMPDIR=/run/tmp
export PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin
ulimit -n 20000
set --
while IFS= read -r word; do
    set -- "$@" "$word"
done </run/guest-command
# The pipe keeps programs from writing colours, as they do to a terminal.
{ code=0; env "$@" 2>&1 </dev/null || code=$?; echo "guest: exit code $code"; } | cat
# Changing the terminal's settings waits until all output is written.
stty onlcr
echo o >/proc/sysrq-trigger
while :; do :; done
