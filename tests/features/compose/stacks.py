# SPDX-License-Identifier: Apache-2.0
"""A stack of busybox containers, for the tests of its mounts."""
import json
import os
import subprocess
from pathlib import Path

import harness
import registry
from test_containers import Containers

IDLE = "trap exit TERM; echo started; sleep 9999 & wait"


class Stacks(Containers):
    nodes = 1
    namespaces = True

    def begin(self, name):
        if "registry" not in vars(type(self)) or not self.registry.listens():
            self.open_registry()
            self.log_in()
        self.directory, self.vm = Path(self.c.root, name), name + "-app"
        self.directory.mkdir()

    def push(self, version, files=None, **config):
        layer = registry.busybox({"version": version.encode(), **(files or {})})
        config.setdefault("Cmd", ["/bin/sh", "-c", IDLE])
        return self.registry.push("box:" + version, [layer], **config).removeprefix("docker://")

    def write(self, files):
        for name, text in files.items():
            (self.directory / name).parent.mkdir(parents=True, exist_ok=True)
            (self.directory / name).write_text(text)

    def describe(self, **services):
        self.write({"compose.yaml": json.dumps({"x-kedge": {"memory": "160MiB", "disk-size": "64MiB", "replicas": 1},
                                                "services": services, "volumes": {"one": None, "two": None}})})

    def load(self, *args):
        """Returns both outputs."""
        done = subprocess.run([harness.BUILD + "/kedge", "import", str(self.directory), "--timeout", "600", *args],
                              env={**os.environ, "KEDGE_DIR": self.c.node(1).dir}, input="", capture_output=True,
                              text=True, timeout=900, check=False)
        if done.returncode:
            raise harness.KedgeError(args, done)
        return done.stdout + done.stderr

    def log(self, vm=None):
        return self.c.command(1, "vm", "logs", vm or self.vm, check=False).stdout

    def shell(self, script, vm=None):
        def is_up():
            self.assertNotIn("kedge-init: error", self.log(vm))
            return self.c.command(1, *command, "true", check=False, timeout=120).returncode == 0

        command = ("vm", "exec", vm or self.vm, "--timeout", "100", "--", "/bin/sh", "-ec")
        self.c.wait_for(is_up, 400, "the container runs", poll=1)
        return self.c.command(1, *command, script, timeout=120).stdout

    def pending(self, vm=None):
        return self.c.vm(1, vm or self.vm)["next_start"] or ""

    def names(self, kind):
        return [item["name"] for item in self.c.kedge(1, kind, "ls")[kind + "s"]]
