#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# Builds the static program DIR/kedge-kubernetes and its Debian package, whose path it prints. The package suits Debian 12
# and 13, whichever it was built on. Exits with 69 if there is no usable Go.
#
# usage: features/kubernetes/build.sh [DIR]      (default: build/kubernetes-driver)
#        features/kubernetes/build.sh --release DIR [--version SEMVER]
#
# With --release, DIR gets the package and these files, each named kedge-kubernetes-SEMVER and a suffix:
#   -image.tar     the container image
#   .tgz           the Helm chart
#   .yaml          the manifests of the chart's defaults
#   -contents.txt  the Go modules (go PATH VERSION), and the image's Debian packages (deb NAME VERSION SOURCE VERSION)
set -eu
here=$(cd "$(dirname "$0")" && pwd)
top=${here%/features/kubernetes}
go=$top/deploy/go/go.sh
out=$top/build/kubernetes-driver is_release='' version=$("$top/deploy/release/version.sh" --semantic)

refuse() {
	echo "build.sh: $* (see --help)" >&2
	exit 2
}
while [ $# -gt 0 ]; do
	case "$1" in
	-h | --help) exec sed -n '3,13s/^# \{0,1\}//p' "$0" ;;
	--release | --version)
		[ -n "${2:-}" ] || refuse "$1 needs a value"
		if [ "$1" = --release ]; then out=$2 is_release=1; else version=$2; fi
		shift
		;;
	-*) refuse "unknown option '$1'" ;;
	*) out=$1 ;;
	esac
	shift
done
# The tag of an image cannot contain a plus sign.
echo "$version" | grep -Eqx '[0-9]+\.[0-9]+\.[0-9]+(-[0-9A-Za-z.-]+)?' || refuse "--version must look like 0.12.0 or 0.12.0-rc.1"
out=$(realpath -m "$out")
# shellcheck source=deploy/release/publisher.sh
. "$top/deploy/release/publisher.sh"
SOURCE_DATE_EPOCH=${SOURCE_DATE_EPOCH:-$(git -C "$top" log -1 --format=%ct 2>/dev/null || echo 1)}
export SOURCE_DATE_EPOCH GOOS=linux GOARCH=amd64
umask 022
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
tree=$work/tree
documents=$tree/usr/share/doc/kedge-kubernetes

# The files that the package and the image share.
add_program() {
	program=$out/kedge-kubernetes
	[ -z "$is_release" ] || program=$work/kedge-kubernetes
	"$go" -C "$here/driver" build -ldflags="-s -w -X main.version=$version" -o "$program"
	install -D -t "$tree/usr/bin" "$program"
	install -D -m 644 -t "$documents" "$here/package/copyright"
	"$go" -C "$here/driver" list -deps -f '{{with .Module}}{{if not (or .Main .Replace)}}{{.Path}} {{.Version}} {{.Dir}}{{end}}{{end}}' >"$work/modules"
	"$go" -C "$here/driver" env GOVERSION GOROOT | paste -s -d ' ' | sed 's/^/std /' >>"$work/modules"
	LC_ALL=C sort -u "$work/modules" | while read -r module release directory; do
		[ -n "$module" ] || continue
		echo "go $module $release"
		find "$directory/" -maxdepth 1 \( -name 'LICENSE*' -o -name 'NOTICE*' \) -exec install -D -m 644 -t "$documents/modules/$module" {} +
	done >"$work/contents"
}

write_release() {
	name=$out/kedge-kubernetes-$version
	"$here/image.py" "$tree" "$version" "$name-image.tar" >>"$work/contents"
	cp "$work/contents" "$name-contents.txt"
	cp -r "$here/chart" "$work/kedge-kubernetes-chart"
	sed -i -e '/^#/d' -e "s/ 0\.0\.0$/ $version/" "$work/kedge-kubernetes-chart/Chart.yaml"
	tar -C "$work" -czf "$name.tgz" --sort=name --owner=0 --group=0 --numeric-owner --mode=u=rwX,go=rX \
		--mtime="@$SOURCE_DATE_EPOCH" --transform='s/-chart//' kedge-kubernetes-chart
	sed "s/kedge-kubernetes:0\.0\.0/kedge-kubernetes:$version/" "$here/manifests.yaml" >"$name.yaml"
}

write_package() {
	debian_version=$("$top/deploy/release/version.sh" --debian)
	cd "$here/package"
	install -D connect.sh "$tree/usr/sbin/kedge-kubernetes-connect"
	install -D -m 644 -t "$tree/usr/lib/systemd/system" ./*.service
	install -D -m 644 -t "$tree/usr/share/kedge-kubernetes" manifest.yaml
	install -D -m 644 lintian-overrides "$tree/usr/share/lintian/overrides/kedge-kubernetes"
	install -d "$tree/usr/share/man/man8"
	gzip -9n <kedge-kubernetes.8 >"$tree/usr/share/man/man8/kedge-kubernetes.8.gz"
	ln -s kedge-kubernetes.8.gz "$tree/usr/share/man/man8/kedge-kubernetes-connect.8.gz"
	printf 'kedge-kubernetes (%s) stable; urgency=medium\n\n  * Kedge %s.\n\n -- %s  %s\n' "$debian_version" "$version" \
		"$(package_maintainer)" "$(date -uR -d "@$SOURCE_DATE_EPOCH")" | gzip -9n >"$documents/changelog.Debian.gz"
	for script in postinst prerm postrm; do
		install -D "$script.sh" "$tree/DEBIAN/$script"
	done
	{
		cat control
		echo "Version: $debian_version"
		echo "Maintainer: $(package_maintainer)"
		find "$tree/usr" -type f -printf '%s\n' | awk '{ sum += int($1 / 1024) + 1 } END { print "Installed-Size: " sum }'
	} >"$tree/DEBIAN/control"
	package=$out/kedge-kubernetes_${debian_version}_amd64.deb
	[ -n "$is_release" ] || rm -f "$out"/kedge-kubernetes_*.deb
	dpkg-deb --root-owner-group -Zgzip -z6 --build "$tree" "$package" >/dev/null
	echo "$package"
}

mkdir -p "$out"
add_program
[ -z "$is_release" ] || write_release
write_package
