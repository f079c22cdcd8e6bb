#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Runs test_bridge.py with Debian 13's programs, in an emulated machine whose kernel has bonds and VLANs."""
import pathlib
import re
import shutil
import subprocess
import sys
import tempfile

ROOT = pathlib.Path(__file__).resolve().parents[3]
sys.path.insert(0, str(ROOT / "tests"))
import kernel  # noqa: E402

PACKAGES = "base-files,busybox,dash,coreutils,sed,grep,debianutils,mount,systemd,ifupdown,bridge-utils,python3-yaml"
INIT = """#!/bin/sh
export PATH=/usr/sbin:/usr/bin
mount -t proc proc /proc
mount -t devtmpfs devtmpfs /dev
while read -r module; do busybox insmod "/lib/modules/$module"; done </lib/modules/order
systemd-sysusers 2>/dev/null
touch /etc/machine-id
cd /tests/features/os
NO_COLOR=1 python3 -m unittest -v test_bridge
busybox poweroff -f
"""


def main():
    mirror = subprocess.check_output(["apt-get", "indextargets", "--format", "$(REPO_URI)", "Label: Debian"],
                                     text=True).split()[0]
    with tempfile.TemporaryDirectory(prefix="kt-bridge-") as work:
        root = work + "/root"
        subprocess.run(["unshare", "--mount", "mmdebstrap", "--quiet", "--variant=extract", "--include=" + PACKAGES,
                        "trixie", root, mirror], check=True)
        for name in ("deploy/os", "docs/guides", "tests/features/os"):
            shutil.copytree(ROOT / name, f"{root}/{name}")
        pathlib.Path(root, "lib/modules").mkdir(exist_ok=True)
        kernel.download(work)
        kernel.copy_modules(work + "/kernel", root, ("8021q", "bridge", "bonding", "veth"))
        console = kernel.run(work, INIT, "-m", "768")
    passed = re.search(r"Ran (\d+) tests.*\s+OK\n", console)  # without skips
    print(f"{passed[1]} passed, 0 failed" if passed else console + "\n0 passed, 1 failed")
    return 0 if passed else 1


if __name__ == "__main__":
    sys.exit(main())
