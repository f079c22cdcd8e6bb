#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""A hub and a site get new hardware and new addresses, and nobody visits a site."""
import pathlib
import sys

import fleets
import harness
import previous_release
import test_rollouts
from stand_ins import disk, text_of
from test_convergence import described, vm
from test_rollouts import rollout

sys.path.insert(0, harness.ROOT + "/tests/features/backup")
import test_rebuild_state  # noqa: E402


def status(hub: harness.Cluster, name: str = "r") -> dict:
    return next(r for r in hub.kedge(1, "fleet", "status")["rollouts"] if r["name"] == name)


def having(hub: harness.Cluster, problem: str) -> list[str]:
    return [s["name"] for s in hub.kedge(1, "fleet", "status", "--problem", problem)["sites"]]


class Replacement(test_rebuild_state.Case):
    slow = True

    def new_cluster(self, name: str) -> harness.Cluster:
        c = self.enterContext(harness.NoGuests(1, name=name))
        c.wait_for(lambda: c.has_room() and c.status(1)["level"] == previous_release.current_level(), 60, "ready")
        return c

    def test_a_rebuilt_hub_at_a_new_address_takes_the_results_of_its_sites(self) -> None:
        hub = self.open_site(harness.NoGuests)
        a, b, new = (self.new_cluster(name) for name in ("a", "b", "new"))
        test_rollouts.enrol(hub, "a", a)
        test_rollouts.enrol(hub, "b", b)
        hub.apply(1, text_of(rollout(vm(description="1")), rollout(vm("more", description="1"), name="more")), True,
                  "--wait")
        hub.command(1, "fleet-site", "set", "a", "b", "hub-addresses=" + new.node(1).listen)
        for shop in (a, b):
            shop.wait_for(lambda shop=shop: shop.kedge(1, "fleet-link", "show", "hub")["status"]["hub_addresses"], 60,
                          "the site has the address")
        hub.wait_for(lambda: having(hub, "address") == [], 60, "the hub knows that")
        b.kill_node(1)
        hub.apply(1, text_of({"kind": "fleet-site", "name": "b", "ring": 1}))  # or its ring would wait for it
        hub.wait_for(lambda: fleets.sites(hub)["b"]["health"] == "offline", 60, "b is offline")
        hub.apply(1, text_of(rollout(vm(description="2"))), True, "--wait")
        hub.command(1, "backup", "run", "site:configuration", timeout=120)
        hub.command(1, "backup-policy", "rm", "p")
        later = rollout(vm("more", description="2"), name="more")
        hub.apply(1, text_of(later), True, "--wait")
        hub.kill_node(1)

        new.command(1, "site", "rebuild", "nas", "-f", str(self.file), "--key", str(self.key), "--restore-access",
                    "--yes", timeout=300)
        new.wait_for(lambda: "newer documents than the hub's backup" in status(new, "more")["reason"], 120,
                     "a is ahead")
        self.assertEqual((described(a, "more"), status(new)["passed"]), ("2", 1))
        self.assertEqual({r["state"] for r in fleets.sites(new)["b"]["rollouts"]}, {"unknown"})
        b.start(1)
        new.apply(1, text_of(later))
        b.wait_for(lambda: [described(b), described(b, "more")] == ["2", "2"], 120, "b catches up", poll=0.5)
        new.wait_for(lambda: [(status(new, name)["state"], status(new, name)["passed"]) for name in ("r", "more")]
                     == [("complete", 2)] * 2, 60, "both are complete")

    def test_a_site_follows_the_hub_to_a_new_node(self) -> None:
        def known() -> str:
            return shop.kedge(1, "fleet-link", "show", "hub")["status"].get("hub_addresses", "")

        hub, shop = self.enterContext(harness.NoGuests(1, name="hub", spare=1)), self.new_cluster("shop")
        test_rollouts.enrol(hub, "a", shop)
        hub.join(2, hub.token(1))
        hub.start(2)
        shop.wait_for(lambda: hub.node(2).listen in known(), 60, "the site knows the new node", poll=0.5)
        hub.wait_for(lambda: hub.command(2, "node", "remove", "n1", "--yes", timeout=120), 180, "the old one leaves")
        hub.kill_node(1)
        shop.kill_node(1)
        shop.start(1)
        hub.apply(2, text_of(rollout(vm(description="1"))))
        shop.wait_for(lambda: described(shop) == "1", 120, "the rollout arrives", poll=0.5)
        shop.wait_for(lambda: known() == hub.node(2).listen, 60, "the site forgets the old node", poll=0.5)

    def test_a_replaced_site_restores_its_data_before_it_gets_a_rollout(self) -> None:
        def replace(name: str, *options: str) -> harness.Cluster:
            c = self.new_cluster(name)
            c.command(1, "fleet", "enrol", "--role", "admin", *options, "-", text=fleets.token(hub, "a"), timeout=90)
            hub.wait_for(lambda: ("fleet-site-replaced", "a")
                         in {(a["code"], a["object"]) for a in hub.status()["alerts"]}, 60, "the hub names the site")
            c.holds_for(lambda: not c.status(1)["vms"], 3, "it gets no rollout")
            return c

        def wait_resumed() -> None:
            hub.wait_for(lambda: having(hub, "replaced") == []
                         and fleets.sites(hub)["a"]["rollouts"][0]["state"] == "passed", 90, "the site passes",
                         poll=0.5)

        hub, lost = self.new_cluster("hub"), self.open_site(harness.NoGuests)
        test_rollouts.enrol(hub, "a", lost)
        hub.apply(1, text_of(rollout(vm(networks=[], disks=[disk("root", replicas=1)]))), True, "--wait")
        uuid = lost.vm(1, "till")["uuid"]
        for name in ("till", "site:configuration"):
            lost.wait_for(lambda name=name: lost.command(1, "backup", "run", name, timeout=120), 60, "it is backed up")
        key = pathlib.Path(hub.root, "a.key")
        key.write_text(hub.command(1, "--site", "a", "backup", "key", "export", "nas").stdout, "utf-8")
        hub.wait_for(lambda: fleets.sites(hub)["a"]["report"]["backups"] != "none", 60, "the hub knows of its backups")
        lost.kill_node(1)
        rebuild = ("--site", "a", "site", "rebuild", "nas", "-f", str(self.file), "--key", str(key), "--yes")

        new = replace("new", "--delegate-identity")
        new.command(1, "fleet-link", "set", "hub", "delegate-identity=false")
        self.assertIn("delegate-identity", hub.command(1, *rebuild, check=False, timeout=300).stderr)
        new.command(1, "fleet-link", "set", "hub", "delegate-identity=true")
        self.assertIn("omit --restore-access", hub.refusal(1, *rebuild, "--restore-access", timeout=300).stderr)
        hub.command(1, *rebuild, timeout=300)
        wait_resumed()
        self.assertEqual(new.vm(1, "till")["uuid"], uuid)
        new.kill_node(1)

        blank = replace("blank")
        hub.command(1, "fleet", "resume", "a")
        wait_resumed()
        self.assertNotEqual(blank.vm(1, "till")["uuid"], uuid)


if __name__ == "__main__":
    harness.main()
