# SPDX-License-Identifier: Apache-2.0
"""Faults that only matter once a standby takes over, and the claim that must notice them.

Each fault is a context manager that plants it, and repairs it on exit."""
import contextlib
import hashlib
import json
import pathlib
import subprocess


def claim(c):
    """The answer of `kedge status`, and its sentence."""
    status = c.status(c.wait_for(c.leader, 30, "there is a leader"))
    return status.get("failover"), status["may_fail"] or ""


def wait_claim(c, answer, *words):
    """Waits for @answer with all @words in its sentence."""
    seen = []

    def matches():
        seen[:] = claim(c)
        return seen[0] == answer and all(word in seen[1] for word in words)
    try:
        c.wait_for(matches, 90, f"the claim is {answer} {words}", poll=0.2)
    except AssertionError as e:
        e.add_note(f"the last claim was {seen}")
        raise


@contextlib.contextmanager
def blocked(c, nodes, address, port):
    """A firewall refuses the TCP connections that @nodes open to a server. The cluster needs namespaces."""
    table = f"ip latent_{port}"

    def change(rules):
        for i in nodes:
            subprocess.run(c.node(i).inside(["nft", rules]), check=True)
    change(f"add table {table}; add chain {table} out {{ type filter hook output priority 0; }}; "
           f"add rule {table} out ip daddr {address} tcp dport {port} reject with tcp reset")
    try:
        yield
    finally:
        change(f"delete table {table}")


@contextlib.contextmanager
def http_off(c, nodes):
    for i in nodes:
        c.apply(None, json.dumps({"kind": "web-server", "name": c.node(i).name, "enabled": False}))
    try:
        yield
    finally:
        for i in nodes:
            c.command(None, "web-server", "rm", c.node(i).name)


def own_mounts(node):
    """From its next start, kedged has a mount namespace, as unmounted() requires."""
    inside = node.inside
    node.inside = lambda argv: inside(["unshare", "--mount", *argv])


@contextlib.contextmanager
def unmounted(c, i, path):
    """Node @i sees an empty directory at @path."""
    inside = ["nsenter", "--mount", "--target", str(c.agent(i))]
    assert pathlib.Path(f"/proc/{c.agent(i)}/ns/mnt").readlink() != pathlib.Path("/proc/self/ns/mnt").readlink()
    subprocess.run([*inside, "mount", "-t", "tmpfs", "none", path], check=True)
    try:
        yield
    finally:
        subprocess.run([*inside, "umount", "--lazy", path], check=True)


def stored_file(c, i, source):
    """Node @i's copy of the kernel, initrd or image that was read from @source."""
    return pathlib.Path(c.node(i).dir, "images", hashlib.sha256(pathlib.Path(source).read_bytes()).hexdigest())


def damage(path):
    """Keeps its size."""
    with open(path, "r+b") as f:
        first = f.read(1)[0]
        f.seek(0)
        f.write(bytes([first ^ 1]))


@contextlib.contextmanager
def lost_file(c, nodes, source, lose=pathlib.Path.unlink):
    """@nodes lose their copies of @source. Kedge repairs that itself unless they are all that have one."""
    for i in nodes:
        lose(stored_file(c, i, source))
    try:
        yield
    finally:
        stored_file(c, nodes[0], source).write_bytes(pathlib.Path(source).read_bytes())
