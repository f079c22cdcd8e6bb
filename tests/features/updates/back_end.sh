#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# A stand-in for kedge-update, whose host is the files in $STATE_DIRECTORY. update_hosts.py boots the staged version.
set -eu
cd "$STATE_DIRECTORY"
[ "$1" = status ] || echo "$1" >>calls
while [ -e "hold-$1" ]; do sleep 0.5; done
if [ -e "fail-$1" ]; then
	cat "fail-$1" >&2
	exit 1
fi
version=$(cat version)
available=$(cat available)
case $1 in
status)
	printf 'version=%s\navailable=%s\npending=0\n' "$version" "$available"
	[ -e no-security-archive ] || if [ "$version" = "$available" ]; then echo security=0; else echo security=2; fi
	[ ! -e more-status ] || cat more-status
	[ ! -e staged ] || echo reboot=yes
	[ ! -e backport ] || echo backported_qemu=yes
	;;
install)
	if [ -e reboots ] && [ "$2" != "$version" ]; then echo "$2" >staged; else echo "$2" >version; fi
	;;
esac
