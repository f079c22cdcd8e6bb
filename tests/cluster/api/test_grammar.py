#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Every command of the command table follows the CLI's grammar. No guest is started."""
import datetime
import functools
import json
import os
import re
import subprocess
import unittest

import harness
import kind_samples

KEDGE = os.path.join(harness.BUILD, "kedge")
INVALID, NOT_FOUND = 2, 3
SYNONYMS = ({"add", "create"}, {"ls", "list"}, {"rm", "remove", "delete"})
WAITING = ("--wait", "--no-wait", "--detach")
# Options of every command. Their fields are given as FIELD=VALUE.
COMMON = ("dir", "context", "timeout", "project", "site")
# What these commands require besides their names.
REQUIRED = {"vm exec": "-- true", "volume export": "--node n1", "volume abandon-restore": "--accept-data-loss",
            "volume force": "--node n1 --accept-data-loss", "image capture": "--vm nosuch", "export": "--output x.ova",
            "backup export": "--node n1", "snapshot adopt": "--accept-data-loss", "cert pin": "-f n1/pki/node.crt",
            "stack restore": "--target nosuch", "backup pause": "--for 1h"}


def kedge(*args, **options):
    done = subprocess.run([KEDGE, *args], stdin=subprocess.DEVNULL, capture_output=True, text=True, check=False,
                          **options)
    return done.returncode, done.stdout, done.stderr


@functools.cache
def commands():
    """{words: usage}"""
    return dict(re.findall(r"^### kedge (.*)\n\n`kedge \1 ?(.*)`$", kedge("manual", "markdown")[1], re.M))


@functools.cache
def kinds():
    """{kind: {field: its schema}}"""
    documents = [schema["properties"] for schema in json.loads(kedge("schema")[1])["oneOf"]]
    return {fields["kind"]["const"]: fields for fields in documents}


def both_forms(document):
    """Its fields as FIELD=VALUE, and as options."""
    values = [(name, value if isinstance(value, str) else json.dumps(value)) for name, value in document.items()
              if name not in ("kind", "name")]
    return (["=".join(pair) for pair in values],
            [word for name, value in values
             for word in ([name + "=" + value] if name in COMMON else ["--" + name, value])])


def grammar_problems(table, run=kedge):
    for words, usage in table.items():
        noun, _, verb = words.partition(" ")
        usual = run(*words.split(), "--help")
        for synonym in next((group - {verb} for group in SYNONYMS if verb in group), ()):
            if run(noun, synonym, "--help") != usual:
                yield "%s %s is not %s" % (noun, synonym, words)
        for option in WAITING if any(option in usage for option in WAITING) else ():
            if run(*words.split(), option, "--help") != usual:
                yield "%s refuses %s" % (words, option)
        if verb in ("add", "create") and noun + " ls" in table and noun + " show" not in table and noun != "snapshot" \
                and noun != "context":
            yield "%s has no show" % noun
        if verb == "ls" and re.match(r"[A-Z]", usage):
            yield "%s cannot list all" % words
        if verb in ("create", "set") and noun in kinds() and "FIELD=VALUE" not in usage:
            yield "%s takes no fields" % words


class Table(unittest.TestCase):
    def test_every_command_follows_the_grammar(self):
        self.assertGreater(len(commands()), 250)
        self.assertEqual(list(grammar_problems(commands())), [])

    def test_a_faulty_command_is_found(self):
        table = {"vm add": "NAME [--wait]", "vm ls": "NODE", "vm set": "NAME"}
        self.assertEqual(len(list(grammar_problems(table, lambda *args: args))), 8)

    def test_plurals(self):
        for kind in kinds():
            plural = re.sub("y$", "ie", kind) + ("es" if kind.endswith("s") else "s")
            self.assertEqual(kedge("list", plural, "--help"), kedge(kind, "ls", "--help"))

    def test_hints(self):
        for typed, hint in (("node maintenance n1", "kedge node drain"), ("vm template a", "kedge image capture"),
                            ("volume move a", "nodes=NODE"), ("vm disk resize a root", "disks.DISK.size"),
                            ("volume create a --replica 2", "'--replicas'"), ("volume create a --size", "a value"),
                            ("volume create a --size --wait", "a value"), ("status --json=yes", "takes no value"),
                            ("volume create a --nodes n1 --nodes n2", "twice"), ("vm set a vcpus=1 --vcpus 2", "twice"),
                            ("vm create a --memory 1GiB memory=2GiB", "twice")):
            code, _, error = kedge(*typed.split())
            self.assertEqual((code, hint in error), (INVALID, True), error)
        self.assertNotIn("hunter2", kedge("secret", "create", "a", "--valeu=hunter2")[2])


class WithCluster(harness.ClusterCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = harness.NoGuests(1, name=cls.__name__)
        cls.cluster.wait_for(cls.cluster.has_room, 30, "the node has reported its disk")
        cls.env = {**os.environ, "KEDGE_DIR": cls.cluster.node(1).dir, "HOME": cls.cluster.root, "TZ": "XXX-5:30"}

    def run_kedge(self, *args):
        return kedge(*args, env=self.env, cwd=self.c.root, timeout=120)

    def do(self, line):
        code, output, error = self.run_kedge(*line.split())
        self.assertEqual(code, 0, error)
        return output

    def spec(self, kind, name):
        return self.do("get %s %s" % (kind, name)).replace(name, "NAME")

    def on_terminal(self, line):
        ours, theirs = os.openpty()
        self.addCleanup(os.close, ours)
        subprocess.run([KEDGE, *line.split()], env=self.env, stdout=theirs, check=True, timeout=60)
        os.write(theirs, b"<end>")
        os.close(theirs)
        shown = b""
        while not shown.endswith(b"<end>"):
            shown += os.read(ours, 4096)
        return shown.decode()

    def test_a_terminal_names_the_vms_without_a_backup(self):
        self.c.apply(1, "kind: vm\nname: bare\nmemory: 64MiB\nrun: false\n"
                        "disks: [{name: a, size: 1MiB, replicas: 1}, {name: b, size: 1MiB, replicas: 1}]\n")
        self.addCleanup(self.do, "vm rm bare")
        self.assertEqual(self.on_terminal("backup ls").partition("In no backup policy")[2].count("bare"), 1)
        self.assertNotIn("bare", self.do("backup ls"))
        listed = json.loads(self.on_terminal("backup ls --json").removesuffix("<end>"))
        self.assertIn({"kind": "vm", "name": "bare"}, listed["uncovered"])

    def test_every_field_is_an_option(self):
        for kind, fields in kinds().items():
            names = sorted(fields.keys() - {"kind", "name", "cdrom", *COMMON})
            values = {name: str(fields[name].get("x-kedge-example", "true")) for name in names}
            with self.subTest(kind):
                words = self.run_kedge(kind, "create", "x", "--dry-run", *map("=".join, values.items()))
                options = [word for name in names for word in ("--" + name, values[name])]
                self.assertEqual(self.run_kedge(kind, "add", "x", *options, "--dry-run"), words)
                self.assertNotIn("unknown option", words[2])
                self.assertEqual(self.run_kedge(kind, "set", "x", *options)[0], NOT_FOUND)

    def test_both_forms_give_the_same_object(self):
        self.do("volume create one size=8MiB replicas=1 protect=true labels.shop=12 description=a=b")
        self.do("volume add --size 8MiB --protect two --replicas=1 --label shop=12 --description a=b")
        self.assertEqual(self.spec("volume", "one"), self.spec("volume", "two"))
        self.do("volume set one two --protect off --labels.till 3")
        self.assertRegex(self.spec("volume", "two"), "till")
        self.do("volume rm one two")
        self.assertIn("timeout=VALUE", self.run_kedge("recovery-plan", "create", "a", "--timeout", "7m")[2])
        self.assertEqual(self.do("vm create a --disk 1MiB --cdrom x --ha.priority 7 --tpm --firmware uefi --dry-run"),
                         self.do("vm create a disk=1MiB --cdrom x ha.priority=7 tpm=true firmware=uefi --dry-run"))

    def test_a_name_that_does_not_exist_is_an_error(self):
        values = {"NAME": "nosuch", "VM": "nosuch", "NODE": "nosuch", "PLAN": "nosuch", "TARGET": "nosuch",
                  "JOB": "nosuch", "SITE": "nosuch", "ROLLOUT": "nosuch", "POLICY": "nosuch", "KIND": "vm",
                  "POINT": "latest", "COUNT": "1", "IMAGE": "nosuch", "IP": "127.0.0.1:1", "FIELD": "labels.a=b"}
        exempt = ("run", "cert issue", "user password", "user token", "context add", "grant", "fleet token", "list",
                  "events")
        tried = 0
        for words, usage in commands().items():
            given = re.split(r" \[|\|--| --| -f", usage.lstrip("["))[0].split() + ["FIELD"] * words.endswith(" set")
            given = [re.match(r"[A-Z]*", word)[0] for word in given] + ["NAME"] * (words == "get")
            if words in exempt or words.endswith((" create", " add")) or not given or set(given) - set(values):
                continue
            tried += 1
            with self.subTest(words):
                code, _, error = self.run_kedge(*words.split(), *map(values.get, given), "--yes", "--timeout", "20s",
                                                *REQUIRED.get(words, "").split())
                self.assertEqual(code, NOT_FOUND, error)
        self.assertGreater(tried, 150)
        for line in ("vm ls --node nosuch", "vm ls --project nosuch", "snapshot ls --target nosuch",
                     "backup ls --target nosuch", "history vm nosuch", "vm disk ls nosuch", "events vm nosuch",
                     "audit ls --node nosuch", "simulate fail nosuch"):
            with self.subTest(line):
                self.assertEqual(self.run_kedge(*line.split())[0], NOT_FOUND)

    def test_show_and_lists(self):
        self.do("vm create web disk=1MiB disks.root.replicas=1 memory=64MiB networks=lan --run false boot.kernel=%s"
                % os.path.join(harness.BIOS_GUEST, "vmlinuz"))
        vm = json.loads(self.do("vm show web --json"))["vm"]
        for line, internal in (("vm show web", "generation"), ("volume show web.root", "epoch"),
                               ("node show n1", "applied")):
            self.assertNotIn(internal, self.do(line))
            self.assertIn("\n" + internal, self.do(line + " --all"))
        self.assertEqual(self.do("vm show web").count(vm["macs"][0]), 1)
        self.assertRegex(self.do("vm nic ls web"), r"\AINDEX +NETWORK .*MAC.*\n0 +lan .*" + vm["macs"][0])
        self.assertRegex(self.do("vm disk ls web"), r"\AINDEX +NAME +SIZE.*\n0 +root +1.0 MiB")
        self.assertIn("web", self.do("network show lan"))
        self.assertEqual(json.loads(self.do("vm ls --node n1 --json")), {"vms": []})

        self.assertIn(vm["since"], self.do("vm show web"))
        local = datetime.datetime.fromisoformat(vm["since"]).astimezone(
            datetime.timezone(datetime.timedelta(hours=5, minutes=30))).isoformat(timespec="seconds")
        self.assertIn(local, self.on_terminal("vm show web"))
        self.assertIn(vm["since"], self.on_terminal("vm show web --json"))

    def test_snapshots_of_all_vms_and_their_local_times(self):
        for name in ("a", "b"):
            self.do("vm create %s disk=1MiB disks.root.replicas=1 memory=64MiB run=false boot.kernel=%s"
                    % (name, os.path.join(harness.BIOS_GUEST, "vmlinuz")))
            self.do("snapshot add %s of-%s" % (name, name))
        self.do("vm rm b --wait")
        listed = json.loads(self.do("snapshot ls --json"))["snapshots"]
        self.assertCountEqual([(p["vm"], p["snapshot"]) for p in listed], [("a", "of-a"), ("b", "of-b")])
        shown = re.search(r"^a +of-a +(\S+\+05:30) ", self.on_terminal("snapshot ls"), re.M)[1]
        self.do("snapshot rollback a %s --dry-run" % shown)
        self.do("snapshot rollback a %s --dry-run" % (shown[:16] + shown[19:]))
        self.assertIn("backup-snapshot of a succeeded", self.do("events vm a --since " + shown))
        self.assertNotIn("of b ", self.do("events vm a"))
        self.assertIn("backup.run", self.do("audit ls --since " + (shown[:11] + "00:00" + shown[19:])))
        self.assertEqual(self.do("audit ls --since 2099-01-01T00:00+05:30"), "no entries\n")
        self.assertIn("job started", self.do("vm clone a c --no-wait"))
        earlier = (datetime.datetime.fromisoformat(shown) - datetime.timedelta(seconds=1)).isoformat()
        self.assertEqual(self.run_kedge("snapshot", "rollback", "a", earlier, "--dry-run")[0], NOT_FOUND)

    def test_image_show(self):
        with open(os.path.join(self.c.root, "blank.raw"), "wb") as image:
            image.write(b"x" * 4096)
        self.do("image create blank blank.raw --copies 1")
        self.assertEqual([json.loads(self.do("image show blank --json"))],
                         json.loads(self.do("image ls --json"))["images"])


class ValidFields(unittest.TestCase):
    slow = True

    def setUp(self):
        self.c = self.enterContext(harness.NoGuests(1, name="ValidFields"))
        self.c.wait_for(self.c.has_room, 30, "the node has reported its disk")
        self.c.apply(1, "\n---\n".join(map(json.dumps, kind_samples.HOLDERS)))

    def dry_run(self, kind, verb, name, *form):
        """A controller may write to a new object between the command's read and its request."""
        def attempt():
            done = self.c.command(1, kind, verb, name, "--dry-run", *form, check=False)
            return "'%s' was changed" % name not in done.stderr and done

        return self.c.wait_for(attempt, 30, "nothing else changes " + name)

    def same_plan(self, kind, verb, name, fields):
        """What a dry run prints for both forms, or nothing if it refuses them."""
        words, options = (self.dry_run(kind, verb, name, *form) for form in both_forms(fields))
        self.assertEqual((options.returncode, options.stdout, options.stderr),
                         (words.returncode, words.stdout, words.stderr))
        return "" if words.returncode else words.stdout

    def test_an_option_sets_the_same_value_as_its_field(self):
        changed = 0
        for document in kind_samples.documents(self.c, "x"):
            kind, name = document["kind"], document["name"]
            if kind == "vm":  # the command needs something to boot
                document["disks"] = [{"name": "root", "size": "1MiB", "replicas": 1}]
            with self.subTest(kind):
                self.assertTrue(self.same_plan(kind, "create", name, document))
                self.c.command(1, kind, "create", name, *both_forms(document)[1])
                self.c.command(1, "diff", "-f", "-", text=json.dumps(document))
                for field in sorted(kinds()[kind].keys() - {"kind", "name", "cdrom", *COMMON}):
                    schema = kinds()[kind][field]
                    value = schema.get("x-kedge-example", schema.get("enum", [not schema.get("default")])[-1])
                    changed += field in self.same_plan(kind, "set", name, {field: value})
        self.assertGreater(changed, 150)


if __name__ == "__main__":
    harness.main()
