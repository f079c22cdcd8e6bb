# SPDX-License-Identifier: Apache-2.0
"""Reads the state of a hub, and plays a site with `openssl s_client` and none of Kedge's code."""
import io
import os
import select
import struct
import subprocess

import previous_release
import rpc

CALL, REPLY, PING, ENROL, REPORT, OFFER, RESULT = range(1, 8)
LOWEST_LEVEL = previous_release.current_level("CLUSTER_LEVEL_LOWEST")
NO_MONTHS = ("", 0, 0, 0, "", 0, 0) * 2


def sites(hub):
    return {site["name"]: site for site in hub.kedge(None, "fleet", "status")["sites"]}


def token(hub, name, *args):
    """Returns when the process that serves the sites has listed the new site."""
    text = hub.command(None, "fleet", "token", name, *args).stdout.strip()
    hub.wait_for(lambda: name in sites(hub), 30, "the site is listed")
    return text


class Peer:
    def __init__(self, hub, identity, key, alpn="kedge-fleet/1"):
        self.process = subprocess.Popen(
            ["openssl", "s_client", "-quiet", "-connect", hub.node(1).listen, "-alpn", alpn, "-psk_identity",
             identity, "-psk", key],
            stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL, bufsize=0)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.process.kill()
        self.process.communicate()

    def write(self, data):
        try:
            self.process.stdin.write(data)
        except BrokenPipeError:
            pass  # read() reports it

    def read(self, n):
        data = b""
        while len(data) < n:
            assert select.select([self.process.stdout], [], [], 90)[0], "the hub neither responds nor closes"
            part = self.process.stdout.read(n - len(data))
            if not part:
                return None
            data += part
        return data

    def send(self, *fields):
        body = rpc.pack([1, *fields])
        self.write(struct.pack(">I", len(body)) + body)

    def receive(self):
        """None: the connection is closed."""
        head = self.read(4)
        return head and rpc.unpack(io.BytesIO(self.read(struct.unpack(">I", head)[0])).read)[1:]

    def ping(self):
        self.send(PING, 0)
        return self.receive() == [PING, 0]

    def report(self, alert="", compliance=(0, 0, 0), months=NO_MONTHS, level=LOWEST_LEVEL, is_unverified=False):
        """@months are the fields of each struct fleet_month."""
        self.send(REPORT, "0.12.0", "viewer", 3, 3, 1, 1, int(bool(alert)), 0, alert, True, 0, *compliance, level,
                  False, False, *[0] * 7, *months, level, "", False, False, 0, 0, is_unverified, False, False)
        assert self.ping()


def enrol(hub, name, text=None):
    """Offers a new key for the token, and returns the key."""
    key = os.urandom(32).hex()
    with Peer(hub, "token:" + name, (text or token(hub, name)).split(":")[2]) as peer:
        peer.send(ENROL, key)
        assert peer.receive() is None
    return key
