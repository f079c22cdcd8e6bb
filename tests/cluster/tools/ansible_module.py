#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""The Ansible collection with a real cluster: the module for resources, and the inventory of VMs."""
import json
import os
import re
import subprocess

import fleets
import harness
import kind_samples
import stand_ins
import test_partial_documents

COLLECTION = harness.ROOT + "/deploy/ansible"
MODULE = COLLECTION + "/plugins/modules/resource.py"
VOLUME = {"kind": "volume", "name": "scratch", "size": "4MiB", "replicas": 1}
PLAYBOOK = """
- hosts: localhost
  gather_facts: false
  tasks:
    - kedge.kedge.resource:
        definition: "{{ item }}"
        context: "{{ context }}"
      loop:
        - {kind: volume, name: played, size: 4MiB, replicas: 1, labels: {shop: 12, zone: }}
        - "{{ lookup('ansible.builtin.file', 'more.yaml') }}"
"""


class Case(harness.ClusterCase):
    folder: str

    @classmethod
    def install(cls):
        """From the archive of a release."""
        cls.folder = cls.cluster.root + "/ansible"
        archive = subprocess.check_output(
            [COLLECTION + "/build.sh", "--release", cls.folder, "--version", "9.9.9-dev.1.gabc"], text=True).strip()
        assert archive == cls.folder + "/kedge-kedge-9.9.9-dev.1.gabc.tar.gz", archive
        subprocess.run(["ansible-galaxy", "collection", "install", "-p", cls.folder, archive], input="", check=True,
                       capture_output=True, env={**os.environ, "HOME": cls.folder, "LC_ALL": "C.UTF-8"})

    def run_there(self, *argv, text="", node=None):
        """With no cluster but the one of @node, or that of a context file."""
        env = {**os.environ, "PATH": harness.BUILD + ":/usr/sbin:/usr/bin:/sbin:/bin", "HOME": self.folder,
               "ANSIBLE_COLLECTIONS_PATH": self.folder, "ANSIBLE_NOCOLOR": "1", "KEDGE_DIR": self.folder + "/none"}
        if node:
            env["KEDGE_DIR"] = self.c.node(node).dir
        return subprocess.run(argv, input=text, env=env, cwd="/", capture_output=True, text=True, timeout=60,
                              check=False)

    def resource(self, definition=None, check=False, node=2, **params):
        """What the module answers, run as Ansible does on the machine itself."""
        params = {**params, "_ansible_check_mode": check, "_ansible_diff": True}
        if definition is not None:
            params["definition"] = definition
        done = self.run_there("/usr/bin/python3", MODULE, text=json.dumps({"ANSIBLE_MODULE_ARGS": params}), node=node)
        self.assertTrue(done.stdout, done.stderr)
        return json.loads(done.stdout)


class Ansible(Case):
    slow = True

    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.install()
        c = cls.cluster
        c.kedge(1, "cert", "issue", "laptop", "--role", "operator", "--output", cls.folder + "/laptop.kedge",
                json=False)
        c.wait_for(c.has_room, 30, "the nodes can take disks")

    def test_a_resource_comes_changes_and_goes(self):
        self.assertTrue(self.resource(VOLUME, check=True)["changed"])
        self.assertIsNone(self.c.kedge(1, "volume", "show", "scratch", check=False), "check mode changes nothing")
        self.assertTrue(self.resource(VOLUME)["changed"])
        self.assertFalse(self.resource(VOLUME)["changed"])
        self.assertFalse(self.resource(VOLUME, check=True)["changed"])
        larger = {**VOLUME, "size": "8MiB", "labels": {"shop": 12, "zone": None}}
        for check in (True, False):
            answer = self.resource(larger, check=check)
            self.assertTrue(answer["changed"])
            self.assertEqual(answer["diff"][0]["before"], "size: 4MiB\n")
            self.assertEqual(answer["diff"][0]["after"].splitlines()[:2], ["size: 8MiB", "labels.shop: 12"])
        self.assertEqual(self.c.kedge(1, "volume", "show", "scratch")["volume"]["labels"], {"shop": "12", "zone": ""})
        gone = {"kind": "volume", "name": "scratch"}
        self.assertTrue(self.resource(gone, state="absent", check=True)["changed"])
        answer = self.resource(gone, state="absent")
        self.assertTrue(answer["changed"])
        self.assertIn("size: 8MiB", answer["diff"][0]["before"])
        self.assertFalse(self.resource(gone, state="absent")["changed"])

    def test_every_kind(self):
        self.assertTrue(self.resource(kind_samples.HOLDERS, wait=False)["changed"])
        for document in kind_samples.documents(self.c, "sample"):
            with self.subTest(document["kind"]):
                updated = {**document, "description": "updated"}
                answers = [self.resource(document, check=True),
                           *(self.resource(d, wait=False) for d in (document, document, updated)),
                           self.resource(updated, state="absent"), self.resource(updated, state="absent")]
                self.assertEqual([a.get("msg") or a["changes"][0]["action"] for a in answers],
                                 ["create", "create", "none", "update", "delete", "none"])

    def test_ansible_spellings_effects_and_a_denied_file(self):
        policy = {"kind": "policy", "name": "big", "applies-to": "volume", "effect": "deny", "selector": {"a": "b"},
                  "conditions": [{"field": "spec.size", "at-least": "1GiB"}],
                  "exemptions": [{"name": "x", "expires": "2099-01-01T00:00:00+00:00", "reason": "r"}]}
        prices = {"kind": "price-list", "name": "default", "currency": "EUR", "vcpu-hour": 0.00005}
        text = json.dumps({**VOLUME, "name": "denied", "labels": {"a": "b"}})
        self.assertTrue(self.resource(text)["changed"])
        self.assertTrue(self.resource([policy, prices])["changed"])
        self.addCleanup(self.resource, [policy, prices], state="absent")
        self.assertEqual([e["effect"] for e in self.resource(text, state="absent")["effects"]], ["erase"])
        self.assertFalse(self.resource(text, state="absent")["changed"])

    def test_secrets_stay_out_of_the_result(self):
        secret = {"kind": "secret", "name": "pin", "value": "marker-1"}
        for definition, outcome in ((secret, "changed"), ("kind: secret\nname: pin\nvalue: marker-2\n", "changed"),
                                    ("{kind: secret, name: pin, value: marker-3, typo: 1}", "failed")):
            answer = self.resource(definition)
            self.assertTrue(answer[outcome])
            self.assertNotIn("marker", json.dumps(answer))
        for answer in self.resource(secret, state="typo"), self.resource([secret, "no document"]):
            self.assertTrue(answer["failed"])
            self.assertNotIn("marker", json.dumps(answer))

    def test_a_vm_runs_when_it_is_there(self):
        path = self.folder + "/vm.yaml"
        with open(path, "w", encoding="utf-8") as f:
            f.write(self.c.vm_yaml("till", extra="labels: {shop: 12, at-the: door}\n"))
        self.assertTrue(self.resource(src=path)["changed"])
        self.assertEqual(self.c.vm(1, "till")["state"], "running")
        self.assertFalse(self.resource(src=path)["changed"])
        self.check_inventory()
        self.c.wait_for(lambda: self.c.runs_on("till"), 60, "the guest hears its power button")
        self.assertTrue(self.resource(src=path, state="absent")["changed"])
        self.assertIsNone(self.c.vm(1, "till"))
        self.assertFalse(self.resource(src=path, state="absent")["changed"])

    def check_inventory(self):
        """One VM that runs, one that does not."""
        key = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIAABAgMEBQYHCAkKCwwNDg8QERITFBUWFxgZGhscHR4f"
        self.resource({"kind": "vm", "name": "off", "memory": "64MiB", "run": False, "login": {"ssh-keys": [key]},
                       "description": "{{ 1 + 1 }}"})
        node = self.c.vm(1, "till")["node"]
        found = self.inventory("")
        self.assertEqual(found["_meta"]["hostvars"]["off"]["kedge_description"], "{{ 1 + 1 }}")
        self.assertEqual(set(found["_meta"]["hostvars"]), {"till", "off"})
        self.assertEqual(found["_meta"]["hostvars"]["off"]["ansible_user"], "admin")
        self.assertEqual(found["_meta"]["hostvars"]["till"]["kedge_labels"], {"shop": "12", "at-the": "door"})
        groups = {name: found[name]["hosts"] for name in found if "hosts" in found[name]}
        self.assertEqual(groups, {"vms": ["off", "till"], "state_running": ["till"], "state_stopped": ["off"],
                                  "node_" + node: ["till"], "label_shop_12": ["till"], "label_at_the_door": ["till"]})
        found = self.inventory("labels: [shop]\nkeyed_groups: [{prefix: s, key: kedge_labels.shop}]\n"
                               "compose: {where: '\"shop \" ~ kedge_labels.shop'}\n")
        self.assertEqual(found["s_12"]["hosts"], ["till"])
        self.assertEqual(found["_meta"]["hostvars"]["till"]["where"], "shop 12")
        self.assertNotIn("off", found["_meta"]["hostvars"])

    def inventory(self, more):
        with open(self.folder + "/shop.kedge.yml", "w", encoding="utf-8") as f:
            f.write("plugin: kedge.kedge.vms\ncontext: laptop.kedge\n" + more)
        done = self.run_there("ansible-inventory", "-i", self.folder + "/shop.kedge.yml", "--list")
        self.assertEqual((done.returncode, done.stderr), (0, ""))
        self.assertNotIn('"kedge_description": "{{', done.stdout, "what people wrote is no template")
        return json.loads(done.stdout, object_hook=lambda found: found.get("__ansible_unsafe", found))

    def test_mistakes_are_told_as_kedge_tells_them(self):
        text = "kind: volume\nname: x\nsize: much\n"
        place = "<stdin>:3:7: size must be a size such as"
        answer = self.resource(text)
        self.assertTrue(answer["failed"])
        self.assertIn(place, answer["msg"])
        answer = self.resource({"kind": "volume", "name": "x", "size": "much"}, check=True)
        self.assertIn('("size": "much")', answer["msg"])
        self.assertIn("kind and name", self.resource({"kind": "volume"}, state="absent")["msg"])
        self.assertIn("a list of documents", self.resource(["x"])["msg"])
        self.assertTrue(self.resource(VOLUME, node=None)["failed"], "there is no cluster")

    def test_a_playbook_from_another_machine(self):
        for name, text in (("play.yml", PLAYBOOK), ("more.yaml", "kind: volume\nname: more\nsize: 4MiB\nreplicas: 1\n")):
            with open(self.folder + "/" + name, "w", encoding="utf-8") as f:
                f.write(text)
        for changed in (1, 0):
            done = self.run_there("ansible-playbook", "-i", "localhost,", "-c", "local", self.folder + "/play.yml",
                                  "-e", "context=%s/laptop.kedge" % self.folder)
            self.assertRegex(done.stdout, "ok=1 +changed=%d " % changed, done.stderr)
        names = {v["name"] for v in self.c.kedge(1, "volume", "ls")["volumes"]}
        self.assertLessEqual({"played", "more"}, names)

    def test_it_has_the_version_of_kedge(self):
        with open(COLLECTION + "/galaxy.yml", encoding="utf-8") as f:
            version = re.search(r"^version: (.*)$", f.read(), re.MULTILINE)[1]
        self.assertEqual(self.c.command(1, "--version").stdout.strip(), "kedge " + version)


class Everyday(Case):
    """A hub, which has VMs too, and its site `shop`."""

    slow = True

    @classmethod
    def setUpClass(cls):
        hub = cls.cluster = stand_ins.Cluster(1, name="hub")
        cls.site = stand_ins.Cluster(1, name="shop")
        cls.addClassCleanup(cls.site.close)
        cls.folder = hub.root + "/ansible"
        os.makedirs(cls.folder + "/ansible_collections/kedge")
        os.symlink(COLLECTION, cls.folder + "/ansible_collections/kedge/kedge")
        cls.site.command(1, "fleet", "enrol", "--role", "admin", "-", text=fleets.token(hub, "shop"), timeout=90)
        fleets.token(hub, "shop-to-come")
        for name, cluster in (("hub", hub), ("again", hub), ("shop", cls.site)):
            cluster.command(1, "cert", "issue", name, "--role", "viewer", "--output", "%s/%s.kedge" % (cls.folder,
                                                                                                       name))
        hub.wait_for(lambda: hub.kedge(1, "status", "--site", "shop"), 60, "the site is online")

    def task(self, definition, **params):
        result = self.resource(definition, node=1, **params)
        self.assertFalse(result.get("failed"), result)
        return result

    def generation(self, name):
        return self.c.vm(1, name)["generation"]

    def test_power_states(self):
        vm = {"kind": "vm", "name": "p"}
        self.task(stand_ins.vm("p", labels={"a": "b"}), state="stopped")
        self.assertEqual(self.c.vm(1, "p")["state"], "stopped")
        definition = self.c.command(1, "get", "vm", "p").stdout
        for state, before, after in (("started", "stopped", "running"), ("stopped", "running", "stopped")):
            self.assertTrue(self.task(vm, state=state, check=True)["changed"])
            self.assertEqual(self.c.vm(1, "p")["want"], before)
            self.assertTrue(self.task(vm, state=state)["changed"])
            self.assertEqual(self.c.vm(1, "p")["state"], after)
            result = self.task(vm, state=state)
            self.assertEqual((result["changed"], result.get("warnings")), (False, None))
        self.assertEqual(self.c.command(1, "get", "vm", "p").stdout, definition)
        self.assertNotIn("restarted", self.task({**vm, "vcpus": 2}, state="restarted")["changes"][0], "it only starts")
        self.assertEqual(self.c.vm(1, "p")["labels"], {"a": "b"})
        generation = self.generation("p")
        self.assertTrue(self.task(vm, state="restarted", check=True)["changed"])
        self.assertEqual(self.generation("p"), generation)
        self.assertTrue(self.task(vm, state="restarted")["changed"])
        self.assertGreater(self.generation("p"), generation)
        for definition, error in (({**vm, "name": "x"}, "not found"), (json.dumps(vm), "from_yaml_all"),
                                  (VOLUME, "kind: vm")):
            self.assertIn(error, self.resource(definition, node=1, state="started")["msg"])

    def test_what_is_not_in_effect(self):
        self.task(stand_ins.vm("r", disks=[stand_ins.disk("root"), stand_ins.disk("data")]))
        generation, larger = self.generation("r"), {"kind": "vm", "name": "r", "memory": "48MiB"}
        for changed, check in ((True, True), (True, False), (False, False), (False, True)):
            result = self.task(larger, merge=True, check=check)
            self.assertEqual((result["changed"], result["changes"][0]["restart"]), (changed, True))
            self.assertRegex("".join(result["warnings"]), "^vm r .* a restart")
        self.assertTrue(self.task({"kind": "vm", "name": "r"}, state="started")["changes"][0]["restart"])
        self.assertTrue(self.task(larger, merge=True, allow_restart=True, check=True)["changed"])
        self.assertEqual(self.generation("r"), generation)
        for changed in (True, False):
            result = self.task(larger, merge=True, allow_restart=True)
            self.assertEqual((result["changed"], result["changes"][0]["health"]["state"], result.get("warnings")),
                             (changed, "ready", None))
        self.assertGreater(self.generation("r"), generation)
        self.assertIn("r.data is detached", "".join(self.task(stand_ins.vm("r"), check=True)["warnings"]))
        self.c.command(1, "vm", "isolate", "r")
        self.assertIn("isolated", "".join(self.task(larger, merge=True)["warnings"]))

    def test_inline_user_data(self):
        text = test_partial_documents.user_data("u")
        vm = stand_ins.vm("u", run=False, **{"cloud-init": {"user-data": text}})
        results = [self.task(vm), self.task(vm), self.resource({**vm, "cloud-init": {"user-data": [text]}}, node=1),
                   self.resource({**vm, "cloud-init": {"userdata": text}}, node=1)]
        self.assertEqual([r.get("changed", "failed") for r in results], [True, False, "failed", "failed"])
        self.assertEqual(test_partial_documents.seed_of(self.c, "u")[0], text)
        self.assertNotIn(test_partial_documents.PASSWORD, json.dumps(results))

    def test_check_mode_before_the_earlier_tasks_have_run(self):
        missing = self.folder + "/missing"
        for params in ({"definition": stand_ins.vm("c", networks=["back"])}, {"src": missing},
                       {"definition": stand_ins.vm("c", disks=[stand_ins.disk("root", image="debian")])},
                       {"definition": stand_ins.vm("c", project="tills")},
                       {"definition": stand_ins.vm("c", **{"cloud-init": {"user-data": missing}})},
                       {"definition": {"kind": "vm", "name": "c"}, "state": "started"},
                       {"definition": VOLUME, "context": missing}):
            with self.subTest(params):
                result = self.resource(node=1, check=True, **params)
                self.assertTrue(result.get("changed"), result)
                self.assertIn("was not checked", result["warnings"][0])
                self.assertTrue(self.resource(node=1, **params)["failed"])
        self.assertTrue(self.resource(stand_ins.vm("c", memory="much"), node=1, check=True)["failed"])
        self.assertTrue(self.resource(VOLUME, node=None, check=True)["failed"], "kedged does not respond")

    def hosts(self, *files):
        """The inventory of these files, and Ansible's warnings as one line."""
        argv = []
        for i, options in enumerate(files):
            argv += ["-i", "%s/%d.kedge.yml" % (self.folder, i)]
            with open(argv[-1], "w", encoding="utf-8") as f:
                f.write("plugin: kedge.kedge.vms\nlabels: [shop]\n" + options)
        done = self.run_there("ansible-inventory", *argv, "--list")
        found = json.loads(done.stdout)
        groups = {name: sorted(group["hosts"]) for name, group in found.items() if "hosts" in group}
        return groups, " ".join(done.stderr.split())

    def test_sites_stay_apart(self):
        self.task(stand_ins.vm("till", labels={"shop": "0"}))
        self.task([stand_ins.vm(name, labels={"shop": "1"}) for name in ("door", "till")], site="shop")
        result = self.task({"kind": "vm", "name": "door", "memory": "48MiB"}, merge=True, site="shop")
        self.assertEqual(result["changes"][0]["health"]["needs"], "restart")
        self.task({"kind": "vm", "name": "door"}, state="stopped", site="shop")
        self.assertEqual((self.site.vm(1, "door")["state"], self.c.vm(1, "door")), ("stopped", None))

        groups, warnings = self.hosts("context: hub.kedge", "context: again.kedge", "context: shop.kedge")
        self.assertEqual((groups["vms"], groups.get("label_shop_1")), (["till"], None))
        self.assertIn("two different VMs would be the host 'till'", warnings)
        self.assertNotIn("1.kedge.yml", warnings, "it lists the same VM as the first file")
        groups, warnings = self.hosts(
            "context: hub.kedge",
            "context: shop.kedge\nhostnames: [kedge_labels.none, kedge_name ~ '-' ~ kedge_labels.shop]",
            "context: hub.kedge\nsites: ['shop*', typo]")
        self.assertEqual(groups["label_shop_0"], ["till"])
        self.assertEqual(groups["label_shop_1"], ["door-1", "door.shop", "till-1", "till.shop"])
        self.assertEqual((groups["site_shop"], groups["node_shop_n1"]), (["door.shop", "till.shop"], ["till.shop"]))
        self.assertIn("site shop-to-come are missing from the inventory: unenrolled", warnings)
        self.assertIn("no site of the hub matches 'typo'", warnings)

    def test_a_rollout_with_inline_user_data(self):
        text = "#cloud-config\nhostname: ${site.name}\n"
        vm = stand_ins.vm("rolled", run=False, **{"cloud-init": {"user-data": text}})
        self.task({"kind": "fleet-rollout", "name": "r", "documents": json.dumps(vm)}, wait=False)
        self.assertEqual(test_partial_documents.seed_of(self.site, "rolled")[0], "#cloud-config\nhostname: shop\n")


if __name__ == "__main__":
    harness.main()
