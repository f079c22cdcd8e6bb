#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""kedge-web as a process, its certificates, bad HTTP, and the proxy of `kedge ui`."""
import contextlib
import hashlib
import http.client
import json
import os
import random
import re
import resource
import signal
import socket
import ssl
import subprocess
import time
import unittest.mock

import websocket

import harness
import processes
import rpc
import web

COUNTER = rb"kedge-guest boot=\w+ count=\d+ uptime=[0-9.]+|[\r\n]"
H2C = b"Connection: Upgrade, HTTP2-Settings\r\nUpgrade: h2c\r\nHTTP2-Settings: AAMAAABkAAQCAAAAAAIAAAAA\r\n"


def presented(node, name=None):
    """The server's certificate as DER."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    with context.wrap_socket(socket.create_connection((node.host, node.port), 60), server_hostname=name) as s:
        return s.getpeercert(True)


class Process(harness.ClusterCase):
    nodes = 1

    def test_runs_only_while_http_is_on(self):
        with harness.Cluster(1, name="off") as c:
            anonymous = web.Client(c.node(1))
            self.assertEqual((anonymous.is_up(), web.server_pid(c)), (False, None))
            self.assertFalse(os.path.exists(c.node(1).dir + "/pki/web.key"))
            c.command(1, "cert", "issue", "vera", "--role", "viewer", "--output", c.root + "/vera")
            self.assertIn("HTTP is off", c.command(1, "ui", "--context", c.root + "/vera", check=False).stderr)
            admin = web.Client(c.node(1), web.token(c))
            self.assertEqual(admin.once("GET", "/v1/session").status, 200, "the first token works immediately")
            c.command(1, "ui", "--off")
            c.wait_for(lambda: not web.server_pid(c), 30, "kedge-web has exited")
            self.assertFalse(admin.is_up())
            link = c.kedge(1, "ui")
            self.assertEqual(hashlib.sha256(presented(c.node(1))).hexdigest(), link["sha256"])
            self.assertEqual(anonymous.log_in(code=link["url"].split("#code=")[1]).status, 200)

            c.kill(1)
            c.wait_for(lambda: not web.server_pid(c), 30, "kedge-web has exited with kedged")
            with socket.socket(socket.AF_UNIX, socket.SOCK_SEQPACKET) as listener:  # as systemd passes it
                listener.bind(c.root + "/web.sock")
                listener.listen()
                with unittest.mock.patch.dict(os.environ, KEDGE_WEB_SOCKET=c.root + "/web.sock"):
                    c.start(1)
                with subprocess.Popen(["sh", "-c", 'exec "$0" 3<&0 </dev/null', harness.BUILD + "/kedge-web"],
                                      stdin=listener, env={**os.environ, "LISTEN_FDS": "1"}) as activated:
                    try:
                        self.assertEqual(c.kedge(1, "ui")["sha256"], link["sha256"])
                        self.assertEqual((admin.is_up(), web.server_pid(c)), (True, None))
                        c.signal(1, "kedged", signal.SIGTERM)
                        self.assertEqual((c.node(1).kedged.wait(120), activated.wait(120)), (0, 0))
                    finally:
                        activated.kill()

    def test_has_no_privileges(self):
        node, pki = self.c.node(1), self.c.node(1).dir + "/pki/"
        web.client(self.c)
        pid = web.server_pid(self.c)
        with open("/proc/%d/status" % pid, encoding="utf-8") as f:
            status = {line.split(":")[0]: line.split()[1:] for line in f}
        self.assertNotIn("0", status["Uid"] + status["Gid"] + status["Groups"])
        self.assertEqual((int(status["CapPrm"][0], 16), status["NoNewPrivs"]), (0, ["1"]))
        for name in os.listdir("/proc/%d/fd" % pid):
            with contextlib.suppress(FileNotFoundError):
                self.assertNotIn(node.dir + "/", os.readlink("/proc/%d/fd/%s" % (pid, name)))
        with self.assertRaises((ssl.SSLError, ConnectionError)):
            with contextlib.closing(rpc.Client(node.listen, pki + "web.crt", pki + "web.key", 60)) as client:
                client.call("status")

    def test_is_replaced_when_it_dies_or_hangs(self):
        admin = web.client(self.c)
        for number in (signal.SIGKILL, signal.SIGSTOP):
            old = web.server_pid(self.c)
            processes.send(old, number)
            with contextlib.ExitStack() as stack:  # more than the link queues: kedged must not wait for it
                for _ in range(400):
                    s = admin.context.wrap_socket(socket.create_connection((admin.node.host, admin.node.port), 60),
                                                  server_hostname="n1", do_handshake_on_connect=False)
                    stack.enter_context(s).setblocking(False)
                    with contextlib.suppress(OSError):
                        s.do_handshake()
                self.c.wait_for(lambda: self.c.status()["quorum"], 30, "kedged responds")
            self.c.wait_for(lambda: processes.has_ended(old) and admin.is_up(), 60, "another kedge-web serves")

    def test_own_certificate(self):
        c, node, admin = self.c, self.c.node(1), web.client(self.c)
        self.addCleanup(c.wait_for, admin.is_up, 30, "the cluster's certificate is back")
        self.addCleanup(c.command, 1, "web-server", "rm", "n1")
        admin.ok("PUT", "/v1/web-servers/n1", {"names": ["kedge.example.com"]})
        c.wait_for(lambda: b"kedge.example.com" in presented(node), 30, "the certificate has the new name")
        cert, key = c.root + "/own.crt", c.root + "/own.key"
        subprocess.run(["openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-subj", "/CN=own", "-days", "2",
                        "-keyout", key, "-out", cert], check=True, capture_output=True)
        with open(cert, encoding="utf-8") as f, open(key, encoding="utf-8") as g:
            pem, private = f.read(), g.read()
        with open(node.dir + "/pki/web.key", encoding="utf-8") as f:
            other = f.read()
        for fields in ({"certificate": pem}, {"certificate": pem, "private-key": other},
                       {"certificate": "text", "private-key": private},
                       {"certificate": pem + private, "private-key": private}):
            self.assertEqual(admin.request("PUT", "/v1/web-servers/n1", fields).status, 400, fields)
        with contextlib.closing(web.EventStream(admin)) as stream:
            c.command(1, "ui", "--certificate", cert, "--key", key, "--node", "n1")
            c.wait_for(lambda: presented(node) == ssl.PEM_cert_to_DER_cert(pem), 30, "it is in use")
            c.apply(1, "kind: secret\nname: later\nvalue: a\n")
            stream.until("later")
        self.assertIn(b"kedge.example.com", presented(node, "kedge.invalid"))
        self.assertEqual(c.kedge(1, "ui")["sha256"], hashlib.sha256(presented(node)).hexdigest())
        self.assertNotIn("PRIVATE", c.command(1, "get", "web-server").stdout)
        self.assertIn("web-certificate-expires", [alert["code"] for alert in c.status()["alerts"]])


class BadRequests(harness.ClusterCase):
    """After each case, the same kedge-web must still serve."""

    under_asan = True
    slow = True
    long_needs = ()
    nodes = 1

    def setUp(self):
        super().setUp()
        self.admin, self.pid = web.client(self.c), web.server_pid(self.c)
        self.head = b"Host: n1\r\nAuthorization: %s\r\n" % self.admin.headers["Authorization"].encode()

    def tearDown(self):
        self.admin.ok("GET", "/v1/status")
        self.assertEqual(web.server_pid(self.c), self.pid)

    def statuses(self, data):
        """Of all responses until the server closes the connection."""
        with self.admin.socket() as s, s.makefile("rb") as stream:
            with contextlib.suppress(ConnectionError, ssl.SSLError):
                s.sendall(data)
            return [response.status for response in iter(lambda: web.read_response(stream), None)]

    def test_malformed(self):
        post = b"POST /v1/rpc/status HTTP/1.1\r\nContent-Type: application/json\r\n" + self.head
        get = b"GET /v1/status HTTP/1.1\r\nConnection: close\r\n"
        self.assertEqual(self.statuses(post + b"Connection: close\r\nContent-Length: 2\r\n\r\n{}"), [200])
        for data, status in (
                (post + b"Content-Length: 2\r\nContent-Length: 3\r\n\r\n{}", 400),
                (post + b"Content-Length: -2\r\n\r\n{}", 400),
                (post + b"Content-Length: " + b"9" * 30 + b"\r\n\r\n{}", 400),
                (post + b"Content-Length: 2\r\nTransfer-Encoding: chunked\r\n\r\n{}", 411),
                (post + b"Transfer-Encoding: chunked\r\n\r\n2\r\n{}\r\n0\r\n\r\n", 411),
                (get + b"\r\n", 400), (get + self.head + b"Host: other\r\n\r\n", 400),
                (get + self.head + b"Content-Length: 2\r\n\r\n{}", 400),
                (get + self.head + b"X-Long: " + b"a" * 40000 + b"\r\n\r\n", 431),
                (b"GET /" + b"a" * 20000 + b" HTTP/1.1\r\n" + self.head + b"\r\n", None),
                (get + self.head + b"Upgrade: other\r\n\r\n", 403), (get + self.head + b"X-A: b\r\n c\r\n\r\n", None),
                (b"CONNECT n1:7443 HTTP/1.1\r\n" + self.head + b"\r\n", None), (b"\0\xff" * 99, None)):
            seen = self.statuses(data)
            self.assertTrue(all(400 <= s < 500 for s in seen) and (not seen or status in (None, seen[0])),
                            (data[:200], seen))

    def test_unparsable_urls(self):
        for path in "/v1/vms?label=a%00b", "/v1/vms/a%00", "/v1/vms?" + "a&" * 200:
            response = self.admin.once("GET", path)
            self.assertEqual((response.status, response.error["symbol"]), (400, "invalid"), path)

    def test_long_headers(self):
        """The server can respond and close the connection while the client is still sending."""
        get = b"GET /v1/session HTTP/1.1\r\nConnection: close\r\n" + self.head
        for name in (b"Cookie", b"X-Forwarded-Access-Token"):
            for size, status in ((32000, 200), (34 << 10, 431), (100 << 10, 431)):
                self.assertEqual(self.statuses(get + b"%s: other=%s\r\n\r\n" % (name, b"a" * size)), [status],
                                 (name, size))

    def test_oversized(self):
        for path, size in (("/v1/apply", (1 << 20) + 1), ("/v1/session", (16 << 10) + 1)):
            response = self.admin.once("POST", path, b" " * size, {"Content-Type": "application/json"})
            self.assertEqual(response.status, 413)
        self.admin.ok("POST", "/v1/rpc/status", b"{}".ljust(1 << 20), {"Content-Type": "application/json"})
        huge = b"POST /v1/apply HTTP/1.1\r\n" + self.head + b"Content-Length: 999999999999\r\n\r\n"
        self.assertEqual(self.statuses(huge), [413])

    def test_keep_alive_and_pipelining(self):
        get = b"GET /v1/session HTTP/1.1\r\n" + self.head + b"\r\n"
        post = (b"POST /v1/rpc/status HTTP/1.1\r\n" + self.head
                + b"Content-Type: application/json\r\nContent-Length: 2\r\n\r\n{}")

        def shares_a_connection():
            with self.admin.socket() as s, s.makefile("rb") as stream:
                for request in (get, post, post, get):
                    s.sendall(request)
                    response = web.read_response(stream)
                    self.assertEqual(response.status, 200)
                    if response.headers["Connection"] == "close":
                        return False
            return True

        self.c.wait_for(shares_a_connection, 30, "four requests use one connection")
        for data in (get + post + get, post + post + post, get * 50):
            self.assertIn(self.statuses(data), ([200], []))

    def test_no_http2(self):
        self.assertEqual(self.statuses(b"GET /v1/status HTTP/1.1\r\n" + self.head + H2C + b"\r\n"), [400])
        self.assertEqual(self.statuses(b"GET /v1/watch HTTP/1.1\r\n" + self.head + H2C + b"\r\n"), [400])
        self.assertIn(self.statuses(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\4\0\0\0\0\0"), ([], [403]))
        client = web.Client(self.c.node(1))
        client.context.set_alpn_protocols(["h2", "http/1.1"])
        with client.socket() as s:
            self.assertEqual(s.selected_alpn_protocol(), "http/1.1")
        client.context.set_alpn_protocols(["h2"])
        self.assertRaises(OSError, client.socket)

    def test_slow_headers_are_cut_off(self):
        with self.admin.socket() as s, self.assertRaises((ConnectionError, ssl.SSLError)):
            s.sendall(b"GET /v1/status HTTP/1.1\r\nX-Slow: ")
            for _ in range(600):
                s.sendall(b"a")
                time.sleep(0.2)

    def test_idle_connections_are_harmless(self):
        """Each has had a request, so that it stays for a minute. The longer run exceeds the limit."""
        resource.setrlimit(resource.RLIMIT_NOFILE, (4096, 4096))
        with contextlib.ExitStack() as stack:
            stream = stack.enter_context(contextlib.closing(web.EventStream(self.admin)))
            for _ in range(2500 if harness.LONG else 1000):
                stack.enter_context(self.admin.socket()).sendall(b"GET /healthz HTTP/1.1\r\nHost: n1\r\n\r\n")
            self.admin.ok("PUT", "/v1/secrets/busy", {"value": "a"})
            stream.until("busy")
            self.assertEqual(self.c.kedge(1, "secret", "show", "busy")["name"], "busy")


class Proxy:
    """`kedge ui --context`, and a browser's side of it."""

    def __init__(self, cluster, role):
        context = "%s/%s-%d.kedge" % (cluster.root, role, time.monotonic_ns())
        cluster.command(1, "cert", "issue", "remote", "--role", role, "--output", context)
        self.process = subprocess.Popen([harness.BUILD + "/kedge", "ui", "--json", "--context", context],
                                        stdout=subprocess.PIPE, text=True)
        self.headers = {}

    def read_link(self):
        url, self.code = json.loads(self.process.stdout.readline())["url"].split("/#code=")
        self.host = url[len("http://"):]

    def once(self, *args, **options):
        """Like a browser, it repeats a request whose connection the proxy closed to change nodes."""
        for _ in range(5):
            with contextlib.suppress(ConnectionError):
                return self.exchange(*args, **options)
        return self.exchange(*args, **options)

    def exchange(self, method, path, body=None, headers=None):
        with contextlib.closing(http.client.HTTPConnection(self.host, timeout=web.TIMEOUT_S)) as connection:
            connection.request(method, path, json.dumps(body) if isinstance(body, dict) else body,
                               {"Content-Type": "application/json", **self.headers, **(headers or {})})
            response = connection.getresponse()
            return web.Response(response.status, response.headers, response.read())

    request, ok, log_in = web.Client.request, web.Client.ok, web.Client.log_in

    def watch(self):
        """An open /v1/watch and the node that serves it, or None."""
        plain = socket.create_connection(("127.0.0.1", int(self.host.split(":")[1])), web.TIMEOUT_S)
        try:
            ws = websocket.create_connection("ws://%s/v1/watch" % self.host, socket=plain, header=self.headers)
            return ws, web.first_status(ws)["node"]
        except (ConnectionError, websocket.WebSocketException):
            plain.close()
            return None

    def close(self):
        self.process.kill()
        self.process.communicate()


class ThreeNodes(harness.ClusterCase):
    def setUp(self):
        super().setUp()
        self.c.wait_formed()
        token = web.token(self.c)
        self.admins = {i: web.client(self.c, i, bearer=token) for i in (1, 2, 3)}

    def proxy(self, role):
        proxy = Proxy(self.c, role)
        self.addCleanup(proxy.close)
        proxy.read_link()
        return proxy

    def kill_node(self, i):
        self.addCleanup(self.c.start, i)
        self.c.kill_node(i)

    def test_idempotency_keys_hold_on_every_node(self):
        key, doc = {"Idempotency-Key": "once"}, {"name": "once", "value": "a"}
        self.assertEqual(self.admins[1].request("POST", "/v1/secrets", doc, key).status, 201)
        self.assertEqual(self.admins[2].request("POST", "/v1/secrets", doc, key).status, 201)
        self.assertEqual(self.admins[2].request("POST", "/v1/secrets", doc).status, 409)
        self.admins[3].ok("DELETE", "/v1/secrets/once")
        self.assertEqual(self.admins[3].request("POST", "/v1/secrets", doc, key).status, 201)
        self.assertEqual(self.admins[1].request("GET", "/v1/secrets/once").status, 404)

    def test_without_a_quorum(self):
        last = self.admins[1]
        self.c.wait_for(lambda: last.once("GET", "/readyz").status == 200, 30, "the node is ready")
        self.kill_node(2)
        self.kill_node(3)
        self.c.wait_for(lambda: last.once("GET", "/readyz").status == 503, 30, "the node is not ready")
        self.assertTrue(last.is_up())
        browser = web.Client(self.c.node(1))
        self.assertEqual(browser.log_in(code=web.link(self.c).split("#code=")[1]).status, 200)
        self.assertEqual(browser.once("GET", "/v1/secrets?stale=true").status, 200)
        with contextlib.closing(browser.websocket("/v1/watch")) as watch:
            self.c.wait_for(lambda: json.loads(watch.recv())["status"]["quorum"] is False, 30, "the watch shows it")

    def test_proxy_admits_one_browser(self):
        proxy = self.proxy("viewer")
        self.assertEqual(proxy.once("GET", "/none.js").status, 404)
        for path in ("/v1/status", "/metrics", "/a.js/../v1/status", "/%761%2fstatus?a.js"):
            self.assertEqual(proxy.once("GET", path).status, 401, path)
        stranger = subprocess.run(["setpriv", "--reuid=65534", "curl", "--silent", "--noproxy", "*", proxy.host],
                                  capture_output=True, check=False)
        self.assertIn(stranger.returncode, (52, 55, 56))  # closed without a response
        self.assertEqual(proxy.log_in(code="0" * 32).status, 401)
        self.assertEqual(proxy.log_in(code=proxy.code).json["role"], "viewer")
        self.assertEqual(proxy.log_in(code=proxy.code).status, 401)
        self.assertEqual(proxy.ok("POST", "/v1/rpc/status", {}, {"Origin": "http://" + proxy.host})["cluster"], "kedge")
        for headers in ({"Host": "kedge.example.com"}, {"Origin": "http://127.0.0.1:1"}):
            self.assertEqual(proxy.once("GET", "/v1/status", headers=headers).status, 403)
        self.assertEqual(proxy.once("PUT", "/v1/secrets/a", {"value": "a"}, self.admins[1].headers).status, 403)
        csrf = proxy.headers.pop("X-Kedge-CSRF")
        self.assertEqual(proxy.once("POST", "/v1/rpc/status", {}).status, 403)
        self.assertEqual(proxy.once("DELETE", "/v1/session", headers={"X-Kedge-CSRF": csrf}).status, 200)
        self.assertEqual(proxy.once("GET", "/v1/status").status, 401)
        proxy.read_link()
        self.assertEqual(proxy.log_in(code=proxy.code).status, 200)

    def test_proxy_and_events_move_to_another_node(self):
        proxy = self.proxy("operator")
        proxy.log_in(code=proxy.code)
        data = random.randbytes(1 << 20)
        self.c.wait_for(lambda: proxy.once("POST", "/v1/files", data).json["bytes"] == len(data), 30, "it is uploaded")
        first = self.c.node(proxy.ok("GET", "/v1/session")["node"]).number
        other = self.admins[first % 3 + 1]
        with contextlib.closing(web.EventStream(self.admins[first])) as stream:
            other.ok("PUT", "/v1/secrets/before", {"value": "a"})
            last = stream.until("before")[-1]["id"]
        watch, node = self.c.wait_for(proxy.watch, 30, "a watch passes")
        try:
            for program in ("kedged", "kedge-web"):  # it resets no connection, as if it had lost power
                self.c.stop(node, program)
            with contextlib.suppress(ConnectionError):
                while watch.sock.recv(65536):
                    pass
        finally:
            watch.shutdown()
            self.kill_node(node)
        watch, moved = self.c.wait_for(proxy.watch, 30, "a watch passes again")
        watch.shutdown()
        self.assertNotEqual(moved, node)
        other = self.admins[min({1, 2, 3} - {first, self.c.node(node).number})]
        other.ok("PUT", "/v1/secrets/after", {"value": "a"})
        with contextlib.closing(web.EventStream(other, headers={"Last-Event-ID": str(last)})) as stream:
            seen = stream.until("after")
        self.assertEqual(seen, other.ok("GET", "/v1/events?after=%d&limit=%d" % (last, len(seen)))["events"])


class Consoles(harness.ClusterCase):
    slow = True
    needs_linux = True

    def read_until(self, ws, pattern):
        """The guest's counter may interrupt the echo of what was typed."""
        seen, deadline = b"", time.monotonic() + harness.BOOT_S
        while pattern not in seen and pattern not in re.sub(COUNTER, b"", seen):
            self.assertLess(time.monotonic(), deadline, seen[-500:])
            seen += ws.recv()
        return seen

    def test_consoles_and_lists_follow_a_failover(self):
        c = self.c
        owner = c.create("talk")
        bearer = web.token(c, "operator")
        operator = web.client(c, owner % 3 + 1, bearer=bearer)
        serial, screen = (operator.websocket("/v1/vms/talk/" + name) for name in ("console", "screen"))
        self.addCleanup(serial.shutdown)
        serial.settimeout(harness.BOOT_S)
        self.read_until(serial, b"count=")
        serial.send_binary(b"anybody there?")
        self.read_until(serial, b"anybody there?")
        self.read_until(screen, b"RFB 003.008\n")
        screen.send_binary(b"RFB 003.008\n")
        self.read_until(screen, b"\1\1")
        operator.ok("POST", "/v1/rpc/vm.console", {"name": "talk", "input": "Ynk2NA=="})
        self.read_until(serial, b"by64")
        c.kill_node(owner)
        self.assertGreater(web.close_code(screen), 4400)
        moved = c.wait_for(lambda: c.runs_on("talk", but=(owner,)), 60, "the VM runs elsewhere")
        self.read_until(serial, b"boot=" + c.console("talk", moved)[-1].boot.encode())

        def listed_state():
            return host.ok("GET", "/v1/vms?stale=true")["resources"][0]["status"]["state"]

        # Without a quorum the store cannot change, but a cached list must still show the freeze.
        host = web.client(c, moved, bearer=bearer)
        for _ in range(3):
            c.wait_for(lambda: listed_state() == "running", 30, "the list shows that it runs")
        c.kill_node(6 - owner - moved)
        c.wait_for(lambda: listed_state() == "frozen", 30, "the list shows that it is frozen")
        self.assertRegex(c.command(moved, "vm", "ls", "--stale").stdout, "frozen .* lease has expired")


if __name__ == "__main__":
    harness.main()
