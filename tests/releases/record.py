#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Builds a release, lets it create two sites, and stores them in COMMIT/sites.tar.xz beside this file.

usage: tests/releases/record.py COMMIT [--witness]

  plain.img       three nodes, or with --witness two and a witness, and a backup target
  encrypted.img   one node with encryption at rest, its Tang server's keys and a backup target; from level 8
  manifest.json   for each site, what the release itself has reported, and checksums of its data

The last changes of each site are in its log, but not in its state.db. A recording is never replaced: nobody can record
better what was released. tests/cluster/upgrades/test_recorded_sites.py has a class for each.

Two directories also have what single tests read:

  n1.db.gz, n2.db.gz, n3.db.gz   the states of three nodes that lost power at the same time
  log.gz                         the commands of their log: index (8 bytes), length (4), bytes; little-endian
  requests.gz                    what a program asked a single node, in turn: msgpack [method, params, error, result]
"""
import argparse
import json
import os
import pathlib
import random
import re
import shutil
import subprocess
import sys

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "cluster"))
import harness  # noqa: E402 (it extends the module path)
import disks  # noqa: E402
import encrypted  # noqa: E402
import exits  # noqa: E402
import kind_samples  # noqa: E402
import previous_release  # noqa: E402
import recordings  # noqa: E402
from recordings import DEADLINE_S, DISK, NAS, ROOT, SCRATCH, run  # noqa: E402

# The first level of each thing that a site uses.
DEFINITIONS, SECRETS, BACKUPS, ENCRYPTION, SITE_BACKUPS, ISOLATION, OUTPUT = 5, 6, 7, 8, 11, 13, 22
LONG_NAMES_FAIL = 13  # the level that cuts the names of repositories, and crashes on those of exports
# No samples are made of the kinds that expire, act by themselves, or change the host's network.
UNSAMPLED = {"vm", "volume", "user-token", "role-grant", "host-update", "ova-import", "image-source", "fleet-link",
             "load-balancer", "container-registry"}
GUEST = DISK + "/guest"
PASSWORD = "the recorded password"
# The random part shows whether a later backup reuses the stored data.
IMAGE = random.Random(0).randbytes(12 << 10) + b"an image\n" * 1000


def git(*args):
    return subprocess.run(["git", "-C", harness.ROOT, *args], capture_output=True, text=True, check=False).stdout


def programs_of(commit):
    targets = git("grep", "-hE", r"(program|executable|library|module)\(", commit, "--", "*CMakeLists.txt", "*.cmake")
    return [name for name in previous_release.PROGRAMS if re.search(r"\(%s\s" % name.removesuffix(".so"), targets)]


def disk(name, **fields):
    return {"name": name, "size": "1MiB", **fields}


def volume(name, **fields):
    return {"kind": "volume", **disk(name, **fields)}


def stopped_vm(name, **fields):
    return {"kind": "vm", "name": name, "memory": "64MiB", "run": False, **fields}


class Recorder(recordings.Site):
    def __init__(self, name, n, has_witness=False):
        run("mkfs.ext4", "-q", "-b", "4096", "-I", "256", "-N", "4096", "-O", "^has_journal,^resize_inode",
            "%s/%s.img" % (SCRATCH, name), "4G")
        super().__init__(name, n)
        self.hosts = self.nodes[:n - has_witness]
        self.level, self.early_states = 0, {}
        self.manifest = {"members": n, "documents": [], "secrets": {}, "points": []}
        shutil.copytree(harness.BIOS_GUEST, GUEST, ignore=shutil.ignore_patterns(".*"))

    def form(self):
        self.init(1)
        self.start(1)
        self.wait_for(lambda: self.status(1)["quorum"] and not os.path.exists(self.node(1).dir + "/bootstrap"),
                      DEADLINE_S, "the cluster is created")
        for node in self.nodes[1:]:
            if node in self.hosts:
                self.join(node.number, self.token(1))
            else:
                self.invite(node)
            self.start(node.number)
        self.wait_formed()
        self.level = self.manifest["level"] = self.status(1).get("level", 1)
        pathlib.Path(ROOT, "image").write_bytes(IMAGE)
        self.do("image", "add", "tiny", ROOT + "/image")

    def invite(self, witness):
        argv = [harness.BUILD + "/kedge", "token", "--role", "witness", "--address", witness.listen,
                "--dir", self.node(1).dir]
        with subprocess.Popen(argv, stdout=subprocess.PIPE, text=True) as inviter:
            self.join(witness.number, inviter.stdout.readline().strip())

    def do(self, *args, **options):
        return self.command(1, *args, timeout=DEADLINE_S, **options).stdout

    def define(self, *documents, stays=True):
        self.apply(1, "".join("---\n%s\n" % json.dumps(document) for document in documents))
        self.manifest["documents"] += documents * stays

    def put_secret(self, name):
        value = self.manifest["secrets"][name] = "the value of %s: %s" % (name, os.urandom(8).hex())
        self.define({"kind": "secret", "name": name, "value": value}, stays=False)

    def add_target(self):
        os.mkdir(NAS)
        os.chmod(NAS, 0o777)
        self.define({"kind": "backup-target", "name": "nas", "type": "directory", "path": NAS})
        self.manifest["key"] = self.do("backup", "key", "export", "nas").strip()

    def add_guest(self, name):
        extra = "disks: [{name: root, size: 4MiB, replicas: %d}]\n" % len(self.hosts)
        self.apply(1, self.vm_yaml(name, cmdline="kedge.pause=0.5", memory="64MiB", extra=extra, guest=GUEST))

    def wait_written(self, vm):
        def last():
            return max(disks.last_written(self, vm, node.number) for node in self.hosts)

        before = last()
        self.wait_for(lambda: last() > before + 1, DEADLINE_S, vm + " writes")

    def checksum(self, name):
        (found,) = recordings.replica_checksums(self, name)
        return found

    def add_point(self, vm, content, snapshot=None):
        self.do(*(("snapshot", "create", vm, snapshot) if snapshot else ("backup", "run", vm, "--target", "nas")))
        point = snapshot or self.kedge(1, "backup", "ls", vm, "--target", "nas")["points"][-1]["id"]
        self.manifest["points"].append({"vm": vm, "point": point, "target": None if snapshot else "nas",
                                        "checksum": content})

    def keep_states(self):
        """Later changes will be missing from each state.db."""
        self.stop_all()
        self.early_states = {path: path.read_bytes() for path in pathlib.Path(DISK).glob("n*/state.db*")
                             if path.parent.name in (node.name for node in self.hosts)}
        self.start_all()
        self.wait_formed()

    def report(self):
        """Records what the release says of its objects."""
        commands = ["node ls", "vm ls", "volume ls", "image ls", "events --limit 1000"]
        commands += ["vm show " + vm["name"] for vm in self.kedge(1, "vm", "ls")["vms"]]
        kinds = ["vm", "volume", "network"] if self.level >= DEFINITIONS else []
        if self.level >= BACKUPS:
            kinds = kind_samples.schemas(self)
            commands += sorted({"backup ls %s --target %s" % (point["vm"], point["target"] or "builtin")
                                for point in self.manifest["points"]})
        self.manifest["answers"] = {line: self.kedge(1, *line.split()) for line in commands}
        self.manifest["definitions"] = {kind: self.do("get", kind) for kind in kinds}
        self.manifest["alerts"] = self.status(1).get("alerts", [])
        self.manifest["applied"] = self.status(1)["applied"]

    def finish(self):
        """Takes each state.db back, as a power loss can. That of a third node keeps its mark, which then does not fit,
        so that the node replays its whole log."""
        self.stop_all()
        for node in self.hosts:
            for path in set(pathlib.Path(node.dir).glob("state.db*")) - set(self.early_states):
                path.unlink()
        for path, content in self.early_states.items():
            path.write_bytes(content)
        for node in self.hosts[:2]:
            pathlib.Path(node.dir, "state.db-mark").unlink(missing_ok=True)
        for path in (*pathlib.Path(DISK).glob("n*/libvirt/cache"), *pathlib.Path(DISK).glob("n*/libvirt/log")):
            shutil.rmtree(path)  # they describe the machine
        run("sync", "-f", DISK)
        run("fstrim", DISK)
        harness.unmount(DISK)
        run("fallocate", "--dig-holes", self.image)
        return self.manifest


def add_objects(c):
    replicas = len(c.hosts)
    attached = []
    c.define(volume("x.root", replicas=1) if c.level >= DEFINITIONS else volume("solo", replicas=1),
             volume("orders", replicas=replicas, image="tiny"))
    c.define(volume("grown", image="tiny"), stopped_vm("gone"), stays=False)
    c.define(stopped_vm("early"), stays=False)
    c.do("delete", "vm", "early")
    c.wait_for(lambda: not c.vm(1, "early"), DEADLINE_S, "the namesake is deleted")
    c.define(stopped_vm("early", vcpus=2, ha={"priority": 7}))
    if c.level >= DEFINITIONS:
        attached = [{"name": "rescue", "volume": "x.root"}, {"name": "data", "volume": "orders"}]
        c.define({"kind": "network", "name": "shop", "bridge": "br1", "labels": {"zone": "a"}},
                 stopped_vm("web", description="a web server", labels={"shop": "12"}, networks=["lan", "shop"],
                            firewall=[{"from": "any", "ports": [22]}], disks=[disk("root", labels={"keep": "yes"})]))
        c.do("cert", "issue", "otto", "--expires", "3650d", "--output" if c.level >= OUTPUT else "-f",
             DISK + "/otto.kedge")
    c.define(stopped_vm("aged", disks=[disk("root", replicas=replicas, image="tiny"), *attached]))
    c.manifest["serials"] = recordings.serials(c, "aged")
    if c.level >= BACKUPS:
        c.put_secret("first")
        c.define({"kind": "project", "name": "team", "quota": {"vms": 5}},
                 {"kind": "user", "name": "anna", "role": "operator"})
        c.define(stopped_vm("owned", project="team", networks=[]), stopped_vm("oldest", hardware=1),
                 stopped_vm("compatible", devices="compatible", hyperv=True, cpu="baseline"))
        c.do("user", "password", "anna", text=PASSWORD + "\n")
        c.manifest["password"] = PASSWORD
    if c.level >= ISOLATION:
        c.define(stopped_vm("cut"), stays=False)
        c.do("vm", "isolate", "cut")


def add_history(c):
    """The guest `till` has other content in its snapshot, in its backup, and on its disk."""
    c.add_guest("till")
    if c.level >= BACKUPS:
        c.add_target()
        for snapshot in ("early", None):
            c.wait_written("till")
            recordings.switch_off(c, "till")
            c.add_point("till", c.checksum("till.root"), snapshot)
            c.do("vm", "start", "till")
        c.add_point("aged", c.checksum("aged.root"))
    c.wait_written("till")
    recordings.switch_off(c, "till")


def add_late_changes(c):
    c.define(volume("grown", size="2MiB", image="tiny"), volume("late", image="tiny"))
    c.wait_for(lambda: disks.volume(c, 1, "grown")["size"] == 2 << 20, DEADLINE_S, "the volume has grown")
    c.do("delete", "vm", "gone")
    if c.level >= SECRETS:
        c.put_secret("second")
    if c.level >= SITE_BACKUPS:
        c.do("backup", "run", "site:configuration", "--target", "nas")
    c.add_guest("runs")
    c.wait_written("runs")


def record_plain(has_witness):
    with Recorder("plain", 3, has_witness) as c:
        c.form()
        add_objects(c)
        add_history(c)
        if c.level >= BACKUPS:
            c.define(*kind_samples.HOLDERS, stays=False)
            c.define(*(each for each in kind_samples.documents(c, "sample") if each["kind"] not in UNSAMPLED),
                     stays=False)
        c.keep_states()
        add_late_changes(c)
        c.manifest["image"] = recordings.checksum(ROOT + "/image"), len(IMAGE)
        names = [row["name"] for row in c.kedge(1, "volume", "ls")["volumes"]]
        c.manifest["volumes"] = {name: c.checksum(name) for name in names if name != "runs.root"}
        disks.whole_data(c, "runs.root")
        c.report()
        return c.finish()


def add_long_names(c):
    """A repository with a cut name, and a last entry on which kedged crashes."""
    name = c.manifest["long_name"] = "v" * 60
    c.define(volume(name, replicas=1, image="tiny"))
    disks.whole_data(c, name)
    c.define({"kind": "backup-policy", "name": "all", "target": "nas", "include": ["volumes"], "vms": ["none"]},
             stays=False)
    c.wait_for(lambda: c.kedge(1, "backup", "ls", "volume:" + name[:56])["points"], DEADLINE_S, "it is backed up")
    c.do("backup-policy", "rm", "all")
    exported = c.manifest["exported"] = "w" * 40
    c.define(volume(exported, replicas=1))
    disks.whole_data(c, exported)
    c.report()
    c.do("volume", "export", exported, "--node", "n1", "--timeout", "2s", check=False)
    c.wait_for(lambda: exits.has_crashed(c.node(1)), DEADLINE_S, "kedged has crashed")


def record_encrypted():
    with Recorder("encrypted", 1) as c, recordings.Tang() as tang:
        c.form()
        c.apply(1, tang.provider("tang"))
        c.manifest["recovery_key"] = encrypted.start_enabling(c, "tang")
        encrypted.wait_active(c)
        c.wait_formed()
        c.put_secret("first")
        c.add_target()
        c.define({"kind": "network", "name": "back", "managed": True},  # the other site's nodes would share its devices
                 stopped_vm("guarded", networks=["back"], firewall=[{"from": "any", "ports": [22]}]))
        c.define(stopped_vm("safe", disks=[disk("root", size="64KiB", replicas=1, image="tiny", encrypted=True)]))
        disks.whole_data(c, "safe.root")
        pathlib.Path(ROOT, "content").write_bytes(IMAGE.ljust(64 << 10, b"\0"))
        content = c.manifest["content"] = recordings.checksum(ROOT + "/content")
        c.add_point("safe", content, "early")
        c.add_point("safe", content)
        c.keep_states()
        c.put_secret("second")
        if c.level == LONG_NAMES_FAIL:
            add_long_names(c)
        else:
            c.report()
        return c.finish()


def main():
    parser = argparse.ArgumentParser()
    parser.add_argument("commit")
    parser.add_argument("--witness", action="store_true")
    args = parser.parse_args()
    commit = git("rev-parse", "--verify", args.commit + "^{commit}").strip() or sys.exit("no such commit")
    archive = recordings.RELEASES / commit[:7] / recordings.ARCHIVE
    if archive.exists():
        sys.exit("%s exists already" % archive)
    built = previous_release.build(commit, programs_of(commit))
    recordings.isolate()

    # The recording has neither this machine's boot ID nor the path of this checkout.
    harness.GUEST, harness.BUILD = harness.BIOS_GUEST, shutil.copytree(built, SCRATCH + "/bin")
    pathlib.Path(SCRATCH, "boot_id").write_text("00000000-0000-4000-8000-000000000001\n", "ascii")
    run("mount", "--bind", SCRATCH + "/boot_id", "/proc/sys/kernel/random/boot_id")

    sites = {"plain": record_plain(args.witness)}
    if sites["plain"]["level"] >= ENCRYPTION:
        sites["encrypted"] = record_encrypted()
    pathlib.Path(SCRATCH, "manifest.json").write_text(json.dumps({"commit": commit, **sites}, indent=1), "utf-8")
    archive.parent.mkdir(exist_ok=True)
    run("tar", "--create", "--sparse", "--numeric-owner", "--use-compress-program=xz -9e", "--file", archive,
        "--directory", SCRATCH, "manifest.json", *(name + ".img" for name in sites))
    print("%s: %d KiB" % (os.path.relpath(archive), archive.stat().st_size >> 10))


if __name__ == "__main__":
    main()
