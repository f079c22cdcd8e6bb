#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Exports of volumes with long names."""
import random

import appliances
import harness
import reflinks
import test_import

MIB = 1 << 20
NAME_MAX = 56
VOLUME = "kind: volume\nname: %s\nsize: 1MiB\nreplicas: %d\n"


def read(c, volume):
    handle = reflinks.connect(c, volume)
    data = handle.pread(MIB, 0)
    handle.shutdown()
    return data


class Names(test_import.WithCluster):
    def test_exports_that_differ_in_the_last_character_survive_a_restart(self):
        c = self.c
        contents = {last.rjust(length, "v"): random.randbytes(MIB)
                    for length in (33, NAME_MAX) for last in "ab"}
        for name, content in contents.items():
            c.apply(1, VOLUME % (name, 1))
            c.command(1, "volume", "export", name, "--node", "n1", "--wait")
            handle = reflinks.connect(c, name)
            handle.pwrite(content, 0)
            handle.shutdown()
        c.kill(1)
        c.start(1)
        for name, content in contents.items():
            self.assert_same(read(c, name), content, name)
            c.command(1, "volume", "unexport", name)
            c.wait_for(lambda: c.command(1, "volume", "rm", name, "--yes"), 30, "the volume is deleted")
        c.wait_for(lambda: not contents.keys() & set(self.leftovers()[2]), 30, "the volumes are gone")
        c.apply(1, VOLUME % ("v" * (NAME_MAX + 1), 1))
        self.refused("too long for an export", "volume", "export", "v" * (NAME_MAX + 1), "--node", "n1")

    def test_import_and_export_of_a_vm(self):
        name, longest, content = "shop-12-windows-server-2022", "x" * 48, random.randbytes(4 * MIB)
        appliances.convert(content, self.dir / "a.vmdk", "vmdk", test_import.STREAM)
        self.kedge("import", self.write("a.ovf", appliances.ovf(name, ["a.vmdk"])), "--yes")
        self.kedge("export", name, "--output", "b.ova")
        self.kedge("delete", "vm", name)
        self.kedge("import", "b.ova", "--name", longest, "--yes")
        self.assert_volume(longest + ".disk0", content)


if __name__ == "__main__":
    harness.main()
