#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Real clusters on one machine: real processes, libvirt, QEMU and guests, and the faults to give them.

    with Cluster(3) as c:
        c.apply(1, c.vm_yaml("till"))
        c.wait_for(lambda: c.runs_on("till"), 60, "till runs")

Nodes are numbered from 1 and called n1, n2, ... They listen on 127.0.0.N, or, with namespaces=True, live in network
namespaces of their own at 10.77.0.N, where partition() and heal() work.

usage: tests/cluster/harness.py --sweep RUN     removes what an interrupted test run left behind
"""
import atexit
import contextlib
import functools
import glob
import json as json_module
import os
import pathlib
import random
import re
import shutil
import signal
import socket
import subprocess
import sys
import time
import unittest

import capabilities
import exits
import long_names
import processes
import storage_key
from witness import Witness

ROOT = os.path.dirname(os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
# Tests of two subjects or features share their fixtures.
sys.path += sorted(glob.glob(ROOT + "/tests/cluster/*/") + glob.glob(ROOT + "/tests/features/*"))
BUILD = os.environ.get("KEDGE_BUILD", os.path.join(ROOT, "build", "dev"))
DEMO_GUEST = os.path.join(ROOT, "build", "guest")  # with Debian's kernel
LONG = bool(os.environ.get("KEDGE_TEST_LONG"))
IS_BENCHMARK = os.path.abspath(sys.argv[0]).startswith(ROOT + "/bench/")
IS_SMOKE = bool(os.environ.get("KEDGE_BENCH_SMOKE"))  # a benchmark only shows that it still runs
USES_DEMO_GUEST = (IS_BENCHMARK and not IS_SMOKE) or bool(os.environ.get("KEDGE_TEST_DEMO_GUEST"))
LINUX_GUEST = DEMO_GUEST if USES_DEMO_GUEST else os.path.join(ROOT, "build", "test-guest")  # with a minimal kernel
BIOS_GUEST = os.path.join(ROOT, "build", "bios-guest")
# main() selects BIOS_GUEST for each class that does not set `needs_linux`, and for the programs that it starts.
GUEST = os.environ.get("KEDGE_TEST_GUEST", LINUX_GUEST)
SEED = int(os.environ.get("KEDGE_TEST_SEED", "1"))
RETRIED = "RETRIED "  # the runner names a step with such a line as flaky
EXIT_LATE = 75  # tests/runner repeats the step
LOGS = os.path.join(ROOT, "build", "test-logs")
CAPABILITIES = os.path.join(ROOT, "build", "qemu-capabilities")
RUN = os.environ.get("KEDGE_TEST_RUN", str(os.getpid()))
PREFIX = "kt-"
PORT = 7443
POLL_S = 0.05
COMMAND_S = 60
EXIT_INVALID = 2  # of kedge; also while too few nodes have reported their disks
# Added to deadlines, because other steps share the machine. Debian's kernel also boots more slowly.
LOAD_MARGIN_S = 45 if USES_DEMO_GUEST else 20
BOOT_S = 240  # only for a guest's own output
FAILOVER_S = 15  # until QEMU exists: 3.7 s by the timing table, and 5 s more if a busy machine loses its quorum
# Emulated guests share few cores: skip the kernel's self-tests, hardening and tracing setup, avoid its bytewise string
# instructions, and pause between disk writes. The timer check makes a guest panic if it gets no CPU at that moment.
CMDLINE = ("console=ttyS0 no_timer_check quiet kedge.pause=0.1 cryptomgr.notests noreplace-smp mitigations=off "
           "rodata=off nokaslr init_on_alloc=0 clearcpuid=erms,fsrm "
           "initcall_blacklist=ftrace_check_for_weak_functions,trace_eval_init,tracer_init_tracefs,init_kprobes,"
           "init_kprobe_trace,cubictcp_register,crypto_kdf108_init,load_system_certificate_list,init_ima,slab_sysfs_init")

CONSOLE_LINE = re.compile(r"^kedge-guest boot=([0-9a-f]{8}) count=(\d+) uptime=([0-9.]+)\r?\n", re.MULTILINE)
live_clusters = []
grave_faults = []  # the crashes and P1 violations of closed clusters


class Late(AssertionError):
    """A deadline has expired that no guarantee sets."""


class KedgeError(AssertionError):
    """A `kedge` command that failed."""

    def __init__(self, argv, done):
        super().__init__("%s: exit code %d: %s" % (" ".join(argv), done.returncode, done.stderr.strip()))
        self.code = done.returncode
        self.stderr = done.stderr


# What a condition raises while the thing that it examines does not exist yet.
NOT_YET = (KedgeError, subprocess.TimeoutExpired, ValueError, LookupError, AttributeError, TypeError, StopIteration,
           FileNotFoundError, ProcessLookupError)


class Line:
    """One line of a guest's console."""

    def __init__(self, boot, count, uptime):
        self.boot, self.count, self.uptime = boot, int(count), float(uptime)

    def __repr__(self):
        return "boot=%s count=%d" % (self.boot, self.count)


class Qemu:
    """A QEMU process that runs a guest, as seen at one instant."""

    def __init__(self, process, node):
        self.pid, self.node, self.cmdline = process.pid, node, process.argv
        self.state = processes.state(process.pid)

    @property
    def stopped(self):
        return self.state in processes.STOPPED

    def __repr__(self):
        return "%s/%d:%s" % (self.node, self.pid, self.state)


class Node:
    def __init__(self, number, path, host, port, namespace):
        self.number, self.name, self.dir = number, "n%d" % number, path
        self.host, self.port, self.namespace = host, port, namespace
        self.log = path + ".log"
        self.kedged = None
        self.is_starting = False
        self.is_ready = False  # wait_ready() has run since its last start
        self.bin = BUILD  # where its kedged is started from, and finds the others beside it

    @property
    def listen(self):
        return "%s:%d" % (self.host, self.port)

    @property
    def is_running(self):
        return self.kedged is not None and self.kedged.poll() is None

    @property
    def has_hypervisor(self):
        return not any(re.match(r"uri\s*=\s*none", line) for line in tail(self.dir + "/kedge.conf", 1000))

    def console_log(self, vm):
        """On an encrypted node it is in memory, unless the guest is older than the encryption."""
        vm = long_names.pad(vm)
        plain = "%s/console/%s.log" % (self.dir, vm)
        if os.path.exists(plain) or not os.path.exists(self.dir + "/unlock"):
            return plain
        return "%s/console/%s.log" % (storage_key.private_dir(self.dir), vm)

    def wait_listening(self):
        """After a start: returns when kedged accepts local connections, or has exited."""
        deadline = time.monotonic() + COMMAND_S
        while self.is_starting and self.is_running and time.monotonic() < deadline:
            with socket.socket(socket.AF_UNIX) as s:
                s.setblocking(False)
                if s.connect_ex(self.dir + "/run/ctl.sock") == 0:
                    break
            time.sleep(POLL_S / 5)
        self.is_starting = False

    def inside(self, argv):
        """The command as it is started in this node's network."""
        return ["nsenter", "--net=/run/netns/" + self.namespace, *argv] if self.namespace else list(argv)


def mount_image(directory, size, kind):
    """Give the volumes of a data directory a new file system."""
    image, path = directory + ".img", directory + "/volumes"
    os.makedirs(path)
    subprocess.run(["truncate", "-s", size, image], check=True)
    subprocess.run(["mkfs." + kind, "-q", image], check=True, stdout=subprocess.DEVNULL)
    subprocess.run(["mount", "-o", "loop", image, path], check=True)


class Cluster:
    def __init__(self, n=3, namespaces=False, form=True, name="cluster", spare=0, own_disks=False):
        """@n nodes that form a cluster, and @spare more that are only named."""
        self.name = name
        self.size = n
        self.tokens = []    # the ones that were used
        self.failed = False
        self.had_outage = False
        self.began = time.monotonic()
        self.root = self._make_root()
        self.tag = os.path.basename(self.root)
        self.hub = self.tag + "-hub" if namespaces else None
        self.port = PORT if namespaces else free_port(n + spare)
        self.nodes = [self._make_node(i, namespaces) for i in range(1, n + spare + 1)]
        self.witness = Witness({node.name: node.dir for node in self.nodes})
        live_clusters.append(self)
        try:
            build_guest(GUEST)
            if namespaces:
                self._make_network()
            self.witness.start()
            for node in self.nodes if own_disks else []:
                self.own_disk(node.number)
            if form:
                self.form()
        except BaseException:
            self.failed = True
            self.close()
            raise

    def __enter__(self):
        return self

    def __exit__(self, kind, value, trace):
        self.failed = self.failed or kind is not None
        self.close()

    # --- life ---------------------------------------------------------------------------------------------------

    @staticmethod
    def _make_root():
        """Short, because a Unix socket's path has at most 107 bytes; with the run's number, for --sweep."""
        for i in range(1000):
            path = "/tmp/%s%s-%d-%d" % (PREFIX, RUN, os.getpid(), i)
            try:
                os.mkdir(path, 0o700)
                return path
            except FileExistsError:
                continue
        raise RuntimeError("no free name below /tmp")

    def _make_node(self, i, namespaces):
        host = "10.77.0.%d" % i if namespaces else "127.0.0.%d" % i
        return Node(i, "%s/n%d" % (self.root, i), host, self.port, "%s-n%d" % (self.tag, i) if namespaces else None)

    def own_disk(self, i, size="300M", kind="ext4"):
        """Before node @i is made: its replicas lie on a file system of their own, which power_cut() mounts anew."""
        mount_image(self.node(i).dir, size, kind)

    def power_cut(self, i):
        """All processes are gone, and the file system is mounted anew: what was only cached counts as lost (V25). From a
        copy: whoever has a mount namespace on this machine may still have the old one mounted, and it would live on."""
        node = self.node(i)
        image, path = os.path.realpath(node.dir + ".img"), node.dir + "/volumes"
        if node.is_running:
            processes.kill_children(node.kedged.pid)  # or a helper could tell other nodes that the disk is gone
        self.kill_node(i)
        subprocess.run(["sync", "-f", path], check=True)
        unmount(path)
        subprocess.run(["cp", "--sparse=always", image, image + ".new"], check=True)
        os.replace(image + ".new", image)
        subprocess.run(["mount", "-o", "loop", image, path], check=True)

    def form(self):
        """init on the first node, token and join on the others, all started."""
        self.init(1)
        self.start(1)
        self.wait_for(lambda: self.status(1)["quorum"], 30, "the first node has a quorum")
        self.wait_for(lambda: not os.path.exists(self.node(1).dir + "/bootstrap"), 30, "it has its feature level")
        for i in range(2, self.size + 1):
            self.tokens.append(self.token(1))
            self.join(i, self.tokens[-1])
            self.start(i)
        self.wait_formed()

    def wait_formed(self, timeout=60):
        """Asks every member: for some seconds after a node has died, the others still report it as up."""
        def all_agree():
            if not self.is_formed():
                return False
            up = [n["name"] for n in self.status(1, stale=True)["nodes"] if n["state"] == "up"]
            return all(self.is_formed(n.number) for n in self.nodes[1:] if n.name in up and n.is_running)

        self.wait_for(all_agree, timeout, "%d voters are up, with a quorum" % self.size)

    def wait_ready(self):
        """After a start or an election: until every running node is up and has reported its disks. A test may be
        preventing that, so this gives up without failing."""
        def is_ready():
            running = {node.name: node.number for node in self.nodes if node.is_running}
            rows = self.status(self.leader_of(running.values()) or min(running.values()))["nodes"] if running else []
            return all(row["state"] in ("up", "draining") and row["engine"] and row["disk_free_bytes"]
                       for row in rows if row["name"] in running and row["role"] != "witness")

        try:
            self.wait_within(is_ready, LOAD_MARGIN_S, "the nodes are ready", error=Late)
        except Late:
            print("    continuing, although not all nodes are ready", flush=True)
        for node in self.nodes:
            node.is_ready = True

    def is_formed(self, i=1):
        status = self.status(i)
        up = [n for n in status["nodes"] if n["state"] == "up" and n["role"] == "voter"]
        return status["quorum"] and len(up) == self.size

    def init(self, i):
        node = self.node(i)
        self.command(i, "init", "--dir", node.dir, "--name", node.name, "--listen", node.listen)
        self.configure(i)

    def token(self, i, *args):
        return self.command(i, "token", *args).stdout.strip()

    def join(self, i, token, check=True, by_stdin=False):
        """The first release knows tokens as arguments only."""
        node = self.node(i)
        done = self.command(i, "join", "--dir", node.dir, "--name", node.name, "--listen", node.listen,
                            "-" if by_stdin else token, check=check, text=" %s \r\n" % token if by_stdin else "")
        if done.returncode == 0:
            self.configure(i)
        return done

    def configure(self, i):
        set_option(os.path.join(self.node(i).dir, "kedge.conf"), "hypervisor", "accel", "tcg")

    def start(self, i):
        """Start kedged on node @i. The next command for that node waits until it listens."""
        node = self.node(i)
        if node.kedged is None and node.has_hypervisor:
            capabilities.seed(node.dir, CAPABILITIES)
        argv = node.inside([os.path.join(node.bin, "kedged"), "--config", os.path.join(node.dir, "kedge.conf")])
        with open(node.log, "ab") as log:
            log.write(b"--- %s: kedged is started at %.2f s\n" % (node.name.encode(), time.monotonic() - self.began))
            log.flush()
            node.kedged = subprocess.Popen(argv, stdin=subprocess.DEVNULL, stdout=log, stderr=log, cwd="/",
                                           start_new_session=True)
        node.is_starting, node.is_ready = True, False
        prioritize(node.kedged.pid)

    def close(self):
        """End every process, remove every namespace and file; keep the logs of a failure."""
        if self not in live_clusters:
            return
        live_clusters.remove(self)
        self.witness.stop()
        grave_faults.extend(self.grave_faults())
        try:
            if self.failed:
                self._keep_logs()
        finally:  # also when nobody reads any more what is printed
            self._remove()

    def grave_faults(self):
        return self.witness.violations + [node.name for node in self.nodes if exits.has_crashed(node)]

    def _remove(self):
        remove_processes(self.root + "/")
        for node in self.nodes:
            if node.kedged:
                node.kedged.wait()
        capabilities.save(self.nodes[0].dir, CAPABILITIES)
        remove_namespaces(self.tag + "-")
        remove_keys(self.root)
        remove_mounts(self.root + "/")
        remove_pages(self.root)
        shutil.rmtree(self.root, ignore_errors=True)

    def _keep_logs(self):
        kept = os.path.join(LOGS, "%s-%d" % (self.name, os.getpid()))
        os.makedirs(kept, exist_ok=True)
        for node in self.nodes:
            for path in [node.log, node.dir + "/kedge.conf", *glob.glob(node.dir + "/console/*.log"),
                         *glob.glob(node.dir + "/log/*"), *glob.glob(node.dir + "/libvirt/log/qemu/*.log")]:
                if os.path.isfile(path):
                    shutil.copy(path, os.path.join(kept, os.path.relpath(path, self.root).replace("/", "-")))
        with open(os.path.join(kept, "history.txt"), "w", encoding="utf-8") as f:
            for at, vm, node, pid, state in self.witness.history:
                f.write("%8.2f %s %s/%d %s\n" % (at - self.began, vm, node, pid, state))
        print("    logs are kept in %s" % os.path.relpath(kept, ROOT), flush=True)

    # --- commands -----------------------------------------------------------------------------------------------

    def node(self, i):
        """By number or by name."""
        return next(n for n in self.nodes if i in (n.number, n.name))

    def command(self, i, *args, check=True, timeout=COMMAND_S, text=""):
        """Run `kedge ARGS` on node @i with @text as its standard input; returns the CompletedProcess. @i may be
        the None that leader() returns during an election."""
        node = self.node(i or self.wait_for(self.leader, 30, "there is a leader"))
        node.wait_listening()
        kedge, text = os.path.join(BUILD, "kedge"), text and long_names.pad_documents(text)
        argv = node.inside([kedge, *long_names.pad_command(kedge, args, self.root)])
        done = subprocess.run(argv, env={**os.environ, "KEDGE_DIR": node.dir}, input=text,
                              capture_output=True, text=True, timeout=timeout, check=False, cwd="/")
        done.stdout, done.stderr = long_names.shorten(done.stdout), long_names.shorten(done.stderr)
        if check and done.returncode != 0:
            raise KedgeError(["kedge", *args], done)
        return done

    def refusal(self, i, *args, **options):
        """Like command(), but it must fail."""
        done = self.command(i, *args, check=False, **options)
        assert done.returncode != 0, "kedge %s was not refused: %s" % (" ".join(args), done.stdout)
        return done

    def kedge(self, i, *args, json=True, check=True, timeout=COMMAND_S):
        """Like command(), but gives the parsed answer; with json=False, what was printed."""
        if not json:
            return self.command(i, *args, check=check, timeout=timeout).stdout
        done = self.command(i, *args, "--json", check=check, timeout=timeout)
        return json_module.loads(done.stdout) if done.returncode == 0 else None

    def status(self, i=1, stale=False):
        return self.kedge(i, "status", *(["--stale"] if stale else []))

    def alerts_with(self, code, i=1):
        """The alerts with @code, as node @i reports them."""
        return [alert for alert in self.status(i)["alerts"] if alert["code"] == code]

    def alert_pairs(self, i=1):
        """The code and the object of each alert, as node @i reports them."""
        return {(alert["code"], alert["object"]) for alert in self.status(i)["alerts"]}

    def vm(self, i, name):
        """The row of `vm ls`, or None."""
        rows = self.kedge(i, "vm", "ls")["vms"]
        return next((row for row in rows if row["name"] == name), None)

    def leader(self):
        """The number of the leader, as the first node says that knows one; None without."""
        return self.leader_of(n.number for n in self.nodes)

    def leader_of(self, numbers):
        for i in numbers:
            if self.agent(i) is None:
                continue
            try:
                name = self.status(i)["leader"]
            except (KedgeError, subprocess.TimeoutExpired, ValueError):
                continue
            if name:
                return self.node(name).number
        return None

    def apply(self, i, text, check=True, *args):
        path = os.path.join(self.root, "apply-%s-%d.yaml" % (i, time.monotonic_ns()))
        with open(path, "w", encoding="utf-8") as f:
            f.write(text)
        try:
            return self.command(i, "apply", "-f", path, *args, check=check)
        except KedgeError as e:
            if e.code != EXIT_INVALID:
                raise
            refusal = e.stderr.strip()
        self.wait_ready()
        done = self.command(i, "apply", "-f", path, *args)
        print(RETRIED + refusal, flush=True)
        return done

    @staticmethod
    def vm_yaml(name, run=True, cmdline=CMDLINE, memory="128MiB", extra="", guest=None):
        guest = guest or GUEST
        assert guest != BIOS_GUEST or not re.search(r"kedge\.(ip|cards)", cmdline), "the class must set needs_linux"
        return ("---\nkind: vm\nname: %s\nvcpus: 1\nmemory: %s\nrun: %s\n"
                "boot: {kernel: %s/vmlinuz, initrd: %s/initrd.img, cmdline: \"%s\"}\n%s"
                % (name, memory, "true" if run else "false", guest, guest, cmdline, extra))

    def with_agent(self, text, guest=None):
        """The same VM with QEMU's guest agent inside."""
        guest = guest or GUEST
        assert guest != BIOS_GUEST, "the class must set needs_linux"
        initrd = self.root + "/agent.img"
        with open(initrd, "wb") as f:
            for part in ("initrd.img", "agent.img"):
                with open(os.path.join(guest, part), "rb") as g:
                    f.write(g.read())
        return text.replace(guest + "/initrd.img", initrd)

    # --- processes ----------------------------------------------------------------------------------------------

    def agent(self, i):
        """The pid of node @i's kedged, or None."""
        return self._pid(i, "kedged")

    def guard(self, i):
        return self._pid(i, "kedge-guard")

    def _pid(self, i, program):
        found = processes.below(self.node(i).dir, program)
        found = [p for p in found if processes.state(p.pid) not in processes.GONE]
        started = self.node(i).kedged
        found.sort(key=lambda p: not started or p.pid != started.pid)  # libvirt forks kedged to create a QEMU
        return found[0].pid if found else None

    def signal(self, i, program, number):
        """Signal kedged or kedge-guard of node @i; returns the pid."""
        pid = self._pid(i, program)
        if pid is None:
            raise AssertionError("%s does not run on n%d" % (program, i))
        processes.send(pid, number)
        return pid

    def kill(self, i, program="kedged"):
        pid = self.signal(i, program, signal.SIGKILL)
        if program == "kedged" and self.node(i).kedged:
            self.node(i).kedged.wait()
        return pid

    def stop(self, i, program="kedged"):
        return self.signal(i, program, signal.SIGSTOP)

    def cont(self, i, program="kedged"):
        self.had_outage = True
        return self.signal(i, program, signal.SIGCONT)

    def restart_with(self, section, key, value):
        """Every agent is killed and starts again with that in its configuration."""
        for node in self.nodes:
            set_option(os.path.join(node.dir, "kedge.conf"), section, key, value)
            self.kill(node.number)
            self.start(node.number)

    def kill_node(self, i):
        """The node loses power: every process of it is gone at once."""
        node = self.node(i)
        processes.kill_below(node.dir)
        if node.kedged:
            node.kedged.kill()  # while it restarts itself, it has no command line to be found by
            node.kedged.wait()
            processes.kill_below(node.dir)

    def qemus(self, vm, prepared=False):
        """Every QEMU of @vm that has not ended, and is or is not merely prepared for a failover."""
        found = []
        for p in processes.below(self.root):
            if p.guest == vm:
                node = next((n for n in self.nodes if p.is_below(n.dir)), None)
                if bool(node and p.is_prepared(node.dir)) == prepared:
                    found.append(Qemu(p, node.name if node else "?"))
        return [q for q in found if q.state not in processes.GONE]

    def qemu(self, vm, i):
        return next((q for q in self.qemus(vm) if q.node == self.node(i).name), None)

    # --- guests -------------------------------------------------------------------------------------------------

    def console(self, vm, i):
        """The counted lines of @vm's console on node @i, complete ones only."""
        try:
            with open(self.node(i).console_log(vm), encoding="utf-8", errors="replace", newline="") as f:
                return [Line(*m.groups()) for m in CONSOLE_LINE.finditer(f.read())]
        except FileNotFoundError:
            return []

    def snapshot(self, vm, i):
        """What must stay the same while a guest notices nothing: (pid, boot id), and its count."""
        line = self.console(vm, i)[-1]
        qemu = self.qemu(vm, i)
        return (qemu.pid if qemu else None, line.boot), line.count

    def runs_on(self, vm, but=()):
        """The number of the node where the guest is counting right now, with exactly one QEMU running; else None."""
        running = [q for q in self.qemus(vm) if not q.stopped]
        if len(running) != 1:
            return None
        i = self.node(running[0].node).number
        if i in but:
            return None
        before = len(self.console(vm, i))
        deadline = time.monotonic() + 1.0
        while time.monotonic() < deadline:
            if len(self.console(vm, i)) > before:
                return i
            time.sleep(POLL_S)
        return None

    def has_room(self):
        """All nodes are up, and have told of their disks."""
        leader = self.leader()
        return leader and all(n["state"] == "up" and n["engine"] and n["disk_free_bytes"]
                              for n in self.status(leader)["nodes"])

    def create(self, vm, **kwargs):
        """Apply a VM and wait for its counter; returns the node's number."""
        self.apply(None, self.vm_yaml(vm, **kwargs))
        return self.wait_for(lambda: self.runs_on(vm), 60, "%s runs" % vm)

    def delete(self, vm):
        i = self.leader() or 1
        self.command(i, "delete", "vm", vm)
        self.wait_for(lambda: not self.qemus(vm), 200, "%s has no QEMU any more" % vm)
        self.wait_for(lambda: self.vm(self.leader() or i, vm) is None, 30, "%s is deleted" % vm)

    # --- network ------------------------------------------------------------------------------------------------

    def _make_network(self):
        ip("netns", "add", self.hub)
        ip("-n", self.hub, "link", "add", "br0", "type", "bridge")
        ip("-n", self.hub, "link", "set", "br0", "up")
        for node in self.nodes:
            port = "p%d" % node.number
            ip("netns", "add", node.namespace)
            ip("-n", self.hub, "link", "add", port, "type", "veth", "peer", "name", "eth0", "netns", node.namespace)
            ip("-n", self.hub, "link", "set", port, "master", "br0", "up")
            ip("-n", node.namespace, "addr", "add", node.host + "/24", "dev", "eth0")
            ip("-n", node.namespace, "link", "set", "eth0", "up")
            ip("-n", node.namespace, "link", "set", "lo", "up")

    def partition(self, i, ways=("input", "output")):
        """Nothing goes in or out of node @i any more, or only one of the two."""
        chains = "".join(" chain %s { type filter hook %s priority 0; policy drop; %s lo accept; }\n"
                         % (way, way, {"input": "iif", "output": "oif"}[way]) for way in ways)
        self._nft(i, "table inet kedge_test {\n%s}\n" % chains)

    def forget_outages(self):
        """Otherwise later failovers wait longer, and VMs leave the nodes that have had two."""
        leader = self.leader() if self.had_outage else None
        nodes = self.status(leader)["nodes"] if leader else []
        for node in nodes:
            if node.get("takeover_wait_ms", 0) >= 10000:
                self.command(leader, "node", "take-back", node["name"], check=False)
        self.had_outage = False

    def heal(self, i):
        self.had_outage = True
        self._nft(i, "delete table inet kedge_test\n")

    def slow_down(self, i, ms, loss_percent=0):
        """Node @i gets another cable: what goes in and out takes @ms longer each way. Returns its process."""
        node, port = self.node(i), "p%d" % i
        ip("-n", self.hub, "link", "del", port)
        cable = subprocess.Popen([sys.executable, os.path.join(ROOT, "tests/cluster/faults/slow_link.py"), str(ms),
                                  self.hub, port, node.namespace, "eth0", str(loss_percent)],
                                 stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
        cable.stdout.readline()
        ip("-n", self.hub, "link", "set", port, "master", "br0", "up")
        ip("-n", node.namespace, "addr", "add", node.host + "/24", "dev", "eth0")
        ip("-n", node.namespace, "link", "set", "eth0", "up")
        return cable

    def _nft(self, i, rules):
        subprocess.run(self.node(i).inside(["nft", "-f", "-"]), input=rules, text=True, check=True)

    # --- waiting ------------------------------------------------------------------------------------------------

    def wait_for(self, condition, timeout, what, poll=POLL_S):
        """Poll @condition until it is true and return its value; at the deadline fail with everything known. This allows
        for a busy machine, so use wait_within() for a deadline or a condition that a guarantee sets."""
        began = time.monotonic()
        value = self.wait_within(condition, timeout + min(4 * timeout, LOAD_MARGIN_S), what, poll, Late)
        if time.monotonic() - began > timeout > 0:
            print("    late: %.1f s instead of %g s: %s" % (time.monotonic() - began, timeout, what), flush=True)
        return value

    def wait_within(self, condition, seconds, what, poll=POLL_S, error=AssertionError):
        deadline = time.monotonic() + seconds
        last, pause = None, poll
        while True:
            is_last_try = time.monotonic() > deadline
            try:
                last = condition()
                if last:
                    return last
            except NOT_YET as e:
                if isinstance(e, (TypeError, AttributeError)) and "NoneType" not in str(e):
                    raise  # a bug in the test
                last = e
            if is_last_try:
                raise error("not within %g s: %s (last: %s)\n%s" % (seconds, what, last, self.describe()))
            time.sleep(pause)
            pause = min(pause * 1.1, poll * 5)  # a long wait leaves the CPU to what it waits for

    def wait_started(self, vm, seconds, but=()):
        """Kedge's part of a failover ends when QEMU exists. The guest's boot depends on the machine alone."""
        self.wait_within(lambda: any(self.node(q.node).number not in but for q in self.qemus(vm)), seconds,
                         "a QEMU is started for %s" % vm)

    def holds_for(self, condition, seconds, what):
        """Fail as soon as @condition is not true within @seconds."""
        deadline = time.monotonic() + seconds
        while time.monotonic() < deadline:
            if not condition():
                raise AssertionError("does not hold: %s\n%s" % (what, self.describe()))
            time.sleep(POLL_S)

    def describe(self):
        """What a human wants to see when a test failed."""
        lines = []
        for node in self.nodes:
            lines.append("--- %s: kedged %s, guard %s" % (node.name, self.agent(node.number), self.guard(node.number)))
            try:
                done = self.command(node.number, "status", "--stale", check=False, timeout=5)
                lines += (done.stdout + done.stderr).splitlines()[:20]
            except (OSError, subprocess.TimeoutExpired) as e:
                lines.append("status: %s" % e)
            lines += ["%s.log: %s" % (node.name, text) for text in tail(node.log, 12)]
        lines += ["QEMU: %s %s" % (p, processes.state(p.pid)) for p in processes.below(self.root) if p.guest]
        return "\n".join("    " + line for line in lines)


class NoGuests(Cluster):
    def configure(self, i):
        set_option(os.path.join(self.node(i).dir, "kedge.conf"), "hypervisor", "uri", "none")


# --- pieces ------------------------------------------------------------------------------------------------------

@functools.cache
def build_guest(guest):
    subprocess.run([os.path.join(ROOT, "deploy/guest/build.sh"), DEMO_GUEST], stdout=subprocess.DEVNULL, check=True)
    if guest == BIOS_GUEST:
        subprocess.run([os.path.join(ROOT, "tests/guest/bios/build.sh"), guest], check=True)
    elif guest != DEMO_GUEST:
        subprocess.run([os.path.join(ROOT, "tests/guest/build.sh"), DEMO_GUEST, guest], check=True)


def prioritize(pid):
    """A larger CPU share for the session of @pid, as CPUWeight gives it in the package's units."""
    try:
        with open("/proc/%d/autogroup" % pid, "w", encoding="ascii") as f:
            f.write("-5")
    except OSError:
        pass  # it has exited, or the kernel has no autogroups


def free_port(n):
    """One port that is free on 127.0.0.1 to 127.0.0.n."""
    for port in range(PORT, PORT + 2000, 7):
        sockets = []
        try:
            for i in range(1, n + 1):
                s = socket.socket()
                sockets.append(s)
                s.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
                s.bind(("127.0.0.%d" % i, port))
                s.listen(1)
            return port
        except OSError:
            continue
        finally:
            for s in sockets:
                s.close()
    raise RuntimeError("no free port")


def set_option(path, section, key, value):
    """Set one option of an INI file, keeping its comments."""
    with open(path, encoding="utf-8") as f:
        lines = f.read().splitlines()
    header = "[%s]" % section
    if header not in lines:
        lines.append(header)
    at = lines.index(header) + 1
    end = next((i for i in range(at, len(lines)) if lines[i].startswith("[")), len(lines))
    old = next((i for i in range(at, end) if re.match(r"[;#]?\s*%s\s*=" % re.escape(key), lines[i])), None)
    if old is None:
        lines.insert(at, "%s = %s" % (key, value))
    else:
        lines[old] = "%s = %s" % (key, value)
    with open(path, "w", encoding="utf-8") as f:
        f.write("\n".join(lines) + "\n")


def error_lines(done):
    """The standard error of a `kedge` command, without its notice that it waits for an election."""
    return [line for line in done.stderr.splitlines() if not line.startswith("kedge: no quorum, retrying")]


def only_error(done):
    """The standard error of a `kedge` command, which must have one error line."""
    assert len(error_lines(done)) == 1, "not one error line: " + done.stderr
    return done.stderr


def tail(path, n):
    try:
        with open(path, encoding="utf-8", errors="replace") as f:
            return f.read().splitlines()[-n:]
    except OSError:
        return []


def unmount(path):
    """A process that was just killed may hold it a moment longer."""
    for _ in range(100):
        if subprocess.run(["umount", path], stderr=subprocess.DEVNULL, check=False).returncode == 0:
            return
        time.sleep(POLL_S)
    raise AssertionError("%s cannot be unmounted" % path)


def ip(*args):
    subprocess.run(["ip", *args], check=True)


def remove_processes(prefix):
    """@prefix: the beginning of a path, such as "/tmp/kt-1-"."""
    mine = processes.own_line()
    quiet = 0
    deadline = time.monotonic() + 10
    while time.monotonic() < deadline:
        found = [p for p in map(processes.look_at, processes.pids())
                 if p and p.pid not in mine and any(prefix in arg for arg in p.argv)]
        quiet = 0 if found else quiet + 1
        if quiet == 2:  # one that was just made has no arguments yet, and a guard's spare makes a new guard
            return
        for p in found:
            processes.send(p.pid, signal.SIGKILL)
        time.sleep(0.02)


def remove_namespaces(prefix):
    try:
        names = os.listdir("/run/netns")
    except FileNotFoundError:
        return
    for name in names:
        if name.startswith(prefix):
            subprocess.run(["ip", "netns", "del", name], check=False)


def remove_mounts(prefix):
    with open("/proc/self/mountinfo", encoding="utf-8") as f:
        points = [line.split()[4] for line in f]
    for point in reversed(points):
        if point.startswith(prefix):
            subprocess.run(["umount", "--lazy", point], check=False)


def remove_loop_devices(prefix):
    """Except those that detach themselves: another test may have that device by the time of the command."""
    for loop in pathlib.Path("/sys/block").glob("loop*/loop"):
        with contextlib.suppress(OSError, ValueError):
            if (loop / "backing_file").read_text().startswith(prefix) and not int((loop / "autoclear").read_text()):
                subprocess.run(["losetup", "--detach", "/dev/" + loop.parent.name], check=False)


def remove_pages(root):
    """The guards' pages of the nodes below @root: they lie in memory, and each run/ has a link to its own."""
    for link in glob.glob(root + "/*/run/guard.page"):
        page = os.path.realpath(link)
        if os.path.dirname(page) == "/dev/shm" and os.path.exists(page):
            os.unlink(page)


def remove_keys(root):
    for directory in glob.glob(root + "/*/"):
        storage_key.forget(directory)


def sweep(run):
    """Remove everything that the tests of @run made, wherever they were interrupted."""
    prefix = "%s%s-" % (PREFIX, run)
    remove_processes("/tmp/" + prefix)  # also below /var/tmp, where whole Debian systems are kept
    remove_namespaces(prefix)
    places = ("/tmp/" + prefix, "/var/tmp/" + prefix)
    remove_mounts(places)
    remove_loop_devices(places)
    for path in [path for place in places for path in glob.glob(place + "*")]:
        remove_pages(path)
        remove_keys(path)
        shutil.rmtree(path, ignore_errors=True)


@atexit.register
def close_all():
    for cluster in list(live_clusters):
        cluster.failed = True
        cluster.close()


# --- running ------------------------------------------------------------------------------------------------------

class ClusterCase(unittest.TestCase):
    """Cases that share one cluster; P1 is checked after each of them."""

    nodes = 3
    spare = 0
    namespaces = False
    own_disks = False
    cluster = None
    deadline_s, poll_s = 60, POLL_S  # of until()

    @classmethod
    def setUpClass(cls):
        cls.cluster = Cluster(cls.nodes, namespaces=cls.namespaces, name=cls.__name__, spare=cls.spare,
                              own_disks=cls.own_disks)

    @classmethod
    def tearDownClass(cls):
        if cls.cluster:
            cls.cluster.close()

    def run(self, result=None):
        """A failed case does not take the following ones with it: they get a new cluster."""
        try:
            if self.cluster and self.cluster.failed:
                self.tearDownClass()
                self.doClassCleanups()
                self.setUpClass()
            if self.cluster and any(node.is_running and not node.is_ready for node in self.cluster.nodes):
                self.cluster.wait_ready()
            if self.cluster:
                self.cluster.forget_outages()
        except Exception:
            return result.addError(self, sys.exc_info())
        return super().run(result)

    def setUp(self):
        self.c = self.cluster

    def tearDown(self):
        self.c.witness.check()

    def until(self, condition, what):
        return self.c.wait_for(condition, self.deadline_s, what, poll=self.poll_s)


class Result(unittest.TestResult):
    """One line per case, with its time; the counts at the end."""

    def __init__(self):
        super().__init__()
        self.passed = self.failed_cases = self.late_cases = 0
        self._began = time.monotonic()

    def startTest(self, test):
        super().startTest(test)
        self._began = time.monotonic()
        random.seed("%d %s" % (SEED, name_of(test)))
        print("%s ..." % name_of(test), flush=True)

    def addSuccess(self, test):
        super().addSuccess(test)
        self.passed += 1
        self._line("ok", test)

    def addFailure(self, test, err):
        super().addFailure(test, err)
        self._fail(test, self.failures[-1][1], err)

    def addError(self, test, err):
        super().addError(test, err)
        self._fail(test, self.errors[-1][1], err)

    def addSubTest(self, test, subtest, err):
        super().addSubTest(test, subtest, err)
        if err:
            self._fail(subtest, self._exc_info_to_string(err, test), err)

    def addSkip(self, test, reason):
        super().addSkip(test, reason)
        print("SKIPPED %s: %s" % (name_of(test), reason), flush=True)

    def may_repeat(self):
        return (os.environ.get("KEDGE_TEST_MAY_REPEAT") and self.failed_cases == self.late_cases > 0
                and not grave_faults and not any(cluster.grave_faults() for cluster in live_clusters))

    def _fail(self, test, text, err):
        self.failed_cases += 1
        self.late_cases += issubclass(err[0], Late)
        self.shouldStop = self.may_repeat()
        self._line("FAILED", test)
        print("\n".join("    " + line for line in text.splitlines()), flush=True)
        for cluster in live_clusters:
            cluster.failed = True
            for node in getattr(cluster, "nodes", ()):  # bare volume engines have none
                print(exits.report(node) + exits.report_elections(node), end="", flush=True)
                for p in processes.below(node.dir):
                    if p.guest:
                        print(exits.report_guest(Qemu(p, node.name), node.console_log(p.guest)), end="", flush=True)

    def _line(self, word, test):
        print("%-6s %s (%.1f s)" % (word, name_of(test), time.monotonic() - self._began), flush=True)


def name_of(test):
    return test.id().replace("__main__.", "")


def interrupted(number, _frame):
    signal.signal(number, signal.SIG_IGN)  # asked twice, it tidies up once
    raise KeyboardInterrupt  # unittest lets nothing else through


def main():
    """Run the cases of the calling file: all, or those whose names contain an argument."""
    global GUEST
    signal.signal(signal.SIGTERM, interrupted)
    suite = unittest.defaultTestLoader.loadTestsFromModule(sys.modules["__main__"])
    if sys.argv[1:] == ["--list"]:
        list_classes(suite)
        return
    if len(sys.argv) > 1:
        suite = unittest.TestSuite(filter_suite(suite, sys.argv[1:]))
    result = Result()
    print("KEDGE_TEST_SEED=%d" % SEED, flush=True)
    try:
        for cases in filter(None, map(list, suite)):
            GUEST = LINUX_GUEST if getattr(cases[0], "needs_linux", False) or USES_DEMO_GUEST else BIOS_GUEST
            os.environ["KEDGE_TEST_GUEST"] = GUEST
            random.seed(SEED)
            unittest.TestSuite(cases).run(result)
            result._previousTestClass = None  # it is torn down already
    except KeyboardInterrupt:
        print("interrupted", flush=True)
        result.failed_cases += 1
    close_all()
    print("%d passed, %d failed" % (result.passed, result.failed_cases), flush=True)
    if result.may_repeat():
        sys.exit(EXIT_LATE)
    sys.exit(0 if result.wasSuccessful() and not result.failed_cases and (result.passed or result.skipped) else 1)


def list_classes(suite):
    for cases in map(list, suite):
        if cases and type(cases[0]).__module__ == "__main__":
            print(type(cases[0]).__name__)


def filter_suite(suite, words):
    for test in suite:
        if isinstance(test, unittest.TestSuite):
            yield unittest.TestSuite(filter_suite(test, words))
        elif any(word in test.id() for word in words):
            yield test


if __name__ == "__main__":
    if len(sys.argv) == 3 and sys.argv[1] == "--sweep":
        sweep(sys.argv[2])
    else:
        sys.exit(__doc__)
