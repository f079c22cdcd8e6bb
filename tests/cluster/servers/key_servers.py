# SPDX-License-Identifier: Apache-2.0
"""Real key providers for tests: tang, Vault, swtpm and SoftHSM.

Each starts when it is created, has stop() and start() for an outage, and close(). provider(NAME) returns the YAML that
defines it. `environment` is what kedged needs in its environment to find a provider that is on its node. A server
listens on `host`; for a cluster with namespaces, that must be an address which the nodes can reach.
"""
import http.client
import json
import os
import pwd
import shutil
import socket
import ssl
import subprocess
import tempfile
import time

import harness

VAULT = os.path.join(harness.ROOT, "build", "servers", "vault", "bin", "vault")
DEADLINE_S = 120


def has_vault():
    return os.path.exists(os.path.join(harness.ROOT, "build", "servers", "vault", "installed"))


def keys_user():
    """The user that kedge-keys runs as."""
    try:
        return pwd.getpwnam("kedge-keys")
    except KeyError:
        return pwd.getpwnam("nobody")


def document(kind, name, **fields):
    """One YAML document. Underscores in the names of fields become hyphens."""
    fields = {key.replace("_", "-"): value for key, value in fields.items() if value is not None}
    return "---\n" + json.dumps({"kind": kind, "name": name, **fields}) + "\n"


def make_certificate(path, host):
    """Write a self-signed certificate and its key to PATH/cert.pem and PATH/key.pem, and return the certificate."""
    subprocess.run(["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes",
                    "-days", "90", "-subj", "/CN=" + os.path.basename(path), "-addext", "subjectAltName=IP:" + host,
                    "-keyout", path + "/key.pem", "-out", path + "/cert.pem"],
                   check=True, capture_output=True, timeout=DEADLINE_S)
    with open(path + "/cert.pem") as f:
        return f.read()


class Server:
    environment = {}

    def __init__(self, host=None):
        self.path = tempfile.mkdtemp(prefix="%s%s-keys-" % (harness.PREFIX, harness.RUN), dir="/tmp")
        self.process = None
        self.host = host
        if host:
            with socket.create_server((host, 0)) as probe:
                self.port = probe.getsockname()[1]

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.close()

    def run(self, *argv, **options):
        done = subprocess.run(argv, capture_output=True, text=True, timeout=DEADLINE_S, check=False,
                              env={"PATH": os.environ["PATH"], "HOME": self.path, **self.environment}, **options)
        assert done.returncode == 0, "%s: %s" % (argv, done.stderr)
        return done.stdout

    def spawn(self, argv, is_ready, seconds=DEADLINE_S, **options):
        with open(self.path + "/log", "ab") as log:
            self.process = subprocess.Popen(argv, stdin=subprocess.DEVNULL, stdout=log, stderr=log, cwd=self.path,
                                            env={"PATH": os.environ["PATH"], "HOME": self.path}, **options)
        self.wait_until(is_ready, seconds)

    def wait_until(self, is_ready, seconds=DEADLINE_S):
        deadline = time.monotonic() + seconds
        while True:
            assert self.process.poll() is None and time.monotonic() < deadline, harness.tail(self.path + "/log", 20)
            try:
                if is_ready():
                    return
            except (OSError, http.client.HTTPException):
                pass
            time.sleep(0.05)

    def stop(self):
        if self.process:
            self.process.kill()
            self.process.wait()
        self.process = None

    def close(self):
        Server.stop(self)
        shutil.rmtree(self.path, ignore_errors=True)


class Tang(Server):
    def __init__(self, host="127.0.0.1"):
        super().__init__(host)
        self.url = "http://%s:%d" % (host, self.port)
        self.keys = self.path + "/keys"
        os.mkdir(self.keys)
        self.rotate()
        self.start()

    def start(self):
        def listens():
            socket.create_connection((self.host, self.port), DEADLINE_S).close()
            return True
        self.spawn(["socat", "TCP-LISTEN:%d,bind=%s,reuseaddr,fork" % (self.port, self.host),
                    "EXEC:/usr/libexec/tangd " + self.keys], listens)

    def rotate(self):
        """Hide the current keys and create new ones. `thumbprint` becomes that of the new signing key."""
        self.run("/usr/libexec/tangd-rotate-keys", "-d", self.keys)
        for name in os.listdir(self.keys):
            with open(os.path.join(self.keys, name)) as f:
                if not name.startswith(".") and json.load(f)["alg"] == "ES512":
                    self.thumbprint = name.removesuffix(".jwk")

    def delete_hidden_keys(self):
        for name in os.listdir(self.keys):
            if name.startswith("."):
                os.unlink(os.path.join(self.keys, name))

    def provider(self, name):
        return document("key-provider", name, type="tang", url=self.url, thumbprint=self.thumbprint)


class Vault(Server):
    """Has the transit key `kedge`, and KV at secret/. Its data is in memory, so an outage is a seal."""
    POLICY = """path "transit/encrypt/*" { capabilities = ["update"] }
                path "transit/decrypt/*" { capabilities = ["update"] }
                path "secret/data/kedge/*" { capabilities = ["read"] }"""

    def __init__(self, host="127.0.0.1"):
        super().__init__(host)
        self.url = "https://%s:%d" % (host, self.port)
        self.ca = make_certificate(self.path, host)
        self.tls = ssl.create_default_context(cadata=self.ca)
        self.token = ""
        with open(self.path + "/vault.json", "w") as f:
            json.dump({"storage": {"inmem": {}}, "disable_mlock": True, "disable_clustering": True,
                       "api_addr": self.url,
                       "listener": {"tcp": {"address": "%s:%d" % (host, self.port), "tls_cert_file": "cert.pem",
                                            "tls_key_file": "key.pem"}}}, f)
        self.spawn([VAULT, "server", "-config=vault.json"], lambda: self.request("GET", "sys/health")[0] == 501)
        created = self.call("POST", "sys/init", secret_shares=1, secret_threshold=1)
        self.token, self.unseal_key = created["root_token"], created["keys"][0]
        self.start()
        self.call("POST", "sys/mounts/transit", type="transit")
        self.call("POST", "sys/mounts/secret", type="kv", options={"version": "2"})
        self.call("POST", "sys/auth/approle", type="approle")
        self.call("POST", "sys/policies/acl/kedge", policy=self.POLICY)
        self.call("POST", "transit/keys/kedge")
        self.wait_until(lambda: self.request("GET", "secret/config")[0] == 200)

    def request(self, method, path, token=None, /, **body):
        connection = http.client.HTTPSConnection(self.host, self.port, timeout=DEADLINE_S, context=self.tls)
        try:
            connection.request(method, "/v1/" + path, json.dumps(body) if body else None,
                               {"X-Vault-Token": self.token if token is None else token})
            response = connection.getresponse()
            return response.status, json.loads(response.read() or "{}")
        finally:
            connection.close()

    def call(self, method, path, /, **body):
        status, response = self.request(method, path, **body)
        assert status < 300, (path, status, response)
        return response

    def stop(self):
        self.call("POST", "sys/seal")

    def start(self):
        self.call("POST", "sys/unseal", key=self.unseal_key)
        self.wait_until(lambda: self.request("GET", "sys/health")[0] == 200)

    def role(self, name, **settings):
        """Create an AppRole whose role ID is NAME, and return a secret ID."""
        self.call("POST", "auth/approle/role/" + name, token_policies=["kedge"], role_id=name, **settings)
        return self.call("POST", "auth/approle/role/%s/secret-id" % name)["data"]["secret_id"]

    def provider(self, name, key="kedge"):
        return (document("secret", name + "-login", value=self.role(name)) +
                document("key-provider", name, type="vault", url=self.url, ca=self.ca, key=key, role_id=name,
                         secret=name + "-login"))


class Tpm(Server):
    """The TPM of one node. stop() and start() are a power cycle, which resets the PCRs."""

    def __init__(self):
        super().__init__()
        self.user = keys_user()
        os.chown(self.path, self.user.pw_uid, self.user.pw_gid)
        self.socket = self.path + "/tpm"
        self.environment = {"TPM2TOOLS_TCTI": "swtpm:path=" + self.socket}
        self.start()

    def start(self):
        def listens():
            for path in (self.socket, self.socket + ".ctrl"):
                with socket.socket(socket.AF_UNIX) as s:
                    s.connect(path)
            return True
        self.spawn(["swtpm", "socket", "--tpm2", "--tpmstate", "dir=" + self.path,
                    "--server", "type=unixio,path=" + self.socket, "--ctrl", "type=unixio,path=%s.ctrl" % self.socket,
                    "--flags", "not-need-init,startup-clear"], listens, user=self.user.pw_uid, group=self.user.pw_gid)

    def extend(self, pcr):
        self.run("tpm2_pcrextend", "%d:sha256=%s" % (pcr, "ab" * 32))

    @staticmethod
    def provider(name, pcrs=None):
        return document("key-provider", name, type="tpm2", pcrs=pcrs)


class SoftHsm(Server):
    """The token `kedge`, with the AES key `aes`. stop() unplugs it."""
    MODULE = "/usr/lib/softhsm/libsofthsm2.so"
    PIN = "pin-4711-marker"

    def __init__(self):
        super().__init__()
        self.tokens = self.path + "/tokens"
        os.mkdir(self.tokens)
        self.environment = {"SOFTHSM2_CONF": self.path + "/softhsm2.conf"}
        with open(self.environment["SOFTHSM2_CONF"], "w") as f:
            f.write("directories.tokendir = %s\nlog.level = ERROR\n" % self.tokens)
        self.run("softhsm2-util", "--init-token", "--free", "--label", "kedge", "--pin", self.PIN, "--so-pin", "so-pin")
        self.generate("aes", "--keygen", "--key-type", "AES:32", "--sensitive")

    def tool(self, *argv):
        output = self.run("pkcs11-tool", "--module", self.MODULE, "--token-label", "kedge", "--login",
                          "--pin", self.PIN, *argv)
        self.run("chown", "-R", "%d:%d" % (keys_user().pw_uid, keys_user().pw_gid), self.path)
        return output

    def generate(self, label, *argv):
        self.tool("--label", label, "--id", os.urandom(4).hex(), *argv)

    def stop(self):
        os.rename(self.tokens, self.tokens + ".unplugged")
        os.mkdir(self.tokens)

    def start(self):
        os.rename(self.tokens + ".unplugged", self.tokens)

    def provider(self, name, network_hsm=None):
        return (document("secret", name + "-pin", value=self.PIN) +
                document("key-provider", name, type="pkcs11", module="softhsm2", key="pkcs11:token=kedge;object=aes",
                         secret=name + "-pin", network_hsm=network_hsm))
