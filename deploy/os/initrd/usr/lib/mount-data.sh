#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# Mounts /var from the disk that holds the root, and the host's own files over /etc, before systemd reads them.
set -eu

if grep -q systemd.unit=kedge-os-install /proc/cmdline; then
	mount -t tmpfs -o mode=755 tmpfs /sysroot/var
else
	root=$(readlink -f /dev/mapper/root)
	set -- "/sys/class/block/${root##*/}"/slaves/*
	data=$(grep -lx PARTNAME=kedge-data "$1"/../*/uevent)
	data=${data%/uevent}
	mount -t xfs -o noatime "/dev/${data##*/}" /sysroot/var
fi

state=/sysroot/var/lib/kedge-os
mkdir -p $state/etc $state/work
mount -t overlay -o lowerdir=/sysroot/etc,upperdir=$state/etc,workdir=$state/work,index=off,xino=off etc /sysroot/etc
for name in root mnt srv; do
	mkdir -p $state/$name
	mount --bind $state/$name /sysroot/$name
done

# A new version that hangs must be reset. kedge-os-boot-check releases the watchdog, which only one program can hold.
modprobe efivarfs
mkdir -p /efivars /run/systemd/system.conf.d
mount -t efivarfs efivarfs /efivars || exit 0
set -- /efivars/LoaderBootCountPath-*
if [ -e "$1" ] && [ ! -L /sysroot/etc/systemd/system/multi-user.target.wants/kedge-watchdog.service ]; then
	printf '[Manager]\nRuntimeWatchdogSec=240\n' >/run/systemd/system.conf.d/kedge-os.conf
fi
umount /efivars
