#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# Installs libguestfs, and unpacks a kernel for its appliance into the directory $1: a container has none in /boot.
set -eu
"$(dirname "$0")/../../../deploy/install-deps.sh" guestfs
mkdir -p /lib/modules # supermin requires the directory
[ ! -e "$1/vmlinuz" ] || exit 0
mkdir -p "$1"
cd "$1"
package=$(apt-cache depends linux-image-cloud-amd64 | sed -n 's/^ *Depends: \(linux-image-[0-9].*\)$/\1/p' | head -n 1)
apt-get download -qq "$package"
dpkg-deb -x linux-image-*.deb .
rm linux-image-*.deb
[ -e lib ] || ln -s usr/lib lib
depmod -b . "${package#linux-image-}"
mv boot/vmlinuz-* vmlinuz
