#!/usr/bin/env bash
# SPDX-License-Identifier: Apache-2.0
# Builds the Debian package for the release that it runs on, and prints the path of the package.
# The packages kedge-client and kedge-witness are written to the same directory. On arm64, there are no others.
#
# usage: deploy/package.sh [--out DIR] [--version VERSION] [--next] [--werror] [--build-dir BUILD | --built BUILD]
#
#   --out DIR          where the packages go; build/packages by default, which keeps only the latest build
#   --version VERSION  by default that of deploy/release/version.sh --debian, which differs for each commit
#   --next             also package the same sources under the next version number, for upgrade tests
#   --werror           fail on compiler warnings
#   --build-dir BUILD  compile in BUILD and keep it, so that the next run compiles only what has changed
#   --built BUILD      package the programs in BUILD instead of compiling them
#
# As root, it installs the build dependencies that are missing. deploy/package-chroot.sh builds for other releases.
set -euo pipefail

source_dir=$(cd "$(dirname "$0")/.." && pwd)
out='' version='' following='' build_dir='' werror=OFF
arch=${DEB_HOST_ARCH:-$(dpkg --print-architecture)} # set by package-chroot.sh
die() {
	echo "package: $*" >&2
	exit 1
}

while [ $# -gt 0 ]; do
	case "$1" in
	--out)
		out=${2:?--out needs a directory}
		shift
		;;
	--version)
		version=${2:?--version needs a version}
		shift
		;;
	--next) following=1 ;;
	--werror) werror=ON ;;
	--build-dir)
		build_dir=$(realpath -m "${2:?--build-dir needs a directory}")
		shift
		;;
	--built)
		KEDGE_BUILT=$(cd "${2:?--built needs a directory}" && pwd)
		export KEDGE_BUILT
		shift
		;;
	-h | --help)
		sed -n '3,15s/^# \{0,1\}//p' "$0"
		exit 0
		;;
	*)
		echo "package: unknown option '$1' (see --help)" >&2
		exit 2
		;;
	esac
	shift
done
if ! (cd "$source_dir" && dpkg-checkbuilddeps -a "$arch") 2>/dev/null; then
	"$source_dir/deploy/install-deps.sh" build package >&2 ||
		die "build dependencies are missing; run as root: deploy/install-deps.sh build package"
fi
version=${version:-$("$source_dir/deploy/release/version.sh" --debian)}
# shellcheck source=deploy/release/publisher.sh
. "$source_dir/deploy/release/publisher.sh"
if [ -z "$out" ]; then
	out=$source_dir/build/packages
	rm -f "$out"/kedge{,-client,-witness}_*_"$arch".{deb,buildinfo}
fi
mkdir -p "$out"
out=$(cd "$out" && pwd)

work=$out/.build # the same each time, so that ccache knows it; debhelper gives it another HOME
export CCACHE_DIR=${CCACHE_DIR:-${XDG_CACHE_HOME:-$HOME/.cache}/ccache}
# For debian/rules. It compiles the checkout itself; the copy takes the files that debhelper writes.
export KEDGE_SOURCE=$source_dir KEDGE_BUILD_DIR=${build_dir:-$work/build} KEDGE_WERROR=$werror DEB_BUILD_PATH=$source_dir
rm -rf "$work"
trap 'rm -rf "$work"' EXIT
trap 'exit 130' INT TERM HUP

# What git knows or would take; or, without git, all but what was built.
files() {
	git ls-files -co --exclude-standard -z 2>/dev/null || find . -path ./build -prune -o -type f -print0
}
mkdir -p "$work/kedge"
cd "$source_dir"
files | while IFS= read -r -d '' path; do [ ! -e "$path" ] || printf '%s\0' "$path"; done |
	tar -c --null -T - | tar -x -C "$work/kedge"
cd "$work/kedge"
date=$(git -C "$source_dir" log -1 --format=%aD 2>/dev/null || date -R -d "@${SOURCE_DATE_EPOCH:-$EPOCHSECONDS}")
awk -v maintainer="$(package_maintainer)" '/^Maintainer:/ { $0 = "Maintainer: " maintainer } 1' "$source_dir/debian/control" \
	>debian/control

package() { # VERSION: one that is built here already gives its objects to the next
	cat >debian/changelog <<-CHANGELOG
		kedge ($1) stable; urgency=medium

		  * Kedge $1.

		 -- $(package_maintainer)  $date
	CHANGELOG
	if ! DEB_BUILD_OPTIONS="noautodbgsym ${DEB_BUILD_OPTIONS:-}" dpkg-buildpackage -a "$arch" -b -nc -us -uc >"$out/build.log" 2>&1; then
		tail -n 40 "$out/build.log" >&2
		die "the build failed (full log: $out/build.log)"
	fi
	mv "$work"/*.{deb,buildinfo} "$out/"
	[ "$arch" = amd64 ] && echo "$out/kedge_$1_$arch.deb" || echo "$out/kedge-witness_$1_$arch.deb"
}
[ ! -t 2 ] || echo "package: building, which takes several minutes (log: $out/build.log)" >&2
package "$version"
if [ -n "$following" ]; then
	release=${version%%-*}
	next=${release%.*}.$((${release##*.} + 1))${version#"$release"}
	rm -r debian/debhelper-build-stamp debian/.debhelper
	package "$next"
fi
