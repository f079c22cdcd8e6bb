#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# The init of the worker that worker.sh builds. The kernel's command line sets NAME, ADDRESS and SERVER. Two rules of
# nftables stand in for kube-proxy and a network add-on.
set -eux
export PATH=/bin
/bin/busybox --install -s /bin
/bin/mount -t proc proc /proc
/bin/mount -t sysfs sys /sys
/bin/mount -t devtmpfs dev /dev
/bin/mount -t cgroup2 cgroup /sys/fs/cgroup
/bin/mount -t tmpfs run /run
/bin/mount --make-rshared /
hostname "$NAME"
ip link set lo up
ip link set eth0 up
ip address add "$ADDRESS/24" dev eth0
ip route add default via "$SERVER"
echo 1 >/proc/sys/net/ipv4/ip_forward
nft -f - <<NFT
table ip pods {
	chain services { type nat hook prerouting priority -100; ip daddr 10.96.0.1 tcp dport 443 dnat to $SERVER:6443; }
	chain outside { type nat hook postrouting priority 100; ip saddr 10.244.0.0/24 masquerade; }
}
NFT
mkdir -p /etc/cni/net.d /etc/containerd
touch /etc/resolv.conf /etc/hosts
echo root:x:0:0::/:/bin/sh >/etc/passwd
tr -d - </sys/class/dmi/id/product_uuid >/etc/machine-id
cat >/etc/cni/net.d/pods.conflist <<JSON
{"cniVersion": "1.0.0", "name": "pods", "plugins": [
  {"type": "ptp", "ipam": {"type": "host-local", "subnet": "10.244.0.0/24", "routes": [{"dst": "0.0.0.0/0"}]}}]}
JSON
cat >/etc/containerd/config.toml <<TOML
version = 2
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "localhost/busybox:1"
disable_apparmor = true
cni = {bin_dir = "/opt/cni/bin"}
TOML
cat >/etc/kubeconfig <<YAML
clusters: [{name: a, cluster: {server: "https://$SERVER:6443", certificate-authority: /images/ca.crt}}]
users: [{name: a, user: {token: $NAME}}]
contexts: [{name: a, context: {cluster: a, user: a}}]
current-context: a
YAML
cat >/etc/kubelet.yaml <<YAML
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
enableServer: false
evictionHard: {memory.available: 10Mi}
imageGCHighThresholdPercent: 100
localStorageCapacityIsolation: false
makeIPTablesUtilChains: false
YAML
containerd --log-level warn &
until [ -S /run/containerd/containerd.sock ]; do sleep 1; done
for archive in /images/*.tar; do
	ctr -n k8s.io images import "$archive"
done
# As under systemd, a kubelet that exits is started again.
while :; do
	kubelet --config /etc/kubelet.yaml --kubeconfig /etc/kubeconfig --node-ip "$ADDRESS" --housekeeping-interval 60s || sleep 5
done
