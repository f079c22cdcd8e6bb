# SPDX-License-Identifier: Apache-2.0
"""A real Prometheus, and an OAuth 2.0 server and gateway to put in front of it."""
import base64
import http.client
import http.server
import json
import os
import pathlib
import re
import secrets
import subprocess
import tempfile
import threading
import unittest
import urllib.parse

import harness

DEPLOY = os.path.join(harness.ROOT, "deploy", "monitoring")
SERVERS = pathlib.Path(harness.ROOT, "build/servers/prometheus")
needs_prometheus_3 = unittest.skipUnless((SERVERS / "installed").exists(),
                                         "Prometheus 3 is missing: run tests/install-servers.sh")


def promtool(*args, text=None, program="promtool"):
    done = subprocess.run([program, *args], input=text, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stdout + done.stderr


def replay(series, checks, every="15s", rules=(DEPLOY + "/rules.yml",), program="promtool"):
    """Evaluates @rules over @series, which maps names to promtool's values. Each of @checks is a time in seconds, an
    expression, and its result as {labels: value}."""
    test = {"interval": every, "input_series": [{"series": k, "values": v} for k, v in series.items()],
            "promql_expr_test": [{"eval_time": "%ds" % time, "expr": expression,
                                  "exp_samples": [{"labels": k, "value": v} for k, v in expected.items()]}
                                 for time, expression, expected in checks]}
    with tempfile.NamedTemporaryFile("w") as f:
        json.dump({"rule_files": list(rules), "evaluation_interval": every, "tests": [test],
                   "group_eval_order": ["own", "kedge", "kedge-hourly"]}, f)
        f.flush()
        promtool("test", "rules", f.name, program=program)


def shipped(name):
    return pathlib.Path(DEPLOY, name).read_text(encoding="utf-8")


def exported(c, i):
    """{series as written: value} of node @i."""
    lines = c.command(i, "metrics").stdout.splitlines()
    pairs = [line.rsplit(" ", 1) for line in lines if not line.startswith("#")]
    assert len(dict(pairs)) == len(pairs), "a series is repeated"
    return {series: float(value) for series, value in pairs}


class Prometheus:
    """@inside is the prefix of a command that runs in its network."""

    def __init__(self, case, files=None, inside=(), program="prometheus"):
        self.inside = list(inside)
        self.dir = tempfile.mkdtemp(dir=case.c.root)
        for name, text in (files or {"prometheus.yml": "{}"}).items():
            pathlib.Path(self.dir, name).write_text(text, encoding="utf-8")
        with open(self.dir + "/log", "wb") as log:
            process = subprocess.Popen(
                [*self.inside, program, "--config.file=prometheus.yml", "--storage.tsdb.path=data",
                 "--web.listen-address=127.0.0.1:0", "--web.enable-remote-write-receiver"],
                cwd=self.dir, stdout=log, stderr=log)
        case.addCleanup(process.wait)
        case.addCleanup(process.kill)
        self.address = case.c.wait_for(self._listens_at, 60, "Prometheus listens")
        case.c.wait_for(lambda: self.query("1"), 60, "Prometheus is ready")

    def _listens_at(self):
        with open(self.dir + "/log", encoding="utf-8") as f:
            return re.search(r'"Listening on".* address=(\S+)', f.read()).group(1)

    def get(self, path, **parameters):
        url = "http://%s/api/v1/%s?%s" % (self.address, path, urllib.parse.urlencode(parameters))
        done = subprocess.run([*self.inside, "curl", "-s", "--noproxy", "*", url], capture_output=True, check=False)
        response = json.loads(done.stdout)
        assert response["status"] == "success", (parameters, response)
        return response["data"]

    def query(self, expression):
        return self.get("query", query=expression)["result"]

    def values(self, expression):
        return [float(series["value"][1]) for series in self.query(expression)]


class Handler(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        body = self.rfile.read(int(self.headers["Content-Length"]))
        status, response = (self.token if self.path == "/token" else self.write)(body)
        try:
            self.send_response(status)
            self.send_header("Content-Length", len(response))
            self.end_headers()
            self.wfile.write(response)
        except ConnectionError:
            pass  # the push was cancelled

    def token(self, body):
        """RFC 6749, sections 2.3.1 and 4.4."""
        server, form = self.server, dict(urllib.parse.parse_qsl(body.decode()))
        client = [form.get("client_id"), form.get("client_secret")]
        if server.wants_basic:
            encoded = base64.b64decode(self.headers.get("Authorization", "Basic ")[6:]).decode()
            client = [urllib.parse.unquote_plus(part) for part in encoded.split(":")]
        if (self.headers["Content-Type"], form.get("grant_type"), form.get("scope"), client) != (
                "application/x-www-form-urlencoded", "client_credentials", server.SCOPE, ["kedge", server.SECRET]):
            return 401, b'{"error": "invalid_client", "error_description": "Invalid client secret.\\r\\nTrace: 1"}'
        token = secrets.token_urlsafe(1500)
        server.accepted.add("Bearer " + token)
        server.issued += 1
        return 200, json.dumps({"access_token": token, "token_type": "Bearer", "expires_in": server.lifetime}).encode()

    def write(self, body):
        server = self.server
        server.arrived += 1
        server.proceed.wait()
        if self.headers["Authorization"] not in server.accepted:
            return 401, b"unknown credentials"
        connection = http.client.HTTPConnection(server.prometheus.address)
        connection.request("POST", self.path, body, dict(self.headers))
        response = connection.getresponse()
        result = response.status, response.read()
        connection.close()
        server.written += response.status == 204
        return result

    def log_message(self, *args):
        pass


class Gateway(http.server.ThreadingHTTPServer):
    """Issues access tokens at /token, and forwards authorized writes to Prometheus."""

    SECRET = "a+b/c= &~:%41"
    SCOPE = "https://monitor.example//.default"

    def __init__(self, case, prometheus):
        super().__init__(("127.0.0.1", 0), Handler)
        self.prometheus, self.accepted, self.proceed = prometheus, set(), threading.Event()
        self.wants_basic, self.lifetime = False, 3599
        self.issued = self.arrived = self.written = 0
        self.url = "http://127.0.0.1:%d" % self.server_port
        self.proceed.set()
        threading.Thread(target=self.serve_forever, args=(0.05,), daemon=True).start()
        for cleanup in (self.server_close, self.shutdown, self.proceed.set):
            case.addCleanup(cleanup)

    def handle_error(self, request, client_address):
        pass  # Prometheus has been stopped
