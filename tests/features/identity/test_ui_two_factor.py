#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Two-factor login and the idle timeout in headless Chromium. One node; no guest runs."""
import os
import sys
import time

import authenticator
import browser
import harness
import test_users

sys.path.insert(0, harness.ROOT + "/tests/features/web")
import test_ui  # noqa: E402
import test_ui_accessibility  # noqa: E402

PASSWORD = test_ui.PASSWORD
IDLE_S = 20


class TwoFactorPages(test_ui.UiCase):
    slow = True
    nodes = 1

    def inspect(self, view: str) -> None:
        """At both sizes and in both themes. With KEDGE_SCREENSHOTS, it saves pictures in that directory."""
        b, axe = self.b, test_ui_accessibility.AXE
        for size, theme in ((browser.PHONE, "dark"), (browser.DESKTOP, "light")):
            b.resize(size)
            b.driver.execute_cdp_cmd("Emulation.setEmulatedMedia",
                                     {"features": [{"name": "prefers-color-scheme", "value": theme}]})
            self.assertEqual(b.overflow(), 0, view)
            if axe.exists():
                b.script(axe.read_text(encoding="utf-8"))
                self.assertEqual(b.script(test_ui_accessibility.RUN), [], view)
            if directory := os.environ.get("KEDGE_SCREENSHOTS"):
                b.driver.save_screenshot("%s/%s-%s.png" % (directory, view, theme))

    def scan(self, view: str) -> authenticator.App:
        picture = self.b.wait(lambda: self.b.find("svg.qr"), "the QR code is shown")
        self.inspect(view)
        _, app = authenticator.scan(picture.screenshot_as_png, self.c.root + "/qr.png")
        self.assertEqual(self.b.text(".secret code").replace(" ", ""), app.secret)
        return app

    def open_from_menu(self, item: str) -> None:
        self.b.click(None, ".account > button")
        self.b.click(item, ".account button")

    def set_policy(self, *fields: str) -> None:
        self.c.command(1, "login-policy", "create", "default", *fields)
        self.addCleanup(self.c.command, 1, "login-policy", "rm", "default")

    def test_enrol_and_turn_off(self) -> None:
        b = self.b
        self.add_user("vera", "viewer")
        self.log_in("vera")
        self.open_from_menu("Two-factor login")
        app = self.scan("enrol")
        b.fill("totp", app.wrong_code())
        b.fill("current", PASSWORD)
        b.click("Turn on")
        b.shows("Wrong code", "dialog")
        b.submit("Turn on", totp=app.code())
        self.assertTrue(self.c.kedge(1, "user", "show", "vera")["status"]["totp"])
        self.open_from_menu("Two-factor login")
        self.inspect("remove")
        b.submit("Turn off", totp=app.code(), current=PASSWORD)
        b.shows("vera", ".account")
        self.assertFalse(self.c.kedge(1, "user", "show", "vera")["status"]["totp"])

    def test_required_enrolment_login_and_reset(self) -> None:
        b = self.b
        self.add_user("otto", "admin")
        self.set_policy("require-totp=true")
        b.open(self.url())
        b.log_in("otto", PASSWORD)
        app = self.scan("required")
        b.fill("totp", app.code())
        b.fill("current", PASSWORD)
        b.click("Turn on")
        b.shows("otto", ".account")

        b.open(self.url() + "#/users/otto")
        b.log_in("otto", PASSWORD)
        b.fill("totp", app.wrong_code())
        b.click("Log in")
        b.shows("Wrong code")
        self.inspect("login")
        b.fill("totp", app.code())
        b.click("Log in")
        b.shows("Set password")
        self.inspect("user")
        b.click("Reset two-factor login")
        b.click("Reset two-factor login", "dialog button")
        b.log_in("otto", PASSWORD)
        b.shows("This cluster requires it")

    def test_a_password_change_asks_for_the_code(self) -> None:
        b, app = self.b, authenticator.App()
        self.add_user("ida", "viewer")
        self.c.command(1, "user", "set", "ida", "totp-secret=" + app.secret)
        b.open(self.url())
        b.log_in("ida", PASSWORD)
        b.fill("totp", app.code())
        b.click("Log in")
        self.open_from_menu("Change password")
        b.submit("Change password", current=PASSWORD, password="another one", repeated="another one", totp=app.code())
        b.shows("Changed your password")
        b.shows("ida", ".account")

    def test_a_first_password_is_changed_and_a_lockout_ended(self) -> None:
        b = self.b
        self.set_policy("change-first-password=true", "password-length=12", "lockout-attempts=1")
        self.add_user("nina", "admin")
        self.add_user("lars", "viewer")
        self.assertEqual(test_users.Visitor(self.c.node(1)).log_in(user="lars", password="wrong").status, 401)
        b.open(self.url() + "#/users/lars")
        b.log_in("nina", PASSWORD)
        b.shows("At least 12 characters")
        self.inspect("password")
        b.fill("current", PASSWORD)
        for password, shown in (("too short", "A password must have"), ("twelve boxers", "Set password")):
            b.fill("password", password)
            b.fill("repeated", password)
            b.click("Change password")
            b.shows(shown)
        b.click("Unlock")
        b.click("Unlock", "dialog button")
        self.c.wait_for(lambda: self.c.kedge(1, "user", "show", "lars")["status"]["state"] != "locked", 60, "it ends")

    def test_input_keeps_a_session_and_polling_does_not(self) -> None:
        b = self.b
        self.set_policy("idle-timeout=%ds" % IDLE_S)
        b.open(self.url() + "#/login-policies")
        b.log_in("anna", PASSWORD)
        b.shows("anna", ".account")
        end = time.monotonic() + IDLE_S + 5
        self.c.wait_for(lambda: b.click(None, "h1") or time.monotonic() > end, 60, "the user clicks", poll=1)
        self.assertTrue(b.find(".account"))
        b.shows("Your session has expired")


if __name__ == "__main__":
    harness.main()
