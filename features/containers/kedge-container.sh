#!/bin/bash
# SPDX-License-Identifier: Apache-2.0
# Turns container images into the parts of a VM. `kedge run` and `kedge apply` call it; see docs/internals/containers.md.
#
# usage: kedge-container resolve IMAGE             print the digest of docker://REGISTRY/NAME:TAG
#        kedge-container volumes IMAGE DIGEST      print the volumes that it declares
#        kedge-container root IMAGE DIGEST FILE    write the image's file system to FILE
#        kedge-container unpack                    the same from ./image to ./root.img; the caller confines it
#        kedge-container volume FILE               write an empty file system to FILE
#        kedge-container data SOURCE FILE          the same with the content of a directory or a tar file
#        kedge-container kernel                    download the guest's kernel, and print its directory
#        kedge-container boot                      add the initial RAM disk, and print that directory
#        kedge-container login REGISTRY [OPTION...]
#
# On failure, the last line of its output is the reason.
set -euo pipefail
umask 022
PATH=$PATH:/usr/sbin:/sbin
self=$(readlink -f "$0")
config=$HOME/.config/containers
cache=${XDG_CACHE_HOME:-$HOME/.cache}/kedge/container
installed=/usr/share/kedge/container # a kernel for machines without APT
modules=(virtio_pci virtio_blk virtio_net af_packet ext4 crc32c_generic button evdev virtio_rng virtio_balloon tun fuse
	virtio_console ptp_kvm overlay)
# The kernel loads these when a program needs them, as VPN services do.
optional=(wireguard nf_tables nft_{chain_nat,compat,ct,fib_inet,limit,masq,nat,redir,reject_inet} ip{,6}table_{filter,mangle,nat,raw}
	ip{,6}t_REJECT xt_{addrtype,comment,connmark,conntrack,mark,MASQUERADE,multiport,nat,REDIRECT,state,TCPMSS,tcpudp})
volume_paths='.config.Volumes // {} | keys | map(sub("^/*"; "/")) | join(" ")'
work=
layer_cache=

die() {
	echo "$*" >&2
	exit 1
}

# The fault is this machine's, so a job is tried again on another node.
lacks() {
	echo "$*" >&2
	exit 75
}

need() { # PROGRAM:PACKAGE...
	local item
	for item; do
		command -v "${item%:*}" >/dev/null || lacks "containers need the package ${item#*:} on this machine"
	done
}

# ---- images ----

# Runs a program that sees the system's programs and $work/box, which is /box. Options of bwrap may precede it.
confine() {
	mkdir -p "$work/box"
	bwrap 9<&- --unshare-ipc --unshare-pid --unshare-uts --die-with-parent --new-session --cap-drop ALL --ro-bind /usr /usr \
		--symlink usr/bin /bin --symlink usr/sbin /sbin --symlink usr/lib /lib --symlink usr/lib64 /lib64 \
		--dev /dev --bind "$work/box" /box --dir /box/tmp --symlink /box/tmp /tmp --symlink /box/tmp /var/tmp \
		--chdir /box --setenv HOME /home --unsetenv XDG_RUNTIME_DIR --unsetenv XDG_CONFIG_HOME --unsetenv TMPDIR \
		--setenv PATH /usr/bin:/usr/sbin "$@"
}

# The first file in which skopeo, podman or docker would have stored a login.
auth_file() {
	local file
	for file in "${REGISTRY_AUTH_FILE:-}" "$config/auth.json" "${XDG_RUNTIME_DIR:-/run/user/$UID}/containers/auth.json" \
		"$HOME/.docker/config.json"; do
		if [ -r "$file" ]; then
			echo "$file"
			return
		fi
	done
}

# skopeo also gets the network, its settings and the logins.
registry() {
	local path options=()
	for path in /etc/{containers,docker/certs.d,ssl/certs,hosts,resolv.conf,nsswitch.conf,passwd}; do
		[ ! -r "$path" ] || options+=(--ro-bind "$path" "$path")
	done
	[ ! -d "$config" ] || options+=(--ro-bind "$config" /home/.config/containers)
	[ -z "$layer_cache" ] || options+=(--bind "$layer_cache" /layers)
	path=$(auth_file)
	[ -z "$path" ] || options+=(--ro-bind "$path" /auth.json)
	if ! confine "${options[@]}" --setenv REGISTRY_AUTH_FILE /auth.json skopeo --override-os linux --override-arch amd64 "$@" 2>"$work/error"; then
		path=$(tail -n 1 "$work/error" | sed -E 's/.* msg="(.*)" *$/\1/; s/\\"/"/g; s/^Error parsing image name "[^"]*": //')
		case $path in
		*nauthorized* | *"authentication required"* | *denied*) die "access denied: check the name, or run kedge registry login" ;;
		*"HTTP response to HTTPS"*) die "the registry does not use TLS; to allow that, set insecure = true for it in $config/registries.conf" ;;
		*x509*) die "the registry has no trusted certificate; save its CA as $config/certs.d/HOST/ca.crt" ;;
		*"manifest unknown"*) die "image or tag not found in the registry" ;;
		*) die "$path" ;;
		esac
	fi
}

resolve() {
	local digest
	need skopeo:skopeo bwrap:bubblewrap
	registry inspect --raw "$1" >"$work/manifest"
	digest=$(sha256sum <"$work/manifest")
	echo "sha256:${digest%% *}"
}

# A layer can expand without bound, and this machine may be a node.
keep_space() { # PID
	while kill -0 "$1" 2>/dev/null; do
		(($(stat -f -c '%a * %S' .) > 1 << 30)) || lacks "less than 1 GiB is left; set XDG_CACHE_HOME"
		sleep 0.1
	done
	wait "$1"
}

# Runs confined, in a directory with image/. The file system has the image in rootfs/, and its settings.
unpack() {
	local blob layers
	need jq:jq mke2fs:e2fsprogs
	blob=image/$(jq -r '.config.digest | sub(".*:"; "")' image/manifest.json)
	[ "$(jq -r '.os + "/" + .architecture' "$blob")" = linux/amd64 ] || die "the image is not for linux/amd64"
	mkdir disk
	jq -r '.layers[].digest | sub(".*:"; "image/")' image/manifest.json >layers
	mapfile -t layers <layers
	jq -j '.config // {} | (.Entrypoint // [] | select(. != [""]) | .[] | "entrypoint=" + .), (.Cmd // [] | .[] | "command=" + .),
		(.Env // [] | .[] | "env=" + .), ({user: .User, workdir: .WorkingDir, "stop-signal": .StopSignal} | to_entries[] |
		select(.value // "" | length > 0) | .key + "=" + .value) | . + "\u0000"' "$blob" >disk/config
	jq -j '.config // {} | (.Shell // ["/bin/sh", "-c"]) as $shell | .Healthcheck // {} |
		(.Test // [] | if .[0] == "CMD" then .[1:] elif .[0] == "CMD-SHELL" then $shell + .[1:] else [] end | "check=" + .[]),
		({interval: .Interval, timeout: .Timeout, "start-period": .StartPeriod, "start-interval": .StartInterval} |
		to_entries[] | select(.value > 0) | "check-\(.key)=\(.value / 1e9 | ceil)"),
		(select(.Retries > 0) | "check-retries=\(.Retries)") | . + "\u0000"' "$blob" >>disk/config
	"${self%/*}/kedge-layers" root.img disk "${layers[@]}" &
	keep_space $!
	# ext4 leaves its first 1024 bytes unused.
	jq -j "$volume_paths" "$blob" >volumes
	printf '\0kedge-container%d%s' "$(grep -zcm 1 ^check= disk/config)" "$(head -c 512 volumes)" 1<>root.img
	[ -e layers.spool ] || rm -r image # an encrypted node overwrites both
}

pinned() { # IMAGE DIGEST
	local name=${1%@*}
	[[ ${name##*/} != *:* ]] || name=${name%:*}
	echo "$name@$2"
}

volumes() {
	need skopeo:skopeo bwrap:bubblewrap jq:jq
	registry --command-timeout 20s inspect --config "$(pinned "$1" "$2")" | confine --unshare-net jq -r "$volume_paths"
}

# Fills image/. skopeo skips the layers that the cache has. It converts the configuration, so that is read as it is.
fetch() { # IMAGE
	local blob box=$work/box layout=layout.${work##*.}
	mkdir -p "$cache/layers/sha256" "$box/image"
	# skopeo renames blobs from the layout into the cache, so both must be in one mount.
	layer_cache=$cache/layers registry copy --quiet --remove-signatures --dest-shared-blob-dir /layers \
		--dest-oci-accept-uncompressed-layers "$1" "oci:/layers/$layout"
	mv -T "$cache/layers/$layout" "$box/layout"
	blob=$(confine --unshare-net jq -r '.manifests[0].digest' layout/index.json)
	[[ $blob =~ ^sha256:[0-9a-f]{64}$ ]] || die "the image has no SHA-256 digest"
	cp -P "$cache/layers/${blob/://}" "$box/image/manifest.json"
	for blob in $(confine --unshare-net jq -r '.config.digest, .layers[].digest' image/manifest.json); do
		[[ $blob =~ ^sha256:[0-9a-f]{64}$ ]] || die "the image has no SHA-256 digests"
		touch -ch "$cache/layers/${blob/://}"
		cp -P --remove-destination --reflink=auto "$cache/layers/${blob/://}" "$box/image"
	done
	blob=$(confine --unshare-net jq -r '.config.digest' image/manifest.json)
	registry inspect --config --raw "$1" >"$work/config"
	mv -T "$work/config" "$box/image/${blob#*:}"
	find "$cache/layers" -type f -mtime +60 -delete
	find "$cache/layers" -maxdepth 1 -name 'layout.*' -mtime +1 -exec rm -rf {} + # of pulls that failed
}

root() {
	need skopeo:skopeo bwrap:bubblewrap jq:jq mke2fs:e2fsprogs
	fetch "$(pinned "$1" "$2")"
	confine --unshare-net --ro-bind "$self" /script --ro-bind /etc/mke2fs.conf /etc/mke2fs.conf --proc /proc \
		--ro-bind "${self%/*}/kedge-layers" /kedge-layers bash /script unpack 2>"$work/error" ||
		die "cannot unpack the image: $(head -n 1 "$work/error")"
	[ ! -L "$work/box/root.img" ] || die "cannot unpack the image"
	cp --sparse=always "$work/box/root.img" "$3"
}

# The guest grows it to the size of its volume, which repeats the number of inodes for each 128 MiB.
volume() { # FILE [UUID]
	need mke2fs:e2fsprogs
	mke2fs -q -t ext4 -b 4096 -I 256 -N 8192 -m 0 -J size=12 -U "${2:-random}" -E "root_owner=0:0${2:+,hash_seed=$2}" \
		"$work/volume.img" 32M >/dev/null
	cp --sparse=always "$work/volume.img" "$1"
}

# GNU tar checks an archive first, because kedge-layers tolerates a missing end.
as_archive() { # SOURCE
	if [ -d "$1" ]; then
		tar -C "$1" --create --numeric-owner --xattrs --warning=no-file-ignored .
	else
		tar --list --force-local --file "$1" >/dev/null && cat "$1"
	fi
}

# The empty base tells kedge-init that the files are not copies from the image.
data() { # SOURCE FILE
	need bwrap:bubblewrap mke2fs:e2fsprogs
	mkdir -p "$work/box/disk"
	: >"$work/box/disk/base"
	as_archive "$1" 2>"$work/error" | {
		confine --unshare-net --ro-bind /etc/mke2fs.conf /etc/mke2fs.conf --proc /proc \
			--ro-bind "${self%/*}/kedge-layers" /kedge-layers /kedge-layers --data data.img disk "" && cat >/dev/null
	} 2>>"$work/error" || die "$(head -n 1 "$work/error")"
	[ ! -L "$work/box/data.img" ] || die "cannot unpack the data"
	cp --sparse=always "$work/box/data.img" "$2"
}

# ---- the kernel and the initial RAM disk ----

archive() { # DIRECTORY: the same bytes for the same content
	find "$1" -exec touch -h -d @0 {} +
	(cd "$1" && find . -mindepth 1 -print0 | LC_ALL=C sort -z | cpio --null --create --format newc --owner 0:0 --reproducible --quiet)
}

files_of() { # VERSION MODULE...: in the order of their dependencies
	{ modprobe -d "$work/packages" -S "$1" --show-depends --all "${@:2}" 2>/dev/null || true; } |
		awk '$1 == "insmod" && !seen[$2]++ { print $2 }'
}

copy_modules() { # VERSION
	local file n=10 directory=$work/base/lib/modules/$1
	[ -e "$work/packages/lib" ] || ln -s usr/lib "$work/packages/lib"
	depmod -b "$work/packages" "$1"
	files_of "$1" "${modules[@]}" | while read -r file; do
		n=$((n + 1))
		xz -dcf "$file" >"$work/base/modules/$n-$(basename "$file" .xz)"
	done
	mkdir -p "$directory" "$work/base/sbin"
	files_of "$1" "${optional[@]}" | while read -r file; do
		xz -dcf "$file" | xz -1 --threads=1 --check=crc32 >"$directory/$(basename "$file" .xz).xz"
	done
	depmod -b "$work/base" "$1" 2>/dev/null
	rm "$directory"/*.bin
	ln -s /busybox "$work/base/sbin/modprobe"
}

# Debian's kernel for virtual machines, and busybox. Neither is installed.
download_kernel() { # PACKAGE
	local parts # Debian 14 has the kernel and its modules in further packages
	mapfile -t parts < <(apt-cache depends "$1" 2>/dev/null | grep -oE 'linux-(base|binary|modules)-[0-9].*$')
	(cd "$work" && apt-get download -qq "$1" "${parts[@]}" busybox-static) >/dev/null 2>&1 || return 1
	for package in "$work"/*.deb; do
		dpkg-deb -x "$package" "$work/packages"
	done
	mkdir -p "$work"/base/{dev,disks,modules,proc,root,run,sys} "$work/result"
	copy_modules "${1#linux-image-}"
	cp "$(find "$work/packages" -type f -path '*/bin/busybox')" "$work/base/busybox"
	cp "$(find "$work/packages" -type f -name 'vmlinuz*' -print -quit)" "$work/result/vmlinuz"
	archive "$work/base" >"$work/result/base.cpio"
	echo "${modules[*]} ${optional[*]}" >"$work/result/modules"
	rm -rf "${cache:?}/$1"
	mv -T "$work/result" "$cache/$1"
}

newest_in() { # DIRECTORY
	[ ! -d "$1" ] || find "$1" -mindepth 1 -maxdepth 1 -name 'linux-image-*' | sort -V | tail -n 1
}

# Without a network, the newest one in the cache will do.
kernel() {
	local package newest
	newest=$(newest_in "$installed")
	if [ -n "$newest" ]; then
		mkdir -p "$cache/installed"
		ln -sf "$newest"/{vmlinuz,base.cpio} "$cache/installed"
		echo "$cache/installed"
		return
	fi
	package=$(apt-cache depends linux-image-cloud-amd64 2>/dev/null | grep -om 1 'linux-image-[0-9].*-cloud-amd64$' || true)
	if [ -n "$package" ] && ! grep -qsx "${modules[*]} ${optional[*]}" "$cache/$package/modules"; then
		need cpio:cpio depmod:kmod xz:xz-utils
		"$self" download-kernel "$package" 2>/dev/null || "$self" download-kernel "$package" 2>/dev/null || true
	fi
	newest=$(newest_in "$cache")
	[ -n "$newest" ] || die "cannot download the package linux-image-cloud-amd64; update Debian's package lists, or copy $cache from a machine that has it"
	echo "$newest"
}

boot() {
	local directory
	need cpio:cpio
	directory=$(kernel)
	mkdir "$work/init"
	install -m 755 "${self%/*}/kedge-init" "$work/init/init"
	# For blank data volumes. It has the same bytes each time, so that containers share their boot files.
	E2FSPROGS_FAKE_TIME=1700000000 volume "$work/init/volume" 6b656467-6500-4000-8000-766f6c756d65
	gzip --fast --no-name "$work/init/volume"
	cat >"$work/init/dhcp" <<-'EOF'
		#!/busybox sh
		[ "$1" != deconfig ] || exec ip -4 address flush dev "$interface"
		[ "$1" = bound ] || [ "$1" = renew ] || exit 0
		. /hosts
		[ -z "$mtu" ] || ip link set "$interface" mtu "$mtu"
		ip address replace "$ip/${mask:-32}" broadcast + dev "$interface" 2>/dev/null || ip address add "$ip/${mask:-32}" dev "$interface"
		[ -z "$router" ] || ip route add default via "${router%% *}" dev "$interface" metric "$(cat "/sys/class/net/$interface/ifindex")"
		{
			[ -z "${search:-$domain}" ] || echo "search ${search:-$domain}"
			for server in $dns; do echo "nameserver $server"; done
		} >"/run/resolv.dhcp.$interface"
		[ -s /run/resolv.static ] || cat /run/resolv.dhcp.* >/run/resolv.conf
	EOF
	cat >"$work/init/hosts" <<-'EOF'
		address=$(ip -o address show scope global | awk 'NR == 1 { sub("/.*", "", $4); print $4 }')
		lines=$(sed "s/^/${address:-${ip:-127.0.1.1}} /" /run/names)
		grep -qxF "$lines" /run/hosts || printf '127.0.0.1 localhost\n::1 localhost\n%s\n' "$lines" | cat - /run/hosts.extra >/run/hosts
	EOF
	chmod 755 "$work/init/dhcp"
	archive "$work/init" | cat "$directory/base.cpio" - >"$work/initrd.img"
	mv "$work/initrd.img" "$directory/initrd.img"
	echo "$directory"
}

command=${1:-}
shift || true
case $command in
unpack) unpack ;;
login)
	need skopeo:skopeo
	mkdir -p "$config"
	exec skopeo login --authfile "${REGISTRY_AUTH_FILE:-$config/auth.json}" "$@"
	;;
resolve | volumes | root | volume | data | kernel | download-kernel | boot)
	mkdir -p "$cache"
	# A process that was killed has left its directory unlocked.
	find "$cache" -maxdepth 1 -name 'work.*' -mmin +1 -exec flock -n {} rm -rf {} \; 2>/dev/null || true
	work=$(mktemp -d "$cache/work.XXXXXX")
	exec 9<"$work" && flock 9
	trap 'rm -rf "$work"' EXIT
	trap 'exit 130' INT TERM
	"${command//-/_}" "$@"
	;;
*) die "usage: see the beginning of $self" ;;
esac
