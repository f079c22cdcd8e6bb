#!/bin/bash
# SPDX-License-Identifier: Apache-2.0
# Serves one request of kedged that needs root on the host. docs/internals/updates.md has the requests and the files.
# usage: kedge-host [recover]      without an argument, the request is a line on standard input
set -euo pipefail
export LC_ALL=C

readonly RUN=${KEDGE_HOST_DIR:-/run/kedge-host} STATE=${STATE_DIRECTORY:-/var/lib/kedge-host}
readonly BACK_END=${KEDGE_UPDATE:-${0%/*}/kedge-update} KVM=${KEDGE_KVM:-/dev/kvm}
readonly TRIES=4 RETRY_SEC=${KEDGE_RETRY_SEC:-30} LOG_BYTES=500000 DAY_MINUTES=1440
error=''

print_log() { # NAME LINES
	local filter
	case $1 in
	kedge) filter=('--unit=kedge*.service') ;;
	updates) filter=(--identifier=kedge-host) ;;
	kernel) filter=(_TRANSPORT=kernel) ;;
	system) filter=() ;;
	*) exit 2 ;;
	esac
	# The last whole lines that fit: a part of a line could escape redaction.
	{ echo && journalctl --no-pager --utc --output=short-iso-precise --lines="$2" "${filter[@]}" 2>&1; } |
		tail -c "$LOG_BYTES" | tail -n +2
}

# Prints "running", "none", or the time at which the last self-test ended and its output.
selftest() { # STARTS NODE
	exec 8>"$RUN/selftest.lock"
	if ! flock --timeout 1 8; then
		echo running
	elif [ "$1" = 1 ]; then
		[[ $2 =~ ^[0-9A-Za-z][0-9A-Za-z._-]{0,62}$ ]] || exit 2
		echo "the self-test was interrupted; run it again" >"$RUN/selftest"
		echo running
		exec </dev/null >"$RUN/selftest.new" 2>"$RUN/selftest.error"
		kedge --dir "${KEDGE_DIR:-/var/lib/kedge}" --json selftest "$2" 8>&- || true
		cat "$RUN/selftest.new" "$RUN/selftest.error" >"$RUN/selftest"
	elif [ -e "$RUN/selftest" ]; then
		stat -c %Y "$RUN/selftest"
		cat "$RUN/selftest"
	else
		echo none
	fi
}

back_end() { # VERB [VERSION]: sets $error
	local status=0
	timeout --foreground 12h "$BACK_END" "$@" </dev/null 2>"$RUN/stderr" 9>&- || status=$?
	cat "$RUN/stderr" >&2
	error=''
	[ "$status" -eq 0 ] || error=$({ echo "kedge-update $1 failed with status $status" && cat "$RUN/stderr"; } |
		grep -a . | tail -n 1 | cut -c -400)
}

# After a power cut, the network may return later than the node.
persist() {
	back_end "$@"
	for ((try = 1; try < TRIES && ${#error} > 0; try++)); do
		sleep "$RETRY_SEC"
		back_end "$@"
	done
}

refresh() { # back_end|persist
	"$1" refresh
	echo "$error" >"$STATE/problem"
	if [ -z "$error" ]; then
		touch "$STATE/checked"
		rm -f "$STATE/failing"
	elif [ ! -e "$STATE/failing" ]; then
		touch "$STATE/failing"
	fi
}

time_of() {
	[ ! -e "$STATE/$1" ] || stat -c "$1=%Y" "$STATE/$1"
}

# The file "offered" is as old as the first offer to replace the running version.
note_offer() {
	local version available
	version=$(sed -n 's/^version=//p' "$RUN/new") available=$(sed -n 's/^available=//p' "$RUN/new")
	if [[ $available != [0-9]* || $available = "$version" ]]; then
		rm -f "$STATE/offered"
	elif ! grep -qsxF "$version" "$STATE/offered"; then
		echo "$version" >"$STATE/offered"
	fi
}

write_status() {
	local earlier=$error
	back_end status >"$RUN/new"
	[ -n "$error" ] || note_offer
	if [ -n "$error" ]; then
		echo "problem=$error" >"$RUN/new"
	elif ! grep -q '^security=[1-9]' "$RUN/new"; then
		rm -f "$STATE/exposed"
	elif [ ! -e "$STATE/exposed" ]; then
		touch "$STATE/exposed"
	fi
	{
		# shellcheck disable=SC1091
		(. /etc/os-release && echo "os=${PRETTY_NAME:-Linux}")
		echo "kernel=$(uname -r)"
		echo "qemu=$(qemu-img --version | awk 'NR == 1 {print $3}')"
		[ ! -e "$STATE/problem" ] || echo "problem=$(<"$STATE/problem")"
		time_of checked
		time_of exposed
		time_of offered
		time_of failing
	} >>"$RUN/new"
	mv "$RUN/new" "$RUN/status"
	error=${earlier:-$error}
}

perform() { # VERB TASK VERSION
	case $1:$2 in
	status:0) ;;
	check:0)
		if [ "${KEDGE_DAILY_CHECK:-yes}" = no ]; then
			rm -f "$STATE/failing"
		elif [ -z "$(find "$STATE" -name checked -mmin -$DAY_MINUTES)" ]; then
			refresh back_end
		fi
		;;
	refresh:0) refresh back_end ;;
	refresh:*) refresh persist ;;
	download:*)
		KEDGE_PROGRESS=$RUN/progress persist download "${3:?}"
		rm -f "$RUN/progress"
		;;
	install:*)
		[ ! -e "$KVM" ] || touch "$STATE/had-kvm"
		echo "${3:?}" >"$STATE/new"
		sync "$STATE/new"
		mv "$STATE/new" "$STATE/installing"
		sync "$STATE"
		back_end install "$3"
		rm "$STATE/installing"
		sync "$STATE"
		;;
	confirm:*)
		if [ -e "$STATE/had-kvm" ] && [ ! -e "$KVM" ]; then
			error="the host has lost KVM: boot the previous kernel, or check the firmware"
		else
			back_end confirm "${3:?}"
			[ -n "$error" ] || rm -f "$STATE/had-kvm"
		fi
		;;
	*) exit 2 ;;
	esac
}

mkdir -p "$RUN"
exec 9>"$RUN/lock"
if [ "${1:-}" = recover ]; then
	flock 9
	[ ! -e "$STATE/installing" ] || persist recover "$(<"$STATE/installing")"
	rm -f "$STATE/installing"
	write_status
	exit $((${#error} > 0))
fi

read -r -t 10 verb number argument
[[ $number =~ ^[0-9]{1,20}$ ]] || exit 2
case $verb in
logs)
	print_log "$argument" "$number"
	exit
	;;
selftest)
	selftest "$number" "$argument"
	exit
	;;
disks) exec "${KEDGE_DISKS:-${0%/*}/kedge-disks}" ;;
esac
[[ $argument =~ ^([0-9][0-9A-Za-z.+~-]{0,62})?$ ]] || exit 2
exec >&2 # kedged may be gone before the end
# kedged repeats the request while it applies. In a queue, an install could begin after its drain has ended.
flock --nonblock 9 || exit 0
! grep -qsx "task=$number" "$RUN/result" || exit 0
perform "$verb" "$number" "$argument"
write_status
if [ "$number" != 0 ]; then
	echo "$verb${argument:+ $argument}: ${error:-done}"
	printf 'task=%s\nerror=%s\n' "$number" "$error" >"$RUN/new"
	mv "$RUN/new" "$RUN/result"
fi
