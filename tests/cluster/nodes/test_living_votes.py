#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""The votes of two nodes and a witness follow the living members (M29 to M32). The simulator has the sequences."""
from typing import Any

import harness
from witnessed import WITNESS, Witnessed

MEMBERS = ["n1", "n2", "n3"]


class Case(harness.ClusterCase):
    @classmethod
    def setUpClass(cls) -> None:
        cls.cluster = Witnessed(cls.__name__)
        cls.cluster.apply(1, "kind: placement-policy\nname: default\nvote-handover-after: 5s\n")

    def status(self, i: int, what: str, **wanted: Any) -> dict[str, Any]:
        def look() -> dict[str, Any] | None:
            status = self.c.status(i)
            return status if all(status.get(key) == value for key, value in wanted.items()) else None

        return self.c.wait_for(look, 60, what)

    def only_voter(self, i: int) -> int:
        name = self.c.wait_for(lambda: self.c.status(i)["only_voter"], 60, "one node has all votes")
        return self.c.node(name).number

    def bring_back(self, *members: int) -> None:
        for i in members:
            self.c.start(i)
        self.status(1, "all votes return", only_voter=None, survives_failure_of=MEMBERS)
        self.c.wait_formed()


class NodeAway(Case):
    def test_the_last_node_reboots_without_the_witness(self) -> None:
        c = self.c
        c.kill_node(2)
        self.status(1, "status names who may fail", only_voter="n1", survives_failure_of=["n3"],
                    may_fail="No node may fail now. The witness may, because n1 is the only voter.")
        c.kill_node(WITNESS)
        c.kill_node(1)
        c.start(1)
        c.put_secret(1, "alone", "1")
        self.assertIn("so that n1 can continue alone", c.command(1, "events").stdout)
        self.bring_back(2, WITNESS)


class WitnessAway(Case):
    slow = True

    def test_the_node_that_status_names_may_fail(self) -> None:
        c = self.c
        c.kill_node(WITNESS)
        keeper = self.only_voter(1)
        other = 3 - keeper
        sentence = f"Only node n{other} may fail now, because n{keeper} is the only voter."
        self.status(other, "status names who may fail", may_fail=sentence, survives_failure_of=[f"n{other}"])
        self.assertIn(sentence, c.command(other, "status", check=False).stdout)
        metrics = c.kedge(keeper, "metrics", json=False)
        for node, answer in (other, "yes"), (keeper, "no"):
            self.assertIn(f'kedge_node_failover{{node="n{node}",answer="{answer}"}} 1', metrics)
            self.assertIn(f'kedge_node_voter{{node="n{node}"}} {int(node == keeper)}', metrics)
        c.kill_node(other)
        c.put_secret(keeper, "alone", "1")
        self.bring_back(other, WITNESS)

    def test_a_drain_moves_the_only_vote(self) -> None:
        c = self.c
        c.kill_node(WITNESS)
        keeper = self.only_voter(1)
        c.command(keeper, "node", "drain", "--force", "--deadline", "120s")
        c.kill_node(keeper)
        c.put_secret(3 - keeper, "drained", "1")
        self.bring_back(keeper, WITNESS)

    def test_the_witness_is_replaced(self) -> None:
        self.c.kill_node(WITNESS)
        self.only_voter(1)
        self.c.replace(WITNESS)
        self.status(1, "the new witness votes", only_voter=None, failover="yes")

    def test_the_setting_gives_the_votes_back(self) -> None:
        c = self.c
        c.kill_node(WITNESS)
        keeper = self.only_voter(1)
        c.command(1, "placement-policy", "set", "default", "vote-handover=node-down")
        c.wait_for(lambda: "is a voter again" in c.command(1, "events").stdout, 60, "the absent witness votes")
        c.put_secret(keeper, "restored", "1")
        c.kill_node(keeper)
        c.start(WITNESS)
        c.put_secret(3 - keeper, "with-the-witness", "1")
        self.bring_back(keeper)
        c.wait_for(lambda: c.command(1, "placement-policy", "set", "default", "vote-handover=always"), 30, "a reset")


class OnlyVoterLost(Case):
    slow = True

    def test_a_node_with_an_old_configuration_can_recover(self) -> None:
        """n2 counts three voters, and reaches two of them."""
        c = self.c
        c.kill_node(2)
        self.only_voter(1)
        c.put_secret(1, "alone", "1")
        applied = c.status(1)["applied"]
        c.wait_for(lambda: c.status(WITNESS, stale=True)["applied"] >= applied, 30, "the witness has every entry")
        c.kill_node(1)
        c.start(2)
        (alert,) = [each for each in self.status(2, "n2 is told", only_voter="n1")["alerts"]
                    if each["code"] == "no-quorum"]
        self.assertIn("n1 is the only voter", alert["text"])
        c.wait_for(lambda: c.command(2, "recover", "--yes", timeout=120), 120, "the recovery is accepted")
        c.put_secret(2, "recovered", "1")


class NodeRemoved(Case):
    slow = True

    def test_the_last_node_does_not_depend_on_the_witness_again(self) -> None:
        c = self.c
        c.kill_node(2)
        self.only_voter(1)
        c.command(1, "node", "remove", "n2", "--yes")
        c.holds_for(lambda: c.status(1)["only_voter"] == "n1", 6, "the witness gets no vote")
        c.kill_node(WITNESS)
        c.put_secret(1, "alone", "1")


if __name__ == "__main__":
    harness.main()
