#!/usr/bin/env bash
# SPDX-License-Identifier: Apache-2.0
# Cross-builds kedge-witness and kedge-client for arm64 and this machine's Debian release, and prints their paths.
#
# usage: deploy/package-arm64.sh [DIR]      DIR is build/arm64 by default
#
# Needs root and mmdebstrap. The compiler and the arm64 libraries go into DIR/tree, which later runs reuse.
set -euo pipefail

die() {
	echo "package-arm64: $*" >&2
	exit 1
}
if [[ "${1:-}" == -* ]]; then
	sed -n '3,7s/^# \{0,1\}//p' "$0"
	[ "$1" = --help ] || [ "$1" = -h ] || exit 2
	exit 0
fi
[ "$(id -u)" -eq 0 ] || die "must run as root, because it builds in a chroot"
command -v mmdebstrap >/dev/null || die "mmdebstrap is missing; run deploy/install-deps.sh machines"
source_dir=$(cd "$(dirname "$0")/.." && pwd)
dir=$(realpath -m "${1:-$source_dir/build/arm64}")
tree=$dir/tree
release=$(sed -n 's/^VERSION_CODENAME=//p' /etc/os-release)

logged() { # COMMAND...
	"$@" >>"$dir/log" 2>&1 && return
	tail -n 40 "$dir/log" >&2
	die "the build failed (full log: $dir/log)"
}

# shellcheck disable=SC2016 # APT's own variables
sources() {
	apt-get indextargets --format '$(ORIGIN):deb $(REPO_URI) $(CODENAME) main' 'Identifier: Packages' |
		sed -n 's/^Debian\( Backports\)\?://p' | sort -u
}

make_tree() {
	rm -rf --one-file-system "$tree.new"
	sources | logged unshare --mount mmdebstrap --variant=apt --architectures=amd64,arm64 --skip=check/qemu \
		--include=qemu-user "$release" "$tree.new" -
	printf 'Package: libraft*:any libvirt*:any\nPin: release n=bookworm-backports\nPin-Priority: 500\n' \
		>"$tree.new/etc/apt/preferences.d/kedge"
	mv "$tree.new" "$tree"
}

inside() { # COMMAND...
	logged unshare --pid --fork --kill-child --root="$tree" env -u CMAKE_C_COMPILER_LAUNCHER -u TMPDIR \
		LC_ALL=C.UTF-8 DEBIAN_FRONTEND=noninteractive "$@"
}

mkdir -p "$dir"
: >"$dir/log"
[ -d "$tree" ] || make_tree
rm -rf "$tree/kedge" "$tree/packages" "$dir"/*.deb
mkdir "$tree/kedge"
tar -c -C "$source_dir" --anchored --exclude=./build --exclude=./.git --exclude=".${dir#"$source_dir"}" . | tar -x -C "$tree/kedge"
inside apt-get update
inside apt-get install -y --no-install-recommends gcc-aarch64-linux-gnu libc6-dev:arm64
inside apt-get build-dep -y --no-install-recommends -a arm64 /kedge
inside DEB_HOST_ARCH=arm64 /kedge/deploy/package.sh --out /packages --build-dir /build
cp "$tree"/packages/*.deb "$dir"
printf '%s\n' "$dir"/*.deb
