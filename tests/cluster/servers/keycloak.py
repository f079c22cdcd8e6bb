#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""A real Keycloak for tests. As a program, this installs it from Maven Central into the cache directory.

It needs Maven and Java 17 or later. A start takes about 30 s of CPU, so share one server.
"""
import hashlib
import json
import pathlib
import shutil
import ssl
import subprocess
import sys
import tempfile
import urllib.parse
import urllib.request
from typing import Any

import cache
import key_servers

VERSION = "26.7.3"
SHA256 = "77657f30b7e90d70f727712ce1c967f430fd6a5e9f458d32d8c6df0635345f47"
HOME = pathlib.Path(cache.DIRECTORY, "keycloak-" + VERSION)
JAVA = ["env", "JAVA_OPTS_APPEND=-XX:TieredStopAtLevel=1 -Djava.net.preferIPv4Stack=true", "JAVA_OPTS_KC_HEAP=-Xmx768m"]
REALM = "corp"
ADMIN_PASSWORD = "admin password"
START_S = 600


def is_installed() -> bool:
    return (HOME / "installed").exists() and shutil.which("java") is not None


def install() -> None:
    shutil.rmtree(HOME, ignore_errors=True)
    HOME.mkdir(parents=True)
    with tempfile.TemporaryDirectory() as work:
        subprocess.run(["mvn", "--quiet", "--batch-mode", "dependency:copy", "-DoutputDirectory=" + work,
                        "-Dartifact=org.keycloak:keycloak-quarkus-dist:%s:tar.gz" % VERSION], check=True, cwd=work)
        archive = pathlib.Path(work, "keycloak-quarkus-dist-%s.tar.gz" % VERSION)
        if hashlib.sha256(archive.read_bytes()).hexdigest() != SHA256:
            sys.exit("%s has the wrong checksum" % archive.name)
        subprocess.run(["tar", "-xf", archive, "-C", HOME, "--strip-components=1"], check=True)
    subprocess.run([*JAVA, str(HOME / "bin/kc.sh"), "build", "--db=dev-mem"], check=True)
    (HOME / "installed").touch()


class Keycloak(key_servers.Server):
    """Has the public client `kedge`, whose ID tokens list the groups, and the group `admins`."""

    def __init__(self, redirect_uris: list[str], host: str = "127.0.0.1") -> None:
        super().__init__(host)
        self.url = "https://%s:%d" % (host, self.port)
        self.issuer = "%s/realms/%s" % (self.url, REALM)
        self.ca = key_servers.make_certificate(self.path, host)
        self.opener = urllib.request.build_opener(
            urllib.request.ProxyHandler({}),
            urllib.request.HTTPSHandler(context=ssl.create_default_context(cadata=self.ca)))
        groups = {"name": "groups", "protocol": "openid-connect", "protocolMapper": "oidc-group-membership-mapper",
                  "config": {"claim.name": "groups", "full.path": "false", "id.token.claim": "true"}}
        client = {"clientId": "kedge", "publicClient": True, "redirectUris": redirect_uris, "protocolMappers": [groups]}
        try:
            self.start()
            self.call("POST", "", {"realm": REALM, "enabled": True, "editUsernameAllowed": True,
                                   "groups": [{"name": "admins"}], "clients": [client]})
        except BaseException:
            self.close()
            raise

    def start(self) -> None:
        self.spawn([*JAVA, "KC_BOOTSTRAP_ADMIN_USERNAME=admin", "KC_BOOTSTRAP_ADMIN_PASSWORD=" + ADMIN_PASSWORD,
                    str(HOME / "bin/kc.sh"), "start", "--optimized", "--cache=local", "--hostname=" + self.url,
                    "--http-host=" + self.host, "--https-port=%d" % self.port,
                    "--https-certificate-file=%s/cert.pem" % self.path,
                    "--https-certificate-key-file=%s/key.pem" % self.path], self.admin_token, START_S)

    def admin_token(self) -> str:
        form = {"grant_type": "password", "client_id": "admin-cli", "username": "admin", "password": ADMIN_PASSWORD}
        with self.opener.open(self.url + "/realms/master/protocol/openid-connect/token",
                              urllib.parse.urlencode(form).encode(), timeout=key_servers.DEADLINE_S) as response:
            return str(json.load(response)["access_token"])

    def call(self, verb: str, path: str, body: Any = None) -> Any:
        request = urllib.request.Request(
            self.url + "/admin/realms" + path, body and json.dumps(body).encode(), method=verb,
            headers={"Authorization": "Bearer " + self.admin_token(), "Content-Type": "application/json"})
        with self.opener.open(request, timeout=key_servers.DEADLINE_S) as response:
            return json.loads(response.read() or "null")

    def add_admin(self, name: str, email: str, password: str) -> str:
        """Returns the user's ID, which is the claim `sub`."""
        self.call("POST", "/%s/users" % REALM,
                  {"username": name, "email": email, "emailVerified": True, "firstName": "A", "lastName": "B",
                   "enabled": True, "groups": ["admins"], "credentials": [{"type": "password", "value": password}]})
        return str(self.call("GET", "/%s/users?email=%s" % (REALM, urllib.parse.quote(email)))[0]["id"])

    def change(self, user: str, **fields: Any) -> None:
        path = "/%s/users/%s" % (REALM, user)
        self.call("PUT", path, {**self.call("GET", path), **fields})

    def sessions(self, user: str) -> int:
        return len(self.call("GET", "/%s/users/%s/sessions" % (REALM, user)))

    def provider(self, name: str) -> str:
        """The YAML that defines it."""
        return str(key_servers.document("identity-provider", name, ca=self.ca, display_name="Keycloak",
                                        oidc={"issuer": self.issuer, "client-id": "kedge"},
                                        rules=[{"group": "admins", "role": "admin"}]))


if __name__ == "__main__" and not is_installed():
    install()
