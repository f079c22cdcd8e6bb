#!/usr/bin/env bash
# SPDX-License-Identifier: Apache-2.0
# Builds the Debian package for the release that it runs on, and prints the path of the package.
# The packages kedge-client and kedge-witness are written to the same directory.
#
# usage: deploy/package.sh [--out DIR] [--next] [--built BUILD]      DIR defaults to build/packages
#
# The version comes from CMakeLists.txt. --next also packages the same sources under the next version number, for
# upgrade tests. --built packages the programs in BUILD instead of compiling them, for quick
# tests. Needs `deploy/install-deps.sh build package`, and no root.
set -euo pipefail

source_dir=$(cd "$(dirname "$0")/.." && pwd)
out=$source_dir/build/packages following=''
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
	--built)
		KEDGE_BUILT=$(cd "${2:?--built needs a directory}" && pwd)
		export KEDGE_BUILT
		shift
		;;
	-h | --help)
		sed -n '3,10s/^# \{0,1\}//p' "$0"
		exit 0
		;;
	*)
		echo "package: unknown option '$1' (see --help)" >&2
		exit 2
		;;
	esac
	shift
done
command -v dh >/dev/null || die "debhelper is missing: deploy/install-deps.sh build package"
version=$(sed -n 's/^project(kedge VERSION \([0-9.]*\) .*/\1/p' "$source_dir/CMakeLists.txt")
[ -n "$version" ] || die "CMakeLists.txt specifies no version"
mkdir -p "$out"
out=$(cd "$out" && pwd)

work=$out/.build # the same each time, so that ccache knows it; debhelper gives it another HOME
export CCACHE_DIR=${CCACHE_DIR:-${XDG_CACHE_HOME:-$HOME/.cache}/ccache}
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
	if ! DEB_BUILD_OPTIONS="noautodbgsym ${DEB_BUILD_OPTIONS:-}" dpkg-buildpackage -b -nc -us -uc >"$out/build.log" 2>&1; then
		tail -n 40 "$out/build.log" >&2
		die "the build failed (full log: $out/build.log)"
	fi
	mv "$work"/kedge-client_*.deb "$work"/kedge-witness_*.deb "$out/"
	for package in "$work"/*.deb; do
		mv "$package" "$out/"
		echo "$out/$(basename "$package")"
	done
}
package "$version"
if [ -n "$following" ]; then
	next=${version%.*}.$((${version##*.} + 1))
	sed -i "s/^project(kedge VERSION $version /project(kedge VERSION $next /" CMakeLists.txt
	rm -r debian/debhelper-build-stamp debian/.debhelper
	package "$next"
fi
