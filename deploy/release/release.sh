#!/usr/bin/env bash
# SPDX-License-Identifier: Apache-2.0
# Builds every product of this commit, and adds it to DIR, the signed directory of releases that a web server publishes.
#
# usage: deploy/release/release.sh [--only PRODUCTS] [--targets TARGETS] [--cache CACHE] DIR [-- IMAGE_OPTION...]
#
#   --only PRODUCTS    some of: packages,sources,manual,kubernetes,terraform,ansible,image
#   --targets TARGETS  the packages to build; by default bookworm-amd64,trixie-amd64,bookworm-arm64,trixie-arm64
#   --cache CACHE      keeps the chroots and objects; build/release-cache by default
#   IMAGE_OPTION       passed to deploy/os/build.sh
#
# Needs root, a committed checkout, the settings of deploy/release/publisher.sh, and Go. It installs the Debian packages that
# it needs. See docs/internals/releases.md.
#
# DIR/SHA256SUMS lists every file, and is signed. A run verifies DIR against that list, so that it signs nothing that was added
# on the server. It works in DIR.new, a copy made of hard links, where files are replaced and never edited. The copy becomes
# DIR once it is complete, so a failed run publishes nothing.
set -euo pipefail
umask 022

readonly PRODUCTS=(packages sources manual kubernetes terraform ansible image)
readonly IMAGES_KEPT=3
top=$(cd "$(dirname "$0")/../.." && pwd)
only=${PRODUCTS[*]} targets=bookworm-amd64,trixie-amd64,bookworm-arm64,trixie-arm64
cache=$top/build/release-cache dir='' image_options=()
# shellcheck source=deploy/release/publisher.sh
. "$top/deploy/release/publisher.sh"
export KEDGE_MAINTAINER KEDGE_URL KEDGE_KEY

die() {
	echo "release: $*" >&2
	exit 1
}
say() { printf 'release: [%2d:%02d] %s\n' $((SECONDS / 60)) $((SECONDS % 60)) "$*" >&2; }
wants() { [[ " $only " = *" $1 "* ]]; }

sign() { # FILE SIGNATURE
	rm -f "$2"
	gpg --batch "${keys[@]/#/--local-user=}" --output "$2" --detach-sign "$1"
}

# Prints the checksum of every file below DIRECTORY, except for the list itself and its signature.
checksums() { # DIRECTORY
	(cd "$1" && find . ! -type d ! -path ./SHA256SUMS ! -path ./SHA256SUMS.gpg -printf '%P\0' | LC_ALL=C sort -z | xargs -0r sha256sum)
}

check_settings() {
	local name key
	for name in KEDGE_MAINTAINER KEDGE_URL KEDGE_KEY; do
		[ -n "${!name}" ] || die "$name is empty: set it in deploy/release/publisher.sh"
	done
	[[ $KEDGE_MAINTAINER =~ ^[^\<]+\ \<[^@]+@[^@]+\>$ ]] || die "KEDGE_MAINTAINER is '$KEDGE_MAINTAINER': write it as 'Name <address>'"
	[[ $KEDGE_URL =~ ^https?:// ]] || die "KEDGE_URL is '$KEDGE_URL': use an HTTP(S) address"
	for name in $only; do
		[[ " ${PRODUCTS[*]} " = *" $name "* ]] || die "unknown product '$name' (see --help)"
	done
	for name in $targets; do
		[[ $name =~ ^(bookworm|trixie)-(amd64|arm64)$ ]] || die "unknown target '$name' (see --help)"
	done
	[ "$(id -u)" -eq 0 ] || die "must run as root, because it builds in chroots"
	name=$(git -C "$top" status --porcelain) || die "$top is no Git checkout: clone the repository"
	[ -z "$name" ] || die "the checkout has uncommitted changes, so its version would be wrong: commit or remove them"
	name=$(git -C "$top" tag --points-at HEAD --list 'v[0-9]*' | grep -vxF "v$release") &&
		die "the tag $name differs from the version $release in CMakeLists.txt: correct one of them"
	! wants kubernetes && ! wants terraform || "$top/deploy/go/go.sh" version >/dev/null || die "install Go, or use --only"
	"$top/deploy/install-deps.sh" release >&2
	for key in "${keys[@]}"; do
		gpg --list-secret-keys "$key" >/dev/null || die "GnuPG has no secret key '$key': import it, or set GNUPGHOME"
	done
	for key in "${next_keys[@]}"; do
		gpg --list-keys "$key" >/dev/null || die "GnuPG has no key '$key': import it, or set GNUPGHOME"
	done
}

# Verifies DIR, and copies it to the stage.
open_stage() {
	local changed
	[[ -e $dir || ! -e $dir.old ]] || mv "$dir.old" "$dir" # after an interrupted exchange
	mkdir -p "$dir"
	! mountpoint -q "$dir" || die "$dir is a mount point, which cannot be replaced: use a directory below it"
	if [ -n "$(ls -A "$dir")" ]; then
		gpg -q --verify "$dir/SHA256SUMS.gpg" "$dir/SHA256SUMS" ||
			die "$dir has no validly signed SHA256SUMS: restore it, import the key that signed it, or name a new directory"
		changed=$(checksums "$dir" | sort - "$dir/SHA256SUMS" | uniq -u | cut -c 67- | sort -u | sed -n 1,5p | paste -sd ' ')
		[ -z "$changed" ] || die "$dir has changed since it was signed: restore or remove $changed"
	fi
	rm -rf "$stage" "$dir.old"
	cp -al "$dir" "$stage"
	trap 'rm -rf --one-file-system "$stage" "$work"' EXIT
}

close_stage() {
	rm -f "$stage"/{SHA256SUMS,kedge.gpg}
	gpg --export "${keys[@]}" "${next_keys[@]}" >"$stage/kedge.gpg"
	checksums "$stage" >"$work/SHA256SUMS"
	mv "$work/SHA256SUMS" "$stage/"
	sign "$stage/SHA256SUMS" "$stage/SHA256SUMS.gpg"
	sync --file-system "$stage"
	mv "$dir" "$dir.old"
	mv "$stage" "$dir"
	rm -rf "$dir.old"
}

# Prints the newest package kedge that is published for a Debian release.
newest_package() { # CODENAME
	local found
	found=$(compgen -G "$stage/apt/$1/kedge_*_amd64.deb" | sort -V | tail -n 1)
	[ -n "$found" ] || die "$dir has no package for $1: release the product packages for $1-amd64 first"
	echo "$found"
}

# The package kedge-keyring brings new signing keys to the nodes. It is built again whenever the keys change.
add_keyring() { # REPOSITORY
	local tree=$work/keyring digest
	rm -rf "$tree"
	mkdir -p "$tree"/{DEBIAN,usr/share/keyrings}
	gpg --export "${keys[@]}" "${next_keys[@]}" >"$tree/usr/share/keyrings/kedge.gpg"
	digest=$(sha256sum "$tree/usr/share/keyrings/kedge.gpg" | cut -c 1-8)
	! compgen -G "$1/kedge-keyring_*.k${digest}_all.deb" >/dev/null || return 0
	rm -f "$1"/kedge-keyring_*
	printf '%s\n' 'Package: kedge-keyring' "Version: $(date -u +%Y%m%d%H%M%S).k$digest" 'Architecture: all' 'Section: misc' \
		'Priority: optional' "Maintainer: $KEDGE_MAINTAINER" "Description: keys that sign Kedge's APT repository" >"$tree/DEBIAN/control"
	dpkg-deb --root-owner-group --build "$tree" "$1" >/dev/null
}

sign_repositories() {
	local repository package
	for repository in "$stage"/apt/*/; do
		[ -d "$repository" ] || continue
		for package in "$stage/$version"/kubernetes/*.deb; do
			[ ! -e "$package" ] || ln -f "$package" "$repository"
		done
		add_keyring "$repository"
		"$top/deploy/repository.sh" "$repository" "${key_options[@]}"
	done
}

# A published package is never replaced, because APT would find other bytes under the same version.
release_packages() {
	local target debian
	for target in $targets; do
		debian=${target%-*}
		! compgen -G "$stage/apt/$debian/kedge-witness_${package_version}_${target#*-}.deb" >/dev/null || continue
		say "packages for $target"
		"$top/deploy/package-chroot.sh" --debian "$debian" --arch "${target#*-}" "$cache/$target" >/dev/null
		mkdir -p "$stage/apt/$debian"
		cp "$cache/$target"/*.{deb,buildinfo} "$stage/apt/$debian/"
	done
}

release_sources() { # DIRECTORY
	git -C "$top" archive --prefix="kedge-$version/" --output="$1/kedge-$version.tar.gz" HEAD
}

release_manual() { "$top/deploy/manual.sh" "$1"; }
release_kubernetes() { "$top/features/kubernetes/build.sh" --release "$1" --version "$version"; }
release_ansible() { "$top/deploy/ansible/build.sh" --release "$1" --version "$version"; }

# The provider's schema comes from the command in the packages, which runs in the chroot that built it.
release_terraform() { # DIRECTORY
	local target sums
	target=$(grep -m 1 -e -amd64 <<<"${targets// /$'\n'}") || die "the provider needs a target for amd64"
	[ -e "$cache/$target/kedge_${package_version}_amd64.deb" ] ||
		"$top/deploy/package-chroot.sh" --debian "${target%-*}" "$cache/$target"
	printf '#!/bin/bash\nexec unshare --root=%q /build/kedge "$@"\n' "$cache/$target/tree" >"$work/kedge"
	chmod +x "$work/kedge"
	"$top/deploy/terraform/build.sh" --kedge "$work/kedge" --release "$1" --version "$version"
	find "$1" -name '*_SHA256SUMS' | while read -r sums; do sign "$sums" "$sums.sig"; done
}

release_image() {
	local package
	package=$(newest_package trixie)
	say "image with ${package##*/}"
	"$top/deploy/os/build.sh" --package "$package" --url "${KEDGE_URL%/}/image/updates/" --out "$stage/image" \
		--if-changed --keep $IMAGES_KEPT "${key_options[@]}" "${trust_options[@]}" "${image_options[@]}"
}

while [ $# -gt 0 ]; do
	case "$1" in
	--only | --targets | --cache)
		[ $# -gt 1 ] || die "$1 needs a value (see --help)"
		printf -v "${1#--}" %s "$2"
		shift
		;;
	--)
		image_options=("${@:2}")
		break
		;;
	-h | --help) exec sed -n '3,13s/^# \{0,1\}//p' "$0" ;;
	-*) die "unknown option '$1' (see --help)" ;;
	*) dir=$(realpath -m "$1") ;;
	esac
	shift
done
[ -n "$dir" ] || die "specify the directory of releases (see --help)"
only=${only//,/ } targets=${targets//,/ } cache=$(realpath -m "$cache") stage=$dir.new
release=$("$top/deploy/release/version.sh")
version=$("$top/deploy/release/version.sh" --semantic) package_version=$("$top/deploy/release/version.sh" --debian)
read -ra keys <<<"$KEDGE_KEY"
read -ra next_keys <<<"$KEDGE_NEXT_KEY"
key_options=() trust_options=()
for key in "${keys[@]}"; do key_options+=(--key "$key"); done
for key in "${next_keys[@]}"; do trust_options+=(--trust "$key"); done
check_settings

mkdir -p "$cache" "$(dirname "$dir")"
exec 9<"$(dirname "$dir")"
flock --nonblock 9 || die "another release is being made beside $dir: wait for it"
work=$(mktemp -d "$cache/work.XXXXXX")
trap 'rm -rf "$work"' EXIT
trap 'exit 130' INT TERM HUP
open_stage
for product in "${PRODUCTS[@]}"; do
	wants "$product" || continue
	if [[ $product =~ ^(packages|image)$ ]]; then
		"release_$product"
	elif [ -e "$stage/$version/$product" ]; then
		say "$product $version is already published"
	else
		say "$product $version"
		mkdir -p "$stage/$version/$product"
		"release_$product" "$stage/$version/$product" >&2
	fi
done 9<&-
sign_repositories 9<&-
close_stage 9<&-
say "$version is in $dir: publish that directory at $KEDGE_URL"
