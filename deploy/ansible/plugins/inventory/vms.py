# SPDX-License-Identifier: Apache-2.0
"""The VMs of a cluster as hosts."""

DOCUMENTATION = r"""
name: vms
short_description: The VMs of a Kedge cluster
version_added: 0.1.0
author: Kedge developers (!UNKNOWN)
description:
  - Queries a cluster with C(kedge vm ls). The file name must end with C(kedge.yml) or C(kedge.yaml).
  - Each VM is in the group C(vms), and in one for its state, its node and each of its labels, as C(state_running),
    C(node_n1) and C(label_shop_12).
  - C(ansible_host) is the VM's IP address, and C(ansible_user) its C(login). Each key of C(kedge vm ls --json) is
    available as C(kedge_state), C(kedge_labels) and so on.
  - Two VMs never become one host. If a name is taken, the plugin fails and adds no host of this file.
    Set I(hostnames) to keep the VMs of several clusters apart.
options:
  plugin:
    description: Selects this plugin.
    type: str
    required: true
    choices: [kedge.kedge.vms]
  context:
    description:
      - Context file from C(kedge cert issue), for remote access. The role C(viewer) is enough.
      - It is relative to the inventory file. A node needs none.
    type: str
  labels:
    description: Only VMs that have all of these, each as NAME or NAME=TEXT.
    type: list
    elements: str
    default: []
  sites:
    description:
      - List the VMs of these sites of a fleet, through the hub that I(context) reaches. C(*) is a wildcard.
      - A host is then named C(VM.SITE), has the variable C(kedge_site), and is in groups such as C(site_shop_12) and
        C(node_shop_12_n1).
      - A site that cannot be reached causes a warning. The hub does not relay SSH.
    type: list
    elements: str
    default: []
    version_added: 0.12.0
  hostnames:
    description:
      - Jinja expressions for a host's name, such as C(kedge_name ~ '.shop-12'). The first that has a value is used.
      - If omitted, it is the VM's name, or C(VM.SITE).
    type: list
    elements: str
    default: []
    version_added: 0.12.0
extends_documentation_fragment: [constructed]
"""

EXAMPLES = r"""
# shop-12.kedge.yml
plugin: kedge.kedge.vms
context: shop-12.kedge
labels: [role=till]
keyed_groups:
  - {prefix: shop, key: kedge_labels.shop}
compose:  # a VM keeps its host key when its address changes
  ansible_ssh_extra_args: "'-o HostKeyAlias=kedge-' ~ inventory_hostname"

# With the context of a hub, this lists till.shop-1, till.shop-2 and so on:
# sites: ["shop-*"]
"""

import fnmatch
import functools
import json
import os
import re
import subprocess
from concurrent.futures import ThreadPoolExecutor
from typing import Any, Optional

from ansible.errors import AnsibleError, AnsibleParserError
from ansible.plugins.inventory import BaseInventoryPlugin, Constructable
from ansible.utils.unsafe_proxy import wrap_var

USER_USUAL = "admin"  # as kedge vm ssh has it
SITES_AT_ONCE = 8
NAME = r"[A-Za-z0-9][\w.-]*"

Vm = dict[str, Any]  # the variables of a host


def kedge(context: Optional[str], site: Optional[str], *args: str) -> Any:
    command = ["kedge", *args, "--json"]
    command += (["--context", context] if context else []) + (["--site", site] if site else [])
    try:
        done = subprocess.run(command, stdin=subprocess.DEVNULL, capture_output=True, text=True, check=False)
    except OSError as e:
        raise AnsibleParserError("run kedge: %s" % e.strerror) from e
    if done.returncode != 0:
        raise AnsibleParserError(done.stderr.strip())
    return json.loads(done.stdout)


def host_vars(vm: dict[str, Any], context: Optional[str], site: Optional[str]) -> Vm:
    if not re.fullmatch(NAME, vm["name"]):  # a hub does not check what a site reports
        raise AnsibleParserError("invalid VM name %r" % vm["name"])
    found = {"kedge_" + key.replace("-", "_"): value for key, value in vm.items()}
    found["kedge_inventory_context"] = context
    if site:
        found["kedge_site"] = site
    if vm.get("answers_at"):
        found["ansible_host"] = vm["answers_at"].split(",")[0]
    if vm.get("login"):
        found["ansible_user"] = vm["login"].get("user") or USER_USUAL
    return found


def group_names(vm: Vm) -> list[str]:
    site = vm.get("kedge_site")
    names = ["vms", "state_" + vm["kedge_state"], *(["site_" + site] if site else [])]
    if vm["kedge_node"]:
        names.append("node_%s%s" % (site + "_" if site else "", vm["kedge_node"]))
    for name, text in (vm.get("kedge_labels") or {}).items():  # a node of the first release knows none
        names.append("label_%s_%s" % (name, text) if text else "label_" + name)
    return names


def is_same(a: Vm, b: Vm) -> bool:
    """Several files may list one cluster. The copy of a VM at a second site has the same UUID."""
    if a["kedge_uuid"] != b["kedge_uuid"]:
        return False
    ways = {(vm.get("kedge_inventory_context"), vm.get("kedge_site")) for vm in (a, b)}
    return len(ways) == 1 or len({cluster_id(*way) for way in ways}) == 1


@functools.cache
def cluster_id(context: Optional[str], site: Optional[str]) -> str:
    return str(kedge(context, site, "status")["id"])


class InventoryModule(BaseInventoryPlugin, Constructable):
    NAME = "kedge.kedge.vms"

    def verify_file(self, path: str) -> bool:
        return bool(super().verify_file(path)) and path.endswith(("kedge.yml", "kedge.yaml"))

    def parse(self, inventory: Any, loader: Any, path: str, cache: bool = True) -> None:
        super().parse(inventory, loader, path, cache)
        self._read_config_data(path)
        context = self.get_option("context")
        context = os.path.abspath(os.path.join(os.path.dirname(path), os.path.expanduser(context))) if context else None
        vms = self.ask_sites(context) if self.get_option("sites") else self.ask(context, None)
        hosts: dict[str, Vm] = {}
        for vm in vms:
            name = self.name_of(vm)
            other = hosts.get(name) or (inventory.hosts[name].vars if name in inventory.hosts else {})
            if "kedge_uuid" in other and not is_same(vm, other):
                raise AnsibleParserError("two different VMs would be the host '%s', so no VM of %s was added: give "
                                         "them different names with the option hostnames" % (name, path))
            hosts[name] = vm
        for name, vm in hosts.items():
            self.add(name, vm)

    def ask(self, context: Optional[str], site: Optional[str]) -> list[Vm]:
        labels = [word for label in self.get_option("labels") for word in ("--label", label)]
        return [host_vars(vm, context, site) for vm in kedge(context, site, "vm", "ls", *labels)["vms"]]

    def ask_site(self, context: Optional[str], site: dict[str, Any]) -> list[Vm]:
        problem = site["health"]
        try:
            if problem not in ("offline", "unenrolled"):
                return self.ask(context, site["name"])
        except AnsibleParserError as e:
            problem = e
        self.display.warning("the VMs of site %s are missing from the inventory: %s" % (site["name"], problem))
        return []

    def ask_sites(self, context: Optional[str]) -> list[Vm]:
        known = {site["name"]: site for site in kedge(context, None, "fleet", "status")["sites"]}
        names = set()
        for pattern in self.get_option("sites"):
            matches = fnmatch.filter(known, str(pattern))
            if not matches:
                self.display.warning("no site of the hub matches '%s' (see kedge fleet status)" % pattern)
            names.update(matches)
        with ThreadPoolExecutor(SITES_AT_ONCE) as pool:
            lists = pool.map(lambda name: self.ask_site(context, known[name]), sorted(names))
            return [vm for vms in lists for vm in vms]

    def name_of(self, vm: Vm) -> str:
        problem: object = "no expression has a value"
        for expression in self.get_option("hostnames"):
            try:
                name = self._compose(expression, wrap_var(vm))
            except AnsibleError as e:
                name, problem = None, e
            if name and re.fullmatch(NAME, str(name)):
                return "".join(str(name))  # a plain string, without the mark of wrap_var()
            if name:
                problem = "the name may have only letters, digits, '.', '_' and '-'"
        if self.get_option("hostnames"):
            raise AnsibleParserError("hostnames: vm %s: %s" % (vm["kedge_name"], problem))
        return ".".join(filter(None, (vm["kedge_name"], vm.get("kedge_site"))))

    def add(self, name: str, vm: Vm) -> None:
        # Whoever may describe a VM must not be able to run a template here: wrap_var() keeps texts as they are.
        found, strict = wrap_var(vm), self.get_option("strict")
        self.inventory.add_host(name)
        for key, value in found.items():
            self.inventory.set_variable(name, key, value)
        for group in group_names(vm):
            self.inventory.add_child(self.inventory.add_group(self._sanitize_group_name(group)), name)
        self._set_composite_vars(self.get_option("compose"), {**found, "inventory_hostname": name}, name, strict=strict)
        self._add_host_to_composed_groups(self.get_option("groups"), found, name, strict=strict)
        self._add_host_to_keyed_groups(self.get_option("keyed_groups"), found, name, strict=strict)
