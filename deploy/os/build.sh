#!/usr/bin/env bash
# SPDX-License-Identifier: Apache-2.0
# Builds one version of the host image: OUT/kedge-installer_VERSION.img, and a signed update in OUT/updates.
#
# usage: deploy/os/build.sh --key KEY --url URL [OPTION...]
#
#   --package DEB      the kedge package for Debian 13; by default it is built from this checkout
#   --key KEY          a GnuPG key that signs the update, and that the image trusts; can be repeated
#   --trust KEY        a further key that the image trusts, such as a successor; can be repeated
#   --revision N       the version is Kedge's release, a hyphen and N; by default the date and time
#   --out OUT          build/os by default
#   --cache DIR        keep Debian's packages there; later builds reuse them, without new security fixes
#   --no-installer     build only the update
#   --if-changed       build nothing if the newest version in OUT has the same packages, keys and options
#   --keep N           delete all but the newest N versions from OUT
#
# These options are stored in OUT/options, and apply to later builds until they are given again. '' clears one.
#
#   --url URL          where nodes will find OUT/updates
#   --kernel backports the kernel and firmware of Debian's backports, for new hardware; by default 'stable'
#   --include LIST     further Debian packages, separated by commas
#   --drivers LIST     further kernel modules that the boot disk needs, separated by commas
#   --files DIR        further files, copied over the root
#   --cmdline WORDS    further kernel parameters, such as console=ttyS0,115200
#
# Needs root, `deploy/install-deps.sh machines package`, and the Debian mirrors of this machine.
set -euo pipefail
umask 022

here=$(cd "$(dirname "$0")" && pwd)
readonly STORED=(url kernel include drivers files cmdline)
url='' kernel='' include='' drivers='' files='' cmdline=''
package='' keys=() trusted=() cache='' keep='' installer=1 if_changed=''
revision=$(date -u +%Y%m%d%H%M) out=$here/../../build/os
declare -A given=()
SLOT_BYTES=$((2 << 30)) # as in kedge_os/disks.py

die() {
	echo "os: $*" >&2
	exit 1
}
say() { printf 'os: [%2d:%02d] %s\n' $((SECONDS / 60)) $((SECONDS % 60)) "$*" >&2; }
uuid() { sed -E 's/(.{8})(.{4})(.{4})(.{4})/\1-\2-\3-\4-/' <<<"$1"; }

# shellcheck source=deploy/os/publish.sh
. "$here/publish.sh"

# inside TREE COMMAND...: runs Debian 13's own tools, in $work. The mounts end with the command.
inside() {
	# shellcheck disable=SC2016
	unshare --mount --pid --fork --kill-child sh -ec '
		mount --bind "$0" "$1/mnt"; mount -t proc proc "$1/proc"; mount --rbind /dev "$1/dev"
		mount -t sysfs -o ro sysfs "$1/sys"; exec chroot "$@"' "$work" "$1" \
		env -i -C /mnt PATH=/usr/sbin:/usr/bin DEBIAN_FRONTEND=noninteractive ${http_proxy:+"http_proxy=$http_proxy"} \
		"${@:2}" </dev/null &>"$work/log" || die "$2 failed: $(tail -c 3000 "$work/log")"
}

# cached STEP FILE...: runs the function STEP, unless the tree has its result for the same code and files.
cached() {
	local stamp=$tree/var/cache/kedge-$1 digest
	digest=$({ declare -f "$1" && cat "${@:2}"; } | sha256sum)
	[ "$(cat "$stamp" 2>/dev/null)" != "$digest" ] || return 0
	say "${1//_/ }"
	rm -f "$stamp"
	"$1"
	echo "$digest" >"$stamp"
}

install_debian() {
	# shellcheck disable=SC2016
	apt-get indextargets --format '$(ORIGIN) $(CODENAME) $(REPO_URI)' 'Identifier: Packages' |
		sed -nE 's/^Debian [a-z]+(-updates|-security)? (\S+)$/deb \2 trixie\1 main non-free-firmware/p' |
		sort -u >"$work/sources.list"
	grep -q trixie-security "$work/sources.list" ||
		die "APT has no mirror of Debian's security updates: add one, and run apt-get update"
	: >"$work/pins"
	if [ "$kernel" = backports ]; then
		sed -i -E 's/^(.* trixie)( .*)/&\n\1-backports\2/' "$work/sources.list"
		printf '%s\n' 'Package: src:linux src:linux-signed-amd64 src:linux-base src:firmware-nonfree' \
			'Pin: release n=trixie-backports' 'Pin-Priority: 500' >"$work/pins"
	fi
	rm -rf --one-file-system "$tree"
	# shellcheck disable=SC2016
	INITRD=No ACCOUNTS=$here/accounts.conf PINS=$work/pins unshare --mount --pid --fork --kill-child --mount-proc \
		mmdebstrap --mode=root --variant=essential --skip=cleanup/apt/lists --dpkgopt=force-unsafe-io \
		--dpkgopt='path-exclude=/usr/share/'{man,doc,info,locale}'/*' \
		--dpkgopt='path-include=/usr/share/doc/'{'*/copyright','kedge/*'} \
		--dpkgopt='path-exclude=/usr/lib/modules/*/kernel/'{sound,drivers/{gpu,media,iio,comedi,net/wireless}}'/*' \
		--dpkgopt='path-include=/usr/lib/modules/*/kernel/drivers/'{gpu/drm/{drm*,clients/*,sysfb/*,display/*,i915/*,ttm/*},gpu/buddy*} \
		--dpkgopt='path-include=/usr/lib/modules/*/kernel/drivers/media/'{cec/core/*,rc/rc-core*} \
		--setup-hook='cp "$PINS" "$1/etc/apt/preferences.d/kernel"' --customize-hook='rm "$1/etc/apt/preferences.d/kernel"' \
		--essential-hook='systemd-sysusers --root="$1" - <"$ACCOUNTS"' \
		--include="$(grep -v '^#' "$here/packages" | xargs) $include" trixie "$tree" - <"$work/sources.list" >&2
}

install_kedge() {
	cp "$package" "$work/kedge.deb"
	inside "$tree" apt-get install -qy --reinstall --allow-downgrades --no-install-recommends ./kedge.deb
}

# A node has no APT to download it with.
download_container_kernel() {
	inside "$tree" env HOME=/root /usr/libexec/kedge/kedge-container kernel
}

# It has every driver of local disks, but none that would load a NIC's. The installer refuses disks that need others.
build_initrd() {
	cp -r "$here/initrd" "$work/"
	inside "$tree" dracut -q --force --no-hostonly --early-microcode --nostrip --compress 'zstd -3' --kver "$linux" \
		--modules 'base systemd systemd-initrd systemd-udevd systemd-journald systemd-veritysetup dracut-systemd dm
			udev-rules rootfs-block fs-lib kernel-modules' \
		--drivers 'dm-verity erofs xfs overlay efivarfs crc32c_generic =drivers/ata =drivers/scsi =drivers/message
			=drivers/ufs =drivers/mmc =drivers/usb/host =drivers/usb/storage =drivers/pci/controller
			nvme mtip32xx virtio_pci virtio_mmio virtio_blk xen-blkfront' \
		--omit-drivers 'bnx2fc bnx2i cxgb3i cxgb4i libcxgbi csiostor qedf qedi' --add-drivers "${drivers//,/ }" \
		--filesystems erofs --install 'grep mkdir readlink' --include /mnt/initrd / /var/cache/initrd
	inside "$tree" lsinitrd /var/cache/initrd
	sed -nE 's|.*/([^/]+)\.ko(\.[a-z]+)?$|\1|p' "$work/log" | tr - _ >"$tree/var/cache/boot-drivers"
	grep -qx nvme "$tree/var/cache/boot-drivers" || die "the initrd lacks its disk drivers: $(tail -c 3000 "$work/log")"
}

check_accounts() {
	local loose
	loose=$(awk -F '[: ]' 'NR == FNR { id[$2] = $3; next } $3 > 100 && $3 < 65534 && id[$1] != $3 { print $1 }' \
		"$here/accounts.conf" "$tree/etc/passwd" "$tree/etc/group" | sort -u | xargs)
	[ -z "$loose" ] || die "the accounts $loose have no fixed ID: add them to $here/accounts.conf"
}

# Of the GPU drivers, the image has only i915, so that the usual small machine lights a monitor that is attached later.
check_display_driver() {
	# shellcheck disable=SC2016
	inside "$tree" sh -ec 'for module in $(modinfo -k "$0" -F depends i915 | tr , " ") i915; do modinfo -k "$0" -n "$module"; done' "$linux"
}

# The root shares its files with the tree through hard links, so outside /etc they are replaced, never edited.
configure_root() {
	mkdir -p "$root"/{efi,var,dev,proc,sys,run,tmp,root,home,mnt,media,srv}
	cp -al "$tree"/{usr,boot,bin,sbin,lib,lib64} "$root/"
	cp -a "$tree/etc" "$root/"
	cp -r --remove-destination "$here/root/." "$root/"
	install -D -m 644 -t "$root/usr/lib/python3/dist-packages/kedge_os" "$here"/kedge_os/*.py
	mkdir -p "$root"/{etc/kedge,etc/kedge-os,usr/share/kedge-os,usr/share/kedge/container}
	cp -al "$tree"/var/{lib/dpkg,cache/boot-drivers} "$root/usr/share/kedge-os/"
	cp -al "$tree"/root/.cache/kedge/container/linux-image-* "$root/usr/share/kedge/container/"
	{
		echo 'L /var/lib/dpkg - - - - /usr/share/kedge-os/dpkg'
		find "$tree/var" -mindepth 2 -regex '.*/\(dpkg\|apt\|systemd\|journal\|machines\|portables\|dbus\|private\)' -prune -o \
			-type d -printf 'd /var/%P %#m %U %G\n'
	} >"$root/usr/lib/tmpfiles.d/zz-kedge-os.conf"
	sed -i -e "\$a IMAGE_ID=kedge\nIMAGE_VERSION=$version\nIMAGE_BUILT=$EPOCHSECONDS" "$root/usr/lib/os-release"
	touch "$root/usr/lib/clock-epoch" # the earliest time that systemd accepts from a machine's clock
	rm -f "$root"/etc/{ssh/ssh_host_*,resolv.conf,motd} "$root"/usr/lib/systemd/import-pubring.* \
		"$root"/usr/bin/apt{,-*} "$root"/boot/initrd*
	rm -r "$root/etc/apt"
	mkdir -p "$root/etc/apt/apt.conf.d" # debsecan warns without it
	gpg --export "${keys[@]}" "${trusted[@]}" >"$root/usr/lib/systemd/import-pubring.gpg"
	echo "$url" >"$root/etc/kedge-os/update-url"
	cp "$here/accounts.conf" "$root/usr/lib/sysusers.d/00-kedge-os.conf"
	touch "$root/usr" # so that systemd-sysusers completes a host's own copy of /etc/passwd
	echo LANG=C.UTF-8 >"$root/etc/locale.conf"
	echo kedge >"$root/etc/hostname"
	: >"$root/etc/machine-id"
	ln -sf /run/kedge-os/issue "$root/etc/issue"
	inside "$root" python3 -m compileall -q /usr/lib/python3/dist-packages/kedge_os
	inside "$root" systemctl -q enable systemd-networkd kedge-os-{network,console,join,admin,boot-check}.service
	inside "$root" systemctl -q mask {apt-daily,apt-daily-upgrade,dpkg-db-backup,e2scrub_all,xfs_scrub_all}.timer \
		systemd-sysupdate{,-reboot}.timer systemd-{boot-update,firstboot,repart,hwdb-update}.service \
		{ldconfig,e2scrub_reap,smartmontools,sshd-keygen,dracut-shutdown}.service sleep.target netavark-dhcp-proxy.{service,socket}
	[ -z "$files" ] || tar -c -C "$files" . | tar -x -C "$root" --no-same-owner --no-overwrite-dir --keep-directory-symlink
}

build_uki() { # FILE PARAMETERS
	inside "$tree" ukify build --linux "/boot/vmlinuz-$linux" --uname "$linux" --initrd /var/cache/initrd \
		--os-release @root/usr/lib/os-release --output "$1" --cmdline "roothash=$hash root=/dev/mapper/root \
rootfstype=erofs ro quiet panic=10 rd.shell=0 rd.emergency=reboot rd.timeout=300 rd.systemd.wants=kedge-os-data.service \
systemd.crash_action=reboot systemd.gpt_auto=no systemd.ssh_auto=no net.naming_scheme=v257 intel_iommu=on iommu=pt $2"
}

build_update() {
	inside "$tree" mkfs.erofs --quiet -zlz4 -C65536 root.img root
	[ "$(stat -c %s "$work/root.img")" -le $SLOT_BYTES ] || die "the root exceeds its slot of 2 GiB: include less"
	inside "$tree" veritysetup format --root-hash-file=hash root.img verity.img
	hash=$(cat "$work/hash")
	build_uki kedge.efi "$cmdline"
}

partition() { # NUMBER SETTING...
	mkdir -p "$work/repart"
	printf '%s\n' '[Partition]' "${@:2}" >"$work/repart/$1.conf"
}

# The stick's partitions have their own UUIDs, so that a node never takes its root from a stick that was left in.
build_installer() {
	local data tree_of_hashes
	data=$(cat /proc/sys/kernel/random/uuid) tree_of_hashes=$(cat /proc/sys/kernel/random/uuid)
	build_uki installer.efi "systemd.verity_root_data=PARTUUID=$data systemd.verity_root_hash=PARTUUID=$tree_of_hashes \
systemd.unit=kedge-os-install.service module_blacklist=md_mod $cmdline"
	partition 1 Type=ebd0a0a2-b9e5-4433-87c0-68b6b72699c7 Label=KEDGE-SEED Format=vfat Size{Min,Max}Bytes=64M
	partition 2 Type=esp Label=installer-esp Format=vfat Size{Min,Max}Bytes=260M \
		CopyFiles=/mnt/installer.efi:/EFI/BOOT/BOOTX64.EFI CopyFiles=/mnt/kedge.efi:/kedge.efi
	partition 3 Type=root Label=installer-root CopyBlocks=/mnt/root.img "UUID=$data"
	partition 4 Type=root-verity Label=installer-verity CopyBlocks=/mnt/verity.img "UUID=$tree_of_hashes"
	inside "$tree" systemd-repart --offline=yes --empty=create --size=auto --sector-size=512 --seed=random --dry-run=no \
		--definitions=repart --no-pager installer.img
	mv "$work/installer.img" "$out/kedge-installer_$version.img"
}

load_options() {
	local name
	[ -z "$files" ] || files=$(realpath -m "$files")
	for name in "${STORED[@]}"; do
		[[ -z ${given[$name]:-} && -e $out/options ]] || continue
		printf -v "$name" %s "$(sed -n "s/^$name=//p" "$out/options")"
		[ -z "${!name}" ] || say "using --$name '${!name/:\/\/*@/://}' from $out/options"
	done
}

check_options() {
	local key
	[[ ${#keys[@]} -gt 0 && $url =~ ^https?:// ]] || die "specify a key and an HTTP(S) URL (see --help)"
	[[ $kernel =~ ^(|stable|backports)$ ]] || die "unknown kernel '$kernel': use stable or backports"
	[[ $keep =~ ^(|[1-9][0-9]*)$ ]] || die "--keep needs a number of versions, not '$keep'"
	[[ -z $files || -d $files ]] || die "the directory $files is missing: restore it, or pass --files ''"
	[[ -z $if_changed || -z $cache ]] || die "--if-changed needs Debian's latest packages: leave out --cache"
	[ "$(id -u)" -eq 0 ] || die "must run as root: it creates a chroot"
	for key in "${keys[@]}"; do
		gpg --list-secret-keys "$key" >/dev/null || die "GnuPG has no secret key '$key': create it, or set GNUPGHOME"
	done
	for key in "${keys[@]}" "${trusted[@]}"; do
		gpg --list-keys "$key" >/dev/null || die "GnuPG has no key '$key': import it, or set GNUPGHOME"
		if gpg --list-keys --with-colons "$key" | awk -F: '$1 ~ /^[ps]ub$/ && $12 ~ /s/ && $7 { n++ } END { exit !n }'; then
			say "warning: key '$key' expires, and nodes keep their copy of it: run gpg --quick-set-expire FINGERPRINT never"
		fi
	done
}

# Sets the image's version from the package, which it builds if none was given.
prepare_package() {
	local release
	if [ -z "$package" ]; then
		say "build the package for Debian 13"
		package=$("$here/../package-chroot.sh" --debian trixie | grep '/kedge_[^/]*$')
	fi
	[ -f "$package" ] || die "the package $package is missing: leave out --package to build it"
	# Debian 13 has renamed the libraries whose time_t grew.
	[[ $(dpkg-deb -f "$package" Depends) = *libuv1t64* ]] ||
		die "$package is not the package kedge for Debian 13: leave out --package to build it"
	release=$(dpkg-deb -f "$package" Version)
	version=${release%%-*}-$revision
	[[ $version =~ ^[0-9][0-9a-z.-]{0,28}$ ]] || die "invalid version '$version': use up to 29 letters, digits, dots and hyphens"
	[ ! -e "$out/updates/kedge_$version.efi" ] || die "version $version exists in $out/updates: use another --revision"
}

while [ $# -gt 0 ]; do
	case "$1" in
	--package | --url | --revision | --out | --kernel | --include | --drivers | --files | --cmdline | --cache | --keep)
		[ $# -gt 1 ] || die "$1 needs a value (see --help)"
		printf -v "${1#--}" %s "$2"
		given[${1#--}]=1
		shift
		;;
	--key | --trust)
		[ $# -gt 1 ] || die "$1 needs a value (see --help)"
		if [ "$1" = --key ]; then keys+=("$2"); else trusted+=("$2"); fi
		shift
		;;
	--no-installer) installer='' ;;
	--if-changed) if_changed=1 ;;
	-h | --help) exec sed -n '3,26s/^# \{0,1\}//p' "$0" ;;
	*) die "unknown option '$1' (see --help)" ;;
	esac
	shift
done
load_options
check_options
prepare_package

mkdir -p "$out/updates" "${cache:-$out}"
work=$(mktemp -d "$(realpath "${cache:-$out}")/work.XXXXXX")
trap 'rm -rf --one-file-system "$work"' EXIT
trap 'exit 130' INT TERM HUP
tree=$(realpath "${cache:-$work}")/tree root=$work/root
read_published

cached install_debian "$here"/{packages,accounts.conf} <(echo "$include ${kernel#stable}")
linux=$(ls "$tree/usr/lib/modules")
cached install_kedge "$package"
describe_build
if ! report_changes && [ -n "$if_changed" ]; then
	exit 0
fi
cached build_initrd <(find "$here/initrd" -type f -exec cat {} +) <(echo "$drivers")
cached download_container_kernel "$tree/usr/libexec/kedge/kedge-container"
check_accounts
check_display_driver
say "build version $version"
configure_root
build_update
[ -z "$installer" ] || build_installer
publish
say "version $version is in $(realpath "$out")"
