#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""What automation needs of apply: documents with only some fields, inline user-data, and the health of the result."""
import contextlib
import itertools
import json
import pathlib
import signal
import sqlite3
import subprocess
from typing import Any

import harness
import stand_ins
import web

PASSWORD = "Tr0ub4dor"


def user_data(word: str) -> str:
    return "#cloud-config\npassword: %s-%s\n# %s\n" % (PASSWORD, word, "é" * 3000)


def seed_of(cluster: harness.Cluster, name: str) -> Any:
    """The stored user-data and meta-data of a VM. The file lags behind the state."""
    def read() -> Any:
        with contextlib.closing(sqlite3.connect("file:%s/state.db?mode=ro" % cluster.node(1).dir, uri=True)) as db:
            return db.execute("SELECT user_data, meta_data FROM vm_files WHERE vm = ?", (name,)).fetchone()

    return cluster.wait_for(read, 60, "%s has cloud-init data" % name)


class Documents(harness.ClusterCase):
    @classmethod
    def setUpClass(cls) -> None:
        cls.cluster = stand_ins.Cluster(1, name=cls.__name__)

    def apply(self, documents: Any, *options: str, check: bool = True) -> subprocess.CompletedProcess:
        text = documents if isinstance(documents, str) else stand_ins.text_of(*documents)
        return self.c.command(1, "apply", "-f", "-", *options, text=text, check=check)

    def definition(self, name: str) -> str:
        return self.c.command(1, "get", "vm", name).stdout

    def merge(self, name: str, *options: str, **fields: Any) -> set[str]:
        done = self.apply([{"kind": "vm", "name": name, **fields}], "--merge", "--json", *options)
        return {field for _, _, field in stand_ins.changed_fields(json.loads(done.stdout))}

    def test_a_merge_changes_only_what_it_names(self) -> None:
        self.apply([stand_ins.vm("m", run=False, vcpus=2, labels={"a": "1", "b": "2"}, ha={"priority": 7},
                                 disks=[stand_ins.disk("root"), stand_ins.disk("data")],
                                 **{"cloud-init": {"user-data": user_data("m")}})])
        before = self.definition("m")
        self.assertEqual(self.merge("m", "--dry-run", memory="48MiB"), {"memory"})
        self.assertEqual(self.definition("m"), before)
        self.assertEqual(self.merge("m", memory="48MiB"), {"memory"})
        self.assertEqual(self.definition("m"), before.replace("32MiB", "48MiB"))
        self.assertEqual(self.merge("m", memory="48MiB", disks=[]), set())
        self.assertEqual(self.merge("m", labels={"a": "", "c": "3"}, ha={"priority": ""}),
                         {"labels.a", "labels.c", "ha.priority"})
        self.merge("m", disks=[{"name": "data", "size": "2MiB"}, stand_ins.disk("more")])
        sizes = {v["name"]: (v["grow_to"] or v["size"]) >> 20 for v in self.c.status(1)["volumes"] if v["vm"] == "m"}
        self.assertEqual(sizes, {"m.root": 1, "m.data": 2, "m.more": 1})
        self.assertEqual(self.merge("m", **{"cloud-init": {"user-data": user_data("m")}}), set())
        self.assertEqual(self.c.vm(1, "m")["want"], "stopped")

    def test_a_merge_is_atomic_and_creates_what_is_missing(self) -> None:
        volume = {"kind": "volume", "name": "new", "size": "1MiB"}
        for mistake, error in (({"kind": "vm", "name": "x", "memory": "much"}, "<stdin>:3:1: memory must be a size"),
                               ({"kind": "vm", "name": "x", "memroy": ""}, "<stdin>:3:1: unknown key 'memroy'"),
                               ({"kind": "vm"}, "<stdin>:3:1: a document needs a valid kind and name"),
                               ({"kind": "vm", "name": "x", "disks": [7], "labels": []}, "<stdin>:3:1: "),
                               (volume, "defined twice")):
            self.assertIn(error, self.apply([volume, mistake], "--merge", check=False).stderr)
        self.assertIn("<stdin>:1:1: the file contains no documents", self.apply("", "--merge", check=False).stderr)
        self.assertEqual(self.apply([volume], "--merge").stdout, "volume new: created\n")
        self.assertEqual(self.apply([volume], "--merge").stdout, "volume new: unchanged\n")

    def test_inline_user_data_arrives_and_is_never_shown(self) -> None:
        def vm(name: str, **fields: Any) -> dict[str, Any]:
            return stand_ins.vm(name, run=False, **{
                "cloud-init": {"user-data": user_data(name), "meta-data": "instance-id: %s\n" % name}, **fields})

        admin = web.client(self.c)
        shown = [self.apply([vm("a"), {"kind": "project", "name": "between"}, vm("b")]),
                 admin.ok("PUT", "/v1/vms/c", vm("c")), admin.ok("POST", "/v1/apply", json.dumps(vm("d")))]
        for name in "abcd":
            self.assertEqual(seed_of(self.c, name), (user_data(name), "instance-id: %s\n" % name))
        self.assertEqual(self.apply([vm("c")]).stdout, "vm c: unchanged\n")
        directory = pathlib.Path(self.c.root, "directory")
        directory.mkdir()
        (directory / "a.yaml").write_text(json.dumps(vm("f")))
        shown.append(self.c.command(1, "apply", "-f", str(directory)))
        self.assertEqual(seed_of(self.c, "f")[0], user_data("f"))
        template = stand_ins.template(**{"cloud-init": {"user-data": user_data("set")}})
        shown.append(self.apply([{"kind": "vm-set", "name": "s", "count": 1, "template": template}]))
        self.assertEqual(seed_of(self.c, "s-1")[0], user_data("set"))

        for text, error in ((PASSWORD + "\n" + "x" * 65536, "longer than 64 KiB"), ("#include " + PASSWORD, ""),
                            ("password: %s\n" % PASSWORD, "cloud-init would ignore this user-data")):
            document = vm("e", **{"cloud-init": {"user-data": text}})
            shown += [self.apply([document], check=False), admin.request("PUT", "/v1/vms/e", document).body]
            self.assertIn(error, shown[-2].stderr)
        shown += [self.c.command(1, *words) for words in (("get", "all"), ("events",), ("audit", "ls"))]
        self.assertNotIn(PASSWORD, str(shown))

    def test_a_pending_restart_is_reported_by_every_apply(self) -> None:
        self.apply([stand_ins.vm("h")], "--wait")
        larger = [stand_ins.vm("h", memory="48MiB")]
        first = self.apply(larger, "--wait")
        self.assertIn("a restart is required", first.stdout)
        self.assertEqual(first.stderr, "")
        for options in ((), ("--wait",), ("--dry-run",)):
            self.assertRegex(self.apply(larger, *options).stderr, r"^kedge: warning: vm h: waiting for a restart .*\n$")
            (found,) = json.loads(self.apply(larger, "--json", *options).stdout)["objects"]
            self.assertEqual((found["name"], found["health"]["needs"]), ("h", "restart"))
        self.assertEqual(json.loads(self.c.refusal(1, "wait", "vm", "h", "--json").stdout)["needs"], "restart")
        self.c.command(1, "vm", "restart", "h", "--wait")
        self.assertEqual(self.apply(larger).stderr, "")

    def test_json_precedes_the_wait(self) -> None:
        """A script that is killed during the wait still has the result."""
        path = self.c.root + "/waiting.yaml"
        with open(path, "w", encoding="utf-8") as f:
            f.write(stand_ins.text_of({"kind": "fleet-site", "name": "absent"}, {
                "kind": "fleet-rollout", "name": "waiting", "documents": "{kind: project, name: p}"}))
        argv = [harness.BUILD + "/kedge", "--dir", self.c.node(1).dir, "apply", "-f", path, "--json", "--wait"]
        with subprocess.Popen([*argv, "--timeout", "60s"], stdout=subprocess.PIPE, text=True) as process:
            assert process.stdout
            text = "".join(itertools.takewhile(lambda line: line != "}\n", process.stdout))
            process.kill()
        self.assertEqual([c["action"] for c in json.loads(text + "}")["changes"]], ["create", "create"])
        self.assertEqual(process.returncode, -signal.SIGKILL)


if __name__ == "__main__":
    harness.main()
