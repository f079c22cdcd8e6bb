#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""The audit trail: what it records, tampering, failing disks and nodes, and forwarding to a real rsyslog."""
import contextlib
import glob
import hashlib
import itertools
import json
import os
import re
import shutil
import signal
import socket
import ssl
import subprocess

import harness
import rpc
import web

WAIT_S = 60
PASSWORD = "correct horse"
SESSIONS = itertools.count(1)


def read(path):
    with open(path, "rb") as f:
        return f.read()


def write(path, data):
    with open(path, "wb") as f:
        f.write(data)


def rehash(lines):
    """What an attacker does after editing: renumber the entries, and recompute the chain as the guide describes it."""
    entries = [json.loads(line) for line in lines]
    seq, previous, result = entries[0]["seq"], entries[0]["prev"], []
    for i, entry in enumerate(entries):
        del entry["hash"]
        text = json.dumps({**entry, "seq": seq + i, "prev": previous}, separators=(",", ":"))[:-1]
        previous = hashlib.sha256(text.encode()).hexdigest()
        result.append(('%s,"hash":"%s"}\n' % (text, previous)).encode())
    return result


def self_signed(path):
    subprocess.run(["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes",
                    "-subj", "/CN=admin:eve", "-addext", "subjectAltName=IP:127.0.0.1", "-keyout", path + ".key",
                    "-out", path + ".crt"], check=True, capture_output=True)
    write(path, read(path + ".crt") + read(path + ".key"))
    return path


class AuditCase(harness.ClusterCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = harness.NoGuests(cls.nodes, name=cls.__name__)

    def wait(self, condition, what):
        return self.c.wait_for(condition, WAIT_S, what, poll=0.25)

    def entries(self, i=1, **filters):
        options = [word for key, value in {"limit": 1000, **filters}.items() for word in ("--" + key, str(value))]
        return self.c.kedge(i, "audit", "ls", *options)["entries"]

    def find(self, i=1, has=None, **filters):
        """Waits for an entry that matches the filters, and has the values in `has`."""
        return self.wait(lambda: [e for e in self.entries(i, **filters) if (has or {}).items() <= e.items()],
                         "the trail has %s %s" % (filters, has or ""))[-1]

    def verify(self, i=1):
        return json.loads(self.c.command(i, "audit", "verify", "--json", check=False).stdout)

    def assert_intact(self, i=1):
        def verdict():
            result = self.verify(i)
            self.assertEqual(result["problems"], [])
            return not result["unreachable"]
        self.wait(verdict, "all nodes were asked")

    def change(self, i, name):
        self.c.apply(i, "kind: secret\nname: %s\nvalue: x\n" % name)

    def client(self, role="admin", i=1):
        path = os.path.join(self.c.root, role + ".kedge")
        if not os.path.exists(path):
            self.c.command(1, "cert", "issue", "the-" + role, "--role", role, "--output", path)
        client = rpc.Client(self.c.node(i).listen, path, timeout=WAIT_S)
        self.addCleanup(client.close)
        return client

    def files(self, i, pattern="*.jsonl"):
        return sorted(glob.glob(os.path.join(self.c.node(i).dir, "audit", pattern)))

    def stored(self, i, pattern="*.jsonl"):
        return b"".join(read(path) for path in self.files(i, pattern))

    def wait_copied(self, owner, text):
        self.wait(lambda: all(text.encode() in self.stored(i, "%d-*" % owner) for i in range(1, self.nodes + 1)),
                  "all nodes have the entry")

    def stop(self, i):
        self.c.node(i).kedged.terminate()
        self.c.node(i).kedged.wait(WAIT_S)

    def start(self, *numbers):
        for i in numbers:
            self.c.start(i)
        self.c.wait_formed()

    def alerts(self, code, i=1):
        return self.c.alerts_with(code, i)

    def metric(self, name, i):
        text = self.c.kedge(i, "metrics", json=False)
        found = re.search(r'^kedge_node_%s\{node="n%d"\} (\S+)' % (name, i), text, re.M)
        return float(found[1]) if found else 0


class Recording(AuditCase):
    under_asan = True

    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.cluster.command(1, "user", "password", "anna", "--role", "operator", text=PASSWORD)
        cls.admin = web.client(cls.cluster)

    def test_every_way_in(self):
        c = self.c
        for i in (1, 2, 3):
            self.change(i, "local%d" % i)
            self.find(node="n%d" % i, object="secret/local%d" % i, outcome="ok",
                      has={"user": "root", "role": "admin", "source": "local socket", "via": "socket"})
        self.client(i=2).call("vm.restart", name="absent", hard=True, session=next(SESSIONS), num=1)
        self.find(3, node="n2", action="vm.restart", has={
            "user": "the-admin", "source": "127.0.0.1", "via": "tls", "object": "vm/absent", "detail": "hard"})
        self.admin.ok("PUT", "/v1/secrets/by-http", {"value": "x"})
        self.find(object="by-http", has={"user": "the-admin", "source": "127.0.0.1", "via": "http", "outcome": "ok"})
        self.client(i=2).call("node.undrain", node="n3")
        self.find(node="n3", action="node.undrain", has={"user": "the-admin", "source": "127.0.0.1", "via": "node n2"})
        self.assertRegex(self.find(action="node.add", has={"via": "internal"})["source"], r"^127\.0\.0\.")
        self.assertRegex(c.kedge(2, "audit", "ls", "--object", "vm/absent", json=False),
                         r"n2 +the-admin +127.0.0.1 +tls +vm.restart +\S+ +vm/absent: hard")

    def test_every_method_is_recorded_by_its_verb(self):
        client = self.client("operator")
        methods = self.client().call("api.describe", stale=True)[1]["methods"]
        denied = {m["name"] for m in methods[:30] if (client.call(m["name"])[0] or {}).get("symbol") == "denied"}
        acting = {m["name"] for m in methods if m["verb"] != "read" and m["role"] == "operator" and not m["internal"]}
        for name in acting:
            client.call(name)
        client.call("vm.list")
        self.assertTrue(len(denied) > 5 and len(acting) > 15)
        self.wait(lambda: denied | acting <= {e["action"] for e in self.entries(user="the-operator")},
                  "all are recorded")
        self.assertEqual(self.entries(action="vm.list"), [])

    def test_a_mistyped_outcome_is_reported(self):
        self.assertIn("unknown outcome 'deined'", self.c.command(1, "audit", "ls", "--outcome", "deined").stderr)

    def test_sensitive_reads(self):
        self.c.kedge(1, "user", "ls")
        self.find(action="resource.list", object="user", outcome="ok")
        self.find(action="audit.list", user="root")
        for role in ("viewer", "operator"):
            for method in ("audit.list", "audit.verify", "audit.search", "audit.copy"):
                self.assertEqual(self.client(role, 2).call(method)[0]["symbol"], "denied")
        self.find(user="the-viewer", action="audit.list", outcome="denied")

    def test_logins_and_the_alert(self):
        browser = web.Client(self.c.node(1))
        self.wait(lambda: browser.log_in(user="anna", password=PASSWORD).status == 200, "the login succeeds")
        self.assertEqual(browser.once("GET", "/v1/audit").status, 403)
        browser.once("DELETE", "/v1/session")
        self.find(action="login", has={"user": "anna", "role": "operator", "source": "127.0.0.1", "outcome": "ok"})
        self.find(action="audit.list", user="anna", outcome="denied")
        self.find(action="logout", user="anna")
        self.assertEqual(browser.log_in(user="anna", password="MARKER-1").status, 401)
        self.assertEqual(browser.log_in(user="MARKER-2", password="anna").status, 401)
        self.find(action="login", user="anna", outcome="denied")
        self.find(action="login", outcome="denied", has={"user": ""})
        self.assertEqual(self.alerts("login-failures"), [])
        for i in (1, 2) * 4:
            stranger = web.Client(self.c.node(i), "kedge.MARKER-3.x")
            self.wait(stranger.is_up, "HTTP is on")
            self.assertEqual(stranger.once("GET", "/v1/status").status, 401)
        self.find(action="authenticate", has={"detail": "invalid token", "source": "127.0.0.1"})
        self.assertIn("127.0.0.1", self.wait(lambda: self.alerts("login-failures"), "the alert is raised")[0]["text"])
        self.wait(lambda: self.metric("failed_logins_total", 2) == 4, "the metric counts them")
        self.assertNotIn(b"MARKER", self.stored(1) + self.stored(2))

    def test_rejected_certificates(self):
        foreign = self_signed(os.path.join(self.c.root, "foreign"))
        with self.assertRaises((ssl.SSLError, ConnectionError)):
            rpc.Client(self.c.node(2).listen, foreign).call("status")
        self.wait(lambda: any("certificate" in e["detail"].lower() for e in
                              self.entries(node="n2", action="connect", source="127.0.0.1")), "it is recorded")
        self.assertFalse(web.Client(self.c.node(1), certificate=foreign).is_up())
        self.find(action="authenticate", has={"detail": "invalid certificate", "source": "127.0.0.1"})

    def test_secrets_stay_out_and_text_stays_text(self):
        c, client = self.c, self.client()
        c.apply(1, "kind: secret\nname: hidden\nvalue: MARKER\ndescription: MARKER\n")
        token = c.kedge(1, "token")["token"].split(":")[-2]
        client.call("apply", documents=[{"kind": "vm", "name": "MARKER !", "user_data": "MARKER"}],
                    session=next(SESSIONS), num=1)
        client.call("vm.console", name="absent", input=b"MARKER")
        client.call("vm.agent", name="absent", command="MARKER")
        client.call("image.download", name="x", url="MARKER", sha256="", session=next(SESSIONS), num=1)
        client.call("vm.move", name="forged", to='x"}\n{"seq":1,\\ \x1b[2J 100% \u202e', session=next(SESSIONS), num=1)
        self.assertEqual(self.find(object="vm/forged")["detail"], "to=x%22}%0A{%22seq%22:1,%5C %1B[2J 100%25 %E2%80%AE")
        for secret in ("MARKER", PASSWORD, "argon2", token, self.admin.headers["Authorization"].split(".")[1]):
            self.assertNotIn(secret.encode(), self.stored(1))
        self.assert_intact()

    def test_filters_and_pages(self):
        names = ["page%02d-%s" % (i, "x" * 50) for i in range(40)]
        self.admin.ok("POST", "/v1/apply", {"documents": [{"kind": "secret", "name": n, "value": "x"} for n in names]})
        self.find(node="n1", object=names[-1], outcome="ok")
        whole = self.entries(node="n1", object="secret/page")
        self.assertEqual({word for e in whole for word in e["object"].split()}, {"secret/" + name for name in names})
        paged, before = [], ""
        while before is not None:
            page = self.admin.ok("GET", "/v1/audit?node=n1&object=page&limit=2&before=" + before)
            paged, before = page["entries"] + paged, page["next"]
        self.assertEqual(paged, whole)
        self.assertEqual(self.entries(node="n1", object="secret/page", since="1h"), whole)
        self.assertEqual(self.entries(before="1h") + self.entries(since="2999-01-01"), [])
        for option, value in (("--since", "soon"), ("--limit", "1001"), ("--user", "x" * 300)):
            self.assertEqual(self.c.command(1, "audit", "ls", option, value, check=False).returncode, 2)
        self.assertTrue(self.admin.ok("GET", "/v1/audit/verify")["intact"])


class Failures(AuditCase):
    def test_a_flood_of_refusals(self):
        """From many addresses, and with a valid certificate. Neither becomes an entry each, or a Raft entry."""
        c, viewer = self.c, self.client("viewer", 2)
        for i in range(600):
            with socket.create_connection((c.node(2).host, c.node(2).port), WAIT_S,
                                          ("127.1.%d.%d" % (i // 200, 1 + i % 200), 0)) as stranger:
                stranger.sendall(b"GET / HTTP/1.0\r\n\r\n")
                stranger.recv(100)
        applied = c.status(1)["applied"]
        for i in range(1000):
            self.assertEqual(viewer.call("vm.stop", name="vm%d" % i)[0]["symbol"], "denied")
        self.assertLess(c.status(1)["applied"] - applied, 20)
        self.stop(2)  # writes the counts
        self.start(2)
        entries = [json.loads(line) for line in self.stored(2, "2-refusals-*").splitlines()]
        self.assertLess(len(entries), 300)
        self.assertGreaterEqual(sum(e["repeats"] or 1 for e in entries), 1600)
        self.assertIn("vm/vm0", [e["object"] for e in entries], "strangers do not use up the limit for denials")
        self.assertNotIn(b"denied", self.stored(2, "2-actions-*"))

    def test_an_idle_cluster_writes_nothing(self):
        def state():
            return [(path, os.stat(path).st_mtime_ns) for i in (1, 2, 3) for path in self.files(i, "*")]
        for i in (1, 2, 3):  # ends all series
            self.stop(i)
        self.start(1, 2, 3)
        for i in (1, 2, 3):
            self.client(i=i).call("vm.console", name="last")
            self.client("viewer", i).call("vm.stop", name="final")
        for i in (1, 2, 3):
            self.wait_copied(i, "vm/last")
            self.wait_copied(i, "vm/final")
        before = state()
        self.c.holds_for(lambda: state() == before, 3, "no file is written")

    def test_lost_nodes_and_no_quorum(self):
        c = self.c
        self.change(3, "by-the-lost-node")
        self.wait_copied(3, "by-the-lost-node")
        c.kill_node(2)
        c.kill_node(3)
        try:
            self.client().call("vm.console", name="without-quorum")
            self.find(object="without-quorum")
            listing = c.kedge(1, "audit", "ls", "--node", "n3", "--object", "by-the-lost-node")
            self.assertTrue(listing["entries"])
            self.assertEqual([node["node"] for node in listing["unreachable"]], ["n2", "n3"])
            done = c.command(1, "audit", "verify", check=False)
            self.assertEqual(done.returncode, 13)
            self.assertIn("node n3 could not be asked", done.stderr)
        finally:
            self.start(2, 3)
        self.wait_copied(1, "without-quorum")
        self.find(node="n3", action="audit.interrupted")
        self.assert_intact()

    def test_kills_during_writes(self):
        for i in (1, 2, 3):
            client = self.client(i=i)
            for n in range(100 * i):
                client.call("vm.console", name="crash%d" % n)
            self.c.kill(i)
            self.start(i)
        self.assert_intact()

    def test_tampering(self):
        """The edited file is the newest, and from an earlier run, so only the copies can contradict it."""
        c = self.c
        self.stop(3)
        self.start(3)
        for name in "abcd":
            self.change(3, "tamper-" + name)
        self.wait_copied(3, "tamper-d")
        path = self.files(3, "3-actions-*")[-1]
        self.stop(3)
        self.start(3)
        self.wait(lambda: all(read(path.replace(c.node(3).dir, c.node(i).dir)) == read(path) for i in (1, 2)),
                  "the copies are complete")
        lines = read(path).splitlines(keepends=True)
        changed = [lines[0], lines[1].replace(b'"root"', b'"anna"'), *lines[2:]]
        swapped = [lines[0], lines[2], lines[1], *lines[3:]]
        self.assertEqual(rehash(lines), lines)
        cases = [(changed, "was changed"), (lines[:1] + lines[2:], "missing or reordered"),
                 (swapped, "missing or reordered"), (lines[1:], "which is missing"), (lines[:-1], "missing at the end"),
                 (rehash(changed), "rewritten"), (rehash(swapped), "rewritten"),
                 (rehash(lines[:1] + lines[2:]), "missing at the end"), (None, "the file is missing")]
        try:
            for edited, text in cases:
                with self.subTest(text):
                    os.unlink(path)
                    if edited:
                        write(path, b"".join(edited))
                    problems = self.wait(lambda: self.verify()["problems"], "a problem is reported")
                    write(path, b"".join(lines))
                    self.assertEqual({(p["node"], p["file"]) for p in problems}, {("n3", os.path.basename(path))})
                    self.assertIn(text, problems[0]["text"])
            write(path, b"".join(rehash(changed)))
            self.assertEqual(c.command(2, "audit", "verify", check=False).returncode, 1)
            self.assertLessEqual({"root", "anna"}, {e["user"] for e in self.entries(node="n3", object="tamper")})
        finally:
            write(path, b"".join(lines))
        self.assert_intact()

    def test_a_restored_node(self):
        """It continues from what it has. The copies keep what it has lost, and can be put back."""
        c = self.c
        directory, backup = c.node(2).dir + "/audit", c.root + "/backup"
        self.change(2, "before-the-backup")
        self.wait_copied(2, "before-the-backup")
        shutil.copytree(directory, backup)
        self.change(2, "after-the-backup")
        self.wait_copied(2, "after-the-backup")
        self.stop(2)
        shutil.rmtree(directory)
        shutil.copytree(backup, directory)
        self.start(2)
        try:
            self.change(2, "after-the-restore")
            self.wait(lambda: b"after-the-restore" in self.stored(1, "2-*"), "the new entries are copied")
            self.find(node="n2", object="after-the-backup")
            problems = self.wait(lambda: self.verify()["problems"], "the loss is reported")
            self.assertEqual({p["node"] for p in problems}, {"n2"})
        finally:
            self.stop(2)
            for path in self.files(1, "2-*") + self.files(3, "2-*"):
                own = os.path.join(directory, os.path.basename(path))
                if not os.path.exists(own) or os.path.getsize(own) < os.path.getsize(path):
                    shutil.copy(path, own)
            self.start(2)
        self.assert_intact()


class OwnDisks(harness.NoGuests):
    """The trail of each node is on a small file system of its own."""

    def configure(self, i):
        super().configure(i)
        path = self.node(i).dir + "/audit"
        os.mkdir(path)
        subprocess.run(["truncate", "-s", "32M", path + ".img"], check=True)
        subprocess.run(["mkfs.ext4", "-q", "-m", "0", path + ".img"], check=True)
        subprocess.run(["mount", "-o", "loop", path + ".img", path], check=True)


class Disks(AuditCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = OwnDisks(name=cls.__name__)

    def test_a_full_disk_loses_entries_and_records_that(self):
        c, client = self.c, self.client()
        filler = c.node(1).dir + "/audit/filler"
        subprocess.run(["dd", "if=/dev/zero", "of=" + filler, "bs=1M"], stderr=subprocess.DEVNULL, check=False)
        try:
            self.change(1, "while-full")
            for _ in range(20):  # each takes 286 entries, and is refused at its first document
                client.call("apply", documents=[{"kind": "unknown", "name": "%060d" % n} for n in range(1716)],
                            session=next(SESSIONS), num=1)
            self.wait(lambda: "full" in self.alerts("audit-write-failing")[0]["text"], "the alert is raised")
            self.wait(lambda: self.metric("audit_lost_entries_total", 1) > 0, "the metric counts the loss")
        finally:
            os.unlink(filler)
        lost = self.find(node="n1", action="audit.lost")["repeats"]
        self.find(node="n1", object="while-full")
        self.assertGreaterEqual(self.stored(1, "1-*").count(b'"unknown/') + lost, 20 * 286)
        self.wait(lambda: not self.alerts("audit-write-failing"), "the alert clears")
        self.assert_intact()

    def test_a_failing_disk(self):
        path = self.c.node(2).dir + "/audit"
        self.wait(lambda: subprocess.run(["mount", "-o", "remount,ro", path], capture_output=True,
                                         check=False).returncode == 0, "the file system is read-only")
        try:
            self.change(2, "while-failing")
            self.wait(lambda: b"Read-only" in read(self.c.node(2).log), "the failure is logged")
        finally:
            subprocess.run(["mount", "-o", "remount,rw", path], check=True)
        self.wait_copied(2, "while-failing")
        self.assert_intact()

    def test_an_election_while_all_disks_hang(self):
        c = self.c
        leader = self.wait(c.leader, "there is a leader")
        survivor = leader % 3 + 1
        with contextlib.ExitStack() as frozen:
            for i in {1, 2, 3} - {leader}:
                subprocess.run(["fsfreeze", "-f", c.node(i).dir + "/audit"], check=True)
                frozen.callback(subprocess.run, ["fsfreeze", "-u", c.node(i).dir + "/audit"], check=True)
            for i in {1, 2, 3} - {leader}:  # only now, because the leader copies its entries to both
                self.change(i, "before-the-election")
            c.kill_node(leader)
            self.change(survivor, "after-the-election")
            self.assertNotIn(b"the-election", self.stored(survivor))
        self.start(leader)
        self.wait_copied(survivor, "after-the-election")
        self.assert_intact()


RSYSLOG = """global(processInternalMessages="on" workDirectory="{root}"
       defaultNetstreamDriverCAFile="{root}/server.crt" defaultNetstreamDriverCertFile="{root}/server.crt"
       defaultNetstreamDriverKeyFile="{root}/server.key")
module(load="imtcp" {options})
input(type="imtcp" address="127.0.0.1" port="{port}" ruleset="audit")
template(name="line" type="string" string="%pri-text% %hostname% %app-name% %procid% %msgid% %msg%\\n")
ruleset(name="audit") {{ action(type="omfile" file="{root}/received" template="line") }}
action(type="omfile" file="{root}/rsyslog.log")
"""
TLS = 'streamDriver.name="gtls" streamDriver.mode="1" streamDriver.authMode="anon"'


class Syslog(AuditCase):
    nodes = 1

    def setUp(self):
        super().setUp()
        self.port = harness.free_port(1)
        self.server = None
        self_signed(self.c.root + "/server")
        write(self.c.root + "/received", b"")
        self.addCleanup(self.stop_server)
        self.addCleanup(self.c.command, 1, "delete", "audit-target", "logs", check=False)

    def start_server(self, options=""):
        """It has no local input, and keeps its own messages to itself."""
        root = self.c.root
        write(root + "/rsyslog.conf", RSYSLOG.format(root=root, port=self.port, options=options).encode())
        self.server = subprocess.Popen(["/usr/sbin/rsyslogd", "-n", "-f", root + "/rsyslog.conf", "-iNONE"],
                                       env={"RSYSLOG_DFLT_LOG_INTERNAL": "1"}, stdout=subprocess.DEVNULL)

    def stop_server(self):
        if self.server:
            self.server.kill()
            self.server.wait()

    def define(self, scheme, **fields):
        self.c.apply(1, json.dumps({"kind": "audit-target", "name": "logs",
                                    "url": "%s://127.0.0.1:%d" % (scheme, self.port), **fields}))

    def received(self):
        """{entry: its header}"""
        lines = read(self.c.root + "/received").splitlines()
        return {b"{" + line.partition(b" {")[2]: line.partition(b" {")[0] for line in lines}

    def wait_complete(self, text):
        self.wait(lambda: text in self.stored(1) and set(self.received()) == set(self.stored(1).splitlines()),
                  "rsyslog has exactly the entries of the trail")

    def test_tcp_while_the_server_is_down_or_hung(self):
        self.define("tcp")
        self.client("viewer").call("vm.move", name="forged", to="x\n55 <13>1 - n9 kedge - - - {}")
        self.assertIn("logs", self.wait(lambda: self.alerts("audit-forward-failing"), "the alert is raised")[0]["text"])
        self.start_server()
        self.wait_complete(b"vm/forged")
        sender = "n1.kedge-{0:.8} kedge {0}".format(self.c.status()["id"]).encode()
        self.assertEqual(set(self.received().values()),
                         {b"audit.notice %s actions" % sender, b"audit.warning %s refusals" % sender})
        self.wait(lambda: self.files(1, "forwarded-logs"), "the node knows that the server has the first entry")
        self.server.send_signal(signal.SIGSTOP)
        self.change(1, "while-hung")
        self.wait(self.unread, "a delivery is pending")
        self.change(1, "still-hung")
        self.stop(1)
        self.stop_server()  # with the delivery in its socket
        first = read(self.c.root + "/received").splitlines()[0]
        self.start(1)
        self.start_server()
        self.wait_complete(b"still-hung")
        self.assertEqual(read(self.c.root + "/received").splitlines().count(first), 1, "the position was saved")

    def test_a_server_that_expects_lines_gets_one_entry_in_each(self):
        for fields in ({}, {"framing": "newline"}):
            with socket.create_server(("127.0.0.1", self.port)) as server:
                server.settimeout(WAIT_S)
                self.define("tcp", **fields)
                with server.accept()[0] as connection, connection.makefile("rb") as stream:
                    lines = stream.readlines()
                self.c.command(1, "delete", "audit-target", "logs")
            self.assertTrue(lines)
            for line in lines:
                count, message, entry = re.fullmatch(rb"(\d+ )?(<\d+>1 (?:\S+ ){6}(\{.*\})\n)", line).groups()
                self.assertEqual(count, None if fields else b"%d " % len(message))
                self.assertIn(entry, self.stored(1).splitlines())

    def unread(self):
        sockets = subprocess.check_output(["ss", "-Htn", "sport", "=", str(self.port)], text=True)
        return any(int(line.split()[1]) > 0 for line in sockets.splitlines())

    def test_tls_verifies_the_server(self):
        self.start_server(TLS)
        self.wait(lambda: subprocess.check_output(["ss", "-Hltn", "sport", "=", str(self.port)]), "rsyslog listens")
        self.define("tls")
        self.wait(lambda: b"set the field ca" in read(self.c.node(1).log), "the certificate is rejected")
        self.assertEqual(self.received(), {})
        self.define("tls", ca=read(self.c.root + "/server.crt").decode())
        self.change(1, "over-tls")
        self.wait_complete(b"over-tls")


if __name__ == "__main__":
    harness.main()
