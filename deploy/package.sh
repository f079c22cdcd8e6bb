#!/usr/bin/env bash
# SPDX-License-Identifier: Apache-2.0
# Builds the Debian package for the release that it runs on, and prints the path of the package.
# The packages kedge-client and kedge-witness are written to the same directory. On arm64, there are no others.
#
# usage: deploy/package.sh [--out DIR] [--next] [--werror] [--build-dir BUILD | --built BUILD]
#
#   --out DIR          where the packages go; build/packages by default
#   --next             also package the same sources under the next version number, for upgrade tests
#   --werror           fail on compiler warnings
#   --build-dir BUILD  compile in BUILD and keep it, so that the next run compiles only what has changed
#   --built BUILD      package the programs in BUILD instead of compiling them
#
# The version comes from CMakeLists.txt. As root, it installs the build dependencies that are missing.
set -euo pipefail

source_dir=$(cd "$(dirname "$0")/.." && pwd)
out=$source_dir/build/packages following='' build_dir='' werror=OFF
arch=${DEB_HOST_ARCH:-$(dpkg --print-architecture)} # set by package-arm64.sh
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
		sed -n '3,14s/^# \{0,1\}//p' "$0"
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
version=$(sed -n 's/^project(kedge VERSION \([0-9.]*\) .*/\1/p' "$source_dir/CMakeLists.txt")
[ -n "$version" ] || die "CMakeLists.txt specifies no version"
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
date=$(git -C "$source_dir" log -1 --format=%aD 2>/dev/null || date -R)

package() { # VERSION: one that is built here already gives its objects to the next
	cat >debian/changelog <<-CHANGELOG
		kedge ($1) stable; urgency=medium

		  * Kedge $1.

		 -- Kedge developers <kedge@example.org>  $date
	CHANGELOG
	if ! DEB_BUILD_OPTIONS="noautodbgsym ${DEB_BUILD_OPTIONS:-}" dpkg-buildpackage -a "$arch" -b -nc -us -uc >"$out/build.log" 2>&1; then
		tail -n 40 "$out/build.log" >&2
		die "the build failed (full log: $out/build.log)"
	fi
	mv "$work"/*.deb "$out/"
	[ "$arch" = amd64 ] && echo "$out/kedge_$1_$arch.deb" || echo "$out/kedge-witness_$1_$arch.deb"
}
[ ! -t 2 ] || echo "package: building, which takes several minutes (log: $out/build.log)" >&2
package "$version"
if [ -n "$following" ]; then
	next=${version%.*}.$((${version##*.} + 1))
	rm -r debian/debhelper-build-stamp debian/.debhelper
	package "$next"
fi
