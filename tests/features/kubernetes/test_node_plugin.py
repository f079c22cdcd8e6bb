#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""The node plugin against the CSI specification's error codes and idempotence rules, with loop devices as disks."""
import concurrent.futures
import hashlib
import os
import pathlib
import re
import shutil
import subprocess
import tempfile
import time
import unittest
import urllib.parse

import harness
from kube_api import PROGRAM, require

SANITY = harness.ROOT + "/build/kubernetes/csi-sanity"
MIB = 1 << 20
OK, INVALID_ARGUMENT, NOT_FOUND, ALREADY_EXISTS, FAILED_PRECONDITION = 0, 3, 5, 6, 9
ABORTED, OUT_OF_RANGE, INTERNAL, UNAVAILABLE, KILLED = 10, 11, 13, 14, None
WRITER, READER, MANY_WRITERS = 1, 2, 5
VOLUME = "pvc-0123456789abcdef"
CAPABILITIES = int(re.search(r"CapEff:\s(\w+)", pathlib.Path("/proc/self/status").read_text())[1], 16)
CAN_GROW_EXT4 = CAPABILITIES >> 24 & 1
BLOCK = {1: {}, 3: {1: WRITER}}


def varint(number):
    return bytes([number]) if number < 128 else bytes([number & 127 | 128]) + varint(number >> 7)


def encode(message):
    """Protobuf, from a dict by field number. A list is a repeated field, and None is omitted."""
    data = b""
    for number, values in message.items():
        for value in values if isinstance(values, list) else [] if values is None else [values]:
            if isinstance(value, int):
                data += varint(number << 3) + varint(value)
            else:
                content = encode(value) if isinstance(value, dict) else str(value).encode()
                data += varint(number << 3 | 2) + varint(len(content)) + content
    return data


def decode(data):
    """The values of each field number."""
    fields, rest = {}, iter(data)

    def number(byte):
        return byte if byte < 128 else byte & 127 | number(next(rest)) << 7

    for first in rest:
        key, value = number(first), number(next(rest))
        fields.setdefault(key >> 3, []).append(bytes(next(rest) for _ in range(value)) if key & 7 else value)
    return fields


def mount(system="", *flags, mode=WRITER):
    return {2: {1: system, 2: list(flags)}, 3: {1: mode}}


def run(*argv):
    return subprocess.run(argv, check=True, capture_output=True, text=True).stdout.strip()


def wait_until(condition):
    deadline = time.monotonic() + 60
    while not condition():
        assert time.monotonic() < deadline, "timed out"
        time.sleep(0.01)


class NodePlugin(unittest.TestCase):
    slow = True
    step_needs = ("kubernetes-driver", "csi-sanity")

    def setUp(self):
        require(PROGRAM)
        self.root = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.socket = self.root / "plugins_registry/csi.kedge.invalid.sock"
        self.staging, self.target, self.plugin = self.root / "staging", self.root / "target", None
        for directory in ("staging", "bin", "sys/class/dmi/id"):
            (self.root / directory).mkdir(parents=True)
        self.addCleanup(self.unmount_all)
        self.start()

    def start(self):
        if self.plugin:
            self.plugin.kill()
            self.plugin.wait()
        self.plugin = subprocess.Popen([PROGRAM, "node", "--kubelet-directory", self.root,
                                        "--sysfs", self.root / "sys"],
                                       env={"PATH": "%s/bin:%s" % (self.root, os.environ["PATH"])},
                                       stderr=subprocess.DEVNULL)
        self.addCleanup(self.plugin.wait)
        self.addCleanup(self.plugin.kill)
        wait_until(lambda: self.send("Probe", {}, "csi.v1.Identity")[0] == OK)

    def mounts(self):
        return re.findall(r" (%s/\S+)" % self.root, pathlib.Path("/proc/self/mounts").read_text())

    def unmount_all(self):
        for path in self.mounts():
            run("umount", path)

    def plug(self, serial=VOLUME, mib=32):
        with tempfile.NamedTemporaryFile(dir=self.root, delete=False) as self.image:
            self.image.truncate(mib * MIB)
        device = run("losetup", "--find", "--show", self.image.name)
        self.addCleanup(run, "losetup", "--detach", device)
        directory = self.root / "sys/block" / os.path.basename(device)
        directory.mkdir(parents=True)
        (directory / "serial").write_text(serial)
        for name in ("dev", "size"):
            (directory / name).symlink_to("/sys/block/%s/%s" % (directory.name, name))
        return device

    def unplug(self):
        shutil.rmtree(self.root / "sys/block")

    def intercept(self, program, script):
        """In @script, `real` runs the program."""
        path = self.root / "bin" / program
        path.write_text('#!/bin/sh\nrm "$0"\nreal() { %s "$@"; }\n%s\n' % (shutil.which(program), script))
        path.chmod(0o755)

    def send(self, method, request, service="csi.v1.Node"):
        data = encode(request)
        done = subprocess.run(["curl", "-s", "--http2-prior-knowledge", "--unix-socket", self.socket, "-D/dev/stderr",
                               "-Hcontent-type: application/grpc", "-Hte: trailers", "--data-binary", "@-",
                               "http://localhost/%s/%s" % (service, method)],
                              input=b"\0" + len(data).to_bytes(4, "big") + data, capture_output=True, check=False)
        headers = dict(re.findall(r"grpc-(status|message): (.*)\r", done.stderr.decode()))
        code = int(headers["status"]) if "status" in headers else KILLED
        return code, decode(done.stdout[5:]) if code == OK else urllib.parse.unquote(headers.get("message", ""))

    def call(self, method, request, code=OK, service="csi.v1.Node"):
        found, result = self.send(method, request, service)
        self.assertEqual(found, code, (method, request, result))
        return result

    def requests(self, capability=None, may_format=True):
        """Valid ones, in the order of a volume's life."""
        capability, context = capability or mount(), {1: "format", 2: "true"} if may_format else None
        return {"NodeStageVolume": {1: VOLUME, 3: self.staging, 4: capability, 6: context},
                "NodePublishVolume": {1: VOLUME, 3: self.staging, 4: self.target, 5: capability},
                "NodeGetVolumeStats": {1: VOLUME, 2: self.target},
                "NodeExpandVolume": {1: VOLUME, 2: self.target, 4: self.staging},
                "NodeUnpublishVolume": {1: VOLUME, 2: self.target},
                "NodeUnstageVolume": {1: VOLUME, 2: self.staging}}

    def do(self, verb, code=OK, changes=None, **options):
        method = "NodeGetVolumeStats" if verb == "Stats" else "Node%sVolume" % verb
        return self.call(method, {**self.requests(**options)[method], **(changes or {})}, code)

    def test_identity(self):
        self.assertEqual(self.socket.stat().st_mode & 0o077, 0)
        self.assertEqual(self.call("GetInfo", {}, service="pluginregistration.Registration"),
                         {1: [b"CSIPlugin"], 2: [b"csi.kedge.invalid"], 4: [b"1.0.0"]})
        self.assertEqual(self.call("GetPluginInfo", {}, service="csi.v1.Identity"),
                         {1: [b"csi.kedge.invalid"], 2: [run(PROGRAM, "--version").split()[1].encode()]})
        self.assertEqual(self.call("NodeGetCapabilities", {}), {1: [encode({1: {1: kind}}) for kind in (1, 2, 3)]})
        self.call("NodeGetInfo", {}, INTERNAL)
        (self.root / "sys/class/dmi/id/product_uuid").write_text("an-id\n")
        self.assertEqual(self.call("NodeGetInfo", {}), {1: [b"an-id"], 2: [16]})

    def test_csi_sanity(self):
        """Without the Controller services, which the driver does not have."""
        require(SANITY)
        (self.root / "sys/class/dmi/id/product_uuid").write_text("an-id\n")
        device = self.plug(mib=320)
        if not CAN_GROW_EXT4:
            run("mkfs.xfs", device)
        for service, volume, count in ("Identity", "", 3), ("Node", VOLUME, 21):
            done = subprocess.run([SANITY, "-ginkgo.no-color", "-ginkgo.focus", "Suite %s Service" % service, "-socket",
                                   self.socket, "-directory", self.root, "-volume", volume, "-bytes", str(320 * MIB)],
                                  stdout=subprocess.PIPE, text=True, check=False)
            self.assertTrue("SUCCESS! -- %d Passed" % count in done.stdout, done.stdout)

    def test_exits_so_that_it_registers_again(self):
        self.send("NotifyRegistrationStatus", {2: "no"}, "pluginregistration.Registration")
        self.assertEqual(self.plugin.wait(60), 1)
        self.start()
        self.socket.unlink()
        self.assertEqual(self.plugin.wait(60), 1)

    def test_required_fields(self):
        self.plug()
        required = {"NodeStageVolume": (1, 3, 4), "NodePublishVolume": (1, 4, 5)}
        for method, request in self.requests().items():
            for field in required.get(method, (1, 2)):
                self.call(method, {**request, field: None}, INVALID_ARGUMENT)
        for capability in ({3: {1: WRITER}}, {2: {}}):
            self.do("Stage", INVALID_ARGUMENT, capability=capability)
        self.assertEqual(self.mounts(), [])

    def test_error_codes(self):
        for verb, code in (("Stage", NOT_FOUND), ("Publish", NOT_FOUND), ("Stats", NOT_FOUND), ("Expand", NOT_FOUND),
                           ("Unpublish", OK), ("Unstage", OK)):
            self.do(verb, code)
        self.plug()
        self.plug("other")
        for capability in (mount(mode=MANY_WRITERS), mount("vfat")):
            self.do("Stage", FAILED_PRECONDITION, capability=capability)
            self.do("Publish", FAILED_PRECONDITION, capability=capability)
            self.do("Expand", INVALID_ARGUMENT, {5: capability})
        self.assertIn("not staged", self.do("Publish", FAILED_PRECONDITION))
        self.assertIn("mount:", self.do("Stage", INTERNAL, capability=mount("", "nonsense")))
        self.do("Stage")
        self.do("Publish", FAILED_PRECONDITION, {3: None})
        self.do("Publish", FAILED_PRECONDITION, {1: "other"})
        self.do("Publish")
        for verb in ("Stage", "Publish"):
            self.do(verb, ALREADY_EXISTS, {1: "other"})
            for capability in (BLOCK, mount("xfs"), mount("", "ro"), mount(mode=READER)):
                self.do(verb, ALREADY_EXISTS, capability=capability)
        self.do("Publish", ALREADY_EXISTS, {6: 1})
        for verb in ("Stats", "Expand"):
            self.do(verb, NOT_FOUND, {2: self.target / "lost+found"})
        self.do("Expand", UNAVAILABLE, {3: {1: 33 * MIB}})
        self.do("Expand", OUT_OF_RANGE, {3: {2: 31 * MIB}})
        self.plug()
        self.assertIn("several disks", self.do("Stage", FAILED_PRECONDITION))

    def test_every_call_is_idempotent_across_a_restart(self):
        ext4 = mount("ext4", "noatime")
        for capability, mib in ((ext4, 16), (mount("xfs"), 320), (BLOCK, 16)):
            self.plug(mib=mib)
            for method, request in self.requests(capability).items():
                if (method, capability) == ("NodeExpandVolume", ext4) and not CAN_GROW_EXT4:
                    continue
                first, mounts = self.call(method, request), self.mounts()
                self.start()
                self.assertEqual((self.call(method, request).keys(), self.mounts()), (first.keys(), mounts), method)
            self.assertEqual((self.mounts(), self.target.exists(), self.staging.is_dir()), ([], False, True))
            self.unplug()

    def check_data_stays_and_grows(self, system, mib):
        device = self.plug("short-serial", mib)
        name = {1: "a-volume-with-a-name-of-63-characters".ljust(63, "q")}
        located = {**name, 2: {1: "serial", 2: "short-serial"}}
        self.do("Stage", OK, located, capability=mount(system))
        self.do("Publish", OK, located, capability=mount(system))
        (self.target / "file").write_text(system)
        self.do("Unpublish")
        self.do("Unstage")
        self.do("Stage", OK, located)
        self.do("Publish", OK, {**located, 6: 1})
        self.assertRaisesRegex(OSError, "Read-only", (self.target / "file").write_text, "")
        os.truncate(self.image.name, 2 * mib * MIB)
        run("losetup", "--set-capacity", device)
        self.assertEqual(self.do("Expand", OK, {**name, 3: {1: 2 * mib * MIB}}), {1: [2 * mib * MIB]})
        space, inodes = map(decode, self.do("Stats", OK, name)[1])
        self.assertGreater(space[2][0], mib * MIB)
        self.assertEqual((space[4], inodes[4], (self.target / "file").read_text()), ([1], [2], system))
        self.unplug()
        self.do("Unpublish")
        self.do("Unstage")
        self.assertEqual(self.mounts(), [])

    @unittest.skipUnless(CAN_GROW_EXT4, "growing a mounted ext4 needs CAP_SYS_RESOURCE")
    def test_ext4_keeps_its_data_and_grows(self):
        self.check_data_stays_and_grows("ext4", 32)

    def test_xfs_keeps_its_data_and_grows(self):
        self.check_data_stays_and_grows("xfs", 320)

    def stage_on_a_grown_disk(self, system, mib, program):
        """Returns the file system's size."""
        device, ran = self.plug(mib=mib), self.root / "ran"
        self.intercept(program, 'touch %s; real "$@"' % ran)
        self.do("Stage", capability=mount(system))
        (self.staging / "file").write_text(system)
        self.do("Unstage")
        os.truncate(self.image.name, 2 * mib * MIB)
        run("losetup", "--set-capacity", device)
        self.do("Stage", capability=mount(system, "ro"))
        self.do("Unstage")
        self.assertFalse(ran.exists())
        self.do("Stage")
        self.assertEqual((ran.exists(), (self.staging / "file").read_text()), (True, system))
        return shutil.disk_usage(self.staging).total

    def test_xfs_grows_when_it_is_staged(self):
        self.assertGreater(self.stage_on_a_grown_disk("xfs", 320, "xfs_growfs"), 320 * MIB)

    def test_ext4_is_staged_whether_or_not_it_can_grow(self):
        self.assertEqual(self.stage_on_a_grown_disk("ext4", 32, "resize2fs") > 32 * MIB, bool(CAN_GROW_EXT4))

    def test_replaced_volume(self):
        self.plug()
        device, located = self.plug("restored", 48), {2: {1: "serial", 2: "restored"}}
        self.do("Stage", OK, located)
        self.do("Publish", OK, located)
        self.assertEqual(self.target.stat().st_dev, os.stat(device).st_rdev)
        self.assertGreater(decode(self.do("Stats")[1][0])[2][0], 32 * MIB)

    def test_block_volume(self):
        device = self.plug()
        self.do("Stage", capability=BLOCK)
        self.do("Publish", FAILED_PRECONDITION, {6: 1}, capability=BLOCK)
        self.do("Publish", capability=BLOCK)
        self.assertEqual(self.target.stat().st_rdev, os.stat(device).st_rdev)
        self.assertEqual(self.target.read_bytes(), bytes(32 * MIB))
        self.assertEqual(decode(self.do("Stats")[1][0]), {2: [32 * MIB], 4: [1]})

    def test_never_formats_data(self):
        def digest():
            with open(device, "rb") as f:
                return hashlib.file_digest(f, "sha1").digest()

        for mib, script, options in (
                (16, "true", {"may_format": False}),
                (16, "true", {"capability": mount("", "ro")}),
                (16, "mkswap $0", {}),
                (16, "echo , | sfdisk --no-reread --no-tell-kernel $0", {}),
                (16, "mkfs.ext4 $0", {"capability": mount("xfs")}),
                (16, "mkfs.ext4 $0; wipefs -a $0", {}),
                (160, "mkfs.ext4 -b4096 $0; dd if=/dev/zero of=$0 bs=1M count=100 conv=fsync", {}),
                (16, "printf 'kedge-kubernetes is formatting the disk other' | dd of=$0 bs=1M seek=15", {}),
                *((32, "echo | dd of=$0 bs=1 seek=%d" % offset, {}) for offset in (0, 5 * MIB, 32 * MIB - 1))):
            device = self.plug(mib=mib)
            run("sh", "-ec", script, device)
            before = digest()
            self.do("Stage", FAILED_PRECONDITION, **options)
            self.assertEqual((digest(), self.mounts()), (before, []), script)
            self.unplug()

    def test_killed_at_every_program(self):
        """Also in the middle of mkfs, which leaves the disk neither blank nor usable."""
        damage = 'real "$@"; dd if=/dev/zero of=%s bs=1k seek=1 count=8 conv=fsync;'
        for system, mib, programs in (("ext4", 16, ("mkfs.ext4", "blkid", "e2fsck", "mount")),
                                      ("xfs", 320, ("mkfs.xfs",))):
            for program in programs:
                for first in ("", 'real "$@";', *[damage] * program.startswith("mkfs")):
                    self.intercept(program, first.replace("%s", self.plug(mib=mib)) + "kill -9 $PPID")
                    self.do("Stage", KILLED, capability=mount(system))
                    self.start()
                    self.do("Stage", capability=mount(system))
                    (self.staging / "file").write_text("data")
                    self.do("Unstage")
                    self.do("Stage", capability=mount(system))
                    self.assertEqual((self.staging / "file").read_text(), "data")
                    self.assertEqual(self.mounts(), [str(self.staging)])
                    self.do("Unstage")
                    self.unplug()

    def test_existing_data_survives_a_kill(self):
        """ext4 is marked as having errors, so that e2fsck writes; strace kills it at its second write."""
        midway = ("strace -e inject=write,pwrite64:signal=KILL:when=2 -P %%s -o %s/trace %s \"$@\";"
                  % (self.root, shutil.which("e2fsck")))
        for system, mib, programs in (("ext4", 16, ("blkid", "e2fsck", "mount")), ("xfs", 320, ("blkid", "mount"))):
            device, data = self.plug(mib=mib), os.urandom(MIB)
            self.do("Stage", capability=mount(system))
            (self.staging / "file").write_bytes(data)
            self.do("Unstage")
            for program in programs:
                for first in ("", 'real "$@";', *[midway % device] * (program == "e2fsck")):
                    if system == "ext4":
                        run("debugfs", "-w", "-R", "ssv state 2", device)
                    self.intercept(program, first + "kill -9 $PPID")
                    self.do("Stage", KILLED, capability=mount(system))
                    self.start()
                    self.do("Stage", capability=mount(system))
                    self.assertTrue((self.staging / "file").read_bytes() == data, (system, program, first))
                    self.do("Unstage")
            self.unplug()
        self.assertIn("killed by SIGKILL", (self.root / "trace").read_text())

    def test_concurrent_calls_are_aborted(self):
        self.plug()
        os.mkfifo(self.root / "gate")
        self.intercept("mkfs.ext4", 'cat %s/gate; real "$@"' % self.root)
        with concurrent.futures.ThreadPoolExecutor() as pool:
            first = pool.submit(self.do, "Stage")
            with open(self.root / "gate", "wb"):
                for verb in ("Stage", "Unstage", "Publish", "Unpublish", "Expand"):
                    self.do(verb, ABORTED)
                self.do("Unstage", OK, {1: "other", 2: self.target})
            first.result()


if __name__ == "__main__":
    harness.main()
