#!/bin/bash
# SPDX-License-Identifier: Apache-2.0
# Runs in the chroot of image.sh. Substitutes for the Kubernetes packages, their container images and a network add-on,
# using the programs in /mnt (conda-forge) and /tmp/debian.
set -euo pipefail
cd /tmp/debian
PATH=$PATH:$PWD/usr/bin

# For emulation: with two vCPUs, Linux would use the slow HPET, and random addresses defeat QEMU's translation cache.
options='quiet tsc=reliable norandmaps no_timer_check mitigations=off init_on_alloc=0 clearcpuid=erms,fsrm'
sed -i "s/console=tty0/$options cryptomgr.notests/" /boot/grub/grub.cfg
systemctl mask apt-daily.timer apt-daily-upgrade.timer e2scrub_reap.service ldconfig.service

cp /mnt/{kubeadm,kubectl,kubelet} /usr/bin
cat >/etc/systemd/system/kubelet.service <<'UNIT'
[Unit]
Wants=network-online.target
After=network-online.target
[Service]
EnvironmentFile=-/var/lib/kubelet/kubeadm-flags.env
ExecStart=/usr/bin/kubelet --config=/var/lib/kubelet/config.yaml --kubeconfig=/etc/kubernetes/kubelet.conf \
	--bootstrap-kubeconfig=/etc/kubernetes/bootstrap-kubelet.conf $KUBELET_KUBEADM_ARGS
Restart=always
RestartSec=10
[Install]
WantedBy=multi-user.target
UNIT

mkdir -p /opt/cni/bin /etc/cni/net.d
cp usr/lib/cni/{bridge,host-local,loopback} /opt/cni/bin
cat >/etc/cni/net.d/local.conflist <<'JSON'
{"cniVersion": "1.0.0", "name": "local", "plugins": [
  {"type": "bridge", "isDefaultGateway": true, "ipam": {"type": "host-local", "subnet": "10.244.1.0/24"}}]}
JSON

# One image has all programs, and every name that kubeadm asks for. As pause and CoreDNS, it only sleeps.
mkdir -p tree/{bin,usr/local/bin,tmp}
cp /mnt/kube-{apiserver,controller-manager,scheduler,proxy} tree/usr/local/bin
cp usr/bin/etcd /usr/bin/busybox tree/bin
ln -s busybox tree/bin/sh
cp -a --parents /usr/sbin/xtables-nft-multi /usr/lib/x86_64-linux-gnu/xtables tree
for name in ip{,6}tables{,-save,-restore}; do
	ln -s xtables-nft-multi "tree/usr/sbin/$name"
done
{ ldd /mnt/kubelet usr/bin/etcd /usr/sbin/xtables-nft-multi /usr/lib/x86_64-linux-gnu/xtables/* || true; } |
	grep -oP '\s\K/lib\S+' | sort -u | xargs cp -L --parents -t tree
cat >tree/usr/local/bin/etcd <<'SH'
#!/bin/sh
# Debian has etcd 3.5, which lacks two options of 3.6.
exec /bin/etcd $(printf '%s\n' "$@" | busybox grep -v -e ^--feature-gates -e ^--watch-progress-notify-interval)
SH
chmod +x tree/usr/local/bin/etcd
chroot tree /usr/local/bin/etcd --version
umoci init --layout oci
umoci new --image oci:1
tar -C tree -cf layer.tar .
umoci raw add-layer --image oci:1 layer.tar
umoci config --image oci:1 --config.env PATH=/usr/local/bin:/usr/sbin:/bin \
	--config.entrypoint={sh,-c,'exec busybox sleep inf'}

printf 'version = 2\ndisabled_plugins = ["io.containerd.grpc.v1.cri"]\n' >containerd.toml
containerd --config containerd.toml --log-level error &
timeout 120 sh -c 'until ctr version >/dev/null 2>&1; do sleep 1; done'
tar -C oci -c . | ctr -n k8s.io images import --base-name localhost/test -
kubeadm config images list --kubernetes-version "$(kubeadm version -o short)" |
	xargs ctr -n k8s.io images tag localhost/test:1
kill $!
wait
