#!/usr/bin/env bash
# SPDX-License-Identifier: Apache-2.0
# Builds the test guest: the demo guest's programs on a minimal Linux kernel, compiled from Debian's source package.
# Under emulation, it boots in a fraction of the CPU time of Debian's kernel, and the tests boot hundreds of guests.
#
# usage: tests/guest/build.sh DEMO OUTDIR        DEMO is the output of deploy/guest/build.sh
#
# The kernel is kept in the user's cache directory, because compiling it takes minutes.
set -euo pipefail

here=$(cd "$(dirname "$0")" && pwd)
demo=$(realpath "${1:?usage: $0 DEMO OUTDIR}")
out=$(realpath -m "${2:?usage: $0 DEMO OUTDIR}")
cache=${XDG_CACHE_HOME:-$HOME/.cache}/kedge/test-kernel
mkdir -p "$out"

exec 9>"$out/.lock"
flock 9
stamp=$(cat "$0" "$here/kernel.config" "$here/write_log.c" "$demo/.stamp" | sha256sum)
[ "$(cat "$out/.stamp" 2>/dev/null)" != "$stamp" ] || exit 0

work=$(mktemp -d "$out/.build.XXXXXX")
trap 'rm -rf "$work"' EXIT
cd "$work"

# -O1 compiles faster. The x86 FPU's signal.o links only with the usual level.
compile_kernel() {
	apt-get download -qq "$package" &&
		dpkg-deb --fsys-tarfile ./*.deb | tar -xO --wildcards '*/linux-source-*.tar.xz' |
		tar -xJ --strip-components=1 --exclude='*/drivers/gpu/drm/amd/include' &&
		make -s KCONFIG_ALLCONFIG="$here/kernel.config" allnoconfig &&
		make -s -j"$(nproc)" KCFLAGS=-O1 CFLAGS_signal.o=-O2 bzImage &&
		install -D -m 644 arch/x86/boot/bzImage "$kernel.$$" &&
		mv "$kernel.$$" "$kernel"
}

package=$(apt-cache depends linux-source | sed -n 's/^ *Depends: \(linux-source-[0-9.]*\)$/\1/p')
kernel=$cache/$package-$(sha256sum <"$here/kernel.config" | cut -c1-16)
if ! [ -s "$kernel" ] && ! compile_kernel; then
	echo "test guest: the minimal kernel cannot be built; the tests use Debian's, which takes longer" >&2
	cp "$demo"/{vmlinuz,initrd.img,agent.img} "$out/"
	echo "$stamp" >"$out/.stamp"
	exit 0
fi

# The drivers are built in, so the initrd needs no modules. Two shortcuts spare the guest processes.
mkdir root
cpio -id --quiet -D root <"$demo/initrd.img"
rm root/lib/modules/*
touch root/lib/modules/order
busybox --list | grep -vx busybox | xargs -I{} ln -s busybox root/bin/{}
cc -O2 -static -s -o root/bin/write-log "$here/write_log.c" -lnettle
# shellcheck disable=SC2016 # the guest expands these
sed -i 's|^\t\[ -b "$disk" \] .*|&\n\texec write-log "$boot" $pause|; /busybox --install/d' root/init
grep -q write-log root/init
(cd root && find . -print0 | cpio --null -o -H newc --owner 0:0 --quiet) >"$out/initrd.img"
cp "$demo/agent.img" "$out/"
cp "$kernel" "$out/vmlinuz"
echo "$stamp" >"$out/.stamp"
