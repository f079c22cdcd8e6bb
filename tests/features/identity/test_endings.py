#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""What was ended stays ended, and the last admin is not removed by accident."""
import json

import harness
import web

PASSWORD = "correct horse"


class Endings(harness.ClusterCase):
    @classmethod
    def setUpClass(cls) -> None:
        cls.cluster = c = harness.NoGuests(1, name=cls.__name__)
        c.wait_for(c.leader, 60, "there is a leader")
        web.client(c, role="viewer")

    def kedge(self, words: str, text: str = "") -> str:
        return self.c.command(1, *words.split(), text=text).stdout

    def works(self, *clients: web.Client) -> list[bool]:
        return [client.once("GET", "/v1/session").status == 200 for client in clients]

    def token(self, words: str) -> web.Client:
        return web.Client(self.c.node(1), self.kedge("user token " + words).strip())

    def test_credentials_end_with_their_project(self) -> None:
        clients = []
        self.kedge("user create robot role=operator")
        for project in ("shop", "other"):
            path = "%s/%s.kedge" % (self.c.root, project)
            self.kedge("project create " + project)
            self.kedge("cert issue otto --role admin --project %s --output %s" % (project, path))
            clients += [web.Client(self.c.node(1), certificate=path), self.token("robot --project " + project)]
        self.assertIn("revokes the admin certificate", self.kedge("project rm shop --dry-run"))
        self.assertEqual(self.works(*clients), [True] * 4)
        self.kedge("project rm shop")
        self.kedge("project create shop")
        self.assertEqual(self.works(*clients), [False, False, True, True])

    def test_nothing_revives_with_users_that_one_request_disables(self) -> None:
        clients = []
        for user in ("anna", "bert"):
            self.kedge("user password " + user, PASSWORD)
            clients += [self.token(user), web.Client(self.c.node(1))]
            clients[-1].log_in(user=user, password=PASSWORD)
        self.assertEqual(self.works(*clients), [True] * 4)
        for disabled in (True, False):
            self.c.apply(1, "\n---\n".join(json.dumps({"kind": "user", "name": user, "disabled": disabled})
                                           for user in ("anna", "bert")))
        self.assertEqual(self.works(*clients), [False] * 4)
        self.assertEqual(clients[1].log_in(user="anna", password=PASSWORD).status, 200)
        self.assertEqual(self.works(clients[1]), [True])

    def test_the_last_admin(self) -> None:
        self.kedge("user password ada --role admin", PASSWORD)
        program = self.token("terraform --role admin")
        for words in ("user rm ada", "user rm ada --dry-run", "user set ada disabled=true", "user set ada role=auditor",
                      "user set ada password-hash=none", "user password ada --role viewer"):
            self.assertIn("is the last admin", self.c.refusal(1, *words.split(), text=PASSWORD).stderr, words)
        self.assertEqual(program.once("DELETE", "/v1/users/ada").error["remedy"]["params"], {"remove_last_admin": True})
        refusal = program.once("POST", "/v1/rpc/user.password", {"name": "ada", "password": PASSWORD, "role": "viewer"})
        self.assertEqual(refusal.error["remedy"]["params"], {"remove_last_admin": True})
        self.assertIn("(viewer)", self.kedge("user password ada --role viewer --remove-last-admin", PASSWORD))
        self.kedge("user set ada role=admin")
        successor = {"kind": "identity-provider", "name": "corp", "rules": [{"group": "it", "role": "admin"}],
                     "oidc": {"issuer": "https://127.0.0.1:%d" % harness.free_port(1), "client-id": "kedge"}}
        self.c.apply(1, "{kind: user, name: ada, role: viewer}\n---\n" + json.dumps(successor))
        self.assertIn("is the last admin", self.c.refusal(1, "identity-provider", "rm", "corp").stderr)
        self.kedge("identity-provider set corp disabled=true --remove-last-admin")
        self.assertIn("is the last admin", self.c.refusal(1, "user", "rm", "terraform").stderr)
        program.ok("DELETE", "/v1/users/terraform?remove_last_admin=true")


if __name__ == "__main__":
    harness.main()
