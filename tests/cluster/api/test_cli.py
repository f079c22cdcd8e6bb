#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""The command line: help, completion, aliases, editing, contexts, timeouts and input checks. No guest is started."""
import base64
import http.server
import json
import os
import re
import select
import shutil
import socket
import subprocess
import tempfile
import threading
import time
import unittest
from pathlib import Path

import harness

KEDGE = os.path.join(harness.BUILD, "kedge")
VM = "kind: vm\nname: %s\nmemory: 64MiB\nrun: false\n"
INVALID, NOT_FOUND, EXISTS, CONFLICT, DENIED, TIMED_OUT, UNREACHABLE = 2, 3, 4, 5, 6, 11, 13


class Case(unittest.TestCase):
    def setUp(self):
        self.home = Path(tempfile.mkdtemp(prefix="%s%s-" % (harness.PREFIX, harness.RUN)))
        self.addCleanup(shutil.rmtree, self.home)
        home = str(self.home)
        self.env = {**os.environ, "HOME": home, "TMPDIR": home, "KEDGE_DIR": home, "KEDGE_CONTEXT": "",
                    "XDG_CONFIG_HOME": "", "VISUAL": "", "no_proxy": "127.0.0.1"}

    def kedge(self, *args, code=0, text="", **env):
        """Check the exit code; return stdout on success, else stderr."""
        done = subprocess.run([KEDGE, *args], env={**self.env, **env}, cwd=self.home, input=text, capture_output=True,
                              encoding="utf-8", timeout=120, check=False)
        self.assertEqual(done.returncode, code, (args, done.stdout, done.stderr))
        return done.stderr if code else done.stdout


class Offline(Case):
    under_asan = True

    def test_reference_is_current(self):
        self.assertEqual(Path(harness.ROOT, "docs/reference/cli.md").read_text(), self.kedge("manual", "markdown"),
                         "run: kedge manual markdown >docs/reference/cli.md")

    def test_help_is_grouped_and_complete(self):
        lines = self.kedge("--help").splitlines()
        self.assertTrue(len(lines) < 24 and max(map(len, lines)) < 80, "the first help fits one screen")
        self.assertEqual(len([line for line in lines if re.match(r"  kedge [a-z ]+  \w", line)]), 14, "daily commands")
        text = self.kedge("help", "--all")
        self.assertRegex(text, r"\nVirtual machines:\n(  kedge vm .*\n)+\nStorage:\n")
        for command in re.findall(r"^### kedge (.*)", self.kedge("manual", "markdown"), re.MULTILINE):
            self.assertIn("  kedge %s " % command, text)
            usage = self.kedge(*command.split(), "--help").splitlines()[0]
            for option in re.findall(r"--[a-z0-9-]+", usage):
                self.kedge(*command.split(), "--help", option, "1")

    def test_a_terminal_gets_one_aligned_row_for_each_kind(self):
        master, slave = os.openpty()
        self.addCleanup(os.close, master)
        with subprocess.Popen([KEDGE, "help", "--all"], stdout=slave, env=self.env):
            os.close(slave)
            shown = self.expect(master, b"man kedge").decode()
        for text in shown, self.kedge("help", "--all"), self.kedge("backup-target", "--help"):
            rows = [re.match(r"  kedge \S+( \S+)?  +", row) for row in re.findall(r"^  kedge .*", text, re.M)]
            self.assertEqual(len({row and row.end() for row in rows} - {None}), 1, text)
            self.assertNotIn(None, rows)
            self.assertNotIn("Other commands", text)
        for kind in {line.split()[0] for line in self.kedge("explain").splitlines()} - {"vm", "volume"}:
            self.assertEqual(re.findall(r"  kedge %s (ls|show|create|set|rm|VERB) " % kind, shown), ["VERB"], kind)
        self.assertIn("  kedge backup-target test ", shown)

    def test_the_index_links_to_every_command(self):
        page = self.kedge("manual", "markdown")
        links = re.findall(r"\]\(#(kedge-.*?)\)", page.split("## Global options")[0])
        self.assertCountEqual(links, [words.replace(" ", "-") for words in re.findall(r"^### (.*)", page, re.M)])

    def test_unknown_names_run_and_suggest_nothing(self):
        for line in "site status", "volume resync a", "volume unlock a":
            self.assertRegex(self.kedge(*line.split(), code=INVALID), r"unknown command .* \(see kedge \w+ --help")
        for option, commands in (
                ("-f", ("backup fetch", "cert issue", "encryption enable", "encryption recovery-key", "vm screenshot")),
                ("--to", ("export", "import", "support-bundle", "node update")),
                ("--target", ("availability", "usage"))):
            for command in commands:
                said = self.kedge(*command.split(), option, "x", code=INVALID)
                self.assertIn(f"unknown option '{option}' (see", said)
        self.assertIn("/ already exists", self.kedge("--output", "/", "support-bundle", code=4))
        for line in "apply --output x", "vm move a --output n1", "export a -f x.ova", "backup ls --to x":
            self.assertIn("unknown option", self.kedge(*line.split(), code=INVALID))

    def test_messages_use_standard_terms(self):
        for path in (*Path(harness.ROOT).glob("cli/**/*.c"), *Path(harness.ROOT).glob("features/*/cli/*.c")):
            source = re.sub(r"/\*.*?\*/|'\"'", "", path.read_text(), flags=re.DOTALL)
            for literal in re.findall(r'"(?:[^"\\\n]|\\.)*"', source):
                self.assertNotRegex(literal, r"(?<!/)\b(folder|anew|cards?|nobody|whoever|shall|power button)\b", path)

    def test_version(self):
        self.assertEqual(self.kedge("version"), self.kedge("--version"))
        self.assertEqual(json.loads(self.kedge("version", "--json"))["version"], self.kedge("version").split()[1])

    def test_suggestions(self):
        for typed, expected in (("stauts", "'kedge status'"), ("vm strat web", "'kedge vm start'"),
                                ("start web", "'kedge vm start'"), ("undrain node n1", "'kedge node undrain'"),
                                ("drain node n1", "--help"),
                                ("vms ls", "'kedge vm ls'"), ("status --jsno", "'--json'"),
                                ("vm copy a b", "kedge vm clone"), ("vm migrate a --to n2", "kedge vm move"),
                                ("vm snapshot a", "kedge snapshot create"), ("volume resize a", "kedge vm set"),
                                ("vm events a", "kedge events vm/"), ("node replace n2", "kedge token --replace"),
                                ("vm pause a", "kedge vm stop"), ("report", "see kedge --help"),
                                ("vm ls --since 1h", "see kedge vm ls --help"), ("valdiat", "'kedge validate'"),
                                ("frobnicate", "see kedge --help"), ("x" * 500, "see kedge --help")):
            self.assertIn(expected, self.kedge(*typed.split(), code=INVALID))

    def test_bash_completion(self):
        script = self.kedge("completion") + 'COMP_WORDS=("$@"); COMP_CWORD=$(($# - 1)); _kedge; echo ${COMPREPLY[*]}'
        for typed, expected in (("--dir /x vm st", "start stop"), ("edit vo", "volume"), ("node drain --f", "--force")):
            found = subprocess.check_output(["bash", "-c", script, "bash", "kedge", *typed.split()], text=True)
            self.assertEqual(found.strip(), expected)

    def test_zsh_completion(self):
        (self.home / "_kedge").write_text(self.kedge("completion", "zsh"))
        for setup in ("fpath+=(~); compinit -u -D", "compinit -u -D; source ~/_kedge"):
            (self.home / ".zshrc").write_text('autoload compinit; %s; kedge() { print -r "<$*>" }; PS1=ready' % setup)
            master, slave = os.openpty()
            self.addCleanup(os.close, master)
            with subprocess.Popen(["zsh", "-d", "-i"], stdin=slave, stdout=slave, stderr=slave, cwd=self.home,
                                  env={**self.env, "TERM": "xterm"}, start_new_session=True) as shell:
                try:
                    self.expect(master, b"ready")
                    os.write(master, b"kedge vol\t--dir _ke\tver\t--pri\t\n")
                    self.expect(master, b"<volume --dir _kedge verify --primary-wins>")
                finally:
                    shell.kill()
                    os.close(slave)

    def expect(self, fd, wanted):
        seen = b""
        while wanted not in seen:
            self.assertTrue(select.select([fd], [], [], 60)[0], seen)
            seen += os.read(fd, 4096)
        return seen

    def test_timeout_with_an_unresponsive_node(self):
        (self.home / "run").mkdir()
        commands = ("status", "vm ls", "vm stop a", "vm exec a true", "vm console a", "vm ssh a", "vm set a vcpus=2",
                    "edit vm a", "node drain n1", "node drain --force", "volume verify a", "events --follow",
                    "image add a -", "token", "apply -f -", "join -")
        with socket.socket(socket.AF_UNIX) as server:
            server.bind(str(self.home / "run/ctl.sock"))
            server.listen(128)
            running = [subprocess.Popen([KEDGE, *c.split(), "--timeout", "1s"], env=self.env, stdin=subprocess.PIPE,
                                        stderr=subprocess.DEVNULL) for c in commands]
            for process in running:
                self.addCleanup(process.stdin.close)
                self.addCleanup(process.kill)
            for command, process in zip(commands, running):
                self.assertEqual(process.wait(25), TIMED_OUT, command)
        self.kedge("vm", "console", "a", code=UNREACHABLE)
        self.assertIn("invalid duration", self.kedge("vm", "exec", "a", "true", "--timeout", "soon", code=INVALID))


class Download(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.server.paths.append(self.path)
        self.send_response(200)
        self.send_header("Content-Length", str(1 << 20))
        self.end_headers()
        if self.path == "/stalls":
            self.rfile.read(1)
        else:
            self.wfile.write(bytes(1 << 20))

    def log_message(self, *args):
        pass


class OneNode(Case):
    under_asan = True

    @classmethod
    def setUpClass(cls):
        cls.c = harness.Cluster(1, form=False, name="cli")
        cls.addClassCleanup(cls.c.close)
        cls.c.init(1)
        harness.set_option(cls.c.node(1).dir + "/kedge.conf", "hypervisor", "uri", "none")
        cls.c.start(1)
        cls.c.wait_for(cls.c.has_room, 60, "the node is ready")

    def setUp(self):
        super().setUp()
        self.env["KEDGE_DIR"] = self.c.node(1).dir

    def create(self, name, extra="", code=0):
        return self.kedge("apply", "-f", "-", text=VM % name + extra, code=code)

    def test_aliases(self):
        for verb in ("rm", "delete"):
            self.create(verb)
            for spelling in ("list", "ls", "list vms", "vm list"):
                self.assertEqual(self.kedge(*spelling.split()), self.kedge("vm", "ls"))
            self.kedge("vm", verb, verb)
            self.kedge("vm", "show", verb, code=NOT_FOUND)
        self.assertIn("n1", self.kedge("list", "nodes"))
        self.kedge("list", "cats", code=INVALID)

    def test_show(self):
        self.create("shown", "disks: [{name: root, size: 8MiB, replicas: 1}]\nlabels: {shop: 12}\n"
                             "networks: [lan]\nfirewall: [{from: any, ports: [22, 443]}]\n")
        text = self.kedge("vm", "show", "shown")
        for line in (r"memory +64 MiB", r"disks +shown\.root: 8\.0 MiB, replicas on n1", r"labels +shop=12",
                     r"firewall +from=any.*22.*443"):
            self.assertRegex(text, line)
        self.assertNotRegex(text + self.kedge("volume", "show", "shown.root"), r'[{"\[]|null|_bytes|8388608')

    def test_set(self):
        (self.home / "user-data").write_text("#cloud-config\n")
        (self.home / "vmlinuz").write_text("a kernel")
        self.create("tuned", "disks: [{name: root, size: 8MiB, replicas: 1}]\nlabels: {a: b}\n"
                             "cloud-init: {user-data: user-data}\nboot: {kernel: vmlinuz}\n")
        before = self.kedge("get", "vm", "tuned")
        self.assertIn("would be changed", self.kedge("vm", "set", "tuned", "vcpus=2", "--dry-run"))
        for wrong in ("memory=much", "memroy=1GiB", "name=other", "vcpus", "disks.none.size=1GiB", "disks.root=1",
                      "memory.x=1", "networks=[", "networks=#", "memory=0", "=", "description=\udcff"):
            self.assertNotIn("<fields>", self.kedge("vm", "set", "tuned", "vcpus=3", wrong, code=INVALID))
        for line, kind in (("volume create a", "volume"), ("vm nic add tuned lan", "vm")):
            self.assertIn("kedge explain %s)" % kind, self.kedge(*line.split(), "colour=red", code=INVALID))
        self.kedge("vm", "set", "absent", "vcpus=2", code=NOT_FOUND)
        self.kedge("vm", "set", "tuned", "memory=2GiB", "disks.root.size=16MiB")
        self.assertEqual(self.kedge("get", "vm", "tuned"), before.replace("64MiB", "2GiB").replace("8MiB", "16MiB"))
        text = '[prod] a: "b" # c=d \\ \u00e4\u2028\U0001f600'
        self.kedge("vm", "set", "tuned", "description=" + text, "labels.a=", "labels.x.y=007", "ha.priority=5",
                   "networks=[lan]")
        vm = self.c.vm(1, "tuned")
        self.assertEqual((vm["description"], vm["labels"], vm["priority"], vm["want"], len(vm["networks"])),
                         (text, {"x.y": "007"}, 5, "stopped", 1))

    def test_edit(self):
        self.create("edited")
        for editor in ("true", "truncate -s 0"):
            self.assertIn("cancelled", self.kedge("edit", "vm", "edited", EDITOR=editor))
        self.kedge("vm", "edit", "edited", EDITOR="sed -i 's/memory: 64/memory: 96/'")
        self.assertEqual(list(self.home.iterdir()), [])
        for editor, code, kept in (("sed -i s/96MiB/much/", INVALID, "much"),
                                   ("sed -i s/edited/other/", INVALID, "other"),
                                   ("! sed -i s/96MiB/1GiB/", INVALID, "1GiB"),
                                   (KEDGE + " vm set edited vcpus=2; sed -i s/96MiB/1GiB/", CONFLICT, "1GiB")):
            error = self.kedge("edit", "vm", "edited", EDITOR=editor, code=code)
            self.assertIn(kept, Path(re.search(r"apply -f (.*)", error)[1]).read_text())
        vm = self.c.vm(1, "edited")
        self.assertEqual((vm["memory_bytes"], vm["vcpus"], self.c.vm(1, "other")), (96 << 20, 2, None))

    def write_context(self):
        directory = self.home / "a/b c"
        shutil.copytree(self.c.node(1).dir + "/pki", directory / "pki")
        (directory / "site").write_text("# site\naddress=%s\nca=pki/ca.crt\ncert=pki/admin.crt\nkey=pki/admin.key\n"
                                        % self.c.node(1).listen)
        return "a/b c/site"

    def test_context_paths_are_relative_to_the_file(self):
        self.assertIn("n1", self.kedge("node", "ls", "--context", self.write_context()))

    def test_named_contexts(self):
        self.kedge("cert", "issue", "otto")
        self.kedge("context", "add", "viewer", "otto.kedge")
        self.kedge("context", "add", "admin", self.write_context())
        shutil.rmtree(self.home / "a")
        self.assertEqual((self.home / ".config/kedge/contexts/admin.kedge").stat().st_mode & 0o777, 0o600)
        for name, code in (("admin", EXISTS), ("../x", INVALID), ("local", INVALID)):
            self.kedge("context", "add", name, "otto.kedge", code=code)
        self.kedge("context", "use", "absent", code=NOT_FOUND)
        self.kedge("context", "use", "viewer")
        self.assertRegex(self.kedge("context", "list"), r"viewer +\* +127\.0\.0\.1:")
        self.kedge("token", KEDGE_DIR="", code=DENIED)
        self.kedge("token")
        self.kedge("token", KEDGE_DIR="", KEDGE_CONTEXT="admin")
        self.kedge("token", "--context", "viewer", code=DENIED)
        self.kedge("node", "drain", KEDGE_DIR="", KEDGE_CONTEXT="admin", code=INVALID)
        self.kedge("node", "reset", "--yes", "--context", "admin", code=INVALID)
        self.kedge("context", "rm", "viewer")
        contexts = json.loads(self.kedge("context", "ls", "--json"))["contexts"]
        self.assertEqual({c["name"]: c["default"] for c in contexts}, {"local": True, "admin": False})

    def test_ssh_keys(self):
        def login(key, code):
            return self.create("keyed", "login: {ssh-keys: [%s]}\n" % json.dumps(key), code)

        for algorithm in ("ed25519", "ecdsa", "rsa"):
            subprocess.run(["ssh-keygen", "-q", "-t", algorithm, "-N", "", "-f", self.home / algorithm], check=True)
            kind, data = (self.home / (algorithm + ".pub")).read_text().split()[:2]
            key = kind + " " + data
            for good in (key, key + " a comment", 'no-pty,command="echo \\"a b\\"" ' + key):
                login(good, 0)
            blob = base64.b64decode(data)
            cut = [kind + " " + base64.b64encode(blob[:n]).decode() for n in (4 + len(kind), 18, 35, len(blob) - 1)]
            for bad in (*cut, key[:-1], key[:60] + " " + key[60:], "ssh-dss " + data, data, "# " + key):
                self.assertIn("SSH public key", login(bad, INVALID))
            private = (self.home / algorithm).read_text()
            for bad in (private, private.replace("\n", " ")):
                self.assertNotIn(private.splitlines()[1][:10], login(bad, INVALID))

    def test_c1_characters_are_not_printed(self):
        self.create("c1", 'description: "a\\u009b31m \\u20ac"\n')
        outputs = [self.kedge(*c.split()) for c in ("vm show c1", "vm show c1 --json", "get vm c1")]
        self.assertEqual(json.loads(outputs[1])["vm"]["description"], "a\x9b31m \u20ac")
        outputs.append(self.kedge("vm", "set", "c1", "description=b"))
        outputs.append(self.kedge("apply", "-f", "\x9b \udc9b \u20ac", code=INVALID))
        for text in outputs:
            self.assertNotRegex(text, "[\x80-\x9f]")
            self.assertIn("\u20ac", text)

    def serve(self):
        server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Download)
        server.paths = []
        threading.Thread(target=server.serve_forever, daemon=True).start()
        self.addCleanup(server.server_close)
        self.addCleanup(server.shutdown)
        return "http://127.0.0.1:%d" % server.server_port, server.paths

    def test_urls_are_not_expanded(self):
        url, paths = self.serve()
        self.kedge("image", "add", "brackets", url + "/disk[1-2]?v={a,b}")
        self.assertEqual(paths, ["/disk[1-2]?v={a,b}"])

    def test_timeout_ends_downloads_and_follow(self):
        self.kedge("image", "add", "stalled", self.serve()[0] + "/stalls", "--timeout", "1s", code=TIMED_OUT)
        self.assertNotIn("stalled", self.kedge("image", "ls"))
        began = time.monotonic()
        self.kedge("events", "--follow", "--timeout", "2s")
        self.assertGreaterEqual(time.monotonic() - began, 2)


if __name__ == "__main__":
    harness.main()
