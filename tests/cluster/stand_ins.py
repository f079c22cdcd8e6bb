# SPDX-License-Identifier: Apache-2.0
"""Real agents and volumes whose guests are idle processes with QEMU's arguments (bench/many/)."""
import glob
import json
import os
import shutil
import socket

import harness
import rpc

PLACES = {"bench_hypervisor.so": "kedge-hypervisor.so", "bench_guest": "qemu-stand-in"}


def text_of(*documents):
    return "\n---\n".join(map(json.dumps, documents))


def disk(name, **fields):
    return {"name": name, "size": "1MiB", **fields}


def template(**fields):
    return {"memory": "32MiB", "networks": [], "disks": [disk("root")], **fields}


def vm(name, **fields):
    return {"kind": "vm", "name": name, **template(**fields)}


def effects(result):
    return {(e["effect"], e["name"]) for e in result.get("effects", [])}


def changed_fields(result):
    return {(c["kind"], c["name"], f["field"]) for c in result.get("changes", []) for f in c.get("fields", [])}


def call(node, method, **params):
    """The result, or None after an error. Cheaper than the CLI."""
    with socket.socket(socket.AF_UNIX) as s, s.makefile("rb") as replies:
        s.connect(node.dir + "/run/ctl.sock")
        s.sendall(rpc.pack([0, 1, method, [params]]))
        return rpc.unpack(replies.read)[3]


class Cluster(harness.Cluster):
    def start(self, i):
        programs = self.node(i).bin = self.root + "/bin"
        if not os.path.exists(programs):
            os.mkdir(programs)
            shutil.copy(harness.BUILD + "/kedged", programs)
            for name, place in PLACES.items():
                shutil.copy(os.path.join(harness.BUILD, name), os.path.join(programs, place))
            for name in set(glob.glob("kedge-*", root_dir=harness.BUILD)) - set(PLACES.values()):
                os.symlink(os.path.join(harness.BUILD, name), os.path.join(programs, name))
        super().start(i)

    def form(self):
        super().form()
        self.wait_for(self.has_room, 60, "all nodes have reported their disks")

    def argument(self, name, option):
        """Of the guest's process."""
        (guest,) = self.qemus(name)
        return guest.cmdline[guest.cmdline.index(option) + 1]
