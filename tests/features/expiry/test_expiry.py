#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Secrets and certificates that are in use raise an alert weeks before they expire."""
import json
import pathlib
import subprocess
import time

import harness


def in_days(days):
    return time.strftime("%Y-%m-%d", time.gmtime(time.time() + days * 86400))


class Expiry(harness.ClusterCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = harness.NoGuests(1, name=cls.__name__)

    def apply(self, kind, name, **fields):
        self.c.apply(1, json.dumps({"kind": kind, "name": name, **fields}))

    def use(self, secret):
        self.apply("notification", secret, url="https://127.0.0.1:1/", secret=secret)
        self.addCleanup(self.c.command, 1, "notification", "rm", secret)

    def expect(self, code, *objects):
        def found():
            return {a["object"]: a["text"] for a in self.c.alerts_with(code)}

        self.c.wait_for(lambda: found().keys() == set(objects), 20, f"{code} for {objects}")
        return found()

    def certificate(self, days):
        key = pathlib.Path(self.c.root, "own.key")
        pem = subprocess.run(["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256",
                              "-nodes", "-subj", "/CN=own", "-days", str(days), "-keyout", key],
                             check=True, capture_output=True, text=True).stdout
        return pem, key.read_text(encoding="ascii")

    def test_a_date(self):
        for name, days in (("unused", 5), ("far", 30), ("near", 18), ("past", -2)):
            self.apply("secret", name, value="x", expires=in_days(days))
            if name != "unused":
                self.use(name)
        self.expect("secret-expires", "near", "past")
        self.c.command(1, "secret", "set", "near", "expires=" + in_days(400))
        self.expect("secret-expires", "past")
        self.assertIn("must be a date",
                      self.c.command(1, "secret", "set", "near", "expires=2040-02-30", check=False).stderr)

    def test_a_sas_token(self):
        day = in_days(10)
        for name, value in (("policy", "si=a&sig=x"), ("short", "sig=x&se=2"), ("bare", f"se={day}&sig=x"),
                            ("timed", f"?sp=r&se={day}T10%3A00%3A00Z&sig=x")):
            self.apply("secret", name, value=value)
            self.use(name)
        self.assertEqual(self.expect("secret-expires", "bare", "timed")["timed"],
                         "secret timed is only valid until " + day)
        self.apply("secret", "timed", value=f"se={in_days(400)}&sig=y")
        self.expect("secret-expires", "bare")

    def test_a_bundle_lasts_as_long_as_its_last_certificate(self):
        near, far = self.certificate(18)[0], self.certificate(90)[0]
        for name, ca in (("renewed", near + far + near), ("old", near)):
            self.apply("audit-target", name, url="tls://127.0.0.1:1", ca=ca)
        self.expect("trusted-ca-expires", "old")
        self.c.command(1, "audit-target", "rm", "old")
        self.expect("trusted-ca-expires")

    def test_a_chain_ends_with_its_first_certificate(self):
        leaf, key = self.certificate(90)
        self.apply("web-server", "n1", certificate=leaf + self.certificate(18)[0], **{"private-key": key})
        self.expect("web-certificate-expires", "n1")


if __name__ == "__main__":
    harness.main()
