#!/usr/bin/env bash
# SPDX-License-Identifier: Apache-2.0
# Builds the BIOS guest, which QEMU loads like a Linux kernel. Its initrd is only a placeholder.
#
# usage: tests/guest/bios/build.sh OUTDIR        -> OUTDIR/vmlinuz, OUTDIR/initrd.img
set -euo pipefail

here=$(cd "$(dirname "$0")" && pwd)
mkdir -p "${1:?usage: $0 OUTDIR}"
cd "$1"
exec 9>.lock
flock 9
stamp=$(cat "$here"/* | sha256sum)
[ "$(cat .stamp 2>/dev/null)" != "$stamp" ] || exit 0

awk 'BEGIN {
	print ".globl md5_sines; md5_sines:"
	for (i = 1; i <= 64; i++) printf ".long %.0f\n", int((sin(i) < 0 ? -sin(i) : sin(i)) * 2 ^ 32)
}' >sines.s
gcc -std=gnu23 -m32 -march=i686 -mregparm=3 -Os -Wall -Wextra -Werror -ffreestanding -fno-pic \
	-fno-stack-protector -fcf-protection=none -I"$here/../../.." -c "$here"/*.[cS] sines.s
ld -m elf_i386 -T "$here/guest.ld" --oformat binary -o vmlinuz.new ./*.o
mv vmlinuz.new vmlinuz
rm ./*.o sines.s
cpio -o -H newc --quiet </dev/null >initrd.img
echo "$stamp" >.stamp
