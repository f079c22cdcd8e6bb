#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# Writes the collection's archive, DIR/kedge-kedge-SEMVER.tar.gz, and prints its path. Needs ansible-core.
#
# usage: deploy/ansible/build.sh --release DIR [--version SEMVER]
#
# The version defaults to that of the checkout. The author and the address come from deploy/release/publisher.sh.
set -eu

die() {
	echo "build: $*" >&2
	exit 1
}
root=$(cd "$(dirname "$0")/../.." && pwd) out='' version=''
while [ $# -gt 0 ]; do
	case "$1" in
	--release) out=${2:?--release needs a directory} ;;
	--version) version=${2:?--version needs a version} ;;
	-h | --help) exec sed -n '3,7s/^# \{0,1\}//p' "$0" ;;
	*) die "unknown option '$1' (see --help)" ;;
	esac
	shift 2
done
[ -n "$out" ] || die "--release DIR is missing (see --help)"
[ -n "$version" ] || version=$("$root/deploy/release/version.sh" --semantic)
echo "$version" | grep -Eqx '[0-9]+(\.[0-9]+){2}(-[0-9A-Za-z.-]+)?(\+[0-9A-Za-z.-]+)?' ||
	die "invalid version '$version': use a semantic version such as 1.2.3 or 1.2.3-dev.4"
command -v ansible-galaxy >/dev/null || die "ansible-galaxy is missing: apt install ansible-core"
# shellcheck source=deploy/release/publisher.sh
. "$root/deploy/release/publisher.sh"

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
trap 'exit 130' INT TERM HUP
copy=$work/collection
mkdir "$copy"
(cd "$root/deploy/ansible" && cp -R README.md meta plugins roles "$root/LICENSE" "$copy")
find "$copy" -name __pycache__ -prune -exec rm -r {} +
chmod -R u=rwX,go=rX "$copy"
{
	grep -v "^version:${KEDGE_MAINTAINER:+\\|^authors:}" "$root/deploy/ansible/galaxy.yml"
	echo "version: $version"
	[ -z "$KEDGE_MAINTAINER" ] || printf 'authors:\n  - |-\n    %s\n' "$KEDGE_MAINTAINER"
	[ -z "$KEDGE_URL" ] || printf 'repository: |-\n  %s\n' "$KEDGE_URL"
} >"$copy/galaxy.yml"
# Ansible refuses non-blocking descriptors and locales other than UTF-8, and writes to its home directory.
mkdir -p "$out"
LC_ALL=C.UTF-8 ANSIBLE_HOME=$work/home ansible-galaxy collection build --force --output-path "$out" "$copy" \
	</dev/null >"$work/log" 2>&1 || die "ansible-galaxy has failed: $(cat "$work/log")"
echo "$out/kedge-kedge-$version.tar.gz"
