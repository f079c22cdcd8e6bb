#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""A container whose mounted disk has `backup: false`."""
import json
import os
import re

import harness
import registry
import test_containers

PROGRAM = 'echo "found" $(ls /media) .; : >/media/film; sync; echo written; sleep 600'


class SkippedMount(test_containers.Containers):
    slow = True
    nodes = 1

    def boot(self, vm: str, ending: str = "written") -> str:
        """Returns the output of this start."""
        def output() -> str:
            return str(self.c.command(1, "vm", "logs", vm, check=False).stdout)
        before = len(output())
        self.run_kedge("vm", "start", vm)
        self.c.wait_for(lambda: re.search(ending + "|error: ", output()[before:]), 400, "it has started", poll=1)
        self.run_kedge("vm", "kill", vm, "--wait")
        return output()[before:]

    def test_a_restored_copy_starts_with_a_new_volume(self) -> None:
        c = self.c
        self.open_registry()
        self.log_in()
        image = self.registry.push("nvr:1", [registry.busybox({"media": None, "media/seed": b""})],
                                   Cmd=["/bin/sh", "-c", PROGRAM])
        self.run_kedge("apply", "-f", "-", "--wait", text=json.dumps({
            "kind": "vm", "name": "nvr", "memory": "128MiB", "run": False, "networks": [],
            "boot": {"kernel": __file__, "initrd": __file__},  # as those of earlier releases, they format nothing
            "disks": [{"name": "video", "size": "64MiB", "backup": False}],
            "container": {"image": image, "space": "4MiB", "mounts": ["video:/media"]}}))
        self.assertEqual(self.run_kedge("get", "vm", "nvr").count("backup: false"), 1)
        os.mkdir(c.root + "/nas")
        c.apply(1, f"kind: backup-target\nname: nas\ntype: directory\npath: {c.root}/nas\n")
        self.assertIn("kedge vm pull nvr", c.kedge(1, "backup", "run", "nvr")["warning"])
        self.assertIn("would not start", self.run_kedge("backup", "ls"))
        self.run_kedge("vm", "pull", "nvr")
        self.assertNotIn("warning", c.kedge(1, "backup", "run", "nvr"))
        self.run_kedge("restore", "nvr", "--as", "copy")
        self.assertRegex(self.boot("copy"), r"(?s)disk 'video' is blank.*found seed \.")

        damage = "ls /media; dd if=/dev/zero of=/dev/vdb bs=4096 count=1 oflag=direct; echo damaged; sleep 600"
        self.run_kedge("vm", "set", "copy", "container.command=" + json.dumps(
            ["/bin/sh", "-c", "sync; mount -o remount,ro /media; " + damage]))
        self.assertIn("film", self.boot("copy", "damaged"))
        self.assertIn("error: mount the ext4 file system of disk 'video'", self.boot("copy", "damaged"))


if __name__ == "__main__":
    harness.main()
