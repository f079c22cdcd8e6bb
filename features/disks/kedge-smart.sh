#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# Saves what smartctl says of each disk for kedged, which may not open disks. kedge-smart.timer runs it.
# usage: kedge-smart DIRECTORY
set -eu

readonly ASLEEP=3 # smartctl has no other use for this combination of status bits
readonly VERDICT=json.smart_status.passed
readonly SLEEP_MAX=86400 # seconds; some disks and USB bridges always seem to be asleep

cd "$1"
IFS=. read -r now _ </proc/uptime
for device in /sys/block/*/device; do
	name=${device%/device}
	name=${name##*/}
	if [ ! -b "/dev/$name" ] || ! command -v smartctl >/dev/null; then
		rm -f "$name"
		continue
	fi
	checked=$(grep -s '^json.kedge_checked ' "$name" | tr -dc 0-9)
	type=auto
	if grep -qs 0 "/sys/block/$name/queue/rotational"; then
		option=--log=devstat,7
	elif [ -n "$checked" ] && [ $((now - checked)) -lt "$SLEEP_MAX" ]; then
		option=--nocheck=standby,$ASLEEP
		# To detect this type, smartctl would send IDENTIFY DEVICE, which wakes some disks.
		if grep -qsx 'ATA *' "$device/vendor" && grep -qF 'json.device.type = "sat";' "$name"; then
			type=sat
		fi
	else
		option=--nocheck=never
	fi
	status=0
	timeout 60 smartctl --json=g --device="$type" "$option" --info --health --attributes "/dev/$name" >.new ||
		status=$?
	[ "$status" -ne "$ASLEEP" ] || continue
	echo "json.kedge_checked = $now;" >>.new
	if ! grep -q "$VERDICT" .new && grep -qs "$VERDICT" "$name"; then # the last verdict stays
		{ grep -v kedge_silent "$name" && echo 'json.kedge_silent = true;'; } >.new
	fi
	mv .new "$name"
done
cat /proc/uptime >.new
mv .new .checked
