# SPDX-License-Identifier: Apache-2.0
"""Turns encryption at rest on in a cluster of the harness.

    with encrypted.enable(c) as encryption:    # or self.addCleanup(encryption.close)
        encrypted.reboot(c, 1)
"""
import json

import harness  # noqa: F401 (it extends the module path)
import key_servers
import storage_key

DEADLINE_S = 120
PUBLIC_KEY = "09" + "00" * 31 + "5fed16c8"  # of a recovery key that is lost


class Encryption:
    """The policy requires the provider `tang`. `tang` is its server, and `recovery_key` is the key's text."""

    def __init__(self, tang, recovery_key):
        self.tang, self.recovery_key = tang, recovery_key

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.close()

    def close(self):
        self.tang.close()


def status(c, i=None):
    """`kedge encryption status`, with the nodes by name."""
    found = c.kedge(i or c.leader(), "encryption", "status")
    return {**found, "nodes": {node["name"]: node for node in found["nodes"]}}


def start_enabling(c, *groups, new_volumes="plain"):
    """Returns the recovery key. With @new_volumes None, the command chooses."""
    setting = ("--new-volumes", new_volumes) if new_volumes and "new_volumes" in status(c) else ()
    done = c.command(c.leader(), "encryption", "enable", *groups, *setting, "--yes", "--no-wait", "--json")
    return json.loads(done.stdout)["recovery_key"]


def wait_active(c):
    c.wait_for(lambda: status(c)["state"] == "active", DEADLINE_S, "encryption is active")


def enable(c, host="127.0.0.1", new_volumes="plain"):
    """Every kedged restarts once. With namespaces, @host is an address of this process that the nodes can reach."""
    tang = key_servers.Tang(host)
    try:
        c.apply(c.leader(), tang.provider("tang"))
        encryption = Encryption(tang, start_enabling(c, "tang", new_volumes=new_volumes))
        wait_active(c)
        return encryption
    except BaseException:
        tang.close()
        raise


def power_off(c, i):
    """All processes of the node are gone, and so is its cached key."""
    c.kill_node(i)
    storage_key.forget(c.node(i).dir)


def reboot(c, i):
    power_off(c, i)
    c.start(i)
