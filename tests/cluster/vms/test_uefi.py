#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""One VM with the Windows options, from its installer to its backup (P1, P3). QEMU is unprivileged, as in the package.

Each emulated UEFI boot costs half a minute of CPU, so the steps build on each other.
"""
import itertools
import json
import os
import pathlib
import re
import subprocess
import time

from PIL import Image

import disks
import harness
import moves
import processes
import tpm_commands as tpm
import uefi_guest
import unprivileged

VM = "office"
BOOT_S = 900
VARIABLES = "/sys/firmware/efi/efivars/"
VARIABLE = VARIABLES + "%s-6b1f0e0a-3c52-4f0b-9d0e-5a1c2e7d4b10"
SECURE_BOOT = "xxd -p " + VARIABLES + "SecureBoot-*"
LABEL = "dd if=/dev/sr%d bs=2048 skip=16 count=1 iflag=direct 2>/dev/null | head -c 49 | tail -c 9"


class Case(harness.ClusterCase):
    step_needs = ("uefi-guest",)
    ids = itertools.count(1)

    @classmethod
    def setUpClass(cls):
        uefi_guest.build()
        cls.cluster = c = unprivileged.Cluster(3, namespaces=True, name=cls.__name__)
        c.wait_for(c.has_room, 60, "the cluster is ready")
        c.command(1, "timing", "set", "wan")  # no false alarm pauses the preparation of a failover
        c.share_disks()
        for name in ("installer", "probe"):
            c.command(1, "image", "add", name, str(uefi_guest.OUT / (name + ".iso")), timeout=600)

    def kedge(self, *args, **options):
        return self.c.command(None, *args, timeout=2 * BOOT_S, **options)

    def row(self):
        return self.c.vm(None, VM)

    def owner(self):
        return self.c.wait_for(lambda: self.row()["state"] == "running" and self.c.node(self.row()["node"]), 120,
                               "it runs")

    def console(self):
        """Of all nodes."""
        return "".join(path.read_text("latin-1") for path in pathlib.Path(self.c.root).glob("n*/console/%s.log" % VM))

    def boots(self):
        return self.console().count("probe is ready")

    def wait_boot(self, before):
        self.c.wait_for(lambda: self.boots() > before, BOOT_S, "the probe boots", poll=0.2)

    def sh(self, command):
        number, sent = next(self.ids), [0.0]

        def output():
            found = re.search("<{0}>(.*)</{0}>".format(number), self.console(), re.DOTALL)
            if not found and time.monotonic() > sent[0] + 10:
                self.kedge("vm", "console", VM, text="%d %s\n" % (number, command), check=False)
                sent[0] = time.monotonic()
            return found

        return self.c.wait_for(output, 300, "the guest runs " + command)[1]

    def store(self, value):
        """In a UEFI variable and in the TPM."""
        written = self.sh("printf '\\7\\0\\0\\0{1}' >/v; dd if=/v of={0} 2>/dev/null && tpm {2}"
                          .format(VARIABLE % value, value, tpm.write(value.encode()).hex()))
        self.assertEqual(tpm.code(bytes.fromhex(written)), 0)

    def check_stored(self, value):
        self.assertEqual(self.sh("cat %s | tail -c 8" % (VARIABLE % value)), value)
        self.assertEqual(tpm.value(bytes.fromhex(self.sh("tpm " + tpm.READ.hex()))), value.encode())

    def settle(self):
        self.c.wait_for(lambda: all(disks.is_whole(self.c, None, VM + name) for name in (".root", ".firmware")), 120,
                        "the volumes are in sync")

    def add_target(self):
        os.mkdir(self.c.root + "/nas")
        self.c.apply(self.c.leader(), "{kind: backup-target, name: nas, type: directory, path: %s/nas}" % self.c.root)


class InstantRollback(Case):
    slow = True

    def test_the_variables_and_the_tpm_return_with_the_disks(self):
        self.add_target()
        self.kedge("vm", "create", VM, "--windows", "--cdrom", "probe", "--disk", "16MiB", "--memory", "512MiB",
                   "--vcpus", "1")  # the probe asks for no key, so the command waits for its whole timeout
        self.wait_boot(0)
        self.assertEqual(tpm.code(bytes.fromhex(self.sh("tpm " + tpm.DEFINE.hex()))), 0)
        self.store("backed-1")
        self.kedge("backup", "run", VM)
        self.store("ransom-1")
        self.kedge("vm", "kill", VM, "--wait")
        self.kedge("snapshot", "rollback", VM, "latest", "--target", "nas", "--instant")
        self.wait_boot(1)
        self.check_stored("backed-1")
        self.assertNotIn("ransom-1", self.sh("ls " + VARIABLES))
        self.assertNotIn("name: firmware", self.kedge("get", "vm", VM).stdout)


class Windows(Case):
    slow = True

    def install(self):
        self.kedge("vm", "create", VM, "--windows", "--cdrom", "installer", "--cdrom", "none", "--disk", "16MiB",
                   "--memory", "1GiB", "--vcpus", "1", "--network", "lan", "--timeout", "%ds" % BOOT_S)
        node, picture = self.c.node(1), self.c.root + "/screen.png"
        proxy = subprocess.Popen(node.inside([harness.BUILD + "/kedge", "vm", "screen", VM, "--json"]), text=True,
                                 stdout=subprocess.PIPE, env={**os.environ, "KEDGE_DIR": node.dir})
        self.addCleanup(proxy.communicate)
        self.addCleanup(proxy.kill)
        display = int(json.loads(proxy.stdout.readline())["url"].rsplit(":", 1)[1]) - 5900

        def shows_question():
            if subprocess.run(node.inside(["gvnccapture", "-q", "127.0.0.1:%d" % display, picture]), check=False,
                              timeout=120).returncode:
                return False
            with Image.open(picture) as image:
                if image.convert("RGB").getpixel((image.width - 1, 20)) == (0, 0, 0):
                    return False
            return b"Select a language" in subprocess.run(["tesseract", picture, "-"], capture_output=True, check=True,
                                                          env={**os.environ, "OMP_THREAD_LIMIT": "1"}).stdout

        self.c.wait_for(shows_question, BOOT_S, "the installer asks its first question", poll=1)

    def boot_securely(self):
        self.kedge("vm", "set", VM, "cdrom=[probe, none]", "rng=true", "memory=512MiB", "boot-order=[cdrom, disk]")
        self.c.wait_for(lambda: "rng" in self.row()["next_start"], 60, "the change waits for a restart")
        self.kedge("vm", "restart", VM, "--hard")
        self.wait_boot(0)
        self.assertRegex(self.console(), "bad shim (lock )?signature")
        self.assertRegex(self.sh("cat /proc/cmdline; " + SECURE_BOOT), r"signed=yes\s+0600000001$")
        self.assertIn("Windows UEFI CA 2023", self.sh("cat %sdb-* | strings | grep 2023" % VARIABLES))
        self.assertRegex(self.sh("cat /sys/block/sda/size /sys/class/misc/hw_random/rng_available;"
                                 "readlink /sys/class/net/eth0/device/driver"), r"(?s)^32768\s.*virtio_rng.*/e1000e$")
        self.assertIsNone(self.row()["next_start"])
        uid = unprivileged.uid_of(self.c.qemu(VM, self.owner().number).pid)
        self.assertIn(uid, unprivileged.GUEST_UIDS)
        for program in ("kedge-firmware", "swtpm"):
            self.assertEqual([unprivileged.uid_of(pid) for pid in self.pids(program)], [uid])
        self.assertEqual(tpm.code(bytes.fromhex(self.sh("tpm " + tpm.DEFINE.hex()))), 0)
        self.store("source-1")

    def pids(self, program):
        helpers = [p.pid for p in processes.below(self.c.root, "kedge-firmware")]
        if program == "swtpm":
            return [int(pathlib.Path("/proc/{0}/task/{0}/children".format(pid)).read_text("ascii")) for pid in helpers]
        return helpers

    def change_media(self):
        self.kedge("vm", "insert", VM, "installer")
        self.c.wait_for(lambda: self.sh(LABEL % 1) == "installer", 120, "the guest reads the inserted medium")
        self.sh("sleep 9999 </dev/sr0 >/dev/null 2>&1 &")  # which locks the tray
        self.kedge("vm", "eject", VM, "probe")
        self.c.wait_for(lambda: self.sh(LABEL % 0) == "", 120, "the drive is empty")
        self.kedge("vm", "set", VM, "cdrom=[probe, probe]")
        self.c.wait_for(lambda: self.sh(LABEL % 0 + ";" + LABEL % 1).split() == ["probe"] * 2, 120, "both are changed")

    def migrate(self):
        source = self.owner()
        self.settle()

        def is_moved():
            done = self.kedge("vm", "move", VM, check=False)
            self.assertTrue(done.returncode == 0 or moves.TRANSIENT.search(done.stderr), done.stderr)
            return done.returncode == 0

        self.c.wait_for(is_moved, 120, "the guest migrates")
        self.assertNotEqual(self.owner(), source)
        self.check_stored("source-1")
        self.assertEqual(self.sh(LABEL % 1).strip(), "probe")
        self.sh("ip addr add 10.77.0.50/24 dev eth0; ip link set eth0 up")
        self.c.wait_for(lambda: self.sh("ping -c 1 -W 2 %s >/dev/null; echo $?" % source.host) == "0", 120,
                        "the NIC works")
        self.c.wait_for(lambda: len(self.pids("kedge-firmware")) == 1, 60, "the source's process has exited")

    def fail_over_prepared(self):
        self.kill_owner("target-1")
        self.assertIn("in the prepared process", pathlib.Path(self.owner().log).read_text("latin-1"))

    def fail_over(self):
        """The next boot is also the control: without secure boot, the unsigned kernel starts."""
        self.kedge("vm", "set", VM, "secure-boot=false")
        self.kill_owner("target-2")
        self.assertIn("signed=no", self.sh("cat /proc/cmdline"))

    def kill_owner(self, value):
        self.settle()
        dead, boots = self.owner(), self.boots()
        self.store(value)
        self.c.kill_node(dead.number)
        self.wait_boot(boots)
        self.check_stored(value)
        self.c.start(dead.number)
        self.c.wait_formed()
        self.c.wait_for(self.c.has_room, 60, "its engine is back")
        self.c.share_disks()

    def power_off(self):
        self.sh("true")
        self.kedge("vm", "console", VM, text="%d poweroff -f\n" % next(self.ids), check=False)
        self.c.wait_for(lambda: (self.row()["want"], self.row()["state"]) == ("stopped",) * 2, 120, "it stays off")
        self.assertEqual(self.row()["reason"], "the guest powered off")
        self.c.wait_for(lambda: not self.pids("kedge-firmware"), 60, "kedge-firmware has exited")

    def state_of(self, vm):
        name = vm + ".firmware"
        return pathlib.Path(disks.data(self.c, disks.volume(self.c, None, name)["primary"], name)).read_bytes()

    def restart_after_a_crash(self):
        """A crash does not count as a shutdown."""
        self.kedge("vm", "start", VM)
        for program in ("swtpm", "kedge-firmware"):
            self.owner()
            generation = self.row()["generation"]
            processes.send(self.c.wait_for(lambda: self.pids(program), 60, program + " runs")[0], 9)
            self.c.wait_for(lambda: self.row()["generation"] > generation, 120, "it restarts without " + program)
        self.owner()
        self.kedge("vm", "kill", VM)
        self.c.wait_for(lambda: self.row()["state"] == "stopped", 60, "it stops")

    def back_up(self):
        self.add_target()
        self.settle()
        state = self.state_of(VM)
        self.assertIn(b"target-2", state[:1 << 20])
        self.assertIn(b"target-2", state[1 << 20:])
        self.kedge("snapshot", "create", VM, "installed", "--target", "nas")
        self.kedge("vm", "set", VM, "secure-boot=true")
        self.restart_after_a_crash()
        self.assertNotEqual(self.state_of(VM), state)
        self.kedge("snapshot", "rollback", VM, "installed", "--target", "nas")
        self.assertEqual(self.state_of(VM), state)
        self.kedge("restore", VM + "@installed", "--as", "copy", "--target", "nas")
        self.assertEqual(self.state_of("copy"), state)
        definition = self.kedge("get", "vm", "copy").stdout
        self.assertIn("tpm: true", definition)
        self.assertNotIn("name: firmware", definition)

    def test_from_installer_to_backup(self):
        for step in (self.install, self.boot_securely, self.change_media, self.migrate, self.fail_over_prepared,
                     self.fail_over, self.power_off, self.back_up):
            print("    " + step.__name__, flush=True)
            step()


if __name__ == "__main__":
    harness.main()
