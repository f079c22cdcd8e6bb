#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Builds the Debian package and looks at what is in it, without installing it.

usage: tests/package.py [WORD IN A CASE'S NAME]      what needs systemd is in tests/install.py

It compiles in build/package, as tests/run.sh --ci does.
"""
import os
import pathlib
import re
import shutil
import subprocess
import sys
import tempfile
import unittest

from cluster.tools import manual

ROOT = os.path.dirname(os.path.dirname(os.path.abspath(__file__)))
PROGRAMS = "usr/libexec/kedge/"


def run(*argv, **kwargs):
    return subprocess.run(argv, capture_output=True, text=True, check=True, **kwargs).stdout


class Package(unittest.TestCase):
    """It is unpacked into a folder."""

    @classmethod
    def setUpClass(cls):
        cls.dir = tempfile.mkdtemp(prefix="kt-package-")
        cls.addClassCleanup(shutil.rmtree, cls.dir)
        paths = run(ROOT + "/deploy/package.sh", "--out", cls.dir + "/packages", "--werror",
                    "--build-dir", ROOT + "/build/package").splitlines()
        assert len(paths) == 1 and os.path.exists(paths[0]), paths
        cls.package, cls.tree = paths[0], cls.dir + "/tree/"
        run("dpkg-deb", "-x", cls.package, cls.tree)
        with open(ROOT + "/CMakeLists.txt", encoding="utf-8") as f:
            cls.version = re.search(r"project\(kedge VERSION (\S+)", f.read()).group(1)

    def units(self):
        for path in sorted(pathlib.Path(self.tree).glob("**/lib/systemd/system/*"), key=lambda path: path.name):
            if path.is_file():
                yield path.name, path.read_text(encoding="utf-8")

    def test_one_version(self):
        self.assertRegex(run("dpkg-deb", "-f", self.package, "Version"), r"^%s-\d+(\.g\w+)?$" % re.escape(self.version))
        for program in ("usr/bin/kedge", PROGRAMS + "kedged", PROGRAMS + "kedge-vol"):
            said = run(self.tree + program, "--version").strip()
            self.assertEqual(said, "%s %s" % (os.path.basename(program), self.version))

    def test_client_package(self):
        package, tree = self.package.replace("/kedge_", "/kedge-client_"), self.dir + "/client/"
        run("dpkg-deb", "-x", package, tree)
        self.assertIn(self.version, run(tree + "usr/bin/kedge", "--version"))
        self.assertNotRegex(run("dpkg-deb", "-f", package, "Depends", "Recommends"), "qemu|libvirt|systemd")
        self.assertEqual(sorted(os.listdir(tree + "usr")), ["bin", "libexec", "share"])
        self.assertEqual(sorted(os.listdir(tree + PROGRAMS)), ["kedge-container", "kedge-convert", "kedge-init", "kedge-layers"])
        self.assertTrue(os.path.exists(tree + "usr/share/zsh/vendor-completions/_kedge"))

    def test_witness_package(self):
        package, tree = self.package.replace("/kedge_", "/kedge-witness_"), self.dir + "/witness/"
        run("dpkg-deb", "-x", package, tree)
        self.assertNotRegex(run("dpkg-deb", "-f", package, "Depends", "Recommends"), "qemu|libvirt")
        self.assertEqual(sorted(os.listdir(tree + PROGRAMS)), ["kedge-fleet", "kedged"])
        self.assertIn(self.version, run(tree + "usr/bin/kedge", "--version"))
        units = re.findall(r"systemd/system/(\S+)", run("dpkg-deb", "-c", package))
        self.assertEqual(sorted(units),
                         ["kedge-witness-host.service", "kedge-witness@.service", "kedged.path", "kedged.service"])

    def test_programs_lie_side_by_side(self):
        self.assertEqual(sorted(os.listdir(self.tree + PROGRAMS)),
                         ["kedge-backup", "kedge-container", "kedge-convert", "kedge-disks", "kedge-files",
                          "kedge-firewall", "kedge-firmware", "kedge-fleet",
                          "kedge-git", "kedge-guard", "kedge-host",
                          "kedge-hypervisor.so", "kedge-init", "kedge-keys", "kedge-layers", "kedge-migrate", "kedge-records.so",
                          "kedge-smart", "kedge-update", "kedge-vol", "kedge-watchdog",
                          "kedge-web", "kedge-worker", "kedged"])

    def test_units_start_what_is_there(self):
        started = []
        for name, text in self.units():
            for path in re.findall(r"^ExecStart=(/usr/\S+)", text, re.MULTILINE):
                self.assertTrue(os.access(self.tree + path[1:], os.X_OK), "%s: %s" % (name, path))
                started.append(name)
        self.assertEqual(started, ["kedge-guard.service", "kedge-host-recover.service", "kedge-host@.service",
                                   "kedge-smart.service", "kedge-vol.service", "kedge-watchdog.service",
                                   "kedge-web.service", "kedged.service"])

    def test_engine_is_started_with_what_the_file_says(self):
        """The unit's command becomes kedge-vol; a file with a mistake does not keep it from that."""
        node = self.dir + "/node"
        run(self.tree + "usr/bin/kedge", "init", "--dir", node, "--name", "n1", "--listen", "127.0.0.1:7443")
        with open(node + "/kedge.conf", encoding="utf-8") as f:
            conf = f.read()
        for line, words in (("resync-rate = 7MiB", ["--resync-rate=7"]), ("resync-rate = fast", [])):
            with open(node + "/kedge.conf", "w", encoding="utf-8") as f:
                f.write(conf.replace("; resync-rate = 64MiB", line))
            with subprocess.Popen([self.tree + PROGRAMS + "kedged", "--volumes", node + "/kedge.conf"],
                                  stderr=subprocess.PIPE, text=True) as engine:
                try:
                    while not os.path.exists(node + "/run/volctl.sock"):
                        self.assertIsNone(engine.poll())
                    with open("/proc/%d/cmdline" % engine.pid, encoding="utf-8") as f:
                        argv = f.read().split("\0")[:-1]
                finally:
                    engine.terminate()
                said = engine.communicate()[1]
            if os.path.exists(node + "/run/volctl.sock"):
                os.unlink(node + "/run/volctl.sock")
            self.assertEqual(argv, [self.tree + PROGRAMS + "kedge-vol", "--dir", node, *words])
            self.assertEqual("with default settings" in said, not words, said)

    def test_units_are_locked_in(self):
        """systemd's measure: 0 may do nothing, 10 all."""
        for name, _ in self.units():
            if not name.endswith(".service") or name.startswith("kedge-host"):  # dpkg needs the whole host
                continue
            name = name.replace("@.", "@0.")
            done = subprocess.run(["systemd-analyze", "security", "--offline=true", "--threshold=39", "--root=" + self.tree, name],
                                  capture_output=True, text=True, check=False)
            self.assertIn("Overall exposure level for " + name, done.stdout, done.stderr)
            self.assertEqual(done.returncode, 0, done.stdout[-200:])

    def test_lintian(self):
        done = subprocess.run(["lintian", "--allow-root", "--fail-on", "error", self.package], capture_output=True,
                              text=True, check=False)
        self.assertEqual(done.returncode, 0, done.stdout + done.stderr)

    def test_documentation(self):
        root = self.tree + "usr/share/doc/kedge"
        pages = manual.read(root)
        self.assertIn("docs/tutorial.md", pages)
        self.assertEqual(list(manual.broken_links(root, pages)), [])

    def test_manual_page(self):
        page = self.tree + "usr/share/man/man1/kedge.1.gz"
        done = subprocess.run(["man", "--warnings", "-l", page], capture_output=True, text=True, check=True,
                              env={**os.environ, "MANWIDTH": "100", "LC_ALL": "C.UTF-8"})
        self.assertEqual(done.stderr, "")
        for word in ("kedge init", "kedge volume force", "--context NAME|FILE", "EXIT STATUS"):
            self.assertIn(word, done.stdout)

    def complete(self, *words):
        script = "source %s; COMP_WORDS=(\"$@\"); COMP_CWORD=$(($# - 1)); _kedge; echo \"${COMPREPLY[*]}\"" % (
            self.tree + "usr/share/bash-completion/completions/kedge")
        return run("bash", "-c", script, "bash", "kedge", *words).split()

    def test_completion(self):
        self.assertEqual(set(self.complete("v")),
                         {"validate", "version", "vm", "vm-set", "volume", "vpn", "vulnerability-scan"})
        self.assertEqual(self.complete("--dir", "/x", "vm", "st"), ["start", "stop"])
        self.assertEqual(self.complete("vm", "create", "web", "--di"), ["--dir", "--disk"])
        self.assertEqual(self.complete("apply", "-f", ""), [])  # files

    def test_repository(self):
        """apt itself reads it, trusting nothing but its key."""
        repo, keys = self.dir + "/repo", self.dir + "/gnupg"
        os.mkdir(repo)
        os.mkdir(keys, 0o700)
        shutil.copy(self.package, repo)
        env = {**os.environ, "GNUPGHOME": keys}
        refused = subprocess.run([ROOT + "/deploy/repository.sh", repo], env=env, capture_output=True, text=True,
                                 check=False)
        self.assertIn("no secret key", refused.stderr)
        run("gpg", "--batch", "--passphrase", "", "--quick-generate-key", "A shop", "default", "sign", "never", env=env)
        run(ROOT + "/deploy/repository.sh", repo, env=env)
        subprocess.run(["gpgconf", "--kill", "all"], env=env, check=True)
        os.makedirs(self.dir + "/apt/lists/partial")
        with open(self.dir + "/apt/sources.list", "w", encoding="utf-8") as f:
            f.write("deb [signed-by=%s/kedge.gpg] file:%s ./\n" % (repo, repo))
        apt = ["-o", "Dir::State=%s/apt" % self.dir, "-o", "Dir::Cache=%s/apt" % self.dir,
               "-o", "Dir::Etc::sourcelist=%s/apt/sources.list" % self.dir, "-o", "Dir::Etc::sourceparts=/dev/null",
               "-o", "APT::Sandbox::User=root"]
        os.chmod(self.dir, 0o755)
        run("apt-get", *apt, "update")
        self.assertIn("Candidate: %s-" % self.version, run("apt-cache", *apt, "policy", "kedge"))


if __name__ == "__main__":
    program = unittest.main(argv=[sys.argv[0], *(["-k" + w for w in sys.argv[1:]])], verbosity=2, exit=False)
    bad = len(program.result.failures) + len(program.result.errors)
    print("%d passed, %d failed" % (program.result.testsRun - bad, bad))
    sys.exit(bad > 0)
