#!/usr/bin/env bash
# SPDX-License-Identifier: Apache-2.0
# Creates a signed apt repository in a directory of packages, for any web server. Rerun it after adding a package.
#
# usage: deploy/repository.sh DIR [--key ID]...      ID selects the gpg signing key; each further one signs too
#
# Packages for Debian 12 and 13 need separate directories. It also writes kedge.gpg, the public key, which each machine
# has to trust. Needs apt-utils and gnupg, and no root.
set -euo pipefail

dir='' keys=()
die() {
	echo "repository: $*" >&2
	exit 1
}
while [ $# -gt 0 ]; do
	case "$1" in
	--key)
		keys+=("${2:?--key needs the ID of a key}")
		shift
		;;
	-h | --help)
		sed -n '3,8s/^# \{0,1\}//p' "$0"
		exit 0
		;;
	-*)
		echo "repository: unknown option '$1' (see --help)" >&2
		exit 2
		;;
	*) dir=$1 ;;
	esac
	shift
done
[ -d "$dir" ] || die "specify the directory that contains the packages (see --help)"
for tool in apt-ftparchive gpg; do command -v "$tool" >/dev/null || die "$tool is missing: apt install apt-utils gnupg"; done
cd "$dir"
compgen -G '*.deb' >/dev/null || die "$dir has no packages: deploy/package.sh --out $dir"
if [ ${#keys[@]} -eq 0 ]; then
	mapfile -t keys < <(gpg --batch --list-secret-keys --with-colons | awk -F: '$1 == "sec" {print $5}')
	[ ${#keys[@]} -gt 0 ] || die "gpg has no secret key: gpg --quick-generate-key 'Packages of our shop' default sign never"
	[ ${#keys[@]} -eq 1 ] || die "gpg has several secret keys: choose one by --key: ${keys[*]}"
fi
if gpg --batch --list-keys --with-colons "${keys[@]}" | awk -F: '$1 ~ /^[ps]ub$/ && $12 ~ /s/ && $7 { n++ } END { exit !n }'; then
	echo "repository: warning: a signing key expires, and APT then refuses updates:" \
		"run gpg --quick-set-expire FINGERPRINT never, run this again, and give every node the new kedge.gpg" >&2
fi

new=$(mktemp -d .new.XXXXXX)
trap 'rm -rf "$new"' EXIT
trap 'exit 130' INT TERM HUP
apt-ftparchive packages . >"$new/Packages"
(cd "$new" && apt-ftparchive -o APT::FTPArchive::Release::Origin=kedge -o APT::FTPArchive::Release::Suite=stable \
	release .) >"$new.release"
mv "$new.release" "$new/Release"
gpg --batch --yes "${keys[@]/#/--local-user=}" --clearsign -o "$new/InRelease" "$new/Release"
gpg --batch --export "${keys[@]}" >"$new/kedge.gpg"
mv "$new"/* . # InRelease has the sums of Packages: a machine that reads in between tries again
