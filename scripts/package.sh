#!/usr/bin/env bash
# Makes a Debian package and a .tar.gz of all programs, with man pages, shell completions, systemd
# units, examples and licences. Prints the sizes.
#
# usage: scripts/package.sh OUT [PROGRAMS]   PROGRAMS is a folder with all programs; without it they
#                                            are built for release
#
# The same programs and the same commit give the same bytes. Without Debian's tools only the .tar.gz
# is made.
set -euo pipefail
out=$(realpath -m "$1")
built=$(realpath -m "${2:-${CARGO_TARGET_DIR:-target}/release}")
cd "$(dirname "${BASH_SOURCE[0]}")/.."
umask 022
export LC_ALL=C

programs=(borgcfg borgmaster borglet borglet-init fauxmaster experiments optimizer loadgen)
# The laboratory is one file with three names: `optimizer` contains the others, and runs the one by whose name it is called.
binaries=(borgcfg borgmaster borglet borglet-init optimizer loadgen)
mkdir -p "$out"
if [[ -z ${2:-} ]]; then
    cargo build --release --locked --features sqlite "${binaries[@]/#/--package=}"
    scripts/static-init.sh
fi
version=$(sed -n 's/^version *= *"\(.*\)"/\1/p' Cargo.toml | head -n 1)
# Time stamp of all files in the packages.
SOURCE_DATE_EPOCH=${SOURCE_DATE_EPOCH:-$(git log -1 --format=%ct 2>/dev/null || stat -c %Y Cargo.toml)}
export SOURCE_DATE_EPOCH
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

# The tree of the .tar.gz fits into /usr/local, or stays where it is unpacked.
name=cell-manager-$version-$(uname -m)
tree=$work/$name
docs=$tree/share/doc/cell-manager
install -D --strip --target-directory="$tree/bin" "${binaries[@]/#/$built/}"
# Hard links, because a program finds its own name and path through the file that it was started from.
ln "$tree/bin/optimizer" "$tree/bin/fauxmaster"
ln "$tree/bin/optimizer" "$tree/bin/experiments"
for program in "${programs[@]}"; do
    # borglet-init is started by borglet alone; its page is borglet's.
    [[ $program == borglet-init ]] || "$tree/bin/$program" --write-docs "$tree/share"
done
gzip -9n "$tree"/share/man/man1/*.1
ln -s borglet.1.gz "$tree/share/man/man1/borglet-init.1.gz"
install -Dm644 -t "$tree/lib/systemd/system" deploy/borgmaster.service deploy/borglet.service
install -Dm644 deploy/borglet-user.service "$tree/lib/systemd/user/borglet.service"
install -Dm644 -t "$tree/etc/cell-manager" deploy/cell.toml deploy/replica.env deploy/borglet.env
mkdir -p "$docs"
cp -r examples "$docs"
install -m644 -t "$docs" deploy/borglet-init.apparmor
cp -r deploy/prometheus deploy/grafana deploy/kubernetes "$docs"
scripts/licences.sh "${programs[@]}" >"$docs/copyright"
gzip -9nc "$(rustc --print sysroot)/share/doc/rust/COPYRIGHT-library.html" >"$docs/rust-library.html.gz"
tar -C "$work" --sort=name --mtime="@$SOURCE_DATE_EPOCH" --owner=0 --group=0 --numeric-owner -c "$name" |
    gzip -n >"$out/$name.tar.gz"
made=("$name.tar.gz")
sizes=$(cd "$tree/bin" && du --apparent-size -BK "${binaries[@]}")

if command -v dpkg-deb >/dev/null && command -v dpkg-shlibdeps >/dev/null; then
    package=$work/package
    mkdir -p "$package/DEBIAN" "$work/debian"
    mv "$tree/etc" "$package"
    mv "$tree" "$package/usr"
    mv "$package"/usr/share/zsh/{site-functions,vendor-completions}
    (cd "$package" && find etc -type f -printf '/%p\n' | sort >DEBIAN/conffiles)
    (cd "$package" && find usr -type f -print0 | sort -z | xargs -0 md5sum >DEBIAN/md5sums)
    install -t "$package/DEBIAN" deploy/debian/*
    # dpkg-shlibdeps reads the libraries that programs link to, and wants a source package around it.
    echo 'Source: cell-manager' >"$work/debian/control"
    depends=$(cd "$work" && dpkg-shlibdeps --warnings=0 -O "${programs[@]/#/package/usr/bin/}")
    architecture=$(dpkg --print-architecture)
    cat >"$package/DEBIAN/control" <<END
Package: cell-manager
Version: ${version/-/\~}
Architecture: $architecture
Maintainer: The maintainers of cell-manager <root@localhost>
Installed-Size: $(find "$package" -type f -printf '%s %i\n' | awk '!seen[$2]++ { k += int(($1 + 1023) / 1024) } END { print k }')
Depends: ${depends#shlibs:Depends=}
Suggests: runc | crun, containerd
Section: admin
Priority: optional
Description: Borg-style cell manager and its laboratory
 A replicated master (borgmaster) places prioritised jobs on machines, whose
 agents (borglet) keep them running; borgcfg is for users and operators.
 fauxmaster, experiments and optimizer run the same scheduler on traces of real
 cells, to compare placement policies.
END
    made+=("cell-manager_${version/-/\~}_$architecture.deb")
    dpkg-deb --build --root-owner-group "$package" "$out/${made[1]}" >/dev/null
else
    echo "skipped: the Debian package (dpkg-deb or dpkg-shlibdeps is missing: both are in Debian's dpkg-dev)"
fi

echo "$sizes"
cd "$out"
du --apparent-size -BK "${made[@]/#/$out/}"
