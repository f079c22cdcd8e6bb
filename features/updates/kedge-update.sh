#!/bin/bash
# SPDX-License-Identifier: Apache-2.0
# The APT back end of host updates, with the host's own repositories and keys. See docs/internals/updates.md.
# usage: kedge-update refresh | status | {download | install | confirm | recover} VERSION
set -euo pipefail
export LC_ALL=C DEBIAN_FRONTEND=noninteractive NEEDRESTART_SUSPEND=1 APT_LISTCHANGES_FRONTEND=none

readonly REBOOT=/run/reboot-required
readonly UPGRADE=(upgrade --with-new-pkgs)

die() {
	echo "$*" >&2
	exit 1
}

# APT's first error has the cause.
apt_get() {
	local errors
	{ errors=$(apt-get --quiet --yes -o APT::Get::Remove=false -o DPkg::Lock::Timeout=600 -o Dpkg::Use-Pty=0 \
		-o Dpkg::Options::=--force-confdef -o Dpkg::Options::=--force-confold "$@" 2>&1 >&3 3>&-); } 3>&1 && return
	echo "$errors" >&2
	die "$(grep -m 1 -E '^(E|dpkg): [^w]' <<<"$errors" | sed 's/^E:/apt:/; s/:$//')"
}

installed() {
	dpkg-query --show --showformat='${Version}' kedge
}

# Packages whose installation was interrupted or has failed.
unfinished() {
	dpkg-query --show --showformat='${db:Status-Abbrev} ${Package}\n' | awk '$1 !~ /^.[icn]$/ {print $2}'
}

# A line for each package other than Kedge that an upgrade would install.
plan() {
	apt_get --simulate --fix-broken "${UPGRADE[@]}" "$@" | awk '$1 == "Inst" && $2 != "kedge"'
}

needs_reboot() {
	[ -e $REBOOT ] ||
		[ -n "$(find /boot -maxdepth 1 -name 'vmlinuz-*' -newerct "@$(awk '$1 == "btime" {print $2}' /proc/stat)")" ]
}

status() {
	local updates all
	all=$(apt-get --simulate --fix-broken --ignore-hold dist-upgrade) # also what is held or kept back
	updates=$(plan && unfinished)
	echo "version=$(installed)"
	apt-cache policy kedge | awk '$1 == "Candidate:" {print "available=" $2}'
	echo "pending=$(grep -c . <<<"$updates")"
	echo "security=$(grep -ci '^Inst .*(.*-security' <<<"$all")"
	if needs_reboot; then echo reboot=yes; else echo reboot=no; fi
}

refuse_downgrade() {
	dpkg --compare-versions "$1" ge "$(installed)" || die "kedge $1 is older than the installed $(installed): roll back by hand"
}

# Only a reboot is sure to replace every running copy of a library. Kedge's package restarts its own services.
upgrade() {
	local others
	refuse_downgrade "$1"
	others=$(unfinished)
	dpkg --force-confdef --force-confold --configure --pending || echo "leaving the remaining packages to APT"
	others+=$(plan "kedge=$1")
	[ -z "$others" ] || touch $REBOOT
	apt_get --fix-broken "${UPGRADE[@]}" "kedge=$1"
	sync --file-system /usr /etc /boot /var/lib/dpkg
}

confirm() {
	[ -z "$(unfinished)" ] || die "packages are not configured: $(unfinished | xargs); see dpkg --audit"
	for unit in kedge-guard kedge-vol kedged; do
		systemctl --quiet is-active $unit || die "$unit.service is not running: see its journal"
	done
	# APT protects the running kernel and the newest ones.
	apt-get --simulate autoremove | awk '$1 == "Remv" && $2 ~ /^linux-(image|headers)-[0-9]/ {print $2}' |
		xargs --no-run-if-empty dpkg --purge || echo "keeping the old kernels"
	apt-get autoclean || echo "keeping the downloaded packages"
}

case ${1:-} in
refresh) apt_get --error-on=any update ;;
status) status ;;
download)
	refuse_downgrade "$2"
	apt_get --download-only --fix-broken "${UPGRADE[@]}" "kedge=$2"
	sync --file-system /var/cache/apt
	;;
install | recover) upgrade "$2" ;;
confirm) confirm ;;
*) die "kedge-update is run by kedge-host; use kedge node update" ;;
esac
