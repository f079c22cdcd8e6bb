# SPDX-License-Identifier: Apache-2.0
"""A guest for live migrations, and evidence about it that is not Kedge's: its consoles, its disk, a TCP connection."""
import collections
import concurrent.futures
import contextlib
import ctypes
import json
import os
import pathlib
import re
import socket
import subprocess
import threading

import disks
import guest_log
import harness
import processes

CLIENT, ADDRESS, MAC = "10.77.0.254", "10.77.0.50", "52:54:00:77:00:50"
ECHO_PORT = 7
CLONE_NEWNET = 0x40000000
# Refusals after a stall of one second, an election or a restart, until the nodes have reported to the leader.
TRANSIENT = re.compile(r"cannot move VM .*(it is (starting|waiting);|is down|cannot run VMs)")

# Runs before the demo guest's init.
ECHO = """#!/bin/busybox sh
/bin/busybox mknod /dev/null c 1 3
/bin/busybox nc -ll -p %d -e /bin/busybox cat &
exec /init
""" % ECHO_PORT


def socket_in(namespace, *kind):
    def create():
        with open("/run/netns/" + namespace, encoding="ascii") as f:
            if ctypes.CDLL(None, use_errno=True).setns(f.fileno(), CLONE_NEWNET) < 0:
                raise OSError(ctypes.get_errno(), "setns " + namespace)
        return socket.socket(*kind)

    with concurrent.futures.ThreadPoolExecutor(1) as thread:  # setns() affects only the calling thread
        return thread.submit(create).result()


class Connection:
    """Exchanges numbered lines with the guest's echo server. It never reconnects."""

    def __init__(self, connected):
        self.socket, self.echoed, self.error = connected, 0, None
        self._closing = threading.Event()
        self._thread = threading.Thread(target=self._run, daemon=True)
        self._thread.start()

    def _run(self):
        try:
            with self.socket.makefile("rb") as replies:
                while not self._closing.wait(0.05):
                    line = b"%d\n" % self.echoed
                    self.socket.sendall(line)
                    reply = replies.readline()
                    if reply != line:
                        raise ConnectionError("sent %r, received %r" % (line, reply))
                    self.echoed += 1
        except OSError as e:
            self.error = e

    def has_passed(self, count):
        if self.error:
            raise AssertionError("the TCP connection broke after %d lines: %s" % (self.echoed, self.error))
        return self.echoed > count

    def close(self):
        self._closing.set()
        with contextlib.suppress(OSError):
            self.socket.shutdown(socket.SHUT_RDWR)
        self._thread.join()
        self.socket.close()


def monitored_cluster(name):
    """Three nodes, and the file in which their libvirt logs the commands and events of every QEMU monitor."""
    cluster = harness.Cluster(3, namespaces=True, name=name, form=False)
    log = pathlib.Path(cluster.root, "monitor.log")
    os.environ.update(LIBVIRT_LOG_FILTERS="2:qemu.qemu_monitor", LIBVIRT_LOG_OUTPUTS="2:file:%s" % log)
    cluster.form()
    return cluster, log


def relays(cluster, i=None):
    """The kedge-migrate processes of node @i, or of all nodes. Only their network namespace identifies the node."""
    own = {os.stat("/run/netns/" + node.namespace).st_ino for node in cluster.nodes if i in (None, node.number)}
    found = []
    for p in map(processes.look_at, processes.pids()):
        with contextlib.suppress(OSError):
            if p and p.program == "kedge-migrate" and os.stat("/proc/%d/ns/net" % p.pid).st_ino in own:
                found.append(p)
    return found


def start(cluster, i, *args):
    """`kedge ARGS` on node @i, in the background, with both outputs in one pipe."""
    node = cluster.node(i)
    return subprocess.Popen(node.inside([harness.BUILD + "/kedge", *args]), env={**os.environ, "KEDGE_DIR": node.dir},
                            stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)


def request(cluster, i, vm, *args, expected=None):
    """`kedge vm move` on node @i. Repeats it after a transient refusal, unless that contains @expected."""
    def attempt():
        done = cluster.command(i, "vm", "move", vm, *args, check=False, timeout=600)
        if TRANSIENT.search(done.stderr) and not (expected and expected in done.stderr):
            raise harness.KedgeError(done.args, done)
        return done

    return cluster.wait_for(attempt, 60, "the leader has current reports of the nodes")


@contextlib.contextmanager
def filtered(cluster, i, *rules):
    """Applies nftables @rules to everything that node @i sends and receives."""
    def nft(text):
        subprocess.run(cluster.node(i).inside(["nft", "-f", "-"]), input=text, text=True, check=True)

    chains = "".join("chain %s { type filter hook %s priority 0; %s; }\n" % (hook, hook, "; ".join(rules))
                     for hook in ("input", "output"))
    nft("table inet kedge_move {\n%s}\n" % chains)
    try:
        yield
    finally:
        nft("delete table inet kedge_move\n")


def throttled(cluster, i):
    """New connections of node @i need a minute for a guest's memory. Leases use the existing ones."""
    return filtered(cluster, i, "tcp flags syn ct mark set 1", "ct mark 1 limit rate over 1500 kbytes/second drop")


class Guest:
    """The demo guest with a replicated disk, and an echo server in `lan`. The cluster needs namespaces."""

    def __init__(self, cluster, name="till", replicas=3):
        self.c, self.name, self.volume = cluster, name, name + ".root"
        self.connection = None
        self.cuts = collections.defaultdict(set)  # node -> offsets in its console where another QEMU may begin
        harness.ip("-n", cluster.hub, "addr", "replace", CLIENT + "/24", "dev", "br0")
        # Without ARP, the switch finds a moved guest only if the guest or its new node announces it.
        harness.ip("-n", cluster.hub, "neigh", "replace", ADDRESS, "lladdr", MAC, "dev", "br0", "nud", "permanent")
        self.definition = cluster.vm_yaml(
            name, cmdline="%s rdinit=/echo kedge.ip=%s/24" % (harness.CMDLINE, ADDRESS),
            extra="disks: [{name: root, size: 16MiB, replicas: %d}]\nnetworks: [{network: lan, mac: '%s'}]\n"
            % (replicas, MAC)).replace(harness.GUEST + "/initrd.img", self._initrd())
        cluster.wait_for(cluster.has_room, 60, "all nodes have reported their disks")
        cluster.apply(1, self.definition)
        self.node = self.settle()
        self.boot = self.current_boot()
        self.connect()

    def _initrd(self):
        script, initrd = pathlib.Path(self.c.root, "echo"), pathlib.Path(self.c.root, "echo.img")
        script.write_text(ECHO, "ascii")
        script.chmod(0o755)
        archive = subprocess.check_output(["cpio", "-o", "-H", "newc", "--quiet"], input=b"echo\n", cwd=self.c.root)
        initrd.write_bytes(pathlib.Path(harness.GUEST, "initrd.img").read_bytes() + archive)
        return str(initrd)

    def connect(self):
        def attempt():
            new = socket_in(self.c.hub)
            new.settimeout(1)
            if new.connect_ex((ADDRESS, ECHO_PORT)) != 0:
                return new.close()
            new.settimeout(None)
            return Connection(new)

        self.close()
        self.connection = self.c.wait_for(attempt, 60, "the guest accepts a connection")

    def close(self):
        if self.connection:
            self.connection.close()
        self.connection = None

    # --- Kedge's view -------------------------------------------------------------------------------------------

    def row(self):
        return self.c.vm(self.c.leader(), self.name)

    def others(self):
        return [node.number for node in self.c.nodes if node.number != self.node]

    def replicas(self):
        return {self.c.node(name).number for name in disks.in_sync(self.c, self.c.leader(), self.volume)}

    def command(self, *args, expected=None):
        """`kedge vm move` on the guest's node; returns the CompletedProcess, also of a failure."""
        self.mark_consoles()
        return request(self.c, self.node, self.name, *args, expected=expected)

    def move(self, to, *args):
        """Moves the guest, checks that it noticed nothing, and returns the `migration` object."""
        done = self.command(*(("--to", "n%d" % to) if to else ()), "--json", *args)
        if done.returncode != 0:
            raise AssertionError("the move failed: %s\n%s" % (done.stderr, self.c.describe()))
        migration = json.loads(done.stdout)
        self.check_undisturbed(self.c.node(to or migration["to"]).number)
        return migration

    # --- evidence -----------------------------------------------------------------------------------------------

    def console_path(self, i):
        return pathlib.Path(self.c.node(i).console_log(self.name))

    def console_size(self, i):
        return self.console_path(i).stat().st_size if self.console_path(i).exists() else 0

    def mark_consoles(self):
        """Call before a move. It can cut a line in two, and halves of different lines must not be read as one."""
        for i in self.others():
            self.cuts[i].add(self.console_size(i))

    def stays(self, i):
        """The console of node @i, in one piece for each time that the guest may have arrived."""
        text = self.console_path(i).read_bytes().decode("latin-1") if self.console_path(i).exists() else ""
        cuts = sorted(self.cuts[i] | {0, len(text)})
        return [text[begin:end] for begin, end in zip(cuts, cuts[1:])]

    def printed(self, pattern, nodes=None):
        return [found for i in nodes or range(1, self.c.size + 1) for text in self.stays(i)
                for found in pattern.findall(text)]

    def current_boot(self):
        return self.printed(harness.CONSOLE_LINE, [self.node])[-1][0]

    def _resting_place(self):
        qemus = self.c.qemus(self.name)
        if len(qemus) != 1 or qemus[0].stopped or relays(self.c):
            raise LookupError("a kedge-migrate remains, or not exactly one QEMU: %s" % qemus)
        row = self.c.vm(qemus[0].node, self.name)
        if (row["state"], row["node"]) != ("running", qemus[0].node) or \
                (row.get("migration") or {"state": "done"})["state"] not in ("done", "failed"):
            raise LookupError(row)
        return qemus[0].node, qemus[0].pid

    def settle(self):
        """Waits until one QEMU remains, whose guest writes to a disk with all its replicas. Returns its node."""
        before = {}

        def writes():
            name, pid = self._resting_place()
            i = self.c.node(name).number
            # Two, because a write that was acknowledged before a move can be reported after it.
            told, lines = self.printed(guest_log.TOLD, [i]), self.printed(harness.CONSOLE_LINE, [i])
            # Until the guest counts on this node, the last counted line may be that of an earlier boot.
            return len(told) >= before.setdefault(pid, len(told)) + 2 and told[-1][1] == "wrote" \
                and lines and lines[-1][0] == told[-1][0] and disks.is_whole(self.c, i, self.volume) and i

        self.node = self.c.wait_for(writes, 120, "the guest runs on exactly one node, and writes")
        return self.node

    def check_connection(self):
        count = self.connection.echoed
        self.c.wait_for(lambda: self.connection.has_passed(count + 1), 60, "the same TCP connection carries data")

    def check_history(self):
        """P1 and P3: no step of the guest was executed twice, and every acknowledged write is on its disk."""
        counts = collections.Counter((boot, count) for boot, count, _ in self.printed(harness.CONSOLE_LINE))
        told = self.printed(guest_log.TOLD)
        repeated = [line for line, n in (counts + collections.Counter(told)).items() if n > 1]
        if repeated:
            raise AssertionError("two copies of the guest have executed; both printed %s" % repeated[:5])
        path = disks.data(self.c, self.node, self.volume)
        if guest_log.check(guest_log.log_on(path), [guest_log.Told(*line) for line in told]) == 0:
            raise AssertionError("no write was checked")
        self.c.witness.check()

    def check_undisturbed(self, node):
        if (self.settle(), self.current_boot()) != (node, self.boot):
            raise AssertionError("expected boot %s on n%d, found boot %s on n%d: %s\n%s" % (
                self.boot, node, self.current_boot(), self.node, self.row()["reason"], self.c.describe()))
        self.check_connection()
        self.check_history()
