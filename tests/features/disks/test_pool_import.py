#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""V70 to V72: disks that come from another node of the same cluster."""
import json
import pathlib
import shutil

import disks
import harness
import moving_disks
import pools
from moving_disks import NEW, OLD


class ReplacedNode(moving_disks.Case):
    def test_no_replica_is_given_up(self) -> None:
        self.begin(harness.NoGuests(3, name="replaced-node"), 2, 3)
        c = self.c
        self.create("video", 3)
        for name in ("last", "forced"):
            self.create(name, 3, 2)
        c.kill_node(2)
        for name in ("last", "forced"):
            self.io(3, name, "write", NEW)
        inode = (self.files(3, "video") / "data").stat().st_ino
        self.lose_system_disk(3)
        c.start(2)
        self.insist("volume force forced --node n2 --accept-data-loss --yes")
        self.insist("token --replace n3 --dry-run")
        for options in (["--dry-run"], []):
            done = c.command(1, "token", "--replace", "n3", *options)
            for name in ("video", "last", "forced"):
                self.assertRegex(done.stderr, "volume %s .* on n3; keep" % name)
        self.assertRegex(done.stdout, r"\Akedge-join:\S+\n\Z")
        c.join(3, done.stdout.strip())
        c.start(3)
        c.wait_formed()
        self.wait_problem("last", "on the disk of the former node n3")

        device = self.pools[3].device
        self.assertIn("kedge pool import", pools.on_host(c, 3, "create", "hdd", device, check=False).stderr)
        self.assertIn("has pool 'hdd'", pools.on_host(c, 3, "import", "ssd", device, check=False).stderr)
        self.assertRegex(self.import_disk(3, 3, "--dry-run"), "video .* from node n3")
        self.assertEqual(list(pathlib.Path(c.node(3).dir).glob("pools*")), [])
        self.import_disk(3, 3)
        self.assertIn("/pools/hdd ext4", pathlib.Path(c.node(3).dir + ".fstab").read_text("utf-8"))

        self.io(3, "video", "read", OLD)
        self.assertEqual((self.files(3, "video") / "data").stat().st_ino, inode)
        self.wait_whole("last")
        self.io(2, "last", "read", NEW)
        self.wait_problem("forced", "the replica on n3 is kept")
        self.assertEqual((self.files(3, "forced") / "data").read_bytes()[0], NEW)
        self.assertIn("--accept-data-loss", c.command(1, "node", "discard-kept", "n3", check=False).stderr)
        self.assertEqual(self.insist("node discard-kept n3 --accept-data-loss")["volumes"],
                         [{"name": "forced", "discarded": True}])
        self.wait_whole("forced")
        self.io(3, "forced", "read", OLD)


class ReplacementWithoutPool(moving_disks.Case):
    slow = True

    def test_a_node_with_the_pool_gets_the_replica(self) -> None:
        self.begin(harness.NoGuests(3, name="without-pool"), 1, 2, 3)
        c = self.c
        self.create("video", 2, 3)
        self.lose_system_disk(3)
        failure = self.until(lambda: [e for e in c.kedge(1, "events", "node/n3")["events"] if e["kind"] == "alert"],
                             "the failure is recorded")[0]
        c.join(3, self.until(lambda: c.command(1, "token", "--replace", "n3").stdout.strip(), "n3 can be replaced"))
        c.start(3)
        c.wait_formed()
        self.wait_whole("video")
        self.assertEqual({r["node"] for r in disks.volume(c, 1, "video")["replicas"]}, {"n1", "n2"})
        self.io(1, "video", "read", OLD)
        self.assertIn(failure, c.kedge(1, "events", "node/n3")["events"])


class CopiedFiles(moving_disks.Case):
    slow = True

    def test_they_can_be_forced_after_their_import(self) -> None:
        self.begin(harness.NoGuests(3, name="copied-files"), 2, 3)
        self.create("video", 3)
        source, target = self.files(3, "video"), self.files(2, "video")
        self.until((source / "label").exists, "it has a label")
        self.c.kill_node(3)
        pools.run("cp", "-a", str(source), str(self.pools[2].path / "copy"))
        (self.pools[2].path / "copy").rename(target)
        self.until(lambda: self.c.kedge(2, "pool", "import", "hdd")["volumes"], "the copy is imported")
        self.wait_problem("video", "its files are a copy")
        self.insist("volume force video --node n2 --accept-data-loss --yes")
        self.wait_whole("video")
        self.io(2, "video", "read", OLD)


class WrongPlace(moving_disks.Case):
    slow = True

    def test_swapped_disks_work_again_when_they_are_put_back(self) -> None:
        self.begin(harness.NoGuests(3, name="swapped-disks"), 2, 3)
        self.create("both", 2, 3)
        self.create("deleted", 2, 3)
        self.create("one", 2)
        for i in (2, 3):
            self.unplug(i)
        for i in (2, 3):
            self.plug(i, 5 - i)
        self.wait_problem("both", "its files come from node n3")
        self.wait_problem("one", "has the disk of node n3")
        self.until(lambda: "from node n2" in self.alerts("pool-unused-files"), "the alert names the disk")
        refusal = self.c.command(2, "pool", "import", "hdd", check=False)
        self.assertIn("put the disk back", refusal.stderr)
        files = self.files(2, "deleted")
        self.insist("volume rm deleted --wait")
        self.assertTrue((files / "data").exists())
        for i in (2, 3):
            self.unplug(i)
        for i in (2, 3):
            self.plug(i, i)
        for name in ("both", "one"):
            self.io(2, name, "read", OLD)
            self.wait_whole(name)

    def test_the_disk_of_a_dead_node_serves_in_another(self) -> None:
        self.begin(harness.NoGuests(3, name="moved-disk"), 3)
        self.create("video", 3)
        self.lose_system_disk(3)
        self.until(lambda: "keep its disk" in self.c.command(1, "node", "remove", "n3", "--yes", check=False).stderr,
                   "the removal is refused")
        self.assertIn("video continues", self.import_disk(2, 3))
        self.insist("node remove n3 --yes")
        self.io(2, "video", "read", OLD)


class ReplacedDisk(moving_disks.Case):
    def test_a_last_replica_does_not_stay_on_the_removed_disk(self) -> None:
        self.begin(harness.NoGuests(1, name="replaced-disk"), 1)
        self.create("video", 1)
        larger = self.enterContext(pools.loop_device(self.c.root + "/larger.img"))
        warning = "video has its last current replica"
        self.assertIn(warning, pools.on_host(self.c, 1, "rm", "hdd", "--force", "--dry-run").stderr)
        self.assertIn(warning, pools.on_host(self.c, 1, "rm", "hdd", "--force").stderr)
        pools.on_host(self.c, 1, "create", "hdd", larger, "--filesystem", "ext4")
        self.wait_problem("video", "its files are missing")
        pools.on_host(self.c, 1, "rm", "hdd")
        self.import_disk(1, 1)
        self.io(1, "video", "read", OLD)


class SetAside(moving_disks.Case):
    slow = True

    def test_an_import_tells_it_from_the_volume(self) -> None:
        self.begin(harness.NoGuests(1, name="set-aside"), 1)
        self.create("video", 1)
        files, copy = self.files(1, "video"), self.pools[1].path / "copy"
        self.until((files / "label").exists, "it has a label")
        shutil.copytree(files, copy, ignore=shutil.ignore_patterns("seal"))
        copy.rename(files.with_name("a" * 32))
        self.until(lambda: self.unused(1), "the files are found")
        for options in (["--dry-run"], []):
            self.assertIn("video-aaaaaaaa is created as a separate volume from files that were set aside",
                          self.c.command(1, "pool", "import", "hdd", *options).stdout)


class Reset(moving_disks.Case):
    slow = True

    def setUp(self) -> None:
        self.begin(harness.NoGuests(1, name="reset"), 1)
        self.create("video", 1)
        self.video = self.files(1, "video")
        self.until((self.video / "label").exists, "it has a label")

    def test_it_names_the_newest_copies(self) -> None:
        warning = "volume video may have its newest data only on this node"
        self.assertIn(warning, self.c.command(1, "node", "reset", "--dry-run").stderr)
        self.assertIn(warning, self.c.command(1, "node", "reset", check=False).stderr)
        self.c.kill_node(1)
        self.assertIn(warning, self.c.command(1, "node", "reset", "--dry-run").stderr)

    def test_it_spares_the_replicas_of_others(self) -> None:
        self.lose_system_disk(1)
        self.c.init(1)
        self.pools[1].path.mkdir(parents=True)
        pools.run("mount", self.pools[1].device, self.pools[1].path)
        in_default = pathlib.Path(self.c.node(1).dir, "volumes", self.video.name)
        shutil.copytree(self.video, in_default, ignore=shutil.ignore_patterns("seal"))
        for _ in range(2):
            done = self.c.command(1, "node", "reset", "--yes")
            for files in (self.video, in_default):
                self.assertTrue((files / "data").exists())
                self.assertIn(str(files), done.stderr)


class WithoutLabels(moving_disks.Case):
    slow = True

    def names(self, directory: str) -> list[str]:
        listing = pools.run(harness.BUILD + "/kedge-vol", "--inspect", self.c.node(1).dir + directory, "--json")
        return [files["volume"] for files in json.loads(listing)["files"]]

    def wait_labels(self) -> None:
        self.until(lambda: self.names("/pools/hdd") + self.names("/volumes") == ["video", "root"], "they have labels")

    def test_old_replicas_get_labels(self) -> None:
        self.begin(harness.NoGuests(1, name="labels"), 1)
        self.c.apply(1, "{kind: volume, name: root, size: 4MiB, replicas: 1}")
        self.create("video", 1)
        self.wait_labels()
        files = self.files(1, "video")
        superblock = (files / "meta").read_bytes()[:4096]
        self.c.kill_node(1)
        for label in files / "label", *pathlib.Path(self.c.node(1).dir).glob("volumes/*/label"):
            label.unlink()
        self.assertEqual(self.names("/pools/hdd") + self.names("/volumes"), [None, None])
        self.c.start(1)
        self.io(1, "video", "read", OLD)
        self.wait_labels()
        self.assertEqual((files / "meta").read_bytes()[:4096], superblock)
        self.wait_whole("video")


if __name__ == "__main__":
    harness.main()
