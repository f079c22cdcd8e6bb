#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Site shutdown: guests stop in order, the nodes power off, and everything starts again with the power."""
import json
import os
import pathlib
import re
import threading

import disks
import harness
import hosts
import previous_release
import ups
from monitoring import exported
from witnessed import WITNESS, Witnessed

ALL = (1, 2, 3)
POWERED_OFF = [(i, "poweroff") for i in ALL]
# It finds nothing to boot, so it ignores the ACPI shutdown and needs little CPU.
DEAF = "kind: vm\nname: deaf\nmemory: 64MiB\ndisks: [{name: root, size: 16MiB, replicas: 2, nodes: [n1, n2]}]\n"
SHARED = "kind: volume\nname: shared\nsize: 16MiB\nreplicas: 3\n"


class Site(harness.ClusterCase):
    """Has no cases of its own."""

    kind = hosts.Hosts

    @classmethod
    def setUpClass(cls):
        cls.cluster = c = cls.kind(3, name=cls.__name__)
        c.wait_for(c.has_room, 60, "the nodes can take disks")

    def setUp(self):
        super().setUp()
        self.c.power_on(*sorted(self.c.off))
        self.c.wait_formed()
        self.c.requests.clear()
        self.c.before = lambda *_: None

    def wait_state(self, state, i=None, *args):
        return self.c.wait_for(lambda: self.c.power(i, *args)["state"] == state, 90, "the shutdown is " + state)

    def wait_off(self):
        self.c.wait_for(lambda: self.c.off == set(ALL), 90, "all nodes are off")
        self.assertEqual(sorted(self.c.requests), POWERED_OFF)

    def wait_whole(self, volume):
        self.c.wait_for(lambda: disks.is_whole(self.c, None, volume), 60, volume + " is in sync")


class Guests(Site):
    slow = True

    def goodbyes(self, vm, i):
        with open("%s/console/%s.log" % (self.c.node(i).dir, vm), encoding="utf-8", errors="replace") as f:
            return len(re.findall(r"^kedge-guest boot=[0-9a-f]+ powering off", f.read(), re.MULTILINE))

    def test_in_order_and_back(self):
        c = self.c
        c.apply(1, c.vm_yaml("spare", run=False))
        c.create("db", extra="ha: {priority: 200}\ndisks: [{name: root, size: 16MiB, replicas: 3}]\n")
        c.create("web")
        self.wait_whole("db.root")
        places = {vm: c.wait_for(lambda vm=vm: c.runs_on(vm), 60, vm + " runs") for vm in ("db", "web")}
        c.wait_for(lambda: disks.last_written(c, "db", places["db"]), 60, "db writes")
        refused = c.command(1, "site", "shutdown", check=False)
        self.assertEqual((refused.returncode, c.power()), (2, None), refused.stderr)

        first = c.events()[-1]["id"]
        left, has_returned = [], threading.Event()
        self.addCleanup(has_returned.set)

        def before_power_off(*_):
            left.extend(c.qemus("db") + c.qemus("web"))
            has_returned.wait()  # a starved command would miss the last state

        c.before = before_power_off
        follower = c.wait_for(c.leader, 30, "there is a leader") % 3 + 1
        done = c.command(follower, "site", "shutdown", "--yes", "--json", timeout=300)
        self.assertEqual(json.loads(done.stdout)["power"]["state"], "powering-off")
        has_returned.set()
        self.wait_off()
        self.assertEqual(left, [])
        self.assertEqual([self.goodbyes(vm, i) for vm, i in places.items()], [1, 1])
        for i in ALL:
            self.assertTrue(os.path.exists(c.node(i).dir + "/volumes.closed"), "n%d closed its replicas" % i)
        written = disks.last_written(c, "db", places["db"])

        c.power_on(*ALL)
        there = c.wait_for(lambda: c.runs_on("db"), 90, "db runs again")
        c.wait_for(lambda: c.runs_on("web"), 60, "web runs again")
        c.wait_for(lambda: any(t.what == "found" and t.n >= written for t in disks.told(c, "db", there)), 60,
                   "db finds its last write")
        self.wait_whole("db.root")
        self.assertEqual((c.power()["state"], sorted(c.requests)), ("done", POWERED_OFF))
        self.assertEqual(c.vm(None, "spare")["state"], "stopped")
        events = ["%s: %s" % (e["object"], e["text"]) for e in c.events() if e["id"] > first]
        steps = [e for e in events if re.search("site shutdown(:| ended|$)|placed on", e)]
        self.assertEqual(steps[:6], [": site shutdown: stopping the VMs of priority 100 (1)",
                                     "web: stopped: site shutdown",
                                     ": site shutdown: stopping the VMs of priority 200 (1)",
                                     "db: stopped: site shutdown", ": site shutdown: all VMs have stopped",
                                     ": site shutdown: powering off the nodes"])
        self.assertIn("the nodes have restarted", steps[6])


class OwnPrograms(hosts.Hosts):
    def configure(self, i):
        super().configure(i)
        self.node(i).bin = "%s/bin-%d" % (self.root, i)
        os.mkdir(self.node(i).bin)
        previous_release.install(self.node(i), harness.BUILD)


class Interruptions(Site):
    slow = True
    kind = OwnPrograms

    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.cluster.apply(1, DEAF + "---\n" + SHARED)

    def setUp(self):
        super().setUp()
        self.wait_running()
        self.wait_whole("deaf.root")
        self.wait_whole("shared")

    def wait_running(self, after=0):
        def running():
            vm = self.c.vm(None, "deaf")
            return vm["state"] == "running" and vm["generation"] > after and vm["generation"]

        return self.c.wait_for(running, 90, "the VM runs")

    def wait_drains_ended(self):
        """The record of a drain outlasts it by 5 s. Until then, a new leader takes the node's crash for a shutdown."""
        def have_ended():
            texts = [e["text"] for e in self.c.events() if e["kind"] == "alert"]
            return sum("is drained and accepts no VMs" in text for text in texts) == texts.count("drain ended")

        self.c.wait_for(have_ended, 60, "no drain is on record")

    def test_deadline_and_resume(self):
        c = self.c
        self.wait_drains_ended()
        generation = self.wait_running()
        c.command(2, "site", "shutdown", "--yes", "--keep-on", "--no-wait")
        done = c.command(1, "site", "shutdown", "--yes", "--keep-on", "--deadline", "1s", timeout=120)
        self.assertIn("the nodes stay on", done.stdout)
        self.assertEqual(c.qemus("deaf"), [])
        self.assertTrue(any("forcing off what is left" in e["text"] for e in c.events()))
        c.wait_for(lambda: "site-shutdown" in c.alerts(), 30, "the status shows the shutdown")
        self.assertNotIn("vm-not-running", c.alerts())
        c.wait_for(lambda: exported(c, 2)["kedge_site_shutdown"] == 1, 30, "so do the metrics")
        self.assertEqual(c.command(1, "node", "reboot", "n2", "--yes", check=False).returncode, 5)

        # The node that loses power first may be the only one that returns, so its replicas must stay in sync.
        before = disks.volume(c, None, "shared")
        primary = c.node(before["primary"]).number
        for victim in (primary, primary % 3 + 1):
            c.cut(victim)
            c.wait_for(lambda: "node-down" in c.alerts(), 60, "the node is missed")
            c.power_on(victim)
            c.wait_formed()
            self.assertEqual(disks.volume(c, None, "shared")["epoch"], before["epoch"])
        self.assertEqual((c.power()["state"], c.vm(None, "deaf")["want"], c.qemus("deaf")), ("stopped", "running", []))

        self.assertIn("the VMs start again", c.command(2, "site", "resume").stdout)
        self.wait_running(after=generation)
        self.assertEqual(c.requests, [])
        self.assertIn("not shut down", c.command(2, "site", "resume").stdout)

    def test_power_cut_half_way_and_a_dead_node(self):
        c = self.c
        generation = self.wait_running()
        qemu, first = c.qemus("deaf")[0], c.events()[-1]["id"]
        c.command(1, "site", "shutdown", "--yes", "--no-wait")
        c.wait_for(lambda: any(e["id"] > first and "stopping the VMs" in e["text"] for e in
                               c.kedge(3, "events", "--stale", "--limit", "1000")["events"]), 60, "n3 knows of it")
        self.assertEqual([q.pid for q in c.qemus("deaf")], [qemu.pid])
        c.cut(1, 2)
        c.wait_for(lambda: 3 in c.off, 90, "n3 powers off without a quorum")
        c.power_on(1, 2)
        self.wait_running(after=generation)
        self.assertEqual((c.power()["state"], c.requests), ("done", [(3, "poweroff")]))
        c.power_on(3)
        self.wait_whole("shared")
        self.assertEqual(c.requests, [(3, "poweroff")])

    def test_the_vms_own_node_stays_off(self):
        c = self.c
        generation = self.wait_running()
        dead = c.node(c.vm(None, "deaf")["node"]).number
        c.command(1, "site", "shutdown", "--yes", "--no-wait", "--deadline", "2s")
        self.wait_off()
        c.power_on(*(i for i in ALL if i != dead))
        c.wait_for(lambda: c.qemus("deaf"), 180, "the VM starts on its other replica")
        self.wait_running(after=generation)
        c.power_on(dead)
        self.wait_whole("deaf.root")

    def test_a_reboot_spares_a_vm_whose_migration_fails(self):
        c = self.c
        qemu = c.wait_for(lambda: c.qemus("deaf")[0], 30, "the VM has its process")
        owner = c.node(qemu.node)
        os.rename(owner.bin + "/kedge-migrate", owner.bin + "/aside")
        self.addCleanup(os.rename, owner.bin + "/aside", owner.bin + "/kedge-migrate")
        c.wait_for(lambda: c.command(3, "node", "reboot", owner.name, "--yes", "--no-wait"), 60, "the reboot begins")
        c.wait_for(lambda: "vm deaf cannot be migrated live" in "".join(harness.tail(owner.log, 50)), 60, "it fails")
        c.wait_for(lambda: "vm deaf has not migrated: " in c.power()["text"], 30, "the status has the reason")
        c.holds_for(lambda: c.vm(None, "deaf")["state"] != "stopping", 2, "the guest is not shut down")
        self.assertEqual((c.qemu("deaf", owner.number).pid, c.requests), (qemu.pid, []))

        # The host's own shutdown must still be able to end it.
        c.wait_for(lambda: c.command(owner.number, "node", "drain", "--force", "--timeout", "1s", check=False)
                   and c.vm(None, "deaf")["state"] == "stopping", 20, "an explicit drain shuts it down")
        c.command(3, "node", "reboot", "--cancel")
        c.command(3, "vm", "restart", "deaf", "--hard")
        c.wait_for(lambda: c.vm(None, "deaf")["node"] not in (None, owner.name), 60, "the drain outlasts the reboot")
        c.command(owner.number, "node", "undrain")

    def test_a_reboot_migrates_or_names_the_vm(self):
        c = self.c
        vm = c.vm(None, "deaf")
        owner, other = vm["node"], "n2" if vm["node"] == "n1" else "n1"
        c.command(3, "node", "drain", other)
        try:
            c.wait_for(lambda: c.kedge(3, "node", "show", owner)["drain_blockers"], 30, "the leader knows of the drain")
            c.wait_for(lambda: "vm deaf would be down while %s reboots" % owner
                       in c.command(3, "node", "reboot", owner, "--yes", check=False).stderr, 30, "it is named")
        finally:
            c.command(3, "node", "undrain", other)
        self.assertEqual(c.requests, [])
        c.wait_for(lambda: c.command(3, "node", "reboot", owner, "--yes", timeout=600), 60, "its node reboots")
        moved = c.vm(None, "deaf")
        self.assertEqual((moved["node"], moved["migration"]["state"]), (other, "done"))
        self.assertEqual(moved["migration"]["id"], moved["generation"])
        self.assertEqual(c.requests, [(c.node(owner).number, "reboot")])


class Battery(Site):
    """The commands are those of docs/guides/power.md. An export stands in for the VMs."""

    kind = hosts.HostsWithoutGuests

    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.cluster.apply(1, SHARED)
        cls.cluster.command(1, "volume", "export", "shared", "--node", "n2")

    def is_served(self):
        return disks.volume(self.c, None, "shared")["export_placed"]

    def run_down(self, command):
        with open(harness.ROOT + "/docs/guides/power.md", encoding="utf-8") as f:
            guide = f.read()
        for line in re.findall(r"kedge site [a-z0-9 -]*[a-z0-9]", command):
            self.assertIn(line, guide)
        self.c.wait_for(self.is_served, 60, "the volume is exported")
        self.wait_whole("shared")
        supply = ups.Ups(self.c, command)
        self.addCleanup(supply.close)
        supply.start()
        supply.set("OB")
        self.assertFalse((self.c.power() or {}).get("active"))
        supply.set("OB LB")
        return supply

    def test_low_battery_powers_off_although_the_mains_return(self):
        c = self.c
        result = pathlib.Path(c.root, "exit-code")
        c.before = lambda *_: c.wait_for(result.read_text, 60, "the command has seen the last state")
        supply = self.run_down("kedge site shutdown --yes --power-failure --deadline 2m; echo $? >%s" % result)
        c.wait_for(lambda: "FSD" in supply.status(), 60, "upsmon has begun the shutdown")
        supply.set("OL")
        self.wait_off()
        self.assertTrue(os.path.exists(supply.flag), "NUT will cycle the outlets")
        self.assertEqual(result.read_text(), "0\n")
        c.power_on(*ALL)
        self.wait_state("done")
        c.wait_for(self.is_served, 60, "the volume is exported again")

    def test_nodes_stay_on_until_the_mains_return(self):
        c = self.c
        supply = self.run_down("kedge site shutdown --yes --power-failure --keep-on --deadline 2m; "
                               "until upsc $UPS ups.status | grep -qw OL; do sleep 1; done; "
                               "until kedge site resume; do sleep 1; done")
        self.wait_state("stopped")
        self.assertFalse(self.is_served())
        supply.set("OL")
        self.wait_state("cancelled")
        c.wait_for(self.is_served, 60, "the volume is exported again")
        self.assertEqual(c.requests, [])


class WitnessedHosts(hosts.Hosts, Witnessed):
    pass


class WithAWitness(harness.ClusterCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = WitnessedHosts(cls.__name__)

    def test_it_stays_on_and_one_node_is_enough(self):
        c = self.c
        witness = c.agent(WITNESS)
        self.assertIn("n3 is a witness", c.command(1, "node", "reboot", "n3", "--yes", check=False).stderr)
        c.wait_for(lambda: c.command(1, "node", "reboot", "--all", "--yes", "--no-wait"), 60, "the reboot begins")
        c.wait_for(lambda: c.power()["state"] == "done", 120, "both nodes have rebooted")
        self.assertEqual(sorted(c.requests), [(1, "reboot"), (2, "reboot")])
        c.requests.clear()

        c.wait_formed()
        c.command(1, "site", "shutdown", "--yes", "--no-wait")
        c.wait_for(lambda: c.off == {1, 2}, 90, "both nodes are off")
        c.power_on(2)
        c.wait_for(lambda: c.power(2)["state"] == "done", 90, "the shutdown is over")
        self.assertEqual((sorted(c.requests), c.agent(WITNESS)), (POWERED_OFF[:2], witness))


class WithoutThePackage(harness.ClusterCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = harness.NoGuests(1, name=cls.__name__)

    def test_the_host_is_left_alone(self):
        c = self.c

        def refusal():
            return c.command(1, "node", "reboot", "n1", "--yes", "--force", check=False).stderr

        c.wait_for(lambda: "n1 cannot reboot itself" in refusal(), 30, "the reboot is refused")
        self.assertEqual(c.command(1, "site", "shutdown", "--yes", "--deadline", "8d", check=False).returncode, 2)
        self.assertIn("power it off by hand", c.command(1, "site", "shutdown", "--yes").stderr)
        c.kill(1)
        c.start(1)
        c.wait_formed()
        c.holds_for(lambda: c.status(1)["power"]["state"] == "powering-off", 1, "a restart of kedged is no new boot")
        self.assertIn("power on the nodes that are off", c.command(1, "site", "resume").stdout)
        self.assertFalse(c.status(1)["power"]["active"])


if __name__ == "__main__":
    harness.main()
