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
import sys
import tempfile
import unittest

import yaml

import harness
import manual
import rules_page
import ssh_image

sys.path.append(os.path.join(harness.ROOT, "tests"))
import cache  # noqa: E402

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


def named_releases(page):
    """The release numbers and cluster feature levels in @page. A number with a unit, such as 0.5 ms, is no release."""
    text = re.sub(r"\]\([^)]*\)", "", page.text)
    text = re.sub(r"^Measured with .*|virtio-win [\d.]+", "", text, flags=re.M)
    return re.findall(r"(?<![\w.$])0\.[1-9]\d*(?:\.\d+)?(?!\.?\d| ?(?:%|m?s\b|[KMG]i?B\b))"
                      r"|(?<!-)\b[Ll]evels?\s\d+", text)


class Text(unittest.TestCase):
    maxDiff = None

    def test_links_and_anchors_resolve(self):
        self.assertEqual(list(manual.broken_links(harness.ROOT, PAGES)), [])

    def test_every_page_is_in_an_index(self):
        indexes = ("docs/README.md", "docs/decisions/README.md")
        listed = {path for index in indexes for path, _ in PAGES[index].links()}
        self.assertEqual({path for path in PAGES if path.startswith("docs/")} - listed - {indexes[0]}, set())

    def test_rule_numbers_are_unique_and_in_the_index(self) -> None:
        rules = rules_page.find(PAGES)
        self.assertGreater(len(rules), 200)
        self.assertEqual(rules_page.problems(rules), [])
        index = PAGES["docs/README.md"].text
        series = {(rule.path.removeprefix("docs/"), rule.letter) for rule in rules}
        self.assertEqual({(path, letter) for path, letter in series
                          if not re.search(r"\(%s\)[^[\n]*[( ]%s[,)]" % (re.escape(path), letter), index)}, set())

    def test_the_page_of_rules_is_current(self) -> None:
        self.assertEqual(PAGES[rules_page.PATH].text, rules_page.render(rules_page.find(PAGES)), rules_page.STALE)

    def test_rules_are_read_in_each_form_and_faulty_numbers_detected(self) -> None:
        page = manual.Page("docs/internals/x.md", "# X\n- **V1 Title.** Text.\n- **V2** A [b](c.md)\n  d. Text.\n\n"
                                                  "| V2 | Cell. Text. |\n## Rule Z3\n\nFirst. Second.\n")
        rules = rules_page.find({page.path: page})
        self.assertEqual([(rule.summary, rule.anchor) for rule in rules],
                         [("Title", "x"), ("A b d.", "x"), ("Cell.", "x"), ("First.", "rule-z3")])
        self.assertEqual(rules_page.problems(rules),
                         ["V2 is defined 2 times", "the series Z is missing from SERIES in rules_page.py"])

    def test_every_feature_is_in_their_list(self) -> None:
        names = {path.name for path in pathlib.Path(harness.ROOT, "features").iterdir() if path.is_dir()}
        self.assertEqual(set(re.findall(r"^\| `(\w+)/`", PAGES["features/README.md"].text, re.M)), names)

    def test_the_readme_of_a_directory_lists_its_source_files(self) -> None:
        for directory in ("consensus", "volume/core"):
            listed = {span for span in PAGES[directory + "/README.md"].code_spans() if re.fullmatch(r"\w+\.c", span)}
            self.assertEqual(listed, {path.name for path in pathlib.Path(harness.ROOT, directory).glob("*.c")})

    def test_only_the_upgrade_pages_name_releases(self) -> None:
        upgrade_pages = {"upgrade.md", "upgrade-notes.md", "whats-new.md"}
        generated = {"tested.md"}
        self.assertEqual([(path, name) for path, page in PAGES.items()
                          if path.startswith(("docs/guides/", "docs/reference/"))
                          and os.path.basename(path) not in upgrade_pages | generated
                          for name in named_releases(page)], [], "move these to docs/reference/upgrade-notes.md")

    def test_a_named_release_is_detected(self) -> None:
        page = manual.Page("x.md", "Before 0.11. With 0.9.8 or [level](y.md) 22, not 0.5 ms, 0.25 s or 10.0.1.0/24.")
        self.assertEqual(named_releases(page), ["0.11", "0.9.8", "level 22"])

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

    def test_the_readme_repeats_figures_of_the_performance_page(self) -> None:
        section = PAGES["README.md"].text.split("## Performance")[1].split("\n## ")[0]
        number = r"\d+(?:[.,]\d+)*"
        figures = set(re.findall(number, section))
        self.assertGreaterEqual(len(figures), 3)
        self.assertEqual(figures - set(re.findall(number, PAGES["docs/reference/performance.md"].text)), set())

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
                    options = task["kedge.kedge.resource"]
                    if not options.keys() & {"merge", "state"}:  # else the document is partial
                        yield page.path, yaml.safe_dump(options["definition"])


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
                if re.match("kind: (load-balancer|management-address)", text):  # the address is in the nodes' subnet
                    small = small.replace("address: 192.168.1.", "address: 10.77.0.")
                done = self.c.apply(1, small, False, *(["--dry-run"] if would_run else []))
                self.assertFalse(done.returncode or done.stderr, done.stderr + text)

    def test_a_faulty_example_is_rejected(self):
        text = PAGES["docs/guides/vms.md"].blocks("yaml")[0]
        for right, wrong in (("labels", "stickers"), ("debian-13", "no-such-image")):
            done = self.c.apply(1, text.replace(right, wrong), False, "--dry-run")
            self.assertNotEqual(done.returncode, 0)
            self.assertIn(wrong, done.stderr)


class Tutorial(unittest.TestCase):
    """The first block builds Kedge and an image, and sets LAB; the test provides these. All others run verbatim.
    Only the long form has a real Debian."""

    slow = True
    long_needs = ("debian-image",)

    def setUp(self):
        self.lab = "/tmp/%s%s-lab" % (harness.PREFIX, harness.RUN)
        self.home = home = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory(prefix=harness.PREFIX)))
        for name in ("build", "bin", ".ssh"):
            (home / name).mkdir()
        (home / "deploy").symlink_to(harness.ROOT + "/deploy")
        if harness.LONG:
            (home / "build/debian.qcow2").symlink_to(cache.DEBIAN_IMAGE)
        else:
            ssh_image.build(f"{home}/build/debian.qcow2")
        # ssh ignores HOME, and would ask about the first host key.
        (home / "bin/ssh").write_text(f'#!/bin/sh\nexec {shutil.which("ssh")} -F none -i ~/.ssh/id_ed25519 '
                                      '-oUserKnownHostsFile=~/known -oStrictHostKeyChecking=accept-new "$@"\n'
                                      .replace("~", str(home)))
        (home / "bin/ssh").chmod(0o755)

    def run_script(self, script):
        environment = {**os.environ, "LAB": self.lab, "HOME": str(self.home),
                       "PATH": f"{self.home}/bin:" + os.environ["PATH"]}
        done = subprocess.run(["timeout", "2400" if harness.LONG else "900", "bash", "-euvo", "pipefail", "-c", script],
                              cwd=self.home, env=environment, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE,
                              stderr=subprocess.STDOUT, text=True, check=False)
        print(done.stdout)
        self.assertEqual(done.returncode, 0)
        return done.stdout

    def test_commands_have_the_described_results(self):
        page = PAGES["docs/tutorial.md"]
        _, *steps, cleanup = page.blocks("sh")
        self.addCleanup(self.run_script, cleanup)
        self.run_script(f'{harness.ROOT}/deploy/quickstart.sh --dir "$LAB" --programs {harness.BUILD}')
        output = self.run_script("".join(steps))

        def results(text):
            return re.findall(r"^(?:web|order \d.*|vm web: (?:snapshot created|backed up))$", text, re.M)

        self.assertEqual(results(output), results("".join(page.blocks("text"))))
        self.assertEqual(results(output)[-2:], ["order 1: 12 apples", "order 2: 5 pears"])

        self.run_script(cleanup)
        self.assertEqual(harness.processes.below(self.lab), [])
        self.assertFalse(os.path.exists(self.lab))


if __name__ == "__main__":
    harness.main()
