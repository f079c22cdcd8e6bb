#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""In the import of a rollout, a placeholder reaches the documents or is refused, and other text stays text."""
import json
import subprocess

import harness
import survey
import test_compose
import yaml

MARK = "$${values.mark}"
WORKING = {"image": "example.com/app:" + MARK, "command": ["run", MARK], "entrypoint": [MARK], "user": MARK,
           "environment": {"A": MARK}, "working_dir": "/" + MARK, "extra_hosts": ["db=" + MARK], "dns": [MARK],
           "sysctls": {"net.core.somaxconn": MARK}, "healthcheck": {"test": ["CMD", MARK]},
           **{"x-kedge." + key: MARK for key in ("memory", "vcpus", "disk-size", "disk-limit", "replicas")}}
REFUSED = {"image": MARK, "healthcheck": {"test": "a", "interval": MARK}, "x-kedge.root": MARK,
           "deploy": {"resources": {"limits": {"memory": MARK}}}, "networks": {"default": {"aliases": [MARK]}},
           **{key: ["/" + MARK] for key in ("ports", "expose", "volumes", "tmpfs", "group_add", "links", "devices")},
           **dict.fromkeys(("mem_limit", "mem_reservation", "cpus", "hostname", "container_name", "restart", "scale",
                            "stop_grace_period", "shm_size", "stop_signal", "init", "platform", "network_mode"), MARK)}


class Placeholders(test_compose.Files):
    def run_import(self, compose: dict, **files: str) -> subprocess.CompletedProcess[str]:
        self.directory = self.write({"compose.yaml": json.dumps({"name": "s", **compose}), **files})
        return survey.run([harness.BUILD + "/kedge", "import", ".", "--rollout", "r", "--output", "out"],
                          self.directory)

    def with_key(self, key: str, value: object) -> subprocess.CompletedProcess[str]:
        first, _, second = key.partition(".")
        service = {"image": "a", "volumes": ["data:/data"], first: {second: value} if second else value}
        return self.run_import({"services": {"a": service}, "volumes": {"data": None}})

    def documents(self) -> str:
        """Returns those of the rollout, which the hub accepts."""
        done = survey.run([harness.BUILD + "/kedge", "validate", "-f", "out/rollout.yaml"], self.directory)
        self.assertEqual(done.returncode, 0, done.stderr)
        return yaml.safe_load((self.directory / "out/rollout.yaml").read_text())["documents"]

    def test_each_key_passes_it_on_or_refuses_it(self) -> None:
        for key, value in WORKING.items():
            with self.subTest(key):
                done = self.with_key(key, value)
                self.assertEqual(done.returncode, 0, done.stderr)
                self.assertIn("${values.mark}", self.documents())
        for key, value in REFUSED.items():
            with self.subTest(key):
                self.assertIn("a placeholder", self.with_key(key, value).stderr)

    def test_a_mounted_file_keeps_what_is_no_placeholder(self) -> None:
        text = "${values.length} ${values.join()} ${site.title} $${site.name} $hunter2"
        service = {"image": "a", "environment": {"PASSWORD": "hunter2"},
                   "volumes": ["./a.js:/a.js:ro", "./b.js:/b.js:ro"]}
        self.run_import({"services": {"a": service}, "x-kedge": {"literal": ["b.js"]}}, **{"a.js": text, "b.js": text})
        rest = " $${values.join()} $${site.title} %s{site.name} $$${values.r.PASSWORD}"
        self.assertEqual([d["text"] for d in yaml.safe_load_all(self.documents()) if d["kind"] == "file"],
                         ["${values.length}" + rest % "$$", "$${values.length}" + rest % "$$$$"])


if __name__ == "__main__":
    harness.main()
