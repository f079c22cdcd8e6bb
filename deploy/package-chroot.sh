#!/usr/bin/env bash
# SPDX-License-Identifier: Apache-2.0
# Builds the Debian packages for another Debian release or for arm64, in a chroot, and prints their paths.
#
# usage: deploy/package-chroot.sh [--debian CODENAME] [--arch amd64|arm64] [DIR]
#
#   --debian CODENAME  bookworm or trixie; by default this machine's release
#   --arch arm64       cross-build kedge-witness and kedge-client
#   DIR                receives the packages and the list of their build dependencies; build/CODENAME-ARCH by default
#
# Needs root and mmdebstrap. The compiler, the libraries and the objects stay in DIR/tree, which later runs reuse.
set -euo pipefail

die() {
	echo "package-chroot: $*" >&2
	exit 1
}

source_dir=$(cd "$(dirname "$0")/.." && pwd)
own=$(sed -n 's/^VERSION_CODENAME=//p' /etc/os-release)
debian=$own arch=amd64 dir=''
while [ $# -gt 0 ]; do
	case "$1" in
	--debian | --arch)
		[ $# -gt 1 ] || die "$1 needs a value (see --help)"
		printf -v "${1#--}" %s "$2"
		shift
		;;
	-h | --help) exec sed -n '3,11s/^# \{0,1\}//p' "$0" ;;
	-*)
		echo "package-chroot: unknown option '$1' (see --help)" >&2
		exit 2
		;;
	*) dir=$1 ;;
	esac
	shift
done
[[ $debian =~ ^(bookworm|trixie|forky)$ ]] || die "unknown Debian release '$debian': use bookworm or trixie"
[[ $arch =~ ^(amd64|arm64)$ ]] || die "unknown architecture '$arch': use amd64 or arm64"
[ "$(id -u)" -eq 0 ] || die "must run as root, because it builds in a chroot"
command -v mmdebstrap >/dev/null || die "mmdebstrap is missing; run deploy/install-deps.sh machines"
dir=$(realpath -m "${dir:-$source_dir/build/$debian-$arch}")
tree=$dir/tree

logged() { # COMMAND...
	"$@" >>"$dir/log" 2>&1 && return
	tail -n 40 "$dir/log" >&2
	die "the build failed (full log: $dir/log)"
}

# Prints this machine's Debian mirrors, for the chosen release.
sources() {
	# shellcheck disable=SC2016 # APT's own variables
	apt-get indextargets --format '$(ORIGIN) $(CODENAME) $(REPO_URI)' 'Identifier: Packages' |
		sed -nE "s/^Debian $own(-updates|-security)? (\S+)\$/deb \2 $debian\1 main/p" | sort -u |
		sed -E 'p; s/ bookworm main$/ bookworm-backports main/' | uniq
}

make_tree() {
	local cross=()
	[ "$arch" = amd64 ] || cross=("--architectures=amd64,arm64" --skip=check/qemu --include=qemu-user)
	[ -n "$(sources)" ] || die "APT has no mirror of Debian: add one, and run apt-get update"
	rm -rf --one-file-system "$tree.new"
	sources | logged unshare --mount mmdebstrap --variant=apt "${cross[@]}" "$debian" "$tree.new" -
	printf 'Package: libraft*:any libvirt*:any python3-virt-firmware\nPin: release n=bookworm-backports\nPin-Priority: 500\n' \
		>"$tree.new/etc/apt/preferences.d/kedge"
	mv "$tree.new" "$tree"
}

# Copies the files that Git knows or would take; without Git, all but what was built.
copy_sources() {
	rm -rf "$tree/kedge"
	mkdir "$tree/kedge"
	cd "$source_dir"
	{ git ls-files -co --exclude-standard -z 2>/dev/null || find . -path ./build -prune -o -type f -print0; } |
		tar -c --null --ignore-failed-read --warning=no-failed-read -T - | tar -x -C "$tree/kedge"
}

inside() { # COMMAND...
	logged unshare --pid --fork --kill-child --root="$tree" env -u CMAKE_C_COMPILER_LAUNCHER -u TMPDIR \
		PATH=/usr/sbin:/usr/bin LC_ALL=C.UTF-8 DEBIAN_FRONTEND=noninteractive "$@"
}

mkdir -p "$dir"
: >"$dir/log"
[ ! -t 2 ] || echo "package-chroot: building for $debian, which takes several minutes (log: $dir/log)" >&2
[ -d "$tree" ] || make_tree
rm -rf "$tree/packages" "$dir"/*.{deb,buildinfo}
copy_sources
inside apt-get update
inside apt-get upgrade -y
[ "$arch" = amd64 ] || inside apt-get install -y --no-install-recommends gcc-aarch64-linux-gnu libc6-dev:arm64
inside apt-get build-dep -y --no-install-recommends -a "$arch" /kedge
inside DEB_HOST_ARCH="$arch" SOURCE_DATE_EPOCH="$(git log -1 --format=%ct 2>/dev/null || date +%s)" \
	/kedge/deploy/package.sh --version "$(deploy/release/version.sh --debian)" --out /packages --build-dir /build
cp "$tree"/packages/*.{deb,buildinfo} "$dir"
printf '%s\n' "$dir"/*.deb
