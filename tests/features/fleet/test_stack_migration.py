#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""A stack's migration runs again, before its application, by every way in."""
import contextlib
import json
import os
import re
from pathlib import Path
from unittest import mock

import harness
import git_server
import registry
import test_carried_stack
import test_rollouts
from stand_ins import text_of

# The migration is slow, so that an application that does not wait for it starts first.
MIGRATE = "sleep 10; echo done $$(cat /version) at $$(date +%s)"
SERVE = "trap exit TERM; echo serving $$(cat /version) at $$(date +%s); sleep 9999 & wait"


class Migration(test_rollouts.Case):
    slow = True
    long_needs = ()
    step_needs = ("container-kernel",)
    add_site = test_carried_stack.Stack.add_site

    def write(self, version: int) -> None:
        layers = [registry.busybox(), registry.layer({"version": b"%d" % version})]
        common = {"image": self.shop.registry.push(f"app:{version}", layers).removeprefix("docker://"),
                  "network_mode": "none"}
        (self.directory / "compose.yaml").write_text(json.dumps({
            "x-kedge": {"memory": "128MiB", "disk-size": "64MiB", "replicas": 1},
            "services": {"app": {**common, "command": ["/bin/sh", "-c", SERVE],
                                 "depends_on": {"migrate": {"condition": "service_completed_successfully"}}},
                         "migrate": {**common, "command": ["/bin/sh", "-c", MIGRATE]}}}))

    def check(self, version: int) -> None:
        def times(vm: str, word: str) -> list[int]:
            log = self.shop.command(1, "vm", "logs", "shop-" + vm, check=False).stdout
            return [int(time) for time in re.findall(rf"{word} {version} at (\d+)", log)]

        (served,) = self.shop.wait_for(lambda: times("app", "serving"), 400, f"version {version} serves", poll=1)
        (migrated,) = times("migrate", "done")
        self.assertLessEqual(migrated, served + 1)  # the clocks of two guests

    def test_through_a_rollout_a_source_and_an_import(self) -> None:
        self.shop = shop = self.add_site("a")
        self.directory = Path(self.c.root, "shop")
        self.directory.mkdir()
        shop.apply(1, text_of({"kind": "secret", "name": "corp", "value": registry.PASSWORD},
                              {"kind": "container-registry", "name": "corp", "host": shop.registry.host,
                               "user": registry.USER, "secret": "corp"}))
        test_rollouts.enrol(self.c, "a", shop)
        for version in 1, 2:
            self.write(version)
            self.c.command(1, "import", str(self.directory), "--rollout", "shop")
            self.check(version)
        self.c.command(1, "fleet-rollout", "rm", "shop")

        self.write(3)
        self.c.command(1, "import", str(self.directory), "--output", str(self.directory / "git"))
        repo = self.enterContext(contextlib.closing(git_server.Repository()))
        repo.commit({"vms.yaml": (self.directory / "git/vms.yaml").read_text()})
        shop.apply(1, text_of({"kind": "source", "name": "git", "url": repo.url, "ca": repo.ca,
                               "signers": repo.signers, "role": "admin"}))
        self.check(3)
        shop.command(1, "source", "rm", "git")

        self.write(4)
        self.enterContext(mock.patch.dict(os.environ, shop.registry.environment))
        shop.command(1, "registry", "login", shop.registry.host, "--user", registry.USER, text=registry.PASSWORD)
        shop.command(1, "import", str(self.directory), timeout=400)
        self.check(4)


if __name__ == "__main__":
    harness.main()
