#!/bin/bash
# SPDX-License-Identifier: Apache-2.0
# Builds DIR/worker: the kernel, initrd and root tree of a Kubernetes worker that is cheap to emulate. It has Debian's
# containerd and conda-forge's kubelet, and no systemd.
#
# usage: tests/kubernetes/worker.sh DIR
set -euo pipefail
here=$(dirname "$(realpath "$0")")
programs=$(realpath "$1")/programs/bin
out=$(realpath "$1")/worker
wanted=$(cat "$here"/{programs,worker,worker-init}.sh | sha256sum)
[ "$(cat "$out/stamp" 2>/dev/null)" != "$wanted" ] || exit 0
rm -rf "$out"
mkdir -p "$out"/{debian,initrd/{bin,dev,root},root/{bin,dev,etc,images,opt/cni/bin,proc,run,sys,tmp,var/log}}
cd "$out/debian"
kernel=$(apt-cache depends linux-image-cloud-amd64 | grep -oP 'Depends: \Klinux-image\S+')
apt-get -qq -o APT::Sandbox::User=root download "$kernel" containerd runc containernetworking-plugins
for package in *.deb; do
	dpkg -x "$package" .
done
cp boot/vmlinuz-* ../vmlinuz

[ -e lib ] || ln -s usr/lib lib
release=$(ls lib/modules)
depmod -b . "$release"
modprobe -d . -S "$release" --show-depends -a virtio_pci virtio_blk virtio_net crc32c_generic ext4 overlay veth nft_chain_nat nft_masq \
	nft_nat | awk '$1 == "insmod" && !seen[$2]++ { printf "%s %02d.ko\n", $2, NR }' | while read -r module name; do
	xz -dcf "$module" >"../initrd/$name"
done
cp /usr/bin/busybox ../initrd/bin
cat >../initrd/init <<'SH'
#!/bin/busybox sh
/bin/busybox --install -s /bin
for module in /*.ko; do insmod $module; done
mount -t devtmpfs dev /dev
until mount -t ext4 /dev/vda /root; do sleep 1; done
exec switch_root /root /init
SH
chmod +x ../initrd/init
(cd ../initrd && find . | cpio --quiet -o -H newc) >../initrd.img

cp usr/bin/{containerd,containerd-shim-runc-v2,ctr} usr/sbin/runc "$programs/kubelet" /usr/bin/{busybox,mount,umount} \
	/usr/sbin/nft ../root/bin
cp usr/lib/cni/{host-local,loopback,ptp} ../root/opt/cni/bin
install "$here/worker-init.sh" ../root/init
{ ldd ../root/bin/* ../root/opt/cni/bin/* 2>/dev/null || true; } | grep -oP '\s\K/lib\S+' | sort -u | xargs cp -L --parents -t ../root
ln -s busybox ../root/bin/sh
cd ..
rm -r debian initrd
echo "$wanted" >stamp
