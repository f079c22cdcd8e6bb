#!/usr/bin/env bash
# Installs what Kedge needs to build and run on Debian 12, 13 or 14, from the machine's own Debian mirror.
#
# usage: deploy/install-deps.sh [build] [run] [test] [package] [machines] [lint]      (default: all of them)
#   build     compiler, CMake, the -dev packages
#   run       libvirt with the embedded QEMU driver, QEMU, the tools for images and containers, the parts of the quickstart
#   test-basic  what tests/run.sh needs without options; test includes it
#   test      clang 22 and its linters, pmccabe, and the foreign tools that the tests set against ours
#   package   what deploy/package.sh and deploy/repository.sh need
#   machines  what makes a Debian and boots it in a container, to install the package there
#   release   what deploy/release/release.sh needs besides Go; only if it is named
#   lint      what the longer tests look at package and Ansible's role with
#   terraform Go and zip, for the Terraform provider; test includes it
#   kubernetes  Go for the Kubernetes driver, and the tools in its image; test includes it
#   guestfs   libguestfs, for the tests of single files in backups; only if it is named
#   keycloak  Maven and Java, for the tests against Keycloak; only if it is named
#   vcsim     Go and the sources of VMware's simulator, for the import tests; test includes it
#
# It asks dpkg first and does nothing when everything is there. Safe to run any number of times.
# The services of the packages that it installs are neither started nor enabled.
set -euo pipefail

sets=("$@")
[ ${#sets[@]} -gt 0 ] || sets=(build run test package machines lint)

. /etc/os-release
installer=${VERSION_ID:-13}
[ "${VERSION_CODENAME:-}" != forky ] || VERSION_ID=14 # has no number or installer of its own until its release
case "${VERSION_ID:-}" in
12) backports=bookworm-backports msgpack=libmsgpack-dev compiler=clang-19 ;; # its GCC 12 lacks C23
13 | 14) backports='' msgpack=libmsgpack-c-dev compiler=gcc ;;
*)
	echo "install-deps: Debian ${VERSION_ID:-?} is not supported: use Debian 12, 13 or 14" >&2
	exit 1
	;;
esac

build_packages=(build-essential "$compiler" cmake ninja-build pkg-config git ca-certificates libuv1-dev libsqlite3-dev
	"$msgpack" libmbedtls-dev libyaml-dev libinih-dev libxml2-dev libcmocka-dev liburing-dev libxxhash-dev libgnutls28-dev zlib1g-dev
	libcurl4-openssl-dev libargon2-dev libpng-dev libarchive-dev libext2fs-dev libseccomp-dev libqrencode-dev
	libwebsockets-dev libssl-dev nettle-dev libnbd-dev libnfs-dev libsmbclient-dev libzstd-dev libp11-kit-dev libjose-dev
	libnl-route-3-dev libnftables-dev libjansson-dev libsnappy-dev libldap-dev cmark-gfm esbuild node-xterm novnc python3)
# From backports on Debian 12: its own libraft commits entries of old terms by counting, which is unsafe.
backported_sources='src:libvirt src:qemu src:raft src:ipxe src:seabios'
build_backports=(libraft-dev libvirt-dev python3-virt-firmware)
run_packages=(busybox-static conntrack cpio dnsmasq-base iproute2 kmod procps python3 qemu-utils xz-utils
	ovmf swtpm swtpm-tools tzdata ca-certificates zstd bzip2 jq e2fsprogs skopeo bubblewrap slirp4netns mount)
run_backports=(libvirt-daemon libvirt-daemon-driver-qemu qemu-system-x86)
# The tests' own Python modules are in tests/requirements.txt. python3-yaml is for the host image's programs.
basic_test_packages=(python3-yaml openssl openssh-client nftables strace libnbd-bin nbdkit e2fsprogs mount debsecan restic
	wireguard-tools wireguard-go curl zstd lzop bzip2 btrfs-progs oathtool zbar-tools)
test_packages=("${basic_test_packages[@]}" ccache clang-22 clang-format-22 clang-tidy-22 pmccabe python3 openssh-server
	gnupg iproute2 openapi-specification fio xfsprogs fdisk libfuse3-dev
	libclang-rt-22-dev lld-22 llvm-22 shellcheck zsh prometheus nut-server nut-client
	"debian-installer-$installer-netboot-amd64" xorriso mtools gvncviewer tesseract-ocr
	skopeo bubblewrap jq docker-registry apache2-utils rsyslog rsyslog-gnutls
	lego pebble clevis tpm2-tools tang socat softhsm2 opensc gnutls-bin
	samba samba-ad-provision samba-dsdb-modules samba-vfs-modules winbind ldap-utils nfs-ganesha nfs-ganesha-vfs rpcbind
	node-typescript chromium chromium-driver libvirt-clients
	bc bison flex libelf-dev lz4 syslinux syslinux-common dropbear-bin)
kubernetes_packages=(golang-go e2fsprogs mount python3 xfsprogs)
terraform_packages=(golang-go zip)
vcsim_packages=(golang-go golang-github-vmware-govmomi-dev)
package_packages=(debhelper apt-utils gnupg)
machines_packages=(mmdebstrap systemd-container)
lint_packages=(lintian man-db ansible-core python3-voluptuous python3-pycodestyle pylint yamllint)

want=() want_backports=()
for set in "${sets[@]}"; do
	case "$set" in
	build) want+=("${build_packages[@]}") want_backports+=("${build_backports[@]}") ;;
	run) want+=("${run_packages[@]}") want_backports+=("${run_backports[@]}") ;;
	test-basic) want+=("${basic_test_packages[@]}") ;;
	test) want+=("${test_packages[@]}" "${terraform_packages[@]}" "${kubernetes_packages[@]}" "${vcsim_packages[@]}") ;;
	package) want+=("${package_packages[@]}") ;;
	machines) want+=("${machines_packages[@]}") ;;
	release) want+=("${package_packages[@]}" "${machines_packages[@]}" git cmark-gfm esbuild python3 python3-yaml zip ansible-core) ;;
	lint) want+=("${lint_packages[@]}") ;;
	terraform) want+=("${terraform_packages[@]}") ;;
	kubernetes) want+=("${kubernetes_packages[@]}") ;;
	guestfs) want+=(guestfish libguestfs-xfs) ;;
	keycloak) want+=(maven default-jre-headless) ;;
	vcsim) want+=("${vcsim_packages[@]}") ;;
	*)
		echo "install-deps: unknown set '$set' (one of: build run test-basic test package machines release lint terraform kubernetes guestfs keycloak vcsim)" >&2
		exit 2
		;;
	esac
done

is_installed() {
	[ "$(dpkg-query -W -f '${db:Status-Status}' "$1" 2>/dev/null)" = installed ]
}

missing=() missing_backports=()
for p in "${want[@]}"; do is_installed "$p" || missing+=("$p"); done
for p in "${want_backports[@]}"; do is_installed "$p" || missing_backports+=("$p"); done
# Debian 12's own versions count as missing, because Kedge cannot use them.
declare -A oldest=([libraft-dev]=0.22 [libvirt-dev]=9.2 [libvirt-daemon-driver-qemu]=10 [qemu-system-x86]=1:10)
for p in "${want_backports[@]}"; do
	if is_installed "$p" && dpkg --compare-versions "$(dpkg-query -W -f '${Version}' "$p")" lt "${oldest[$p]:-0}"; then
		missing_backports+=("$p")
	fi
done
if [ ${#missing[@]} -eq 0 ] && [ ${#missing_backports[@]} -eq 0 ]; then
	exit 0
fi
if [ "$(id -u)" -ne 0 ]; then
	echo "install-deps: not root, and these packages are missing: ${missing[*]} ${missing_backports[*]}" >&2
	exit 1
fi

# Adds the backports suite to the mirror that this machine already uses, with the keyring it already trusts.
add_backports() {
	local list=/etc/apt/sources.list.d/kedge-backports.sources uri keyring src
	grep -rqsE "(Suites:.*|deb .*)\\b$backports\\b" /etc/apt/sources.list /etc/apt/sources.list.d && return 0
	for src in /etc/apt/sources.list.d/*.sources; do
		[ -e "$src" ] && grep -qE '^Suites:.*\bbookworm\b' "$src" || continue
		uri=$(awk '/^URIs:/ {print $2; exit}' "$src")
		keyring=$(awk '/^Signed-By:/ {print $2; exit}' "$src")
		break
	done
	if [ -z "${uri:-}" ]; then
		uri=$(awk '$1 == "deb" { for (i = 2; i < NF; i++) if ($i ~ /^(https?|file|mirror)/ && $(i+1) == "bookworm") { print $i; exit } }' \
			/etc/apt/sources.list /etc/apt/sources.list.d/*.list 2>/dev/null || true)
	fi
	if [ -z "${uri:-}" ]; then
		echo "install-deps: no Debian mirror with the suite bookworm is configured, so $backports (libraft >= 0.22) cannot be added" >&2
		exit 1
	fi
	{
		echo "Types: deb"
		echo "URIs: $uri"
		echo "Suites: $backports"
		echo "Components: main"
		[ -z "${keyring:-}" ] || echo "Signed-By: $keyring"
	} >"$list"
}

# Only these source packages come from backports, and those that this machine already has from there: the binary
# packages of one source, such as udev and libudev1, must have the same version.
pin_backports() {
	local present
	present=$(dpkg-query -W -f '${db:Status-Status} ${source:Package} ${Version}\n' |
		awk '$1 == "installed" && $3 ~ /~bpo12/ && !seen[$2]++ { printf " src:%s", $2 }')
	[ ! -e /etc/apt/preferences ] || cat /etc/apt/preferences
	printf '\nPackage: %s\nPin: release n=%s\nPin-Priority: 500\n' "$backported_sources$present" "$backports"
}

run_apt() { # ARGUMENT...
	apt-get -q -y -o DPkg::Lock::Timeout=300 "${apt_options[@]}" "$@" >"$work/apt.log" 2>&1 </dev/null && return
	tail -n 40 "$work/apt.log" >&2
	echo "install-deps: apt-get $1 failed; resolve the problem that APT reports above, and run this again" >&2
	exit 1
}

boot_links() {
	find /etc/systemd/system/*.{wants,requires} /etc/rc2.d/S* -type l 2>/dev/null | sort || true
}

# Debian enables every server that it installs. Kedge and its tests start the ones they need, with their own settings.
disable_new_services() {
	local link name
	boot_links | comm -13 "$work/boot-links" - | while read -r link; do
		name=${link##*/}
		case "$name" in
		systemd-* | getty@* | machines.target | remote-fs.target | S??dbus | S??udev) ;; # parts of the base system
		S[0-9][0-9]*) update-rc.d "${name#S??}" disable >/dev/null 2>&1 || rm -f "$link" ;;
		*) rm -f "$link" ;;
		esac
	done
}

clean_up() {
	[ ! -e "$work/boot-links" ] || disable_new_services
	[ -z "$made_policy" ] || rm -f "$policy"
	rm -rf "$work"
}

work=$(mktemp -d)
apt_options=() policy=/usr/sbin/policy-rc.d made_policy=''
trap clean_up EXIT
trap 'exit 130' INT TERM HUP
if [ -n "$backports" ]; then
	add_backports
	pin_backports >"$work/preferences"
	apt_options=(-o "Dir::Etc::Preferences=$work/preferences")
fi
export DEBIAN_FRONTEND=noninteractive
echo "install-deps: installing ${missing[*]} ${missing_backports[*]}"
# Without its daily download and mail.
[[ " ${missing[*]} " != *" debsecan "* ]] || debconf-set-selections <<<'debsecan debsecan/report boolean false'
run_apt update
if [ -n "$backports" ] && [ ${#missing_backports[@]} -gt 0 ] && [[ "$(apt-cache policy libraft-dev)" != *"$backports"* ]]; then
	cat "$work/apt.log" >&2
	echo "install-deps: the configured mirror does not offer $backports, which has libraft >= 0.22, libvirt 11 and QEMU 10" >&2
	exit 1
fi
run_apt check # waits for another APT, whose services must stay as they are
boot_links >"$work/boot-links"
# Keeps the packages from starting their services now.
if [ ! -e "$policy" ]; then
	made_policy=1
	printf '#!/bin/sh\nexit 101\n' >"$policy"
	chmod +x "$policy"
fi
run_apt install --no-install-recommends "${missing[@]}" "${missing_backports[@]}"
