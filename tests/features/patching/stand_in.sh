#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# apt-get and systemctl in the test guest. Its second disk holds one word for each of these, which survives reboots.
# usage: guest get|put mode|installed [WORD]
sector() { [ "$1" = mode ] && echo 0 || echo 8; }
get() { dd if=/dev/vdb skip="$(sector "$1")" count=1 2>/dev/null | tr -d '\000'; }
put() { echo "$2" | dd of=/dev/vdb seek="$(sector "$1")" conv=sync,fsync 2>/dev/null; }

held() { [ "$mode" != held ] || printf 'The following packages have been kept back:\n  libc6\n  libshop\nDone\n'; }

mode=$(get mode)
case "${0##*/} $* ($mode)" in
guest*) "$@" ;;
"systemctl reboot"*) reboot -f ;;
"systemctl list-units"*)
	echo "old.service loaded failed"
	[ "$(get installed)" != bad ] || echo "shop.service loaded failed"
	;;
systemctl* | *clean*) ;;
*update*"(offline)") printf 'Hit:1 a\nW: Failed to fetch \033[2J\377<b>\n' ;;
*update*)
	if [ "$mode" = reboot ] && mkdir /was-locked; then
		echo "E: Could not get lock /var/lib/apt/lists/lock"
		exit 100
	fi
	echo "Hit:1 a"
	;;
*--simulate* | *--download-only*)
	held
	[ "$(get installed)" = "$mode" ] || echo "Inst shop"
	;;
*)
	held
	echo install >>/installs
	while [ "$mode" = slow ] && ! [ -e /proceed ]; do sleep 0.3; done
	[ "$mode" != reboot ] || touch /run/reboot-required
	put installed "$(get mode)"
	echo "1 upgraded, 0 newly installed, 0 to remove and 0 not upgraded."
	;;
esac
