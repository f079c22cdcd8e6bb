#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""kedge-keys without a cluster, against tang, Vault, swtpm, SoftHSM and a stand-in for Azure Key Vault."""
import base64
import contextlib
import io
import json
import os
import socket
import subprocess
import unittest

import harness
import key_servers
import key_vault
import rpc

WRAP, UNWRAP, LOGIN, FETCH = 1, 2, 3, 4
SUCCEEDED, UNREACHABLE, REFUSED, REJECTED = 1, 2, 3, 4
FIELDS = ("name type is_on_node url key ca credential pcrs thumbprint module role_id mount auth_mount namespace "
          "context token_url client_id").split()
SHARE = bytes(range(224, 256))


@contextlib.contextmanager
def started(provider, operation, data=b"", source=("", "", ""), ca_file="", environment=None):
    ours, theirs = socket.socketpair(socket.AF_UNIX, socket.SOCK_SEQPACKET)
    with ours, theirs:
        process = subprocess.Popen([os.path.join(harness.BUILD, "kedge-keys")], stdin=theirs, env=environment or {})
        theirs.close()
        try:
            ours.settimeout(key_servers.DEADLINE_S)
            ours.send(rpc.pack([1, 2, operation, data, "", "", ca_file, *source]) +
                      rpc.pack([1, 1] + [{"is_on_node": False, **provider}.get(f, "") for f in FIELDS]))
            yield process, ours
        finally:
            process.kill()
            process.wait()


class Case(unittest.TestCase):
    """`settings` describes the provider; each call may override some."""
    server = None
    settings = {}

    def use(self, server):
        self.addCleanup(server.close)
        return server

    def call(self, operation, data=b"", source=("", "", ""), ca_file="", environment=None, **changes):
        provider = {**self.settings, **changes}
        with started(provider, operation, data, source, ca_file, environment or self.server.environment) as (_, link):
            outcome, text, output = rpc.unpack(io.BytesIO(link.recv(1 << 17)).read)[2:]
        if provider.get("credential"):
            self.assertNotIn(provider["credential"], text)
        return outcome, text, output

    def succeeds(self, *args, **changes):
        outcome, text, output = self.call(*args, **changes)
        self.assertEqual((outcome, text), (SUCCEEDED, ""))
        return output

    def fails(self, outcome, pattern, *args, **changes):
        actual, text, output = self.call(*args, **changes)
        self.assertEqual((actual, output), (outcome, b""), text)
        self.assertRegex(text, pattern)

    def opens(self, wrapped, **changes):
        self.assertEqual(self.succeeds(UNWRAP, wrapped, **changes), SHARE)

    def round_trip(self, **changes):
        wrapped = self.succeeds(WRAP, SHARE, **changes)
        for form in (SHARE, base64.b64encode(SHARE)[:40], base64.urlsafe_b64encode(SHARE)[:40]):
            self.assertNotIn(form, wrapped)
        self.opens(wrapped, **changes)
        return wrapped

    def check_outage(self, pattern):
        wrapped = self.round_trip()
        self.server.stop()
        try:
            self.fails(UNREACHABLE, pattern, WRAP, SHARE)
            self.fails(UNREACHABLE, pattern, UNWRAP, wrapped)
        finally:
            self.server.start()
        self.opens(wrapped)

    def check_damage(self):
        wrapped = self.round_trip()
        for damaged in (wrapped[:1], wrapped[:len(wrapped) // 2], wrapped[:-1], b"\xff" * 5000, b"{}", b"[1]"):
            self.fails(REFUSED, ".", UNWRAP, damaged)


class Tang(Case):
    def setUp(self):
        self.server = self.use(key_servers.Tang())
        self.settings = {"type": "tang", "url": self.server.url + "/", "thumbprint": self.server.thumbprint}

    def test_outage_and_damage(self):
        self.check_outage("connect")
        self.check_damage()

    def test_clevis_decrypts_the_key(self):
        jwe = json.loads(self.round_trip(url=self.server.url))
        compact = ".".join(jwe.get(part, "") for part in ("protected", "encrypted_key", "iv", "ciphertext", "tag"))
        done = subprocess.run(["clevis", "decrypt"], input=compact.encode(), capture_output=True, check=False,
                              timeout=key_servers.DEADLINE_S)
        self.assertEqual(done.stdout, SHARE, done.stderr)

    def test_another_server_is_not_trusted(self):
        wrapped, other = self.round_trip(), self.use(key_servers.Tang())
        self.fails(REFUSED, "does not advertise the pinned key", WRAP, SHARE, url=other.url)
        self.fails(REFUSED, "does not advertise the pinned key", WRAP, SHARE, thumbprint="")
        self.fails(REFUSED, "does not have the key", UNWRAP, wrapped, url=other.url)

    def test_an_altered_advertisement_is_refused(self):
        advertised = json.loads(self.server.run("curl", "-sf", self.server.url + "/adv"))
        keys = json.loads(base64.urlsafe_b64decode(advertised["payload"] + "=="))
        altered = base64.urlsafe_b64encode(json.dumps({**keys, "x": 1}).encode()).decode().rstrip("=")
        relay = self.use(key_vault.Https(lambda _: (200, advertised)))
        self.succeeds(WRAP, SHARE, url=relay.url, ca=relay.ca)
        for change in ({"payload": altered}, {"signature": ""}, {"signatures": []}):
            relay.respond = lambda _, change=change: (200, {**advertised, **change})
            self.fails(REFUSED, "did not sign", WRAP, SHARE, url=relay.url, ca=relay.ca)
        wrapped = self.round_trip()
        for body in (b"<html>log in</html>", b"", [], {"payload": 1, "kty": "EC"}, b" " * (3 << 20)):
            relay.respond = lambda _, body=body: (200, body)
            self.fails(UNREACHABLE, "response", WRAP, SHARE, url=relay.url, ca=relay.ca)
            self.fails(UNREACHABLE, "response", UNWRAP, wrapped, url=relay.url, ca=relay.ca)

    def test_rotation(self):
        old = self.round_trip()
        self.server.rotate()
        self.opens(old)
        self.fails(REFUSED, "rotated, set thumbprint", WRAP, SHARE)
        new = self.round_trip(thumbprint=self.server.thumbprint)
        self.server.delete_hidden_keys()
        self.opens(new)
        self.fails(REFUSED, "does not have the key", UNWRAP, old)

    def test_it_connects_without_privileges(self):
        with socket.create_server(("127.0.0.1", 0)) as listener:
            listener.settimeout(key_servers.DEADLINE_S)
            provider = {**self.settings, "url": "http://127.0.0.1:%d" % listener.getsockname()[1]}
            with started(provider, WRAP, SHARE) as (process, _), listener.accept()[0]:
                with open("/proc/%d/status" % process.pid) as f:
                    status = {line.split(":")[0]: line.split()[1:] for line in f}
        self.assertEqual(set(status["Uid"]), {str(key_servers.keys_user().pw_uid)})
        self.assertEqual((status["Groups"], int(status["CapPrm"][0], 16), status["NoNewPrivs"]), ([], 0, ["1"]))


class Tpm(Case):
    settings = {"type": "tpm2"}

    def setUp(self):
        self.server = self.use(key_servers.Tpm())

    def test_outage_and_damage(self):
        self.check_outage("cannot open the TPM")
        self.check_damage()

    def test_a_changed_pcr_is_refused(self):
        unbound, bound = self.round_trip(), self.round_trip(pcrs="0,7")
        self.server.extend(8)
        self.opens(bound, pcrs="0,7")
        self.server.extend(7)
        self.opens(unbound)
        for _ in range(5):  # neither a lockout nor a leak of sessions
            self.fails(REFUSED, "PCRs have changed", UNWRAP, bound, pcrs="0,7")
        self.fails(REFUSED, "tpm2_unseal", UNWRAP, bound)
        self.fails(REFUSED, "PCRs have changed", UNWRAP, bound, pcrs="0")
        for _ in range(4):
            self.succeeds(WRAP, SHARE, pcrs="0,7")
        self.round_trip(pcrs="0,7")
        self.server.stop()
        self.server.start()
        self.opens(bound, pcrs="0,7")

    def test_power_cuts_do_not_lock_the_tpm(self):
        wrapped = self.round_trip(pcrs="7")
        for _ in range(5):
            self.server.stop()
            self.server.start()
            self.opens(wrapped, pcrs="7")

    def test_another_tpm_is_refused(self):
        other = self.use(key_servers.Tpm())
        self.fails(REFUSED, "another TPM", UNWRAP, self.round_trip(), environment=other.environment)

    def test_an_inactive_bank_is_refused(self):
        self.server.run("tpm2_pcrallocate", "sha1:all+sha256:none")
        self.server.stop()
        self.server.start()
        self.fails(REFUSED, "no SHA-256 PCRs", WRAP, SHARE, pcrs="7")

    def test_the_missing_package_is_named(self):
        self.fails(REFUSED, "install the package tpm2-tools", WRAP, SHARE,
                   environment={**self.server.environment, "PATH": self.server.path})


class Pkcs11(Case):
    settings = {"type": "pkcs11", "module": "softhsm2", "key": "pkcs11:token=kedge;object=aes",
                "credential": key_servers.SoftHsm.PIN}

    def setUp(self):
        self.server = self.use(key_servers.SoftHsm())

    def test_outage_and_damage(self):
        self.check_outage("not present")
        self.check_damage()

    def test_rsa(self):
        self.server.generate("rsa", "--keypairgen", "--key-type", "rsa:2048")
        self.settings = {**self.settings, "key": "pkcs11:token=kedge;object=rsa"}
        self.check_damage()

    def test_a_wrong_pin_is_final(self):
        wrapped = self.round_trip()
        self.fails(REJECTED, "rejected the PIN", UNWRAP, wrapped, credential="wrong-marker")
        self.opens(wrapped)

    def test_rotation(self):
        old = self.round_trip()
        self.server.generate("aes-2", "--keygen", "--key-type", "AES:32")
        self.round_trip(key="pkcs11:token=kedge;object=aes-2")
        self.fails(REFUSED, "decrypt", UNWRAP, old, key="pkcs11:token=kedge;object=aes-2")
        self.server.generate("aes", "--keygen", "--key-type", "AES:32")
        self.opens(old)
        self.fails(REFUSED, "several keys", WRAP, SHARE)

    def test_wrong_settings(self):
        self.fails(REFUSED, "module absent is missing: install", WRAP, SHARE, module="absent")
        self.fails(REFUSED, "no AES key", WRAP, SHARE, key="pkcs11:token=kedge;object=absent")
        self.fails(REFUSED, "not a valid", WRAP, SHARE, key="pkcs11:token=kedge;objekt=aes")
        self.fails(REFUSED, "several tokens", WRAP, SHARE, key="pkcs11:object=aes")


class Vault(Case):
    step_needs = ("servers",)

    @classmethod
    def setUpClass(cls):
        if not key_servers.has_vault():
            raise unittest.SkipTest("Vault is not installed: see tests/install-servers.sh")
        cls.server = key_servers.Vault()
        cls.addClassCleanup(cls.server.close)
        cls.settings = {"type": "vault", "url": cls.server.url, "ca": cls.server.ca, "key": "kedge", "role_id": "n1",
                        "credential": cls.server.role("n1")}

    def test_seal_and_damage(self):
        self.check_outage("503: Vault is sealed")
        self.check_damage()

    def test_no_token_is_left_behind(self):
        def tokens_left():
            before = self.server.call("LIST", "auth/token/accessors")["data"]["keys"]
            self.round_trip()
            self.succeeds(LOGIN)
            return set(self.server.call("LIST", "auth/token/accessors")["data"]["keys"]) - set(before)

        self.assertFalse(tokens_left() and tokens_left())  # a revocation has a short timeout, which a stall can exceed

    def test_trust(self):
        other = self.use(key_vault.Https(lambda _: (307, b"", ("Location", self.server.url + "/v1/sys/health"))))
        self.fails(UNREACHABLE, "check the field ca", WRAP, SHARE, ca="")
        self.fails(UNREACHABLE, "check the field ca", WRAP, SHARE, ca=other.ca, ca_file=self.server.path + "/cert.pem")
        self.round_trip(ca="", ca_file=self.server.path + "/cert.pem")
        self.fails(UNREACHABLE, "redirects", WRAP, SHARE, url=other.url, ca=other.ca + self.server.ca)
        other.respond = lambda request: (500, {"errors": ["bad request %s" % request.body.decode()]})
        self.fails(UNREACHABLE, "HTTP 500$", WRAP, SHARE, url=other.url, ca=other.ca)

    def test_rotation(self):
        self.server.call("POST", "transit/keys/rotated")
        old = self.round_trip(key="rotated")
        self.server.call("POST", "transit/keys/rotated/rotate")
        self.opens(old, key="rotated")
        new = self.round_trip(key="rotated")
        self.assertEqual((old[:9], new[:9]), (b"vault:v1:", b"vault:v2:"))
        self.server.call("POST", "transit/keys/rotated/config", min_decryption_version=2)
        self.opens(new, key="rotated")
        self.fails(REFUSED, "400.*too old", UNWRAP, old, key="rotated")

    def test_context(self):
        self.server.call("POST", "transit/keys/derived", derived=True)
        wrapped = self.round_trip(key="derived", context="shop-12")
        self.fails(REFUSED, "400", UNWRAP, wrapped, key="derived", context="shop-13")
        self.fails(REFUSED, "400.*context", WRAP, SHARE, key="derived")

    def test_policy(self):
        self.fails(REFUSED, "permission denied for transit/encrypt/absent", WRAP, SHARE, key="absent")
        self.fails(REFUSED, "permission denied for other/encrypt/kedge", WRAP, SHARE, mount="other")
        self.fails(REFUSED, "set key", WRAP, SHARE, key="")

    def test_a_wrong_secret_id_is_sent_once(self):
        role = {"role_id": "n2", "credential": self.server.role("n2")}
        for attempts, outcome in ((4, SUCCEEDED), (5, REFUSED)):
            for _ in range(attempts):
                self.fails(REJECTED, "rejected the role ID or the secret ID", LOGIN, role_id="n2", credential="marker")
            self.assertEqual(self.call(LOGIN, **role)[0], outcome)
        self.fails(REFUSED, "unlock the role", LOGIN, **role)
        self.round_trip()  # another node's role still works

    def test_another_source_address_is_not_a_rejection(self):
        role = {"role_id": "n3", "credential": self.server.role("n3")}
        self.server.call("POST", "auth/approle/role/n3", secret_id_bound_cidrs="192.0.2.0/24")
        for _ in range(6):
            self.fails(REFUSED, "source address", LOGIN, **role)
        self.server.call("POST", "auth/approle/role/n3", secret_id_bound_cidrs="127.0.0.0/8")
        self.assertEqual(self.call(LOGIN, **role)[0], SUCCEEDED)

    def test_a_proxys_error_is_not_a_rejection(self):
        proxy = self.use(key_vault.Https(None))
        for response in ((400, b"<html>Bad Request"), (403, b"<html>Blocked"), (403, {"message": "blocked"})):
            proxy.respond = lambda _, response=response: response
            self.fails(UNREACHABLE, "not from Vault", WRAP, SHARE, url=proxy.url, ca=proxy.ca)
            self.fails(REFUSED, "400|denied", WRAP, SHARE, url=proxy.url, ca=proxy.ca, role_id="")

    def test_token(self):
        token = self.server.call("POST", "auth/token/create", policies=["kedge"])["auth"]["client_token"]
        wrapped = self.round_trip(role_id="", credential=token)
        self.succeeds(LOGIN, role_id="", credential=token)
        self.server.call("POST", "auth/token/revoke", token=token)
        self.fails(REJECTED, "expired or was revoked", UNWRAP, wrapped, role_id="", credential=token)
        self.fails(REJECTED, "expired or was revoked", LOGIN, role_id="", credential=token)

    def test_an_expired_token_causes_one_more_login(self):
        def forward(request):
            status, response = self.server.request("POST", request.path.removeprefix("/v1/"),
                                                   request.headers["X-Vault-Token"] or "",
                                                   **json.loads(request.body or "{}"))
            if request.path.endswith("/login") and expiring.pop():
                self.server.call("POST", "auth/token/revoke", token=response["auth"]["client_token"])
            return status, response
        relay = self.use(key_vault.Https(forward))
        for expiring, outcome in (([False, True], SUCCEEDED), ([True, True, True], UNREACHABLE)):
            relay.paths.clear()
            self.assertEqual(self.call(WRAP, SHARE, url=relay.url, ca=relay.ca)[0], outcome)
            self.assertEqual(relay.paths.count("/v1/auth/approle/login"), 2)

    def test_kv(self):
        values = {"password": "pä\"ss\nword\n", "port": 5432, "empty": "", "long": "x" * 32769, "binary": "a\x1b"}
        self.server.call("POST", "secret/data/kedge/db", data=values)
        self.server.call("POST", "secret/data/other", data=values)
        self.assertEqual(self.succeeds(FETCH, source=("secret", "kedge/db", "password")).decode(), values["password"])
        self.assertEqual(self.succeeds(FETCH, source=("secret", "kedge/db", "port")), b"5432")
        for path, key, pattern in (("kedge/db", "absent", "no value for the key 'absent'"),
                                   ("kedge/db", "empty", "no value"), ("kedge/db", "long", "longer than 32 KiB"),
                                   ("kedge/db", "binary", "control characters"),
                                   ("kedge/absent", "password", "secret/kedge/absent does not exist"),
                                   ("other", "password", "permission denied for secret/data/other"),
                                   ("data/kedge/db", "password", "permission denied for secret/data/data/kedge/db")):
            self.fails(REFUSED, pattern, FETCH, source=("secret", path, key))
        self.server.call("DELETE", "secret/data/kedge/db")
        self.fails(REFUSED, "is deleted", FETCH, source=("secret", "kedge/db", "password"))


class AzureKeyVault(Case):
    def setUp(self):
        self.server = s = self.use(key_vault.KeyVault())
        self.settings = {"type": "azure-key-vault", "url": s.url, "ca": s.ca, "key": "kedge", "token_url": s.token_url,
                         "client_id": s.CLIENT, "credential": s.SECRET}

    def test_outage_and_damage(self):
        self.check_outage("connect")
        self.check_damage()

    def test_rotation(self):
        old, first = self.round_trip(), self.server.latest
        self.server.rotate()
        self.opens(old)
        new = self.round_trip()
        self.server.disabled.add(first)
        self.opens(new)
        self.fails(REFUSED, "unwrapkey kedge: .*403.*disabled key", UNWRAP, old)

    def test_errors(self):
        self.fails(REJECTED, "AADSTS7000215", WRAP, SHARE, credential="wrong-marker")
        self.assertEqual(len(self.server.paths), 1)
        self.fails(REFUSED, "404.*absent was not found", WRAP, SHARE, key="absent")
        wrapped = self.round_trip()
        for outcome, failure in ((UNREACHABLE, key_vault.error(429, "Throttled", "Too many requests.")),
                                 (UNREACHABLE, (503, b"<html>")), (UNREACHABLE, (200, {"key": {"kid": "x/../y"}})),
                                 (UNREACHABLE, (200, {"value": "A" * 80})),
                                 (REFUSED, key_vault.error(403, "Forbidden", "Caller is not authorized."))):
            self.server.failure = failure
            self.fails(outcome, "HTTP|response", WRAP, SHARE)
            self.fails(outcome, "HTTP|response", UNWRAP, wrapped)


if __name__ == "__main__":
    harness.main()
