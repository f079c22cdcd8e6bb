#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""A guest that stays down is shown everywhere, and is one message. The guests are stand-ins."""
import json
import pathlib
import re
import time

import harness
import monitoring
import stand_in
import stand_ins
import test_incidents

# A stand-in passes an agent check only with this timeout.
PASSES = {"check": {"type": "agent", "timeout": "1m", "interval": "1m"}}
TEMPLATE = '{"title": "{{title}}", "text": "{{ text }}", "severity": "{{severity}}", "vms": "{{vms}}"}'


def fails(start_period):
    return {"check": {"type": "agent", "start-period": start_period, "failures": 1000}}


class Case(test_incidents.StandIns):
    def guest(self, vm):
        return self.kedge("vm", "show", vm)["vm"]["guest"]

    def alert(self, code, name):
        return next((a for a in self.kedge("status")["alerts"] if (a["code"], a["object"]) == (code, name)), None)

    def set_check(self, vm, ha):
        self.c.apply(self.via, json.dumps(stand_ins.vm(vm, ha=ha)))

    def create_up(self, vm):
        self.create(vm, ha=PASSES)
        self.until(lambda: self.guest(vm) == "up", f"{vm} has passed its check")

    def break_guest(self, vm, start_period):
        self.set_check(vm, fails(start_period))
        self.kill_qemu(vm)

    def inbox(self, name, **fields):
        """The messages of a receiver for people."""
        posts = []
        server = self.enterContext(stand_in.Server(lambda post: posts.append(json.loads(post.body)) or (200, b"")))
        self.c.apply(self.via, json.dumps({"kind": "notification", "name": name, "url": server.url, "body": TEMPLATE,
                                           "time-zone": "Asia/Kolkata", "link": "https://shop.example.com", **fields}))
        self.addCleanup(self.kedge, "notification", "rm", name)
        return posts


class States(Case):
    nodes = 1

    def test_booting_then_not_responding(self):
        c = self.c
        self.create("mute", ha=fails("1s"))
        self.create_up("till")
        self.kill_qemu("mute")
        self.break_guest("till", "1h")
        self.until(lambda: re.search(r"(?m)^till .* running .*the guest is booting$", c.command(1, "vm", "ls").stdout),
                   "the list shows it")
        self.assertNotIn("All is well", c.command(1, "status").stdout)
        self.assertIsNone(self.alert("vm-not-responding", "till"))

        posts, later = self.inbox("ops", severity="critical", delay="0s", remind="1s"), self.receiver("hook")
        console = pathlib.Path(c.node(1).console_log("till"))
        console.parent.mkdir(exist_ok=True)
        console.write_bytes(b'\x1b[31mALERT!\x1b[0m "root" {{title}} does not exist\r\n(initramfs) ')
        self.set_check("till", fails("1s"))
        self.until(lambda: "| (initramfs)" in c.command(1, "status").stdout, "the alert has the console's last lines")
        self.assertEqual(c.command(1, "status", "--check", check=False).returncode, 2)
        self.assertEqual((self.guest("till"), self.guest("mute")), ("not-responding", "unknown"))
        self.assertIsNone(self.alert("vm-not-responding", "mute"))
        exported = monitoring.exported(c, 1)
        self.assertEqual(exported['kedge_vm_guest_state{vm="till",state="not-responding"}'], 1)
        c.command(1, "cert", "issue", "vera", "--role", "viewer", "--output", c.root + "/vera")
        self.assertNotIn("initramfs", c.command(1, "vm", "show", "till", "--context", c.root + "/vera").stdout)

        self.create("other")
        self.kill_qemu("other")
        crash = self.ended("other", "exit")
        self.until(lambda: later(crash), "a later incident does not wait for the open ones")
        first = self.until(lambda: any("still critical" in p["title"] for p in posts) and posts[0], "it is repeated")
        self.assertEqual((first["severity"], first["vms"]), ("critical", "till"))
        for text in '| ALERT! "root" {{title}} does not exist', "https://shop.example.com/#/vms/till", " +05:30\n":
            self.assertIn(text, first["text"])
        self.assertNotRegex(first["text"], r"\dZ")
        self.assertNotIn("vm other", str(posts))
        self.set_check("till", PASSES)
        self.until(lambda: self.guest("till") == "up" and not self.alert("vm-not-responding", "till"), "it recovers")


class OneCause(Case):
    slow = True
    nodes = 3

    def test_a_dead_node_is_one_message(self):
        people, pager = self.inbox("ops", delay="8s"), self.inbox("pager", severity="critical")
        program = self.receiver("hook", severity="critical")
        dead = self.create("till", disks=[stand_ins.disk("root", replicas=2)])
        self.wait_armed()
        self.kedge("snapshot", "create", "till", "one")
        self.until(lambda: not self.kedge("status")["alerts"], "all is well")
        people.clear()
        self.via = dead % 3 + 1
        self.power_off(dead)
        row = self.ended("till", "node-lost")
        self.until(lambda: people and pager and program(row), "all receivers are told")
        self.c.holds_for(lambda: len(people) == len(pager) == 1, 25, "there is no further message")
        self.assertRegex(people[0]["title"], rf"incident: node n{dead} failed or lost contact \(critical; till\)$")
        for text in f"node n{dead} is unreachable", "Affected VMs: till", f"/#/incidents/{row['incident']}":
            self.assertIn(text, people[0]["text"])
        self.assertEqual((program(row)[0]["severity"], program(row)[0]["alerts"]), ("critical", []))

        self.until(lambda: self.alert("volume-degraded", "till.root"), "the volume lacks a replica")
        self.kedge("alert", "silence", "node-down", f"n{dead}", "--for", "1h", "--reason", "fuse")
        self.assertEqual(self.alert("volume-degraded", "till.root")["silence"]["node"], f"n{dead}")
        self.c.holds_for(lambda: len(people) == 1, 6, "silencing causes no message")
        self.power_on(dead)
        self.until(lambda: "all clear" in people[-1]["title"], "the all-clear follows")
        self.kedge("snapshot", "rm", "till", "one", "--yes")  # it would raise an alert once the VM is deleted

    def test_the_return_of_a_node_is_no_new_warning(self):
        self.via = self.c.leader()
        self.create("safe", disks=[stand_ins.disk("root", replicas=3)])
        self.wait_armed()
        posts = self.inbox("third", delay="8s")
        absent = self.via % 3 + 1
        self.power_off(absent)
        self.until(lambda: posts and self.alert("volume-degraded", "safe.root"), "the failure is sent")
        self.power_on(absent)
        self.until(lambda: "all clear" in posts[-1]["title"], "the all-clear follows")
        self.assertNotIn("warning: volume-degraded", str([post["title"] for post in posts]))

    def test_no_all_clear_hides_a_second_failure(self):
        self.via = owner = self.create("pos", disks=[stand_ins.disk("root", replicas=3)])
        self.wait_armed()
        posts, (first, survivor) = self.inbox("second", delay="2s"), {1, 2, 3} - {owner}
        self.power_off(first)
        self.until(lambda: posts, "the first failure is sent")
        self.power_off(owner)
        self.until(lambda: [vm["guest"] for vm in self.c.status(survivor, stale=True)["vms"] if vm["name"] == "pos"] ==
                   ["unknown"], "the guest is unknown without a quorum")
        self.c.start(first)
        self.until(lambda: f"n{owner}" in posts[-1]["title"], "the second failure is sent")
        self.assertNotIn("all clear", str(posts))
        self.power_on(owner)
        self.until(lambda: "all clear" in posts[-1]["title"], "the all-clear follows")

    def test_the_summary(self):
        self.via = 1
        self.create("db")
        self.kill_qemu("db")
        self.ended("db", "exit")
        posts = self.inbox("daily", severity="critical", summary=",".join(
            time.strftime("%H:%M", time.gmtime(time.time() + 60 * n + 19800))
            for n in (1, 2)))
        first = self.until(lambda: next(p for p in posts if "summary" in p["title"]), "the summary arrives", 150)
        self.assertRegex(first["title"], r"1 of 1 VMs running, .* 0 of 1 backed up$")
        for text in "vm db ended unexpectedly", "db: never":
            self.assertIn(text, first["text"])


if __name__ == "__main__":
    harness.main()
