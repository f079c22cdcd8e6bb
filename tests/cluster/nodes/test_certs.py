#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Certificates: renewal under wrong clocks, revocation, and CA rotation with faults (P6, P8)."""
import contextlib
import datetime
import pathlib
import shutil
import time
import unittest
from unittest import mock

import certs
import disks
import harness
import moves
import previous_release
import rpc
import test_ui
import web
from certs import DAY, YEAR

PEER = "kedge-peer/%d" % previous_release.current_level()
MEMBER_PROTOCOLS = (PEER, "kedge-bulk/1", "kedge-snapshot/1")
WITNESS = 3


class Case(unittest.TestCase):
    nodes, spare = 3, 0

    @classmethod
    def create_cluster(cls):
        return harness.NoGuests(cls.nodes, name=cls.__name__, spare=cls.spare)

    @classmethod
    def setUpClass(cls):
        cls.c = cls.create_cluster()
        cls.addClassCleanup(cls.c.close)

    def setUp(self):
        for i in range(1, self.c.size + 1):
            if not self.c.node(i).is_running:
                self.c.start(i)
        self.c.wait_formed()
        certs.wait_pinned(self.c)

    def change(self, i, *args):
        return self.c.wait_for(lambda: self.c.command(i, *args), 60, "kedge %s" % " ".join(args))

    def issue(self, name, *options, i=1):
        """Repeated if an election has kept it out of the list."""
        def attempt():
            file = "%s/%s-%d.kedge" % (self.c.root, name, time.monotonic_ns())
            return not self.c.command(i, "cert", "issue", name, "--output", file, *options).stderr and file

        return self.c.wait_for(attempt, 60, "a certificate is issued")

    def symbol(self, file, i=1):
        """The error of a request with this certificate, or None."""
        with contextlib.closing(rpc.Client(self.c.node(i).listen, file, timeout=harness.COMMAND_S)) as client:
            error = client.call("status", stale=True)[0]
        return error and error["symbol"]

    def wait_symbol(self, file, symbol):
        def agree():
            with contextlib.suppress(OSError):  # a revoked connection may be closed before it is told why
                return all(self.symbol(file, i) == symbol for i in range(1, self.nodes + 1))

        self.c.wait_within(agree, 50, "every node answers %s" % symbol)

    def log_in(self, file, i):
        """A web session that is derived from the certificate."""
        browser = web.Client(self.c.node(i))
        with contextlib.closing(rpc.Client(self.c.node(i).listen, file, timeout=harness.COMMAND_S)) as client:
            self.assertEqual(browser.log_in(code=client.call("user.link")[1]["code"]).status, 200)
        return browser

    def alerts(self, code, i=1):
        return {alert["object"]: alert["text"] for alert in self.c.alerts_with(code, i)}

    def wait_closed(self, connection):
        with contextlib.suppress(ConnectionError):
            while connection.recv(4096):
                pass
        connection.close()


class Revocation(Case):
    nodes = 2

    def rows(self, name):
        return [row for row in certs.listing(self.c)["certificates"] if row["name"] == name]

    def test_the_list_and_the_metrics(self):
        file = self.issue("lena", "--role", "operator", "--expires", "30d")
        expires = certs.load(file).not_valid_after
        row = self.rows("lena")[-1]
        self.assertEqual((row["kind"], row["role"], row["state"], row["expires"][:19]),
                         ("user", "operator", "valid", expires.isoformat()))
        self.assertRegex(self.change(2, "cert", "ls").stdout, r"user +lena +operator +- +%s " % row["id"][:16])
        admin = web.client(self.c)
        kinds = {row["kind"] for row in admin.ok("GET", "/v1/certificates")["certificates"]}
        self.assertEqual(kinds, {"node", "admin", "user"})
        self.assertEqual(web.client(self.c, role="operator").request("GET", "/v1/certificates").status, 403)
        line = 'kedge_certificate_expiry_timestamp_seconds{kind="user",name="lena"} %d\n'
        seconds = expires.replace(tzinfo=datetime.timezone.utc).timestamp()
        self.c.wait_for(lambda: line % seconds in self.c.kedge(1, "metrics", json=False), 30, "the metric is there")
        for labels in ('kind="ca"}', 'kind="node",name="n2"}', 'kind="admin",name="n1"}'):
            self.assertIn(labels, self.c.kedge(1, "metrics", json=False))

    def test_connections_and_sessions_end(self):
        c = self.c
        admin = web.client(c, 2)
        file, other = self.issue("otto", "--expires", "20d"), self.issue("otto", "--expires", "40d")
        idle = certs.connect(c.node(2), "kedge-ctl/1", file)
        session, other_session = self.log_in(file, 2), self.log_in(other, 2)
        direct = web.Client(c.node(2), certificate=file)
        watch = session.websocket("/v1/watch")
        web.first_status(watch)
        direct.ok("GET", "/v1/status")
        expires = certs.load(file).not_valid_after.isoformat()
        key = next(row["id"] for row in self.rows("otto") if row["expires"].startswith(expires))

        admin.ok("POST", "/v1/certificates/revoke", {"id": key[:16]})
        for detail in ("name=otto role=viewer id=" + key, "name=otto id=" + key[:16]):
            c.wait_for(lambda detail=detail: detail in c.command(1, "audit", "ls", "--json").stdout, 30, "audited")
        self.wait_closed(idle)
        web.close_code(watch)
        self.wait_symbol(file, "denied")
        self.assertEqual([client.once("GET", "/v1/session").status for client in (session, direct, other_session)],
                         [401, 401, 200])
        self.wait_symbol(other, None)
        c.wait_for(lambda: "is revoked" in c.command(1, "status", "--context", file, check=False).stderr, 30,
                   "the client is told why")

    def test_certificates_of_earlier_releases(self):
        ca = certs.Authority(self.c, 1)
        by_file, by_name, listed = ca.issue("admin:eve"), ca.issue("viewer:eve"), self.issue("eve")
        self.change(2, "cert", "revoke", "-f", by_file)
        self.wait_symbol(by_file, "denied")
        self.wait_symbol(by_name, None)
        self.assertNotIn("no listed", self.change(2, "cert", "revoke", "--name", "eve").stderr)
        self.assertIn("no listed user certificate", self.change(2, "cert", "revoke", "--name", "evee").stderr)
        self.wait_symbol(by_name, "denied")
        self.wait_symbol(listed, "denied")
        self.wait_symbol(self.issue("eve"), None)

    def test_refusals(self):
        node = self.rows("n2")[0]["id"]
        for args, text in ((["revoke"], "specify one of"), (["revoke", "xyz"], "invalid certificate ID"),
                           (["revoke", "0" * 16], "not found"), (["revoke", node], "kedge node remove"),
                           (["revoke", "--name", "a b"], "invalid name"),
                           (["revoke", "-f", str(certs.path(self.c, 1, "node.key"))], "no PEM certificate"),
                           (["pin", "n2", "-f", str(certs.path(self.c, 1, "node.crt"))], "does not belong to n2"),
                           (["pin", "n2", "-f", certs.Authority(self.c, 1).issue("node:2")], "another key"),
                           (["rotate-ca"], "not confirmed")):
            self.assertIn(text, self.c.command(1, "cert", *args, check=False).stderr)


class RemoteRotation(Case):
    nodes = 1

    def test_a_context_can_start_the_rotation_that_invalidates_it(self):
        file, before = self.issue("adam", "--role", "admin"), certs.listing(self.c, 1)["ca"]["id"]
        self.assertIn("started", self.c.command(1, "cert", "rotate-ca", "--yes", "--context", file).stdout)
        certs.wait_rotated(self.c, [1])
        self.assertNotEqual(certs.listing(self.c, 1)["ca"]["id"], before)
        self.assertNotEqual(self.c.command(1, "cert", "ls", "--context", file, check=False).returncode, 0)


class DamagedFiles(Case):
    """With two nodes, one refused member is a lost quorum."""
    nodes = 2

    def pinned_trust(self, c):
        """The file of n1, once it has every pin, and the pin of the last node."""
        certs.wait_pinned(c)
        pins = {row["name"]: row["id"].encode() for row in certs.listing(c)["certificates"] if row["kind"] == "node"}
        file = certs.path(c, 1, "trust")
        c.wait_for(lambda: file.exists() and all(pin in file.read_bytes() for pin in pins.values()), 60,
                   "n1 has stored the pins")
        return file.read_bytes(), pins["n%d" % c.size]

    def start_with(self, i, name, content):
        self.c.kill_node(i)
        certs.path(self.c, i, name).write_bytes(content)
        self.c.start(i)

    def test_a_wrong_trust_file_is_replaced(self):
        c = self.c
        good, pin = self.pinned_trust(c)
        with harness.NoGuests(1, name="certs-other") as other:
            foreign = self.pinned_trust(other)[0]
        flipped = good.replace(pin, bytes([pin[0] ^ 1]) + pin[1:])
        for i, content in ((1, flipped), (2, foreign), (1, good[:3]), (1, bytes(1 << 20))):
            self.start_with(i, "trust", content)
            c.wait_formed()
            c.wait_for(lambda i=i: certs.path(c, i, "trust").read_bytes() == good, 60, "the file is replaced")

    def test_a_certificate_for_a_project_needs_a_quorum(self):
        """It would not be listed, and so outlive its project."""
        c, issue = self.c, ("cert", "issue", "otto", "--output", "-")
        c.kill_node(2)
        self.addCleanup(c.wait_formed)
        self.addCleanup(c.start, 2)
        c.wait_for(lambda: not c.status(1)["quorum"], 60, "the quorum is lost")
        self.assertIn("no quorum", c.refusal(1, *issue, "--project", "shop").stderr)
        self.assertIn("not listed", c.command(1, *issue).stderr)

    def test_a_member_with_another_key_is_told(self):
        c = self.c
        self.pinned_trust(c)
        pem = pathlib.Path(certs.Authority(c, 1).issue("node:1")).read_bytes()
        cert, key = pem[:pem.index(b"-----BEGIN PRIVATE")], pem[pem.index(b"-----BEGIN PRIVATE"):]
        self.addCleanup(self.start_with, 1, "node.crt", certs.path(c, 1, "node.crt").read_bytes())
        self.addCleanup(certs.path(c, 1, "node.key").write_bytes, certs.path(c, 1, "node.key").read_bytes())
        certs.path(c, 1, "node.key").write_bytes(key)
        self.start_with(1, "node.crt", cert)
        c.wait_for(lambda: "has pinned another key" in pathlib.Path(c.node(1).log).read_text(encoding="utf-8"), 60,
                   "its log has the cause")

    def test_rotation_needs_the_first_key_on_one_node(self):
        c = self.c
        key = certs.path(c, 1, "ca.key").read_bytes()
        for i in (1, 2):
            c.kill_node(i)
            certs.path(c, i, "ca.key").unlink()
            c.start(i)
        c.wait_for(lambda: "restore pki/ca.key" in c.command(1, "cert", "rotate-ca", "--yes", check=False).stderr, 60,
                   "the rotation is refused")
        self.start_with(2, "ca.key", key)
        c.wait_formed()
        certs.rotate(c, 2)
        certs.wait_rotated(c, (1, 2))


class CombinedFile(Case):
    nodes = 1

    def test_renewal_does_not_overwrite_a_key(self):
        c, file = self.c, certs.path(self.c, 1, "node.crt")
        c.kill_node(1)
        combined = file.read_bytes() + certs.path(c, 1, "node.key").read_bytes()
        file.write_bytes(combined)
        with certs.shifted(c, 20 * YEAR):
            c.start(1)
        c.wait_for(lambda: "also contains a private key" in pathlib.Path(c.node(1).log).read_text("utf-8"), 60,
                   "the renewal is refused")
        self.assertEqual(file.read_bytes(), combined)


class LostRecord(Case):
    nodes = 1

    def test_a_renewal_keeps_the_cross_certificate(self):
        c, file = self.c, certs.path(self.c, 1, "node.crt")
        certs.wait_pinned(c)
        certs.rotate(c, 1)
        certs.wait_rotated(c, (1,))
        c.kill_node(1)
        before, log = certs.load(file), pathlib.Path(c.node(1).log)
        log.write_bytes(b"")
        certs.path(c, 1, "trust").unlink()
        with certs.shifted(c, 20 * YEAR):
            c.start(1)
        c.wait_for(lambda: certs.load(file) != before and file.read_bytes().count(b"BEGIN CERTIFICATE") == 2, 60,
                   "the certificate is renewed")
        renewals = log.read_text("utf-8").count("renewed the certificate %s" % file)
        self.assertLessEqual(renewals, 1, "the first renewal was incomplete")


class Rotation(Case):
    slow = True
    spare = 3

    def replicas(self):
        return {path.name: path.stat().st_ino for path in pathlib.Path(self.c.node(3).dir, "volumes").rglob("data")}

    def test_a_stolen_node_gets_no_one_in(self):
        c = self.c
        c.join(4, self.change(1, "token").stdout.strip())
        c.start(4)
        certs.wait_pinned(c)
        stolen, token, admin = certs.Authority(c, 4), self.change(1, "token").stdout.strip(), web.client(c)
        user, stranger, forged = stolen.issue("admin:mallory"), stolen.issue("node:9"), stolen.issue("node:2")
        own = stolen.issue("node:4", certs.path(c, 4, "node.key"))
        doors = [(p, stranger) for p in MEMBER_PROTOCOLS] + [("kedge-ctl/1", user), ("http/1.1", user)]
        for protocol, file in doors:
            c.wait_for(lambda p=protocol, f=file: certs.accepts(c.node(1), p, f), 30, "the CA opens " + protocol)
        session, idle = self.log_in(user, 1), certs.connect(c.node(1), "kedge-ctl/1", user)
        outdated = self.issue("otto", "--role", "viewer")
        c.kill_node(4)
        c.wait_for(lambda: "kedge node remove n4" in c.command(1, "cert", "rotate-ca", "--yes", check=False).stderr,
                   30, "a member that is down stops the rotation")
        self.change(1, "node", "remove", "n4", "--yes")
        c.start(4)  # in the thief's hands
        self.addCleanup(c.kill_node, 4)

        certs.rotate(c, 2)
        certs.wait_rotated(c, (1, 2, 3))
        self.wait_closed(idle)
        renewed = web.client(c, bearer=admin.headers["Authorization"].split()[1])
        self.assertEqual(renewed.once("GET", "/v1/session", headers={"Authorization": "", **session.headers}).status,
                         401)
        foreign = certs.Authority(c, 1, is_foreign=True).issue("node:2", certs.path(c, 2, "node.key"))
        doors += [(p, f) for p in MEMBER_PROTOCOLS for f in (forged, own, foreign)]
        self.assertEqual([door for door in doors if certs.accepts(c.node(1), *door)], [])
        self.assertFalse(certs.accepts(c.node(3), "kedge-ctl/1", user))
        self.assertIn("rejected the token", c.join(6, token, check=False).stderr)
        for i in (1, 2, 3, 4):
            self.assertEqual(certs.holders(c.node(i).dir, certs.path(c, 1, "ca.key")),
                             set() if i == 4 else {"pki/ca.key", "pki/keyring"})

        c.kill_node(4)  # the context's last address
        self.assertRegex(c.command(1, "vm", "ls", "--context", outdated, check=False).stderr, "cert issue.*X509")

        fresh = self.issue("anna", "--role", "admin", i=3)
        self.change(1, "status", "--context", fresh)
        web.Client(c.node(1), certificate=fresh).ok("GET", "/v1/status")
        self.assertTrue(certs.has_signed(*(certs.load(certs.path(c, 1, name)) for name in ("ca.crt", "admin.crt"))))

    def test_members_that_were_off_return(self):
        c = self.c
        c.wait_for(lambda: c.apply(1, "kind: volume\nname: data\nsize: 4MiB\nreplicas: 3\n"), 60, "a volume exists")
        c.wait_for(lambda: disks.is_whole(c, 1, "data"), 60, "its replicas are in sync")
        replicas = self.replicas()
        self.assertTrue(replicas)
        c.join(5, self.change(1, "token").stdout.strip())  # it has never connected, so it is not pinned
        c.kill_node(3)
        for _ in range(2):
            said = certs.rotate(c, 1, "--force")
        self.assertIn("n3 is down, and gets its certificate when it returns", said)
        self.assertIn("n5 is down, and needs kedge cert pin", said)
        c.wait_for(lambda: set(self.alerts("ca-rotation-incomplete")) == {"n3", "n5"}, 30, "both are reported")
        c.wait_for(lambda: "\nkedge_ca_rotation 1" in c.kedge(1, "metrics", json=False), 30, "the metric shows it")

        c.start(3)
        c.wait_for(lambda: certs.states(c, 3)["n3"] == "valid" and disks.is_whole(c, 3, "data"), 60, "n3 is back")
        self.assertEqual(self.replicas(), replicas)
        self.change(1, "cert", "pin", "n5", "-f", str(certs.path(c, 5, "node.crt")))
        shutil.copy(certs.path(c, 1, "trust"), certs.path(c, 5, "trust"))
        c.start(5)
        certs.wait_rotated(c, (1, 2, 3, 5))
        c.wait_for(lambda: not self.alerts("ca-rotation-incomplete"), 30, "the alert ends")
        c.kill_node(5)
        self.change(1, "node", "remove", "n5", "--yes")

    def test_a_new_leader_replaces_a_lost_key(self):
        c = self.c
        certs.rotate(c, 1)
        certs.wait_rotated(c, (1, 2, 3))
        old = certs.listing(c)["ca"]["id"]
        for i in (1, 2, 3):  # none can store a key
            certs.path(c, i, "keyring").rename(certs.path(c, i, "aside"))
            certs.path(c, i, "keyring").mkdir()
        certs.rotate(c, 1, "--no-wait")
        lost = c.wait_for(lambda: {certs.listing(c)["ca"]["id"]} - {old, None}, 60, "a CA is generated")
        self.assertEqual(certs.listing(c)["ca"]["rotation"], "replacing")
        for i in (1, 2, 3):
            c.kill_node(i)
            certs.path(c, i, "keyring").rmdir()
            certs.path(c, i, "aside").rename(certs.path(c, i, "keyring"))
        for i in (2, 3):
            c.start(i)
        c.wait_for(lambda: certs.listing(c, 2)["ca"]["rotation"] == "waiting", 60, "n2 and n3 have a CA")
        self.assertNotIn(certs.listing(c, 2)["ca"]["id"], {old, *lost})
        c.start(1)
        certs.wait_rotated(c, (1, 2, 3))

    def test_a_crash_after_each_file(self):
        c = self.c
        order = ("trust", "ca.crt", "keyring", "ca.key", "admin.crt", "node.crt")
        before = {name: certs.path(c, 1, name).read_bytes() for name in order if certs.path(c, 1, name).exists()}
        certs.rotate(c, 1)
        certs.wait_rotated(c, (1, 2, 3))
        key = certs.path(c, 1, "ca.key").read_bytes()
        for written in range(len(order)):
            c.kill_node(1)
            for name in order[written:]:
                certs.path(c, 1, name).unlink()
                if name in before:
                    certs.path(c, 1, name).write_bytes(before[name])
            c.start(1)
            certs.wait_rotated(c, (1, 2, 3), 2)
            self.assertEqual(certs.path(c, 1, "ca.key").read_bytes(), key)
            self.assertTrue(certs.has_signed(*(certs.load(certs.path(c, 1, n)) for n in ("ca.crt", "admin.crt"))))


class Witnessed(Case):
    """Two nodes and a witness."""

    @classmethod
    def create_cluster(cls):
        c = harness.NoGuests(2, name=cls.__name__, spare=1)
        c.join(WITNESS, c.wait_for(lambda: c.token(1, "--role", "witness"), 30, "there is a token"))
        return c

    def setUp(self):
        self.restart({1: 0, 2: 0, WITNESS: 0})
        certs.wait_pinned(self.c)

    def restart(self, shifts):
        c = self.c
        for i in (1, 2, WITNESS):
            c.kill_node(i)
        for i, seconds in shifts.items():
            with certs.shifted(c, seconds) if seconds else contextlib.nullcontext():
                c.start(i)
        c.wait_for(lambda: all(c.status(i)["quorum"] for i in shifts), 60, "all have a quorum")
        if len(shifts) == 3:
            c.wait_for(lambda: c.status(1)["may_fail"] == "Any one node may fail.", 60, "all three vote")
            applied = self.put_secret(1, "formed")
            c.wait_for(lambda: all(c.status(i, stale=True)["applied"] >= applied for i in shifts), 60,
                       "all have the log")

    def put_secret(self, i, name):
        text = "kind: secret\nname: %s\nvalue: at-%d\n" % (name, time.monotonic_ns())
        self.c.wait_for(lambda: self.c.apply(i, text), 60, "n%d stores a secret" % i)
        return self.c.status(i)["applied"]

    def expiry(self, i, name="node.crt"):
        return certs.load(certs.path(self.c, i, name)).not_valid_after.timestamp() - time.time()


class Clocks(Witnessed):
    def test_years_in_storage(self):
        c = self.c
        ca = certs.Authority(c, 1).as_of_release_02()
        for i in (1, 2, WITNESS):
            c.kill_node(i)
            certs.path(c, i, "ca.crt").write_bytes(ca)
        witness = certs.path(c, WITNESS, "node.crt")
        original, expires = witness.read_bytes(), certs.load(witness).not_valid_after.isoformat()
        self.restart({1: 0, 2: 30 * YEAR, WITNESS: 86400 - int(time.time())})
        c.wait_for(lambda: self.expiry(2) > 39 * YEAR, 30, "n2 has renewed its certificate by its own clock")
        c.kill_node(WITNESS)
        witness.write_bytes(original)  # if n2 has led, it may have renewed this one too
        self.restart({1: 0, 2: 0, WITNESS: 0})
        c.wait_for(lambda: [row["expires"][:19] for row in certs.listing(c)["certificates"] if row["name"] == "n3"]
                   == [expires], 60, "the witness's original certificate is listed")

        file = self.issue("otto", "--expires", "%dd" % (9 * 365))
        self.restart({1: 9 * YEAR - 5 * DAY, 2: 9 * YEAR - 5 * DAY})
        c.wait_for(lambda: "otto" in self.alerts("certificate-expires"), 60, "the user's certificate is reported")
        self.restart({1: 20 * YEAR, 2: 20 * YEAR})
        c.wait_for(lambda: min(self.expiry(1), self.expiry(1, "admin.crt")) > 29 * YEAR, 30, "n1 has renewed both")
        c.wait_for(lambda: set(self.alerts("certificate-expires")) == {"", "n3"}, 60, "the CA and n3 are reported")
        self.assertFalse(certs.accepts(c.node(1), "kedge-ctl/1", file))

        self.restart({1: 20 * YEAR, 2: 20 * YEAR, WITNESS: 20 * YEAR})
        c.wait_for(lambda: self.expiry(WITNESS) > 29 * YEAR, 30, "the witness's certificate is renewed")
        c.wait_for(lambda: set(self.alerts("certificate-expires")) == {""}, 60, "only the CA is reported")
        with certs.shifted(c, 20 * YEAR):
            self.change(1, "status", "--context", self.issue("anna"))


class WitnessRotation(Witnessed):
    def test_the_log_stays_readable_and_the_key_stays_away(self):
        c = self.c
        old = certs.Authority(c, 1)
        c.kill_node(2)
        certs.rotate(c, 1, "--force")
        self.put_secret(1, "during")
        self.restart({2: 0, WITNESS: 0})  # n2 has only the old key, and the witness has the newer log
        self.change(2, "secret", "show", "during")
        c.start(1)
        certs.wait_rotated(c, (1, 2, WITNESS))
        self.assertEqual(certs.holders(c.node(WITNESS).dir, certs.path(c, 1, "ca.key")), set())
        for name in ("node:1", "node:9"):
            self.assertFalse(certs.accepts(c.node(WITNESS), PEER, old.issue(name)))
        self.assertTrue(certs.accepts(c.node(WITNESS), PEER, certs.Authority(c, 1).issue("node:9")))

        c.kill_node(2)
        self.put_secret(1, "after")
        self.restart({2: 0, WITNESS: 0})
        self.change(2, "secret", "show", "after")


class PreviousRelease(unittest.TestCase):
    slow = True
    step_needs = (previous_release.STEP,)

    class Cluster(previous_release.Cluster):
        configure = harness.NoGuests.configure

    def upgrade(self, i):
        self.c.kill_node(i)
        previous_release.install(self.c.node(i), harness.BUILD)
        harness.set_option(self.c.node(i).dir + "/kedge.conf", "upgrade", "way-back", "1s")
        self.c.start(i)

    def old_kedge(self, *args):
        self.c.node(1).wait_listening()
        with mock.patch.object(harness, "BUILD", previous_release.folder()):
            return self.c.command(1, *args, check=False)

    def test_nodes_and_clients_of_both_releases(self):
        c = self.c = self.enterContext(self.Cluster(2, "certs-upgrade"))
        old, new, before = c.root + "/old", c.root + "/new", certs.load(certs.path(c, 1, "node.crt"))
        self.assertEqual(self.old_kedge("cert", "issue", "otto", "--expires", "3650d", "--output", old).returncode, 0)
        with certs.shifted(c, 9 * YEAR + 100 * DAY):
            self.upgrade(1)
        c.wait_for(lambda: certs.load(certs.path(c, 1, "node.crt")) != before, 30, "n1 renews its certificate")
        self.upgrade(1)
        c.wait_formed()
        self.assertEqual(self.old_kedge("status", "--context", old).returncode, 0)

        self.upgrade(2)
        certs.wait_pinned(c)
        c.wait_for(lambda: c.command(1, "cert", "revoke", "-f", old), 60, "the old certificate is revoked")
        c.wait_for(lambda: "is revoked" in self.old_kedge("status", "--context", old).stderr, 30, "it is refused")
        certs.rotate(c, 1)
        certs.wait_rotated(c, (1, 2))
        c.command(1, "cert", "issue", "anna", "--output", new)
        self.assertEqual(self.old_kedge("status", "--context", new).returncode, 0)


class Page(test_ui.UiCase):
    slow = True
    nodes = 1

    @classmethod
    def create_cluster(cls):
        return harness.NoGuests(1, name=cls.__name__)

    def test_revoke_and_rotate(self):
        c, b = self.c, self.b
        certs.wait_pinned(c)
        c.command(1, "cert", "issue", "otto", "--output", c.root + "/otto")
        self.log_in()
        for link in ("Settings", "Security", "Certificates"):
            b.click(link)
        b.shows("never rotated")
        b.click(selector="[aria-label='Revoke otto']")
        b.click("Revoke", "dialog button")
        b.shows("revoked", "tbody")
        c.wait_for(lambda: "is revoked" in c.command(1, "status", "--context", c.root + "/otto", check=False).stderr,
                   30, "the client is told why")
        b.click("Rotate CA")
        b.fill("confirmation", "rotate")
        b.click("Rotate", "dialog button")
        certs.wait_rotated(c, (1,))
        b.shows("complete")


class RunningGuest(Case):
    slow = True
    needs_linux = True
    nodes = 2

    @classmethod
    def create_cluster(cls):
        return harness.Cluster(cls.nodes, name=cls.__name__)

    def test_it_is_neither_frozen_nor_restarted(self):
        c = self.c
        self.change(1, "timing", "set", "wan")  # a lease that expires for want of CPU would look like the fault
        c.wait_for(c.has_room, 30, "all nodes have reported their disks")
        owner = c.create("till", extra="disks: [{name: root, size: 16MiB, replicas: 2}]\n")
        c.wait_for(lambda: disks.is_whole(c, owner, "till.root"), 60, "both replicas are in sync")
        guest, history = c.snapshot("till", owner)[0], list(c.witness.history)
        links = [pathlib.Path(c.node(i).log).read_text(encoding="utf-8").count("connection lost") for i in (1, 2)]
        certs.rotate(c, owner)
        certs.wait_rotated(c, (1, 2))
        written = disks.last_written(c, "till", owner)
        c.wait_for(lambda: disks.last_written(c, "till", owner) > written, 30, "the guest writes")
        self.assertEqual((c.snapshot("till", owner)[0], list(c.witness.history)), (guest, history))
        self.assertEqual([pathlib.Path(c.node(i).log).read_text(encoding="utf-8").count("connection lost")
                          for i in (1, 2)], links)
        c.wait_for(lambda: disks.is_whole(c, owner, "till.root"), 60, "both replicas are in sync")

        moves.request(c, owner, "till")
        c.wait_for(lambda: c.runs_on("till", but=(owner,)), 120, "the guest has migrated")
        self.assertEqual(c.snapshot("till", 3 - owner)[0][1], guest[1])
        c.witness.check()


if __name__ == "__main__":
    harness.main()
