#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""The Terraform provider with real OpenTofu. Results are checked through the REST API, not through the provider."""
import hashlib
import json
import os
import pathlib
import re
import subprocess

import encrypted
import fleets
import harness
import key_servers
import kind_samples
import tofu
import web

SSH_KEY = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIAABAgMEBQYHCAkKCwwNDg8QERITFBUWFxgZGhscHR4f"
PASSWORD_HASH = "$argon2id$v=19$m=19456,t=2,p=1$MDEyMzQ1Njc4OWFiY2RlZg$69I7qCjDTsQwhQqFvpQJiqEI0lGQvxC84fXE0Ktxca4"
STOPPED = {"memory": "64MiB", "run": False}


def attributes(value):
    if isinstance(value, dict):
        return {"kedge_count" if key == "count" else key.replace("-", "_"): attributes(item)
                for key, item in value.items()}
    return [attributes(item) for item in value] if isinstance(value, list) else value


class Resources(tofu.Case):
    slow = True
    nodes = 2

    def test_every_kind_is_created_updated_read_imported_and_destroyed(self):
        self.put(*kind_samples.HOLDERS)
        self.tf.env["KEDGE_WAIT_FOR_HEALTH"] = "false"
        documents = list(kind_samples.documents(self.c, "sample"))
        for document in documents:
            self.tf.add(**{**attributes(document), "kind": document["kind"].replace("-", "_")})
        types = dict(address.split(".") for address in self.tf.resources)  # with the name of each one's object
        self.assertIn("%d added" % len(types), self.tf.apply())
        self.tf.assert_no_changes()
        for resource in self.tf.resources.values():
            resource["description"] = "updated"
        self.tf.write("data.tf", "".join('data "{0}" "it" {{ name = {0}.{1}.id }}\n'
                                         'output "{0}" {{ value = data.{0}.it }}\n'.format(*t) for t in types.items()))
        self.assertIn("0 added, %d changed, 0 destroyed" % len(types), self.tf.apply())
        self.assertEqual({self.tf.output(t)["description"] for t in types}, {"updated"})
        for document in documents:
            self.assertEqual(self.put({**document, "description": "updated"}, dry_run=True), "none", document)

        other = self.workspace()
        other.env["KEDGE_WAIT_FOR_HEALTH"] = "false"
        other.write("import.tf", "".join('import {{\n to = {0}.{1}\n id = "{1}"\n}}\n'.format(*t)
                                         for t in types.items()))
        other.resources = {"kedge_user_token.sample": self.tf.resources["kedge_user_token.sample"]}
        # The token's digest is required and write-only, so it is neither generated nor imported.
        self.assertIn("%d to import, 0 to add, 1 to change, 0 to destroy" % len(types),
                      other.run("plan", "-generate-config-out=generated.tf"))
        other.write("generated.tf", (other.dir / "generated.tf").read_text().replace('"updated"', '"imported"'))
        self.assertIn("0 added, %d changed, 0 destroyed" % len(types), other.apply())
        other.destroy()
        self.assertEqual([d["kind"] for d in documents if self.get(d["kind"], d["name"])], [])

    def test_a_named_size_settles(self):
        vm = self.tf.add("vm", "sized", run=False)
        for size in ("large", "medium"):
            vm["size"] = size
            self.tf.apply()
            self.tf.assert_no_changes()

    def test_a_new_name_keeps_the_vm_and_its_disks(self):
        root = {"name": "root", "size": "2MiB"}
        vm = self.tf.add("vm", "office", **STOPPED, delete_disks=True, networks=[], disks=[root])
        self.tf.apply()

        def identity(name):
            return self.get("vm", name)["uid"], self.get("volume", name + ".root")["uid"]

        before = identity("office")
        vm["name"], root["size"] = "desk", "1MiB"
        self.assertIn("cannot shrink", self.tf.run("plan", status=1))
        root.update(size="2MiB", image="other")
        self.assertIn("forces replacement", self.tf.run("plan"))
        del root["image"]
        vm["vcpus"] = 2
        self.assertIn("0 added, 1 changed, 0 destroyed", self.tf.apply())
        self.assertEqual((identity("desk"), self.spec("vm", "desk")["vcpus"]), (before, 2))
        self.tf.assert_no_changes()

        # The state follows the name even if the rest of the change is refused.
        vm.update(name="counter", networks=[{"network": "missing"}])
        self.assertIn("network not found", self.tf.apply(status=1))
        vm["networks"] = []
        self.tf.assert_no_changes()
        self.assertEqual(identity("counter"), before)
        self.tf.destroy()

    def test_a_refused_set_fails(self):
        self.put({"kind": "project", "name": "tight", "quota": {"memory": "64MiB"}})
        self.tf.add("vm_set", "large", project="tight",
                    template={"memory": "128MiB", "disks": [{"name": "root", "size": "1MiB"}]})
        self.tf.add("load_balancer", "astray", address="198.18.0.1", ports=[{"port": "80"}], match_labels={"a": "b"})
        self.assertIn("quota for memory", self.tf.run("plan"))
        output = self.tf.apply(status=1)
        self.assertRegex(output, "has failed: .*quota for memory")
        self.assertIn("Cannot apply load-balancer 'astray'", output)
        self.tf.destroy()

    def test_a_project_with_a_set_is_destroyed(self):
        self.tf.add("project", "brief")
        template = {"memory": "64MiB", "networks": [], "disks": [{"name": "root", "size": "1MiB"}]}
        self.tf.add("vm_set", "brief", project="${kedge_project.brief.id}", min_ready="0s", delete_disks=True,
                    template=template)
        self.tf.apply()
        template["description"] = "new"
        self.assertIn("volume brief-1.root is erased", self.tf.run("plan"))
        self.c.command(1, "vm", "kill", "brief-1")
        self.assertIn("2 destroyed", self.tf.destroy())

    def test_a_protected_disk_keeps_its_vm(self):
        self.tf.add("vm", "vital", **STOPPED, delete_disks=True,
                    disks=[{"name": "root", "size": "1MiB", "protect": True}])
        self.tf.apply()
        self.assertIn("volume 'vital.root' is protected", self.tf.apply("-destroy", status=1))
        self.assertTrue(self.get("vm", "vital"))

    def test_a_rollout_is_awaited_until_the_timeout(self):
        with harness.NoGuests(1, name="site") as site:
            site.command(1, "fleet", "enrol", "--role", "admin", fleets.token(self.c, "far"))
            rollout = self.tf.add("fleet_rollout", "r", soak="1s", documents="kind: project\nname: a\n")
            self.tf.apply()
            self.assertEqual(self.get("fleet-rollout", "r")["health"]["state"], "ready")
            rollout.update(soak="1h", documents="kind: project\nname: b\n")
            self.tf.env["KEDGE_WAIT_TIMEOUT"] = "1s"
            self.assertIn("Not ready", self.tf.apply())
        self.c.command(1, "delete", "fleet-rollout", "r")
        self.c.command(1, "delete", "fleet-site", "far")

    def test_spellings_and_defaults_are_not_drift(self):
        self.tf.add("network", "plant", bridge="br0", nodes={"n2": {"bridge": "br2"}, "n1": {"bridge": "br1"}})
        nic = {"network": "${kedge_network.plant.name}", "mac": "52-54-00-AA-BB-CC", "address": "192.0.2.5/24"}
        vm = self.tf.add("vm", "spelled", run=False, memory="0.125g", description="two\nlines\n", labels={}, cdrom=[],
                         ha={"check": {"type": "agent", "interval": "1m60s"}}, cloud_init={"user_data": ""},
                         disks=[{"name": "root", "size": "1MB", "nodes": []}], login={"ssh_keys": [SSH_KEY + "\n"]},
                         networks=[nic, {"network": nic["network"], "address": "FD00:0::5", "dns": ["FD00::1"]}],
                         firewall=[{"from": "any", "ports": [22, "53/udp"]}])
        self.tf.add("project", "spelled", quota={"memory": "0"})
        self.tf.apply()
        self.tf.assert_no_changes()
        self.assertEqual(self.spec("vm", "spelled")["memory"], 128 << 20)
        vm.update(memory="131072KiB", vcpus=1)
        self.tf.assert_no_changes()
        vm["networks"] = [{"network": "plant", "address": ""}]
        self.tf.apply()
        self.assertNotIn("address", self.spec("vm", "spelled")["networks"][0])
        self.tf.assert_no_changes()

    def test_drift_is_corrected_and_removed_attributes_are_reset(self):
        self.tf.add("vm", "drift", **STOPPED, cloud_init={"user_data": "#!/bin/sh\n# marker\n"})
        self.tf.add("secret", "drift", value="marker")
        self.tf.add("project", "drift")
        volume = self.tf.add("volume", "drift", size="1MiB", labels={"a": "b"}, description="old", nodes=["n2"])
        user = self.tf.add("user", "drift")
        self.assertNotIn("marker", self.tf.apply())
        vm = self.spec("vm", "drift")
        seeded = {**vm, "cloud-init": {"user-data": "data"}}
        self.put({**seeded, "vcpus": 2, "ha": {"priority": 5}}, {"kind": "secret", "name": "drift", "value": "other"},
                 files={"data": "other"})
        self.api.ok("DELETE", "/v1/projects/drift")
        self.api.ok("POST", "/v1/rpc/user.password", {"name": "drift", "password": "correct horse battery"})
        volume.update(labels=None, description=None, nodes=None)
        user["role"] = "operator"
        output = self.tf.apply()
        for text in ("vcpus = 2 -> 1", "~ user_data = (sensitive value)", "1 added, 4 changed, 0 destroyed"):
            self.assertIn(text, output)
        self.assertEqual(self.put(seeded, files={"data": "#!/bin/sh\n# marker\n"}, dry_run=True), "none")
        self.assertEqual(self.put({"kind": "secret", "name": "drift", "value": "marker"}, dry_run=True), "none")
        self.assertFalse({"labels", "description", "nodes"} & set(self.spec("volume", "drift")))
        self.assertEqual(web.Client(self.c.node(1)).log_in(user="drift", password="correct horse battery").status, 200)
        self.tf.assert_no_changes()

    def test_a_password_is_removed_with_its_attribute(self):
        def log_in():
            return web.Client(self.c.node(1)).log_in(user="leaver", password="correct horse battery").status

        user = self.tf.add("user", "leaver", password_hash=PASSWORD_HASH)
        self.tf.apply()
        self.assertEqual(log_in(), 200)
        del user["password_hash"]
        self.assertIn("0 added, 1 changed, 0 destroyed", self.tf.apply())
        self.assertEqual(log_in(), 401)
        self.tf.assert_no_changes()

    def test_ignored_changes_survive_an_update(self):
        secret = self.tf.add("secret", "rotated", value="first", lifecycle={"ignore_changes": ["value", "labels"]})
        self.tf.apply()
        rotated = {"kind": "secret", "name": "rotated", "value": "second", "labels": {"by": "hand"}}
        self.put(rotated)
        secret["description"] = "new"
        self.tf.apply()
        self.assertEqual(self.put({**rotated, "description": "new"}, dry_run=True), "none")

    def test_a_partial_failure_is_resumed_and_takes_nothing_over(self):
        self.put({"kind": "volume", "name": "theirs", "size": "1MiB"})
        theirs = self.get("volume", "theirs")["revision"]
        self.tf.add("volume", "theirs", size="1024KiB")
        self.tf.add("volume", "good", size="1MiB")
        bad = self.tf.add("vm", "bad", **STOPPED, networks=[{"network": "missing"}])
        output = self.tf.apply(status=1)
        self.assertIn("network not found (kedge network ls)", output)
        self.assertIn("tofu import ADDRESS theirs", output)
        self.assertEqual([r["name"] for r in self.tf.state()["resources"] if r["instances"]], ["good"])
        self.tf.run("import", "kedge_volume.theirs", "theirs")
        bad["networks"] = []
        self.assertIn("1 added, 0 changed, 0 destroyed", self.tf.apply())
        self.assertEqual(self.get("volume", "theirs")["revision"], theirs)

    def test_another_object_of_the_same_name_is_left_alone(self):
        self.tf.add("project", "reused")
        self.tf.apply()
        self.api.ok("DELETE", "/v1/projects/reused")
        self.put({"kind": "project", "name": "reused"})
        self.assertIn("another object now has its name", self.tf.run("plan"))
        self.assertIn("1 destroyed", self.tf.apply("-destroy", "-refresh=false"))
        self.assertTrue(self.get("project", "reused"))

    def test_an_immutable_field_replaces_and_a_volume_does_not_shrink(self):
        self.add_image("base")
        volume = self.tf.add("volume", "fixed", size="2MiB")
        self.tf.apply()
        volume["size"] = "1MiB"
        self.assertIn("cannot shrink", self.tf.run("plan", status=1))
        volume["image"] = "base"
        output = self.tf.apply()
        self.assertIn('image = "base" # forces replacement', output)
        self.assertIn("deletes volume 'fixed' with its data", output)
        self.assertEqual(self.spec("volume", "fixed")["image"], "base")
        del volume["image"]
        self.tf.assert_no_changes()

    def test_disks_are_erased_or_reused_only_on_request(self):
        self.add_image("next")
        self.tf.add("volume", "data", size="1MiB", labels={"keep": "yes"})
        root = {"name": "root", "size": "1MiB"}
        vm = self.tf.add("vm", "db", **STOPPED, firmware="uefi",
                         disks=[root, {"name": "extra", "volume": "${kedge_volume.data.id}"}])
        self.tf.apply()
        self.tf.assert_no_changes()
        uids = {name: self.get("volume", name)["uid"] for name in ("db.root", "db.firmware", "data")}

        def survivors():
            return {name for name, uid in uids.items() if (self.get("volume", name) or {}).get("uid") == uid}

        root["image"] = "next"
        self.assertIn("A disk cannot be recreated", self.tf.run("plan", status=1))
        del root["image"]
        vm["reuse_disks"] = True
        self.tf.apply("-replace=kedge_vm.db")
        vm["delete_disks"] = True
        self.tf.apply()
        self.assertEqual(survivors(), set(uids))
        root["image"], vm["delete_disks"] = "next", False
        self.assertIn("delete_disks is still in effect", self.tf.run("plan", status=1))
        vm["delete_disks"] = True
        self.assertIn("deletes VM 'db' and the volumes db.root, db.firmware.", self.tf.apply())
        self.assertEqual(survivors(), {"data"})
        self.tf.destroy()
        self.assertEqual([name for name in uids if self.get("volume", name)], [])

    def test_boot_files_follow_their_content_and_survive_an_import(self):
        vm = self.tf.add("vm", "boot", **STOPPED, boot={"kernel": "vmlinuz"}, cloud_init={"user_data": "#!/bin/sh\n"})
        for content in ("first", "second"):
            self.tf.write("vmlinuz", content)
            self.tf.apply()
        (self.tf.dir / "terraform.tfstate").unlink()
        self.tf.write("import.tf", 'import {\n to = kedge_vm.boot\n id = "boot"\n}\n')
        vm.update(boot={"kernel": "(kept)"}, cloud_init={"user_data": "(kept)"}, vcpus=2)
        self.assertIn("1 imported, 0 added, 1 changed", self.tf.apply())
        self.assertEqual(self.get("vm", "boot")["status"]["kernel_digest"], hashlib.sha256(b"second").hexdigest())
        self.assertIn("user-data", self.spec("vm", "boot")["cloud-init"])

    def test_a_vm_that_cannot_start_stays_in_the_state(self):
        self.put({"kind": "device", "name": "unplugged", "type": "usb", "nodes": {"n1": {"id": "ffff:fffe"}}})
        self.tf.add("vm", "stuck", memory="64MiB", networks=[], passthrough=["unplugged"],
                    disks=[{"name": "root", "size": "1MiB"}])
        self.tf.env["KEDGE_WAIT_TIMEOUT"] = "0s"
        self.assertIn("(wait_timeout), 'stuck' is still", self.tf.apply(status=1))
        del self.tf.env["KEDGE_WAIT_TIMEOUT"]
        self.assertIn("1 destroyed", self.tf.destroy())
        self.assertIsNone(self.get("vm", "stuck"))

    def test_values_that_are_unknown_at_plan_time(self):
        self.tf.write("main.tf", """
            variable "size" {}
            resource "terraform_data" "later" { input = { name = "root", size = var.size } }
            resource "kedge_vm" "late" {
              name = "late"
              run = false
              memory = "6${terraform_data.later.output.size}"
              disks = [terraform_data.later.output, { name = "second", size = "1MiB" }]
              labels = terraform_data.later.output
            }""")
        self.tf.apply("-var=size=1MiB")
        self.assertIn("0 destroyed", self.tf.apply("-var=size=2MiB"))
        self.assertEqual(self.spec("volume", "late.root")["size"], 2 << 20)

    def test_invalid_values_are_reported_without_a_cluster(self):
        self.tf.add("vm", "invalid", memory="much", vcpus=1.5, boot_order=["floppy"], cdrom=[None])
        output = self.tf.run("validate", status=1)
        for text in ("memory must be a size", "vcpus must be an integer from 1", "one of: disk, cdrom", "contain null"):
            self.assertIn(text, output)

    def test_credentials_verification_and_projects(self):
        self.put({"kind": "project", "name": "shop"})
        self.tf.add("volume", "by-token", size="1MiB")
        good = self.tf.env
        for name, value, error in (("TOKEN", "wrong", "check the provider's token"),
                                   ("CA_CERTIFICATE", key_servers.make_certificate(str(self.tf.dir), "127.0.0.1"),
                                    "cannot verify the server"),
                                   ("TLS_SERVER_NAME", "other.invalid", "cannot verify the server"),
                                   ("ENDPOINTS", "http://" + self.c.node(1).listen, "https://HOST:PORT")):
            self.tf.env = {**good, "KEDGE_" + name: value}
            self.assertIn(error, self.tf.apply(status=1))
        self.tf.env = {**good, "KEDGE_PROJECT": "shop"}
        self.tf.apply()
        self.c.command(1, "cert", "issue", "otto", "--role", "operator", "--project", "shop", "--output",
                       str(self.tf.dir / "otto.kedge"))
        self.tf.env = {**good, "KEDGE_TOKEN": ""}
        self.tf.write("provider.tf", 'provider "kedge" {\n client_certificate = file("otto.kedge")\n'
                      ' tls_server_name = "kedge.invalid"\n endpoints = ["https://%s/"]\n}\n' % self.c.node(2).listen)
        self.tf.add("vm", "by-certificate", **STOPPED)
        self.assertIn("1 added, 0 changed", self.tf.apply())
        self.assertEqual(self.get("volume", "by-token")["project"], "shop")
        self.assertEqual(self.get("vm", "by-certificate")["project"], "shop")
        self.put({"kind": "project", "name": "other"})
        (self.tf.dir / "otto.kedge").unlink()
        self.c.command(1, "cert", "issue", "olga", "--role", "operator", "--project", "other", "--output",
                       str(self.tf.dir / "otto.kedge"))
        self.assertIn("no role in the project 'shop'", self.tf.apply(status=1))
        self.assertEqual([len(r["instances"]) for r in self.tf.state()["resources"]], [1, 1])

    def test_the_example_module_and_lists(self):
        self.add_image("cloud")
        self.put(*kind_samples.HOLDERS, {"kind": "vm", "name": "unrelated", **STOPPED})
        self.tf.write("main.tf", """
            module "tills" {
              source = "%s/deploy/terraform/example"
              name = "till"
              image = data.kedge_images.all.images["cloud"].name
              vm_count = length(data.kedge_nodes.all.nodes)
              ssh_keys = ["%s"]
              disk_size = "1MiB"
              run = false
              backup_target = "holder"
            }
            data "kedge_images" "all" {}
            data "kedge_nodes" "all" {}
            data "kedge_vms" "tills" {
              labels = { group = "till" }
              depends_on = [module.tills]
            }
            output "names" { value = data.kedge_vms.tills.names }
            output "addresses" { value = module.tills.addresses }""" % (harness.ROOT, SSH_KEY))
        self.tf.run("get")
        self.tf.apply()
        self.assertEqual(self.tf.output("names"), ["till-1", "till-2"])
        self.assertEqual(self.tf.output("addresses")["till-2"], self.spec("vm", "till-2")["networks"][0]["address"])
        self.tf.assert_no_changes()
        self.assertIn("Disks will be kept", self.tf.destroy())
        self.assertTrue(self.get("volume", "till-1.root"))

    def test_an_older_provider_keeps_newer_fields_and_its_state_is_upgraded(self):
        schemas = kind_samples.schemas(self.c)
        del schemas["project"]["properties"]["labels"]
        schema = self.tf.write("schema.json", json.dumps({"oneOf": [schemas["project"]]}))
        kedge = self.tf.write("kedge", '#!/bin/sh\n[ "$1" = schema ] && cat %s || echo kedge 0.1.0\n' % schema)
        os.chmod(kedge, 0o755)
        mirror = self.tf.dir / "mirror"
        subprocess.run([tofu.BUILD_SH, "--kedge", kedge, "--mirror", mirror], check=True, timeout=1800)
        self.assertIn("v0.1.0", self.tf.run("init", "-upgrade", "-plugin-dir=%s" % mirror))
        project = self.tf.add("project", "mixed")
        self.tf.apply()
        self.put({"kind": "project", "name": "mixed", "labels": {"new": "field"}})
        project["description"] = "updated"
        self.assertIn("1 changed", self.tf.apply())
        self.tf.run("init", "-upgrade", "-plugin-dir=%s/build/terraform" % harness.ROOT)
        project["labels"] = {"new": "field"}
        self.tf.assert_no_changes()

    def test_the_guide_plans_a_vm(self):
        guide = pathlib.Path(harness.ROOT, "docs/guides/terraform.md").read_text()
        (self.tf.dir / "versions.tf.json").unlink()
        self.tf.write("main.tf", re.sub(r"10\.0\.0\.\d:7443", self.c.node(1).listen,
                                        re.search(r"```hcl\n(.*?)```", guide, re.S)[1]))
        self.tf.write("ca.crt", self.tf.env["KEDGE_CA_CERTIFICATE"])
        self.tf.write("id_ed25519.pub", SSH_KEY + "\n")
        self.assertIn("1 to add", self.tf.run("plan"))


class Encryption(tofu.Case):
    nodes = 1

    def test_the_policy_is_imported_and_updated_but_not_destroyed(self):
        self.addCleanup(encrypted.enable(self.c).close)
        self.tf.add("encryption_policy", "default", require=[{"any_of": ["tang"]}], check_interval="120m")
        self.tf.run("import", "kedge_encryption_policy.default", "default")
        self.tf.apply()
        self.assertEqual(self.spec("encryption-policy", "default")["check-interval"], "2h")
        self.assertIn("cannot be turned off", self.tf.apply("-destroy", status=1))
        self.tf.assert_no_changes()


class Failover(tofu.Case):
    slow = True

    def test_a_failover_changes_no_plan(self):
        c = self.c
        vm = self.tf.add("vm", "web", memory="128MiB", networks=[], delete_disks=True,
                         disks=[{"name": "root", "size": "16MiB", "replicas": 3}],
                         boot={"kernel": harness.GUEST + "/vmlinuz", "initrd": harness.GUEST + "/initrd.img",
                               "cmdline": harness.CMDLINE})
        self.tf.apply()
        old = c.wait_for(lambda: c.runs_on("web"), 120, "the guest runs")
        status = self.get("vm", "web")["status"]
        files = {"digests": [status["kernel_digest"], status["initrd_digest"]]}
        c.wait_for(lambda: min(self.api.ok("POST", "/v1/rpc/image.have", files)["copies"]) > 1 and
                   all(r["state"] == "in-sync" for r in self.get("volume", "web.root")["status"]["replicas"]),
                   120, "other nodes have the VM's data")
        self.tf.env["KEDGE_ENDPOINTS"] = tofu.endpoints(sorted(c.nodes, key=lambda node: node.number != old))
        c.kill_node(old)
        self.tf.assert_no_changes()
        new = c.wait_for(lambda: c.runs_on("web", but=(old,)), 120, "the guest runs elsewhere")
        self.api = self.clients[new - 1]
        self.assertIn("No changes.", self.tf.assert_no_changes())
        self.assertIn("No changes.", self.tf.run("plan", "-refresh-only"))

        vm["memory"] = "160MiB"
        self.tf.write("data.tf", 'data "kedge_vm" "web" { name = kedge_vm.web.name }\n'
                                 'output "node" { value = data.kedge_vm.web.status.node }\n')
        self.assertIn("kedge vm restart web", self.tf.apply())
        self.assertEqual(self.tf.output("node"), c.node(new).name)
        self.tf.destroy()
        self.assertIsNone(self.get("vm", "web"))
        self.assertEqual(c.qemus("web"), [])
        self.assertIsNone(self.get("volume", "web.root"))
        self.tf.resources = {"kedge_volume.again": {"name": "web.root", "size": "1MiB"}}
        self.tf.write("data.tf", "")
        self.tf.apply()


if __name__ == "__main__":
    harness.main()
