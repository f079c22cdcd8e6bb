#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""The manual is correct: its links resolve, its commands exist, its examples are accepted and its tutorial works."""
import functools
import glob
import os
import pathlib
import re
import shutil
import subprocess
import unittest

import yaml

import harness
import manual

PAGES = manual.read(harness.ROOT)


@functools.cache
def help_of(*words):
    done = subprocess.run([harness.BUILD + "/kedge", *words, "--help"], capture_output=True, text=True, check=False)
    return done.stdout if done.returncode == 0 else ""


def unknown_commands(page):
    """The `kedge` command lines of @page with a command or an option that the help does not list."""
    lines = page.code_spans() + "".join(page.blocks("sh")).splitlines()
    lines += re.findall(r"^\$ (.*)", "".join(page.blocks("console")), re.M)
    for line in lines:
        for words, rest in re.findall(r"(?<![\w/.-])kedge((?: [a-z][a-z-]*(?![\w.=])){1,2})([^|&;#]*)", line):
            text = help_of(*words.split())
            known = re.findall(r"--[a-z0-9-]+", text + help_of())
            if not text or set(re.findall(r" (--[a-z0-9-]+)", rest.split(" -- ")[0])) - set(known):
                yield "%s: %s" % (page.path, line)


class Text(unittest.TestCase):
    maxDiff = None

    def test_links_and_anchors_resolve(self):
        self.assertEqual(list(manual.broken_links(harness.ROOT, PAGES)), [])

    def test_every_page_is_in_an_index(self):
        indexes = ("docs/README.md", "docs/decisions/README.md")
        listed = {path for index in indexes for path, _ in PAGES[index].links()}
        self.assertEqual({path for path in PAGES if path.startswith("docs/")} - listed - {indexes[0]}, set())

    def test_commands_and_options_exist(self):
        self.assertEqual([line for page in PAGES.values() for line in unknown_commands(page)], [])

    def test_source_files_exist(self):
        named = [(page.path, span) for page in PAGES.values() for span in page.code_spans()
                 if re.fullmatch(r"[a-z]+/[a-z0-9_/*-]+\.(c|h|cpp|py|sh)", span)]
        self.assertTrue(named)
        self.assertEqual([pair for pair in named if not glob.glob(pair[1], root_dir=harness.ROOT)], [])

    def test_the_performance_page_summarizes_the_last_run(self) -> None:
        summary, output = PAGES["docs/reference/performance.md"], PAGES["docs/internals/benchmarks.md"]
        self.assertLess(len(summary.text.split()), 1000)
        (machine,) = re.findall(r"^Measured with .*$", output.text, re.M)
        self.assertIn(machine, summary.text.splitlines(), "update the summary from the new output")
        commands = {"$ " + span for span in summary.code_spans() if span.startswith("bench/")}
        self.assertTrue(commands)
        self.assertEqual(commands - set(output.text.splitlines()), set())

    def test_troubleshooting_quotes_real_messages_and_alerts(self) -> None:
        prose = " ".join(PAGES["docs/guides/troubleshooting.md"].prose.split())
        quoted = re.findall(r'"([^"]+)"', prose)
        codes = [f'.code = "{code}"' for code in re.findall(r"[Aa]lert `([^`]+)`", prose)]
        self.assertTrue(quoted and codes)
        source = "".join(path.read_text("utf-8") for top in ("agent", "cli", "features", "net")
                         for path in pathlib.Path(harness.ROOT, top).rglob("*.[ch]"))
        source = re.sub(r'"\s+"', "", source)  # joins adjacent literals
        self.assertEqual([text for text in quoted + codes if text not in source], [])

    def test_a_faulty_page_is_detected(self):
        page = manual.Page("x.md", "# A `b`\n[1](#a-b) [2](#c) [3](y.md) `kedge vm ls --stale` `kedge vm fly`\n"
                                   "```sh\n# c\nkedge status --fast\n```\n")
        self.assertEqual(list(manual.broken_links(harness.ROOT, {page.path: page})),
                         ["x.md: no heading x.md#c", "x.md: no file y.md"])
        self.assertEqual(list(unknown_commands(page)), ["x.md: kedge vm fly", "x.md: kedge status --fast"])


def resource_examples():
    """(page, YAML text) of each example. Ansible's blocks are parsed, and contribute the resources that they define."""
    key = re.search(r"ssh-ed25519 \S+", PAGES["docs/guides/vms.md"].text).group()
    for page in PAGES.values():
        for text in page.blocks("yaml"):
            if not page.path.startswith("deploy/ansible/"):
                yield page.path, text
                continue
            plays = yaml.safe_load(re.sub(r"{{ lookup\('file', '\S+\.pub'\) }}", key, text))
            for play in plays if isinstance(plays, list) else []:
                for task in play.get("tasks", []):
                    yield page.path, yaml.safe_dump(task["kedge.kedge.resource"]["definition"])


class ExampleCluster(harness.Cluster):
    """No guest starts, so one hypervisor is enough; the examples' disks need not fit this machine."""

    def configure(self, i):
        super().configure(i)
        path = self.node(i).dir + "/kedge.conf"
        harness.set_option(path, "volumes", "overcommit", "1000%")
        if i > 1:
            harness.set_option(path, "hypervisor", "uri", "none")


class Examples(harness.ClusterCase):
    """Examples may use the nodes n1 to n3, the image and files below, and any other example that is not a VM, a
    source, a metrics or backup target, or a secret from Vault.
    Those are only checked, so that they neither start nor contact anything."""

    @classmethod
    def setUpClass(cls):
        cls.cluster = c = ExampleCluster(3, namespaces=True, name="Examples")
        c.wait_for(lambda: c.has_room() and c.status()["nodes"][0]["memory_bytes"], 120, "nodes report their capacity")
        for name in ("vmlinuz", "initrd.img"):
            shutil.copy(os.path.join(harness.GUEST, name), c.root)
        with open(c.root + "/user-data", "w", encoding="utf-8") as f:
            f.write("#cloud-config\n")
        subprocess.run(["qemu-img", "create", "-q", "-f", "qcow2", c.root + "/disk.qcow2", "1M"], check=True)
        c.command(1, "image", "add", "debian-13", c.root + "/disk.qcow2", timeout=60)

    def test_yaml_examples_are_accepted(self):
        examples = sorted((bool(re.search(r"^kind: (vm|vpn|source|metrics-target|backup-target|management-address)\b"
                                          r"|^vault:", text, re.M)),
                           not text.startswith("kind: network"), path, text)
                          for path, text in resource_examples())
        self.assertGreaterEqual(len(examples), 8)
        for would_run, _, path, text in examples:
            with self.subTest(page=path):
                small = re.sub(r"\b(size: \d+)GiB", r"\1MiB", text)  # whatever space this machine has
                done = self.c.apply(1, small, False, *(["--dry-run"] if would_run else []))
                self.assertFalse(done.returncode or done.stderr, done.stderr + text)

    def test_a_faulty_example_is_rejected(self):
        text = PAGES["docs/guides/vms.md"].blocks("yaml")[0]
        for right, wrong in (("labels", "stickers"), ("debian-13", "no-such-image")):
            done = self.c.apply(1, text.replace(right, wrong), False, "--dry-run")
            self.assertNotEqual(done.returncode, 0)
            self.assertIn(wrong, done.stderr)


class Tutorial(unittest.TestCase):
    def run_script(self, c, script):
        environment = {**os.environ, "LAB": c.root, "PATH": harness.BUILD + ":" + os.environ["PATH"]}
        done = subprocess.run(["timeout", "900", "bash", "-euvo", "pipefail", "-c", script], cwd=harness.ROOT,
                              env=environment, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE,
                              stderr=subprocess.STDOUT, text=True, check=False)
        self.assertEqual(done.returncode, 0, done.stdout)
        return done.stdout

    def test_commands_have_the_described_results(self):
        """The first block builds Kedge and sets PATH and LAB, which the test does itself. All others run verbatim."""
        _, *steps, cleanup = PAGES["docs/tutorial.md"].blocks("sh")
        with harness.Cluster(3, form=False, name="Tutorial") as c:
            output = self.run_script(c, "".join(steps) + "{ declare -f; declare -p NS; } >session\n")
            boots = re.findall(r"^kedge-guest boot=(\w+)$", output, re.M)
            self.assertEqual(len(set(boots)), 2, output)
            wrote, found = (int(re.search(r"boot=\w+ %s=(\d+)" % word, output).group(1)) for word in ("wrote", "found"))
            self.assertGreaterEqual(found, wrote)

            owner = c.wait_for(lambda: c.runs_on("demo"), 60, "demo runs")
            self.assertEqual(c.console("demo", owner)[-1].boot, boots[-1], "the replacement restarted the VM")
            self.assertEqual(sorted(node["id"] for node in c.status()["nodes"]), [1, owner, 4])
            c.wait_for(lambda: [r["state"] for r in c.status()["volumes"][0]["replicas"]] == ["in-sync"] * 2, 60,
                       "two replicas are in sync")
            c.witness.check()

            self.run_script(c, 'source "$LAB/session"\n' + cleanup)
            self.assertEqual(harness.processes.below(c.root), [])
            self.assertEqual(glob.glob(c.root) + glob.glob("/run/netns/%s-*" % c.tag), [])


if __name__ == "__main__":
    harness.main()
