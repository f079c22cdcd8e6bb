#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""A site rebuild does not let a password alone through. No guest runs."""
import sys

import authenticator
import harness
import web

sys.path.insert(0, harness.ROOT + "/tests/features/backup")
import test_rebuild_state  # noqa: E402

PASSWORD = "correct horse"


class Rebuild(test_rebuild_state.Case):
    slow = True

    def check_login(self, c: harness.Cluster, app: authenticator.App) -> None:
        client = web.client(c)
        self.assertEqual(client.log_in(user="anna", password=PASSWORD).error["field"], "totp")
        self.assertEqual(client.log_in(user="anna", password=PASSWORD, totp=app.code()).status, 200)

    def test_a_rebuild_restores_the_secret_and_the_policy(self) -> None:
        lost, app = self.open_site(harness.NoGuests), authenticator.App()
        lost.command(1, "user", "password", "anna", text=PASSWORD)
        lost.command(1, "user", "set", "anna", "totp-secret=" + app.secret)
        lost.command(1, "login-policy", "create", "default", "require-totp=true")
        new, _ = self.rebuild(lost, "--restore-access")
        self.assertTrue(new.kedge(1, "login-policy", "show", "default")["spec"]["require-totp"])
        self.check_login(new, app)


if __name__ == "__main__":
    harness.main()
