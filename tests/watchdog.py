#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""kedge-watchdog with the kernel's softdog driver, inside an emulated machine. This machine's watchdog is never opened.

The machine's clock counts instructions, so the times do not depend on the load of the host.
usage: tests/watchdog.py; KEDGE_BUILD says where the programs are."""
import os
import re
import shutil
import sys
import tempfile

import kernel

FREEZE_MAX_MS = 300
INIT = """#!/bin/busybox sh
/bin/busybox --install -s /bin
export PATH=/bin LD_LIBRARY_PATH=/lib
mount -t proc proc /proc
mount -t devtmpfs devtmpfs /dev
mkdir -p /node/run
mount -t tmpfs tmpfs /node/run
echo "step driver"
kedge-watchdog --dir /node --device /dev/watchdog & dog=$!
sleep 2
while read -r module; do insmod "/lib/modules/$module"; done </lib/modules/order
wait $dog; echo "exit code $?"
arm() { kedge-watchdog --dir /node --device /dev/watchdog & dog=$!; sleep 2; }

echo "step refusal"
kedge-watchdog --dir /node --device /dev/null; echo "exit code $?"
echo "step guard"
arm
watchdog_node /node/run & node=$!
sleep 1; kedge-guard --dir /node & guard=$!
wait $node
echo "step spare"
kill -9 $guard $(pidof kedge-spare)
watchdog_node /node/run & node=$!
sleep 1; kedge-guard --dir /node & guard=$!
sleep 1; kill -9 $guard
wait $node
echo "step disarm"
kill $dog; sleep 4
echo "step nobody"
arm
watchdog_node /node/run
echo "step survived"
poweroff -f
"""


def boot(folder):
    root, tree = folder + "/root", folder + "/kernel"
    for name in ("bin", "dev", "proc", "lib64", "lib/modules"):
        os.makedirs(root + "/" + name)
    kernel.download(folder)
    kernel.copy_modules(tree, root, ("softdog",))
    for name in ("kedge-watchdog", "kedge-guard", "watchdog_node"):
        kernel.copy_program(os.path.join(kernel.BUILD, name), root)
    shutil.copy(shutil.which("busybox"), root + "/bin/")
    return kernel.run(folder, INIT, "-icount", "shift=0,sleep=off")


def main():
    with tempfile.TemporaryDirectory(prefix="kt-watchdog-") as folder:
        said = boot(folder)
    parts = re.split(r"step (\w+)", said)
    steps = dict(zip(parts[1::2], parts[2::2]))
    overdue = {name: max(map(int, re.findall(r"overdue (\d+)", text)), default=0) for name, text in steps.items()}
    checks = {
        "it waits for the driver": "waiting for its driver" in said and "exit code 1" in steps.get("driver", ""),
        "another device is refused": "is not a watchdog device" in said and "exit code 2" in said,
        "a freeze by the guard causes no reset": "spare" in steps and "the VMs are frozen" in steps["guard"],
        "nor does one by the spare": "disarm" in steps and "the VMs are frozen" in steps["spare"],
        "SIGTERM disarms the device": "nobody" in steps and "is disarmed" in steps["disarm"],
        "an unguarded guest is ended by a reset in time": "survived" not in steps
        and 0 < overdue.get("nobody", 0) <= FREEZE_MAX_MS,
    }
    failed = [name for name, holds in checks.items() if not holds]
    if failed:
        print(said, *("FAILED " + name for name in failed), sep="\n")
    print("ms that the guest ran past its lease:", overdue)
    print("%d passed, %d failed" % (len(checks) - len(failed), len(failed)))
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main())
