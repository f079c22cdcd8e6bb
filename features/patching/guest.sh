#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# The steps of patching inside a guest. kedged runs this through the guest agent, with the script's text in $0.
#
# usage: poll ID STEP REBOOT LOCK_SECONDS
#
# The first poll of an ID starts the step, detached, because an update may restart the agent. Each poll prints
# "running" or the result: "ok", "current", "incomplete" or "failed", and a text. A reboot forgets the IDs, so every
# step must be safe to repeat.
set -u
export LC_ALL=C PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin
export DEBIAN_FRONTEND=noninteractive APT_LISTCHANGES_FRONTEND=none UCF_FORCE_CONFFOLD=1 NEEDRESTART_SUSPEND=1

id=$2 step=$3 reboot=$4 lock_seconds=$5
run=/run/kedge-patch
dir=$run/$id
log=/var/log/kedge-patch.log
failed_before=/var/lib/kedge-patch.units

finish() {
	sync
	echo "$*" | cut -c 1-300 >"$dir/partial"
	mv "$dir/partial" "$dir/result"
	exit 0
}

# dpkg gives the cause in the line after its error.
fail() {
	! grep -q 'correct your GRUB install devices' "$dir/output" ||
		finish failed "GRUB has no boot disk: run 'dpkg --configure grub-pc' in the guest, and choose it"
	finish failed "$1: $(sed -n -E '/^dpkg: error.*:$/ {N; s/\n */ /; s, /[^ ]*/([^ ]*\.deb), \1,; s/\): .*: /): /}
		/^(E:|W: Failed|dpkg: error)/ {p; q}' "$dir/output" | grep . || tail -n 1 "$dir/output")"
}

# apt's own DPkg::Lock::Timeout covers only one of its locks.
when_unlocked() {
	while :; do
		"$@" >"$dir/output" 2>&1
		status=$?
		[ "$status" != 0 ] || break
		[ "$lock_seconds" -gt 0 ] || break
		grep -q -E 'Could not get lock|lock.* by another process' "$dir/output" || break
		lock_seconds=$((lock_seconds - 2))
		sleep 2
	done
	cat "$dir/output" >>"$log"
	return "$status"
}

upgrade() {
	when_unlocked apt-get upgrade -q -y --with-new-pkgs --fix-broken --no-remove -o Dpkg::Use-Pty=0 \
		-o Dpkg::Options::=--force-confdef -o Dpkg::Options::=--force-confold "$@"
}

summary() {
	grep -m 1 -E '^[0-9]+ upgraded' "$dir/output" | sed 's/ 0 to remove and//; s/\.$//'
}

# Debian creates reboot-required only with optional packages, so this also looks for a new kernel and replaced code.
needs_reboot() {
	booted=$(sed -n 's/^btime //p' /proc/stat)
	for kernel in /boot/vmlinu*; do
		[ ! -e "$kernel" ] || [ "$(stat -c %Z "$kernel")" -le "$booted" ] || return 0
	done
	[ -e /run/reboot-required ] || grep -q -s -E ' r-xp .* /(usr|lib|bin|sbin|opt)/.* \(deleted\)$' /proc/[0-9]*/maps
}

# What keeps the guest from being up to date. apt 2.6 also lists a phased update as kept back, although it is not due.
remaining() {
	held=$(apt-get upgrade --simulate --with-new-pkgs -o APT::Get::Always-Include-Phased-Updates=true |
		sed -n '/ have been kept back:$/,/^[^ ]/ s/^  *//p' | xargs)
	text=${held:+apt holds back $held}
	[ "$reboot" != never ] || ! needs_reboot || text="a reboot is required${text:+; $text}"
	echo "$text"
}

# apt protects the running kernel, the newest one, and those that were installed by name.
remove_old_kernels() {
	old=$(apt-get --simulate --fix-broken autoremove |
		awk '$1 == "Remv" && $2 ~ /^linux-.*-[0-9]+\.[0-9]+\.[0-9]/ {print $2}' | grep -v -F "$(uname -r)")
	# shellcheck disable=SC2086
	[ -z "$old" ] || when_unlocked dpkg --purge $old
}

# grub-pc fails in the middle of its update if the disk that it remembers is gone, as after an import.
check_grub() {
	grep -q '^Inst grub-pc ' "$dir/output" && [ -e /boot/grub/i386-pc/core.img ] || return 0
	! debconf-show grub-pc | grep -q 'cloud_style_installation: true' || return 0
	for disk in $(debconf-show grub-pc | sed -n 's,.* grub-pc/install_devices:,,p' | tr -d ,); do
		[ -e "$disk" ] || finish failed "GRUB's boot disk $disk is gone: run 'dpkg-reconfigure grub-pc' in the guest"
	done
}

failed_units() {
	systemctl list-units --state=failed,auto-restart --plain --no-legend | cut -d ' ' -f 1
}

# Without Error-Mode, which older releases ignore, an unreachable repository is only a warning.
refresh() {
	when_unlocked apt-get update -q -o APT::Update::Error-Mode=any && ! grep -q -E '^W: (Failed|Some index)' "$dir/output"
}

download() {
	upgrade --download-only || grep -q 'dpkg was interrupted' "$dir/output"
}

# Earlier downloads may have filled the disk.
retry_with_space() {
	"$1" && return
	when_unlocked apt-get clean
	"$1"
}

step_prepare() {
	command -v apt-get || finish failed "the guest has no apt-get"
	date >"$log"
	when_unlocked apt-get autoclean
	retry_with_space refresh || fail "apt-get update"
	grep -q -E '^(Hit|Get):' "$dir/output" || finish failed "the guest has no package sources"
	upgrade --simulate || fail "apt-get upgrade"
	check_grub
	if grep -q -E '^(Inst|Conf) ' "$dir/output"; then
		retry_with_space download || fail "download"
	elif [ "$reboot" = never ] || ! needs_reboot; then
		rest=$(remaining)
		[ -z "$rest" ] || finish incomplete "$rest"
		finish current "$(summary)"
	fi
	{ echo none && failed_units; } >"$failed_before"
}

step_install() {
	remove_old_kernels
	# This completes an interrupted installation. What it cannot repair is left to apt.
	when_unlocked dpkg --force-confdef --force-confold --configure -a
	upgrade || fail "apt-get upgrade"
	rm -f "$run/reboot"
	outcome=$(summary)
	when_unlocked apt-get clean
	rest=$(remaining)
	if [ "$reboot" = always ] || { [ "$reboot" != never ] && needs_reboot; }; then
		touch "$run/reboot"
		outcome="$outcome; rebooting"
	fi
	[ -z "$rest" ] || finish incomplete "$rest ($outcome)"
	finish ok "$outcome"
}

step_reboot() {
	[ -e "$run/reboot" ] || return 0
	systemctl reboot || reboot
	exit 0
}

step_units() {
	systemctl is-system-running --wait
	units=$(failed_units | grep -v -x -F -f "$failed_before" | xargs)
	[ -z "$units" ] || finish failed "systemd units have failed: $units"
}

step_ping() {
	:
}

start() {
	find "$run" -mindepth 1 -maxdepth 1 -type d -mtime +1 -exec rm -rf {} +
	printf '%s' "$0" >"$dir/script" || return
	set -- /bin/sh "$dir/script" work "$id" "$step" "$reboot" "$lock_seconds"
	if [ -d /run/systemd/system ]; then
		systemd-run --quiet --collect --unit "kedge-patch-$id" --property KillMode=process "$@"
	else
		setsid "$@" </dev/null >/dev/null 2>&1 &
	fi
}

umask 022
if [ "$1" = work ]; then
	"step_$step"
	finish ok
fi
mkdir -p "$run" || exit
if mkdir -m 700 "$dir" 2>/dev/null && ! start; then
	rm -rf "$dir"
	exit 1
fi
cat "$dir/result" 2>/dev/null || echo running
