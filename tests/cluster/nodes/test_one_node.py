#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""A pair with a member away: orderly departures (M26, M27), and what status says without a quorum."""
import disks
import harness
import stand_ins
from witnessed import WITNESS, Witnessed, nft

DISK = "disks: [{name: root, size: 8MiB}]\n"
SHUTDOWN = ("node", "drain", "--force", "--deadline", "120s")  # as in kedge-guests.service


def alert(status, code):
    return next(each for each in status["alerts"] if each["code"] == code)


class Pair(harness.ClusterCase):
    guests = False

    @classmethod
    def setUpClass(cls):
        cls.cluster = Witnessed(cls.__name__, cls.guests)

    def setUp(self):
        super().setUp()
        for node in self.c.nodes:
            if not node.is_running:
                self.c.start(node.number)
        self.c.wait_formed()

    def lose(self, i, seen_by):
        self.c.kill_node(i)
        self.c.wait_for(lambda: self.c.kedge(seen_by, "node", "show", f"n{i}")["node"]["state"] == "down", 30,
                        f"n{i} is down")

    def writes(self, vm, i):
        last = disks.last_written(self.c, vm, i)
        self.c.wait_for(lambda: disks.last_written(self.c, vm, i) > last, 30, f"{vm} writes on n{i}")

    def create_till(self):
        c = self.c
        owner = c.create("till", extra=DISK)
        self.addCleanup(lambda: (self.setUp(), c.delete("till"), c.command(1, "volume", "rm", "till.root", "--wait")))
        c.wait_for(lambda: c.status(1)["may_fail"] == "Any one node may fail.", 60, "till can fail over")
        self.writes("till", owner)
        return owner


class Votes(Pair):
    def test_the_leader_leaves_and_all_votes_return(self):
        """With the default policy, the survivor would remain the only voter until the witness is back (M30)."""
        c = self.c
        c.apply(1, "kind: placement-policy\nname: default\nvote-handover: node-down\n")
        leaver = c.wait_for(c.leader, 30, "there is a leader")
        survivor = 3 - leaver
        self.lose(WITNESS, leaver)
        self.assertIn(f"gives up its vote so that n{survivor} can continue",
                      c.command(leaver, "node", "drain", "--dry-run", "--json").stdout)
        c.command(leaver, *SHUTDOWN)
        # The survivor commits the demotion alone, and the leaver can name the only voter only once it has stored that.
        c.put_secret(survivor, "alone", "0")
        applied = c.status(survivor, stale=True)["applied"]
        c.wait_for(lambda: c.status(leaver, stale=True)["applied"] >= applied, 30, "the leaver has every entry")
        c.kill_node(leaver)
        c.put_secret(survivor, "alone", "1")
        c.kill(survivor)
        c.start(leaver)
        c.wait_for(lambda: f"n{survivor} is the only voter" in alert(c.status(leaver), "no-quorum")["text"], 30,
                   "the returning node names the only voter")
        c.kill_node(leaver)
        c.start(survivor)
        c.put_secret(survivor, "alone", "2")
        c.start(leaver)
        c.wait_for(lambda: "is a voter again" in c.command(survivor, "events").stdout, 60,
                   "the absent witness has its vote back")
        c.kill_node(survivor)
        c.start(WITNESS)
        c.put_secret(leaver, "with-the-witness", "1")


class Guests(Pair):
    guests = True
    slow = True

    def test_new_vms_use_both_nodes(self):
        c = self.c
        sizes = {"big": "256MiB", "a": "64MiB", "b": "64MiB"}
        c.wait_for(lambda: c.status(1)["may_fail"] == "Any one node may fail." and not c.status(1)["alerts"], 60,
                   "both nodes can run VMs")
        c.apply(1, "".join(c.vm_yaml(name, memory=memory, extra=DISK) for name, memory in sizes.items()))
        c.apply(1, c.vm_yaml("later", memory="64MiB", extra=DISK))
        nodes = {name: c.wait_for(lambda vm=name: c.runs_on(vm), 60, f"{name} runs") for name in (*sizes, "later")}
        for name in nodes:
            c.delete(name)
            c.command(1, "volume", "rm", name + ".root", "--wait")
        self.assertEqual({nodes["a"], nodes["b"], nodes["later"]}, {3 - nodes["big"]})

    def test_a_guest_outlives_the_departure_and_restarts_alone(self):
        c = self.c
        leaver = self.create_till()
        survivor, boot = 3 - leaver, c.snapshot("till", leaver)[0][1]
        self.lose(WITNESS, leaver)
        c.command(leaver, *SHUTDOWN, timeout=180)
        c.kill_node(leaver)
        c.holds_for(lambda: not c.qemu("till", survivor).stopped, 6, "till is not frozen")
        self.writes("till", survivor)
        self.assertEqual(c.snapshot("till", survivor)[0][1], boot)
        c.kill_node(survivor)
        c.start(survivor)
        c.wait_for(lambda: c.runs_on("till") == survivor, 60, "till restarts without another member")
        self.assertGreater(disks.check_log(c, "till", disks.data(c, survivor, "till.root")), 0)

    def test_the_retry_of_a_move_is_not_refused_because_of_its_first_attempt(self):
        c = self.c
        owner = self.create_till()
        request = {"name": "till", "session": 1 << 40, "num": 1}
        for _ in range(2):
            self.assertIsNotNone(stand_ins.call(c.node(1), "vm.move", **request))
        c.wait_for(lambda: c.runs_on("till") == 3 - owner, 60, "till has moved")

    def without_quorum(self, i, text, *states):
        def look():
            status = self.c.status(i)
            return (not status["quorum"] and text in alert(status, "no-quorum")["text"]
                    and tuple(vm["state"] for vm in status["vms"]) == states and status)

        return self.c.wait_for(look, 30, f"n{i} says: {text}")

    def test_status_without_a_quorum(self):
        c = self.c
        c.apply(1, "kind: placement-policy\nname: default\nvote-handover: never\n")
        self.addCleanup(lambda: c.command(1, "placement-policy", "set", "default", "vote-handover=always"))
        owner = self.create_till()
        other = 3 - owner
        c.kill_node(WITNESS)
        c.partition(other)
        self.without_quorum(owner, "VMs are frozen", "frozen")
        self.without_quorum(other, "no VM runs on this node", "unknown")
        c.heal(other)
        self.setUp()
        self.lose(other, owner)
        c.wait_for(lambda: not disks.is_whole(c, owner, "till.root"), 30, "the other replica is dropped")
        c.holds_for(lambda: c.status(owner)["quorum"], 2, "the VM becomes immovable")
        c.kill_node(WITNESS)
        status = self.without_quorum(owner, "keep running", "running")
        self.assertEqual({r["node"]: r["reachable"] for r in status["volumes"][0]["replicas"]},
                         {f"n{owner}": True, f"n{other}": False})
        self.writes("till", owner)
        c.kill_node(owner)
        c.start(owner)
        self.without_quorum(owner, "no VM runs on this node", "waiting")

    def test_a_node_that_is_cut_off_from_its_peer_does_not_advise_a_recovery(self):
        c = self.c
        leader = c.wait_for(c.leader, 30, "there is a leader")
        cut_off, host = c.node(3 - leader), c.node(leader).host
        nft(cut_off, "-f", "-", text=f"table ip cut {{\n chain input {{ type filter hook input priority 0; "
                                     f"ip saddr {host} drop; }}\n}}\n")
        self.addCleanup(nft, cut_off, "delete", "table", "ip", "cut")
        status = self.without_quorum(cut_off.number, "reaches a majority of the voters")
        self.assertNotIn("recover", alert(status, "no-quorum")["remedy"])


if __name__ == "__main__":
    harness.main()
