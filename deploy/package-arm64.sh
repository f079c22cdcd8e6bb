#!/usr/bin/env bash
# SPDX-License-Identifier: Apache-2.0
# Cross-builds kedge-witness and kedge-client for arm64 and this machine's Debian release, and prints their paths.
#
# usage: deploy/package-arm64.sh [DIR]      DIR is build/arm64 by default
#
# Needs root and mmdebstrap. The compiler and the arm64 libraries go into DIR/tree, which later runs reuse.
set -euo pipefail

if [[ "${1:-}" == -* ]]; then
	sed -n '3,7s/^# \{0,1\}//p' "$0"
	[ "$1" = --help ] || [ "$1" = -h ] || exit 2
	exit 0
fi
here=$(dirname "$0")
exec "$here/package-chroot.sh" --arch arm64 "${1:-$here/../build/arm64}"
