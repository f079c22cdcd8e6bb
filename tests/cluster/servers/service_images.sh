#!/bin/bash
# SPDX-License-Identifier: Apache-2.0
# Builds stand-ins for the images of deploy/services from Debian 13's packages: the tree DIR/NAME and the layer
# DIR/NAME.tar. Shells, accounts and data directories follow the images' Dockerfiles: 17/trixie in
# docker-library/postgres, docker/2.0-openssl in eclipse-mosquitto/mosquitto, and that of prometheus/prometheus.
# The tests of Compose stacks also use nginx, and Node-RED from npm.
#
# usage: tests/cluster/servers/service_images.sh DIR
set -euo pipefail
out=$(realpath -m "$1")
wanted=$(sha256sum <"$0")
[ "$(cat "$out/stamp" 2>/dev/null)" != "$wanted" ] || exit 0
# shellcheck disable=SC2016 # apt expands it
mirror=$(apt-get indextargets --format '$(REPO_URI)' 'Identifier: Packages' 'Label: Debian' | sed -n 1p)

build() { # NAME PACKAGES USER ID DIRECTORY MODE [NPM-PACKAGE]
	local tree=$out/$1
	rm -rf --one-file-system "$tree"
	mmdebstrap --quiet --mode=root --variant=extract --include="base-files,$2" trixie "$tree" "$mirror"
	rm -rf "$tree"/usr/share/{doc,man,locale,i18n,perl} "$tree"/usr/lib/*/{libLLVM*,libz3*,libperl*,perl} \
		"$tree"/usr/lib/postgresql/*/lib/{bitcode,llvmjit*} "$tree/usr/bin/promtool"
	[ ! -e "$tree/usr/bin/busybox" ] || chroot "$tree" /usr/bin/busybox --install -s /usr/bin
	printf '%s\n' root:x:0:0::/:/bin/sh "$3:x:$4:$4::/:/bin/sh" >"$tree/etc/passwd"
	printf '%s\n' root:x:0: "$3:x:$4:" >"$tree/etc/group"
	install -d -o "$4" -g "$4" -m "$6" "$tree$5"
	[ $# -lt 7 ] || npm install --silent --prefix "$tree/opt" --ignore-scripts --omit=optional --no-audit --no-fund "$7"
	tar -cf "$tree.tar" -C "$tree" --numeric-owner --exclude=./dev .
}

mkdir -p "$out"
rm -f "$out/stamp"
build postgresql postgresql-17,dash,coreutils,sed,libc-bin postgres 999 /var/lib/postgresql/data 1777
build mqtt mosquitto,mosquitto-clients,busybox mosquitto 1883 /mosquitto/data 755
build prometheus prometheus,busybox nobody 65534 /prometheus 775
build nginx nginx,busybox www-data 33 /var/lib/nginx 755
build node-red nodejs,busybox node-red 1000 /data 755 node-red@4.1.18 # 5 needs a newer Node.js than Debian's
echo "$wanted" >"$out/stamp"
