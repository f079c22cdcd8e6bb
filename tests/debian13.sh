#!/usr/bin/env bash
# SPDX-License-Identifier: Apache-2.0
# Builds and tests this tree on Debian 13, or 14 with --release forky, in a chroot, with clang 22. tests/readme.py uses gcc.
#
# usage: tests/debian13.sh [--release CODENAME] [--dir DIR] [--sets SETS] [COMMAND...]
#
# DIR keeps the chroot for the next time; without it one is made below /var/tmp (3 GiB) and removed in the end. COMMAND is
# run in the tree instead of the usual tests. With SETS only those of deploy/install-deps.sh are installed, and no guest is
# made. Needs root and a mirror of Debian, which it reads from this machine's own sources. What it mounts and starts lives in
# namespaces of its own, and ends with this script.
set -euo pipefail

source_dir=$(cd "$(dirname "$0")/.." && pwd)
release=trixie dir='' sets='' child='' temporary=''
die() {
	echo "debian13: $*" >&2
	exit 1
}
say() { printf 'debian13: [%2d:%02d] %s\n' $((SECONDS / 60)) $((SECONDS % 60)) "$*"; }

while [ $# -gt 0 ]; do
	case "$1" in
	--dir)
		dir=$(realpath -m "${2:?--dir needs a directory}")
		shift
		;;
	--release)
		release=${2:?--release needs a codename}
		shift
		;;
	--sets)
		sets=${2:?--sets needs names}
		shift
		;;
	-h | --help)
		sed -n '3,10s/^# \{0,1\}//p' "$0"
		exit 0
		;;
	-*) die "unknown option '$1' (see --help)" ;;
	*) break ;;
	esac
	shift
done
[ "$(id -u)" -eq 0 ] || die "must run as root: it makes a chroot"

clean() {
	local status=$?
	trap - EXIT INT TERM HUP
	if [ -n "$child" ]; then
		kill -KILL "$child" 2>/dev/null || true
		wait "$child" 2>/dev/null || true
	fi
	[ -z "$temporary" ] || rm -rf --one-file-system "$dir"
	exit "$status"
}
trap clean EXIT
trap 'exit 130' INT TERM HUP

# inside NET SCRIPT: runs it with that tree as root, with the machine's network or (NET is alone) with a loopback of its own.
inside() {
	local net=()
	[ "$1" != alone ] || net=(--net)
	unshare --mount --pid --fork --kill-child=KILL "${net[@]}" bash -euc '
		tree=$1
		mount --bind "$tree" "$tree"
		mount --rbind /dev "$tree/dev" && mount --rbind /sys "$tree/sys"
		mount -t proc proc "$tree/proc" && mount -t tmpfs tmpfs "$tree/run"
		[ "$2" != alone ] || ip link set lo up
		cd "$tree" && pivot_root . . && umount -l . && cd /root/kedge # rather than chroot: tests enter namespaces
		exec env -i HOME=/root LC_ALL=C.UTF-8 PATH=/usr/sbin:/usr/bin:/sbin:/bin TERM="${TERM:-dumb}" \
			${http_proxy:+"http_proxy=$http_proxy"} /bin/bash -o pipefail -c "$3"
	' - "$dir/tree" "$1" "$2" </dev/null &
	child=$!
	wait "$child" || {
		child=''
		return 1
	}
	child=''
}

make_tree() {
	local mirror
	command -v debootstrap >/dev/null || {
		say "installing debootstrap"
		apt-get update -qq
		DEBIAN_FRONTEND=noninteractive apt-get install -y -qq --no-install-recommends debootstrap >/dev/null
	}
	mirror=$(apt-get indextargets --format '$(ORIGIN) $(CODENAME) $(REPO_URI)' 'Identifier: Packages' |
		awk '$1 == "Debian" && $2 ~ /^[a-z]+$/ {print $3; exit}')
	[ -n "$mirror" ] || die "no mirror of Debian is configured in /etc/apt (or 'apt-get update' never ran)"
	say "making a Debian $release from $mirror"
	rm -rf --one-file-system "$dir/tree"
	unshare --mount --pid --fork --kill-child=KILL debootstrap --variant=minbase "$release" "$dir/tree.new" "$mirror" sid \
		>"$dir/debootstrap.log" 2>&1 </dev/null &
	child=$!
	wait "$child" || {
		tail -n 20 "$dir/debootstrap.log" >&2
		die "debootstrap failed (is $release on that mirror?)"
	}
	child=''
	apt-config dump | grep -E '^Acquire::Check-(Date|Valid-Until) ' >"$dir/tree.new/etc/apt/apt.conf.d/90mirror" || true # snapshots
	mv "$dir/tree.new" "$dir/tree"
}

copy_sources() { # as they are, with what is not committed; the build of before stays
	mkdir -p "$dir/tree/root/kedge"
	(cd "$dir/tree/root/kedge" && find . -mindepth 1 -maxdepth 1 ! -name build -exec rm -rf {} +)
	(cd "$source_dir" && git ls-files -co --exclude-standard -z | while IFS= read -r -d '' path; do
		[ ! -e "$path" ] || printf '%s\0' "$path"
	done | tar -c --null -T -) | tar -x -C "$dir/tree/root/kedge"
}

failed=()
check() { # WHAT SCRIPT
	say "$1 ..."
	if inside alone "$2"; then
		say "$1: passed"
	else
		say "$1: FAILED"
		failed+=("$1")
	fi
}

if [ -z "$dir" ]; then
	dir=$(mktemp -d /var/tmp/kedge-debian13.XXXXXX)
	temporary=1
fi
mkdir -p "$dir"
rm -rf --one-file-system "$dir/tree.new"
[ -d "$dir/tree" ] || make_tree
copy_sources
say "installing what the build and the tests need"
inside net "deploy/install-deps.sh $sets && rm -rf .git && git init -q && git add -A"
[ -n "$sets" ] || inside net 'deploy/guest/build.sh build/guest && tests/guest/bios/build.sh build/bios-guest'
if [[ "$*" == *tests/run.sh* || "$*" == *.ci/run* ]]; then # they need newer tools than Debian's, and run without a network
	command -v micromamba >/dev/null || die "micromamba is missing; it installs the tools of tests/run.sh"
	cp "$(command -v micromamba)" "$dir/tree/usr/bin"
	cp /etc/ssl/certs/ca-certificates.crt "$dir/tree/etc/ssl/host.crt" # a mirror can have a private CA
	inside net 'export {SSL_CERT_FILE,CONDA_SSL_VERIFY,PIP_CERT}=/etc/ssl/host.crt PATH=$PWD/build/tools/bin:$PATH
		{ [ -d build/tools/bin ] || tests/install-tools.sh; } && "python$(<.python-version)" tests/runner/environment.py'
fi
if [ $# -gt 0 ]; then
	check "$*" "$*"
else
	check "built by clang" 'cmake -B build/clang -G Ninja -DCMAKE_BUILD_TYPE=Debug -DKEDGE_WERROR=ON -DCMAKE_C_COMPILER=clang-22 >build/clang.log &&
		cmake --build build/clang >>build/clang.log || { tail -n 40 build/clang.log; exit 1; }'
	check "unit tests, built by clang" 'ctest --test-dir build/clang -j 2 --no-tests=error --output-on-failure | tail -n 40'
fi
[ ${#failed[@]} -eq 0 ] || die "failed: ${failed[*]}"
say "all passed"
