# SPDX-License-Identifier: Apache-2.0
"""The rows of test_conditions.py. An operation does what a user would, and checks what a success has promised."""
import dataclasses
import json
import pathlib
from collections.abc import Callable

import stand_ins
from conditions_cell import Refusal
from conditions_site import CONTENT, NETWORK, POOL, PROJECT, TARGET

ROWS = {}
# The methods that are not reads and are in no row, by the reason.
EXEMPT = {
    "It changes nothing": """image.have node.logs recovery.plan site.rebuild_plan backup.files backup.fetch
                             fleet-link.read""",
    "It needs a real guest": """vm.console vm.screen vm.agent vm.patch patch-plan.run patch-plan.cancel backup.drill
                                node.selftest node.start_selftest vm.repair balance.apply vm.reach stack.drill
                                vm.password""",
    "It needs an outside service": """image.download image.install notification.test source.sync fleet-site.call
                                      fleet-site.token fleet-site.resume fleet-rollout.approve fleet-rollout.retry
                                      fleet.revoke fleet.cancel_revocation
                                      compliance.scan node.check_updates""",
    "It concerns a policy, whatever the condition of its VMs": "backup.pause backup.resume",
    "It needs a spare disk": "node.create_pool node.mount_pool",
    "It powers a machine off or on": "node.reboot node.shutdown site.reboot site.cancel_reboot node.sleep node.wake",
    "It changes the members, which the conditions do": """node.remove node.evacuate node.address token.seed
                                                          timing.set site.readdress""",
    "It repairs damage that no condition has": """volume.force volume.unlock node.fence_ack node.discard_kept
                                                  node.clear_disk_errors pool.import recovery.run recovery.skip
                                                  backup.release backup.adopt node.abandon cert.pin site.rebuild
                                                  backup-target.reset""",
    "It works only on targets, and test_target_changes.py combines it with backups": "backup-target.copy",
    "It needs a second site, and test_site_life.py combines it with changes": """site.handover site.failover site.test
                                                                                 site.end_test site.sync""",
    "It only changes a credential": """user.password user.set_totp user.reset_totp user.unlock login.revoke
                                       directory-user.reset directory-user.unlock encryption.recovery_key""",
    "It only hides an alert": "alert.silence alert.unsilence",
    "It only changes the record of a past incident": "incident.annotate",
    "It is a step of an upload in another format": "image.convert",
}


@dataclasses.dataclass
class Row:
    name: str
    operation: Callable
    methods: list  # of the API, which it calls
    runs: bool = False  # whether its VM runs, unless the condition decides that
    backed_up: bool = False  # the policy selects its VM, and has taken a point
    second_disk: bool = False
    is_stack: bool = False  # its VM is the only service of the stack {stack}
    before: tuple = ()  # commands that precede the condition
    alone: bool = False  # it affects the other cells, and therefore follows them


def row(methods, **options):
    def register(function):
        name = function.__name__.replace("_", "-")
        ROWS[name] = Row(name, function, methods.split(), **options)
    return register


SNAPSHOT = "snapshot create {vm} before"
SPARE = "volume create {new} size=1MiB project={project}"
NAMED = {"name": "{vm}"}


# --- VMs ---

@row("apply")
def create(v):
    v.apply({**v.document(v.new), "run": True})
    v.expect_vm("{new}", state="running", project=v.project)
    v.expect_volume("{new}.root", replicas_wanted=2)
    v.expect_content("{new}.root")


@row("apply", runs=True, second_disk=True)
def apply_again(v):
    v.apply(v.document())
    v.expect_vm(state="running" if v.runs else "stopped")
    v.expect_volume("{vm}.data", vm=v.vm)
    v.expect_content("{vm}.root")


@row("vm.start")
def start(v):
    v.do("vm start {vm} --wait", ("vm.start", NAMED))
    v.expect_vm(state="running")


@row("vm.stop", runs=True)
def stop(v):
    v.do("vm stop {vm} --wait")
    v.expect_vm(state="stopped")


@row("vm.kill", runs=True)
def kill(v):
    v.do("vm kill {vm} --wait")
    v.expect_vm(state="stopped")


@row("vm.restart", runs=True)
def restart(v):
    before = {guest.pid for guest in v.c.qemus(v.vm)}
    v.do("vm restart {vm} --wait")
    v.expect("it has a new process", lambda: {guest.pid for guest in v.c.qemus(v.vm)} - before)


@row("vm.boot", runs=True)
def boot_once(v):
    v.do("vm restart {vm} --cdrom {image} --wait")
    v.expect_vm(state="running", boot_image=v.fill("{image}"))
    v.do("vm restart {vm} --wait")
    assert "boot_image" not in v.show()


@row("vm.move vm.cancel_move", runs=True)
def move(v):
    """A stand-in never completes a migration."""
    v.do("vm move {vm} --no-wait")
    v.expect("it migrates", lambda: v.show()["migration"])
    v.do("vm move {vm} --cancel")
    v.expect("the migration has ended", lambda: v.show()["migration"]["state"] == "failed")
    v.expect_vm(state="running")


@row("apply", runs=True)
def resize(v):
    v.do("vm set {vm} memory=48MiB")
    v.expect_vm(memory_bytes=48 << 20)


@row("apply", runs=True)
def add_nic(v):
    v.do("vm nic add {vm} {network}")
    v.expect("it has two NICs", lambda: len(v.show()["macs"]) == 2)


@row("apply", backed_up=True)
def change_project(v):
    other = PROJECT if v.project == "default" else "default"
    v.do("vm set {vm} project=" + other)
    v.expect_vm(project=other)
    v.expect_volume("{vm}.root", project=other)
    v.expect("its backups follow", lambda: {b["project"] for b in v.site.rows("backup") if b["vm"] == v.vm} == {other})


@row("vm.rename", before=(SNAPSHOT,), backed_up=True)
def rename(v):
    v.do("vm rename {vm} {new}")
    v.vm = v.new
    v.expect_volume("{vm}.root", vm=v.vm)
    assert v.points()


@row("vm.isolate vm.reconnect", runs=True)
def isolate(v):
    v.do("vm isolate {vm}")
    assert v.show()["isolated"]
    v.do("vm reconnect {vm}", ("vm.reconnect", NAMED))
    assert not v.show().get("isolated")


@row("delete", runs=True, backed_up=True)
def delete(v):
    v.do("vm rm {vm} --wait")
    assert not v.show()
    v.expect_volume("{vm}.root", vm=None)


@row("vm.erase", runs=True, backed_up=True, second_disk=True)
def erase(v):
    v.do("vm erase {vm} --after 0")
    v.expect("it is gone", lambda: not v.show() and not v.volume("{vm}.root"))


@row("vm.erase", runs=True, before=(SNAPSHOT,))
def erase_and_create(v):
    v.do("vm erase {vm} --after 0 --snapshots")
    v.expect("it is gone", lambda: not v.show() and not v.volume("{vm}.root"))
    v.apply({**v.document(), "disks": v.fields["disks"][:1]})
    v.expect_content("{vm}.root")


def erase_time(v):
    (record,) = [record for record in v.site.ask("vm.deleted")["vms"] if record["name"] == v.vm]
    return record["erase_at"]


@row("vm.erase")
def erase_and_cancel(v):
    v.do("vm erase {vm}")
    v.expect("it is deleted", lambda: not v.show() and erase_time(v))
    v.do("vm erase {vm} --cancel")
    assert not erase_time(v)
    v.expect_content("{vm}.root")


@row("vm.undelete", runs=True, backed_up=True)
def undelete(v):
    if v.show():
        v.do("vm rm {vm} --wait")
    v.do("vm undelete {vm} --wait")
    v.expect_vm(uuid=v.uuid, project=v.project, state="running" if v.runs else "stopped")
    v.expect_content("{vm}.root")


@row("volume.set_aside", runs=True, backed_up=True)
def set_disk_aside(v):
    if v.show():
        v.do("vm rm {vm} --wait")
    vm, v.vm = v.vm, v.new  # the cell would take the new name for an erasure
    v.do(f"volume set-aside {vm}.root")
    assert not v.volume(vm + ".root")
    v.expect_content(vm + ".root-old1")


@row("apply", runs=True, backed_up=True)
def create_over_leftovers(v):
    if v.show():
        v.do("vm rm {vm} --wait")
    old, text = v.volume("{vm}.root")["id"], stand_ins.text_of(v.document())
    try:
        v.do("apply -f - --leftover-disks refuse", text=text)
    except Refusal as refusal:
        if "still has the data of a deleted VM" not in refusal.text:
            raise
    else:
        raise AssertionError("it has got the old disk")
    v.do("apply -f - --leftover-disks set-aside --wait", text=text)
    assert v.volume("{vm}.root-old1")["id"] == old != v.volume("{vm}.root")["id"]
    v.predicted |= {("erase", name) for effect, name in v.predicted if effect == "move"}  # the name has another ID
    v.expect_vm(state="running" if v.runs else "stopped")
    v.expect_content("{vm}.root")
    v.expect_content("{vm}.root-old1")


# --- disks ---

def free_disk(v):
    if v.volume("{vm}.data")["vm"] == v.vm:
        v.do("vm disk rm {vm} data --wait")


@row("apply", runs=True)
def add_disk(v):
    v.do("vm disk add {vm} more --size 1MiB --wait")
    v.expect_volume("{vm}.more", vm=v.vm, replicas_wanted=2, encrypted=v.volume("{vm}.root")["encrypted"])


@row("apply", runs=True, second_disk=True)
def remove_disk(v):
    v.do("vm disk rm {vm} data --wait")
    v.expect_volume("{vm}.data", vm=None)


@row("apply", runs=True, second_disk=True)
def grow_disk(v):
    v.do("volume set {vm}.data size=2MiB active-size=8GiB --wait")
    v.expect_volume("{vm}.data", size=2 << 20)


@row("apply", runs=True)
def change_pool(v):
    other = "default" if v.volume("{vm}.root")["pool"] == POOL else POOL
    v.do("volume set {vm}.root pool=" + other)
    v.expect("it has moved", lambda: {r["pool"] for r in v.volume("{vm}.root")["replicas"]
                                      if v.c.node(r["node"]).is_running} == {other})
    v.expect_content("{vm}.root")


@row("apply", second_disk=True)
def drop_replica(v):
    node = (v.show() or {}).get("node") or "n1"  # a running VM keeps the replica on its node
    v.do("volume set {vm}.data replicas=1 nodes=" + node)
    v.expect(f"only {node} has it", lambda: [r["node"] for r in v.volume("{vm}.data")["replicas"]
                                             if v.c.node(r["node"]).is_running] == [node])


@row("resource.apply", runs=True, before=("image add {new} {root}/image --project {project}",))
def replace_system_disk(v):
    old, (root, *others) = v.volume("{vm}.root"), v.fields["disks"]
    v.post("resource.apply", documents=[{**v.document(), "disks": [{**root, "image": v.new}, *others]}],
           system_disks="keep")
    v.expect_volume("{vm}.root", image=v.new, vm=v.vm, encrypted=old["encrypted"], pool=old["pool"], filling=False)
    v.expect_volume("{vm}.root-" + old["image"], id=old["id"], vm=None)
    v.expect_vm(uuid=v.uuid, state="running" if v.runs else "stopped")
    v.predicted |= {("erase", name) for effect, name in v.predicted if effect == "replace"}  # the name has another ID
    v.expect_content("{vm}.root")


@row("apply", second_disk=True)
def reuse_disk(v):
    free_disk(v)
    v.apply({**v.document(v.new), "disks": [{"name": "old", "volume": v.vm + ".data"}]})
    v.expect_volume("{vm}.data", vm=v.new)


@row("volume.attach volume.detach", runs=True, before=(SPARE,))
def attach(v):
    v.do("volume attach {new} {vm} --wait", ("volume.attach", {"name": "{new}", "vm": "{vm}"}))
    v.expect_volume("{new}", vm=v.vm)
    v.do("volume detach {new} --wait")
    v.expect_volume("{new}", vm=None)


@row("volume.export volume.unexport", second_disk=True)
def export_disk(v):
    free_disk(v)
    v.do("volume export {vm}.data --node n1 --wait", ("volume.export", {"name": "{vm}.data", "node": "n1"}))
    v.expect_volume("{vm}.data", exported=True)
    v.do("volume unexport {vm}.data")
    v.expect_volume("{vm}.data", exported=False)


@row("volume.verify", runs=True)
def verify_disk(v):
    v.do("volume verify {vm}.root")
    assert v.volume("{vm}.root")["scrub"]["passes"]


@row("delete", second_disk=True)
def delete_disk(v):
    free_disk(v)
    v.do("volume rm {vm}.data --wait")
    assert not v.volume("{vm}.data")


# --- copies ---

def snapshots(v):
    return [point["snapshot"] for point in v.points("builtin")]


def repositories(v):
    return [b for b in v.site.rows("backup") if b["vm"] == v.vm and b["target"] in (TARGET, "builtin")]


@row("backup.run", runs=True, before=(SNAPSHOT,))
def snapshot(v):
    v.do("snapshot create {vm} now", ("backup.run", {**NAMED, "target": "builtin", "snapshot": "now"}))
    assert sorted(snapshots(v)) == ["before", "now"]


@row("backup.run", runs=True)
def first_snapshot(v):
    v.do("snapshot create {vm} now", ("backup.run", {**NAMED, "target": "builtin", "snapshot": "now"}))
    assert snapshots(v) == ["now"]


@row("backup.forget", before=(SNAPSHOT, "snapshot create {vm} other"))
def delete_snapshot(v):
    v.do("snapshot rm {vm} before")
    assert snapshots(v) == ["other"]


@row("backup.rollback", before=(SNAPSHOT,), second_disk=True)
def roll_back(v):
    v.do("snapshot rollback {vm} before")
    assert any(name.startswith("before-rollback-") for name in snapshots(v))
    v.expect_content("{vm}.root")


@row("backup.rollback", before=(SNAPSHOT,), second_disk=True)
def roll_back_disk(v):
    v.do("snapshot rollback {vm} before --disk root")
    v.expect_content("{vm}.root")


@row("backup.rollback", backed_up=True)
def roll_back_to_backup(v):
    v.do("snapshot rollback {vm} %s --target {target}" % v.points()[-1]["id"])
    v.expect_content("{vm}.root")


@row("backup.rollback", backed_up=True)
def roll_back_instantly(v):
    former = v.volume("{vm}.root")
    v.do("snapshot rollback {vm} %s --target {target} --instant" % v.points()[-1]["id"])
    v.expect_vm(uuid=v.uuid, state="running")
    v.expect_volume("{vm}.root", restoring=None, vm=v.vm, encrypted=former["encrypted"])
    (kept,) = (row for row in v.site.rows("volume") if row["name"].startswith(v.vm + ".root-before-"))
    assert kept["id"] == former["id"] and not kept["vm"]
    v.predicted |= {("erase", name) for effect, name in v.predicted if effect == "replace"}  # the name has another ID
    v.do("vm stop {vm} --wait")
    v.expect_content("{vm}.root")


@row("backup.clone", runs=True, second_disk=True)
def clone(v):
    v.do("vm clone {vm} {new}", ("backup.clone", {**NAMED, "as": "{new}"}))
    v.expect_copy()


@row("backup.restore", before=(SNAPSHOT,))
def clone_snapshot(v):
    v.do("vm clone {vm}@before {new}")
    v.expect_copy()


@row("backup.run", runs=True, backed_up=True)
def back_up(v):
    before = {point["id"] for point in v.points()}
    v.do("backup run {vm} --target {target}", ("backup.run", {**NAMED, "target": TARGET}))
    assert {point["id"] for point in v.points()} - before


@row("backup.verify", before=(SNAPSHOT,), backed_up=True)
def verify_backups(v):
    for target in TARGET, "builtin":
        v.do("backup verify {vm} --target " + target, ("backup.verify", {**NAMED, "target": target}))
    v.expect("that is recorded", lambda: all(b["verified"] for b in repositories(v)))


@row("backup.prune", before=("backup run {vm} --target {target}",), backed_up=True)
def prune(v):
    before = {point["id"] for point in v.points()}
    v.do("backup prune {vm} --target {target}")
    after = {point["id"] for point in v.points()}
    assert after and before - after == {name for effect, name in v.predicted if effect == "erase"}


@row("backup.destroy", before=(SNAPSHOT,), backed_up=True)
def delete_backups(v):
    if v.show():
        v.do("vm rm {vm} --wait")
    for target in "builtin", TARGET:
        v.do("backup rm {vm} --target " + target)
    assert not repositories(v)


@row("backup.restore", backed_up=True)
def restore_copy(v):
    v.do("restore {vm} --as {new} --target {target}")
    v.expect_copy()


@row("backup.restore", runs=True, backed_up=True)
def erase_and_restore(v):
    v.do("vm erase {vm} --after 0")
    v.expect("it is gone", lambda: not v.show() and not v.volume("{vm}.root"))
    v.do("restore {vm} --target {target}")
    v.expect_vm(uuid=v.uuid, project=v.project)
    v.expect_content("{vm}.root")


@row("backup.restore", backed_up=True)
def restore_instantly(v):
    v.do("restore {vm} --as {new} --target {target} --instant")
    v.expect_vm("{new}", state="running")
    v.expect_volume("{new}.root", restoring=None)
    v.do("vm stop {new} --wait")
    v.expect_copy()


@row("backup.export job.cancel", backed_up=True)
def serve_backup(v):
    job = json.loads(v.do("backup export {vm} --node n1 --target {target}"))["id"]
    v.do("job cancel " + job)
    v.expect("it has ended", lambda: v.site.ask("job.show", name=job)["job"]["state"] not in ("pending", "running"))


@row("image.capture image.rm")
def capture(v):
    v.do("image capture {new} --vm {vm} --disk root")
    assert v.new in [image["name"] for image in v.site.rows("image")]
    v.do("image rm {new}")


@row("vm.encrypt volume.encrypt", second_disk=True)
def encrypt(v):
    v.do("volume encrypt {vm}.data")
    v.do("vm encrypt {vm}")
    v.expect_vm(uuid=v.uuid)
    v.expect_volume("{vm}.root", encrypted=True, vm=v.vm)
    v.expect_content("{vm}.root")
    v.predicted |= {("erase", name) for effect, name in v.predicted if effect == "replace"}  # only the plain copy


@row("disk.open disk.status disk.io disk.close")
def export_to_file(v):
    path = v.fill("{root}/{vm}.vhd")
    v.do(f"export {v.vm} --disk root --output {path}" + " --decrypt" * v.volume("{vm}.root")["encrypted"])
    assert CONTENT in pathlib.Path(path).read_bytes()


# --- stacks ---

@row("stack.stop stack.start", runs=True, is_stack=True)
def stop_stack(v):
    v.do("stack stop {stack}")
    v.expect_vm(state="stopped")
    v.do("stack start {stack}")
    v.expect_vm(state="running")


@row("stack.backup stack.rollback", runs=True, is_stack=True)
def roll_back_stack(v):
    v.do("stack snapshot {stack} good")
    v.do("stack rollback {stack} good")
    assert any(name.startswith("before-rollback-") for name in snapshots(v))
    v.expect_vm(state="running" if v.runs else "stopped")
    v.expect_content("{vm}.root")


@row("stack.remove", runs=True, is_stack=True)
def remove_stack(v):
    v.do("stack rm {stack}")
    assert (v.show() or {}).get("uuid") != v.uuid
    v.predicted |= {("detach", v.vm + disk) for disk in (".root", ".data")}  # which a removal implies
    v.expect_content("{vm}.root")


# --- the site ---

@row("apply vm-set.drained")
def scale_set(v):
    root = {key: value for key, value in v.fields["disks"][0].items() if key != "protect"}
    v.apply({"kind": "vm-set", "name": v.new, "project": v.project, "count": 1, "min-ready": "0s",
             "drain-timeout": "1h", "template": stand_ins.template(disks=[root], networks=[NETWORK])})
    v.expect_vm("{new}-1", state="running")
    v.do("vm-set scale {new} 0")
    v.expect("its member is leaving", lambda: "awaits_drain" in v.kedge("vm-set show {new} --json"))
    v.do("vm-set drained {new} {new}-1")
    v.expect("its disks are erased", lambda: not v.volume("{new}-1.root"))


@row("upload.begin upload.data upload.end image.rm")
def add_image(v):
    with open(v.fill("{root}/{new}"), "w", encoding="ascii") as f:
        f.write(v.new.ljust(4096))
    v.do("image add {new} {root}/{new}")
    v.apply({"kind": "volume", "name": v.new, "size": "1MiB", "image": v.new})
    v.expect_volume("{new}", filling=False, image=v.new)
    v.do("volume rm {new} --wait")
    v.do("image rm {new}")


@row("apply delete")
def add_network(v):
    v.apply({"kind": "network", "name": v.new, "project": v.project, "managed": True},
            {"kind": "secret", "name": v.new, "project": v.project, "value": "secret"})
    v.do("network rm {new}")
    v.do("secret rm {new}")


@row("backup.run backup-target.test backup.export_key")
def back_up_site(v):
    v.do("backup-target test {target}")
    assert v.site.target["key"] in v.do("backup key export {target}")
    v.do("backup run site:configuration --target {target}")


@row("cert.record cert.revoke user.token token.create")
def grant_access(v):
    v.do("user token {new} --role viewer")
    v.do("token")
    v.do("cert issue {new} --role viewer --output {root}/{new}.kedge")
    v.kedge("vm ls --context {root}/{new}.kedge")
    v.do("cert revoke --name {new}")
    v.expect("it is refused", lambda: v.c.command(1, "vm", "ls", "--context", v.fill("{root}/{new}.kedge"),
                                                  "--timeout", "1s", check=False).returncode)


@row("user.grant")
def grant_console(v):
    password = json.loads(v.do("grant {new} --vm {vm} --expires 1h"))["password"]
    assert v.site.rest([]).vms_shown_to(v.new, password) == [v.vm]


@row("node.drain node.undrain", runs=True, alone=True)
def drain(v):
    node = (v.show() or {}).get("node") or "n1"
    v.do(f"node drain {node} --deadline 1s")
    assert not [name for effect, name in v.predicted if effect == "restart"], "they should migrate"
    v.predicted.add(("restart", v.vm))  # which a stand-in cannot
    assert not [vm for vm in v.site.rows("vm") if vm["node"] == node]
    v.do("node undrain " + node)


@row("rehearsal.start", runs=True, alone=True)
def rehearse(v):
    try:
        v.do("rehearsal run")
    except Refusal as refusal:  # the answer is about the whole site
        if "no rehearsal has failed" not in refusal.text:
            raise
    assert v.site.c.kedge(None, "rehearsal", "ls")["complete"]


@row("site.shutdown site.resume", runs=True, alone=True)
def shut_down(v):
    running = {vm["name"] for vm in v.site.rows("vm") if vm["want"] == "running"}
    v.do("site shutdown --keep-on")
    assert not v.c.qemus(v.vm)
    v.do("site resume", ("site.resume", {}))
    v.expect("all run again", lambda: running <= {vm["name"] for vm in v.site.rows("vm") if vm["state"] == "running"})


@row("node.set_aside node.take_back", runs=True, alone=True)
def set_aside(v):
    def is_in_sync():
        return any(r["node"] == node and r["state"] == "in-sync" for r in v.volume("{vm}.root")["replicas"])

    for other in {vm["name"] for vm in v.site.rows("vm") if vm["want"] == "running"} - {v.vm}:
        v.kedge(f"vm kill {other} --wait")  # a stand-in could not migrate away
    owner = (v.show() or {}).get("node")
    node = "n1" if owner == "n2" else "n2"
    v.do("node set-aside " + node)
    v.expect("writes continue without it", lambda: not owner or not is_in_sync())
    v.do("node take-back " + node)
    v.expect("it is in sync again", lambda: is_in_sync() or not v.c.node(node).is_running)


@row("encryption.rewrap key-provider.test", alone=True)
def rewrap(v):
    v.do("key-provider test tang")
    v.do("encryption rewrap", ("encryption.rewrap", {}))


@row("cert.rotate_ca", alone=True)
def rotate_ca(v):
    before = v.c.kedge(1, "cert", "ls")["ca"]
    v.do("cert rotate-ca --no-wait")
    assert v.c.kedge(1, "cert", "ls")["ca"] != before
