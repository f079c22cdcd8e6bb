#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""After a power cut: a late node gets its replicas back (V36, V73), and replicas are compared early (V74)."""
import disks
import encrypted
import harness
import moving_disks
import pools
from faulty_disks import MIB
from moving_disks import NEW, OLD


class ByDefault(moving_disks.Case):
    """The cold start waits two minutes for n3, whose pool has no space for a second copy."""

    slow = True

    def test_it_resyncs_in_place(self) -> None:
        self.begin(harness.NoGuests(3, name="late-resync"), 2, 3)
        c = self.c
        self.create("full", 2, 3, fields="size: 200MiB")
        self.insist("volume export full --node n2 --wait")
        uri = "nbd+unix:///full?socket=%s/run/nbd.sock" % c.node(2).dir
        pools.run("qemu-io", "-f", "raw", "-c", "write -P %d 0 200M" % OLD, "-c", "flush", uri)
        self.wait_whole("full")
        c.stop(2)
        for i in (3, 2):
            self.unplug(i)
        self.plug(2, 2)
        c.wait_for(lambda: disks.in_sync(c, 1, "full") == ["n2"], 120 + pools.DEADLINE, "the cold start", poll=2)
        self.exported_io(2, "full", "write", NEW)
        self.plug(3, 3)
        self.wait_whole("full")
        self.assertNotIn("is kept", c.command(1, "events").stdout)
        self.assertEqual(self.unused(3), [])
        self.insist("volume unexport full")
        self.io(3, "full", "read", NEW)


class LateNode(moving_disks.Case):
    """The policy keeps late replicas. The cold start waits two minutes for n3.

    Its pool is 90% provisioned. It has space for a second copy of the
    data of `large`, but neither for its size nor for the data of `full`."""

    slow = True

    def test_it_needs_no_administrator(self) -> None:
        self.begin(harness.NoGuests(3, name="late-node"), 2, 3)
        c = self.c
        c.apply(1, "kind: placement-policy\nname: default\nlate-replicas: keep\n")
        self.addCleanup(encrypted.enable(c).close)
        volumes = {"plain": "size: 4MiB", "secret": "size: 4MiB, encrypted: true", "large": "size: 150MiB",
                   "full": "size: 165MiB"}
        self.until(lambda: all(pools.row(c, i, "hdd").get("state") == "ok" for i in (2, 3)), "the pools are back")
        for name, fields in volumes.items():
            self.create(name, 2, 3, fields=fields)
            self.insist("volume export %s --node n2 --wait" % name)
        for name, size in ("large", "30M"), ("full", "165M"):
            uri = "nbd+unix:///%s?socket=%s/run/nbd.sock" % (name, c.node(2).dir)
            pools.run("qemu-io", "-f", "raw", "-c", "write -P %d 0 %s" % (OLD, size), "-c", "flush", uri)
        pool = pools.row(c, 3, "hdd")
        self.assertGreater(pool["reserved_bytes"], 0.9 * pool["size_bytes"])
        for name in volumes:
            self.wait_whole(name)
        c.stop(2)
        for i in (3, 2):
            self.unplug(i)
        self.plug(2, 2)
        c.wait_for(lambda: self.alerts("replica-kept"), 120 + pools.DEADLINE, "the cold start", poll=2)
        for name in volumes:
            self.exported_io(2, name, "write", NEW)
        self.plug(3, 3)
        for name in ("plain", "secret", "large"):
            self.wait_whole(name)
        self.assertEqual(disks.in_sync(c, 1, "full"), ["n2"])
        with self.subTest("the command that keeps the current data comes first"):
            (alert,) = c.alerts_with("replica-kept")
            self.assertEqual(alert["remedy"].split("`")[1], "kedge node discard-kept n3")
            self.assertNotIn("--accept-data-loss", str(c.status()["alerts"]))
        self.until(lambda: "as it was kept on n3 and 2 more" in self.alerts("pool-unused-files"), "they are reported")

        (secret,) = [files["id"] for files in self.unused(3) if files["volume"] == "secret"]
        (copy,) = self.insist("pool import hdd --node n3 --only " + secret)["volumes"]
        self.insist("volume set %s replicas=2" % copy["name"])
        self.wait_whole(copy["name"])
        self.io(2, copy["name"], "read", OLD)
        discarded = self.insist("node discard-kept n3 --accept-data-loss")["volumes"]
        self.assertEqual(sorted(volume["name"] for volume in discarded), ["full", "large", "plain"])
        self.wait_whole("full")
        self.until(lambda: self.pools[3].entries() == self.pools[2].entries(), "nothing else is left")
        for name in volumes:
            self.insist("volume unexport " + name)
            self.io(3, name, "read", NEW)

        self.lose_system_disk(3)
        for i in (1, 2):
            c.kill_node(i)
        c.init(3)
        c.start(3)
        self.until(c.has_room, "a new cluster is up")
        self.assertIn("secret is not imported: it is encrypted", self.import_disk(3, 3))


class EarlyScrub(moving_disks.Case):
    slow = True

    def test_not_even_a_majority_overwrites_a_difference(self) -> None:
        self.differ(is_requested=False)

    def test_nor_does_a_requested_scrub(self) -> None:
        self.differ(is_requested=True)

    def differ(self, is_requested: bool) -> None:
        """Without its checksums, the changed replica looks as intact as one from a forgotten history."""
        self.begin(harness.NoGuests(3, name="early-scrub"), 1, 2, 3)
        self.create("books", 1, 2, 3, fields="size: 32MiB")
        files = self.files(3, "books")
        self.c.kill_node(3)
        with open(files / "data", "r+b") as data:
            data.seek(20 * MIB)
            data.write(b"newer")
        (files / "sums").unlink()
        self.unplug(3)
        self.plug(3, 3)
        if is_requested:
            self.insist("volume wait-sync books")
            self.c.command(1, "volume", "verify", "books", check=False)
        self.until(lambda: self.alerts("replicas-differ"), "the difference is reported")
        self.assertEqual([b"newer" in (self.files(i, "books") / "data").read_bytes() for i in (1, 2, 3)],
                         [False, False, True])


if __name__ == "__main__":
    harness.main()
