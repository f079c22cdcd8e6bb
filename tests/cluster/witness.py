# SPDX-License-Identifier: Apache-2.0
"""The witness for P1 (a VM never executes on two nodes at once): /proc and the guests' own serial lines.

A live migration has two QEMU processes that /proc cannot tell from two running guests. One that was started with
-incoming counts as paused until its console grows. From then on, the consoles of its predecessors must never grow.
A QEMU that Kedge has marked as prepared for a failover is observed only through its console."""
import os
import threading
import time

import long_names
import processes

INTERVAL_S = 0.02
BEFORE_FIRST_S = 0.1 # until there has been a QEMU: none executes its guest that early
YOUNG_S = 2.0       # a process this young may still exec() into something else
CONFIRM_S = 0.005   # between SIGKILL's receipt and the kernel's note of it a process can be preempted
SAME_TIME_S = 0.15  # a guest writes each 0.2 s: two that run at once write within half of that


class Witness:
    """Samples in a thread of its own. @dirs: node name -> its DIR. `history` tells how the QEMUs changed."""

    def __init__(self, dirs):
        self.dirs = dict(dirs)
        self.samples = 0
        self.violations = []
        self.excused = set() # VMs on a machine that is suspended whole, guard and all: P1's stated exception
        self.awaits_output = False # a QEMU counts as paused until its console grows: faults may abandon its creation
        self.history = []   # (time, vm, node, pid, "running" | "stopped" | "gone")
        self.freezes = []   # (time, vm, node) of each stop, but for those of a migration's QEMU that has no guest
        self._seen = {}     # pid -> (first seen, Process or None)
        self._last = {}     # (vm, node, pid) -> state in the history
        self._sizes = {}    # console file -> size
        self._grew = {}     # (vm, node) -> time of the last growth
        self._arrived = set()    # (node, pid) of incoming QEMUs whose guest has executed
        self._superseded = set() # (node, pid) of the QEMUs that existed elsewhere at that moment
        self._printed = set()    # (node, pid) of the QEMUs whose console has grown
        self._ends = threading.Event()
        self._thread = threading.Thread(target=self._run, daemon=True)

    def start(self):
        self._thread.start()
        return self

    def stop(self):
        self._ends.set()
        if self._thread.is_alive():
            self._thread.join()

    def check(self):
        """Raises when a VM was seen to execute twice, or when nobody looked."""
        if not self._thread.is_alive() and not self._ends.is_set():
            raise AssertionError("the witness is dead")
        if self.samples == 0:
            raise AssertionError("the witness saw nothing at all")
        if self.violations:
            raise AssertionError("P1 is broken:\n  " + "\n  ".join(self.violations[:10]))

    def events(self, vm, since=0.0):
        return [e for e in list(self.history) if e[1] == vm and e[0] >= since]

    def stopped_for(self, vm, node, since):
        """Seconds for which @vm's QEMU on @node stood still, in all, from @since until now."""
        total, began = 0.0, None
        for at, _, where, _, state in self.events(vm):
            if where != node:
                continue
            if state == "stopped":
                began = at
            elif began is not None:
                total, began = total + max(0.0, at - max(began, since)), None
        return total + (time.monotonic() - max(began, since) if began is not None else 0.0)

    def _run(self):
        while not self._ends.is_set():
            began = time.monotonic()
            self.sample(began)
            interval = INTERVAL_S if self.history else BEFORE_FIRST_S
            self._ends.wait(max(0.0, interval - (time.monotonic() - began)))

    def sample(self, now):
        grown = self._read_consoles()  # first, so that the process which wrote is among the guests
        guests = self._guests(now)
        self._printed |= {(at, pid) for vm, node in grown for at, pid, _ in guests.get(vm, ()) if at == node}
        self._compare_consoles(now, self._hand_over(grown, guests), guests)
        self._compare(now, guests)
        self._note(now, guests)
        self.samples += 1

    def _guests(self, now):
        """vm -> [(node, pid, state)] of every QEMU there is."""
        there = set(processes.pids())
        for pid in set(self._seen) - there:
            del self._seen[pid]
        for known in (self._arrived, self._superseded, self._printed):
            known -= {(node, pid) for node, pid in known if pid not in there}
        guests = {}
        for pid in there:
            first, p = self._seen.get(pid, (now, None))
            if now - first < YOUNG_S:
                p = processes.look_at(pid)
                self._seen[pid] = (first, p)
            if p is None or p.guest is None:
                continue
            node = next((n for n, d in self.dirs.items() if p.is_below(d)), None)
            if node is not None and not p.is_prepared(self.dirs[node]):
                guests.setdefault(p.guest, []).append((node, pid, processes.state(pid)))
        return guests

    def _compare(self, now, guests):
        for vm, found in guests.items():
            if vm in self.excused or len(found) < 2:
                continue
            running = [(node, pid) for node, pid, state in found if state not in processes.STOPPED + processes.GONE
                       and not self._is_receiving(node, pid) and (node, pid) not in self._superseded
                       and (not self.awaits_output or (node, pid) in self._printed)]
            # The first was read before the last: it counts only if it still runs now.
            running = [(node, pid) for node, pid in running
                       if processes.state(pid) not in processes.STOPPED + processes.GONE]
            if len({node for node, _ in running}) < 2:
                continue
            time.sleep(CONFIRM_S)
            running = [(node, pid, processes.state(pid)) for node, pid in running]
            if len({node for node, _, state in running if state not in processes.GONE}) > 1:
                self._violation(now, "%s runs as %s; before: %s" % (
                    vm, ", ".join("%s/%d:%s" % r for r in running), self.events(vm)[-6:]))

    def _note(self, now, guests):
        current = {}
        for vm, found in guests.items():
            for node, pid, state in found:
                if state not in processes.GONE:
                    current[(vm, node, pid)] = "stopped" if state in processes.STOPPED else "running"
        for key in set(self._last) | set(current):
            state = current.get(key, "gone")
            if self._last.get(key) != state:
                self.history.append((now, *key, state))
                if state == "stopped" and not self._is_receiving(*key[1:]) and key[1:] not in self._superseded:
                    self.freezes.append((now, *key[:2]))
        self._last = current

    def _is_receiving(self, node, pid):
        return "-incoming" in self._seen[pid][1].argv and (node, pid) not in self._arrived

    def _hand_over(self, grown, guests):
        """Notes the guests that begin to execute in an incoming QEMU. Returns @grown without their sources' last lines."""
        for vm, node in list(grown):
            arrived = {(at, pid) for at, pid, _ in guests.get(vm, ()) if at == node and self._is_receiving(at, pid)}
            if not arrived:
                continue
            self._arrived |= arrived
            self._superseded |= {(at, pid) for at, pid, _ in guests[vm] if at != node and not self._is_receiving(at, pid)}
            for other in self.dirs.keys() - {node}:
                self._has_grown(os.path.join(self.dirs[other], "console", vm + ".log"))
                self._grew.pop((vm, other), None)
                grown = [key for key in grown if key != (vm, other)]
        return grown

    def _read_consoles(self):
        """(vm, node) of each console that has grown since the last sample."""
        grown = []
        for node, path in self.dirs.items():
            try:
                entries = list(os.scandir(os.path.join(path, "console")))
            except OSError:
                continue
            grown += [(long_names.shorten(entry.name[:-len(".log")]), node) for entry in entries
                      if entry.name.endswith(".log") and self._has_grown(entry.path)]
        return grown

    def _has_grown(self, path):
        try:
            size = os.stat(path).st_size
        except OSError:
            return False
        before = self._sizes.get(path)
        self._sizes[path] = size
        return before is not None and size > before

    def _compare_consoles(self, now, grown, guests):
        for vm, node in grown:
            self._grew[(vm, node)] = now
            if vm in self.excused:
                continue
            here = {(at, pid) for at, pid, _ in guests.get(vm, ()) if at == node}
            if here and here <= self._superseded:
                self._violation(now, "%s executes on %s after it has migrated" % (vm, node))
            for (other_vm, other), at in self._grew.items():
                if other_vm == vm and other != node and now - at < SAME_TIME_S:
                    self._violation(now, "the consoles of %s on %s and %s grow together" % (vm, node, other))

    def _violation(self, now, what):
        self.violations.append("%.2f: %s" % (now, what))
