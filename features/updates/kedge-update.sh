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

# Debian removes the backports of a release long before its security support ends. APT then reports the failure of
# another source only in a line with "Err".
refresh() {
	local output other gone="-backports Release' (no longer has|does not have) a Release file|-backports/[^ ]* +404 "
	output=$(apt_get --error-on=any update 2>&1) && echo "$output" && return
	grep -q -E -e "$gone" <<<"$output" || die "$output"
	echo "$output"
	other=$(grep -E '^(E|Err):' <<<"$output" | grep -v -E -e "$gone|^Err.*-backports[ /]|Some index files") || return 0
	die "apt: $(sed -E 's/^E: //; s/^Err:[0-9]+/cannot fetch/; q' <<<"$other")"
}

# The packages of a simulation that lack a version from a security archive, even if a point release has superseded it.
lacking_fixes() { # SIMULATION
	local name version
	local -A old
	awk 'tolower($0) ~ /^inst .*\(.*-security/ {print $2}' <<<"$1"
	while read -r name version; do old[$name]=$version; done < <(sed -n -E 's/^Inst ([^ ]+) \[([^]]+)\].*/\1 \2/p' <<<"$1")
	xargs --no-run-if-empty apt-cache madison <<<"${!old[*]}" | awk '/-security.* Packages$/ {print $1, $3}' |
		while read -r name version; do
			if dpkg --compare-versions "$version" gt "${old[$name]:-$version}"; then echo "$name"; fi
		done
}

# The newest version of each release.
builds() {
	{ installed && echo && apt-cache madison kedge | awk '/ Packages$/ {print $3}'; } | sort --version-sort --reverse |
		awk -F- '!seen[$1]++ && ++n <= 8' | xargs
}

status() {
	local updates all fixes
	all=$(apt-get --simulate --fix-broken --ignore-hold dist-upgrade) # also what is held or kept back
	updates=$(plan && unfinished)
	echo "version=$(installed)"
	apt-cache policy kedge | awk '$1 == "Candidate:" {print "available=" $2}'
	echo "builds=$(builds)"
	echo "pending=$(grep -c . <<<"$updates")"
	fixes=$(lacking_fixes "$all" | sort -u | wc -l)
	# Without a security archive, as with a mirror that merges the suites, the number is unknown.
	if [[ $fixes != 0 || $(apt-cache policy) = *-[Ss]ecurity* ]]; then echo "security=$fixes"; fi
	if [[ ${KEDGE_QEMU_ALERT:-yes} != no && $(dpkg-query --show qemu-system-x86 2>&1) = *~bpo12* ]]; then
		echo backported_qemu=yes
	fi
	if needs_reboot; then echo reboot=yes; else echo reboot=no; fi
}

refuse_downgrade() {
	dpkg --compare-versions "$1" ge "$(installed)" || die "kedge $1 is older than the installed $(installed): roll back by hand"
}

# grub-pc fails in the middle of its update if the disk that it remembers is gone.
check_grub() {
	local disk
	[[ -e /boot/grub/i386-pc/core.img && $(plan "kedge=$1") = *'Inst grub-pc '* ]] || return 0
	[[ $(debconf-show grub-pc) != *'cloud_style_installation: true'* ]] || return 0
	for disk in $(debconf-show grub-pc | sed -n 's,.* grub-pc/install_devices:,,p' | tr -d ,); do
		[ -e "$disk" ] || die "GRUB's boot disk $disk is gone: run 'dpkg-reconfigure grub-pc' on the node"
	done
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
	apt-get --simulate autoremove | awk '$1 == "Remv" && $2 ~ /^linux-(image|headers|base|binary|modules)-[0-9]/ {print $2}' |
		xargs --no-run-if-empty dpkg --purge || echo "keeping the old kernels"
	apt-get autoclean || echo "keeping the downloaded packages"
}

case ${1:-} in
refresh) refresh ;;
status) status ;;
download)
	refuse_downgrade "$2"
	check_grub "$2"
	apt_get --download-only --fix-broken "${UPGRADE[@]}" "kedge=$2"
	sync --file-system /var/cache/apt
	;;
install | recover) upgrade "$2" ;;
confirm) confirm ;;
*) die "kedge-update is run by kedge-host; use kedge node update" ;;
esac
