# SPDX-License-Identifier: Apache-2.0
"""Three nodes of Debian's etcd on this machine, with TLS, and clients that change one key all the time."""
import glob
import json
import os
import re
import ssl
import struct
import subprocess
import tempfile
import urllib.request

from measure import ROOT, Failed

PLACE = os.path.join(ROOT, "build", "etcd")
PACKAGES = ["etcd-server", "nghttp2-client", "libnghttp2-14", "libev4", "libjemalloc2"]
KEY, VALUE = b"kedge", b"x" * 64


def fetch():
    """Unpacked in build/etcd without being installed: a package of a server would start it."""
    if os.path.exists(PLACE + "/usr/bin/etcd"):
        return
    with tempfile.TemporaryDirectory() as work:
        names = [p for p in PACKAGES if subprocess.run(["apt-cache", "show", p], capture_output=True, check=False).returncode == 0]
        subprocess.run(["apt-get", "-qq", "-o", "APT::Sandbox::User=root", "download", *names], cwd=work, check=True)
        for package in glob.glob(work + "/*.deb"):
            subprocess.run(["dpkg", "-x", package, PLACE], check=True)


def tool(name):
    return PLACE + "/usr/bin/" + name


def environment():
    libraries = ":".join(glob.glob(PLACE + "/usr/lib/*-linux-gnu"))
    return {**os.environ, "LD_LIBRARY_PATH": libraries}


class Etcd:
    def __init__(self, folder, port):
        """@folder ends what is started; @port and the next one are free on 127.0.0.1 to 3."""
        self.urls = ["https://127.0.0.%d:%d" % (i, port) for i in range(1, 4)]
        peers = ["https://127.0.0.%d:%d" % (i, port + 1) for i in range(1, 4)]
        self.body = folder.path + "/put"
        put = b"\x0a" + bytes([len(KEY)]) + KEY + b"\x12" + bytes([len(VALUE)]) + VALUE
        with open(self.body, "wb") as f:
            f.write(b"\0" + struct.pack(">I", len(put)) + put)  # a message of gRPC
        for i in range(3):
            node = folder.start([
                tool("etcd"), "--name", "e%d" % i, "--data-dir", "%s/etcd%d" % (folder.path, i), "--auto-tls", "--peer-auto-tls",
                "--listen-client-urls", self.urls[i], "--advertise-client-urls", self.urls[i],
                "--listen-peer-urls", peers[i], "--initial-advertise-peer-urls", peers[i],
                "--initial-cluster", ",".join("e%d=%s" % (k, peers[k]) for k in range(3)),
                "--log-level", "error", "--logger", "zap"], env=environment())
        folder.listens(node, lambda: self.leader() is not None)

    @staticmethod
    def ask(url, what, **fields):
        context = ssl.create_default_context()
        context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
        request = urllib.request.Request("%s/v3/%s" % (url, what), json.dumps(fields).encode())
        with urllib.request.urlopen(request, timeout=5, context=context) as answer:
            return json.load(answer)

    def leader(self):
        """The URL of the node that leads, or None."""
        try:
            states = {url: self.ask(url, "maintenance/status") for url in self.urls}
        except OSError:
            return None
        return next((u for u, s in states.items() if s.get("leader") == s["header"]["member_id"]), None)

    def revision(self):
        return int(self.ask(self.leader(), "kv/range", key="a2VkZ2U=")["header"]["revision"])

    def changes(self, clients, seconds):
        """Changes that it has committed in a second, by its own count."""
        before = self.revision()
        done = subprocess.run([
            tool("h2load"), "-D", str(seconds), "-c", str(clients), "-m", "1", "-d", self.body, "-H", "content-type: application/grpc",
            "-H", "te: trailers", self.leader() + "/etcdserverpb.KV/Put"], env=environment(), capture_output=True, text=True, check=True,
            timeout=seconds + 30)  # it never stops a client that connects after its time is over
        took = re.search(r"finished in ([0-9.]+)(m?s)", done.stdout)
        if not took:
            raise Failed("h2load: %s" % done.stdout[-300:])
        return (self.revision() - before) / (float(took[1]) / (1000 if took[2] == "ms" else 1))


if __name__ == "__main__":
    fetch()
