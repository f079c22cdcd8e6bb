#!/usr/bin/env bash
# SPDX-License-Identifier: Apache-2.0
# usage: tests/runner/unpack.sh DIRECTORY CODENAME PACKAGE...
# Unpacks packages of another Debian release into DIRECTORY, without their dependencies and without changing the
# machine's APT. That suits programs in Go, which need only the C library.
set -euo pipefail
directory=$(realpath --canonicalize-missing "$1") codename=$2
shift 2
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"
mkdir -p lists/partial "$directory"
own=$(sed -n 's/^VERSION_CODENAME=//p' /etc/os-release)
# shellcheck disable=SC2016 # APT's own variables
mirror=$(apt-get indextargets --format '$(ORIGIN) $(CODENAME) $(REPO_URI)' 'Identifier: Packages' |
	awk -v own="$own" '$1 == "Debian" && $2 == own && !found++ { print $3 }')
if [ -z "$mirror" ]; then
	echo "unpack: APT has no mirror of Debian $own: add one, and run apt-get update" >&2
	exit 1
fi
echo "deb [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] $mirror $codename main" >sources.list
apt=(apt-get -qq -o "Dir::Etc::SourceList=$work/sources.list" -o Dir::Etc::SourceParts=- -o "Dir::State::Lists=$work/lists"
	-o "Dir::Cache=$work" -o APT::Sandbox::User=root -o Acquire::Languages=none)
"${apt[@]}" update
"${apt[@]}" download "$@"
for package in *.deb; do dpkg -x "$package" "$directory"; done
