#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# Prints the version of this checkout.
#
# usage: deploy/release/version.sh [--debian | --semantic]
#
#   (no option)   the release in CMakeLists.txt: 0.13.0
#   --debian      the release, and the time and ID of the commit, so that APT orders builds: 0.13.0-20270105121300.g1a2b3c4
#   --semantic    the release if the commit has its tag, and otherwise a pre-release: 0.13.0-dev.20270105121300.g1a2b3c4
#
# Sources without Git history have the time 1 and no ID.
set -eu
cd "$(dirname "$0")/../.."
release=$(sed -n 's/^project(kedge VERSION \([0-9.]*\) .*/\1/p' CMakeLists.txt)
[ -n "$release" ] || {
	echo "version: CMakeLists.txt specifies no version" >&2
	exit 1
}
commit=1
if [ -e .git ]; then
	git rev-parse --git-dir >/dev/null # fails, with a remedy, for a checkout of another user
	if git rev-parse -q --verify HEAD >/dev/null; then
		commit=$(TZ=UTC git log -1 --no-show-signature --abbrev=7 --date=format-local:%Y%m%d%H%M%S --format=%cd.g%h)
	fi
fi
case "${1:-}" in
'') echo "$release" ;;
--debian) echo "$release-$commit" ;;
--semantic)
	if git describe --tags --exact-match --match "v$release" >/dev/null 2>&1; then
		echo "$release"
	else
		echo "$release-dev.$commit"
	fi
	;;
*) exec sed -n '3,11s/^# \{0,1\}//p' deploy/release/version.sh ;;
esac
