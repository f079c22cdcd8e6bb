#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Two-factor login and the idle timeout, with codes from oathtool. No guest runs."""
import json
import os
import pathlib
import re
import select
import subprocess
import tarfile
import time
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import authenticator
import harness
import test_users
import traffic
import web

PASSWORD = "correct horse"
DEADLINE = 60
IDLE_S = 10


class Case(harness.ClusterCase):
    def visitor(self, i: int = 1) -> Any:
        return test_users.Visitor(self.c.node(i))

    def add_user(self, name: str, role: str = "operator") -> None:
        self.c.command(1, "user", "password", name, "--role", role, text=PASSWORD)

    def add_enrolled(self, name: str) -> authenticator.App:
        app = authenticator.App()
        self.add_user(name)
        self.c.command(1, "user", "set", name, "totp-secret=-", text=app.secret)
        return app

    def attempt(self, user: str, i: int = 1, **more: Any) -> tuple[Any, Any]:
        """From the next address if this one shares a rate limit with a guesser."""
        for _ in range(3):
            client = self.visitor(i)
            response = client.log_in(**{"user": user, "password": PASSWORD, **more})
            if b"too many login attempts" not in response.body:
                break
        return client, response

    def log_in(self, user: str, i: int = 1, **more: Any) -> Any:
        client, response = self.attempt(user, i, **more)
        self.assertEqual(response.status, 200, response.body)
        return client

    def refused(self, text: str, user: str, i: int = 1, **more: Any) -> None:
        response = self.attempt(user, i, **more)[1]
        self.assertEqual((response.status, response.headers["Set-Cookie"]), (401, None), response.body)
        self.assertIn(text, response.error["text"])

    def call(self, client: Any, method: str, status: int = 200, **params: Any) -> Any:
        response = client.once("POST", "/v1/rpc/" + method, params)
        self.assertEqual(response.status, status, response.body)
        return response.json

    def set_policy(self, *fields: str) -> None:
        self.c.command(1, "login-policy", "create", "default", *fields)
        self.addCleanup(self.c.command, 1, "login-policy", "rm", "default")

    @staticmethod
    def is_valid(client: Any) -> bool:
        return bool(client.once("GET", "/v1/session").status == 200)


class OneNode(Case):
    admin: Any

    @classmethod
    def setUpClass(cls) -> None:
        cls.cluster = harness.NoGuests(1, name="two-factor")
        cls.admin = web.client(cls.cluster)

    def log(self) -> str:
        return pathlib.Path(self.c.node(1).log).read_text("utf-8")

    def test_a_user_enrols(self) -> None:
        self.add_user("anna")
        anna, other = self.log_in("anna"), self.log_in("anna")
        app = authenticator.App(self.call(anna, "user.new_totp")["secret"])
        good = {"current": PASSWORD, "secret": app.secret, "totp": app.code()}
        for field, value in (("current", "wrong"), ("secret", "AAAA"), ("totp", app.wrong_code())):
            self.assertEqual(self.call(anna, "user.enrol_totp", 400, **{**good, field: value})["error"]["field"], field)
        self.assertEqual(anna.once("GET", "/v1/session").json["totp"], "off")
        anna.log_in(code=self.call(anna, "user.enrol_totp", **good)["code"])
        self.assertEqual((anna.once("GET", "/v1/session").json["totp"], self.is_valid(other)), ("on", False))
        self.call(anna, "user.enrol_totp", 409, **good)

        self.refused("send the authenticator's code", "anna")
        self.refused("already used", "anna", totp=good["totp"])
        code = app.code()
        self.refused("wrong user name or password", "anna", password="wrong", totp=code)
        for malformed in (int(code), [code], code + "0", code * 50):
            self.refused("wrong code", "anna", totp=malformed)
        self.assertEqual(self.log_in("anna", totp=code).once("GET", "/v1/session").json["role"], "operator")
        self.refused("already used", "anna", totp=code)

    def test_own_changes_need_a_code(self) -> None:
        for user, method, params in (("bert", "user.change_password", {"password": "another one"}),
                                     ("bea", "user.remove_totp", {})):
            app = self.add_enrolled(user)
            client = self.log_in(user, totp=(used := app.code()))
            for totp in ({}, {"totp": used}, {"totp": app.wrong_code()}):
                self.call(client, method, 400, current=PASSWORD, **params, **totp)
            self.call(client, "user.reset_totp", 403, name=user)
            renewal = self.call(client, method, current=PASSWORD, totp=app.code(), **params)["code"]
            self.assertFalse(self.is_valid(client))
            self.assertEqual([client.log_in(code=renewal).status for _ in range(2)], [200, 401])
        self.refused("send the authenticator's code", "bert", password="another one")
        self.log_in("bea")

    def test_the_command_shows_a_qr_code(self) -> None:
        def read_until(text: str) -> str:
            shown = b""
            while text.encode() not in shown:
                self.assertTrue(select.select([ours], [], [], DEADLINE)[0], shown)
                shown += os.read(ours, 65536)
            return shown.decode()

        name = "c" * 63
        self.add_user(name)
        self.assertEqual(self.c.command(1, "user", "enrol-totp", name, check=False).returncode, 2)
        ours, theirs = os.openpty()
        self.addCleanup(os.close, ours)
        self.addCleanup(os.close, theirs)
        with subprocess.Popen([harness.BUILD + "/kedge", "--dir", self.c.node(1).dir, "user", "enrol-totp", name],
                              stdin=theirs, stdout=theirs, stderr=theirs) as command:
            try:
                rows = [" ".join("1" if c in dark else "0" for c in line for _ in range(4))
                        for line in re.findall("107m(.*)\033", read_until("Code from the app: "))
                        for dark in ["▀█"] * 4 + ["▄█"] * 4]
                image = "P1 %d %d\n%s\n" % (len(rows[0].split()), len(rows), "\n".join(rows))
                account, app = authenticator.scan(image.encode(), self.c.root + "/qr.pbm")
                os.write(ours, app.wrong_code().encode() + b"\n")
                self.assertIn("wrong code", read_until("Code from the app: "))
                os.write(ours, app.code().encode() + b"\n")
                self.assertEqual(command.wait(DEADLINE), 0)
            finally:
                command.kill()
        self.assertEqual(account, "Kedge:%s@kedge-%.8s" % (name, self.c.status()["id"]))
        session = self.log_in(name, totp=app.code())
        self.assertRegex(self.c.command(1, "user", "ls").stdout, r"TOTP(?s:.*)\n%s .*(yes|true)" % name)
        self.assertIn("loses two-factor", self.c.command(1, "user", "reset-totp", name, "--dry-run").stdout)
        self.assertTrue(self.is_valid(session))
        self.c.command(1, "user", "reset-totp", name)
        self.assertFalse(self.is_valid(session))
        self.log_in(name)
        for options in ((), ("--dry-run",)):
            self.assertEqual(self.c.command(1, "user", "reset-totp", "nobody", *options, check=False).returncode, 3)

    def test_the_secret_stays_and_is_never_shown(self) -> None:
        c, app, replaced = self.c, self.add_enrolled("dora"), authenticator.App()
        self.log_in("dora", totp=app.code())
        self.refused("wrong code", "dora", totp=app.wrong_code())
        document = {"kind": "user", "name": "dora", "password-hash": "(kept)"}
        c.apply(1, json.dumps(document))
        self.admin.ok("PUT", "/v1/users/dora", {**document, "totp-secret": ""})
        c.apply(1, "kind: user\nname: dora\n")
        self.add_user("dora")
        self.log_in("dora", totp=app.code())

        path = pathlib.Path(c.root, "dora.json")
        path.write_text(json.dumps({**document, "totp-secret": replaced.secret}), "utf-8")
        shown = [c.command(1, *line.split(), check=False) for line in (
            "diff -f %s" % path, "apply -f %s --json" % path, "user set dora totp-secret=%s!" % replaced.secret,
            "user set dora totp-secret=" + replaced.secret * 5, "get user", "user show dora --json", "user ls --json",
            "events", "audit ls --json", "support-bundle --output %s/bundle.tar.gz" % c.root)]
        self.assertEqual([done.returncode for done in shown[1:]], [0, 2, 2] + [0] * 6)
        invalid = self.admin.once("PUT", "/v1/users/dora", {**document, "totp-secret": replaced.secret + "!"})
        self.assertEqual(invalid.status, 400)
        with tarfile.open(c.root + "/bundle.tar.gz") as bundle:
            files = b"".join(f.read() for f in map(bundle.extractfile, bundle) if f)
        everything = "".join(d.stdout + d.stderr for d in shown) + self.log() + str(files + invalid.body)
        self.assertIn("totp-secret", everything)
        self.assertEqual([a.secret in everything for a in (app, replaced)], [False, False])
        self.log_in("dora", totp=replaced.code())
        c.command(1, "user", "set", "dora", "totp-secret=none")
        self.log_in("dora")

    def test_guesses_are_limited_and_a_wrong_clock_is_named(self) -> None:
        def audited() -> int:
            return int(self.c.command(1, "audit", "ls", "--user", "emil").stdout.count("two-factor code"))

        app = self.add_enrolled("emil")
        self.refused("send the authenticator's code", "emil")
        self.assertEqual(audited(), 0)
        self.refused("the cluster's clock", "emil", totp=authenticator.code_at(app.secret, time.time() - 600))
        self.assertRegex(self.log(), r"user emil: .* a clock that is 6[036]0 s behind the cluster's")
        self.c.wait_for(audited, DEADLINE, "the failure is audited")
        wrong = app.wrong_code()
        self.assertEqual([self.attempt("emil", totp=wrong)[1].status for _ in range(10)], [401] * 9 + [429])
        self.assertIn("too many wrong codes", self.attempt("emil", totp=app.code())[1].error["text"])
        self.log_in("emil", totp=self.add_enrolled("emil").code())

    def test_the_policy_leaves_only_enrolment(self) -> None:
        self.add_user("finn", "admin")
        earlier, link = self.log_in("finn"), self.visitor()
        link.log_in(code=web.link(self.c).split("code=")[1])
        token = web.client(self.c, user="finn")
        self.set_policy("require-totp=true")
        finn = self.log_in("finn")
        self.assertEqual(finn.once("GET", "/v1/session").json["totp"], "required")
        methods = {path[len("/v1/rpc/"):] for path in token.ok("GET", "/v1/openapi.json")["paths"] if "/rpc/" in path}
        self.assertGreater(len(methods), 100)
        for method in sorted(methods - {"user.new_totp", "user.enrol_totp", "user.activity"}):
            self.assertIn("requires two-factor", self.call(finn, method, 403)["error"]["text"])
        for path in ("/v1/vms", "/v1/events", "/metrics"):
            self.assertEqual([c.once("GET", path).status for c in (earlier, finn, link, token)], [403, 403, 200, 200])
        self.assertEqual(web.close_code(finn.websocket("/v1/watch")), 4403)
        app = authenticator.App(self.call(finn, "user.new_totp")["secret"])
        enrolled = self.call(finn, "user.enrol_totp", current=PASSWORD, secret=app.secret, totp=app.code())
        finn.log_in(code=enrolled["code"])
        finn.ok("GET", "/v1/vms")


class ThreeNodes(Case):
    slow = True

    @classmethod
    def setUpClass(cls) -> None:
        cls.cluster = c = harness.NoGuests(3, namespaces=True, name="two-factor-3")
        harness.ip("-n", c.hub, "addr", "add", "10.77.0.100/24", "dev", "br0")
        harness.ip("-n", c.hub, "link", "set", "lo", "up")
        cls.enterClassContext(traffic.inside(c.hub))
        c.command(1, "management-address", "create", "default", "address=10.77.0.80")
        web.token(c)

    def visitor(self, i: int = 1) -> Any:
        return web.Client(self.c.node(i))

    def settle(self, *numbers: int) -> None:
        def has_caught_up(i: int) -> bool:
            return bool(self.visitor(i).is_up() and web.Client(self.c.node(i), token).once("GET", "/v1/session").status
                        == 200)

        token = web.token(self.c)
        self.c.wait_for(lambda: all(map(has_caught_up, numbers)), DEADLINE, "the nodes have the latest state")

    def test_a_code_counts_once_in_the_cluster(self) -> None:
        app = self.add_enrolled("anna")
        self.settle(1, 2, 3)
        code = app.code()
        with ThreadPoolExecutor(3) as pool:
            statuses = pool.map(lambda i: self.attempt("anna", i, totp=code)[1].status, (1, 2, 3))
        self.assertCountEqual(statuses, [200, 401, 401])

    def test_activity_on_one_node_counts_on_all_and_polling_does_not(self) -> None:
        self.add_user("bert")
        self.set_policy("idle-timeout=%ds" % IDLE_S)
        self.settle(1, 2, 3)
        active, polling = self.log_in("bert"), self.log_in("bert")
        stream = polling.websocket("/v1/watch")
        self.c.wait_for(lambda: self.call(active, "user.activity") == {}
                        and polling.once("POST", "/v1/rpc/status", {}).status == 401, DEADLINE, "it ends", poll=1)
        self.assertEqual([self.is_valid(web.Client(self.c.node(i), headers=client.headers))
                          for i in (2, 3) for client in (active, polling)], [True, False] * 2)
        self.assertEqual(web.close_code(stream), 4401)

    def test_without_a_quorum(self) -> None:
        c, app = self.c, self.add_enrolled("cora")
        self.settle(1, 2, 3)
        for i in (2, 3):
            c.kill_node(i)
        c.wait_for(lambda: self.visitor().once("GET", "/readyz").status == 503, DEADLINE, "the quorum is lost")
        self.refused("send the authenticator's code", "cora")
        app.code()  # the next one outlasts the restart
        code = app.code()
        self.assertTrue(self.is_valid(self.log_in("cora", totp=code)))
        self.refused("already used", "cora", totp=code)
        c.kill_node(1)
        c.start(1)
        c.wait_for(self.visitor().is_up, DEADLINE, "HTTP is on")
        self.refused("already used", "cora", totp=code)
        for i in (2, 3):
            c.start(i)
        c.wait_formed()


if __name__ == "__main__":
    harness.main()
