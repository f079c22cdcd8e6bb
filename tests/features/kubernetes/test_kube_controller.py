#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""The Kubernetes controller with a real Kedge node and a stand-in for Kubernetes."""
import itertools
import time

import harness
import kube_cases
import web
from kube_controller import ATTACHMENTS, CLAIMS, FIRST, MIB, PVS, SECOND, THIRD, Case, Controller


class Logic(kube_cases.Volumes, kube_cases.Nodes, kube_cases.Services, Case):
    slow = True

    def test_invalid_settings(self):
        for name, values in (("KEDGE_PROJECT", [""]), ("KEDGE_ENDPOINTS", ["", "http://127.0.0.1"]),
                             ("KUBERNETES_ENDPOINT", [""]), ("KEDGE_WORKERS", ["worker"]),
                             ("KEDGE_DEFAULT_LOAD_BALANCER", ["maybe"]),
                             ("KEDGE_ADDRESSES", ["::1", "::/64", "10.0.0.2-10.0.0.1", "10.0.0.0/33", "10.0.0.1-"])):
            for value in values:
                self.assertEqual(self.controller.run(**{name: value}), 1)
                self.assertIn(name, self.controller.log)
        self.add_service()
        self.controller.run(KEDGE_ADDRESSES=THIRD + ",0.0.0.0/0")
        self.assertEqual(self.addresses(), [THIRD])

    def test_default_project_with_a_token_for_all_projects(self):
        self.add_node("here", self.add_vm("here", project="default"))
        self.controller.settings.update(KEDGE_PROJECT="default", KEDGE_ADDRESSES=FIRST)
        (self.controller.directory / "kedge-token").write_text(web.token(self.c, "operator"))
        self.add_claim()
        self.add_service()
        pv, volume = self.bound()
        self.add_attachment("a", pv, "w1")
        self.controller.reports("is not a VM")
        self.attach("b", pv, "here")
        self.assertEqual((self.kedge("volumes")[volume]["project"], self.addresses()), ("default", [FIRST]))

    def test_service_avoids_the_addresses_of_other_hosts(self):
        for address in FIRST, SECOND:
            harness.ip("addr", "add", address + "/32", "dev", "kedge")
            self.addCleanup(harness.ip, "addr", "del", address + "/32", "dev", "kedge")
        self.add_service()
        self.assertEqual(self.published(), THIRD)
        self.controller.settle()
        self.assertEqual(self.addresses(), [THIRD])
        self.controller.reports("another host has the address " + FIRST)
        self.kube.delete("services", "web")
        self.add_service("chosen", {"kedge.invalid/address": FIRST})
        self.controller.reports("recreate it with another one")
        self.controller.run()
        self.assertEqual((self.address_of("chosen"), self.addresses()), (None, [FIRST]))

    def test_a_standby_takes_over(self):
        def holder():
            return self.kube.get("leases", "kedge")["spec"].get("holderIdentity", "").rpartition("_")[2]

        def record(_method, path, send):
            paths.add(path.partition("?")[0])
            return send()

        def serve(machine):
            controller = Controller(self, self.kube)
            controller.set_machine(machine)
            controller.fault = record if machine == "b" else None
            return controller.serve()

        paths = set()
        for machine in "ab":
            self.add_node(machine, machine)
        first = serve("a")
        self.until(lambda: "kedge.invalid/machine" in self.kube.get("nodes", "b")["metadata"]["annotations"], "a leads")
        second = serve("b")
        self.c.holds_for(lambda: holder() == "a", 20, "the idle leader keeps its Lease")
        self.assertEqual(({path for path in paths if path.startswith("/v1/")}, second.poll()), (set(), None))
        first.kill()
        killed_at = time.monotonic()
        self.add_claim()
        self.until(self.pv_of, "the standby serves the claim")
        self.assertEqual(holder(), "b")
        self.assertGreater(time.monotonic() - killed_at, 10, "the Lease must expire first")
        second.terminate()
        self.assertEqual((second.wait(60), holder()), (0, ""))


class Interruptions(Case):
    """Being stopped before a request equals being stopped after the previous change, so each change is a case."""

    slow = True

    def is_change(self, method, path):
        return method != "GET" and not path.endswith(("/project.list", "/events")) and "/leases" not in path

    def life(self, step):
        """@step(condition) runs the controller until the condition holds."""
        self.add_claim()
        self.add_service()
        step(lambda: self.pv_of() and self.address_of())
        pv = self.pv_of()["metadata"]["name"]
        self.add_attachment("a", pv, "w1")
        self.resize("32Mi")
        step(lambda: self.is_attached("a") and self.kube.get(CLAIMS, "data")["status"].get("conditions"))
        volume, = self.kedge("volumes").values()
        self.assertEqual((volume["status"]["vm"], volume["status"]["size"], self.addresses(), len(self.kube.list(PVS))),
                         ("w1", 32 * MIB, [self.address_of()], 1))
        self.delete_everything()
        step(self.is_empty)

    def delete_everything(self):
        for plural, name in ((ATTACHMENTS, "a"), (CLAIMS, "data"), ("services", "web")):
            self.kube.delete(plural, name)

    def is_empty(self):
        return not (any(map(self.kube.list, (CLAIMS, PVS, ATTACHMENTS))) or self.kedge("volumes") or self.addresses())

    def test_killed_after_every_change(self):
        """Each pass ends with its first change that has an effect, and never learns the result."""
        changes = []

        def fault(method, path, send):
            before = self.revisions()
            response = send()
            if self.revisions() != before:
                changes.append((method, path))
                self.controller.process.kill()
            return response

        self.controller.fault = lambda m, p, send: fault(m, p, send) if self.is_change(m, p) else send()
        self.life(lambda condition: self.controller.until(condition, "the step is complete"))
        self.assertGreaterEqual(len(changes), 15, changes)

    def revisions(self):
        return self.kube.version, [(name, item["revision"], item["status"].get("vm"))
                                   for plural in ("volumes", "load-balancers")
                                   for name, item in self.kedge(plural).items()]

    def test_everything_is_deleted_while_it_is_down(self):
        class Killed(Exception):
            pass

        def fault(method, path, send):
            response = send()
            if self.is_change(method, path) and response[0] < 300 and (method, path, str(response)) not in seen:
                seen.append((method, path, str(response)))
                if len(seen) == last:
                    self.controller.process.kill()
            return response

        def step(condition):
            self.controller.until(lambda: len(seen) >= last or condition(), "the step is complete")
            if len(seen) >= last:
                raise Killed

        self.controller.settle()
        self.controller.fault = fault
        for last in itertools.count(1):
            seen = []
            try:
                self.life(step)
                break
            except Killed:
                self.delete_everything()
                self.controller.until(self.is_empty, "nothing is left after %s" % (seen[-1],))
        self.assertGreaterEqual(last, 15)

    def test_a_failed_read_changes_nothing(self):
        """Each request in turn gets a proxy's 404, or an error of its API. The Node looks as if its VM were gone."""
        def fault(method, path, send):
            requests.append((method, path))
            return response if len(requests) == failing else send()

        self.add_worker("w2")
        self.add_claim()
        self.add_service()
        pv, volume = self.bound()
        self.attach("a", pv, "w1")
        self.lose_node("w1")
        self.controller.settle()
        requests, failing, self.controller.fault = [], 0, fault
        self.controller.run()
        count, expected = len(requests) - 1, [r for r in requests if self.is_change(*r)]  # the last one resigns
        for failing, response in itertools.product(range(1, count + 1), (
                (404, b"Not Found"), (200, b'{"items": ['),
                (503, {"kind": "Status", "error": {"symbol": "no-leader", "text": "no leader"}}))):
            requests = []
            self.assertEqual(self.controller.run(), 1, requests)
            self.assertLessEqual({r for r in requests if self.is_change(*r)}, set(expected))
        self.assertEqual((self.vm_of(volume), self.addresses(), len(self.kube.list("nodes"))), ("w1", [FIRST], 2))


if __name__ == "__main__":
    harness.main()
