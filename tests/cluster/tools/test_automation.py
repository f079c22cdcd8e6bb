#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Seeded changes through every way in, on real agents with stand-in guests. After each step:

1. No guest was restarted, and no volume erased or detached, unless the plan named it.
2. What is reported ready runs as specified.
3. A second apply changes nothing.
4. If the status says that any node may fail, killing one (in some of the steps) proves it.
5. All previews of a change name the same fields, starts, stops and lost protections, or give the same refusal. The real
   run does exactly that, and its events name the same fields.
6. No output contains the value of a secret.

KEDGE_TEST_SEED and KEDGE_TEST_SECONDS choose the run. A seed fixes the choices, but not the cluster's timing."""
import collections
import contextlib
import itertools
import json
import os
import random
import tarfile
import time

import fleets
import harness
import git_server
import stand_ins
import traffic
import web
from stand_ins import changed_fields, disk, effects, text_of

SEED = int(os.environ.get("KEDGE_TEST_SEED", time.time() if harness.LONG else 1))
SECONDS = int(os.environ.get("KEDGE_TEST_SECONDS", os.environ.get("KEDGE_TEST_SOAK_S", 3600) if harness.LONG else 60))
DEADLINE = 90
SECRET, DECOY = "marked-value", "marked-decoy"  # the decoy is public, and shows that the search works
CERTAIN = ("start", "stop", "unprotect", "remove", "detach", "erase")  # other effects depend on timing


def outline(result):
    """What every preview and the result must agree on."""
    return changed_fields(result), {e for e in effects(result) if e[0] in CERTAIN}


def top_level(field):
    return field.partition(".")[0]


class Seeded(harness.ClusterCase):
    slow = True
    long_needs = ()
    deadline_s, poll_s = DEADLINE, 0.15

    @classmethod
    def setUpClass(cls):
        cls.cluster = stand_ins.Cluster(3, namespaces=True, name="automation")

    def setUp(self):
        super().setUp()
        self.random = random.Random(SEED)
        self.named, self.fields, self.counts = set(), set(), collections.Counter()
        harness.ip("-n", self.c.hub, "addr", "add", "10.77.0.100/24", "dev", "br0")
        with traffic.inside(self.c.hub):
            self.repo = self.enterContext(contextlib.closing(git_server.Repository("10.77.0.100")))
        self.repo.commit({"anchor.yaml": text_of(stand_ins.vm("anchor", run=False, disks=[]))})
        self.c.apply(None, text_of({"kind": "project", "name": "shop", "networks": ["lan"]}, {
            "kind": "source", "name": "git", "url": self.repo.url, "ca": self.repo.ca, "signers": self.repo.signers,
            "prune": True, "paused": True}, {"kind": "secret", "name": "pw", "value": SECRET}))
        self.c.command(None, "fleet", "enrol", "--role", "admin", fleets.token(self.c, "self"))
        self.token = web.token(self.c)

    def run_kedge(self, *args, text=""):
        """The result, or None after a refusal."""
        node = next(n.number for n in self.c.nodes if n.is_running)
        done = self.c.command(node, *args, "--json", text=text, check=False, timeout=3 * DEADLINE)
        self.error = done.stderr
        self.search("results", done.stdout)
        self.search("errors", done.stderr)
        differs = args[0] == "diff" and done.returncode == 2 and not done.stderr
        return json.loads(done.stdout) if done.returncode == 0 or differs else None

    def search(self, channel, text):
        self.assertEqual([line[:1000] for line in text.splitlines() if SECRET in line.lower()], [], channel)
        self.counts["decoy in " + channel] += DECOY in text

    def objects(self, kind):
        return {r["name"]: r for r in self.call("resource.list", kind=kind)["resources"]}

    def call(self, method, **params):
        def attempt():
            return stand_ins.call(next(n for n in self.c.nodes if n.is_running), method, **params)
        return self.until(attempt, method)

    def pick(self, *choices):
        return self.random.choice(choices)

    def template(self):
        return stand_ins.template(memory=self.pick("32MiB", "48MiB", "64MiB"), cpu=self.pick("host", "baseline"),
                                  networks=["lan"] * self.pick(0, 1, 1, 2),
                                  disks=[disk("root", replicas=self.pick(2, 2, 3))] + self.pick([], [disk("data")]))

    def vm(self, name):
        return {"kind": "vm", "name": name, **self.template(), "run": self.random.random() < 0.8,
                "protect": self.random.random() < 0.2}

    # ---- operations ----

    def expect(self, plan):
        self.named |= effects(plan or {})
        self.fields |= {(kind, name, top_level(field)) for kind, name, field in changed_fields(plan or {})}

    def perform(self, *args, text=""):
        """The dry run must agree with the real one."""
        plan = self.run_kedge(*args, "--dry-run", text=text)
        error, result = self.error, self.run_kedge(*args, text=text)
        print("       ", *args, text, error.strip() or sorted(effects(plan)), flush=True)
        self.expect(plan)
        if ("blocked", args[-1]) not in self.named:
            self.assertEqual(plan is None, result is None, error + self.error)
        if args[0] != "delete":
            self.assertEqual(outline(plan) if plan else error, outline(result) if result else self.error)
        self.counts["refused"] += result is None
        return result

    def apply(self, document):
        diff = self.run_kedge("diff", "-f", "-", text=text_of(document))
        error = self.error
        with traffic.inside(self.c.hub):
            api = web.client(self.c, bearer=self.token)
            response = api.request("POST", "/v1/apply?dry_run=true", {"documents": [document]})
        self.search("results", response.body.decode())
        in_ui = response.json if response.status == 200 else None
        result = self.perform("apply", "-f", "-", text=text_of(document))
        self.assertEqual(outline(diff) if diff else error, outline(result) if result else self.error)
        self.assertEqual(in_ui and outline(in_ui), result and outline(result))
        if result is None:
            return False
        again = self.run_kedge("apply", "-f", "-", text=text_of(document))
        self.assertEqual(again and again["changes"][0]["action"], "none", (again, self.error))
        return True

    def do_vm(self):
        name = self.pick("a", "b")
        self.apply({**self.vm(name), "project": "shop" if name == "a" else "default"})

    def do_by_hand(self):
        names = sorted(name for name, vm in self.objects("vm").items() if not vm["owner"] and vm["spec"].get("disks"))
        words = self.random.sample(["run=", "protect=", "disks.root.protect="], 2)
        self.perform("vm", "set", self.pick(*names or "a"), *(word + self.pick("true", "false") for word in words))

    def try_checks(self):
        """The checks must notice each effect or field that a plan omits."""
        before = {"kind": "vm", "name": "control", **stand_ins.template(), "run": False, "protect": True}
        for document in (before, {**before, "run": True, "protect": False}, {**before, "protect": False}):
            state, self.named, self.fields = self.state(), set(), set()
            self.assertTrue(self.apply(document), self.error)
            self.settle()
            self.check_plan(*state)
            for named in (self.named, self.fields):
                for omitted in [item for item in named if item[0] in ("vm", *CERTAIN)]:
                    named.remove(omitted)
                    self.assertRaises(AssertionError, self.check_plan, *state)
                    named.add(omitted)
                    self.counts["control " + omitted[0]] += 1
        self.named, self.fields = set(), set()
        self.perform("delete", "vm", "control")

    def do_secret(self):
        """A rollout that puts the secret into a readable field is refused. The site quotes the decoy from there."""
        self.apply({"kind": "secret", "name": "pw", "value": "%s-%d" % (SECRET, self.counts["secret"])})
        self.until(lambda: fleets.sites(self.c)["self"]["health"] != "offline", "the site is online")
        field = self.pick("networks", "image", "passthrough", "memory")
        for name, value, where in (("wrong", "${values.pw}", field), (DECOY, "${values.decoy}", "memory")):
            wrong = {"networks": {"networks": [value]}, "image": {"disks": [disk("root", image=value)]},
                     "passthrough": {"passthrough": [value]}, "memory": {"memory": value}}[where]
            document = {"kind": "fleet-rollout", "name": name, "soak": "1s", "secrets": ["pw"],
                        "values": {"decoy": DECOY},
                        "documents": text_of(stand_ins.vm(name, **wrong))}
            self.run_kedge("fleet", "plan", "-f", "-", text=text_of(document))
            is_stored = self.apply(document)
            self.assertEqual(is_stored, name == DECOY, self.error)
            if is_stored:
                self.assertIsNone(self.run_kedge("wait", "fleet-rollout", name))
                self.until(lambda n=name: any(a["object"] == n for a in self.call("status")["alerts"]), "its alert")
        self.search_cluster()
        self.run_kedge("delete", "fleet-rollout", DECOY)

    def do_set(self):
        document = {"kind": "vm-set", "name": "web", "project": "shop", "count": self.pick(0, 1, 2, 2),
                    "surge": self.pick(0, 1), "min-ready": "0s", "keep-disks": self.random.random() < 0.2,
                    "template": self.template()}
        if self.apply(document):
            self.settle()
            health = self.objects("vm-set")["web"]["health"]
            self.assertEqual(health["state"] == "failed", ("blocked", "web") in self.named, health)
            if health["state"] == "failed":  # or a later step would let it continue
                self.apply({**document, "paused": True})

    def do_quota(self):
        self.apply({"kind": "project", "name": "shop", "networks": ["lan"],
                    "quota": self.pick({}, {"vms": 2}, {"memory": "128MiB"})})

    def do_policy(self):
        self.apply({"kind": "policy", "name": "small", "effect": self.pick("audit", "deny"),
                    "conditions": [{"field": "spec.memory", "at-most": self.pick("48MiB", "1GiB")}]})

    def do_balancer(self):
        self.apply({"kind": "load-balancer", "name": "front", "address": "10.77.0.80", "ports": [self.pick(80, 81)],
                    "match-labels": {"app": "none"}})

    def do_delete(self):
        self.perform("delete", *self.pick(("vm", "a"), ("vm", "b"), ("vm", "copy"), ("vm", "g1"), ("vm-set", "web"),
                                          ("load-balancer", "front")))
        self.settle()
        for name, volume in self.objects("volume").items():
            if self.random.random() < (0.1 if volume["status"]["vm"] else 0.7):
                self.perform("delete", "volume", name)

    def do_clone(self):
        """The copy inherits protection, and would then keep its name forever."""
        self.perform("delete", "vm", "copy")
        self.settle()
        for name in self.objects("volume"):
            if name.startswith("copy."):
                self.perform("delete", "volume", name)
        self.settle()
        originals = [name for name, vm in self.objects("vm").items() if vm["spec"].get("disks")]
        is_cloned = self.run_kedge("vm", "clone", self.pick(*originals or "a"), "copy") is not None
        print("        clone:", self.error.strip() or "done", flush=True)
        self.counts["cloned"] += is_cloned
        if is_cloned:
            text = self.c.command(None, "get", "vm", "copy").stdout
            self.c.apply(None, text.replace("protect: true", "protect: false"))

    def do_restart(self):
        for name, vm in self.objects("vm").items():
            if vm["health"]["needs"] == "restart":
                self.named.add(("restart", name))
                self.run_kedge("vm", "restart", name)
                self.assertTrue(self.run_kedge("wait", "vm", name), self.error)

    def do_commit(self):
        name = self.pick("g1", "g2")
        omitted = self.random.sample(["run", "protect", "networks"], self.pick(0, 1, 2))
        document = {**self.vm(name), "run": self.pick(True, False), "protect": self.pick(True, False)}
        text = text_of({key: value for key, value in document.items() if key not in omitted})
        self.repo.commit({name + ".yaml": self.pick(None, text, text)})
        diff = self.run_kedge("diff", "-f", str(self.repo.work))
        error, plan = self.error, self.run_kedge("source", "sync", "git", "--dry-run")
        print("       ", plan or self.error.strip(), flush=True)
        self.assertEqual(diff and outline(diff), plan and outline(plan), error + self.error)
        self.assertIn(error.removeprefix("kedge: ").strip(), self.error)
        if plan is None or self.random.random() < 0.3:  # the cluster misses this commit
            return
        self.expect(plan)
        self.fields.add(("source", "git", "paused"))
        paused = self.c.command(None, "get", "source", "git").stdout
        self.c.apply(None, paused.replace("paused: true", "paused: false"))
        self.assertTrue(self.run_kedge("source", "sync", "git"), self.error)
        self.assertEqual([d for d in self.run_kedge("source", "sync", "git")["drift"] if "protected" not in d], [])
        self.c.apply(None, paused)

    def do_rollout(self):
        document = {"kind": "fleet-rollout", "name": "r", "soak": "1s", "restart": True,
                    "attempt": self.counts["rollout"], "documents": text_of(self.vm("far"))}
        self.until(lambda: fleets.sites(self.c)["self"]["health"] != "offline", "the site is online")
        plan = self.run_kedge("fleet", "plan", "-f", "-", text=text_of(document))
        self.expect(plan and plan["sites"][0]["plan"])
        self.apply(document)
        if self.run_kedge("wait", "fleet-rollout", "r"):
            self.assertTrue(plan)
            self.assertEqual(self.objects("vm")["far"]["health"]["state"], "ready")
        else:
            print("       ", self.error.strip(), flush=True)
            self.assertIn("new alert" if plan else "refused", self.error)

    def do_kill(self):
        self.until(lambda: self.call("status")["may_fail"] == "Any one node may fail.", "any node may fail")
        node, guests = self.pick(*self.c.nodes), self.guests()
        self.named |= {("restart", name) for name, guest in guests.items() if guest.node == node.name}
        self.c.kill_node(node.number)
        self.until(lambda: self.guests().keys() >= guests.keys(), "every guest runs without " + node.name)
        self.c.start(node.number)
        self.c.wait_formed()
        self.until(self.c.has_room, "the node is back")

    # ---- checks ----

    def guests(self):
        return {name: guest for name in self.objects("vm") for guest in self.c.qemus(name)}

    def check_vm(self, name, vm):
        spec = vm["spec"]
        self.assertEqual(len(self.c.qemus(name)), int(spec["run"]), vm)
        if spec["run"]:
            self.assertEqual((self.c.argument(name, "-m"), self.c.argument(name, "-cpu")),
                             ("size=%dk" % (spec["memory"] >> 10), spec["cpu"]), vm)

    def settle(self):
        """Checks each claim of readiness when it is first made."""
        def is_settled():
            sets, vms = self.objects("vm-set"), self.objects("vm")
            for name, vm in vms.items():
                if vm["health"]["state"] == "ready" and (not vm["owner"] or sets["web"]["health"]["state"] == "ready"):
                    self.check_vm(name, vm)
            for s in (s for s in sets.values() if s["health"]["state"] == "ready"):
                self.assertEqual([vm["spec"]["memory"] for vm in vms.values() if vm["owner"]],
                                 [s["spec"]["template"]["memory"]] * s["spec"]["count"])
            volumes = self.objects("volume")
            for o in (*sets.values(), *vms.values(), *volumes.values(), *self.objects("load-balancer").values()):
                if o["health"]["state"] != "ready" and not o["health"]["needs"]:
                    raise KeyError(o["name"], o["health"])
            return not any(v["owner"] for v in volumes.values())
        self.until(is_settled, "nothing is in progress")

    def state(self):
        return self.objects("vm"), self.guests(), self.objects("volume"), self.call("events")["events"][-1]["id"]

    def search_cluster(self):
        status = self.call("status")
        self.search("alerts", str(status.pop("alerts")))
        self.search("status", str([status, self.run_kedge("fleet", "status"), self.objects("fleet-rollout"),
                                   self.objects("secret"), self.objects("source")]))
        self.search("events", str(self.call("events", limit=1000)))
        self.search("audit", self.c.command(None, "audit", "ls", "--limit", "1000").stdout)
        self.c.command(None, "support-bundle", "--output", self.c.root + "/bundle.tar.gz")
        with tarfile.open(self.c.root + "/bundle.tar.gz") as bundle:
            for member in filter(tarfile.TarInfo.isfile, bundle):
                self.search("support bundle", bundle.extractfile(member).read().decode(errors="replace"))
        os.remove(self.c.root + "/bundle.tar.gz")

    def check_definition(self, kind, old, new):
        name, a, b = old["name"], old["spec"], new["spec"]
        for effect, happened in (("start", b.get("run") and not a.get("run")), ("stop", a.get("run") and not b["run"]),
                                 ("unprotect", a.get("protect") and not b.get("protect"))):
            self.assertEqual((effect, name) in self.named, bool(happened), (effect, name))
        if kind == "vm":
            self.assertEqual({field for field in {*a, *b} if a.get(field) != b.get(field)},
                             {field for *key, field in self.fields if key == [kind, name]}, name)

    def check_events(self, after, existing):
        told = {(e["kind"], e["object"], top_level(field))
                for e in self.call("events", after=after, limit=1000)["events"]
                if e["text"].startswith("changed fields")
                for field in e["text"].partition(": ")[2].partition(";")[0].split(",")}
        self.assertEqual({t for t in told if t[0] != "vm" or t[1] in existing}, self.fields)

    def check_plan(self, vms, guests, volumes, last_event):
        def is_named(name, *kinds):
            return any((kind, name) in self.named for kind in kinds)

        now, volumes_now, vms_now = self.guests(), self.objects("volume"), self.objects("vm")
        kept = set()
        for kind, old, new in (("vm", vms, vms_now), ("volume", volumes, volumes_now)):
            for name in (name for name in old if new.get(name, {}).get("uid") == old[name]["uid"]):
                self.check_definition(kind, old[name], new[name])
                kept.add(name)
        self.check_events(last_event, kept)
        for name, vm in vms.items():
            if vms_now.get(name, {}).get("uid") != vm["uid"]:
                self.assertTrue(is_named(name, "remove", "replace") and not vm["spec"]["protect"], name)
            elif name in guests and (name not in now or now[name].pid != guests[name].pid):
                self.assertTrue(is_named(name, "restart", "stop"), name)
            elif vms_now[name]["health"]["needs"] == "restart" != vm["health"]["needs"]:
                self.assertTrue(is_named(name, "restart"), vms_now[name]["health"])
        for name, volume in volumes.items():
            if volumes_now.get(name, {}).get("uid") != volume["uid"]:
                self.assertTrue(is_named(name, "erase"), name)
            elif volume["status"]["vm"] and not volumes_now[name]["status"]["vm"]:
                self.assertTrue(is_named(name, "detach"), name)

    def test_changes_do_what_their_plans_say(self):
        """Each round has every operation, and the first is completed however slow the machine is."""
        deck = "vm vm vm set set quota policy balancer delete clone restart commit commit rollout kill".split()
        deck += ["by_hand", "by_hand", "secret"]
        self.try_checks()
        self.settle()
        end, left = time.monotonic() + SECONDS, []
        for step in itertools.takewhile(lambda i: i < len(deck) or time.monotonic() < end, itertools.count()):
            left = left or self.random.sample(deck, len(deck))
            operation, self.named, self.fields = left.pop(), set(), set()
            print("    seed %d, step %d: %s" % (SEED, step, operation), flush=True)
            before = self.state()
            self.counts[operation] += 1
            getattr(self, "do_" + operation)()
            self.settle()
            self.check_plan(*before)
            self.counts.update("effect " + effect for effect, _ in self.named)
        self.search_cluster()
        print("   ", dict(self.counts))
        for control in ("start", "stop", "unprotect", "vm"):
            self.assertTrue(self.counts["control " + control], control)
        for channel in ("results", "errors", "status", "events", "alerts", "audit", "support bundle"):
            self.assertTrue(self.counts["decoy in " + channel], channel)


if __name__ == "__main__":
    harness.main()
