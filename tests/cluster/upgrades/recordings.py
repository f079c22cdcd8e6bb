# SPDX-License-Identifier: Apache-2.0
"""The sites that tests/releases/record.py records, and that test_recorded_sites.py opens.

A site is an ext4 image. Kedge recognizes a copied data directory by its inodes and birth times, and a moved one by
the machine's firmware ID, and would treat either as a restore. The state also contains paths and addresses. A site
therefore runs in namespaces of its own, at a fixed path, on a machine without a firmware ID."""
import hashlib
import os
import pathlib
import re
import signal
import subprocess
import sys

import disks
import encrypted
import harness
import key_servers
import processes
import storage_key

RELEASES = pathlib.Path(harness.ROOT, "tests/releases")
ARCHIVE = "sites.tar.xz"
SCRATCH = "/dev/shm/recording"  # the unpacked archive
ROOT = "/dev/shm/site"
DISK = ROOT + "/disk"
NAS = DISK + "/nas"
TANG_PORT = 7500
DEADLINE_S = 120
ISOLATED = ["unshare", "--net", "--pid", "--mount", "--fork", "--mount-proc", "--kill-child", "bash", "-ec", """
ip link set lo up
mount -t tmpfs none /dev/shm
mount -t sysfs none /sys
for firmware in /sys/class/dmi /sys/firmware/devicetree; do
    [ ! -d $firmware ] || mount -t tmpfs none $firmware
done
KEDGE_TEST_ISOLATED=1 "$@"
exit""", "recording"]


def isolate():
    """Starts this program again in its namespaces."""
    if not os.environ.get("KEDGE_TEST_ISOLATED"):
        os.execvp(ISOLATED[0], [*ISOLATED, sys.executable, *sys.argv])


def run(*argv):
    subprocess.run(argv, check=True, stdout=subprocess.DEVNULL)


def checksum(path, size=-1):
    with open(path, "rb") as f:
        return hashlib.sha256(f.read(size)).hexdigest()


def replica_checksums(c, volume):
    return {checksum(path) for path in disks.whole_data(c, volume).values()}


def serials(c, vm):
    """The serial numbers of a stopped VM's disks, as its guest sees them."""
    def plugged():
        (path,) = (path for node in c.nodes for path in pathlib.Path(node.dir).glob("libvirt/run/qemu/*%s.xml" % vm)
                   if c.qemu(vm, node.number))
        return re.findall(r"<source protocol='nbd'.*?<serial>(.*?)<", path.read_text("utf-8"), re.S)

    c.command(1, "vm", "start", vm)
    found = c.wait_for(lambda: c.vm(1, vm)["state"] == "running" and plugged(), DEADLINE_S, vm + " has its disks")
    switch_off(c, vm)
    return found


def switch_off(c, vm):
    c.command(1, "vm", "kill", vm)
    c.wait_for(lambda: c.vm(1, vm)["state"] == "stopped" and not c.qemus(vm), DEADLINE_S, vm + " has stopped")


class Tang(key_servers.Tang):
    """Its address is fixed, and its keys are a part of the site."""

    def __init__(self):
        key_servers.Server.__init__(self, "127.0.0.1")
        self.port, self.keys = TANG_PORT, DISK + "/tang"
        self.url = "http://%s:%d" % (self.host, self.port)
        if not os.path.exists(self.keys):
            os.mkdir(self.keys)
            self.rotate()
        self.start()


class Site(harness.Cluster):
    """The @n members in the image @name, none of them started."""

    def __init__(self, name, n):
        self.image = "%s/%s.img" % (SCRATCH, name)
        super().__init__(n, form=False, name="recorded-" + name)
        os.mkdir(DISK)
        run("mount", "-o", "loop,discard,noinit_itable", self.image, DISK)

    @staticmethod
    def _make_root():
        os.mkdir(ROOT)
        return ROOT

    def _make_node(self, i, namespaces):
        node = harness.Node(i, "%s/n%d" % (DISK, i), "127.0.0.%d" % i, harness.PORT, None)
        node.log = "%s/%s.log" % (ROOT, node.name)
        return node

    def _remove(self):
        for node in self.nodes:
            encrypted.power_off(self, node.number)
        super()._remove()

    def start_all(self):
        for node in self.nodes:
            self.start(node.number)

    def is_formed(self, i=1):
        status = self.status(1)
        return status["quorum"] and [node["state"] for node in status["nodes"]] == ["up"] * self.size

    def wait_formed(self, timeout=DEADLINE_S):
        def is_ready():
            hosts = [node for node in self.status(1)["nodes"] if node["role"] != "witness"]
            return self.is_formed() and all(node["engine"] and node["disk_free_bytes"] for node in hosts)

        self.wait_for(is_ready, timeout, "all members are up, and have reported their disks")

    def stop_all(self):
        """Stops the services of all members together, in the order of `systemctl stop`, and switches them off."""
        for program in ("kedged", "qemu-system-x86_64", "kedge-guard", "kedge-vol"):
            pids = [process.pid for process in processes.below(DISK, program)]
            for pid in pids:
                processes.send(pid, signal.SIGKILL if program.startswith("qemu") else signal.SIGTERM)
            self.wait_for(lambda: all(map(processes.has_ended, pids)), DEADLINE_S, program + " has exited")
        for node in self.nodes:
            self.kill_node(node.number)
            storage_key.forget(node.dir)
