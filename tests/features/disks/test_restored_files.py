#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Files in a pool that a restored node does not use are neither erased nor left unreported."""
import pathlib
import shutil

import disks
import harness
import pools
import test_pool_restored
from pools import DEADLINE


class Unused(test_pool_restored.Case):
    slow = True
    nodes = 1

    def alert(self) -> str:
        alerts = self.c.kedge(1, "status")["alerts"]
        return "".join(alert["text"] for alert in alerts if alert["code"] == "pool-unused-files")

    def create(self, name: str) -> None:
        document = "{kind: volume, name: %s, size: 4MiB, replicas: 1, pool: hdd}" % name
        self.c.wait_for(lambda: self.c.apply(1, document), DEADLINE, "it is created")
        self.c.wait_for(lambda: pools.has_arrived(self.c, name, "hdd"), DEADLINE, "it has files", poll=0.3)

    def remove_when_reported(self, name: str) -> None:
        self.c.wait_for(lambda: self.alert() and name in self.c.command(1, "pool", "show", "hdd").stdout, DEADLINE,
                        "it is listed", poll=0.5)
        shutil.rmtree(self.pool.path / "volumes" / name)

    def test_volumes_that_were_created_after_the_image(self) -> None:
        self.move()
        used = self.pool.entries()
        self.save()
        for name in ("a", "b"):
            self.create(name)
        self.assertEqual(self.alert(), "")
        with self.writer.lock:
            self.restore()
        self.c.wait_for(lambda: "and 1 more" in self.alert(), DEADLINE, "the alert counts both", poll=0.5)
        for name in sorted(set(self.pool.entries()) - set(used)):
            self.remove_when_reported(name)
        self.c.wait_for(lambda: not self.alert(), DEADLINE, "the alert ends", poll=0.5)
        self.writer.check()

    def test_newer_files_with_damaged_metadata(self) -> None:
        content = self.save()
        self.move()
        (name,) = self.pool.entries()
        files = self.pool.path / "volumes" / name
        with self.writer.lock:
            newer, self.writer.content = self.writer.content, content
            self.restore(has_pool=False)
            with self.stopped():
                self.pool.mount()
                with open(files / "meta", "r+b") as meta:
                    meta.write(bytes(4096))
                self.pool.unmount()
        self.writer.check()
        self.c.wait_for(lambda: self.alert() or not files.exists(), DEADLINE, "the files are judged", poll=0.5)
        self.assertEqual((files / "data").read_bytes(), newer)
        self.command("set", "pool=hdd")
        self.c.wait_for(lambda: "may be newer" in str(self.c.kedge(1, "status")["alerts"]), DEADLINE,
                        "a move does not replace them", poll=0.5)
        self.assertEqual((files / "data").read_bytes(), newer)
        self.command("set", "pool=default")
        self.remove_when_reported(name)
        self.move()
        self.writer.check()
        self.assertTrue(disks.is_whole(self.c, 1, "v"))


class Replaced(test_pool_restored.Case):
    def test_damaged_files_that_a_rebuild_has_left_are_erased(self) -> None:
        pools.Pool(self, 2, "hdd", "ext4").wait("ok")
        self.c.apply(1, "{kind: volume, name: v, size: 4MiB, replicas: 2, nodes: [n2, n3]}")
        self.move()
        left = pathlib.Path(disks.data(self.c, 3, "v", 1)).parent
        with self.writer.lock, self.stopped():
            left.mkdir()
            for name in ("data", "meta"):
                (left / name).write_bytes(bytes(8192))
        self.c.wait_for(lambda: not left.exists(), DEADLINE, "they are erased", poll=0.5)


if __name__ == "__main__":
    harness.main()
