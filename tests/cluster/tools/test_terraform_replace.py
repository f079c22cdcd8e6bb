#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""The Terraform provider deletes nothing that it cannot replace, and reports what a VM needs and has."""
import harness
import test_networks
import tofu
import traffic
import web

STOPPED = {"memory": "64MiB", "run": False, "networks": []}
UNCHANGED = "it is left unchanged, because its replacement could not be created"


def disk(name="root", **fields):
    return {"name": name, "size": "1MiB", **fields}


def boot(arguments=""):
    return {"kernel": harness.GUEST + "/vmlinuz", "initrd": harness.GUEST + "/initrd.img",
            "cmdline": harness.CMDLINE + arguments}


class Case(tofu.Case):
    slow = True
    nodes = 1

    def uid(self, kind, name):
        found = self.get(kind, name)
        return found and (found["status"]["id"] if kind == "volume" else found["uid"])

    def volumes(self, prefix):
        return {v["name"]: v["status"]["id"] for v in self.api.ok("GET", "/v1/volumes")["resources"]
                if v["name"].startswith(prefix)}

    def assert_refused(self, kind, name, reason, *args):
        before = self.uid(kind, name), self.volumes(name)
        output = self.tf.apply(*args, status=1)
        self.assertIn(UNCHANGED, output)
        self.assertIn(reason, output)
        self.assertEqual((self.uid(kind, name), self.volumes(name)), before)
        return output


class Replacement(Case):
    def test_the_defaults_set_the_old_disks_aside(self):
        self.add_image("first")
        self.add_image("second")
        vm = self.tf.add("vm", "web", **STOPPED, firmware="uefi", disks=[disk(image="first", size="2MiB")])
        self.tf.apply()
        first = self.volumes("web.")
        self.assertIn("volume web.root is renamed to web.root-old1", self.tf.apply("-replace=kedge_vm.web"))
        second = self.volumes("web.")
        self.assertEqual({name: second[name + "-old1"] for name in first}, first)
        self.tf.run("taint", "kedge_vm.web")
        vm["disks"] = [disk(image="second")]
        self.tf.apply()
        self.assertEqual(self.uid("volume", "web.root-old2"), second["web.root"])
        self.assertEqual(self.spec("volume", "web.root")["image"], "second")
        self.tf.assert_no_changes()

    def test_only_the_disk_of_a_deleted_vm_is_set_aside(self):
        self.put({"kind": "volume", "name": "guest.root", "size": "1MiB"}, {"kind": "project", "name": "apart"},
                 {"kind": "vm", "name": "host", **STOPPED, "disks": [disk()]})
        self.tf.add("vm", "guest", **STOPPED, disks=[disk()])
        self.assertIn("'guest.root' already exists; name it", self.tf.apply(status=1))

        def status(client, name):
            return client.request("POST", "/v1/rpc/volume.set_aside", {"name": name}).status

        self.assertEqual([status(self.api, name) for name in ("guest.root", "host.root", "absent")], [409, 409, 404])
        self.c.command(1, "delete", "vm", "host")
        self.c.wait_for(lambda: not self.get("vm", "host"), 30, "the VM is deleted")
        token = self.c.command(1, "user", "token", "stranger", "--role", "operator", "--project", "apart").stdout
        self.assertEqual(status(web.client(self.c, 1, bearer=token.strip()), "host.root"), 404)
        self.assertIn("is renamed to host.root-old1",
                      self.c.command(1, "volume", "set-aside", "host.root", "--dry-run").stdout)
        self.assertEqual(self.c.command(1, "volume", "set-aside", "host.root").stdout,
                         "volume host.root: renamed to host.root-old1\n")
        self.c.command(1, "vm", "undelete", "host")
        self.assertEqual(self.get("volume", "host.root-old1")["status"]["vm"], "host")

    def test_a_vm_stays_if_its_successor_is_refused(self):
        self.add_image("data")
        self.put({"kind": "volume", "name": "app.stray", "size": "1MiB"})
        good = {**STOPPED, "name": "app", "delete_disks": True, "disks": [disk(), disk("data", image="data")]}
        vm = self.tf.add("vm", **good)
        self.tf.apply()
        vm["disks"] = [disk(), disk("data", image="typo")]
        self.assertIn("The apply would leave it unchanged", self.assert_refused("vm", "app", "image 'typo' not found"))
        for change, reason in (({"networks": [{"network": "typo"}]}, "network not found"),
                               ({"disks": [disk(size="900TiB")]}, "disk 'root'"),
                               ({"disks": [disk(), disk("stray")]}, "'app.stray' already exists"),
                               ({"disks": [{"name": "a", "volume": "app.root"}]}, "'app.root' would not exist"),
                               ({"firmware": "uefi", "devices": "legacy"}, "requires firmware: bios"),
                               ({"disks": [disk(), disk()]}, "duplicate disk name"),
                               ({"cloud_init": {"user_data": "(kept)"}}, "no value to keep"),
                               ({"delete_disks": False}, "delete_disks is still in effect")):
            with self.subTest(reason):
                self.tf.resources["kedge_vm.app"] = {**good, **change}
                self.assert_refused("vm", "app", reason, "-replace=kedge_vm.app")
        self.tf.resources["kedge_vm.app"] = good
        self.c.command(1, "image", "rm", "data")
        self.tf.run("taint", "kedge_vm.app")
        self.assertIn("Data may be erased", self.tf.run("plan", "-out=saved"))
        self.assert_refused("vm", "app", "image 'data' not found", "saved")
        self.tf.destroy()
        self.assertEqual(list(self.volumes("app.")), ["app.stray"])

    def test_what_the_old_object_holds_is_no_obstacle(self):
        self.put({"kind": "project", "name": "full", "quota": {"memory": "64MiB", "disk": "8MiB"}},
                 {"kind": "network", "name": "plant", "bridge": "absent0"})
        self.tf.add("vm", "tight", memory="64MiB", run=False, project="full", delete_disks=True,
                    disks=[disk(size="2MiB", replicas=1)])
        self.tf.add("volume", "tight", project="full", size="2MiB", replicas=1)
        self.tf.add("vm", "fixed", memory="64MiB", run=False,
                    networks=[{"network": "plant", "address": "192.0.2.9", "mac": "52:54:00:00:00:09"}])
        self.tf.add("secret", "tight", value="a")
        self.tf.add("network", "tight", managed=True, subnet="10.99.0.0/24")
        self.tf.apply()
        self.tf.resources["kedge_vm.fixed"]["firmware"] = "uefi"
        output = self.tf.apply("-parallelism=1", *("-replace=" + address for address in self.tf.resources))
        self.assertIn("5 added, 0 changed, 5 destroyed", output)
        self.assertIn('on_destroy = "erases the volumes tight.root" ->', output)
        self.assertIn('on_destroy = "erases its data" ->', output)
        output = self.tf.destroy()
        self.assertIn("deletes VM 'tight' and the volumes tight.root", output)
        self.assertIn("deletes volume 'tight' with its data", output)

    def test_a_refusal_of_both_objects_proves_nothing(self):
        project = {"kind": "project", "name": "over"}
        self.put(project)
        self.tf.add("vm", "over", **STOPPED, project="over", delete_disks=True, disks=[disk()])
        self.tf.add("volume", "spare", project="over", size="2MiB")
        network = self.tf.add("network", "over", managed=True, subnet="10.98.0.0/24")
        self.tf.apply()
        self.put({**project, "quota": {"disk": "1MiB"}},
                 {"kind": "network", "name": "near", "managed": True, "subnet": "10.97.0.0/24"})
        self.assertIn("destroy -target", self.assert_refused("vm", "over", "quota", "-replace=kedge_vm.over"))
        self.assert_refused("volume", "spare", "quota", "-replace=kedge_volume.spare")
        network["subnet"] = "10.97.0.0/24"
        self.assert_refused("network", "over", "overlaps", "-replace=kedge_network.over")

    def test_other_kinds_stay_if_their_successor_is_refused(self):
        volume = self.tf.add("volume", "store", size="1MiB")
        secret = self.tf.add("secret", "store", value="a")
        self.tf.apply()
        volume["image"] = "typo"
        self.assert_refused("volume", "store", "image 'typo' not found")
        self.tf.write("later.tf", 'resource "terraform_data" "later" { input = "typo" }\n')
        volume["image"] = "${terraform_data.later.output}"
        self.assert_refused("volume", "store", "known only after apply")
        del volume["image"]
        secret["project"] = "default"
        secret["labels"] = {"not a key": "a"}
        self.assert_refused("secret", "store", "label", "-replace=kedge_secret.store")
        del secret["labels"]
        volume.update(name="store2", lifecycle={"create_before_destroy": True})
        self.tf.apply()
        self.assertEqual(list(self.volumes("store")), ["store2"])

    def test_an_undeleted_vm_is_still_managed(self):
        vm = self.tf.add("vm", "back", **STOPPED, disks=[disk()])
        self.tf.apply()
        self.c.command(1, "delete", "vm", "back")
        self.c.wait_for(lambda: not self.get("vm", "back"), 30, "the VM is deleted")
        self.c.command(1, "vm", "undelete", "back")
        self.assertNotEqual(self.uid("vm", "back"), self.tf.attributes("kedge_vm.back")["uid"])
        self.tf.assert_no_changes()
        vm["vcpus"] = 2
        self.assertIn("0 added, 1 changed, 0 destroyed", self.tf.apply())


class Running(Case):
    def start(self, name, **fields):
        vm = self.tf.add("vm", name, memory="128MiB", networks=[], boot=boot(), shutdown_timeout="1s", **fields)
        self.tf.apply()
        self.addCleanup(self.c.delete, name)
        return vm

    def generation(self, name):
        status = self.get("vm", name)["status"]
        self.assertEqual(status["state"], "running")
        return status["generation"]

    def test_a_new_image_replaces_only_the_system_disk(self):
        for image in ("v1", "v2", "v3"):
            self.add_image(image)
        root = disk(image="v1")
        vm = self.start("os", disks=[root, disk("data")])
        uid, before, generation = self.uid("vm", "os"), self.volumes("os."), self.generation("os")
        root["image"] = "typo"
        self.assertIn("would refuse this now", self.tf.apply(status=1))
        self.assertEqual((self.generation("os"), self.volumes("os.")), (generation, before))

        root["image"] = "v2"
        output = self.tf.apply()
        self.assertIn("The system disk will be replaced", output)
        self.assertIn("kedge volume rm os.root-v1", output)
        self.assertGreater(self.generation("os"), generation)
        self.assertEqual(self.uid("volume", "os.root-v1"), before["os.root"])
        self.tf.assert_no_changes()

        vm.update(delete_disks=True, run=True)
        self.tf.apply()
        root["image"] = "v3"
        self.assertIn("Data will be erased", self.tf.apply())
        self.assertEqual(sorted(self.volumes("os.")), ["os.data", "os.root", "os.root-v1"])
        self.assertEqual((self.uid("vm", "os"), self.uid("volume", "os.data")), (uid, before["os.data"]))
        self.assertEqual(self.spec("volume", "os.root")["image"], "v3")

        vm["firmware"], root["image"] = "bios", "v1"
        self.tf.apply("-replace=kedge_vm.os")
        self.assertEqual((self.get("vm", "os")["status"]["state"], self.spec("volume", "os.root")["image"]),
                         ("running", "v1"))

    def test_a_pending_restart_shows_and_can_be_automatic(self):
        vm = self.start("grown")
        first = self.generation("grown")
        vm["memory"] = "160MiB"
        self.tf.apply()
        self.assertIs(self.tf.attributes("kedge_vm.grown")["pending_restart"], True)
        self.assertIn("Restart required", self.tf.assert_no_changes())
        self.assertEqual(self.generation("grown"), first)
        vm["auto_restart"] = True
        self.assertIn("The VM will be restarted", self.tf.apply())
        second = self.generation("grown")
        self.assertGreater(second, first)
        vm["description"] = "needs no restart"
        self.tf.apply()
        self.assertEqual(self.generation("grown"), second)
        vm["memory"], self.tf.env["KEDGE_WAIT_FOR_HEALTH"] = "192MiB", "false"
        self.tf.apply()
        self.assertGreater(self.generation("grown"), second)
        self.assertIs(self.tf.attributes("kedge_vm.grown")["pending_restart"], False)
        self.assertNotIn("Warning", self.tf.assert_no_changes())

    def test_a_set_stays_if_its_successor_is_refused(self):
        self.add_image("member")
        root = disk(image="member")
        self.tf.add("vm_set", "pool", min_ready="0s", template={
            "memory": "128MiB", "networks": [], "boot": boot(), "shutdown_timeout": "1s", "disks": [root]})
        self.tf.apply()
        self.assertIn("1 added, 0 changed, 1 destroyed", self.tf.apply("-replace=kedge_vm_set.pool"))
        root["image"] = "typo"
        self.assert_refused("vm-set", "pool", "image 'typo'", "-replace=kedge_vm_set.pool")
        self.tf.destroy()


class Addresses(test_networks.Shop):
    slow = True
    nodes = 1
    step_needs = tofu.Case.step_needs
    program = tofu.OPENTOFU

    def test_an_apply_waits_for_the_address_from_dhcp(self):
        tofu.require(self.program)
        self.enterContext(traffic.inside(self.c.hub))
        tf = tofu.Workspace(self.c, web.token(self.c), self.program)
        tf.add("vm", "leased", memory="128MiB", boot=boot(), shutdown_timeout="1s", wait_for_address=True)
        tf.add("vm", "static", memory="64MiB", run=False, wait_for_address=True,
               networks=[{"network": "lan", "address": "10.77.0.50/24"}])
        tf.write("output.tf", 'output "address" { value = kedge_vm.leased.addresses[0] }\n')
        tf.apply()
        self.assertTrue(self.pings(self.pc, tf.output("address")))
        self.assertEqual(tf.attributes("kedge_vm.leased")["mac_addresses"],
                         self.c.kedge(1, "vm", "show", "leased")["vm"]["macs"])
        self.assertEqual(tf.attributes("kedge_vm.static")["addresses"], ["10.77.0.50"])
        self.c.command(1, "vm", "kill", "leased", "--wait")
        tf.assert_no_changes()


if __name__ == "__main__":
    harness.main()
