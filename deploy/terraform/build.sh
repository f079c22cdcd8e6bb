#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# Builds the provider, and installs it where OpenTofu and Terraform find it, or packs it for a release.
#
# usage: deploy/terraform/build.sh [--kedge PROGRAM] [--version SEMVER] [--mirror DIR | --release DIR [--platforms LIST]]
#   --kedge      the kedge command that supplies the schema (default: kedge in PATH)
#   --version    the provider's version (default: that of the kedge command)
#   --mirror     the provider directory to install into (default: ~/.terraform.d/plugins); set GOOS and GOARCH for
#                another platform
#   --release    write archives, their manifest and checksums, the documentation and a list of the Go modules into DIR,
#                which is then a filesystem or network mirror
#   --platforms  default: KEDGE_TERRAFORM_PLATFORMS, or "linux_amd64 linux_arm64 darwin_arm64 windows_amd64"
#
# Exits with 69 if this machine has no usable Go, or cannot download the modules.
set -eu

die() {
	echo "build.sh: $*" >&2
	exit 1
}

kedge=kedge mirror='' release='' version=''
platforms=${KEDGE_TERRAFORM_PLATFORMS:-linux_amd64 linux_arm64 darwin_arm64 windows_amd64}
while [ $# -gt 0 ]; do
	case "$1" in
	--kedge) kedge=${2:?--kedge requires a program} ;;
	--version) version=${2:?--version requires a version} ;;
	--mirror) mirror=${2:?--mirror requires a directory} ;;
	--release) release=${2:?--release requires a directory} ;;
	--platforms) platforms=${2:?--platforms requires a list} ;;
	-h | --help) exec sed -n '3,14s/^# \{0,1\}//p' "$0" ;;
	*) die "unknown option '$1' (see --help)" ;;
	esac
	shift 2
done

here=$(cd "$(dirname "$0")" && pwd)
name=terraform-provider-kedge source=kedge.invalid/kedge/kedge
[ -z "$mirror" ] || [ -z "$release" ] || die "use either --mirror or --release"
[ -z "$release" ] || command -v zip >/dev/null || die "zip not found: run deploy/install-deps.sh terraform"
command -v "$kedge" >/dev/null || die "$kedge not found: install kedge-client, or use --kedge build/dev/kedge"
[ -n "$version" ] || version=$("$kedge" --version | sed 's/^kedge //')
echo "$version" | grep -Eqx '[0-9]+\.[0-9]+\.[0-9]+(-[0-9A-Za-z.-]+)?' ||
	die "invalid version '$version': use one such as 1.2.3 or 1.2.3-dev.4"

go() { "$here/../go/go.sh" -C "$here/provider" "$@"; }

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
# A module that differs from go.sum is an error, and no reason to skip the build.
if ! go mod download 2>"$work/log"; then
	cat "$work/log" >&2
	! grep -q 'SECURITY ERROR' "$work/log" || exit 1
	exit 69
fi
"$kedge" schema >"$work/schema.json"
printf '{"Replace": {"schema.json": "%s"}}\n' "$work/schema.json" >"$work/overlay.json"

compile() { # DIRECTORY
	program=$1/${name}_v$version$(go env GOEXE)
	mkdir -p "$1"
	go build -tags schema -overlay "$work/overlay.json" -ldflags='-s -w' -o "$program"
}

modules() { # TEMPLATE: a line for each module in the program, apart from Kedge's own
	go list -deps -f "{{with .Module}}{{if not (or .Main .Replace)}}$1{{end}}{{end}}" | LC_ALL=C sort -u
}

notices() {
	modules '{{.Path}} {{.Version}} {{.Dir}}' | while read -r module number directory; do
		printf '\n==== %s %s ====\n\n' "$module" "$number"
		find "$directory" -maxdepth 1 -type f \( -iname 'licen[cs]e*' -o -iname 'notice*' \) | LC_ALL=C sort |
			xargs -d '\n' cat
	done
}

pack() ( # PLATFORM; equal sources give an equal archive
	export GOOS="${1%_*}" GOARCH="${1#*_}"
	compile "$work/$1"
	modules '{{.Path}} {{.Version}}' >>"$work/modules"
	notices >"$work/$1/THIRD-PARTY-NOTICES.txt"
	cp "$here/../../LICENSE" "$work/$1/LICENSE.txt"
	cd "$work/$1"
	chmod 644 ./*.txt
	chmod 755 "$program"
	TZ=UTC touch -t 202001010000 ./*
	rm -f "${prefix}_$1.zip"
	TZ=UTC zip -qX "${prefix}_$1.zip" LICENSE.txt THIRD-PARTY-NOTICES.txt "${program##*/}"
)

# The two documents of the network mirror protocol.
write_index() {
	for platform in $platforms; do
		archive=${name}_${version}_$platform.zip
		printf '"%s": {"url": "%s", "hashes": ["zh:%s"]}\n' "$platform" "$archive" "$(sha256sum <"$archive" | cut -c-64)"
	done | paste -sd, | sed 's/.*/{"archives": {&}}/' >"$version.json"
	printf '%s\n' [0-9]*.json | sed 's/\(.*\)\.json/"\1": {}/' | paste -sd, | sed 's/.*/{"versions": {&}}/' >index.json
}

if [ -z "$release" ]; then
	compile "$(realpath -m "${mirror:-$HOME/.terraform.d/plugins}")/$source/$version/$(go env GOOS)_$(go env GOARCH)"
	echo "installed $program"
	exit
fi

release=$(realpath -m "$release")
prefix=$release/$source/${name}_$version
mkdir -p "$release/$source"
for platform in $platforms; do
	pack "$platform"
done
unset GOOS GOARCH
compile "$work/host"
rm -rf "$release/docs/resources" "$release/docs/data-sources"
"$program" -docs "$release/docs"
LC_ALL=C sort -u "$work/modules" >"$release/modules.txt"
echo '{"version": 1, "metadata": {"protocol_versions": ["6.0"]}}' >"${prefix}_manifest.json"
cd "$release/$source"
sha256sum "${name}_$version"_*.zip "${name}_${version}_manifest.json" >"${prefix}_SHA256SUMS"
write_index
echo "wrote $release"
