#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""The encryption policy with real key providers. A reboot kills a node's processes and removes its cached key."""
import json
import os
import pathlib
import signal
import socket
import subprocess
import unittest
from unittest import mock

import encrypted
import harness
import key_servers
import key_vault
import previous_release
import storage_key
import test_ui
import web
from key_servers import document

MARKER = "plaintext-marker-4711"
CONFLICT, DENIED, EXISTS, INVALID, NOT_YET = 5, 6, 4, 2, 15


def policy(*groups, **fields):
    return document("encryption-policy", "default", require=[{"any-of": group} for group in groups], **fields)


class Cluster(harness.NoGuests):
    """`environments` has further variables for the kedged of each node number."""

    def __init__(self, *args, environments=None, **options):
        self.environments = environments or {}
        super().__init__(*args, **options)

    def start(self, i):
        with mock.patch.dict(os.environ, self.environments.get(i, {})):
            super().start(i)


class Case(harness.ClusterCase):
    @classmethod
    def serve(cls, server):
        cls.addClassCleanup(server.close)
        return server

    def outage(self, server):
        server.stop()
        self.addCleanup(lambda: server.process or server.start())

    def members(self):
        return list(encrypted.status(self.c)["nodes"].values())

    def alerts(self, code):
        return sorted(a["object"] for a in self.c.alerts_with(code, self.c.leader()))

    def wait_healthy(self):
        def is_healthy(node):
            return (node["up"] and node["follows_policy"] and node["can_unlock"] and
                    all(provider["state"] == "ok" for provider in node["providers"]))

        self.c.wait_for(lambda: all(map(is_healthy, self.members())), 120, "every provider works for every node")

    def wait_unlocked(self, i):
        self.c.wait_for(lambda: self.c.status(i)["quorum"], 90, "n%d is unlocked and has a quorum" % i)

    def wait_locked(self, i, *words):
        def reason():
            done = self.c.command(i, "status", check=False)
            return done.returncode == CONFLICT and all(w in done.stderr for w in ("is locked", *words)) and done.stderr

        return self.c.wait_for(reason, 60, "n%d is locked: %s" % (i, words))

    def fail_over(self):
        """Reboots the leader, and returns it once the other nodes have accepted a change."""
        leader = self.c.wait_for(self.c.leader, 60, "there is a leader")
        encrypted.reboot(self.c, leader)
        self.c.wait_for(lambda: self.c.apply(leader % 3 + 1, document("secret", "after-failover", value=MARKER)), 60,
                        "another node leads")
        return leader

    def fails(self, code, words, *args, i=1, text=""):
        done = self.c.command(i, *args, check=False, text=text)
        self.assertEqual((done.returncode, words in done.stderr), (code, True), done.stderr)
        return done

    def plaintext(self, i, *more):
        markers = [MARKER.encode(), storage_key.PEM_KEY, *(text.encode() for text in more)]
        return storage_key.plaintext_files(self.c.node(i).dir, markers)

    def unlock_file(self, i):
        return pathlib.Path(self.c.node(i).dir, "unlock")


class Site(Case):
    """Requires the TPM, and one of the tang servers on site and at headquarters."""

    slow = True

    @classmethod
    def setUpClass(cls):
        cls.tpms = {i: cls.serve(key_servers.Tpm()) for i in (1, 2, 3)}
        cls.site, cls.hq = cls.serve(key_servers.Tang()), cls.serve(key_servers.Tang())
        power = socket.socket(socket.AF_UNIX)  # never listens; with it, a reboot is not refused for another reason
        cls.addClassCleanup(power.close)
        power.bind(cls.site.path + "/power")
        environments = {i: {**t.environment, "KEDGE_POWER_SOCKET": power.getsockname()} for i, t in cls.tpms.items()}
        c = cls.cluster = Cluster(3, name="encrypted-site", environments=environments)
        c.apply(1, key_servers.Tpm.provider("tpm", pcrs="7") + cls.site.provider("site") + cls.hq.provider("hq") +
                document("secret", "marked", value=MARKER))
        c.wait_for(lambda: c.command(1, "secret", "show", "marked", "--stale"), 60, "n1 has the secret")
        cls.before = storage_key.plaintext_files(c.node(1).dir, [MARKER.encode(), storage_key.PEM_KEY])
        cls.key = encrypted.start_enabling(c, "site,hq", "tpm")
        encrypted.wait_active(c)

    @classmethod
    def reboot(cls, i, changes_pcr=False):
        encrypted.power_off(cls.cluster, i)
        cls.tpms[i].stop()
        cls.tpms[i].start()
        if changes_pcr:
            cls.tpms[i].extend(7)
        cls.cluster.start(i)

    def test_the_site_restarts_without_headquarters(self):
        self.hq.process.send_signal(signal.SIGSTOP)  # it accepts connections, and never responds
        self.addCleanup(self.hq.process.send_signal, signal.SIGCONT)
        for i in self.tpms:
            encrypted.power_off(self.c, i)
        for i in self.tpms:
            self.reboot(i)
        self.c.wait_formed(120)
        self.c.command(1, "secret", "show", "marked")

    def test_a_stolen_node_stays_locked(self):
        self.assertEqual(len(self.before), 2, "the search finds plaintext")
        self.outage(self.site)
        self.outage(self.hq)
        leader = self.c.wait_for(self.c.leader, 60, "there is a leader")
        self.reboot(leader)
        others = [i for i in self.tpms if i != leader]
        self.c.wait_for(lambda: self.c.leader_of(others) in others, 60, "another node leads")
        self.c.apply(others[0], document("secret", "during-outage", value=MARKER))
        self.wait_locked(leader, "key provider site:", "key provider hq:", "kedge encryption unlock")
        self.assertEqual(self.plaintext(leader, self.key), {})
        with_url = self.plaintext(leader, self.site.url).get(self.site.url.encode(), ())
        self.assertEqual([path for path in with_url if not path.startswith("audit/")], [])

        self.c.kill(others[0])  # a restart without a reboot needs no provider
        self.c.start(others[0])
        self.wait_unlocked(others[0])
        self.c.wait_for(lambda: self.c.node(others[0]).name in self.alerts("unlock-failing"), 60, "an alert")
        self.fails(CONFLICT, "would stay locked", "node", "reboot", "n%d" % others[0], "--yes", i=others[0])
        metric = 'kedge_node_can_unlock{node="n%d"} 0' % others[0]
        self.c.wait_for(lambda: metric in self.c.command(others[0], "metrics").stdout, 60, "the metric")

        self.hq.start()
        self.wait_unlocked(leader)
        self.c.wait_for(lambda: self.c.command(leader, "secret", "show", "during-outage", "--stale"), 60,
                        "it has caught up")
        self.site.start()
        self.c.command(1, "encryption", "rewrap")

    def test_the_recovery_key_opens_a_node_whose_tpm_refuses(self):
        notify = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
        self.addCleanup(notify.close)
        notify.bind(self.c.root + "/notify")
        notify.settimeout(120)
        sealed = self.unlock_file(3).read_bytes()
        with mock.patch.dict(os.environ, NOTIFY_SOCKET=self.c.root + "/notify", WATCHDOG_USEC="30000000"):
            self.reboot(3, changes_pcr=True)
        self.wait_locked(3, "key provider tpm:")
        self.assertIn(b"WATCHDOG=1\nSTATUS=node n3 is locked",
                      next(m for m in iter(lambda: notify.recv(4096), None) if b"READY=1" in m))

        mistyped = self.key[:-1] + ("2" if self.key[-1] != "2" else "3")
        self.fails(INVALID, "mistyped", "encryption", "unlock", i=3, text=mistyped)
        self.fails(INVALID, "mistyped", "encryption", "unlock", i=3, text="")
        self.wait_locked(3)
        retyped = self.key.lower().replace("-", " ").replace("0", "o").replace("1", "l") + "\r\n"
        self.assertIn("is unlocked", self.c.command(3, "encryption", "unlock", text=retyped).stdout)
        self.wait_unlocked(3)
        self.c.wait_for(lambda: "encryption.unlock" in self.c.command(3, "audit", "ls").stdout, 60, "it is audited")
        self.assertIn("not locked", self.c.command(3, "encryption", "unlock", text=self.key).stdout)

        self.c.wait_for(lambda: self.unlock_file(3).read_bytes() != sealed, 60, "it seals its key to the new PCR")
        self.reboot(3, changes_pcr=True)
        self.wait_unlocked(3)
        self.reboot(3)
        self.c.command(3, "encryption", "unlock", text=self.key)
        self.wait_unlocked(3)
        self.c.command(1, "encryption", "rewrap", timeout=360)

    def test_what_is_refused(self):
        self.fails(CONFLICT, "cannot be turned off", "encryption-policy", "rm", "default")
        self.fails(CONFLICT, "in use", "key-provider", "rm", "hq")
        self.assertNotIn("Recovery key", self.fails(EXISTS, "already", "encryption", "enable", "site", "--yes").stdout)
        for text, words in ((policy(["tpm"]), "stolen"), (policy(["tpm", "site"]), "stolen"), (policy(), "at least"),
                            (policy(["site"], ["hq", "site"]), "twice"), (policy(["site"], []), "at least"),
                            (policy(["site"], recovery_public_key=self.key), "never put"),
                            (policy(["site"]).replace("default", "second"), "name it default"),
                            (policy(["local"]) + key_servers.Tpm.provider("local"), "stolen")):
            self.assertNotIn(self.key, self.fails(INVALID, words, "apply", "-f", "-", text=text).stderr)
        self.c.command(1, "diff", "-f", "-", text=self.c.command(1, "get", "encryption-policy", "default").stdout)
        self.c.command(1, "diff", "-f", "-", text=policy(["site", "hq"], ["tpm"]))

        for role in ("viewer", "operator"):
            context = "%s/%s.kedge" % (self.c.root, role)
            self.c.command(1, "cert", "issue", role, "--role", role, "--output", context)
            shown = self.c.command(1, "encryption", "status", "--context", context).stdout
            self.assertIn("(site or hq) and tpm", shown)
            self.fails(DENIED, "admin", "encryption", "rewrap", "--context", context)
            self.fails(DENIED, "role", "encryption-policy", "rm", "default", "--context", context)
            done = self.fails(DENIED, "admin", "encryption", "recovery-key", "--yes", "--context", context)
            self.assertEqual(done.stdout, "")


class Changes(Case):
    """Each case starts and ends with a policy that requires one of two tang servers."""

    slow = True

    @classmethod
    def setUpClass(cls):
        cls.site, cls.hq = cls.serve(key_servers.Tang()), cls.serve(key_servers.Tang())
        c = cls.cluster = Cluster(3, name="encrypted-changes", spare=2)
        c.apply(1, cls.site.provider("site") + cls.hq.provider("hq") + document("secret", "marked", value=MARKER))
        cls.key_file = pathlib.Path(c.root, "recovery-key")
        c.command(1, "encryption", "enable", "site,hq", "--yes", "--output", str(cls.key_file), "--no-wait")
        encrypted.wait_active(c)

    def setUp(self):
        super().setUp()
        self.wait_healthy()

    def reboots(self, i):
        encrypted.reboot(self.c, i)
        self.wait_unlocked(i)

    def test_rewrap_after_a_key_rotation(self):
        self.outage(self.hq)
        self.site.rotate()
        self.c.apply(1, self.site.provider("site"))
        self.fails(NOT_YET, "keep the providers' old keys", "encryption", "rewrap")
        self.c.wait_for(lambda: self.alerts("key-provider-failing") == ["n1", "n2", "n3"], 60, "three alerts")
        self.site.delete_hidden_keys()
        self.reboots(2)

        self.hq.start()  # its slot has survived the rewrap
        self.outage(self.site)
        self.reboots(3)
        self.site.start()
        self.c.command(1, "encryption", "rewrap")

    def test_a_policy_that_does_not_work_is_not_applied(self):
        with key_servers.Tang() as dead:
            dead.stop()
            self.c.apply(1, dead.provider("dead") + policy(["dead"]))
            self.c.wait_for(lambda: self.alerts("encryption-pending") == ["n1", "n2", "n3"], 60, "alerts")
            self.c.wait_for(lambda: all(node["checked"] for node in self.members()), 60, "every node has tried it")
            shown = self.c.command(1, "encryption", "status").stdout
            for words in ("requires dead.", "still depends on: site, hq", "check now"):
                self.assertIn(words, shown)
            self.fails(CONFLICT, "in use by node n1", "key-provider", "rm", "site")
            self.reboots(2)
            dead.start()
            self.wait_healthy()
            self.assertEqual([node["depends_on"] for node in self.members()], [["dead"]] * 3)
            dead.stop()
            encrypted.reboot(self.c, 2)  # now the removed providers open nothing
            self.wait_locked(2, "key provider dead:")
            dead.start()
            self.wait_unlocked(2)
            self.c.apply(1, policy(["site", "hq"]))
            self.wait_healthy()
        self.c.command(1, "key-provider", "rm", "dead")

    def test_the_periodic_check_repairs_the_file_and_notices_an_outage(self):
        self.c.apply(1, policy(["site", "hq"], check_interval="2s"))
        self.addCleanup(self.c.apply, 1, policy(["site", "hq"]))
        self.wait_healthy()
        self.unlock_file(2).unlink()
        self.unlock_file(3).write_bytes(b"damaged")
        self.c.wait_for(lambda: min(self.unlock_file(i).stat().st_size for i in (2, 3)) > 100, 60, "they are rewritten")
        self.outage(self.hq)
        self.c.wait_for(lambda: "n1" in self.alerts("key-provider-failing"), 60, "an alert")
        self.reboots(3)
        self.hq.start()

    def test_the_recovery_key_is_replaced_during_an_outage(self):
        old = self.key_file.read_text()
        self.assertEqual(self.key_file.stat().st_mode & 0o777, 0o600)
        self.fails(EXISTS, "nothing was changed", "encryption", "recovery-key", "--yes", "--output", str(self.key_file))
        self.fails(INVALID, "not confirmed", "encryption", "recovery-key")
        with open("/dev/full", "wb") as full:
            self.assertNotEqual(0, subprocess.run(
                [harness.BUILD + "/kedge", "encryption", "recovery-key", "--yes", "--dir", self.c.node(1).dir],
                stdout=full, stderr=subprocess.DEVNULL, check=False, timeout=120).returncode)
        self.assertIn(encrypted.status(self.c)["recovery_key_id"], old)

        saved = self.c.command(1, "get", "encryption-policy", "default").stdout
        self.outage(self.site)
        self.outage(self.hq)
        printed = self.c.command(1, "encryption", "recovery-key", "--yes", timeout=120).stdout
        self.fails(INVALID, "differs from the cluster's", "apply", "-f", "-", text=saved)
        self.fails(CONFLICT, "in use", "key-provider", "rm", "hq")
        encrypted.reboot(self.c, 2)
        self.fails(DENIED, "needs the recovery key " + encrypted.status(self.c, 1)["recovery_key_id"],
                   "encryption", "unlock", i=2, text=old)
        self.wait_locked(2)
        self.key_file.write_text(old + printed, encoding="utf-16")
        self.c.command(2, "encryption", "unlock", "-f", str(self.key_file))
        self.wait_unlocked(2)
        self.key_file.write_text(old + printed)
        self.site.start()
        self.hq.start()
        self.reboots(3)  # the providers' slots are still there
        self.c.command(1, "encryption", "rewrap")

    def test_join_replace_remove_and_reset(self):
        self.assertIn("needs the recovery key after a reboot", self.c.join(4, self.c.token(1)).stderr)
        self.assertEqual(self.plaintext(4), {})
        self.assertTrue(self.unlock_file(4).exists())
        self.c.start(4)
        self.wait_healthy()
        self.reboots(4)
        self.assertEqual(self.plaintext(4), {})

        encrypted.power_off(self.c, 4)
        token = self.c.wait_for(lambda: self.c.token(1, "--replace", "n4"), 90, "n4 counts as dead", poll=0.3)
        self.c.join(5, token)
        self.assertEqual(encrypted.status(self.c)["nodes"]["n4"]["state"], "joining")
        saved = self.unlock_file(5).read_bytes()
        self.unlock_file(5).write_bytes(b"damaged")
        encrypted.reboot(self.c, 5)
        self.wait_locked(5, "from a copy of this node")
        self.unlock_file(5).write_bytes(saved)
        self.wait_locked(5, "no key provider has wrapped", "yet. Enter the recovery key")
        self.c.command(5, "encryption", "unlock", "-f", str(self.key_file))
        self.wait_healthy()
        self.assertEqual(self.plaintext(5), {})

        self.c.command(1, "node", "remove", "n4", "--yes", timeout=120)
        self.assertEqual([node["name"] for node in self.members()], ["n1", "n2", "n3"])
        self.c.command(5, "node", "reset", "--yes", "--force")
        self.assertFalse(self.unlock_file(5).exists())

        self.c.join(5, self.c.token(1, "--role", "witness"))
        self.assertFalse(self.unlock_file(5).exists())
        self.assertEqual(len(self.members()), 3)
        self.c.wait_for(lambda: self.c.command(1, "node", "remove", "n5", "--yes"), 90, "it is removed", poll=0.3)


class Enabling(Case):
    @classmethod
    def setUpClass(cls):
        cls.tang = cls.serve(key_servers.Tang())
        cls.cluster = Cluster(3, name="encrypted-enabling")

    def test_a_leader_dies_during_enabling_and_then_the_majority(self):
        c = self.c
        c.apply(1, self.tang.provider("tang") + document("secret", "marked", value=MARKER))
        self.fails(3, "not found", "encryption", "enable", "missing", "--yes")
        self.fails(INVALID, "invalid group", "encryption", "enable", "tang,", "--yes")
        self.fails(INVALID, "not confirmed", "encryption", "enable", "tang")
        self.fails(INVALID, "cannot enable encryption: ", "encryption", "enable", "tang,tang", "--yes")
        self.fails(INVALID, "kedge encryption enable", "apply", "-f", "-", text=policy(["tang"]))

        self.tang.stop()  # nothing depends on a policy that no node could apply
        done = self.fails(NOT_YET, "not every node", "encryption", "enable", "tang", "--yes")
        self.assertIn("Recovery key", done.stdout)
        self.assertEqual(self.alerts("encryption-pending"), ["n1", "n2", "n3"])
        self.fails(EXISTS, "kedge encryption-policy rm default", "encryption", "enable", "tang", "--yes")
        c.command(1, "encryption-policy", "rm", "default")
        self.assertEqual((encrypted.status(c)["state"], self.unlock_file(1).exists()), ("off", False))
        self.tang.start()

        leader = c.wait_for(c.leader, 60, "there is a leader")
        others = [i for i in (1, 2, 3) if i != leader]
        key = encrypted.start_enabling(c, "tang")
        encrypted.power_off(c, leader)
        c.wait_for(lambda: [n["state"] for n in self.members()].count("encrypted") >= 2, 120, "two nodes are encrypted")
        status = encrypted.status(c)
        self.assertEqual(status["state"] == "active", status["nodes"]["n%d" % leader]["state"] == "encrypted")
        self.fails(CONFLICT, "in use", "encryption-policy", "rm", "default", i=others[0])
        c.start(leader)
        encrypted.wait_active(c)
        self.assertEqual([self.plaintext(i) for i in (1, 2, 3)], [{}, {}, {}])

        for i in (1, 2, 3):
            encrypted.power_off(c, i)
        self.tang.stop()
        saved = self.unlock_file(1).rename(c.root + "/unlock")
        c.start(1)
        self.wait_locked(1, "from a copy of this node")
        self.fails(INVALID, "from a copy of this node", "encryption", "unlock", text=key)
        saved.rename(self.unlock_file(1))
        c.command(1, "encryption", "unlock", text=key)
        c.wait_for(lambda: c.status(1, stale=True), 60, "n1 runs")
        c.wait_for(lambda: "it may be locked" in c.command(1, "status", check=False).stdout, 60, "status has the hint")
        self.assertIn("may only be LOCKED: n2, n3.", c.command(1, "recover", "--yes", timeout=240).stdout)
        encrypted.wait_active(c)
        self.assertEqual((len(self.members()), self.plaintext(1)), (1, {}))


@unittest.skipUnless(key_servers.has_vault(), "Vault is not installed")
class VaultAtHeadquarters(Case):
    slow = True
    step_needs = ("servers",)

    @classmethod
    def setUpClass(cls):
        cls.vault = cls.serve(key_servers.Vault())
        cls.cluster = Cluster(3, name="encrypted-vault")

    def reboots(self, i):
        encrypted.reboot(self.c, i)
        self.wait_unlocked(i)

    def test_rotation_outage_and_wrong_credentials(self):
        c, vault = self.c, self.vault
        c.apply(1, vault.provider("hq"))
        encrypted.start_enabling(c, "hq")
        encrypted.wait_active(c)

        vault.call("POST", "transit/keys/kedge/rotate")
        c.command(1, "encryption", "rewrap")
        vault.call("POST", "transit/keys/kedge/config", min_decryption_version=2)
        vault.stop()
        leader = self.fail_over()
        self.wait_locked(leader, "sealed")
        vault.start()
        self.wait_unlocked(leader)

        # Five failed logins would lock the role, also for the secret ID that the slots still have.
        def third_node_is_spared(value):
            c.apply(1, document("secret", "hq-login", value=value) + policy(["hq"], check_interval="1s"))
            c.wait_for(lambda: all(n["checked"] and n["providers"][0]["state"] == "rejected" for n in self.members()),
                       60, "it is rejected")
            return "not tried" in self.members()[2]["providers"][0]["error"]

        # It does not wait for a node to which it has no link at that moment.
        self.assertTrue(any(third_node_is_spared("wrong%d" % i) for i in range(3)))
        for i in (1, 2, 3):
            self.reboots(i)
        self.assertEqual(vault.call("GET", "sys/locked-users")["data"]["total"], 0)
        secret_id = vault.call("POST", "auth/approle/role/hq/secret-id")["data"]["secret_id"]
        c.apply(1, document("secret", "hq-login", value=secret_id) + policy(["hq"]))
        self.wait_healthy()

        vault.call("POST", "auth/approle/role/hq/secret-id/destroy", secret_id=secret_id)
        encrypted.reboot(c, 3)
        for _ in range(6):
            self.wait_locked(3, "rejected the")
            c.kill(3)
            c.start(3)
        self.assertEqual(vault.call("GET", "sys/locked-users")["data"]["total"], 0)
        vault.call("POST", "auth/approle/role/hq/custom-secret-id", secret_id=secret_id)
        self.wait_locked(3, "rejected the")
        next(storage_key.private_dir(c.node(3).dir).glob("rejected-*")).write_bytes(bytes(8))  # the pause is over
        self.wait_unlocked(3)


class TokenAndKeyVault(Case):
    """Requires each node's SoftHSM token, and the stand-in for Azure Key Vault."""

    @classmethod
    def setUpClass(cls):
        cls.tokens = {i: cls.serve(key_servers.SoftHsm()) for i in (1, 2, 3)}
        cls.azure = cls.serve(key_vault.KeyVault())
        cls.cluster = Cluster(3, name="encrypted-token", environments={i: t.environment for i, t in cls.tokens.items()})

    def test_a_failover_and_a_reboot_with_each_provider_down(self):
        self.c.apply(1, self.tokens[1].provider("token") + self.azure.provider("azure"))
        encrypted.start_enabling(self.c, "azure", "token")
        encrypted.wait_active(self.c)
        for server in (self.azure, *self.tokens.values()):
            server.stop()
        leader = self.fail_over()
        self.wait_locked(leader, "key provider token")
        self.tokens[leader].start()
        self.wait_locked(leader, "key provider azure")
        self.assertEqual(self.plaintext(leader, self.azure.SECRET), {})
        self.azure.start()
        self.wait_unlocked(leader)


class Upgrade(Case):
    slow = True
    step_needs = (previous_release.STEP,)

    @classmethod
    def setUpClass(cls):
        class Old(previous_release.Cluster):
            configure = harness.NoGuests.configure

        cls.tang = cls.serve(key_servers.Tang())
        cls.cluster = Old(3, "encrypted-upgrade")

    def test_the_state_of_the_previous_release_is_encrypted(self):
        c = self.c
        c.wait_for(c.has_room, 60, "all nodes have reported their disks")
        c.apply(1, document("secret", "marked", value=MARKER) + document("volume", "data", size="1MiB"))
        for node in c.nodes:
            previous_release.install(node, harness.BUILD)
        c.restart_with("upgrade", "way-back", "1s")
        c.wait_formed()
        self.assertEqual(len(self.plaintext(1)), 2)

        c.apply(1, self.tang.provider("tang"))
        printed = c.command(1, "encryption", "enable", "tang", "--yes", "--json", timeout=360).stdout
        self.assertEqual(json.loads(printed)["recovery_key_id"], encrypted.status(c)["recovery_key_id"])
        self.assertEqual([self.plaintext(i) for i in (1, 2, 3)], [{}, {}, {}])
        for i in (1, 2, 3):
            encrypted.reboot(c, i)
        c.wait_formed(120)
        c.command(1, "diff", "-f", "-", text=document("secret", "marked", value=MARKER))
        c.command(1, "volume", "show", "data")


class Page(test_ui.UiCase):
    slow = True
    nodes = 1

    @classmethod
    def create_cluster(cls):
        return harness.NoGuests(1, name="encrypted-page")

    def test_status_and_rewrap(self):
        encryption = self.enterContext(encrypted.enable(self.c))
        self.c.wait_for(web.Client(self.c.node(1)).is_up, 60, "HTTP is on again")
        self.log_in()
        for link in ("Settings", "Security", "Encryption"):
            self.b.click(link)
        self.b.shows("tang: ok", "tbody")
        encryption.tang.stop()
        self.b.click("Rewrap")
        self.b.click("Rewrap", "dialog button")
        self.b.shows("tang: unreachable", "tbody")


if __name__ == "__main__":
    harness.main()
