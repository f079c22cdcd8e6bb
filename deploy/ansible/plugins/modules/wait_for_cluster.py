#!/usr/bin/python
# SPDX-License-Identifier: Apache-2.0
# Ansible requires the imports after the documentation.
# flake8: noqa: E402
"""Waits until a node can be restarted without stopping a guest."""

DOCUMENTATION = r"""
module: wait_for_cluster
short_description: Wait until all nodes of a Kedge cluster are up and all replicas are in sync
version_added: 0.12.0
author: Kedge developers (!UNKNOWN)
description:
  - Runs on a node, as root. Use it before and after each node of an upgrade or a reboot.
  - A node that was put to sleep is not waited for.
options:
  timeout:
    description: Fail after this many seconds.
    type: int
    default: 600
  upgraded:
    description: Also wait until the services of this node have the version of its package.
    type: bool
    default: false
  unless_down:
    description: Do not wait if this node is down itself or has no quorum, because a restart then does no harm.
    type: bool
    default: false
attributes:
  check_mode:
    description: Changes nothing, and waits in check mode too.
    support: full
  diff_mode:
    description: Changes nothing.
    support: none
"""

EXAMPLES = r"""
- name: The cluster has recovered from the reboot of this node
  kedge.kedge.wait_for_cluster:
    timeout: 1800
"""

import json
import time
from typing import Any, Optional

from ansible.module_utils.basic import AnsibleModule  # type: ignore[import-not-found]

POLL_S = 1
STEADY_S = 3  # the leader needs a lease time to notice that a node is gone
SERVICES = ("agent", "engine", "guard")


def outage(status: dict[str, Any]) -> Optional[str]:
    """Why this node is no working member."""
    if not status["quorum"]:
        return "the cluster has no quorum"
    is_down = any(node["name"] == status["node"] and node["state"] == "down" for node in status["nodes"])
    return "this node is down" if is_down else None


def obstacles(status: dict[str, Any], version: Optional[str]) -> list[str]:
    found = ["node %(name)s is %(state)s" % node for node in status["nodes"]
             if node["state"] not in ("up", "draining", "asleep")]
    found += ["the replica of %s on %s is %s" % (volume["name"], replica["node"], replica["state"])
              for volume in status["volumes"] for replica in volume["replicas"] if replica["state"] != "in-sync"]
    for node in status["nodes"]:
        if version and node["name"] == status["node"]:
            found += ["the %s of %s has not reported the version %s" % (service, node["name"], version)
                      for service in SERVICES if node.get(service + "_version") != version]
    return found


def main() -> None:
    module = AnsibleModule(
        argument_spec={
            "timeout": {"type": "int", "default": 600},
            "upgraded": {"type": "bool", "default": False},
            "unless_down": {"type": "bool", "default": False},
        },
        supports_check_mode=True,
    )
    program = module.get_bin_path("kedge", required=True)
    version = None
    if module.params["upgraded"]:
        version = module.run_command([program, "--version"], check_rc=True)[1].split()[1]
    start = since = time.monotonic()
    before = None
    while True:
        code, out, err = module.run_command([program, "status", "--json"])
        down = outage(json.loads(out)) if code == 0 else err.strip() or "kedge status has failed"
        problems = [down] if down else obstacles(json.loads(out), version)
        is_done = not problems or bool(down and module.params["unless_down"])
        now = time.monotonic()
        if (is_done, bool(down)) != before:
            before, since = (is_done, bool(down)), now
        if is_done and now - since >= STEADY_S:
            module.exit_json(changed=False)
        if not is_done and now - start >= module.params["timeout"]:
            module.fail_json(msg="the cluster is not ready: %s (see kedge status)" % "; ".join(problems[:5]))
        time.sleep(POLL_S)


if __name__ == "__main__":
    main()
