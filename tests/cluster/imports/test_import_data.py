#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""An import that succeeds has the right bytes in the right disk, on all reachable replicas."""
import contextlib
import hashlib
import json
import os
import pathlib
import random
import signal
import subprocess
from typing import NamedTuple

import appliances
import disks
import harness
import processes
import test_import
from appliances import MIB, content, convert, ovf

SEEDS = range(harness.SEED, harness.SEED + 24)
DOMAIN = ("<domain><name>%s</name><memory unit='MiB'>64</memory><os><type>hvm</type></os><devices>%s</devices>"
          "</domain>")
DISK = "<disk><driver type='%s'/><source file='/%s'/><target dev='vd%s'/></disk>"


def conf(*drives, name="a"):
    return f"name: {name}\n" + "".join(f"virtio{i}: {drive}\n" for i, drive in enumerate(drives))


class Files(test_import.Case):
    under_asan = True

    def image(self, name, data, driver, options=None):
        (self.dir / name).parent.mkdir(exist_ok=True)
        convert(data, self.dir / name, driver, options)
        return name

    def converted(self, *words):
        self.kedge("import", *words, "--output", ".", "--name", "out")
        found = [appliances.to_raw(path, "qcow2") for path in sorted(self.dir.glob("out.*.qcow2"))]
        for path in [*self.dir.glob("out.*"), self.dir / "vms.yaml"]:
            path.unlink()
        return found

    def test_no_file_serves_two_disks(self):
        self.write("a/x", content(1))
        self.write("b/x", content(2))
        os.link(self.dir / "a/x", self.dir / "a/link")
        self.write("100.conf", conf("a:x,size=4M", "b:x,size=4M"))
        for expected, *words in (("add disk1=PATH", "disk0=a/x"), ("two disks are named x; add disk0=PATH", "a/x"),
                                 ("two disks are named x; add disk1=PATH", "disk0=a/x", "b/x"),
                                 ("disk0 and disk1 would get the same data", "disk0=a/x", "disk1=a/link")):
            self.refused(expected, "import", "100.conf", *words, "--output", ".")
        self.assertTrue(self.converted("100.conf", "disk0=a/x", "disk1=b/x") == [content(1), content(2)])
        self.refused("same data", "import", self.write("a.ovf", ovf("a", ["a/x", "a/x"])), "--output", ".")
        for name in ("one.vmdk", "two.vmdk"):
            self.write(name, appliances.descriptor('RW 8192 FLAT "a/x" 0'))
        self.refused("same data", "import", "one.vmdk", "two.vmdk", "--dry-run")

    def test_a_name_that_fits_two_files_needs_a_path(self):
        for name in ("x", "b/x", "b/y.raw", "b/y.img"):
            self.write(name, content(1))
        self.write("100.conf", conf("a:x", "a:y"))
        self.refused("both .* have such a file", "import", "100.conf", "b/y.raw", "--dry-run")
        self.refused("both y.raw and y.img exist", "import", "100.conf", "b/x", "--dry-run")
        words = ("import", "100.conf", "b/x", "b/y.img", "--dry-run")
        self.assertEqual([d["path"] for d in self.kedge(*words)["vms"][0]["disks"]],
                         [str(self.dir / "b/x"), str(self.dir / "b/y.img")])
        self.assertIn(f"# a.disk1: from {self.dir}/b/y.img (was a:y)\n", self.run_kedge(*words).stdout)

    def test_different_sizes_tell_equal_names_apart(self):
        self.write("x", content(1))
        self.write("b/x", content(2) * 2)
        self.write("100.conf", conf("a:x,size=4M", "b:x,size=8M"))
        self.assertTrue(self.converted("100.conf", "disk1=b/x") == [content(1), content(2) * 2])
        self.refused("has 4MiB, but 8MiB", "import", "100.conf", "disk0=./x", "disk1=" + self.write("y", content(3)))

    def test_extents_are_next_to_their_descriptor(self):
        for seed in (1, 2):
            self.image(f"{seed}/x.vmdk", content(seed), "vmdk", "subformat=monolithicFlat")
        self.assertTrue(self.converted("1/x.vmdk", "disk1=2/x.vmdk") == [content(1), content(2)])

    def test_a_contradiction_is_refused(self):
        image = (self.dir / self.image("x.qcow2", content(1), "qcow2")).read_bytes()
        self.write("a.xml", DOMAIN % ("a", DISK % ("raw", "dev/vg/a", "a")))
        for expected, *words in (
                ("this is a qcow2 file; write disk0=qcow2:PATH", "a.xml", "disk0=x.qcow2"),
                ("this is a qcow2 file", self.write("x.raw", image)),
                ("has 4MiB, but 32MiB", self.write("1.conf", conf("a:x.qcow2,size=32M"))),
                ("has 8MiB, but 4MiB", self.write("2.conf", conf("a:y,size=4M")), self.write("y", content(1) * 2)),
                ("has 8MiB, but 4MiB", self.write("a.ovf", ovf("a", ["y"])))):
            self.refused(expected, "import", *words, "--output", ".")
        self.assertTrue(self.converted("a.xml", "disk0=qcow2:x.qcow2") == [content(1)])
        self.assertTrue(self.converted("a.xml", "disk0=raw:x.qcow2")[0].startswith(image))

    def test_an_image_may_exceed_the_capacity_in_its_ovf(self):
        """Some exporters write the size of the file there."""
        self.image("a.vmdk", content(1) * 4, "vmdk", test_import.STREAM)
        done = self.run_kedge("import", self.write("a.ovf", ovf("a", ["a.vmdk"])), "--output", ".")
        self.assertEqual(done.returncode, 0, done.stderr)
        self.assertIn("a.vmdk has 16MiB, but 4MiB in the descriptor", done.stderr)
        self.assertTrue(appliances.to_raw(self.dir / "a.disk0.qcow2", "qcow2") == content(1) * 4)
        self.assertIn("size: 16MiB", (self.dir / "vms.yaml").read_text())

    def test_the_manifest_does_not_need_a_disk_that_is_left_out(self):
        self.write("a.ovf", ovf("a", [self.write("x", content(1)), "y", "x"]))
        self.write("a.mf", "".join(f"SHA256({name})= {hashlib.sha256(content(1)).hexdigest()}\n" for name in "xy"))
        self.assertTrue(self.converted("a.ovf", "disk1=none", "disk2=none") == [content(1)])
        self.write("x", content(2))
        self.refused("x: checksum mismatch", "import", "a.ovf", "disk1=none", "disk2=none", "--output", ".")


class Source(NamedTuple):
    defined: str  # its path in the definition
    format: str
    path: str  # of the file that the user has
    copy_format: str
    data: bytes


class Generated(test_import.WithCluster):
    slow = True

    def make_source(self, rng, root, number):
        """Names repeat across storages. The user's copy may have another place, name or format."""
        stem, driver = "vm-100-disk-%d" % rng.choice((0, 0, 1, number)), rng.choice(("raw", "qcow2", "vmdk"))
        name = stem + rng.choice(("", ".raw")) if driver == "raw" else f"{stem}.{driver}"
        copy_format = rng.choice((driver, driver, driver, "raw", "qcow2"))
        copy = name if copy_format == driver else rng.choice((stem, "carried")) + "." + copy_format
        path = root / rng.choice((".", f"storage{number}")) / copy
        if path.exists():
            path = root / f"storage{number}" / copy
        path.parent.mkdir(exist_ok=True)
        data = (rng.randbytes(4096).ljust(rng.choice((1, 1, 6)) * MIB - 4096, b"\0") + rng.randbytes(4096))
        if copy_format == "vmdk":
            convert(data, path, "vmdk", "subformat=monolithicFlat")
        else:
            path.write_bytes(convert(data, self.dir / "scratch", copy_format))
        return Source(f"storage{number}:100/{name}", driver, str(path), copy_format, data)

    def make(self, rng, name):
        """The sources, and the words that precede them."""
        root = self.dir / name
        root.mkdir()
        sources = [self.make_source(rng, root, i) for i in range(rng.randint(2, 3))]
        kind = rng.choice(("conf", "conf", "xml", "xml", "disks"))
        if kind == "conf":
            text = conf(*(s.defined + rng.choice(("", f",size={len(s.data) // MIB}M")) for s in sources))
        else:
            text = DOMAIN % ("a", "".join(DISK % (s.format, s.defined.replace(":", "/"), letter)
                                          for s, letter in zip(sources, "abc")))
        return sources, [] if kind == "disks" else [self.write(f"{name}/100.{kind}", text)]

    def test_each_import_is_right_or_refused(self):
        """The user first gives what comes to mind, and after a refusal everything."""
        refusals = 0
        for seed in SEEDS:
            rng, name = random.Random(seed), f"seed{seed}"
            sources, start = self.make(rng, name)
            casual = [rng.choice((s.path, f"disk{i}={s.path}")) for i, s in enumerate(sources)
                      if not start or rng.random() < 0.7]
            complete = [f"disk{i}={s.copy_format}:{s.path}" for i, s in enumerate(sources)]
            options = ("--name", name, "--network", "none", "--memory", "64MiB", "--replicas", "1", "--yes")
            with self.subTest(seed=seed, words=start + casual):
                done = self.run_kedge("import", *start, *casual, *options)
                if done.returncode:
                    refusals += 1
                    self.assert_one_line(done.stderr, "")
                    self.kedge("import", *start, *complete, *options)
                else:
                    self.assertNotIn("warning", done.stderr)
                for i, source in enumerate(sources):
                    self.assert_volume(f"{name}.disk{i}", source.data)
        self.assertLess(refusals, len(SEEDS))


class Replicas(test_import.WithCluster):
    slow = True
    nodes = 3

    @contextlib.contextmanager
    def paused_engine(self):
        """That of a node which the import does not write to, until the block ends or calls the result."""
        pids = [p.pid for p in processes.below(self.c.node(3).dir) if p.program == "kedge-vol"]

        def send(number=signal.SIGCONT):
            for pid in pids:
                os.kill(pid, number)

        send(signal.SIGSTOP)
        try:
            yield send
        finally:
            send()

    def start(self, name, *more):
        self.write(name + ".raw", content(1))
        return subprocess.Popen([test_import.KEDGE, "import", name + ".raw", "--yes", "--network", "none", "--json",
                                 "--replicas", "3", *more], cwd=self.dir, env=self.env, text=True,
                                stdout=subprocess.PIPE, stderr=subprocess.PIPE)

    def test_a_late_replica_is_waited_for(self):
        with self.paused_engine() as resume, self.start("late") as running:
            self.c.wait_for(lambda: disks.volume(self.c, 1, "late.disk0"), 60, "the volume exists")
            self.c.holds_for(lambda: running.poll() is None, 3, "the import waits")
            resume()
            out, said = running.communicate(timeout=300)
        self.assertEqual((running.returncode, said), (0, ""))
        self.assertEqual(json.loads(out)["missing_replicas"], [])
        self.assertEqual(len(disks.in_sync(self.c, 1, "late.disk0")), 3)
        for node in (1, 2, 3):
            self.assert_same(pathlib.Path(disks.data(self.c, node, "late.disk0")).read_bytes(), content(1), node)

    def test_a_stalled_replica_is_no_success_but_keeps_the_vm(self):
        volumes = self.c.node(3).dir + "/volumes"
        if subprocess.run(["chattr", "+i", volumes], check=False).returncode:
            self.skipTest("the file system has no immutable directories")
        self.addCleanup(subprocess.run, ["chattr", "-i", volumes], check=True)
        with self.start("stalled") as running:
            said = running.communicate(timeout=300)[1]
        self.assertEqual(running.returncode, 15, said)
        self.assertRegex(said, "the VM is imported, but keep the source.*not in sync on n3")
        self.assertIn("stalled", self.names("vm"))

    def test_an_unreachable_replica_is_named(self):
        with self.paused_engine(), self.start("away") as running:
            self.c.wait_for(lambda: disks.volume(self.c, 1, "away.disk0"), 60, "the volume exists")
            self.c.kill(3)
            self.addCleanup(self.c.wait_ready)
            self.addCleanup(self.c.start, 3)
            out, said = running.communicate(timeout=300)
        self.assertEqual(running.returncode, 0, said)
        self.assertIn("the replica on n3 lacks the data, and the node is unreachable", said)
        self.assertEqual(json.loads(out)["missing_replicas"], [{"volume": "away.disk0", "node": "n3"}])


if __name__ == "__main__":
    harness.main()
