# SPDX-License-Identifier: Apache-2.0
"""What a user of the REST API would send instead of each command of conditions_operations.py, as a dry run.

The requests are written from the manual, and not recorded from the CLI. So a rule that only one of them meets shows
as two different verdicts.
"""
import re
from collections.abc import Callable
from typing import Any

import traffic
import web

Json = dict[str, Any]

# A command's pattern, its method, and the parameters besides the pattern's named groups.
CALLS: list[tuple[str, str, Json]] = [
    (r"vm (start|stop|kill|restart|isolate|reconnect|undelete|encrypt) (?P<name>\S+)", r"vm.\1", {}),
    (r"vm restart (?P<name>\S+) --cdrom (?P<cdrom>\S+)", "vm.boot", {"restart": True}),
    (r"vm move (?P<name>\S+)", "vm.move", {}),
    (r"vm move (?P<name>\S+) --cancel", "vm.cancel_move", {}),
    (r"vm rename (?P<name>\S+) (?P<to>\S+)", "vm.rename", {}),
    (r"vm erase (?P<name>\S+)", "vm.erase", {}),
    (r"vm erase (?P<name>\S+) --after 0", "vm.erase", {"after_sec": 0}),
    (r"vm erase (?P<name>\S+) --cancel", "vm.erase", {"cancel": True}),
    (r"vm clone (?P<name>[^@ ]+) (?P<as>\S+)", "backup.clone", {}),
    (r"(?P<kind>vm|volume|network|secret) rm (?P<name>\S+)", "delete", {}),
    (r"volume (detach|unexport|verify|encrypt) (?P<name>\S+)", r"volume.\1", {}),
    (r"volume set-aside (?P<name>\S+)", "volume.set_aside", {}),
    (r"volume attach (?P<name>\S+) (?P<vm>\S+)", "volume.attach", {}),
    (r"volume export (?P<name>\S+) --node (?P<node>\S+)", "volume.export", {}),
    (r"snapshot create (?P<name>\S+) (?P<snapshot>\S+)", "backup.run", {"target": "builtin"}),
    (r"backup (run|verify) (?P<name>\S+) --target (?P<target>\S+)", r"backup.\1", {}),
    (r"image rm (?P<name>\S+)", "image.rm", {}),
    (r"node drain (?P<node>\S+) --deadline 1s", "node.drain", {"deadline_sec": 1}),
    (r"node set-aside (?P<name>\S+)", "node.set_aside", {}),
    (r"node take-back (?P<name>\S+)", "node.take_back", {}),
    (r"site shutdown --keep-on", "site.shutdown", {"confirm": True, "keep_on": True}),
    (r"site resume", "site.resume", {}),
    (r"encryption rewrap", "encryption.rewrap", {}),
    (r"vm erase (?P<name>\S+) --after 0 --snapshots", "vm.erase", {"after_sec": 0, "snapshots": True}),
    (r"backup prune (?P<name>\S+) --target (?P<target>\S+)", "backup.prune", {}),
    (r"backup rm (?P<name>\S+) --target (?P<target>\S+)", "backup.destroy", {}),
    (r"backup key export (?P<name>\S+)", "backup.export_key", {}),
    (r"job cancel (?P<name>\S+)", "job.cancel", {}),
    (r"image capture (?P<name>\S+) --vm (?P<vm>\S+) --disk (?P<disk>\S+)", "image.capture", {}),
    (r"image capture (?P<name>\S+) --vm (?P<vm>\S+) --disk (?P<disk>\S+) --decrypt", "image.capture",
     {"decrypt": True}),
    (r"vm-set drained (?P<name>\S+) (?P<member>\S+)", "vm-set.drained", {}),
    (r"stack (start|stop) (?P<name>\S+)", r"stack.\1", {}),
    (r"stack snapshot (?P<name>\S+) (?P<snapshot>\S+)", "stack.backup", {"target": "builtin"}),
    (r"stack rollback (?P<name>\S+) (?P<at>\S+)", "stack.rollback", {}),
    (r"stack rm (?P<name>\S+)", "stack.remove", {}),
    (r"token", "token.create", {}),
    (r"cert revoke --name (?P<name>\S+)", "cert.revoke", {}),
    (r"cert rotate-ca", "cert.rotate_ca", {"confirm": True}),
]

# The same for commands that act on a restore point. The groups name, at and target select it in backup.points.
POINT_CALLS: list[tuple[str, str, Json]] = [
    (r"snapshot rm (?P<name>\S+) (?P<at>\S+)", "backup.forget", {}),
    (r"snapshot rollback (?P<name>\S+) (?P<at>\S+)( --target (?P<target>\S+))?", "backup.rollback", {}),
    (r"snapshot rollback (?P<name>\S+) (?P<at>\S+) --target (?P<target>\S+) --instant", "backup.rollback",
     {"instant": True}),
    (r"snapshot rollback (?P<name>\S+) (?P<at>\S+) --disk (?P<disk>\S+)", "backup.rollback", {}),
    (r"vm clone (?P<name>\S+)@(?P<at>\S+) (?P<as>\S+)", "backup.restore", {}),
    (r"restore (?P<name>\S+)( --as (?P<as>\S+))? --target (?P<target>\S+)", "backup.restore", {}),
    (r"restore (?P<name>\S+) --as (?P<as>\S+) --target (?P<target>\S+) --instant", "backup.restore",
     {"instant": True}),
    (r"backup export (?P<name>\S+) --node (?P<node>\S+) --target (?P<target>\S+)", "backup.export", {}),
]

# A command's pattern, whose first group names the object, its collection, and the fields that it gives a spec.
EDITS: list[tuple[str, str, Callable[..., Json]]] = [
    (r"vm set (\S+) memory=(\S+)", "vms", lambda spec, memory: {"memory": memory}),
    (r"vm set (\S+) project=(\S+)", "vms", lambda spec, project: {"project": project}),
    (r"vm nic add (\S+) (\S+)", "vms", lambda spec, name: {"networks": [*spec["networks"], {"network": name}]}),
    (r"vm disk add (\S+) (\S+) --size (\S+)", "vms",
     lambda spec, name, size: {"disks": [*spec["disks"], {"name": name, "size": size}]}),
    (r"volume set (\S+) size=(\S+) active-size=(\S+)", "volumes",
     lambda spec, size, active: {"size": size, "active-size": active}),
    (r"volume set (\S+) pool=(\S+)", "volumes", lambda spec, pool: {"pool": pool}),
    (r"volume set (\S+) replicas=1 nodes=(\S+)", "volumes", lambda spec, node: {"replicas": 1, "nodes": [node]}),
]


def verdict_of(response: web.Response) -> tuple[Json | None, Json | None]:
    return (None, response.json) if response.status == 200 else (response.error, None)


class Rest:
    def __init__(self, node: Any, certificate: str) -> None:
        self.node, self.namespace, self.client = node, node.namespace, web.Client(node, certificate=certificate)

    def is_up(self) -> bool:
        with traffic.inside(self.namespace):
            return self.client.is_up()

    def dry_run(self, line: str, text: str) -> tuple[Json | None, Json | None] | None:
        """Returns (error, result), or None if the tables lack the command."""
        with traffic.inside(self.namespace):
            response = self.send(re.sub(" --(no-)?wait", "", line), text)
        return verdict_of(response) if response else None

    def call(self, method: str, params: Json) -> tuple[Json | None, Json | None]:
        with traffic.inside(self.namespace):
            return verdict_of(self.client.request("POST", "/v1/rpc/" + method, params))

    def vms_shown_to(self, user: str, password: str) -> list[str]:
        client = web.Client(self.node)
        with traffic.inside(self.namespace):
            assert client.log_in(user=user, password=password).status == 200
            return [vm["name"] for vm in client.ok("GET", "/v1/status")["vms"]]

    def send(self, line: str, text: str) -> web.Response | None:
        if match := re.fullmatch(r"apply -f -(?: --leftover-disks (\S+))?", line):
            query = f"&leftover_disks={match[1]}" if match[1] else ""
            return self.client.request("POST", "/v1/apply?dry_run=true" + query, text)
        for pattern, method, more in CALLS:
            if match := re.fullmatch(pattern, line):
                params = {key: value for key, value in match.groupdict().items() if value}
                return self.client.request("POST", "/v1/rpc/dry_run." + match.expand(method), {**params, **more})
        for pattern, method, more in POINT_CALLS:
            if match := re.fullmatch(pattern, line):
                return self.on_point(method, {key: value for key, value in match.groupdict().items() if value} | more)
        for pattern, collection, change in EDITS:
            if match := re.fullmatch(pattern, line):
                return self.edit(f"/v1/{collection}/{match[1]}", lambda spec: change(spec, *match.groups()[1:]))
        return None

    def on_point(self, method: str, params: Json) -> web.Response:
        selection = {"at": "latest"} | {key: params.pop(key) for key in ("name", "at", "target") if key in params}
        listing = self.client.request("POST", "/v1/rpc/backup.points", selection)
        if listing.status != 200:
            return listing
        point, = listing.json["points"]
        address = {"target": point["target"], "repository": point["repository"], "point": point["id"]}
        return self.client.request("POST", "/v1/rpc/dry_run." + method, address | params)

    def edit(self, path: str, change: Callable[[Json], Json]) -> web.Response:
        current = self.client.request("GET", path)
        if current.status != 200:
            return current
        spec = current.json["spec"]
        return self.client.request("PUT", path + "?dry_run=true", {**spec, **change(spec)})
