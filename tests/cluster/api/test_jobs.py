#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Background jobs: the cluster downloads images from web servers that the test runs on loopback."""
import gzip
import hashlib
import http.server
import lzma
import os
import pathlib
import random
import signal
import ssl
import subprocess
import threading

import harness
import processes

DISK = random.Random(1).randbytes(1 << 20)
HALF = len(DISK) // 2
SUM = hashlib.sha256(DISK).hexdigest()


class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        server = self.server
        server.requests.append((self.path, self.headers["User-Agent"], self.headers["Range"]))
        step = server.script.pop(0) if server.script else "serve"
        if isinstance(step, int):
            self.send_error(step)
        elif ":" in step or "/" in step:
            self.send_response(302)
            self.send_header("Location", step)
            self.end_headers()
        else:
            self.serve(step, server.body)

    def serve(self, step, body):
        start = int(self.headers["Range"][6:-1]) if self.headers["Range"] and step != "ignore-range" else 0
        if start >= len(body):
            self.send_error(416)
            return
        self.send_response(206 if start else 200)
        if start:
            self.send_header("Content-Range", f"bytes {start}-{len(body) - 1}/{len(body)}")
        self.send_header("Content-Length", len(body) - start)
        self.end_headers()
        try:
            self.wfile.write(body[start:HALF])
            if step == "stall":
                self.server.proceed.wait()
            if step != "cut":
                self.wfile.write(body[max(start, HALF):])
        except ConnectionError:
            pass  # the test has stopped the worker

    def log_message(self, *args):
        pass


class JobCase(harness.ClusterCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = harness.NoGuests(cls.nodes, name=cls.__name__)

    def server(self, *script, body=DISK, tls=None):
        """Each step of @script answers one request: a status, a redirect target, "cut", "stall" or "ignore-range"."""
        server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler)
        if tls:
            server.socket = tls.wrap_socket(server.socket, server_side=True)
        server.script, server.body, server.requests, server.proceed = list(script), body, [], threading.Event()
        server.url = f"http{'s' if tls else ''}://127.0.0.1:{server.server_port}/"
        server.source = (server.url, "--sha256", hashlib.sha256(body).hexdigest())
        threading.Thread(target=server.serve_forever, args=(0.05,), daemon=True).start()
        for cleanup in (server.server_close, server.shutdown, server.proceed.set):
            self.addCleanup(cleanup)
        return server

    def add(self, name, *args):
        self.assertEqual(self.c.kedge(1, "image", "add", name, *args, "--copies", "1")["digest"], SUM)

    def refused(self, code, text, *args):
        done = self.c.command(1, *args, check=False)
        self.assertEqual(done.returncode, code, done.stderr)
        self.assertIn(text, done.stderr)

    def job(self, name, node=1):
        return [job for job in self.c.kedge(node, "job", "ls")["jobs"] if job["object"] == name][-1]

    def stalled(self, name, body=DISK):
        server = self.server("stall", body=body)
        self.c.kedge(1, "image", "add", name, *server.source, "--detach")
        self.c.wait_for(lambda: self.job(name).get("done_bytes") == HALF, 40, "progress is shown")
        job = self.job(name)
        self.c.wait_for(lambda: self.partial(job).stat().st_size == HALF, 40, "the data is stored")
        return server, job

    def partial(self, job):
        return pathlib.Path(self.c.node(job["node"]).dir, "images", job["id"] + ".download")

    def workers(self, node):
        parent = str(self.c.node(node).kedged.pid)
        return [p.pid for p in map(processes.look_at, processes.pids()) if p and p.argv[0].endswith("/kedge-worker")
                and (processes.stat_fields(p.pid) or [0, 0])[1] in (parent, parent.encode())]

    def files(self):
        return sorted(os.listdir(self.c.node(1).dir + "/images"))


class Downloads(JobCase):
    nodes = 1

    def alerts(self):
        return [alert["object"] for alert in self.c.alerts_with("job-failed")]

    def test_compressed_and_redirected(self):
        for name, body in (("raw", DISK), ("gz", gzip.compress(DISK)), ("xz", lzma.compress(DISK, preset=0))):
            server = self.server("/mirror", body=body)
            self.add(name, *server.source)
            self.assertEqual(server.requests, [("/", "kedge", None), ("/mirror", "kedge", None)])
        self.assertRegex(self.c.command(1, "job", "ls").stdout, "xz +succeeded")

    def test_into_a_project(self):
        self.c.wait_for(lambda: self.c.apply(1, "kind: project\nname: shop\n"), 30, "the project is defined")
        self.add("owned", *self.server().source, "--project", "shop")
        self.assertEqual([i["name"] for i in self.c.kedge(1, "image", "ls", "--project", "shop")["images"]], ["owned"])
        self.assertEqual(self.job("owned")["project"], "shop")

    def test_broken_transfer_resumes(self):
        for step in ("serve", "ignore-range"):
            server = self.server("cut", step)
            self.add(step, *server.source)
            self.assertEqual(server.requests[1][2], f"bytes={HALF}-")
            self.assertEqual(self.job(step)["attempt"], 1)

    def test_server_error_is_retried(self):
        self.add("busy", *self.server(503).source)
        self.assertEqual(self.job("busy")["attempt"], 2)

    def test_failures_raise_an_alert_and_leave_nothing(self):
        files, alerts = self.files(), self.alerts()
        for text, source in (("404", self.server(404).source),
                             ("mismatch", (self.server().url, "--sha256", "0" * 64)),
                             ("corrupt", self.server(body=gzip.compress(DISK)[:-9]).source),
                             ("failed", self.server(body=b"<!DOCTYPE html><html>".ljust(4096)).source)):
            self.refused(2, text, "image", "add", "bad", *source)
            self.assertEqual(self.alerts(), alerts + [self.job("bad")["id"]])
        self.assertEqual(self.files(), files)
        self.assertIn("image-download of bad failed", self.c.command(1, "events").stdout)
        self.c.kedge(1, "job", "cancel", self.job("bad")["id"])
        self.assertEqual(self.alerts(), alerts)

    def test_redirect_to_local_service(self):
        service = self.server()
        self.refused(2, "local address", "image", "add", "local", *self.server(service.url).source)
        by_name = service.url.replace("127.0.0.1", "localhost")
        self.refused(2, "local address", "image", "add", "local", *self.server(by_name).source)
        self.assertEqual(service.requests, [])

    def test_operator_downloads_on_the_client(self):
        server, path = self.server(body=gzip.compress(DISK)), self.c.node(1).dir + "/operator.kedge"
        self.c.command(1, "cert", "issue", "otto", "--role", "operator", "--output", path)
        add = ("--context", path, "image", "add", "otto")
        self.refused(6, "denied", *add, *server.source, "--download", "cluster")
        self.assertEqual(server.requests, [])
        self.refused(2, "mismatch", *add, server.url, "--sha256", SUM)
        self.add("otto", *server.source, "--context", path)
        self.add("unverified", server.url)
        self.assertNotIn("kedge", [agent for _, agent, _ in server.requests])

    def test_credentials_are_not_shown(self):
        server = self.server()
        self.add("private", server.url.replace("//", "//me:hidden@") + "?hidden", "--sha256", SUM.upper())
        self.assertEqual(self.job("private")["summary"], server.url)
        for password in ("hidden/1", "1?hidden", "a@hidden#"):
            url = server.url.replace("//", f"//me:{password}@")
            self.refused(2, "percent-encode", "image", "add", "ambiguous", url, "--sha256", SUM)
        self.assertNotIn("hidden", self.c.command(1, "events").stdout + pathlib.Path(self.c.node(1).log).read_text())

    def test_bad_input(self):
        url = self.server().url
        for args in ((url, "--detach"), (url, "--sha256", "abc"), (url, "--download", "x"),
                     (url + "a b", "--sha256", SUM), (url + "a" * 4096, "--sha256", SUM)):
            self.refused(2, "kedge:", "image", "add", "input", *args)
        self.refused(3, "not found", "job", "cancel", "none")

    def test_worker_is_unprivileged_and_stops_on_cancel(self):
        files = self.files()
        self.assertEqual(self.workers(1), [])
        server, job = self.stalled("cancelled")
        status = pathlib.Path(f"/proc/{self.workers(1)[0]}/status").read_text()
        for line in (r"Uid:(\t[1-9]\d*){4}", r"Gid:(\t[1-9]\d*){4}", r"CapPrm:\t0+\n", r"NoNewPrivs:\t1"):
            self.assertRegex(status, line)
        self.refused(4, job["id"], "image", "add", "cancelled", *server.source)
        self.refused(15, "50%", "job", "show", job["id"], "--wait", "--timeout", "1s")
        self.c.kedge(1, "job", "cancel", job["id"])
        self.c.wait_for(lambda: not self.workers(1) and self.files() == files, 30, "the worker and its file are gone")

    def test_name_taken_meanwhile(self):
        server, job = self.stalled("taken")
        self.add("taken", server.url)
        server.proceed.set()
        self.refused(2, "already exists", "job", "show", job["id"], "--wait")

    def ranges_after_success(self, server, job):
        self.c.kedge(1, "job", "show", job["id"], "--wait")
        digests = {image["name"]: image["digest"] for image in self.c.kedge(1, "image", "ls")["images"]}
        self.assertEqual(digests[job["object"]], SUM)
        self.assertFalse(self.partial(job).exists())
        return [byte_range for _, _, byte_range in server.requests[1:]]

    def test_killed_worker(self):
        server, job = self.stalled("killed")
        os.kill(self.workers(1)[0], signal.SIGKILL)
        self.assertEqual(self.ranges_after_success(server, job), [f"bytes={HALF}-"])

    def test_restart(self):
        server, job = self.stalled("restart", gzip.compress(DISK))
        self.c.signal(1, "kedged", signal.SIGTERM)
        self.assertEqual(self.c.node(1).kedged.wait(30), 0)
        self.c.start(1)
        self.c.wait_formed()
        self.assertEqual(self.ranges_after_success(server, job), [f"bytes={HALF}-"])

    def test_crash_leaves_a_damaged_and_a_complete_file(self):
        damaged, complete = self.stalled("damaged"), self.stalled("complete")
        self.c.kill_node(1)
        self.partial(damaged[1]).write_bytes(bytes(HALF))
        self.partial(complete[1]).write_bytes(DISK)
        self.c.start(1)
        self.c.wait_formed()
        self.assertEqual(self.ranges_after_success(*damaged), [f"bytes={HALF}-", None])
        self.assertEqual(self.ranges_after_success(*complete), [f"bytes={len(DISK)}-"])


class Settings(JobCase):
    nodes = 1

    def set(self, key, value):
        self.c.restart_with("jobs", key, value)
        self.c.wait_formed()

    def test_private_ca_and_proxy(self):
        cert, key = (self.c.node(1).dir + name for name in ("/web.crt", "/web.key"))
        subprocess.run(["openssl", "req", "-x509", "-newkey", "ed25519", "-nodes", "-subj", "/CN=web", "-addext",
                        "subjectAltName=IP:127.0.0.1", "-out", cert, "-keyout", key], check=True, capture_output=True)
        tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        tls.load_cert_chain(cert, key)
        secure, origin, proxy = self.server(tls=tls), self.server(), self.server()
        self.refused(2, "ca-file", "image", "add", "tls", *secure.source)
        self.set("ca-file", "web.crt")
        self.add("tls", *secure.source)
        self.set("proxy", proxy.url.replace("//", "//me:hidden/1@"))
        self.c.kedge(1, "image", "add", "mistyped", *origin.source, "--detach")
        self.assertIn("invalid proxy", self.c.wait_for(lambda: self.job("mistyped")["error"], 30, "an attempt fails"))
        self.c.kedge(1, "job", "cancel", self.job("mistyped")["id"])
        self.set("proxy", proxy.url)
        self.add("proxied", *origin.source)
        self.set("no-proxy", "127.0.0.1")
        self.add("direct", *origin.source)
        self.assertEqual([path for path, _, _ in proxy.requests + origin.requests], [origin.url, "/"])


class Takeover(JobCase):
    def test_node_dies(self):
        _, job = self.stalled("disk")
        worker, = self.workers(job["node"])
        survivor = next(node.number for node in self.c.nodes if node.name != job["node"])
        self.c.kill_node(job["node"])
        self.c.wait_for(lambda: processes.has_ended(worker), 30, "the worker ends with kedged")
        done = self.c.kedge(survivor, "job", "show", job["id"], "--wait", timeout=120)["job"]
        self.assertNotEqual(done["node"], job["node"])
        self.c.wait_for(lambda: len(self.c.kedge(survivor, "image", "ls")["images"][0]["nodes"]) == 2, 60,
                        "the image has two copies")
        self.assertTrue(self.partial(job).exists())
        self.c.start(self.c.node(job["node"]).number)
        self.c.wait_for(lambda: not self.partial(job).exists(), 60, "the returning node removes its part")


class WithAWitness(JobCase):
    @classmethod
    def setUpClass(cls):
        c = cls.cluster = harness.NoGuests(2, name=cls.__name__, spare=1)
        c.join(3, c.wait_for(lambda: c.token(1, "--role", "witness"), 30, "there is a token"))
        c.start(3)
        c.wait_for(lambda: c.status(1)["may_fail"] == "Any one node may fail.", 60, "all three vote")

    def test_retries_leave_it_out(self):
        server = self.server(503, 503)
        self.add("late", *server.source, "--download", "cluster")
        self.assertEqual([job["attempt"] for job in self.c.kedge(1, "job", "ls")["jobs"]], [3])


if __name__ == "__main__":
    harness.main()
