#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""No operation depends on its client.

A command that can send more than one change has a row. Its client is killed after each change in turn. After the last
one, the operation completes by itself. After an earlier one, no VM stays stopped, and a repetition completes it.
"""
import dataclasses
import itertools
import json
import os
import pathlib
import unittest
from collections.abc import Callable
from typing import Any
from unittest import mock

import harness
import lost_clients
import registry
import stand_ins

WAIT_S = 90
# The commands that seem to send several changes and have no row, by the reason.
EXEMPT = {
    "Each run sends only one of them, or a dry run besides": """
        apply, diff, encryption enable, encryption recovery-key, fleet plan, fleet revoke, grant, maintenance start,
        node reboot, pool import, user enrol-totp, vm restart, vm start""",
    "They renew a lease, whose end undoes them": "vm cp, vm exec, stack exec, stack run, stack logs",
    "Each is complete, and a repetition finds the remaining objects": "compliance fix",
    "It repeats all of them at each boot, and test_seed.py interrupts that": "seed",
    "The earlier ones only connect the nodes, and test_readdress.py repeats it": "site readdress",
    "It needs signed packages; a repetition uploads what is missing": "fleet offer",
    "The first only defines the target, and the second is a job": "site rebuild",
}


@dataclasses.dataclass
class Trial:
    node: harness.Node
    line: str
    is_done: Callable[[], Any]
    is_safe: Callable[[], Any] = lambda: True  # what must come true between the interruption and the repetition


Row = Callable[[Any, str], Trial]
COVERED: set[str] = set()


def row(*commands: str) -> Callable[[Row], Callable[[Any], None]]:
    """The function prepares objects with the given name, for one run of the command."""
    def register(prepare: Row) -> Callable[[Any], None]:
        def test(self: Case) -> None:
            self.interrupt(prepare)

        COVERED.update(commands)
        return test
    return register


class Case(unittest.TestCase):
    slow = True
    c: Any
    numbers = itertools.count(1)

    def interrupt(self, prepare: Row) -> None:
        """The first run is killed at no change, and so counts them."""
        trial = prepare(self, f"x{next(self.numbers)}")
        changes = lost_clients.run_until(trial.node, trial.line.split(), None)
        self.assertGreater(changes, 0)
        self.c.wait_for(trial.is_done, WAIT_S, trial.line)
        for limit in range(1, changes + 1):
            trial = prepare(self, f"x{next(self.numbers)}")
            self.assertFalse(trial.is_done(), trial.line)
            sent = lost_clients.run_until(trial.node, trial.line.split(), limit)
            what = f"{trial.line}, killed after change {limit} of {changes}"
            if sent == limit < changes or not trial.line.startswith(self.needs_no_repetition):
                self.c.wait_for(trial.is_safe, WAIT_S, what + ", is safe")
                if not trial.is_done():
                    lost_clients.run_until(trial.node, trial.line.split(), None)
            self.c.wait_for(trial.is_done, WAIT_S, what)

    needs_no_repetition: tuple[str, ...] = ("",)  # the lines whose last change that the node sees completes them

    def ask(self, line: str, c: Any = None) -> Any:
        return (c or self.c).kedge(1, *line.split(), timeout=300)

    def runs(self, vm: str, c: Any = None) -> bool:
        return any(row["name"] == vm and row["state"] == "running" for row in self.ask("vm ls", c)["vms"])

    def is_idle(self, c: Any = None) -> bool:
        return all(job["state"] not in ("pending", "running") for job in self.ask("job ls", c)["jobs"])


class Table(unittest.TestCase):
    def test_every_command_with_several_changes_has_a_row(self) -> None:
        found = lost_clients.commands_with_several_changes()
        exempt = {name.strip() for names in EXEMPT.values() for name in names.split(",")}
        self.assertLessEqual({"site failover", "import"}, found)
        self.assertEqual(found - COVERED, exempt)


class OneSite(Case):
    step_needs = ("container-kernel",)

    @classmethod
    def setUpClass(cls) -> None:
        c = cls.c = cls.enterClassContext(stand_ins.Cluster(1, name=cls.__name__))
        cls.registry = registry.Registry(c.root + "/registry")
        cls.addClassCleanup(cls.registry.close)
        cls.enterClassContext(mock.patch.dict(os.environ, cls.registry.environment))
        c.wait_for(cls.registry.listens, 60, "the registry listens")
        c.command(1, "registry", "login", cls.registry.host, "--user", registry.USER, text=registry.PASSWORD)
        os.mkdir(c.root + "/nas")
        c.apply(1, stand_ins.text_of({"kind": "backup-target", "name": "nas", "type": "directory",
                                      "path": c.root + "/nas"}))

    def trial(self, line: str, is_done: Callable[[], Any], *running: str) -> Trial:
        def is_safe() -> bool:
            return all(map(self.runs, running))

        return Trial(self.c.node(1), line, lambda: is_done() and self.is_idle() and is_safe(), is_safe)

    def create(self, name: str, **fields: Any) -> None:
        document = stand_ins.vm(name, disks=[stand_ins.disk("root", replicas=1)], **fields)
        self.c.apply(1, stand_ins.text_of(document), True, "--wait")

    def push(self, name: str) -> str:
        return str(self.registry.push(name + ":1", [registry.layer({"a": os.urandom(8)})], Cmd=["/a"]))

    def has_job(self, kind: str, vm: str) -> bool:
        return any((job["kind"], job["object"], job["state"]) == (kind, vm, "succeeded")
                   for job in self.ask("job ls")["jobs"])

    def compose(self, name: str) -> str:
        """Returns the command that imports a stack of two services."""
        service = {"image": self.push(name).removeprefix("docker://"), "volumes": ["/data"]}
        path = pathlib.Path(self.c.root, name + ".yaml")
        path.write_text(json.dumps({"x-kedge": {"replicas": 1, "disk-size": "48MiB", "memory": "32MiB"},
                                    "services": {"a": service | {"network_mode": "none"},
                                                 "b": service | {"network_mode": "none"}}}), "utf-8")
        return f"import {path} --name {name}"

    def stack(self, name: str) -> tuple[str, str]:
        self.c.command(1, *self.compose(name).split(), timeout=300)
        self.c.wait_for(lambda: self.runs(name + "-a") and self.runs(name + "-b"), WAIT_S, "the stack runs")
        return name + "-a", name + "-b"

    def has_snapshot(self, vm: str) -> bool:
        return "before" in self.c.command(1, "snapshot", "ls", vm, check=False).stdout

    @row("vm pull")
    def test_container_update(self, name: str) -> Trial:
        self.c.command(1, "run", name, self.push(name), "--memory", "32MiB", "--wait", timeout=300)
        old = self.c.vm(1, name)
        self.push(name)

        def is_done() -> bool:
            new = self.c.vm(1, name)
            return bool(new["container"]["digest"] != old["container"]["digest"] and
                        new["generation"] > old["generation"])

        return self.trial("vm pull " + name, is_done, name)

    @row("vm clone")
    def test_clone(self, name: str) -> Trial:
        self.create(name)
        return self.trial(f"vm clone {name} {name}-copy", lambda: name + "-copy" in str(self.ask("vm ls")), name)

    @row("snapshot rollback")
    def test_rollback(self, name: str) -> Trial:
        self.create(name, run=False)
        self.ask(f"snapshot create {name} before")
        return self.trial(f"snapshot rollback {name} before", lambda: self.has_job("backup-rollback", name))

    @row("backup prune")
    def test_prune(self, name: str) -> Trial:
        self.create(name, run=False)
        self.ask(f"backup run {name} --target nas")
        return self.trial(f"backup prune {name} --target nas --yes", lambda: self.has_job("backup-prune", name))

    @row("ui")
    def test_ui(self, _: str) -> Trial:
        def is_on() -> bool:
            return "enabled: false" not in self.c.command(1, "get", "web-server").stdout

        self.c.command(1, "ui", "--off")
        return self.trial("ui", is_on)

    @row("import")
    def test_import(self, name: str) -> Trial:
        line = self.compose(name)
        return self.trial(line, lambda: self.runs(name + "-a") and self.runs(name + "-b"))

    @row("stack stop")
    def test_stack_stop(self, name: str) -> Trial:
        vms = self.stack(name)
        return self.trial("stack stop " + name, lambda: all(self.c.vm(1, vm)["state"] == "stopped" for vm in vms))

    @row("stack start")
    def test_stack_start(self, name: str) -> Trial:
        vms = self.stack(name)
        self.c.command(1, "stack", "stop", name)
        return self.trial("stack start " + name, lambda: all(map(self.runs, vms)))

    @row("stack snapshot")
    def test_stack_snapshot(self, name: str) -> Trial:
        vms = self.stack(name)
        return self.trial(f"stack snapshot {name} before --crash-consistent", lambda: all(map(self.has_snapshot, vms)),
                          *vms)

    @row("stack backup")
    def test_stack_backup(self, name: str) -> Trial:
        vms = self.stack(name)
        return self.trial(f"stack backup {name} --target nas --crash-consistent",
                          lambda: all(self.has_job("backup", vm) for vm in vms), *vms)

    @row("stack rollback")
    def test_stack_rollback(self, name: str) -> Trial:
        vms = self.stack(name)
        self.c.command(1, "stack", "snapshot", name, "before", "--crash-consistent", timeout=300)
        return self.trial(f"stack rollback {name} before --yes",
                          lambda: all(self.has_job("backup-rollback", vm) for vm in vms), *vms)

    @row("stack rm")
    def test_stack_rm(self, name: str) -> Trial:
        self.stack(name)
        return self.trial(f"stack rm {name} --volumes", lambda: name + "-" not in str(self.ask("volume ls")))


class Members(Case):
    @row("node remove")
    def test_node_remove(self, name: str) -> Trial:
        c = self.c = self.enterContext(stand_ins.Cluster(3, name=name))
        disk = stand_ins.disk("root", replicas=2)
        vms = (stand_ins.vm(f"vm{i}", disks=[disk], run=False) for i in range(3))  # stand-ins cannot migrate
        c.apply(1, stand_ins.text_of(*vms), True, "--wait")
        return Trial(c.node(1), "node remove n3 --yes", lambda: len(c.status(1)["nodes"]) == 2)


class TwoSites(Case):
    """Only the first change passes the relay. So a repetition follows it, and --detach stands for a later kill."""

    needs_no_repetition = ()

    @classmethod
    def setUpClass(cls) -> None:
        cls.c, cls.b = (cls.enterClassContext(stand_ins.Cluster(1, name="lost-" + name)) for name in "ab")
        os.mkdir(cls.c.root + "/nas")
        for c in (cls.c, cls.b):
            c.apply(1, stand_ins.text_of(
                {"kind": "backup-target", "name": "nas", "type": "directory", "path": cls.c.root + "/nas",
                 "key": "a-key-for-this-test-only-0123456789"},
                {"kind": "backup-policy", "name": "all", "target": "nas", "interval": "24h"}))
            c.command(1, "cert", "issue", "ada", "--role", "admin", "--output", c.root + "/ada")

    def protect(self, name: str) -> None:
        document = stand_ins.vm(name, disks=[stand_ins.disk("root", replicas=1)])
        self.c.apply(1, stand_ins.text_of(document), True, "--wait")
        self.ask("backup run " + name)
        for c, peer in (self.c, self.b), (self.b, self.c):
            c.apply(1, stand_ins.text_of({"kind": "recovery-plan", "name": name, "target": "nas", "vms": [name],
                                          "peer": self.ask("site vms", peer)["cluster"]}))
        self.ask("site sync " + name, self.b)

    def move(self, command: str, name: str, source: Any, destination: Any) -> Trial:
        def is_done() -> bool:
            return self.runs(name, destination) and not source.qemus(name) and self.is_idle(destination)

        return Trial(destination.node(1), f"site {command} {name} --from {source.root}/ada --yes --detach", is_done,
                     lambda: self.runs(name, source))

    @row("site failover")
    def test_failover(self, name: str) -> Trial:
        self.protect(name)
        return self.move("failover", name, self.c, self.b)

    @row("site failback")
    def test_failback(self, name: str) -> Trial:
        self.protect(name)
        self.ask(f"site failover {name} --unplanned --yes", self.b)
        self.ask("backup run " + name, self.b)
        return self.move("failback", name, self.b, self.c)


if __name__ == "__main__":
    harness.main()
