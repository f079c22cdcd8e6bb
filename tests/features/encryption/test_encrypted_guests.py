#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""What a copy of an encrypted node's files reveals, and where the data of encrypted volumes may go."""
import base64
import collections
import glob
import os
import pathlib
import secrets
import subprocess
import unittest.mock

import disks
import encrypted
import guest_log
import harness
import moves
import registry
import storage_key

MIB = 1 << 20
DEADLINE = 90
TANG = "10.77.0.253"
IMAGE_AT, GUEST_AT = 6 * MIB, 7 * MIB  # behind the demo guest's log

# Runs before the demo guest's init. The markers come from user-data, so that the initrd has none of them.
MARK = """#!/bin/busybox sh
/bin/busybox mknod /dev/null c 1 3
/bin/busybox mkfifo /never
(
    PATH=/bin
    until [ -b /dev/vdb ]; do read -r -t 0.5 _ <>/never; done
    eval "$(grep -a '^on_' /dev/vdb)"
    echo "$on_disk" | dd of=/dev/vda bs=4096 seek=%d conv=notrunc,sync,fsync 2>/dev/null
    while :; do echo "marker=$on_console" >/dev/ttyS0; read -r -t 1 _ <>/never; done
) &
exec /init
""" % (GUEST_AT // 4096)


def marker():
    return secrets.token_hex(20)


def encodings(secret):
    """@secret itself, in hexadecimal, and in Base64 at each alignment."""
    forms = {secret, secret.hex().encode(), secret.hex().upper().encode()}
    for shift in range(3):
        text = base64.b64encode(bytes(shift) + secret)[4:-4]
        forms |= {text, text.replace(b"+", b"-").replace(b"/", b"_")}
    return forms


def search(node, needles):
    """The files of @node, links followed, that have any of @needles: {needle's name: paths}."""
    forms = {name: encodings(n if isinstance(n, bytes) else n.encode()) for name, n in needles.items()}
    paths = [os.path.join(d, name) for d, _, names in os.walk(node.dir, followlinks=True) for name in names]
    found = collections.defaultdict(list)
    for path in filter(os.path.isfile, [node.log, *paths]):
        try:
            with open(path, "rb") as f:
                content = b"".join(storage_key.data_extents(f.fileno()))
        except FileNotFoundError:
            continue
        for name in (name for name in forms if any(form in content for form in forms[name])):
            found[name].append(os.path.relpath(path, node.dir))
    return dict(found)


def private_keys(c):
    """The private scalar of each key file. Call it before they are encrypted."""
    found = {}
    for path in glob.glob(c.root + "/n?/pki/*.key"):
        der = subprocess.check_output(["openssl", "ec", "-in", path, "-outform", "DER"], stderr=subprocess.DEVNULL)
        assert der[2:7] == b"\x02\x01\x01\x04\x20", path
        found[os.path.relpath(path, c.root)] = der[7:39]
    return found


def run(c, *args):
    return c.command(None, *args, timeout=300).stdout


def open_with_uuid(c, uuid):
    """What stock restic says of each copy of a VM's snapshots."""
    copies = glob.glob("%s/n?/volumes/snapshots/%s.*" % (c.root, uuid))
    assert copies
    return [subprocess.run(["restic", "--no-cache", "--no-lock", "-r", copy, "cat", "config"], text=True, check=False,
                           env={**os.environ, "RESTIC_PASSWORD": uuid}, capture_output=True, timeout=DEADLINE)
            for copy in copies]


def export(c, vm):
    """The path of the VM's root disk as a raw image."""
    path = "%s/%s.vhd" % (c.root, vm)  # a fixed VHD is raw data and a footer
    run(c, "export", vm, "--output", path, "--disk", "root", "--decrypt", "--force")
    return path


class Case(harness.ClusterCase):
    needs_linux = True

    def refused(self, c, *args):
        return c.refusal(None, *args, timeout=300).stderr

    def assert_volume(self, c, name, is_encrypted, text):
        """The flag, and whether the primary replica has @text, which the volume is known to hold."""
        row = disks.volume(c, None, name)
        stored = pathlib.Path(disks.data(c, row["primary"], name)).read_bytes()
        self.assertEqual((row["encrypted"], text.encode() not in stored), (is_encrypted, is_encrypted), name)

    def assert_protected(self, c, uuid):
        for done in open_with_uuid(c, uuid):
            self.assertIn("wrong password", done.stderr)


class Guest(moves.Guest):
    """The demo guest, which also writes markers to its disk and console. Its evidence survives encryption."""

    def __init__(self, cluster, name, disk):  # pylint: disable=super-init-not-called
        self.c, self.name, self.volume = cluster, name, name + ".root"
        self.cuts = collections.defaultdict(set)
        self.on_disk, self.on_console, self.in_user_data = marker(), marker(), marker()
        root = pathlib.Path(cluster.root)
        (root / "user-data").write_text("#!/bin/sh\non_disk=%s\non_console=%s\n# %s\n"
                                        % (self.on_disk, self.on_console, self.in_user_data))
        (root / "mark").write_text(MARK)
        (root / "mark").chmod(0o755)
        archive = subprocess.check_output(["cpio", "-o", "-H", "newc", "--quiet"], input=b"mark\n", cwd=root)
        (root / "mark.img").write_bytes(pathlib.Path(harness.GUEST, "initrd.img").read_bytes() + archive)
        text = cluster.vm_yaml(name, cmdline=harness.CMDLINE + " rdinit=/mark kedge.ip=%s/24" % moves.ADDRESS,
                               extra="disks: [{name: root, size: 8MiB, %s}]\nnetworks: [lan]\n"
                               "cloud-init: {user-data: %s/user-data}\n" % (disk, root))
        cluster.apply(None, text.replace(harness.GUEST + "/initrd.img", str(root / "mark.img")))
        cluster.wait_for(self.told, DEADLINE, "the guest has booted", poll=0.5)
        self.settle()
        self.await_marker()

    def console_path(self, i):
        path = self.c.node(i).dir
        if os.path.exists(path + "/unlock"):
            path = storage_key.private_dir(path)
        return pathlib.Path(path, "console", self.name + ".log")

    def await_marker(self):
        """Wait until `kedge vm logs` shows the marker once more."""
        def count():
            return run(self.c, "vm", "logs", self.name).count(self.on_console)

        before = count()
        self.c.wait_for(lambda: count() > before, DEADLINE, "the guest prints its marker", poll=0.5)

    def type(self):
        """The guest's terminal echoes the input."""
        self.c.command(None, "vm", "console", self.name, text="@\n")
        self.c.wait_for(lambda: "@" in run(self.c, "vm", "logs", self.name), DEADLINE, "the echo", poll=0.5)

    def told(self):
        return [guest_log.Told(*line) for line in self.printed(guest_log.TOLD)]


class StolenNode(Case):
    slow = True
    namespaces = True

    def enable(self):
        """tang runs in this process's namespace, which gets a port on the nodes' switch."""
        port = "kt%d" % os.getpid()
        harness.ip("link", "add", port, "type", "veth", "peer", "name", "tang", "netns", self.c.hub)
        harness.ip("-n", self.c.hub, "link", "set", "tang", "master", "br0", "up")
        harness.ip("addr", "add", TANG + "/24", "dev", port)
        harness.ip("link", "set", port, "up")
        return self.enterContext(encrypted.enable(self.c, TANG)).tang

    def enable_beside_a_guest(self):
        """Returns tang and the guest, which has a plain disk."""
        c = self.c
        c.wait_for(c.has_room, DEADLINE, "all nodes have reported their disks")
        c.command(None, "timing", "set", "wan")  # on a busy machine, a conversion can outlast the usual lease
        old = Guest(c, "old", "replicas: 3")
        home, needles = c.node(old.node), {"console": old.on_console, "user-data": old.in_user_data}
        found = search(home, needles)
        self.assertIn("console/old.log", found["console"])
        self.assertIn("run/old.cidata", found["user-data"])
        before = c.qemu("old", old.node).pid, old.current_boot()

        tang = self.enable()
        old.await_marker()
        self.assertEqual((c.qemu("old", old.node).pid, old.current_boot()), before)
        self.assertIn("count=1 ", run(c, "vm", "logs", "old"))
        c.wait_for(lambda: not search(home, needles), DEADLINE, "the guest's old files are empty", poll=0.3)
        old.type()
        run(c, "vm", "stop", "old")
        c.wait_for(lambda: not os.path.exists(home.dir + "/console/old.log"), DEADLINE, "the old log is deleted")
        return tang, old

    def move_and_fail_over(self, guest):
        c = self.c
        boot, target = guest.current_boot(), guest.others()[0]
        c.wait_for(lambda: guest.command("--to", "n%d" % target).returncode == 0, DEADLINE, "the guest migrates")
        self.assertEqual((guest.settle(), guest.current_boot()), (target, boot))
        guest.mark_consoles()
        c.kill_node(target)
        survivors = guest.others()
        c.wait_for(lambda: {b for b, what, _ in guest.printed(guest_log.TOLD, survivors) if what == "wrote"} - {boot},
                   DEADLINE, "the guest writes again on another node", poll=0.5)
        return target

    def test_a_copy_of_a_node_has_no_guest_data_secret_or_key(self):
        c = self.c
        needles = private_keys(c)
        self.assertEqual(search(c.node(1), needles)["n1/pki/ca.key"], ["pki/ca.key"])
        tang, old = self.enable_beside_a_guest()

        needles |= {"secret": marker(), "backup password": marker(), "PEM": storage_key.PEM_KEY}
        os.mkdir(c.root + "/nas")
        c.apply(None, "kind: secret\nname: s\nvalue: '%s'\n---\nkind: backup-target\nname: nas\ntype: directory\n"
                "path: %s/nas\nkey: '%s'\n" % (needles["secret"], c.root, needles["backup password"]))
        in_image = marker()
        pathlib.Path(c.root, "base.img").write_bytes(bytes(IMAGE_AT) + in_image.encode().ljust(4096, b"\0"))
        run(c, "image", "add", "base", c.root + "/base.img")
        tang.stop()
        till = Guest(c, "till", "replicas: 3, image: base, encrypted: true")
        till.type()
        self.assertCountEqual(encrypted.status(c)["unencrypted_boot_files"], ["old", "till"])
        early = till.told()
        run(c, "snapshot", "create", "till", "early")
        run(c, "backup", "run", "till", "--target", "nas")
        killed = self.move_and_fail_over(till)
        for guest in (old, till):
            needles |= {guest.name + " console": guest.on_console, guest.name + " user-data": guest.in_user_data}
        needles |= {"disk": till.on_disk, "plain disk": old.on_disk, "image": in_image}

        for node in c.nodes:  # one has just lost power, and one runs the guest
            key = pathlib.Path(storage_key.private_dir(node.dir), "key").read_bytes()
            found = search(node, {**needles, "storage key": key})
            self.assertEqual(found.pop("plain disk"), ["volumes/%s/data" % disks.volume(c, None, old.volume)["id"]])
            self.assertEqual(found, {}, node.name)
        self.assert_protected(c, c.vm(None, "till")["uuid"])

        run(c, "vm", "stop", "till")
        c.wait_for(lambda: not c.qemus("till"), DEADLINE, "the guest has stopped")
        late = till.told()
        tang.start()
        encrypted.reboot(c, killed)
        c.wait_for(lambda: c.has_room() and disks.is_whole(c, None, till.volume), DEADLINE, "the node is back")
        run(c, "vm", "clone", "till", "twin")
        run(c, "restore", "till@early", "--as", "snapped")
        run(c, "restore", "till", "--target", "nas", "--as", "restored")
        for vm, told in (("twin", late), ("snapped", early), ("restored", early)):
            path = export(c, vm)
            self.assertGreater(guest_log.check(guest_log.log_on(path), told), 0)
            content = pathlib.Path(path).read_bytes()
            self.assertEqual((content[IMAGE_AT:][:40].decode(), content[GUEST_AT:][:40].decode()),
                             (in_image, till.on_disk))
            self.assert_volume(c, vm + ".root", True, till.on_disk)


class Copies(Case):
    """Stopped VMs in an encrypted cluster, and in a plain one that shares its backup target."""
    slow = True
    step_needs = ("container-kernel",)

    @classmethod
    def setUpClass(cls):
        cls.cluster = c = harness.NoGuests(1, name="Copies")
        cls.plain = harness.NoGuests(1, name="Copies-plain")
        cls.addClassCleanup(cls.plain.close)
        cls.text = marker()
        pathlib.Path(c.root, "base.img").write_bytes(cls.text.encode().ljust(4096, b"\0"))
        os.mkdir(c.root + "/nas")
        target = "kind: backup-target\nname: nas\ntype: directory\npath: %s/nas\nkey: '%s'\n" % (c.root, marker())
        for site in (c, cls.plain):
            site.wait_for(site.has_room, DEADLINE, "the cluster is ready")
            site.apply(1, target)
            site.id = site.kedge(1, "site", "vms")["cluster"]
        run(c, "image", "add", "base", c.root + "/base.img")
        cls.define("legacy", "")
        run(c, "snapshot", "create", "legacy", "before")
        cls.addClassCleanup(encrypted.enable(c).close)
        c.wait_for(c.has_room, DEADLINE, "the node has reported its disk")

    @classmethod
    def define(cls, vm, options=", encrypted: true"):
        cls.cluster.apply(1, "kind: vm\nname: %s\nmemory: 64MiB\nrun: false\nnetworks: []\n"
                          "disks: [{name: root, size: 1MiB, image: base%s}]\n" % (vm, options))
        cls.cluster.wait_for(lambda: not disks.volume(cls.cluster, 1, vm + ".root")["filling"], DEADLINE, "the disk")

    def remove(self, c, vm):
        c.delete(vm)
        run(c, "volume", "rm", vm + ".root")
        c.wait_for(lambda: not disks.volume(c, 1, vm + ".root"), DEADLINE, "the volume is deleted")

    def assert_copy(self, c, vm, is_encrypted):
        self.assertTrue(pathlib.Path(export(c, vm)).read_bytes().startswith(self.text.encode()))
        self.assert_volume(c, vm + ".root", is_encrypted, self.text)

    def assert_audited(self, vm, action, detail):
        def is_recorded():
            entries = self.c.kedge(1, "audit", "ls", "--object", "vm/" + vm, "--action", action)["entries"]
            return any(detail in entry["detail"] for entry in entries)
        self.c.wait_for(is_recorded, 30, "the audit trail has %s of %s" % (action, vm))

    def test_an_existing_vm_is_encrypted_and_its_old_snapshots_get_nothing_new(self):
        c = self.c
        uuid = c.vm(1, "legacy")["uuid"]
        run(c, "vm", "clone", "legacy", "legacy2", "--encrypt")
        self.assert_copy(c, "legacy2", True)
        self.remove(c, "legacy")
        run(c, "restore", "legacy@before", "--encrypt")
        self.assert_copy(c, "legacy", True)
        self.assertEqual([done.returncode for done in open_with_uuid(c, uuid)], [0])
        self.assertEqual(encrypted.status(c)["unencrypted_snapshots"], ["legacy"])
        self.assertRegex(c.kedge(1, "encryption", "status", json=False), "snapshots are readable .*: legacy\n")
        for command in ("snapshot create legacy after", "vm clone legacy legacy3", "snapshot rollback legacy before"):
            self.assertIn("kedge snapshot rm legacy", self.refused(c, *command.split()))
        run(c, "snapshot", "rm", "legacy", "before")
        c.wait_for(lambda: not glob.glob("%s/volumes/snapshots/%s.*" % (c.node(1).dir, uuid)), DEADLINE, "the erasure")
        run(c, "snapshot", "create", "legacy", "after")
        self.assert_protected(c, uuid)
        self.assertEqual(encrypted.status(c)["unencrypted_snapshots"], [])
        run(c, "snapshot", "rollback", "legacy", "after")
        for action in ("backup.restore", "backup.forget", "backup.rollback"):
            self.assert_audited("legacy", action, "point=")
        self.assert_copy(c, "legacy", True)

    def test_plain_volumes_get_the_data_only_on_request(self):
        c = self.c
        self.define("web")
        run(c, "backup", "run", "web")
        restore = ("restore", "web", "--target", "nas", "--cluster", c.id)
        self.assertIn("--decrypt", self.refused(self.plain, *restore))
        self.assertIn("encryption-policy", self.refused(self.plain, *restore, "--encrypt"))
        self.assertIn("exclude each other", self.refused(c, *restore, "--encrypt", "--decrypt"))
        self.assertIsNone(disks.volume(self.plain, 1, "web.root"))
        run(self.plain, *restore, "--decrypt")
        self.assert_copy(self.plain, "web", False)

        run(c, "snapshot", "create", "web", "secret")
        self.remove(c, "web")
        run(c, "restore", "web@secret", "--decrypt")
        self.assert_copy(c, "web", False)
        self.assert_audited("web", "backup.restore", "decrypted")
        self.assertIn("web.root", encrypted.status(c)["unencrypted_volumes"])
        self.assertIn("is not encrypted", self.refused(c, "snapshot", "rollback", "web", "secret"))

    def test_export_and_import(self):
        c, path = self.c, self.c.root + "/office.ova"
        self.define("office")
        self.assertIn("--decrypt", self.refused(c, "export", "office", "--output", path))
        self.assertEqual(glob.glob(path + "*"), [])
        run(c, "export", "office", "--output", path, "--decrypt")
        self.assert_audited("office", "disk.open", "")
        self.assertNotIn("office.root", encrypted.status(c)["unencrypted_volumes"])
        self.assertIn("--decrypt", self.refused(self.plain, "import", path, "--name", "in", "--yes"))
        for site, options in ((c, ()), (self.plain, ("--decrypt",))):
            run(site, "import", path, "--name", "in", "--yes", *options)
            run(site, "export", "in", "--output", path + ".vhd", "--decrypt", "--force")
            self.assertTrue(pathlib.Path(path + ".vhd").read_bytes().startswith(self.text.encode()))
            self.assert_volume(site, "in.disk0", site is c, self.text)

    def test_a_standby_and_the_failback(self):
        c, plain = self.c, self.plain
        plan = "kind: recovery-plan\nname: shop\ntarget: nas\npeer: %s\nvms: [till]\ninterval: 1h\n"
        self.define("till")
        run(c, "backup", "run", "till")
        c.apply(1, plan % plain.id)
        plain.apply(1, plan % c.id)
        self.assertIn("allow-unencrypted", self.refused(plain, "site", "sync", "shop"))
        self.assertIsNone(disks.volume(plain, 1, "till.root"))
        plain.apply(1, plan % c.id + "allow-unencrypted: true\n")
        for source, destination in ((c, plain), (plain, c)):
            run(source, "cert", "issue", "ada", "--role", "admin", "--output", source.root + "/ada.kedge")
            run(destination, "site", "failover", "shop", "--from", source.root + "/ada.kedge", "--no-start", "--yes")
            self.assert_copy(destination, "till", destination is c)

    def test_a_container_keeps_the_setting_of_its_root(self):
        c, server = self.c, registry.Registry(self.c.root + "/registry")
        self.addCleanup(server.close)
        self.enterContext(unittest.mock.patch.dict(os.environ, server.environment))
        c.wait_for(server.listens, DEADLINE, "the registry is ready")
        c.command(1, "registry", "login", server.host, "--user", registry.USER, text=registry.PASSWORD)
        images = [server.push("app:%d" % i, [registry.layer({"a": b"%d" % i})], Cmd=["/a"]) for i in range(2)]
        text = "kind: vm\nname: %s\nmemory: 64MiB\nrun: false\nnetworks: []\ncontainer: {image: '%s'}\ndisks: [%s]\n"

        def root_is_encrypted(vm):
            return disks.volume(c, 1, "%s.image-%s" % (vm, c.vm(1, vm)["container"]["digest"][7:19]))["encrypted"]

        c.apply(1, run(c, "run", "app", images[0], "--encrypt", "--dry-run") + "run: false\n")
        self.assertTrue(root_is_encrypted("app"))
        c.apply(1, text % ("app", images[1], "{name: data, size: 4MiB, encrypted: false}"))
        self.assertTrue(root_is_encrypted("app"))
        c.apply(1, text % ("open", images[0], ""))
        c.apply(1, text % ("open", images[0], "{name: data, size: 4MiB, encrypted: true}"))
        self.assertFalse(root_is_encrypted("open"))

    def test_vm_create(self):
        text = run(self.c, "vm", "create", "new", "--image", "base", "--encrypt", "--dry-run")
        self.assertIn("encrypted: true", text)


if __name__ == "__main__":
    harness.main()
