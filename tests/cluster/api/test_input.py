#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""What administrators type: mistakes are explained and change nothing; a VM's life from start to delete."""
import concurrent.futures
import os
import re

import harness

GOOD = "kind: vm\nname: good\nvcpus: 1\nmemory: 128MiB\nrun: false\nboot: {kernel: ./vmlinuz}\n"

# (what, document, line that the error names)
MISTAKES = [
    ("no YAML at all", "kind: vm\nname: [unclosed\n", (2, 3)),
    ("a tab", "kind: vm\n\tname: x\n", (2,)),
    ("not a mapping", "- kind: vm\n", (1,)),
    ("an empty kind", "kind:\nname: x\n", (1,)),
    ("an unknown kind", "kind: vmm\nname: x\n", (1,)),
    ("an unknown key", GOOD + "memroy: 1GiB\n", (7,)),
    ("an unknown key inside boot", GOOD.replace("{kernel: ./vmlinuz}", "{kernal: ./vmlinuz}"), (6,)),
    ("a key twice", GOOD + "vcpus: 2\n", (7,)),
    ("a size without a unit that exists", GOOD.replace("128MiB", "128XB"), (4,)),
    ("a size that is no number", GOOD.replace("128MiB", "much"), (4,)),
    ("a negative size", GOOD.replace("128MiB", "-128MiB"), (4,)),
    ("memory of nothing", GOOD.replace("128MiB", "0"), (4,)),
    ("memory beyond every machine", GOOD.replace("128MiB", "9999999TiB"), (4,)),
    ("memory beyond 64 bits", GOOD.replace("128MiB", "99999999999999999999999GiB"), (4,)),
    ("no CPU", GOOD.replace("vcpus: 1", "vcpus: 0"), (3,)),
    ("a million CPUs", GOOD.replace("vcpus: 1", "vcpus: 1000000"), (3,)),
    ("CPUs that are a word", GOOD.replace("vcpus: 1", "vcpus: two"), (3,)),
    ("run that is neither", GOOD.replace("run: false", "run: perhaps"), (5,)),
    ("a name with a slash", GOOD.replace("good", "../../etc"), (2,)),
    ("a name with a space", GOOD.replace("good", "a b"), (2,)),
    ("an empty name", GOOD.replace("good", "\"\""), (2,)),
    ("a name that is too long", GOOD.replace("good", "x" * 300), (2,)),
    ("a list for a word", GOOD.replace("name: good", "name: [good]"), (2,)),
    ("the same name twice", GOOD + "---\n" + GOOD, (8, 9)),
    ("a good document and a bad one", GOOD + "---\nkind: vm\nname: other\nvcpus: 0\n", (10,)),
]


class Mistakes(harness.ClusterCase):
    def rows(self):
        return [(r["name"], r["want"], r["generation"]) for r in self.c.kedge(1, "vm", "ls")["vms"]]

    def one_line(self, done):
        self.assertNotEqual(done.returncode, 0)
        lines = done.stderr.strip().splitlines()
        self.assertEqual(len(lines), 1, done.stderr)
        return lines[0]

    def check(self, text, wanted):
        line = self.one_line(self.c.apply(2, text, check=False))
        m = re.search(r"apply-[-\d]+\.yaml:(\d+):(\d+):? (.+)", line)
        self.assertIsNotNone(m, "no FILE:LINE:COLUMN in: " + line)
        self.assertIn(int(m.group(1)), wanted, line)
        self.assertGreaterEqual(int(m.group(2)), 1)
        self.assertGreater(len(m.group(3)), 10, line)

    def test_dry_run_changes_nothing(self):
        self.c.apply(2, GOOD, True, "--dry-run")
        self.assertEqual(self.rows(), [])

    def test_file_that_is_not_there(self):
        line = self.one_line(self.c.command(1, "apply", "-f", "/nonexistent/x.yaml", check=False))
        self.assertIn("/nonexistent/x.yaml", line)
        line = self.one_line(self.c.command(1, "image", "add", "x", "no\n\x1b[31mfile", check=False))
        self.assertIn("read no??[31mfile: No such file", line)

    def test_running_needs_its_kernel(self):
        done = self.c.apply(1, GOOD.replace("run: false", "run: true"), check=False)
        self.assertIn("vmlinuz", self.one_line(done))
        self.assertEqual(self.rows(), [])

    def test_unknown_commands_and_names(self):
        for args in (["frobnicate"], ["vm", "frobnicate"], ["vm", "start", "nobody"], ["vm", "stop", "nobody"],
                     ["vm", "show", "nobody"], ["delete", "vm", "nobody"], ["delete", "frob", "x"],
                     ["status", "--frob"], ["apply"]):
            self.one_line(self.c.command(1, *args, check=False))

    def test_options_stand_anywhere(self):
        rows = self.c.command(1, "vm", "ls", "--json").stdout
        for args in (["--json", "vm", "ls"], ["vm", "--json", "ls"], ["--dir", self.c.node(1).dir, "vm", "ls", "--json"]):
            self.assertEqual(self.c.command(2, *args).stdout, rows)
        self.assertIn("--hard", self.one_line(self.c.command(1, "--hard", "vm", "ls", check=False)))

    def test_help_for_each_group(self):
        for group, command in (("vm", "restart"), ("volume", "wait-sync"), ("node", "remove"), ("image", "add")):
            text = self.c.command(1, group, "--help").stdout
            self.assertIn("kedge %s %s " % (group, command), text)
            self.assertEqual(self.c.command(1, "help", group).stdout, text)
            self.assertIn("kedge %s --help" % group, self.one_line(self.c.command(1, group, check=False)))
            self.assertIn("usage: kedge %s %s" % (group, command), self.c.command(1, "help", group, command).stdout)

    def test_paths_are_relative_to_the_file(self):
        """The command runs in another folder."""
        with open(self.c.root + "/vmlinuz", "wb") as f:
            f.write(b"no kernel")
        self.c.apply(1, GOOD.replace("good", "near"))
        row = self.c.kedge(1, "vm", "show", "near")["vm"]
        self.assertEqual((row["kernel"], len(row["kernel_digest"])), (self.c.root + "/vmlinuz", 64))
        self.c.command(1, "delete", "vm", "near")
        os.unlink(self.c.root + "/vmlinuz")

    def test_same_document_twice_changes_nothing(self):
        self.c.apply(1, GOOD)
        rows = self.rows()
        self.assertEqual(len(rows), 1)
        self.c.apply(3, GOOD)
        self.assertEqual(self.rows(), rows)
        self.c.command(1, "delete", "vm", "good")
        self.assertEqual(self.rows(), [])

    def test_what_a_file_does_not_say_is_kept(self):
        user_data = self.c.root + "/user-data"
        with open(user_data, "w", encoding="utf-8") as f:
            f.write("users: []\n")
        text = GOOD.replace("good", "101") + "disks: [{name: a, size: 10MB}]\ncloud-init: {user-data: ./user-data}\n"
        self.assertIn("would ignore this user-data", self.c.apply(1, text).stderr)
        self.c.apply(1, text.replace("run: false\n", "").replace("./vmlinuz", user_data))
        self.assertEqual(self.c.vm(1, "101")["want"], "stopped")
        got = self.c.command(2, "get", "vm", "101").stdout
        self.assertIn("user-data: (kept)", got)
        self.assertIn("unchanged", self.c.apply(3, got).stdout)
        more = self.c.apply(3, got.replace("memory: 128MiB", "memory: 256MiB"), True, "--dry-run").stdout
        self.assertIn("memory: 128MiB -> 256MiB", more)
        self.c.command(1, "delete", "vm", "101")

    def test_admission_refuses_what_cannot_be_restarted(self):
        self.c.wait_for(self.c.has_room, 30, "all nodes have reported")  # until then, no VM is refused
        line = self.one_line(self.c.apply(1, self.c.vm_yaml("huge", memory="3TiB"), check=False))
        self.assertIn("huge", line)
        self.assertEqual(self.rows(), [])


class AtOnce(harness.ClusterCase):
    """Two people change one thing at the same moment, by two nodes: it is as if one had waited for the other (P4)."""

    @staticmethod
    def file(vm, disk, memory):
        return ("kind: vm\nname: %s\nmemory: %dMiB\nrun: false\ndisks: [{name: %s, size: 4MiB, replicas: 1}]\n"
                % (vm, memory, disk))

    def together(self, *calls):
        with concurrent.futures.ThreadPoolExecutor(len(calls)) as pool:
            return [done.result() for done in [pool.submit(*call) for call in calls]]

    def setUp(self):
        super().setUp()
        self.c.wait_formed()
        self.c.wait_for(self.c.has_room, 30, "the nodes have told how much room they have")

    def disks_of(self, vm):
        return {v["name"] for v in self.c.kedge(1, "volume", "ls")["volumes"] if v["vm"] == vm}

    def test_two_files_for_a_new_vm(self):
        for i in range(12):
            vm = "both%d" % i
            self.together((self.c.apply, 1, self.file(vm, "root", 64)), (self.c.apply, 2, self.file(vm, "system", 128)))
            last = {64: "root", 128: "system"}[self.c.vm(1, vm)["memory_bytes"] >> 20]
            self.assertEqual(self.disks_of(vm), {"%s.%s" % (vm, last)})

    def test_a_long_answer_through_any_node(self):
        """More than nodes send each other at once."""
        names = ["long-%d" % i for i in range(640)]
        for first in range(0, len(names), 50):
            self.c.apply(1, "".join(self.c.vm_yaml(name, run=False, cmdline="x" * 2000) for name in names[first:first + 50]))
        for node in self.c.nodes:
            listed = self.c.kedge(node.number, "vm", "ls")["vms"]
            self.assertGreater(len(str(listed)), 1 << 20)
            self.assertEqual({vm["name"] for vm in listed if vm["name"].startswith("long-")}, set(names))

    def test_a_file_beside_a_delete(self):
        for i in range(8):
            vm = "gone%d" % i
            self.c.apply(1, self.file(vm, "root", 64))
            self.together((self.c.apply, 1, self.file(vm, "root", 128), False), (self.c.command, 3, "delete", "vm", vm))
            if vm in [row["name"] for row in self.c.kedge(1, "vm", "ls")["vms"]]:
                self.assertEqual(self.disks_of(vm), {vm + ".root"}, "it has no disk")


def add_mistake_cases():
    """One case for each row of the table, so that each counts and is named."""
    for what, text, wanted in MISTAKES:
        def case(self, text=text, wanted=wanted):
            self.check(text, wanted)
            self.assertEqual(self.rows(), [])
        setattr(Mistakes, "test_mistake_" + re.sub(r"\W+", "_", what), case)


class Lifecycle(harness.ClusterCase):
    slow = True

    def setUp(self):
        super().setUp()
        self.c.wait_formed()

    def test_apply_waits(self):
        """It returns when the VM runs; in vain it says that the change is committed, and why the VM does not run."""
        self.c.apply(1, self.c.vm_yaml("patient"), True, "--wait")
        self.assertEqual(self.c.vm(1, "patient")["state"], "running")
        self.c.delete("patient")
        broken = "kind: vm\nname: broken\nmemory: 64MiB\nboot: {kernel: /etc/passwd}\n"
        self.c.apply(1, broken)
        self.c.wait_for(lambda: "invalid kernel header" in self.c.vm(1, "broken")["reason"], 30, "a start has failed")
        done = self.c.apply(1, broken, False, "--wait", "--timeout", "4")
        self.assertEqual(done.returncode, 15, done.stderr)
        self.assertIn("the change is committed", done.stderr)
        self.assertIn("invalid kernel header", done.stderr)
        self.assertIn("cannot be started", self.c.vm(2, "broken")["reason"])
        self.c.holds_for(lambda: "invalid kernel header" in "".join(self.c.status(1)["problems"]), 2,
                         "status says why, also while it is tried again")
        self.c.delete("broken")

    def wait_gone(self, vm):
        self.c.wait_for(lambda: not self.c.qemus(vm), 20, "%s has no QEMU" % vm)

    def wait_row(self, vm, want, state):
        self.c.wait_for(lambda: self.is_row(vm, want, state), 20, "%s is wanted %s and is %s" % (vm, want, state))

    def is_row(self, vm, want, state):
        row = self.c.vm(1, vm)
        return row is not None and (row["want"], row["state"]) == (want, state)

    def said_goodbye(self, vm, i):
        with open("%s/console/%s.log" % (self.c.node(i).dir, vm), encoding="utf-8", errors="replace") as f:
            return len(re.findall(r"^kedge-guest boot=[0-9a-f]+ powering off", f.read(), re.MULTILINE))

    def test_a_life(self):
        owner = self.c.create("life")
        self.wait_row("life", "running", "running")
        boot = self.c.console("life", owner)[-1].boot
        self.c.command(3, "vm", "stop", "life")
        self.wait_gone("life")
        self.wait_row("life", "stopped", "stopped")
        self.assertEqual(self.said_goodbye("life", owner), 1, "the guest was not asked to power off")
        self.c.command(2, "vm", "start", "life")
        owner = self.c.wait_for(lambda: self.c.runs_on("life"), 30, "it runs again")
        second = self.c.console("life", owner)[-1].boot
        self.assertNotEqual(second, boot)
        self.c.command(1, "vm", "restart", "life")
        owner = self.c.wait_for(lambda: self.runs_anew("life", second), 40, "it runs anew")
        self.assertEqual(len(self.c.qemus("life")), 1)
        self.c.command(1, "delete", "vm", "life")
        self.wait_gone("life")
        self.c.wait_for(lambda: self.c.vm(1, "life") is None, 10, "it is not listed any more")

    def runs_anew(self, vm, boot):
        i = self.c.runs_on(vm)
        return i if i and self.c.console(vm, i)[-1].boot != boot else None

    def test_kill_does_not_ask(self):
        owner = self.c.create("doomed")
        pid = self.c.qemu("doomed", owner).pid
        self.c.command(1, "vm", "kill", "doomed")
        self.c.wait_for(lambda: harness.processes.state(pid) in "XZ", 10, "its QEMU is gone")
        self.assertEqual(self.said_goodbye("doomed", owner), 0)
        self.c.command(1, "vm", "start", "doomed")
        self.c.wait_for(lambda: self.c.runs_on("doomed"), 30, "it runs again")
        self.c.delete("doomed")

    def test_run_false_is_not_started(self):
        self.c.apply(1, self.c.vm_yaml("idle", run=False))
        self.c.holds_for(lambda: not self.c.qemus("idle"), 3, "nobody starts it")
        self.wait_row("idle", "stopped", "stopped")
        self.c.command(1, "delete", "vm", "idle")

    def test_killed_qemu_is_started_again(self):
        owner = self.c.create("tough")
        boot = self.c.console("tough", owner)[-1].boot
        harness.processes.send(self.c.qemu("tough", owner).pid, harness.signal.SIGKILL)
        self.c.wait_for(lambda: self.runs_anew("tough", boot), 30, "it was started again, unasked")
        self.assertEqual(len(self.c.qemus("tough")), 1)
        self.c.delete("tough")

    def test_crashing_guest_is_started_with_back_off(self):
        self.c.create("loop", cmdline=harness.CMDLINE + " kedge.exit=3")
        self.c.wait_for(lambda: len(self.pauses("loop")) >= 3, 90, "it was started again three times")
        pauses = self.pauses("loop")
        print("    pauses: %s s" % ", ".join("%.1f" % p for p in pauses))
        self.assertGreater(pauses[2], pauses[0], "the pauses do not grow")
        self.assertIn("reason", self.c.vm(1, "loop"))
        self.c.delete("loop")

    def pauses(self, vm):
        """Seconds from each end of its QEMU to the next one's start."""
        pauses, gone, known = [], None, set()
        for at, _, _, pid, state in self.c.witness.events(vm):
            if state == "gone":
                gone = at
            elif pid not in known:
                known.add(pid)
                if gone is not None:
                    pauses.append(at - gone)
        return pauses


add_mistake_cases()

if __name__ == "__main__":
    harness.main()
