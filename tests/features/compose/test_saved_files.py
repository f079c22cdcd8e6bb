#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Compose files as people save them, and the passwords in them."""
import json
import subprocess

import survey
import test_compose
import yaml

import harness

WITH_FILE = "services: {a: {image: a, env_file: a.env}}"


class SavedFiles(test_compose.Files):
    def variables(self, content):
        directory = self.write({"compose.yaml": "\ufeff" + WITH_FILE + "\r\n", ".env/pyvenv.cfg": ""})
        (directory / "a.env").write_bytes(content)
        return survey.services_of(survey.convert(directory, ".")[0])["a"]["variables"]

    def test_marks_line_ends_and_blanks(self):
        text = "\ufeffexport\tA=1\r\nB\t=\t2 # c\r\n\r\nC=\u00a03\u00a0\r\nD='4' # c\r\nexported=5"
        self.assertEqual(self.variables(text.encode()), {"A": "1", "B": "2", "C": "3", "D": "4", "exported": "5"})

    def test_an_error_has_a_line_and_a_remedy_but_no_content(self):
        for content, why in ((b"A=1\nKEY=-----BEGIN\nhunter2+x\n", "a.env:3: expected NAME=VALUE"),
                             (b"KEY='a'hunter2'\n", "a.env:1: expected NAME=VALUE"),
                             (b"# caf\xe9\n", "UTF-8"), ("A=1".encode("utf-16"), "UTF-8")):
            with self.subTest(why), self.assertRaisesRegex(harness.KedgeError, why) as caught:
                self.variables(content)
            self.assertNotIn("hunter2", str(caught.exception))
        with self.assertRaisesRegex(harness.KedgeError, "compose.yaml:2:1: invalid YAML: indent with spaces"):
            self.convert("services:\n\ta: {image: a}\n")

    def test_every_character_of_a_file_is_kept(self):
        for text in ("a \u0085 b \u2028 c \u2029 d\r\n", "".join(map(chr, range(1, 0x100))) + "\ufeff\uffff\U0001f600"):
            documents, _ = self.convert("{services: {a: {image: a, secrets: [f]}}, secrets: {f: {file: f}}}",
                                        files={"f": text})
            self.assertEqual([d["value"] for d in documents.values() if "value" in d], [text])

    def test_a_password_is_hidden_in_other_variables_too(self):
        documents, _ = self.convert("""
            services:
              app:
                image: a
                command: serve --login ${CACHE_PASSWORD}
                env_file: a.env
                environment: {AUTH: "neo4j/${GRAPH_PASSWORD}", DSN: "app:literal-3@tcp(db)/app", KEYS: 1, PORT: 81,
                              ODBC: "Uid=app;Pwd=other-5"}
              db: {image: a, environment: [DB_PASSWORD=literal-3]}""", files={
                  ".env": "GRAPH_PASSWORD=graph-1\nCACHE_PASSWORD=cache-2\n",
                  "a.env": "ARGS=-p in-file-4\nTOKEN=in-file-4\n"})
        self.assertEqual(documents["vm", "shop-app"]["container"]["env"], ["PORT=81"])
        self.assertNotIn("cache-2", str(documents["vm", "shop-app"]))

    def test_no_password_is_in_a_file_for_git(self) -> None:
        """And a site gets each value as it was written."""
        values = {"URL": "pg://u:hunter2@db/${values.store}?x=${site.name}", "TOKEN": "${site.name}hunter2"}
        files = {"app.conf": "login hunter2 at ${site.name}\n", "tls.key": "-----BEGIN PRIVATE KEY-----\nhunter3\n"}
        command = ["run", "-phunter2", "--requirepass", "hunter4", "--token=hunter5", "pg://u:hunter6@db"]
        service = {"image": "a", "command": command, "volumes": [f"./{name}:/etc/{name}:ro" for name in files],
                   "environment": {name: value.replace("$", "$$") for name, value in values.items()}}
        directory = self.write({**files, ".env": "DB_PASSWORD=hunter2\n",
                                "compose.yaml": json.dumps({"name": "s", "services": {"a": service}})})
        for name, args in (("vms", []), ("rollout", ["--rollout", "r"])):
            done = survey.run([harness.BUILD + "/kedge", "import", ".", "--output", name, *args], directory)
            self.assertEqual(done.returncode, 0, done.stderr)
            self.assertNotIn("hunter", (directory / name / f"{name}.yaml").read_text())
            self.assertEqual((directory / name / ".gitignore").read_text(), "/secrets.yaml\n")
        self.assertEqual(survey.run([harness.BUILD + "/kedge", "validate", "-f", "rollout/rollout.yaml"],
                                    directory).stderr, "")
        secrets = list(yaml.safe_load_all((directory / "rollout/secrets.yaml").read_text()))
        rendered = set()
        rollout = yaml.safe_load((directory / "rollout/rollout.yaml").read_text())
        for document in yaml.safe_load_all(rollout["documents"]):
            text = document.get("value") or document.get("text") or ""
            for secret in secrets:
                text = text.replace("${values." + secret["name"] + "}", secret["value"])
            rendered.add(text)
        self.assertLessEqual({*values.values(), *files.values(), *command[3:]}, rendered)

    def test_a_vm_keeps_its_name_when_a_service_joins_it(self) -> None:
        services = {"db": {"image": "a", "volumes": ["data:/data"]}}
        directory = self.write({"compose.yaml": ""})
        for more in ({}, {"backup": {"image": "a", "volumes": ["data:/data:ro"]}}):
            (directory / "compose.yaml").write_text(
                json.dumps({"name": "s", "services": services | more, "volumes": {"data": None}}))
            for name, args in (("vms", ["--force"]), ("rollout", ["--rollout", "r"])):
                survey.run([harness.BUILD + "/kedge", "import", ".", "--output", name, *args], directory)
                text = (directory / name / f"{name}.yaml").read_text()
                self.assertEqual(("s-db" in text, "s-backup" in text, "backup" in text), (True, False, bool(more)))

    def test_two_services_never_share_a_secret(self):
        services = {"a": {"image": "a", "environment": {"b.KEY": "1"}},
                    "a.b": {"image": "a", "environment": {"KEY": "2"}}}
        with self.assertRaisesRegex(harness.KedgeError, "service 'a.b': KEY: .*rename"):
            self.convert(json.dumps({"services": services}))

    def test_durations(self):
        documents, _ = self.convert("""
            services:
              a: {image: a, expose: [1], stop_grace_period: 0s,
                  healthcheck: {test: x, interval: 1m30s, timeout: 1.5s, start_period: 0.5h}}
              b: {image: a, expose: [1], stop_grace_period: 1m500ms, healthcheck: {test: x, start_period: 5s}}""")
        a, b = documents["vm", "shop-a"], documents["vm", "shop-b"]
        self.assertEqual((a["shutdown-timeout"], b["shutdown-timeout"]), ("1s", "61s"))
        self.assertEqual(a["container"]["check"],
                         b["container"]["check"] | {"interval": "90s", "timeout": "2s", "start-period": "1800s"})
        self.assertEqual(b["container"]["check"]["start-period"], "5s")

    def test_it_lists_a_directory_that_is_no_longer_shared(self):
        for first, second in (("./d", "./d/sub"), ("./d/sub", "./d")):
            _, notes = self.convert(json.dumps({"services": {"a": {"image": "a", "volumes": [first + ":/a"]},
                                                             "b": {"image": "a", "volumes": [second + ":/b"]}}}),
                                    files={"d/sub/file": ""})
            self.assertIn(f"service 'b': volumes: {second} shares no files with {first} of service 'a'", notes)

    def test_output_to_a_full_disk_fails(self):
        with open("/dev/full", "wb") as full:
            done = subprocess.run([harness.BUILD + "/kedge", "import", ".", "--dry-run"], stdout=full, check=False,
                                  stderr=subprocess.PIPE, cwd=self.write({"compose.yaml": WITH_FILE, "a.env": ""}))
        self.assertEqual(done.returncode, 1)
        self.assertIn(b"No space left", done.stderr)


if __name__ == "__main__":
    harness.main()
