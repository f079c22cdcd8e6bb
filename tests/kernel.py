#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Tests of guests' networks on Debian's own kernel, in an emulated machine: it has VLANs and vhost, which the kernel of a
build machine may lack. usage: tests/kernel.py; KEDGE_BUILD says where the tests are."""
import os
import re
import shutil
import subprocess
import sys
import tempfile

ROOT = os.path.dirname(os.path.dirname(os.path.abspath(__file__)))
BUILD = os.environ.get("KEDGE_BUILD", os.path.join(ROOT, "build", "dev"))
TESTS = ("unit_lan", "unit_lan_vhost", "unit_lan_places", "unit_lan_calls", "unit_managed",
         "unit_lan_reconcile", "unit_lan_services")
PROGRAMS = ("ip", "bridge", "nft", "wg", "dnsmasq", "ss", "sh") # that of busybox would take its own ip
MODULES = ("8021q", "bridge", "veth", "macvlan", "macvtap", "tun", "vxlan", "nf_tables", "nft_chain_nat", "nft_ct", "nft_masq",
           "nf_tables_netdev", "wireguard", "virtio_pci", "af_packet", "nft_nat", "nft_numgen", "nft_hash",
           "nft_limit", "nft_objref", "vhost_net")
PATIENCE_S = 900

INIT = """#!/bin/busybox sh
/bin/busybox mount -t proc proc /proc
/bin/busybox mount -t sysfs sysfs /sys
/bin/busybox mount -t devtmpfs devtmpfs /dev
/bin/busybox --install -s /bin
export PATH=/bin LD_LIBRARY_PATH=/lib
mkdir -p /tmp /run /etc /dev/shm
echo root:x:0:0::/:/bin/sh >/etc/passwd
echo root:x:0: >/etc/group
echo nameserver 127.0.0.1 >/etc/resolv.conf
while read -r module; do insmod "/lib/modules/$module"; done </lib/modules/order
for test in %s; do
	"$test" 2>&1
	echo "$test ended with $?"
done
poweroff -f
"""


def copy_program(path, root):
    """With its libraries."""
    shutil.copy(os.path.realpath(path), root + "/bin/" + os.path.basename(path))
    for line in subprocess.run(["ldd", path], capture_output=True, text=True, check=True).stdout.splitlines():
        found = re.search(r"(/\S+)", line)
        if found:
            folder = "/lib64" if found.group(1).startswith("/lib64/") else "/lib"
            shutil.copy(os.path.realpath(found.group(1)), root + folder + "/" + os.path.basename(found.group(1)))


def copy_modules(kernel, root, modules=MODULES):
    version = os.listdir(kernel + "/lib/modules")[0]
    subprocess.run(["depmod", "-b", kernel, version], check=True)
    order = []
    for module in modules:
        needed = subprocess.run(["modprobe", "-d", kernel, "-S", version, "--show-depends", module], capture_output=True,
                                text=True, check=False).stdout
        for path in re.findall(r"^insmod (\S+)", needed, re.MULTILINE):
            name = re.sub(r"\.(xz|zst)$", "", os.path.basename(path))
            if name in order:
                continue
            order.append(name)
            tool = {"xz": ["xz", "-dc"], "zst": ["zstd", "-qdc"]}.get(path.rsplit(".", 1)[1], ["cat"])
            with open(root + "/lib/modules/" + name, "wb") as f:
                subprocess.run([*tool, path], stdout=f, check=True)
    with open(root + "/lib/modules/order", "w", encoding="utf-8") as f:
        f.write("".join(name + "\n" for name in order))


def download(folder):
    """Unpacks Debian's kernel package in @folder/kernel."""
    script = os.path.join(os.path.dirname(os.path.abspath(__file__)), "../deploy/guest/kernel.sh")
    subprocess.run([script, "cloud-amd64", folder + "/kernel"], stdout=subprocess.DEVNULL, check=True)


def run(folder, init, *options):
    """Boots that kernel with @folder/root and the script @init, until it powers off or resets. Returns the console."""
    root, kernel = folder + "/root", folder + "/kernel"
    with open(root + "/init", "w", encoding="utf-8") as f:
        f.write(init)
    os.chmod(root + "/init", 0o755)
    subprocess.run("find . -print0 | cpio --null -o -H newc --owner 0:0 --quiet >../initrd", shell=True, cwd=root,
                   check=True)
    image = next(name for name in os.listdir(kernel + "/boot") if name.startswith("vmlinuz"))
    return subprocess.run(["qemu-system-x86_64", "-nographic", "-no-reboot", "-m", "512", "-nic", "none", "-kernel",
                           kernel + "/boot/" + image, "-initrd", folder + "/initrd", "-append",
                           "console=ttyS0 quiet panic=-1", *options], capture_output=True, text=True, errors="replace",
                          timeout=PATIENCE_S, stdin=subprocess.DEVNULL, check=False).stdout


def main():
    with tempfile.TemporaryDirectory(prefix="kt-kernel-") as folder:
        root, kernel = folder + "/root", folder + "/kernel"
        for name in ("bin", "dev", "proc", "sys", "lib64", "lib/modules"):
            os.makedirs(root + "/" + name)
        download(folder)
        copy_modules(kernel, root)
        for name in PROGRAMS:
            copy_program(shutil.which(name), root)
        for name in (*TESTS, "kedge-firewall"):
            copy_program(os.path.join(BUILD, name), root)
        shutil.copy(shutil.which("busybox"), root + "/bin/")
        said = run(folder, INIT % " ".join(TESTS))
    failed = [name for name in TESTS if name + " ended with 0" not in said]
    if failed or "SKIPPED" in said:
        print(said)
    print("%d passed, %d failed" % (len(TESTS) - len(failed), len(failed)))
    return 1 if failed or "SKIPPED" in said else 0


if __name__ == "__main__":
    sys.exit(main())
