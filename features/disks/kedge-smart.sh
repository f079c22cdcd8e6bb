#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# Saves what smartctl says of each disk for kedged, which may not open disks. kedge-smart.timer runs it.
# usage: kedge-smart DIRECTORY
set -eu

readonly ASLEEP=3 # smartctl has no other use for this combination of status bits
readonly VERDICT=json.smart_status.passed

cd "$1"
for device in /sys/block/*/device; do
	name=${device%/device}
	name=${name##*/}
	if [ ! -b "/dev/$name" ] || ! command -v smartctl >/dev/null; then
		rm -f "$name"
		continue
	fi
	status=0
	timeout 60 smartctl --json=g --nocheck="standby,$ASLEEP" --info --health --attributes "/dev/$name" >.new || status=$?
	[ "$status" -ne "$ASLEEP" ] || continue
	if ! grep -q "$VERDICT" .new && grep -qs "$VERDICT" "$name"; then # the last verdict stays
		{ grep -v kedge_silent "$name" && echo 'json.kedge_silent = true;'; } >.new
	fi
	mv .new "$name"
done
cat /proc/uptime >.new
mv .new .checked
