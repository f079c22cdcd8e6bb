#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""The dry runs of `kedge logout` and `kedge login rm` keep the login, and agree with the real runs."""
import pathlib
import re
import unittest
from typing import Any

import harness
import oidc_servers
import test_dry_runs
import web
import workstation


@unittest.skipUnless(oidc_servers.has_oidc_provider(), "oidc-provider is not installed")
class Logout(test_dry_runs.Case):
    step_needs = ("servers",)

    def setUp(self) -> None:
        c = self.c = self.enterContext(harness.NoGuests(1, name="dry-runs"))
        self.idp = self.enterContext(oidc_servers.OidcProvider({"anna": {"groups": ["admins"]}},
                                                               ["http://127.0.0.1:7444/"]))
        self.idp.config["device"] = {"interval": 1}
        self.idp.set_users()
        c.kedge(1, "ui")
        c.wait_for(web.Client(c.node(1)).is_up, 60, "HTTP is on")
        c.apply(1, self.idp.provider("corp", rules=[{"group": "admins", "role": "admin"}]))
        self.laptop = workstation.Workstation(c)

    def log_in(self) -> str:
        process = self.laptop.start(*self.laptop.login_arguments(1))
        self.addCleanup(process.kill)
        shown = process.stderr.readline() + process.stderr.readline()
        self.idp.approve(re.findall(r"the code (\S+)", shown)[0], "anna")
        self.laptop.finish(process).check_returncode()
        return str(self.state()[0][0])

    def state(self) -> Any:
        context = pathlib.Path(self.laptop.context).read_text(encoding="ascii")
        return [login["id"] for login in self.ask("login", "ls")["logins"]], context

    def test_a_login_ends_only_in_the_real_run(self) -> None:
        logout = "logout --context " + self.laptop.context
        self.log_in()
        self.refused("logout" + self.context("viewer"), "not from kedge login")
        self.assertEqual([effect["effect"] for effect in self.plan(logout)["effects"]], ["erase"])
        self.laptop.ok("status")
        self.real(logout).check_returncode()
        self.assertEqual(self.state()[0], [])
        self.accepted(logout)

        login = self.log_in()
        self.accepted("login rm " + login, "remove login " + login)
        self.assertEqual(self.state()[0], [])


if __name__ == "__main__":
    harness.main()
