# SPDX-License-Identifier: Apache-2.0
"""Follows the guide's procedure for replacing a failed data disk on n1, and compares what it prints."""
import os
import pathlib
import re
import subprocess
import unittest

import harness
import manual
import pools

PROCEDURE = "### Replacing a failed data disk"


def steps(heading: str) -> list[tuple[str, str]]:
    """(command, output) of the common check, and then of the part under @heading."""
    text = pathlib.Path(harness.ROOT, "docs/guides/disks.md").read_text("utf-8")
    check, *parts = text.split(PROCEDURE)[1].split("\n### ")[0].split("\n#### ")
    (part,) = [part for part in parts if part.startswith(heading)]
    return re.findall(r"^\$ (.*)\n((?:[^$].*\n)*)", "".join(manual.Page("", check + part).blocks("console")), re.M)


def reboot(c: harness.Cluster, fstab: str) -> None:
    volumes = c.node(1).dir + "/volumes"
    c.kill_node(1)
    pools.run("umount", "--lazy", volumes)
    pools.run("mount", "--fstab", fstab, volumes)
    c.start(1)
    c.wait_for(lambda: pools.row(c, 1, "default").get("state") == "ok", pools.DEADLINE, "n1 is back", poll=0.3)


def follow(case: unittest.TestCase, c: harness.Cluster, heading: str) -> None:
    directory = c.node(1).dir
    fstab = directory + ".fstab"
    values = {"/dev/sdc": case.enterContext(pools.loop_device(c.root + "/new.img")), "/etc/fstab": fstab,
              "/var/lib/kedge": directory}
    env = {**os.environ, "KEDGE_DIR": directory, "KEDGE_FSTAB": fstab, "PATH": harness.BUILD + ":" + os.environ["PATH"]}
    for command, output in steps(heading):
        if command == "reboot":
            reboot(c, fstab)
            continue
        line = re.sub("|".join(values), lambda found: values[found[0]], command)
        done = subprocess.run(["sh", "-ec", line], env=env, stdin=subprocess.DEVNULL, capture_output=True, text=True,
                              timeout=pools.DEADLINE, check=False)
        case.assertEqual(done.returncode, 0, (command, done.stderr))
        if command == "kedge volume ls":  # the rows depend on the disk that has failed
            case.assertEqual(done.stdout.split()[:8], output.split()[:8])
            case.assertRegex(done.stdout, r"n1 \(stale\), n2\* +n1 cannot use its replica: ")
        else:  # lines of progress may come first
            case.assertEqual(done.stdout.splitlines()[-output.count("\n"):], output.splitlines(), command)
