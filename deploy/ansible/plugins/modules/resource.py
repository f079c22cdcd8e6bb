#!/usr/bin/python
# SPDX-License-Identifier: Apache-2.0
"""Resources of any kind, as documents for `kedge apply`."""

DOCUMENTATION = r"""
module: resource
short_description: Manage the resources of a Kedge cluster
version_added: 0.1.0
author: Kedge developers (!UNKNOWN) <kedge@example.org>
description:
  - Applies resource documents atomically, like C(kedge apply).
  - Supports every kind that C(kedge explain) lists, such as VMs, networks, secrets, projects and backup policies.
  - Runs C(kedge) where the task runs. On a node it requires root. Any other machine needs I(context).
options:
  definition:
    description:
      - A document, a list of documents, or a YAML string in the format of C(kedge apply).
      - C(kedge explain) lists the fields.
      - Paths refer to the machine where the task runs, and should be absolute.
      - A definition with write-only fields, such as the value of a secret, is omitted from the result.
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
    type: str
    choices: [present, absent]
    default: present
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
attributes:
  check_mode:
    description: Reports what would change without changing it.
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
      description: Whether some changes only take effect after C(kedge vm restart).
      type: bool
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
import re
import time
from typing import Any, Union

from ansible.module_utils.basic import AnsibleModule

NOT_FOUND = 3  # exit code of kedge
GONE_S = 600  # as long as kedge apply --wait
POLL_S = 0.5

Documents = Union[list[dict[str, Any]], str]  # as data, or as a text for kedge to read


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

    def log(self, msg: str, log_args: Any = None) -> None:
        pass


class Kedge:
    """Runs kedge. A failure ends the module with kedge's own message."""

    def __init__(self, module: AnsibleModule) -> None:
        self.module = module
        self.has_secrets = False
        self.effects: list[dict[str, str]] = []
        self.command = [module.get_bin_path("kedge", required=True), "--json"]
        if module.params["context"]:
            self.command += ["--context", module.params["context"]]

    def run(self, *args: str, text: str = "", missing_ok: bool = False) -> Any:
        """The answer; with @missing_ok, None if there is no such thing."""
        code, out, err = self.module.run_command([*self.command, *args], data=text, binary_data=True)
        if code == NOT_FOUND and missing_ok:
            return None
        if code != 0:
            self.module.fail_json(msg=explain(err.strip(), "" if self.has_secrets else text), rc=code)
        for line in err.splitlines():
            self.module.warn(line)
        answer = json.loads(out)
        self.effects += answer.get("effects", [])
        return answer

    def hide_secrets(self) -> None:
        """Keeps a definition that may have write-only fields out of the result and of error messages."""
        words = set(re.findall(r"[\w-]+", str(self.module.params["definition"]).lower()))
        for schema in self.run("schema")["oneOf"]:
            fields = schema["properties"]
            if fields["kind"]["const"] in words and any(fields[key].get("writeOnly") for key in words & set(fields)):
                self.has_secrets = True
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


def apply(kedge: Kedge, documents: Documents, dry_run: bool) -> list[dict[str, Any]]:
    params = kedge.module.params
    # JSON is YAML, and needs no library on the node.
    text = documents if isinstance(documents, str) else "\n---\n".join(
        json.dumps(plain(d), indent=1, ensure_ascii=False) for d in documents)
    options = ["--dry-run"] if dry_run else ["--wait"] if params["wait"] else []
    changes: list[dict[str, Any]] = kedge.run("apply", "-f", params["src"] or "-", *options, text=text)["changes"]
    return changes


def names_in(kedge: Kedge, text: str) -> list[dict[str, Any]]:
    """A policy could refuse the dry run, which only an older kedge needs."""
    answer = kedge.run("validate", "-f", kedge.module.params["src"] or "-", text=text)
    return answer.get("objects") or apply(kedge, text, dry_run=True)


def delete(kedge: Kedge, documents: Documents) -> list[dict[str, Any]]:
    """The last one first: it may need those before it."""
    if isinstance(documents, str):
        documents = names_in(kedge, documents)
    if not all(document.get("kind") and document.get("name") for document in documents):
        kedge.module.fail_json(msg="a document for state=absent must have kind and name")
    return [delete_one(kedge, str(document["kind"]), str(document["name"])) for document in reversed(documents)]


def delete_one(kedge: Kedge, kind: str, name: str) -> dict[str, Any]:
    found = kedge.run("get", kind, name, missing_ok=True)
    if not found:
        return {"kind": kind, "name": name, "action": "none"}
    code, plan = kedge.module.run_command([*kedge.command, "delete", kind, name, "--dry-run"])[:2]
    if code == 0:  # an older kedge has no --dry-run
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


def difference(change: dict[str, Any]) -> dict[str, str]:
    """For --diff: a new resource by its name, a changed one by its fields, a deleted one whole."""
    header = "%s %s" % (change["kind"], change["name"])
    fields = change.get("fields") or []

    def side(key: str) -> str:
        return "".join("%s: %s\n" % (f["field"], f[key]) for f in fields if f[key] is not None)

    before, after = change.get("text") or side("from"), side("to")
    if change["action"] == "create":
        after = "kind: %s\nname: %s\n" % (change["kind"], change["name"])
    return {"before_header": header, "after_header": header, "before": before, "after": after}


def main() -> None:
    module = UnloggedModule(
        argument_spec={
            "definition": {"type": "raw"},
            "src": {"type": "path"},
            "state": {"type": "str", "choices": ["present", "absent"], "default": "present"},
            "wait": {"type": "bool", "default": True},
            "context": {"type": "path"},
        },
        required_one_of=[("definition", "src")],
        mutually_exclusive=[("definition", "src")],
        supports_check_mode=True,
    )
    documents = documents_of(module)
    kedge = Kedge(module)
    kedge.hide_secrets()
    if module.params["state"] == "absent":
        changes = delete(kedge, documents)
    else:
        changes = apply(kedge, documents, module.check_mode)
    differences = [difference(c) for c in changes if c["action"] != "none"]
    module.exit_json(changed=bool(differences), changes=changes, effects=kedge.effects, diff=differences)


if __name__ == "__main__":
    main()
