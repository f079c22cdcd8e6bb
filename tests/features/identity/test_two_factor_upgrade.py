#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Neither an earlier release nor a site rebuild lets a password alone through. No guest runs."""
import sys

import authenticator
import first_release
import harness
import web

sys.path.insert(0, harness.ROOT + "/tests/features/backup")
import test_rebuild_state  # noqa: E402

PASSWORD = "correct horse"
DEADLINE = 60


class Lifetime(test_rebuild_state.Case):
    slow = True
    step_needs = ("release-a2d25d4",)

    def check_login(self, c: harness.Cluster, app: authenticator.App) -> None:
        client = web.client(c)
        self.assertEqual(client.log_in(user="anna", password=PASSWORD).error["field"], "totp")
        self.assertEqual(client.log_in(user="anna", password=PASSWORD, totp=app.code()).status, 200)

    def test_enrolment_waits_for_all_nodes(self) -> None:
        def upgrade(i: int) -> None:
            c.kill_node(i)
            first_release.install(c.node(i), harness.BUILD)
            harness.set_option(c.node(i).dir + "/kedge.conf", "upgrade", "way-back", "1s")
            c.start(i)

        c, app = self.enterContext(first_release.Cluster(2, "old", first_release.LEVEL_17)), authenticator.App()
        c.wait_for(lambda: c.status(1)["level"] == 17, DEADLINE, "it has its level")
        upgrade(1)
        c.wait_for(lambda: c.command(1, "user", "password", "anna", text=PASSWORD), DEADLINE, "the user exists")
        for line in ("user enrol-totp anna", "user set anna totp-secret=" + app.secret,
                     "login-policy create default require-totp=true"):
            done = c.command(1, *line.split(), text="000000", check=False)
            self.assertNotEqual(done.returncode, 0, line)
            self.assertRegex(done.stderr, "level 18|unknown k")
        upgrade(2)
        c.wait_for(lambda: c.status(1)["level"] == first_release.current_level(), DEADLINE, "the level has risen")
        c.command(1, "user", "set", "anna", "totp-secret=" + app.secret)
        self.check_login(c, app)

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
