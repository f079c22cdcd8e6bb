# SPDX-License-Identifier: Apache-2.0
"""What the administrators of test_life.py do. To add an operation, write a function with @operation."""
import contextlib
import itertools
import json
import math
import random
import struct
import time

import harness
import life_refusals
import stand_ins
from life_site import POOL, SETTLE_S, SYSTEMS, TARGET, Ledger, awaits_erasure, list_directly

OPERATIONS = {}  # with their weights
VMS_MAX = 2  # of one administrator
PATIENCE_S = 30
STRICT_PATIENCE_S = 150  # longer than COLD_WAIT, because a command that runs out of it fails the test
REPORT_S = 2  # until the leader knows of an undrain
EXITS_OF_BUGS = (6, 12, 14)  # denied, unknown method, internal error


class Refused(Exception):
    """A command has met a fault or another administrator. It may still take effect."""


class NotNow(Exception):
    """The operation has nothing to act on."""


def operation(weight):
    def register(function):
        OPERATIONS[function] = weight
        return function
    return register


def require(condition):
    if not condition:
        raise NotNow
    return condition


class Admin:
    """Has VMs of its own, so that it knows what their disks must hold. The nodes and the CA are shared."""

    def __init__(self, site, name, seed):
        self.site, self.name, self.random = site, name, random.Random(f"{seed} {name}")
        self.numbers = itertools.count(1)
        self.changes = 0  # that were attempted

    def kedge(self, *args, text=""):
        site, c = self.site, self.site.c
        i = random.choice([i for i in site.present if c.node(i).is_running] or site.present)
        began, patience = time.monotonic(), STRICT_PATIENCE_S if site.is_strict else PATIENCE_S
        done = c.command(i, *args, "--json", "--yes", "--timeout", f"{patience}s", check=False, text=text,
                         timeout=SETTLE_S)
        if args[1] not in ("ls", "show", "--limit"):
            self.changes += 1
            self.site.log(f"{self.name}@n{i} {time.monotonic() - began:.1f} s: {' '.join(args)}"
                          + (f" -> {done.returncode} {' '.join(done.stderr.split())}" if done.returncode else ""))
        assert done.returncode >= 0 and done.returncode not in EXITS_OF_BUGS, done
        if done.returncode:
            self.judge(" ".join(args), done.returncode, " ".join(done.stderr.split()), began)
            raise Refused
        return json.loads(done.stdout)

    def judge(self, command, code, reason, began):
        site = self.site
        drained = {node for (_, node), end in list(site.drains.items()) if end > began}
        facts = {life_refusals.FAULT: site.is_disturbed,
                 life_refusals.ONE_ABSENT: site.is_disturbed or site.absent,
                 life_refusals.ONE_NODE: site.is_disturbed or len(site.present) == 1,
                 life_refusals.DRAIN: drained - set(command.split())}
        happened = [fact for fact, holds in facts.items() if holds]
        if site.is_strict and not life_refusals.is_justified(command, code, reason, happened):
            site.unjustified.append(f"{command} -> {code} {reason} ({', '.join(happened)})")
            site.log("UNJUSTIFIED " + site.unjustified[-1])

    def apply(self, document):
        self.kedge("apply", "-f", "-", "--wait", text=json.dumps(document))

    def new_name(self):
        return f"{self.name}{next(self.numbers)}"

    def rows(self, kind):
        node = self.site.c.node(random.choice(self.site.present))
        return (list_directly(node, kind) or self.kedge(kind, "ls"))[kind + "s"]

    def vms(self):
        return [vm for vm in self.rows("vm")
                if vm["name"] in self.site.ledgers and vm["name"].startswith(self.name) and not vm["deleting"]]

    def vm(self, want=None):
        return self.random.choice(require([vm["name"] for vm in self.vms() if want in (None, vm["want"])]))

    def new_vm(self, writes=()):
        """Returns the name and the ledger."""
        name = self.new_name()
        return name, Ledger(self.site, name, writes)

    def make_room(self, but=None):
        for vm in [vm["name"] for vm in self.vms() if vm["name"] != but][VMS_MAX - 1 - bool(but):]:
            self.delete(vm)

    def delete(self, vm):
        self.site.ledgers[vm].must_exist = False
        self.kedge("vm", "rm", vm, "--wait")
        for name in self.volumes_named(vm):
            self.kedge("volume", "rm", name)

    def volumes_named(self, vm):
        """The names that begin with that of @vm. A deleted volume is left out, because it may vanish at any time."""
        return [v["name"] for v in self.rows("volume") if v["name"].startswith(vm + ".") and not awaits_erasure(v)]

    def disks(self, vm):
        return {v["name"].split(".")[1]: v for v in self.rows("volume") if v["vm"] == vm}

    def await_jobs(self, name):
        """Returns the states of the jobs about @name once they have ended, whatever happens meanwhile."""
        def ended():
            with contextlib.suppress(Refused):
                states = [job["state"] for job in self.rows("job") if job["object"] == name]
                return not {"pending", "running"} & set(states) and (states,)
            return None

        return self.site.c.wait_within(ended, 2 * SETTLE_S, f"the jobs of {name} end", poll=0.5)[0]

    def nodes(self, count):
        return ",".join(f"n{i}" for i in self.random.sample(self.site.hosts, count))


def definition():
    return {"memory": "32MiB", "disks": [{"name": "root", "size": "4MiB"}], "shutdown-timeout": "10s",
            "boot": {"kernel": harness.BIOS_GUEST + "/vmlinuz", "cmdline": "kedge.pause=0.5 kedge.keys=1"}}


# --- VMs ---

@operation(4)
def create(a):
    require(len(a.vms()) < VMS_MAX)
    name, ledger = a.new_vm()
    a.apply({"kind": "vm", "name": name, **definition()})
    ledger.must_exist = True


def run_a_guest(a):
    if not a.vms():
        create(a)
    elif all(vm["want"] == "stopped" for vm in a.vms()):
        start(a)


@operation(2)
def delete(a):
    a.delete(a.vm())


@operation(3)
def delete_by_mistake(a):
    vm = a.random.choice(require(a.vms()))
    name, ledger = vm["name"], a.site.ledgers[vm["name"]]
    ledger.read()
    was_complete, ledger.must_exist = ledger.must_exist, False
    a.kedge("vm", "rm", name, "--wait")
    if a.random.randrange(2):
        a.kedge("vm", "erase", name)
    a.kedge("vm", "undelete", name)
    ledger.must_exist = was_complete
    assert a.kedge("vm", "show", name)["vm"]["uuid"] == vm["uuid"]


@operation(2)
def create_over_leftovers(a):
    a.make_room()
    name, ledger = a.new_vm()
    text = json.dumps({"kind": "vm", "name": name, **definition()})
    a.apply({**json.loads(text), "run": False})
    old = a.disks(name)["root"]["id"]
    a.kedge("vm", "rm", name, "--wait")
    refused = a.site.c.command(a.site.first, "apply", "-f", "-", "--leftover-disks", "refuse", "--timeout",
                               f"{PATIENCE_S}s", text=text, check=False, timeout=SETTLE_S)
    assert refused.returncode, "it has got the old disk"
    a.kedge("apply", "-f", "-", "--leftover-disks", "set-aside", "--wait", text=text)
    ledger.must_exist = True
    assert a.kedge("volume", "show", name + ".root-old1")["volume"]["id"] == old
    a.kedge("volume", "rm", name + ".root-old1")


@operation(2)
def replace_system_disk(a):
    """Its VM has no ledger, because the first disk's writes are meant to go."""
    def document(image):
        return {"kind": "vm", "name": name, **definition(), "disks": [{"name": "root", "size": "4MiB", "image": image}]}

    name = a.name + "-system"
    require(not a.site.is_strict)  # the images may be on the absent node only
    if not any(vm["name"] == name for vm in a.rows("vm")):
        for volume in a.volumes_named(name):
            a.kedge("volume", "rm", volume)
        a.apply(document(SYSTEMS[0]))
    a.await_jobs(name)
    (image,) = set(SYSTEMS) - {a.kedge("volume", "show", name + ".root")["volume"]["image"]}
    a.changes += 1
    a.site.log(f"{a.name}: {name} gets the system disk {image}")
    try:
        result = stand_ins.call(a.site.c.node(a.site.first), "resource.apply", documents=[document(image)],
                                system_disks="replace", session=random.getrandbits(60), num=1)
    except (OSError, IndexError, struct.error):
        result = None
    if not result:
        raise Refused
    assert set(a.await_jobs(name)) <= {"succeeded"}
    assert a.kedge("volume", "show", name + ".root")["volume"]["image"] == image
    assert a.kedge("vm", "show", name)["vm"]["want"] == "running"
    if a.random.randrange(2):
        a.kedge("vm", "rm", name, "--wait")


@operation(1)
def grant_console(a):
    assert a.kedge("grant", "guest-" + a.new_name(), "--vm", a.vm(), "--expires", "20s")["password"]


@operation(8)
def start(a):
    a.kedge("vm", "start", a.vm("stopped"), "--wait")


@operation(3)
def stop(a):
    a.kedge("vm", a.random.choice(["stop", "kill"]), a.vm("running"), "--wait")


@operation(3)
def restart(a):
    a.kedge("vm", "restart", a.vm("running"))


@operation(2)
def boot_once(a):
    require(not a.site.is_strict)  # the image may be on the absent node only
    a.kedge("vm", "restart", a.vm(), "--cdrom", SYSTEMS[0])


@operation(3)
def resize(a):
    a.kedge("vm", "set", a.vm(), f"memory={a.random.choice([32, 48, 64])}MiB")


@operation(2)
def change_hardware(a):
    a.kedge("vm", "set", a.vm(), a.random.choice(["hardware=3", "hardware=5", "cpu=host", "cpu=baseline",
                                                  "smbios.product=a", "smbios.product=b"]))


@operation(2)
def rename(a):
    vm, name = a.vm(), a.new_name()
    a.kedge("vm", "stop", vm, "--wait")
    ledger = a.site.ledgers[name] = a.site.ledgers[vm]
    ledger.read()
    ledger.names.append(name)
    a.kedge("vm", "rename", vm, name)


@operation(5)
def migrate(a):
    a.kedge("vm", "move", a.random.choice(require([vm["name"] for vm in a.vms() if vm["state"] == "running"])))


@operation(2)
def scale_set(a):
    a.apply({"kind": "vm-set", "name": "web", "count": a.random.randrange(3), "min-ready": "1s",
             "template": definition()})


# --- disks ---

@operation(3)
def grow_disk(a):
    vm = a.vm()
    name, disk = a.random.choice(require(list(a.disks(vm).items())))
    a.kedge("vm", "set", vm, f"disks.{name}.size={((disk['grow_to'] or disk['size']) >> 20) + 1}MiB",
            f"disks.{name}.active-size={a.random.choice([4, 64])}GiB")


@operation(2)
def add_disk(a):
    vm = a.vm()
    require(len(a.disks(vm)) == 1)
    a.kedge("vm", "disk", "add", vm, "data", "--size", "1MiB")


@operation(3)
def move_disk(a):
    vm = a.vm()
    a.kedge("vm", "set", vm, "disks.root.nodes=" + a.nodes(1))


@operation(3)
def change_pool(a):
    vm = a.vm()
    name, disk = a.random.choice(require(list(a.disks(vm).items())))
    a.kedge("vm", "set", vm, f"disks.{name}.pool={'default' if disk['pool'] == POOL else POOL}")


@operation(2)
def reuse_volume_name(a):
    name = a.name + "-scratch"
    if any(volume["name"] == name for volume in a.rows("volume")):
        a.kedge("volume", "rm", name)
    a.kedge("volume", "create", name, "size=1MiB")


# --- copies ---

@operation(4)
def snapshot(a):
    vm, name = a.vm(), a.new_name()
    writes = a.site.ledgers[vm].read()
    a.kedge("snapshot", "create", vm, name)
    a.site.ledgers[vm].points[name] = writes


@operation(5)
def roll_back(a):
    vm = a.vm()
    ledger = a.site.ledgers[vm]
    point = a.random.choice(require([name for name in ledger.points if name != TARGET]))
    a.kedge("vm", "stop", vm, "--wait")
    ledger.roll_back(point)
    a.kedge("snapshot", "rollback", vm, point, *a.random.choice(((), ("--disk", "root"))))
    ledger.undone -= ledger.points[point]


@operation(3)
def roll_back_instantly(a):
    vm = a.vm()
    ledger = a.site.ledgers[vm]
    require(TARGET in ledger.points)
    a.kedge("vm", "stop", vm, "--wait")
    ledger.roll_back(TARGET)
    a.kedge("snapshot", "rollback", vm, "latest", "--target", TARGET, "--instant")
    ledger.undone -= ledger.points[TARGET]
    for name in a.volumes_named(vm):
        if "-before-" in name:
            a.kedge("volume", "rm", name)


@operation(2)
def delete_snapshot(a):
    vm = a.vm()
    points = a.site.ledgers[vm].points
    point = a.random.choice(require([name for name in points if name != TARGET]))
    del points[point]
    a.kedge("snapshot", "rm", vm, point)


@operation(2)
def clone(a):
    vm = a.vm()
    a.make_room(but=vm)
    name, ledger = a.new_vm(a.site.ledgers[vm].read())
    a.kedge("vm", "clone", vm, name)
    ledger.must_exist = True


@operation(3)
def back_up(a):
    vm = a.vm()
    ledger = a.site.ledgers[vm]
    writes = ledger.read()
    ledger.points.pop(TARGET, None)
    a.kedge("backup", "run", vm, "--target", TARGET)
    ledger.points[TARGET] = writes


@operation(4)
def restore(a, *options):
    vm = a.vm()
    writes = require(a.site.ledgers[vm].points.get(TARGET))
    a.make_room(but=vm)
    name, ledger = a.new_vm(writes)
    a.kedge("restore", vm, "--as", name, "--target", TARGET, *options)
    ledger.must_exist = True


@operation(3)
def restore_instantly(a):
    restore(a, "--instant")


# --- stacks ---

def form_stack(a):
    """Returns a new stack of all VMs of @a, and their names."""
    stack, vms = a.new_name(), require([vm["name"] for vm in a.vms()])
    for vm in vms:
        a.kedge("vm", "set", vm, "labels.compose-stack=" + stack)
    return stack, vms


@operation(3)
def roll_back_stack(a):
    require(not a.site.is_strict)  # life_refusals.py has no rules for the failures of its job
    stack, vms = form_stack(a)
    ledgers = [a.site.ledgers[vm] for vm in vms]
    writes = [ledger.read() for ledger in ledgers]
    a.kedge("stack", "snapshot", stack, stack)
    for ledger, saved in zip(ledgers, writes):
        ledger.points[stack] = saved
    try:
        a.kedge("stack", "stop", stack)
        for ledger in ledgers:
            ledger.roll_back(stack)
        a.kedge("stack", "rollback", stack, stack)
    finally:
        a.await_jobs(stack)  # which would stop a VM that the next operation starts, and undo its writes
    assert {vm["want"] for vm in a.vms() if vm["name"] in vms} == {"stopped"}
    a.kedge("stack", "start", stack)


@operation(0.7)
def remove_stack(a):
    stack, vms = form_stack(a)
    for vm in vms:
        a.site.ledgers[vm].must_exist = False
    a.kedge("stack", "rm", stack)
    for name in [name for vm in vms for name in a.volumes_named(vm)]:
        a.kedge("volume", "rm", name)


# --- the site ---

@operation(1.5)
def drain(a):
    require(not (a.site.is_strict and a.site.is_disturbed))  # it would undrain a node that is shutting down
    node = f"n{a.random.choice(a.site.present)}"
    a.site.drains[a.name, node] = math.inf
    try:
        a.kedge("node", "drain", node)
    finally:
        try:
            a.kedge("node", "undrain", node)
        finally:
            a.site.drains[a.name, node] = time.monotonic() + REPORT_S


@operation(0.7)
def set_aside(a):
    def await_replica(is_in_sync):
        """It gives up, because a fault or a move may come between. The round's check requires the final sync."""
        deadline = time.monotonic() + PATIENCE_S / 2
        while time.monotonic() < deadline and is_in_sync != any(
                r["node"] == node and r["state"] == "in-sync" for disk in a.disks(vm["name"]).values()
                for r in disk["replicas"]):
            time.sleep(0.3)

    require(not a.site.is_strict)  # the other administrators' moves would be refused
    vm = a.random.choice(require([vm for vm in a.vms() if vm["state"] == "running"]))
    node = a.random.choice(require([f"n{i}" for i in a.site.present if f"n{i}" != vm["node"]]))
    try:
        a.kedge("node", "set-aside", node)
        await_replica(False)
    finally:
        a.kedge("node", "take-back", node)
    await_replica(True)


@operation(0.7)
def rotate_ca(a):
    a.kedge("cert", "rotate-ca", *["--force"] * (bool(a.site.absent) and a.random.randrange(2)))


@operation(1)
def rehearse(a):
    a.kedge("rehearsal", "run")


@operation(1)
def silence(a):
    alert = a.random.choice(require(a.kedge("alert", "ls")["alerts"]))
    a.kedge("alert", "silence", alert["code"], "--for", "1m", "--reason", "known")
    if a.random.randrange(2):
        a.kedge("alert", "unsilence", alert["code"])


@operation(1)
def maintain(a):
    window = f"{a.name}-window"
    a.kedge("maintenance", "start", "--node", f"n{a.random.choice(a.site.hosts)}", "--for", "20s", "--name", window)
    if a.random.randrange(2):
        a.kedge("maintenance", "end", window)


@operation(1)
def annotate(a):
    incident = a.random.choice(require([x for x in a.kedge("incidents", "--limit", "20")["incidents"] if x["end"]]))
    a.kedge("incident", "note", str(incident["id"]), "known", a.random.choice(["--planned", "--unplanned"]))


@operation(0.5)
def replace_node(a):
    require(not a.site.is_strict)
    a.changes += 1
    with a.site.hardware:
        dead = a.random.choice(a.site.hosts)
        a.site.lose(dead)
        is_replaced = replace(a.site, dead, keeps_pool=a.random.randrange(2))
    if not is_replaced:
        raise Refused


def replace(site, dead, keeps_pool):
    """Returns False if the old machine has returned instead, because it has the last copy of something."""
    c, other = site.c, random.choice(site.present)

    def token():
        if any([r["node"] for r in v["replicas"] if r["state"] == "in-sync"] in ([], [f"n{dead}"])
               for v in c.kedge(other, "volume", "ls")["volumes"] if not awaits_erasure(v)) and c.node(dead).kedged:
            return None  # its disks, which are about to be erased, have a last replica
        done = c.command(other, "token", "--replace", f"n{dead}")
        return None if "loses its snapshots" in done.stderr and c.node(dead).kedged else done.stdout.strip()

    site.log(f"n{dead} is replaced" + " with its second pool" * keeps_pool)
    try:
        c.wait_within(token, PATIENCE_S / 3, "it may be replaced", poll=0.3, error=Refused)
    except Refused:
        site.log(f"n{dead} has the last copy of something, and is repaired instead")
        site.bring_back(dead)
        return False
    site.erase(dead, keeps_pool)
    c.wait_within(lambda: c.join(dead, token()), SETTLE_S, "its replacement joins", poll=0.3)
    site.bring_back(dead)
    c.wait_for(lambda: not c.status(dead)["may_fail"].startswith("No node"), SETTLE_S, "its replacement votes")
    return True
