# SPDX-License-Identifier: Apache-2.0
"""One cell of test_conditions.py: a VM of its own, and the commands that an operation runs on it.

Each command first runs dry. The dry run must change nothing, end with the same error (or the effect `blocked`),
and name every stop, restart, removal and erasure that then happens to the cell's VM and disks.
The same request through REST (conditions_rest.py) must get the same verdict.
"""
import functools
import json
import pathlib
import re
import secrets
import shlex
import subprocess

import disks
import harness
import stand_ins
from conditions_site import BACKED_UP, CONTENT, DEADLINE_S, IMAGE, NETWORK, POOL, PROJECT, TARGET

# Besides itself, each observed effect is covered by these in a dry run.
IMPLIED_BY = {"stop": ("remove", "restart"), "restart": ("stop", "remove"), "detach": ("erase",)}


class Refusal(Exception):
    def __init__(self, line, symbol, text):
        super().__init__(f"kedge {line}: {symbol}: {text}")
        self.symbol, self.text = symbol, text


@functools.cache
def has_dry_run(*words):
    argv = [harness.BUILD + "/kedge", *words, "--dry-run", "--help"]
    return subprocess.run(argv, capture_output=True, check=False).returncode == 0


def error_of(done):
    """A job that fails has no symbol."""
    if done.returncode == 0:
        return None
    last = done.stderr.splitlines()[-1]
    error = json.loads(last)["error"] if last.startswith("{") else {"text": last}
    return {**error, "symbol": "failed"} if done.returncode == 1 else error


def agrees(foreseen, effects, error):
    symbol = error and error["symbol"]
    if foreseen:
        return foreseen["symbol"] == symbol
    if any(effect == "blocked" for effect, _ in effects):
        return bool(error)
    return symbol in (None, "not-yet")  # which is committed


class Cell:
    def __init__(self, site, row, condition):
        self.site, self.c, self.row, self.condition = site, site.c, row, condition
        self.vm = f"vm{next(site.numbers)}"
        self.new = self.vm + "-new"  # for what the operation creates
        self.stack = self.vm + "-stack"
        self.project, self.uuid = "default", None
        self.options = []  # of the operation's commands
        self.predicted, self.is_predicted = set(), True
        self.runs = row.runs if condition.runs is None else condition.runs
        self.fields = {"memory": "32MiB", "networks": [NETWORK], "volume-slots": 1,
                       "labels": BACKED_UP if row.backed_up else {}, "disks": [stand_ins.disk("root", image=IMAGE)]}
        if row.is_stack:
            self.fields["labels"] = {**self.fields["labels"], "compose-stack": self.stack}
        if row.second_disk or condition.second_disk:
            self.fields["disks"].append(stand_ins.disk("data"))

    def __str__(self):
        return f"{self.row.name}/{self.condition.name}"

    def document(self, name=None):
        return {"kind": "vm", "name": name or self.vm, "project": self.project, "run": self.runs, **self.fields}

    def fill(self, text):
        for key, value in {"vm": self.vm, "new": self.new, "project": self.project, "target": TARGET, "pool": POOL,
                           "image": IMAGE, "network": NETWORK, "shop": PROJECT, "root": self.c.root,
                           "stack": self.stack}.items():
            text = text.replace("{%s}" % key, value)
        return text

    # --- commands ---

    def kedge(self, line):
        """For preparations and checks, which must succeed."""
        return self.c.command(1, *shlex.split(self.fill(line)), "--yes", timeout=2 * DEADLINE_S).stdout

    def command(self, words, text):
        return self.c.command(1, *words, *self.options, "--json", "--json-errors", "--yes", "--timeout",
                              f"{DEADLINE_S}s", check=False, text=text, timeout=2 * DEADLINE_S)

    def dry_request(self, method, params):
        params = {"session": secrets.randbits(60), "num": 1, **{key: self.fill(v) for key, v in params.items()}}
        return self.site.request("dry_run." + method, params)

    def dry_run(self, words, text, request):
        """(error, result), or None if there is no dry run."""
        if has_dry_run(*words[:2]):
            done = self.command([*words, "--dry-run"], text)
            return error_of(done), done.returncode == 0 and json.loads(done.stdout)
        return self.dry_request(*request) if request and not self.options else None

    def do(self, line, request=None, text=""):
        """A command of the operation. If it has no --dry-run, @request is its method and parameters for one."""
        line = self.fill(line)
        words, before = shlex.split(line), self.footprint()
        dry = self.dry_run(words, text, request)
        rest = self.site.certificate and self.site.rest(self.options).dry_run(line, text)
        assert self.footprint() == before, f"the dry run of kedge {line} changed {before} to {self.footprint()}"
        done = self.command(words, text)
        error = error_of(done)
        assert not rest or agrees(rest[0], stand_ins.effects(rest[1] or {}), error), \
            f"kedge {line}: REST has {rest[0] or 'no error'}, and the CLI {error or 'none'}"
        if dry:
            effects = stand_ins.effects(dry[1] or {})
            assert agrees(dry[0], effects, error), \
                f"kedge {line}: the dry run has {dry[0] or effects or 'no error'}, and the real run {error or 'none'}"
            self.predicted |= effects
        self.is_predicted &= bool(dry)
        if error:
            assert self.footprint() == before, f"kedge {line} was refused, but changed {before} to {self.footprint()}"
            for job in re.findall(r"^job (\w+) failed", error["text"]):
                self.kedge("job cancel " + job)  # which dismisses its alert
            raise Refusal(line, error["symbol"], error["text"])
        return done.stdout

    def post(self, method, **params):
        """As do(), for a request that no command sends, and that has the parameter dry_run."""
        rest, before = self.site.rest(self.options), self.footprint()
        foreseen, plan = rest.call(method, {**params, "dry_run": True})
        assert self.footprint() == before, f"the dry run of {method} changed {before} to {self.footprint()}"
        error, _ = rest.call(method, params)
        effects = stand_ins.effects(plan or {})
        assert agrees(foreseen, effects, error), f"{method}: the dry run has {foreseen}, and the real run {error}"
        self.predicted |= effects
        if error:
            assert self.footprint() == before, f"{method} was refused, but changed {before} to {self.footprint()}"
            raise Refusal(method, error["symbol"], error["text"])

    def apply(self, *documents):
        self.do("apply -f - --wait", text=stand_ins.text_of(*documents))

    # --- observations ---

    def show(self, name="{vm}"):
        return (self.site.ask("vm.show", name=self.fill(name)) or {}).get("vm")

    def volume(self, name):
        return (self.site.ask("volume.show", name=self.fill(name)) or {}).get("volume")

    def points(self, target=TARGET):
        return json.loads(self.kedge(f"backup ls {self.vm} --target {target} --json"))["points"]

    def footprint(self):
        vm = self.show()
        found = {self.vm: vm and (vm["uuid"], vm["want"], vm["state"] == "running" and vm["generation"])}
        for name in f"{self.vm}.root", f"{self.vm}.data":
            volume = self.volume(name)
            found[name] = volume and (volume["id"], volume["size"], volume["vm"])
        return found

    def effects_since(self, before):
        for (name, old), new in zip(before.items(), self.footprint().values()):
            if not old or old == new:
                continue
            if not new or new[0] != old[0]:
                yield "erase" if "." in name else "remove", name
            elif "." in name:
                yield from [("detach", name)] * bool(old[2] and not new[2])
            elif old[2]:
                yield "restart" if new[2] else "stop", name

    def expect(self, what, condition):
        self.c.wait_for(condition, DEADLINE_S / 3, self.fill(what), poll=0.1)

    def expect_row(self, read, name, expected):
        def matches():
            row = read(name)
            found = row and {key: row.get(key) for key in expected}
            return found == expected or disks.Degraded(row)

        self.expect(f"{name} has {expected}" if expected else f"{name} is gone", matches)

    def expect_vm(self, name="{vm}", **expected):
        self.expect_row(self.show, name, expected)

    def expect_volume(self, name, **expected):
        self.expect_row(self.volume, name, expected)

    def expect_content(self, name):
        """The image's, in every replica that is in sync; an encrypted one must hide it."""
        def has_it():
            volume = self.volume(name)
            pool = "" if volume["pool"] == "default" else "pools/" + volume["pool"]
            paths = [pathlib.Path(self.c.node(r["node"]).dir, pool, "volumes", volume["id"], "data")
                     for r in volume["replicas"] if r["state"] == "in-sync"]
            return {path.read_bytes().startswith(CONTENT) for path in paths} == {not volume["encrypted"]}

        self.expect(f"{name} has the content", has_it)

    def expect_copy(self):
        """It is stopped, and has the original's data, project and encryption."""
        self.expect_vm("{new}", want="stopped", project=self.project)
        self.expect_volume("{new}.root", vm=self.new, replicas_wanted=2,
                           encrypted=self.fields["disks"][0].get("encrypted", False))
        self.expect_content("{new}.root")

    def run(self):
        """Returns the Refusal, if any."""
        before, vm = self.footprint(), self.vm
        try:
            self.row.operation(self)
        except Refusal as refusal:
            return refusal
        for effect, name in self.effects_since(before) if self.is_predicted and vm == self.vm else ():
            assert any((each, name) in self.predicted for each in (effect, *IMPLIED_BY.get(effect, ()))), \
                f"the dry run names {self.predicted or 'nothing'}, but not: {effect} {name}"
        return None
