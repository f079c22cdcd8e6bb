#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Shutdowns, logins, and what plans and events say about a VM."""
import json
import pathlib
import subprocess
import tempfile

import yaml

import disks
import harness
import test_guest_config

KEY = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIAABAgMEBQYHCAkKCwwNDg8QERITFBUWFxgZGhscHR4f o'tto \"$(x)\" \\n"
DISK = {"name": "root", "size": "1MiB", "replicas": 1}
ENCODINGS = ("utf-8", "utf-8-sig", "utf-16")


def document(name, **fields):
    """It finds nothing to boot, so it ignores an ACPI shutdown."""
    return json.dumps({"kind": "vm", "name": name, "memory": "32MiB", "networks": [], "disks": [DISK],
                       **{key.replace("_", "-"): value for key, value in fields.items()}})


def events(c, name):
    return "\n".join(e["text"] for e in c.kedge(1, "events", "--limit", "1000")["events"] if e["object"] == name)


class Shutdown(harness.ClusterCase):
    slow = True
    nodes = 1

    def start(self, name, **fields):
        self.c.wait_for(self.c.has_room, 60, "the node is ready")
        self.c.apply(1, document(name, **fields))
        self.wait_state(name, "running")

    def wait_state(self, name, state):
        self.c.wait_for(lambda: self.c.vm(1, name)["state"] == state, 90, "the VM is " + state)

    def show(self, name):
        return self.c.kedge(1, "vm", "show", name)["vm"]

    def run_waiting(self, *words):
        return self.c.command(1, "vm", *words, "--wait", timeout=120).stderr

    def test_a_clean_shutdown_is_not_reported(self):
        self.c.create("clean")
        self.assertNotIn("forced", self.run_waiting("stop", "clean") + events(self.c, "clean"))
        self.assertNotIn("forced_off", self.show("clean"))

    def test_a_kill_does_not_outlast_its_guest(self):
        self.start("killed")
        self.run_waiting("restart", "killed", "--hard")
        self.c.command(1, "vm", "set", "killed", "run=false")
        self.c.holds_for(lambda: self.c.qemus("killed"), 2, "the guest has time")
        self.assertNotIn("forced", self.run_waiting("kill", "killed"))

    def test_every_forced_stop_is_reported(self):
        name = "f" * 58
        self.start(name, shutdown_timeout="1s")
        for verb in ("restart", "stop"):
            self.assertEqual(self.run_waiting(verb, name).count("was forced off"), 1, verb)
        self.assertTrue(self.show(name)["forced_off"])
        self.run_waiting("start", name)
        self.assertNotIn("forced_off", self.show(name))
        self.c.command(1, "node", "drain", "--force", "--deadline", "1s", timeout=120)
        self.c.command(1, "node", "undrain")
        self.wait_state(name, "running")
        self.run_waiting("rm", name)
        self.assertEqual(events(self.c, name).count("was forced off"), 4)

    def test_the_option_holds_for_one_stop(self):
        c = self.c
        self.start("slow", shutdown_timeout="1s")
        for invalid in ("0s", "25h", "soon"):
            done = c.command(1, "vm", "stop", "slow", "--shutdown-timeout", invalid, check=False)
            self.assertEqual((done.returncode, c.vm(1, "slow")["want"]), (2, "running"))
        c.command(1, "vm", "stop", "slow", "--shutdown-timeout", "1h")
        c.command(1, "vm", "stop", "slow")
        self.wait_state("slow", "stopping")
        c.holds_for(lambda: c.qemus("slow"), 2, "the guest has time")
        self.assertEqual(self.show("slow")["shutdown_timeout_sec"], 3600)
        c.command(1, "vm", "start", "slow")
        self.assertIn("was forced off", self.run_waiting("stop", "slow"))

    def test_the_deadline_of_a_site_caps_it(self):
        c = self.c
        self.start("capped")
        c.command(1, "site", "shutdown", "--keep-on", "--deadline", "2s", "--yes", timeout=120)
        self.assertIn("site shutdown; the guest did not shut down, and was forced off", events(c, "capped"))
        c.command(1, "site", "resume")
        self.wait_state("capped", "running")
        c.command(1, "vm", "stop", "capped")
        self.assertEqual(self.show("capped")["shutdown_timeout_sec"], 1200)
        self.assertIn("was forced off", self.run_waiting("stop", "capped", "--shutdown-timeout", "1s"))


class Failover(harness.ClusterCase):
    def test_a_slow_shutdown_yields_its_capacity(self):
        c = self.c
        c.wait_for(c.has_room, 60, "the nodes are ready")
        memory = "%dMiB" % (c.status(c.leader())["nodes"][0]["memory_bytes"] * 0.55 / 2 ** 20)
        c.apply(1, document("slow", memory=memory, ha={"priority": 1}, shutdown_timeout="1h",
                            disks=[{**DISK, "nodes": ["n2"]}], placement={"preemptible": True}))
        c.wait_for(lambda: c.vm(1, "slow")["state"] == "running", 90, "the slow guest runs")
        c.apply(1, document("till", memory=memory, disks=[{**DISK, "replicas": 2, "nodes": ["n3", "n2"]}]))
        c.wait_for(lambda: c.vm(1, "till")["state"] == "running" and disks.is_whole(c, 1, "till.root"), 90, "it runs")
        c.command(1, "vm", "stop", "slow")
        c.holds_for(lambda: c.kedge(1, "vm", "show", "slow")["vm"]["shutdown_timeout_sec"] == 3600, 2, "it has time")
        c.kill_node(3)
        c.wait_for(lambda: c.vm(1, "till")["node"] == "n2", 90, "the failover does not wait for an hour", poll=1)
        self.assertIn("was forced off", events(c, "slow"))


class Login(harness.ClusterCase):
    """Runs the script of a VM's vendor-data on an /etc of its own."""
    nodes = 1

    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        c = cls.cluster
        c.wait_for(c.has_room, 60, "the node is ready")
        c.apply(1, document("till", login={"user": "otto", "ssh-keys": [KEY]}))
        c.wait_for(lambda: c.vm(1, "till")["state"] == "running", 90, "the VM runs")
        seed = test_guest_config.read_iso(c.node(1).dir + "/run/till.cidata")
        parts = {part["type"]: part["content"] for part in yaml.safe_load(seed["vendor-data"])}
        cls.script = parts["text/x-shellscript"].removesuffix("sync\n")
        cls.user, = yaml.safe_load(parts["text/cloud-config"])["users"]

    def boot_twice(self, preparation):
        """The account's shell and password, and the rules of sudo and doas."""
        root = pathlib.Path(tempfile.mkdtemp(dir=self.c.root))
        subprocess.run(["unshare", "--mount", "sh", "-ec", """
            mkdir -p etc/sudoers.d etc/doas.d home log
            cp -a /etc/alternatives /etc/login.defs /etc/pam.d etc
            touch etc/passwd etc/group etc/shadow
            mount --bind home /home; mount --bind log /var/log; mount --bind etc /etc
            %s
            sh -c "$0"; sh -c "$0"
            """ % preparation, self.script], cwd=root, check=True)
        account, keys = (root / "etc/passwd").read_text().strip().split(":"), root / "home/otto/.ssh/authorized_keys"
        self.assertEqual((keys.read_text().strip(), keys.stat().st_uid), (KEY, int(account[2])))
        return (account[6], (root / "etc/shadow").read_text().split(":")[1],
                *("".join(f.read_text() for f in root.glob("etc/%s.d/*" % name)) for name in ("sudoers", "doas")))

    def test_the_user_data_has_replaced_the_users(self):
        self.assertEqual(self.boot_twice("")[:3], ("/bin/bash", "*", "otto ALL=(ALL) NOPASSWD:ALL\n"))

    def test_the_user_data_defines_the_same_user(self):
        self.assertEqual(self.boot_twice("useradd -m -s /bin/sh -p hash otto"), ("/bin/sh", "hash", "", ""))

    def test_an_image_with_doas_and_without_bash(self):
        self.assertEqual(self.boot_twice("useradd -m -s %(shell)s -c '%(gecos)s' %(name)s; rmdir /etc/sudoers.d;"
                                         "mount --bind /etc/login.defs /bin/bash; ln -s /bin/true doas; PATH=$PATH:$PWD"
                                         % self.user), ("/bin/sh", "*", "", "permit nopass otto\n"))


class Plans(harness.ClusterCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = c = harness.NoGuests(1, name=cls.__name__)
        c.wait_for(c.has_room, 60, "the node is ready")

    def warnings(self, name, **fields):
        """A dry run has the same ones."""
        text = document(name, run=False, **fields)
        dry, real = ([e["text"] for e in json.loads(self.c.apply(1, text, True, "--json", *more).stdout)
                      .get("effects", []) if e["effect"] == "warning"] for more in (["--dry-run"], []))
        self.assertEqual(dry, real)
        return "\n".join(real)

    def test_a_login_that_cannot_work(self):
        login, path = {"ssh-keys": [KEY]}, pathlib.Path(self.c.root, "user-data")
        path.write_text("#cloud-config\nusers: [default]\n")
        self.assertEqual(self.warnings("beside", login=login, cloud_init={"user-data": str(path)}), "")
        self.assertIn("keeps its old login", self.warnings("beside", login={**login, "user": "otto"}))
        path.write_text("#cloud-config\nvendor_data: {enabled: false}\n")
        self.assertIn("may get no login", self.warnings("off", login=login, cloud_init={"user-data": str(path)}))
        self.assertIn("may get no login", events(self.c, "off"))
        self.assertIn("Windows", self.warnings("windows", login=login, hyperv=True))

    def test_a_tpm_that_is_left_behind(self):
        self.assertEqual(self.warnings("old.1", firmware="uefi", tpm=True), "")
        self.c.command(1, "vm", "rm", "old.1", "--wait")
        self.assertIn("old.1.firmware", self.warnings("new", firmware="uefi", tpm=True,
                                                      disks=[{"name": "root", "volume": "old.1.root"}]))

    def test_changed_fields_are_named_without_free_text(self):
        c = self.c
        self.warnings("web")
        self.warnings("web", description="private", labels={"a": "private", "private": "b"}, ha={"priority": 7})
        self.assertRegex(events(c, "web"),
                         r"(?m)^changed fields: ha.priority,description,labels; ha.priority: \d+ -> 7$")
        c.wait_for(lambda: '"fields=ha.priority,description,labels"' in c.command(1, "audit", "ls", "--json").stdout,
                   30, "the audit trail has them")

    def test_defaults_that_do_not_apply_are_hidden(self):
        self.c.apply(1, "{kind: backup-policy, name: nightly, target: builtin, vms: [none], keep: {last: 1},"
                        " schedule: daily at 02:00}")
        for words in (["ls"], ["show", "nightly"]):
            self.assertNotRegex(self.c.command(1, "backup-policy", *words).stdout, r"\b(1h|0s|bandwidth)\b")

    def test_values_as_windows_saves_them(self):
        c = self.c

        def run(encoding, text, *words):
            done = subprocess.run([harness.BUILD + "/kedge", "--dir", c.node(1).dir, *words], capture_output=True,
                                  input=text.replace("\n", "\r\n").encode(encoding), check=False, timeout=60)
            self.assertEqual(done.returncode, 0, done.stderr)
            return done.stdout.decode()

        c.apply(1, '{kind: secret, name: one, value: "ä b"}\n---\n{kind: secret, name: two, value: "a\\nb\\n"}')
        c.command(1, "image", "add", "x", "-", text="\0" * 4096)
        for encoding in ENCODINGS:
            with self.subTest(encoding):
                self.assertIn("unchanged", run(encoding, "ä b\n", "secret", "set", "one", "value=-"))
                self.assertIn("unchanged", run(encoding, "a\nb\n", "secret", "set", "two", "value=-"))
                text = run(encoding, KEY + "\n", "vm", "create", "x", "--image", "x", "--disk", "1GiB", "--ssh-key",
                           "/dev/stdin", "--dry-run")
                self.assertEqual(yaml.safe_load(text)["login"]["ssh-keys"], [KEY])
                run(encoding, "correct horse battery\n", "user", "password", "otto", "--role", "viewer")


if __name__ == "__main__":
    harness.main()
