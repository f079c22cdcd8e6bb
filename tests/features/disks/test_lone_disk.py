#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""All that is left of a site is one data disk."""
import pathlib
import shutil

import disks
import harness
import manual
import moving_disks
import pools
import stand_ins
from moving_disks import OLD


class ByTheGuide(moving_disks.Case):
    slow = True

    def test_a_guest_boots_on_a_new_machine(self) -> None:
        """The disk had the secondary replica. The guest finds its own log of acknowledged writes on it."""
        self.begin(harness.Cluster(2, name="lone-disk", spare=1), 1, 2)
        c, definition = self.c, pathlib.Path(self.c.root, "till.yaml")
        pathlib.Path(c.root, "blank").write_bytes(bytes(4096))
        c.command(1, "image", "add", "blank", c.root + "/blank")
        primary = c.create("till", extra="disks: [{name: root, size: 16MiB, pool: hdd, image: blank}]\n")
        self.wait_whole("till.root")
        before = disks.last_written(c, "till", primary)
        self.until(lambda: disks.last_written(c, "till", primary) > before + 3, "the guest writes")
        for i in (primary, 3 - primary):
            self.unplug(i)
        written = disks.last_written(c, "till", primary)

        guide = manual.read(harness.ROOT)["docs/guides/importing-disks.md"]
        (block,) = [text for text in guide.blocks("sh") if "kedge init" in text]
        (disks_line,) = [span for span in guide.code_spans() if span.startswith("disks:")]
        definition.write_text(c.vm_yaml("till", extra=disks_line), "utf-8")
        values = {"/dev/disk/by-id/ata-EXAMPLE": self.pools[3 - primary].device, "till.yaml": str(definition)}
        for line in block.splitlines():
            _, noun, *words = [values.get(word, word) for word in line.split()]
            if noun == "init":
                c.init(3)
                c.start(3)
                self.until(c.has_room, "the new cluster is up")
            elif noun == "pool":
                pools.on_host(c, 3, *words)
            else:
                c.command(3, noun, *words)
        self.until(lambda: disks.last_written(c, "till", 3), "the guest writes on the new machine")
        self.assertGreater(min(told.n for told in disks.told(c, "till", 3) if told.what == "wrote"), written)
        self.until(lambda: not c.status(3)["alerts"] or disks.Degraded(c.status(3)["alerts"]), "all is well")


class DefaultPool(moving_disks.Case):
    slow = True

    def define(self, name: str) -> None:
        vm = stand_ins.vm(name, run=False, disks=[stand_ins.disk("root", replicas=1)])
        self.c.apply(1, stand_ins.text_of(vm))
        self.insist("snapshot create %s good" % name)

    def test_a_new_cluster_erases_only_its_own_snapshots(self) -> None:
        c = self.c = self.enterContext(stand_ins.Cluster(1, name="default-pool", form=False))
        volumes = pathlib.Path(c.node(1).dir, "volumes")
        c.own_disk(1, "2G")
        c.form()
        self.define("web")
        c.apply(1, "{kind: volume, name: books, size: 4MiB, replicas: 1}")
        self.io(1, "books", "write", OLD)
        (old,) = volumes.glob("snapshots/*.*")
        c.kill_node(1)
        harness.unmount(str(volumes))
        shutil.rmtree(c.node(1).dir)
        pools.run("mount", "--mkdir", "-o", "loop", c.node(1).dir + ".img", volumes)
        c.form()

        self.define("web")
        for memory in range(64, 64 + int(old.suffix[1:])):
            c.command(1, "vm", "set", "web", "memory=%dMiB" % memory)
        self.insist("snapshot rm web good")
        self.until(lambda: list(volumes.glob("snapshots/*.*")) == [old], "only the old snapshots are left")
        self.until(lambda: len(self.unused(1, "default")) == 3, "they are listed beside both replicas")
        self.assertRegex(c.command(1, "pool", "show", "default").stdout, r"replica +web\.root +web +n1")
        names = sorted(volume["name"] for volume in self.insist("pool import default")["volumes"])
        self.assertRegex(" ".join(names), r"^books web\.root-[0-9a-f]{8}$")
        self.io(1, "books", "read", OLD)
        self.until(lambda: "snapshots" in self.alerts("pool-unused-files"), "the snapshots are reported")


if __name__ == "__main__":
    harness.main()
