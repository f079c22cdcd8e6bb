#!/usr/bin/python
# SPDX-License-Identifier: Apache-2.0
"""Resources of any kind, as documents for `kedge apply`."""

DOCUMENTATION = r"""
module: resource
short_description: Manage the resources of a Kedge cluster
version_added: 0.1.0
author: Kedge developers (!UNKNOWN)
description:
  - Applies resource documents atomically, like C(kedge apply).
  - Supports every kind that C(kedge explain) lists, such as VMs, networks, secrets, projects and backup policies.
  - Runs C(kedge) where the task runs. On a node it requires root. Any other machine needs I(context).
options:
  definition:
    description:
      - A document, a list of documents, or a YAML string in the format of C(kedge apply).
      - C(kedge explain) lists the fields.
      - A document is the whole definition, so fields and disks that it omits are removed, unless I(merge) is set.
      - Paths refer to the machine where the task runs, and should be absolute.
        C(cloud-init.user-data) and C(cloud-init.meta-data) can instead be the text itself, if that has a line break.
      - A definition with C(cloud-init) or with write-only fields, such as the value of a secret,
        is omitted from the result.
        Ansible itself prints loop items, so set C(no_log) on a task that loops over secrets.
    type: raw
  src:
    description:
      - A file with documents on the machine where the task runs. Paths in it are relative to it.
    type: path
  state:
    description:
      - With C(absent) a VM is shut down and deleted; its disks stay, as volumes. A volume is deleted with its data.
      - A document for C(absent) only needs C(kind) and C(name). A file or string must have complete documents.
      - C(started), C(stopped) and C(restarted) are for VMs, and need a I(definition) that is not a string.
        A document with only C(kind) and C(name) changes nothing else. One with further fields is also applied.
      - C(restarted) starts a VM that is stopped. Several VMs restart one after the other, unless I(wait) is false.
    type: str
    choices: [present, absent, started, stopped, restarted]
    default: present
  merge:
    description:
      - Keep the fields and disks that the documents omit, like C(kedge apply --merge).
      - Mappings are merged by key and disks by name. Other lists are replaced. An empty value removes a field.
      - If omitted, it is false for C(present), and true for C(started), C(stopped) and C(restarted).
    type: bool
    version_added: 0.12.0
  leftover_disks:
    description:
      - What becomes of the disks that a deleted VM of the same name has left, like C(kedge apply --leftover-disks).
      - If omitted, a VM with an image or a CD-ROM is refused.
    type: str
    choices: [refuse, reuse, set-aside]
    version_added: 0.13.0
  allow_restart:
    description:
      - Restart a VM whose definition is not in effect without that, even if an earlier run has changed it.
      - Requires I(wait).
    type: bool
    default: false
    version_added: 0.12.0
  wait:
    description:
      - Wait until the objects are ready or deleted, for 10 minutes plus a VM's shutdown, or a day for a rollout.
      - An object that needs repair fails the task. One that needs a restart or something else causes a warning.
    type: bool
    default: true
  context:
    description:
      - Context file from C(kedge cert issue), for remote access.
    type: path
  site:
    description:
      - The site of a fleet at which to act. The cluster that the task reaches must be its hub.
      - Kernels and the files of containers cannot be uploaded through a hub.
    type: str
    version_added: 0.12.0
attributes:
  check_mode:
    description:
      - Reports what would change without changing it.
      - If something is missing that an earlier task may create, such as a network, a file or the cluster itself,
        the task warns and reports a change.
    support: full
  diff_mode:
    description: Reports the fields that change, with their old and new values.
    support: full
"""

EXAMPLES = r"""
- name: A VM with a replicated disk
  kedge.kedge.resource:
    definition:
      kind: vm
      name: till-7
      memory: 1GiB
      disks: [{name: root, size: 10GiB, image: debian-13}]
      labels: {shop: 12}

- name: More memory, with a restart if that is necessary
  kedge.kedge.resource:
    definition: {kind: vm, name: till-7, memory: 2GiB}
    merge: true
    allow_restart: true

- name: A VM of a site is stopped, through its hub
  kedge.kedge.resource:
    definition: {kind: vm, name: till-7}
    state: stopped
    site: shop-12

- name: All VMs of a shop, from a laptop
  kedge.kedge.resource:
    definition: "{{ lookup('ansible.builtin.template', 'shop.yaml.j2') }}"
    context: ~/shop-12.kedge
  delegate_to: localhost

- name: A webhook and its token, in one change
  kedge.kedge.resource:
    definition:
      - {kind: secret, name: pager, value: "{{ pager_token }}"}
      - {kind: notification, name: pager, url: "https://pager.example.org/hook", secret: pager}

- name: A volume is deleted with its data
  kedge.kedge.resource:
    definition: {kind: volume, name: scratch}
    state: absent
"""

RETURN = r"""
effects:
  description: Consequences such as restarts and erased disks, each with C(effect), C(kind), C(name) and C(text).
  returned: success
  type: list
  elements: dict
changes:
  description: What was changed, or would be in check mode, one for each document.
  returned: success
  type: list
  elements: dict
  contains:
    kind:
      description: The kind, such as C(vm) or C(network).
      type: str
    name:
      description: Resource name.
      type: str
    action:
      description: C(create), C(update), C(delete) or C(none).
      type: str
    fields:
      description: For an update, each field with C(from), C(to) and C(counts) (when it takes effect).
      type: list
      elements: dict
    restart:
      description: Whether the VM still needs a restart, for this change or an earlier one.
      type: bool
    restarted:
      description: Whether the task has restarted the VM, or would in check mode.
      type: bool
      version_added: 0.12.0
    health:
      description:
        - Whether the object is in effect, with C(state), C(reason) and C(needs).
        - In check mode, only unchanged objects have it.
      type: dict
      version_added: 0.12.0
    text:
      description: For a deletion, the document that would recreate the resource.
      type: str
    taken:
      description: Existing volumes that were attached to this VM with their data.
      type: list
      elements: dict
"""

import decimal
import json
import os
import re
import time
from typing import Any, Union

from ansible.module_utils.basic import AnsibleModule

NOT_FOUND = 3  # exit code of kedge
GONE_S = 600  # as long as kedge apply --wait
POLL_S = 0.5
POWER_STATES = ("started", "stopped", "restarted")
EXPECTED_EFFECTS = ("start", "stop", "restart")  # the task has asked for them, or its health reports them

Documents = Union[list[dict[str, Any]], str]  # as data, or as a text for kedge to read
Change = dict[str, Any]


class Missing(Exception):
    """In check mode: something does not exist that an earlier task may create."""


def plain(value: Any) -> Any:
    """`zone:` without a value is an empty text in YAML for kedge; JSON's null would be the text null."""
    if isinstance(value, dict):
        return {key: plain(item) for key, item in value.items()}
    if isinstance(value, list):
        return [plain(item) for item in value]
    if isinstance(value, str) and re.fullmatch(r"\d{4}-\d\d-\d\dT[\d:]{8}\+00:00", value):
        return value[:-6] + "Z"  # Ansible has rewritten an unquoted time
    if isinstance(value, float):
        return format(decimal.Decimal(repr(value)), "f")  # not 5e-05
    return "" if value is None else value


class UnloggedModule(AnsibleModule):
    """AnsibleModule's constructor writes the parameters to the system log, and a definition can contain secrets."""

    may_show_parameters = False

    def log(self, msg: str, log_args: Any = None) -> None:
        pass

    def fail_json(self, msg: str, **kwargs: Any) -> None:
        """The constructor also fails for an invalid parameter, and would return all of them."""
        super().fail_json(msg, **kwargs, **({} if self.may_show_parameters else {"invocation": {}}))


class Kedge:
    """Runs kedge. A failure ends the module with kedge's own message."""

    def __init__(self, module: AnsibleModule) -> None:
        self.module = module
        self.has_secrets = False
        self.effects: list[dict[str, str]] = []
        self.waits = module.params["wait"] and not module.check_mode
        self.program = module.get_bin_path("kedge")
        self.command = [self.program, "--json"]
        for option in ("context", "site"):
            if module.params[option]:
                self.command += ["--" + option, module.params[option]]

    def require_files(self) -> None:
        src, context = self.module.params["src"], self.module.params["context"] or ""
        if not self.module.check_mode:
            self.module.get_bin_path("kedge", required=True)
        elif not self.program:
            raise Missing("kedge is not installed")
        else:
            for path in (src if src != "-" else None, context if "/" in context else None):  # else a saved context
                if path and not os.path.exists(path):
                    raise Missing("%s does not exist" % path)

    def attempt(self, *args: str, text: str = "") -> tuple[int, str, str]:
        code, out, err = self.module.run_command([*self.command, *args], data=text, binary_data=True)
        return code, out, err

    def run(self, *args: str, text: str = "", missing_ok: bool = False) -> Any:
        """The answer; with @missing_ok, None if there is no such thing."""
        code, out, err = self.attempt(*args, text=text)
        if code == NOT_FOUND and missing_ok:
            return None
        if code != 0:
            self.raise_if_missing(*args, text=text)
            self.module.fail_json(msg=explain(err.strip(), "" if self.has_secrets else text), rc=code)
        for line in err.splitlines():
            self.module.warn(line)
        answer = json.loads(out)
        self.effects += answer.get("effects", [])
        return answer

    def raise_if_missing(self, *args: str, text: str) -> None:
        """Repeats a command for the detail of its error, which is harmless in check mode."""
        if not self.module.check_mode:
            return
        lines = self.attempt(*args, "--json-errors", text=text)[2].splitlines()
        error = json.loads(lines[-1])["error"] if lines and lines[-1].startswith("{") else {}
        if error.get("detail") == "reference":
            raise Missing(error["text"])

    def hide_secrets(self) -> None:
        """Keeps a definition that may have secrets out of the result and of error messages."""
        words = set(re.findall(r"[\w-]+", str(self.module.params["definition"]).lower()))
        # Without --site and --context: the schema is part of the program.
        code, out = self.module.run_command([self.program, "--json", "schema"])[:2] if self.program else (1, "")
        self.has_secrets = code != 0 or bool(words & {"cloud-init", "user-data", "meta-data"})
        for schema in json.loads(out)["oneOf"] if code == 0 else []:
            fields = schema["properties"]
            if fields["kind"]["const"] in words and any(fields[key].get("writeOnly") for key in words & set(fields)):
                self.has_secrets = True
        if self.has_secrets:
            self.module.params["definition"] = "NOT_LOGGING_PARAMETER"


def explain(error: str, text: str) -> str:
    """Where the text was made from a definition, nobody knows its lines: add the one that is meant."""
    place = re.search(r"<stdin>:(\d+):", error)
    lines = text.splitlines()
    if place and int(place[1]) <= len(lines):
        return "%s (%s)" % (error, lines[int(place[1]) - 1].strip())
    return error


def documents_of(module: AnsibleModule) -> Documents:
    """"" where a file has them."""
    definition = module.params["definition"]
    if definition is None or isinstance(definition, str):
        return definition or ""
    documents = definition if isinstance(definition, list) else [definition]
    if not all(isinstance(document, dict) for document in documents):
        module.fail_json(msg="definition must be a document, a list of documents, or a string")
    return documents


def apply(kedge: Kedge, documents: Documents, dry_run: bool) -> list[Change]:
    params = kedge.module.params
    # JSON is YAML, and needs no library on the node.
    text = documents if isinstance(documents, str) else "\n---\n".join(
        json.dumps(plain(d), indent=1, ensure_ascii=False) for d in documents)
    command = ["apply", "-f", params["src"] or "-"]
    if params["state"] in POWER_STATES if params["merge"] is None else params["merge"]:
        command.append("--merge")
    if params["leftover_disks"]:
        command += ["--leftover-disks", params["leftover_disks"]]
    answer = kedge.run(*command, *(["--dry-run"] if dry_run else ["--wait"] if params["wait"] else []), text=text)
    changes: list[Change] = answer["changes"]
    objects = answer.get("objects", [])
    if kedge.waits and not dry_run and sum((o["health"] or {}).get("state") == "ready" for o in objects) < len(changes):
        # The answer precedes the wait. A dry run now finds the objects unchanged, and so has their health.
        objects = json.loads(kedge.attempt(*command, "--dry-run", text=text)[1] or "{}").get("objects", [])
    health = {(o["kind"], o["name"]): o["health"] for o in objects}
    for change in changes:
        set_health(kedge, change, health.get((change["kind"], change["name"])))
    return changes


def set_health(kedge: Kedge, change: Change, health: Any) -> None:
    """After a wait it is final. Before, a VM's node may not have compared the guest with the new definition."""
    if not health:
        return
    change["health"] = health
    if change["kind"] == "vm" and health["needs"] == "restart":
        change["restart"] = True
    elif change.get("restart") and health["state"] == "ready" and kedge.waits:
        change["restart"] = False


# ---- power states ----


def read_health(kedge: Kedge, change: Change) -> None:
    """kedge wait fails for a VM that needs something, but prints its health."""
    code, out, err = kedge.attempt("wait", "vm", change["name"], *([] if kedge.waits else ["--timeout", "1s"]))
    health = json.loads(out or "{}")
    if code != 0 and kedge.waits and not health.get("needs"):
        kedge.module.fail_json(msg=err.strip(), rc=code, changed=is_changed(change))
    set_health(kedge, change, health)


def switch(kedge: Kedge, name: str, run: bool) -> Change:
    """Unlike apply, this also works for a VM that a source or a set defines."""
    found = kedge.run("vm", "show", name, missing_ok=kedge.module.check_mode)
    if not found:
        raise Missing("vm %s does not exist" % name)
    change: Change = {"kind": "vm", "name": name, "action": "none"}
    if (found["vm"]["want"] == "running") != run:
        change.update(action="update", fields=[
            {"field": "run", "from": json.dumps(not run), "to": json.dumps(run), "counts": "at once"}])
        if not kedge.module.check_mode:
            kedge.run("vm", "start" if run else "stop", name, *(["--wait"] if kedge.waits else []))
        elif not run:
            kedge.run("vm", "stop", name, "--dry-run")
    if kedge.waits or change["action"] == "none":
        read_health(kedge, change)
    return change


def is_only_a_name(document: dict[str, Any]) -> bool:
    return set(document) == {"kind", "name"}


def vms_in(module: AnsibleModule, documents: Documents) -> list[dict[str, Any]]:
    vms = [] if isinstance(documents, str) else documents
    if vms is not documents or not all(str(d.get("kind")).lower() == "vm" and d.get("name") for d in vms):
        module.fail_json(msg="state=%s requires documents with kind: vm and a name in definition; convert a string "
                             "with from_yaml_all" % module.params["state"])
    return vms


def set_power(kedge: Kedge, documents: list[dict[str, Any]]) -> list[Change]:
    run = kedge.module.params["state"] != "stopped"
    defined = [{**d, "run": run} for d in documents if not is_only_a_name(d)]
    applied = {c["name"]: c for c in apply(kedge, defined, kedge.module.check_mode)} if defined else {}
    return [switch(kedge, str(d["name"]), run) if is_only_a_name(d) else applied[str(d["name"])] for d in documents]


def restart_if_due(kedge: Kedge, change: Change) -> None:
    params = kedge.module.params
    has_started = change["action"] == "create" or any(f["field"] == "run" for f in change.get("fields") or [])
    is_wanted = params["state"] == "restarted" and not has_started
    is_needed = params["allow_restart"] and params["state"] != "stopped" and change.get("restart")
    if change["kind"] != "vm" or not (is_wanted or is_needed):
        return
    change.update(restart=False, restarted=True)
    change.pop("health", None)
    options = ["--dry-run"] if kedge.module.check_mode else ["--wait"] if kedge.waits else []
    kedge.run("vm", "restart", change["name"], *options)
    if kedge.waits:
        read_health(kedge, change)


# ---- deletion ----


def names_in(kedge: Kedge, text: str) -> list[dict[str, Any]]:
    return kedge.run("validate", "-f", kedge.module.params["src"] or "-", text=text)["objects"]


def delete(kedge: Kedge, documents: Documents) -> list[Change]:
    """The last one first: it may need those before it."""
    if isinstance(documents, str):
        documents = names_in(kedge, documents)
    if not all(document.get("kind") and document.get("name") for document in documents):
        kedge.module.fail_json(msg="a document for state=absent must have kind and name")
    return [delete_one(kedge, str(document["kind"]), str(document["name"])) for document in reversed(documents)]


def delete_one(kedge: Kedge, kind: str, name: str) -> Change:
    found = kedge.run("get", kind, name, missing_ok=True)
    if not found:
        return {"kind": kind, "name": name, "action": "none"}
    code, plan = kedge.attempt("delete", kind, name, "--dry-run")[:2]
    if code == 0:
        kedge.effects += json.loads(plan).get("effects", [])
    if not kedge.module.check_mode:
        kedge.run("delete", kind, name, missing_ok=True)
        if kedge.module.params["wait"]:
            wait_until_gone(kedge, kind, name)
    return {"kind": kind, "name": name, "action": "delete", "text": found["documents"][0]["text"]}


def wait_until_gone(kedge: Kedge, kind: str, name: str) -> None:
    shown = kedge.run("vm", "show", name, missing_ok=True) if kind == "vm" else None
    end = time.monotonic() + GONE_S + (shown["vm"].get("shutdown_timeout_sec", 0) if shown else 0)
    while kedge.run("get", kind, name, missing_ok=True):
        if time.monotonic() > end:
            kedge.module.fail_json(msg="%s %s is still being deleted: see kedge status" % (kind, name))
        time.sleep(POLL_S)


# ---- the result ----


def is_changed(change: Change) -> bool:
    return bool(change["action"] != "none" or change.get("restarted"))


def difference(change: Change) -> dict[str, str]:
    """For --diff: a new resource by its name, a changed one by its fields, a deleted one whole."""
    header = "%s %s" % (change["kind"], change["name"])
    fields = change.get("fields") or []

    def side(key: str) -> str:
        return "".join("%s: %s\n" % (f["field"], f[key]) for f in fields if f[key] is not None)

    before, after = change.get("text") or side("from"), side("to")
    if change["action"] == "create":
        after = "kind: %s\nname: %s\n" % (change["kind"], change["name"])
    return {"before_header": header, "after_header": header, "before": before, "after": after}


def warn(kedge: Kedge, changes: list[Change]) -> None:
    """Of side effects, and of what is not in effect."""
    for effect in kedge.effects:
        if effect["effect"] not in EXPECTED_EFFECTS:
            kedge.module.warn("%(kind)s %(name)s %(text)s" % effect)
    for change in changes:
        health = change.get("health") or {}
        if health.get("needs") or health.get("state") == "failed":
            kedge.module.warn("%s %s is not in effect: %s" % (change["kind"], change["name"], health["reason"]))
        elif change.get("restart"):
            kedge.module.warn("vm %s needs a restart for the change to take effect" % change["name"])


def guess(kedge: Kedge, documents: Documents) -> list[Change]:
    """The changes of a task that the cluster cannot preview. Only kedge can read a string."""
    def action(kind: str, name: str) -> str:
        return "update" if kedge.program and kedge.attempt("get", kind, name)[0] == 0 else "create"

    names = [] if isinstance(documents, str) else [(str(d.get("kind")), str(d.get("name"))) for d in documents]
    return [{"kind": kind, "name": name, "action": action(kind, name)} for kind, name in names]


def carry_out(kedge: Kedge, documents: Documents) -> list[Change]:
    module = kedge.module
    vms = vms_in(module, documents) if module.params["state"] in POWER_STATES else None
    if module.params["allow_restart"] and not module.params["wait"]:
        module.fail_json(msg="allow_restart requires wait")
    kedge.require_files()
    if module.params["state"] == "absent":
        return delete(kedge, documents)
    changes = apply(kedge, documents, module.check_mode) if vms is None else set_power(kedge, vms)
    for change in changes:
        restart_if_due(kedge, change)
    warn(kedge, changes)
    return changes


def main() -> None:
    module = UnloggedModule(
        argument_spec={
            "definition": {"type": "raw"},
            "src": {"type": "path"},
            "state": {"type": "str", "choices": ["present", "absent", *POWER_STATES], "default": "present"},
            "merge": {"type": "bool"},
            "leftover_disks": {"type": "str", "choices": ["refuse", "reuse", "set-aside"]},
            "allow_restart": {"type": "bool", "default": False},
            "wait": {"type": "bool", "default": True},
            "context": {"type": "path"},
            "site": {"type": "str"},
        },
        required_one_of=[("definition", "src")],
        mutually_exclusive=[("definition", "src")],
        supports_check_mode=True,
    )
    documents = documents_of(module)
    kedge = Kedge(module)
    kedge.hide_secrets()
    module.may_show_parameters = True
    try:
        changes = carry_out(kedge, documents)
        changed = any(is_changed(c) for c in changes)
    except Missing as e:
        module.warn("this task was not checked, and fails unless an earlier task creates what is missing: %s" % e)
        changed = module.params["state"] != "absent"
        changes = guess(kedge, documents) if changed else []
    differences = [difference(c) for c in changes if c["action"] != "none"]
    module.exit_json(changed=changed, changes=changes, effects=kedge.effects, diff=differences)


if __name__ == "__main__":
    main()
