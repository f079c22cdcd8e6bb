#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Each QEMU has its own user ID, across an upgrade, a migration and a rollback. The steps build on each other.

No guest boots a kernel: these VMs have empty disks, and the UEFI guest is killed in its firmware.
"""
import grp
import os
import pathlib
import pwd
import re
import subprocess
import sys

import disks
import harness
import moves
import previous_release
import processes
import test_passthrough as usb
import unprivileged
from unprivileged import uid_of

UIDS = range(2100100000, 2100100256)
# A node that has just restarted has not reported its accelerator, and a busy machine can delay a switchover.
PASSING = re.compile("uses another accelerator|the switchover took more than")
# Becomes the user UID and the group GID, who may be unable to read this Python. Then it tries each VERB:OBJECT, and
# prints those that succeed. Any error but a refusal ends it.
PROBE = """
import nbd, os, socket, sys
os.setgroups([])
os.setgid(int(sys.argv[2]))
os.setuid(int(sys.argv[1]))
def volume(name):
    handle = nbd.NBD()
    handle.set_opt_mode(True)
    handle.connect_unix(name.split(",")[0])
    handle.set_export_name(name.split(",")[1])
    try:
        handle.opt_go()
    except nbd.Error as error:
        raise PermissionError from error
verbs = {"signal": lambda pid: os.kill(int(pid), 0), "read": lambda path: os.open(path, os.O_RDONLY), "volume": volume,
         "follow": os.readlink, "connect": lambda path: socket.socket(socket.AF_UNIX).connect(path)}
for attempt in sys.argv[3:]:
    verb, target = attempt.split(":", 1)
    try:
        verbs[verb](target)
        print(attempt)
    except PermissionError:
        pass
"""


def allowed(uid, attempts):
    ids = str(uid), str(grp.getgrnam(unprivileged.GROUP).gr_gid)
    done = subprocess.run([sys.executable, "-c", PROBE, *ids, *attempts], cwd="/", text=True, capture_output=True,
                          check=False, timeout=120)
    assert done.returncode == 0, done.stderr
    return done.stdout.split()


class Cluster(previous_release.Cluster, unprivileged.Cluster):
    def configure(self, i):
        super().configure(i)
        self.set_uids(i, None)

    def set_uids(self, i, uids):
        """Without @uids, all guests share one user."""
        harness.set_option(self.node(i).dir + "/kedge.conf", "hypervisor", "guest-uids",
                           "%d-%d" % (uids[0], uids[-1]) if uids else "shared")


class Isolation(harness.ClusterCase):
    slow = True
    needs_linux = True
    step_needs = (previous_release.STEP,)

    @classmethod
    def setUpClass(cls):
        usb.hide_real_devices()
        cls.cluster = Cluster(3, cls.__name__, on_tmpfs=True)
        cls.cluster.wait_for(cls.cluster.has_room, 60, "the cluster is ready")
        cls.cluster.share_disks()
        cls.cluster.command(None, "timing", "set", "wan")  # no restart of kedged outlasts its long leases

    def create(self, name, node, extra=""):
        """Returns its QEMU."""
        self.c.apply(None, "kind: vm\nname: %s\nmemory: 64MiB\nnetworks: []\n"
                           "disks: [{name: root, size: 1MiB, replicas: 3}]\n%s" % (name, extra))
        self.c.wait_for(lambda: self.c.vm(None, name)["state"] == "running", 120, name + " runs")
        return self.running(name, node) if self.c.qemu(name, node) else self.move(name, node)

    def running(self, name, node):
        return self.c.wait_for(lambda: self.c.vm(None, name)["state"] == "running" and len(self.c.qemus(name)) == 1 and
                               self.c.qemu(name, node), 120, "%s runs on n%d" % (name, node)).pid

    def move(self, name, node):
        self.c.wait_for(lambda: disks.is_whole(self.c, None, name + ".root"), 120, "the disk is in sync")

        def attempt():
            done = moves.request(self.c, None, name, "--to", "n%d" % node)
            return not PASSING.search(done.stderr) and done

        done = self.c.wait_for(attempt, 120, name + " migrates")
        self.assertEqual(done.returncode, 0, done.stderr)
        return self.running(name, node)

    def install(self, i, source):
        """The engine is replaced too, as the package does."""
        previous_release.install(self.c.node(i), source)
        self.c.kill(i)
        engine = self.c.kill(i, "kedge-vol")
        self.c.wait_for(lambda: processes.has_ended(engine), 60, "the engine exits")
        self.c.start(i)
        self.c.wait_formed()
        self.c.wait_for(self.c.has_room, 60, "its engine is back")
        self.c.share_disks()

    def kill(self, name):
        self.c.command(None, "vm", "kill", name)
        self.c.wait_for(lambda: not self.c.qemus(name), 60, name + " stops")

    def own(self, name, pid):
        """What the user of a guest on n1 may do."""
        return ["signal:%d" % pid, "read:/proc/%d/mem" % pid, "follow:/proc/%d/fd/0" % pid,
                "volume:%s/run/nbd.sock,%s.root" % (self.c.node(1).dir, name)]

    def private(self, name):
        """What libvirt opens for a guest on n1."""
        node = pathlib.Path(self.c.node(1).dir)
        sockets = [*node.glob("console/*.sock"), *node.glob("libvirt/lib/qemu/*-%s/monitor.sock" % name),
                   *node.glob("libvirt/run/qemu/channel/*-%s/*" % name)]
        self.assertGreaterEqual(len(sockets), 3)
        key, = node.glob("libvirt/lib/qemu/*-%s/master-key.aes" % name)
        return ["read:%s/console/%s.log" % (node, name), "read:%s" % key, *("connect:%s" % path for path in sockets)]

    def upgrade(self):
        self.old = self.create("old", 1)
        self.assertEqual(uid_of(self.old), pwd.getpwnam("libvirt-qemu").pw_uid)
        self.c.set_uids(1, UIDS)
        self.c.set_uids(2, unprivileged.GUEST_UIDS)
        self.install(1, harness.BUILD)
        self.install(2, harness.BUILD)
        self.assertEqual(self.running("old", 1), self.old)

    def separate_guests(self):
        self.device = usb.plug("1-1", "A1")
        self.c.apply(None, usb.device("key", n1=usb.key("A1")))
        data = pathlib.Path(self.c.root, "user-data")
        data.write_text("#cloud-config\n", "ascii")
        first = self.create("first", 1, "passthrough: [key]\ncloud-init: {user-data: %s}\n" % data)
        self.c.kill(1)
        self.c.start(1)
        self.c.wait_formed()
        second = self.create("second", 1)
        self.uid = uid_of(first)
        self.assertEqual(len({self.uid, uid_of(second)} & set(UIDS)), 2)
        own = [*self.own("first", first), "read:" + self.device]
        self.assertEqual(allowed(self.uid, own), own)
        self.assertEqual(allowed(uid_of(second), own + self.private("first") + self.own("old", self.old)), [])
        self.assertEqual(list(pathlib.Path(self.c.node(1).dir).glob("run/*.cidata")), [])

    def take_back(self):
        """Also what a crash of kedged would have left behind."""
        usb.unplug("1-1")
        self.device = usb.plug("1-1", "A1")
        self.c.wait_for(lambda: os.stat(self.device).st_uid == self.uid, 60, "the guest gets the device again")
        left = pathlib.Path(self.c.node(1).dir, "run/gone.cidata")
        left.touch(0o400)
        os.chown(left, self.uid, -1)
        self.kill("first")
        claim = "%s/run/uids/%d" % (self.c.node(1).dir, self.uid)
        self.c.wait_for(lambda: not os.path.lexists(claim), 60, "the user ID is free")
        self.assertEqual(allowed(self.uid, ["read:" + self.device, "read:%s" % left]), [])

    def separate_firmware(self):
        self.c.delete("first")
        qemu = self.create("uefi", 1, "passthrough: [key]\nfirmware: uefi\ntpm: true\n")
        helper, = (process.pid for process in processes.below(self.c.root, "kedge-firmware"))
        swtpm = int(pathlib.Path("/proc/{0}/task/{0}/children".format(helper)).read_text("ascii"))
        self.assertIn(uid_of(qemu), UIDS)
        self.assertEqual({uid_of(helper), uid_of(swtpm)}, {uid_of(qemu)})
        own = ["signal:%d" % helper, "read:/proc/%d/mem" % swtpm,
               "volume:%s/run/nbd.sock,uefi.firmware" % self.c.node(1).dir]
        self.assertEqual(allowed(uid_of(qemu), own), own)
        self.assertEqual(allowed(uid_of(self.running("second", 1)), own), [])
        self.kill("uefi")

    def migrate_and_roll_back(self):
        os.chown(self.device, 0, grp.getgrnam(unprivileged.GROUP).gr_gid)  # as a shared user leaves a device
        os.chmod(self.device, 0o660)
        moved = self.move("old", 2)
        self.c.wait_for(lambda: os.stat(self.device).st_mode & 0o777 == 0o600, 60, "the group loses the device")
        self.assertIn(uid_of(moved), unprivileged.GUEST_UIDS)
        self.install(2, previous_release.folder())
        self.assertEqual(self.running("old", 2), moved)
        for name in ("old", "second"):
            self.assertEqual(uid_of(self.move(name, 3)), pwd.getpwnam("libvirt-qemu").pw_uid)

    def test_own_user_ids(self):
        for step in (self.upgrade, self.separate_guests, self.take_back, self.separate_firmware,
                     self.migrate_and_roll_back):
            print("    " + step.__name__, flush=True)
            step()


if __name__ == "__main__":
    harness.main()
