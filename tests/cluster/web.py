# SPDX-License-Identifier: Apache-2.0
"""An HTTPS client for tests, made of Python's own libraries. It verifies nodes against the cluster's CA.

    admin = web.client(cluster)                    # turns HTTP on, with a new bearer token
    admin.ok("GET", "/v1/vms")["resources"]
    browser.get(web.link(cluster))                 # a one-time login link
"""
import collections
import http.client
import json
import socket
import ssl
import time

import harness
import long_names
import processes

TIMEOUT_S = 90
ELECTION_S = 60


class Response(collections.namedtuple("Response", "status headers body")):
    @property
    def json(self):
        return long_names.convert(json.loads(self.body), long_names.shorten)

    @property
    def error(self):
        return self.json["error"]


class Client:
    """Each request has its own connection. `certificate` is a file from `kedge cert issue`."""

    def __init__(self, node, token=None, certificate=None, headers=None):
        self.node, self.headers = node, dict(headers or {})
        self.context = ssl.create_default_context(cafile=node.dir + "/pki/ca.crt")
        if token:
            self.headers["Authorization"] = "Bearer " + token
        if certificate:
            self.context.load_cert_chain(certificate)

    def connection(self):
        return http.client.HTTPSConnection(self.node.host, self.node.port, timeout=TIMEOUT_S, context=self.context)

    def socket(self):
        plain = socket.create_connection((self.node.host, self.node.port), timeout=TIMEOUT_S)
        return self.context.wrap_socket(plain, server_hostname=self.node.host)

    def once(self, method, path, body=None, headers=None):
        """A dict or a list is sent as JSON, a str as YAML, and bytes as they are."""
        headers = {**self.headers, **(headers or {})}
        if isinstance(body, (dict, list, str)):
            headers.setdefault("Content-Type", "application/yaml" if isinstance(body, str) else "application/json")
            body = long_names.pad_documents(body if isinstance(body, str) else json.dumps(body)).encode()
        connection = self.connection()
        try:
            connection.request(method, long_names.pad_path(path), body, headers)
            response = connection.getresponse()
            return Response(response.status, response.headers, response.read())
        finally:
            connection.close()

    def request(self, method, path, body=None, headers=None):
        """Like once(), but outlasts an election. Repetitions share an idempotency key."""
        headers = {"Idempotency-Key": str(time.monotonic_ns()), **(headers or {})}
        deadline = time.monotonic() + ELECTION_S
        while True:
            response = self.once(method, path, body, headers)
            if response.status not in (503, 504) or time.monotonic() > deadline:
                return response
            time.sleep(harness.POLL_S)

    def ok(self, method, path, body=None, headers=None):
        response = self.request(method, path, body, headers)
        assert response.status in (200, 201), (method, path, response.status, response.body)
        return response.json

    def log_in(self, **credentials):
        """With `code`, or `user` and `password`. Later requests have the cookie and the CSRF header."""
        response = self.once("POST", "/v1/session", credentials)
        if response.status == 200:
            self.headers.update({"Cookie": response.headers["Set-Cookie"].split(";")[0], "X-Kedge-CSRF": "1"})
        return response

    def websocket(self, path, origin=None):
        import websocket
        path = long_names.pad_path(path)
        return websocket.create_connection("wss://%s%s" % (self.node.listen, path), socket=self.socket(),
                                           header=self.headers, timeout=TIMEOUT_S, skip_utf8_validation=True,
                                           origin=origin or "https://" + self.node.listen)

    def is_up(self):
        try:
            return self.once("GET", "/healthz").status == 200
        except (OSError, http.client.HTTPException):
            return False


def link(cluster, i=1):
    return cluster.kedge(i, "ui")["url"]


def token(cluster, role="admin", user=None):
    return cluster.kedge(cluster.leader() or 1, "user", "token", user or "the-" + role, "--role", role)["token"]


def client(cluster, i=1, role="admin", user=None, bearer=None):
    """Returns once node @i serves HTTP and knows the token. The cluster must not have namespaces."""
    new = Client(cluster.node(i), bearer or token(cluster, role, user))
    cluster.wait_for(lambda: new.is_up() and new.once("GET", "/v1/session").status == 200, 30, "HTTP is on")
    return new


def server_pid(cluster, i=1):
    """The kedge-web of node @i, or None."""
    found = processes.below(cluster.node(i).dir, "kedge-web")
    return next((p.pid for p in found if processes.state(p.pid) not in processes.GONE), None)


def read_response(stream):
    """The next response in a binary file, or None if the server has closed the connection instead."""
    try:
        line = stream.readline()
        if not line:
            return None
        headers = http.client.parse_headers(stream)
        return Response(int(line.split()[1]), headers, stream.read(int(headers.get("Content-Length", 0))))
    except (ConnectionError, ssl.SSLError):
        return None


def first_status(ws):
    """Pings and events may precede it."""
    deadline = time.monotonic() + TIMEOUT_S
    while "status" not in (message := json.loads(ws.recv())):
        assert time.monotonic() < deadline, "no status has come"
    return message["status"]


def close_code(ws):
    """Discards messages until the server closes the WebSocket."""
    while True:
        frame = ws.recv_frame()
        if frame.opcode == 8:
            ws.shutdown()
            return int.from_bytes(frame.data[:2], "big")


class EventStream:
    """Iterates over the server-sent events of /v1/events."""

    def __init__(self, http_client, query="", headers=None):
        self.connection = http_client.connection()
        self.connection.request("GET", "/v1/events" + query,
                                headers={**http_client.headers, "Accept": "text/event-stream", **(headers or {})})
        self.response = self.connection.getresponse()
        assert self.response.headers["Content-Type"] == "text/event-stream", self.response.read()

    def __iter__(self):
        fields, deadline = {}, time.monotonic() + TIMEOUT_S
        for line in self.response:
            assert time.monotonic() < deadline, "the awaited event has not come"
            name, _, value = line.decode().rstrip("\n").partition(": ")
            fields[name] = value
            if line == b"\n" and "data" in fields:
                event = json.loads(fields.pop("data"))
                assert event["id"] == int(fields["id"])
                yield event

    def until(self, name):
        """The events up to the first about the object @name."""
        seen = []
        for event in self:
            seen.append(event)
            if event["object"] == name:
                return seen
        raise AssertionError("the stream has ended after %s" % seen)

    def close(self):
        self.response.close()
        self.connection.close()
