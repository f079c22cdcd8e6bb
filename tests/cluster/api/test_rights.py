#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Who may do what: every method of docs/internals/wire.md on a real port, with each kind of certificate."""
import os
import re
import shutil
import socket
import ssl
import stat
import subprocess

import harness
import rpc

INCLUDES = {"admin": ("admin", "operator", "auditor", "viewer"), "operator": ("operator", "viewer"),
            "auditor": ("auditor", "viewer"), "viewer": ("viewer",)}


def documented():
    """{method: the weakest role that may call it}, from the manual's table."""
    with open(os.path.join(harness.ROOT, "docs/internals/wire.md"), encoding="utf-8") as f:
        rows = re.findall(r"^\| (`.*?) \|.*\| (viewer|auditor|operator|admin|nodes) \|$", f.read(), re.M)
    return {method: role for names, role in rows for method in re.findall(r"`([a-z_.]+)`", names)}


def is_open(path):
    try:
        mode = os.lstat(path).st_mode
    except FileNotFoundError:  # a temporary file of the running node
        return False
    return not stat.S_ISLNK(mode) and bool(mode & 0o077)


class Rights(harness.ClusterCase):
    nodes = 1

    def issue(self, name, *args):
        path = os.path.join(self.c.root, name + ".kedge")
        if not os.path.exists(path):
            self.c.command(1, "cert", "issue", name, "--output", path, *args)
        return path

    def client(self, cert):
        client = rpc.Client(self.c.node(1).listen, cert)
        self.addCleanup(client.close)
        return client

    def refused(self, cert):
        """TLS 1.3 tells a client that it was refused when it reads."""
        try:
            error = self.client(cert).call("status")[0]
        except (ssl.SSLError, ConnectionError):
            return True
        return error is not None

    def signed(self, name, subject, pki, *args):
        """A certificate by openssl, for what `kedge cert issue` does not make; one file with its key."""
        path = os.path.join(self.c.root, name)
        subprocess.run(["openssl", "req", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-subj",
                        subject, "-keyout", path + ".key", "-out", path + ".csr"], check=True, capture_output=True)
        subprocess.run(["openssl", "x509", "-req", "-in", path + ".csr", "-CA", pki + "/ca.crt", "-CAkey",
                        pki + "/ca.key", "-set_serial", "7", "-out", path + ".crt", *args], check=True,
                       capture_output=True)
        with open(path, "wb") as whole:
            for part in (".crt", ".key"):
                with open(path + part, "rb") as f:
                    shutil.copyfileobj(f, whole)
        return path

    def test_every_method_with_every_role(self):
        methods = documented()
        self.assertGreater(len(methods), 30)
        for role, included in INCLUDES.items():
            client = self.client(self.issue(role, "--role", role))
            for method, least in methods.items():
                error, _ = client.call(method)  # without what it needs: only who may not is told so
                denied = bool(error) and error["symbol"] == "denied"
                self.assertEqual(denied, least not in included, "%s as %s: %s" % (method, role, error))
                client.call(method, stale=True)  # also where that says nothing
            self.assertEqual(client.call("no.such")[0]["symbol"], "unknown-method")

    def test_who_is_not_let_in(self):
        pki = self.c.node(1).dir + "/pki"
        subject = "/CN=admin:eve/O=" + self.c.status(1)["id"]
        self.assertFalse(self.refused(self.signed("good", subject, pki, "-days", "2")))
        self.assertTrue(self.refused(None), "nobody")
        has_dates = "-not_after" in subprocess.getoutput("openssl x509 -help")  # those versions refuse negative days
        past = ("-not_before", "20200101000000Z", "-not_after", "20200102000000Z") if has_dates else ("-days", "-1")
        self.assertTrue(self.refused(self.signed("old", subject, pki, *past)), "one that has expired")
        self.assertTrue(self.refused(self.signed("stranger", "/CN=admin:eve/O=other", pki, "-days", "2")),
                        "one that names another cluster")
        self.assertTrue(self.refused(self.signed("odd", subject.replace("admin", "king"), pki, "-days", "2")),
                        "one with a role that there is not")
        node = os.path.join(self.c.root, "node")
        with open(node, "wb") as whole:
            for part in ("/node.crt", "/node.key"):
                with open(pki + part, "rb") as f:
                    shutil.copyfileobj(f, whole)
        self.assertTrue(self.refused(node), "a node's, whether it is a member or was removed")
        other = os.path.join(self.c.root, "other")
        self.c.command(1, "init", "--dir", other, "--name", "x1", "--listen", "127.0.0.1:7999")
        self.assertTrue(self.refused(self.signed("foreign", subject, other + "/pki", "-days", "2")),
                        "one of another cluster's CA")

    def test_one_file_is_enough(self):
        """Any node that answers is asked; the file is its owner's alone."""
        path = self.issue("laptop")
        self.assertEqual(os.stat(path).st_mode & 0o777, 0o600)
        with open(path, encoding="utf-8") as f:
            text = f.read()
        with open(path, "w", encoding="utf-8-sig", newline="\r\n") as f:  # as an editor of Windows leaves it
            f.write(text.replace("address=", "address = 127.0.0.1:1, ").replace("\n-----BEGIN", " \n  \n-----BEGIN", 1))
        argv = [harness.BUILD + "/kedge", "node", "ls", "--context", path, "--json"]
        done = subprocess.run(argv, capture_output=True, text=True, check=False, timeout=20)
        self.assertEqual(done.returncode, 0, done.stderr)
        self.assertIn('"n1"', done.stdout)
        done = self.c.command(1, "cert", "issue", "laptop", "--output", path, check=False)
        self.assertIn("already exists", done.stderr)

    def test_files_are_closed(self):
        """Whatever the umask, and after a copy of the folder's content into an open folder."""
        c = self.c
        node = c.node(1).dir
        c.kill_node(1)
        os.chmod(node, 0o755)
        os.chmod(node + "/state.db", 0o644)
        before = os.umask(0)
        self.addCleanup(os.umask, before)
        sockets = [node + "/run/vol.sock", node + "/run/volctl.sock"]
        for path in filter(os.path.exists, sockets):
            os.unlink(path)
        c.start(1)
        c.wait_for(lambda: c.status(1)["quorum"] and all(map(os.path.exists, sockets)), 20, "it is back")
        open_ones = [os.path.join(where, name) for where, folders, files in os.walk(node) for name in folders + files
                     if "/libvirt" not in where + "/" + name and ".crt" not in name
                     and is_open(os.path.join(where, name))]
        self.assertEqual(open_ones, [node + "/images"])  # the build worker passes through, as in the package
        self.assertEqual([os.stat(path).st_mode & 0o777 for path in (node, node + "/images")], [0o711, 0o711])

    def test_who_did_it(self):
        """The name on the certificate, and where it was used from."""
        client = self.client(self.issue("otto", "--role", "admin"))
        self.assertIsNone(client.call("token.create", session=11, num=1)[0])
        document = {"kind": "volume", "name": "noted", "size": 4096, "replicas": 1}
        self.c.wait_for(lambda: client.call("apply", documents=[document], session=12, num=1)[0] is None, 20,
                        "it is made")
        self.c.command(1, "delete", "volume", "noted")
        told = [e["text"] for e in self.c.kedge(1, "events", "--limit", "500")["events"]]
        self.assertIn("join token created by otto at 127.0.0.1", told)
        self.assertTrue([t for t in told if t.startswith("created by otto at 127.0.0.1")], told)
        self.assertIn("deletion requested by root", told)

    def test_odd_text_in_requests(self):
        """What is no text is refused, or told as such: whoever reads the answer as JSON or on a terminal is safe."""
        client = self.client(self.issue("admin", "--role", "admin"))
        for name in ("a\x1b[2J", "\x7f", "a b", "", "a" * 64, "a/../b"):
            for method in ("vm.start", "vm.show", "volume.show", "node.show"):
                error, _ = client.call(method, name=name, session=7, num=1)
                self.assertIsNotNone(error, "%s %r" % (method, name))
            document = {"kind": "vm", "name": name, "memory": 1 << 27, "run": False}
            self.assertEqual(client.call("apply", documents=[document], session=9, num=1)[0]["symbol"], "invalid")
        for key in ("cmdline", "kernel", "name", "where", "description"):
            document = {"kind": "vm", "name": "odd", "memory": 1 << 27, "run": False, key: rpc.Bytes(b"/a\xff")}
            self.assertIn("not UTF-8", client.call("apply", documents=[document], session=9, num=1)[0]["text"])
        document = {"kind": "vm", "name": "odd", "memory": 1 << 27, "run": False, "cmdline": "a\x1b[2J"}
        self.assertEqual(client.call("apply", documents=[document], session=9, num=1)[0]["symbol"], "invalid")
        document.update(cmdline="", description="a\x1b[2J")
        self.assertEqual(client.call("apply", documents=[document], session=9, num=1)[0]["symbol"], "invalid")

    def test_a_request_of_countless_values(self):
        """It would take long to look at, however few its bytes."""
        client = self.client(self.issue("viewer", "--role", "viewer"))
        self.assertIsNone(client.call("vm.list", ignored=[None] * 60000)[0])
        with self.assertRaises((ConnectionError, ssl.SSLEOFError)):  # the latter if it is closed while sending
            client.call("vm.list", ignored=[None] * 110000)

    def test_one_connection_too_many_is_told(self):
        held = []
        self.addCleanup(lambda: [s.close() for s in held])
        for _ in range(512):
            held.append(socket.socket(socket.AF_UNIX))
            held[-1].connect(self.c.node(1).dir + "/run/ctl.sock")
        done = self.c.command(1, "vm", "ls", check=False)
        self.assertIn("limit of 512 connections", done.stderr)
        held.pop().close()
        self.c.wait_for(lambda: self.c.command(1, "vm", "ls", check=False).returncode == 0, 5, "there is room again")


if __name__ == "__main__":
    harness.main()
