# SPDX-License-Identifier: Apache-2.0
"""What to install, and how a seed file specifies it."""
import dataclasses
import itertools
import json
import re
import tempfile

from . import admin, disks, fields, host, network, time_zone
from .host import Failure, Record

HOST_KEYS = ("mac", "serial", "disk", "erase", "ssh-keys", "password-hash", "update-url", "time-zone", "prefix",
             *(key for key in network.KEYS if key != "address"))
SSH_KEY = r"(ssh|ecdsa|sk)-\S+ [\w+/=]+( .*)?"
TOKEN = r"kedge-join:\S+:[\da-f]{64}"


@dataclasses.dataclass(frozen=True)
class Plan:
    name: str
    disk: disks.Disk
    net: network.Network
    password_hash: str
    ssh_keys: list[str]
    seed: str = ""  # for kedge seed
    token: str = ""  # or for kedge join
    join_options: str = ""
    admin: str = ""  # for kedge apply, on the node that forms the cluster
    update_url: str = ""
    time_zone: str = time_zone.DEFAULT


@dataclasses.dataclass(frozen=True)
class Node:
    """A node of a seed file. @given has its host settings."""
    name: str
    mac: str
    serial: str
    token: str
    admin: str
    given: Record


def checked_seed(seed: Record) -> str:
    content = json.dumps(seed)
    with tempfile.NamedTemporaryFile(dir="/dev/shm", buffering=0) as file:
        file.write(content.encode())
        done = host.attempt("kedge", "seed", "--dry-run", file.name)
    if done.returncode != 0:  # the position is not that in the user's file
        raise Failure(re.sub(f".*{file.name}[:\\d]* ", "", done.stderr).strip())
    return content


def token_of(record: Record, key: str, required: bool = False) -> str:
    return fields.text(record, key, TOKEN, "the output of kedge token", required)


def read_nodes(content: bytes) -> tuple[list[Node], str]:
    """Also returns the seed without the installer's settings."""
    seed = fields.mapping(fields.load(content, "seed.yaml"), "seed.yaml",
                          ("cluster", "secret", "nodes", "timing", "fleet", "host", "admin"))
    common = fields.mapping(seed.pop("host", {}), "host", HOST_KEYS)
    first_user = admin.parse(seed.pop("admin")) if "admin" in seed else ""
    nodes: list[Node] = []
    for node in seed.get("nodes", []):
        fields.mapping(node, "a node", ("name", "listen", "zone", "host", "join"))
        given = common | fields.mapping(node.pop("host", {}), "a node's host", HOST_KEYS)
        mac = fields.text(given, "mac", r"(?i)([\da-f]{2}:){5}[\da-f]{2}", "the form 52:54:00:12:34:56").lower()
        serial = fields.text(given, "serial", ".+", "the machine's serial number")
        token = token_of(node, "join", "join" in node)
        node.pop("join", None)
        nodes.append(Node(node.get("name"), mac, serial, token, "" if nodes or token else first_user, given | node))
    if list(seed) == ["nodes"] and nodes and all(node.token for node in nodes):  # Kedge has the rules for the nodes
        seed |= {"cluster": "unused", "secret": "0" * 64}
    return nodes, checked_seed(seed)


def membership_of(node: Node, for_kedge: str) -> Record:
    if not node.token:
        return {"seed": for_kedge, "admin": node.admin}
    return {"token": node.token, "join_options": " ".join(f"--{key} {node.given[key]}"
                                                          for key in ("name", "listen", "zone") if node.given.get(key))}


def network_of(node: Node, interface_with_mac: str) -> network.Network:
    prefix = fields.text(node.given, "prefix", r"\d\d?", "the LAN's prefix length, such as 24", True)
    return network.parse({"interfaces": [interface_with_mac] if node.mac else []} |
                         {key: node.given[key] for key in network.KEYS if key in node.given} |
                         {"address": node.given["listen"].rpartition(":")[0] + "/" + prefix})


def login_of(node: Node) -> tuple[str, list[str]]:
    password_hash = fields.text(node.given, "password-hash", r"\$\w+\$[\w./$=]+", "the output of openssl passwd -6")
    ssh_keys = fields.texts(node.given, "ssh-keys", SSH_KEY, "public keys such as ssh-ed25519 AAAA...")
    if not password_hash and not ssh_keys:
        raise Failure("seed.yaml allows no login: set ssh-keys or password-hash")
    return password_hash, ssh_keys


def disk_of(node: Node) -> tuple[str, bool]:
    return fields.text(node.given, "disk", ".+", "a serial number or a device", True), fields.flag(node.given, "erase")


def update_url_of(node: Node) -> str:
    return fields.text(node.given, "update-url", r"https?://\S+", "an HTTP or HTTPS URL")


def time_zone_of(node: Node) -> str:
    name = fields.text(node.given, "time-zone", ".+", "a name such as Europe/Berlin")
    return time_zone.checked(name or time_zone.DEFAULT)


def check_seed(content: bytes) -> list[str]:
    """Checks all that does not depend on the machines. Returns the names of the nodes that the stick installs."""
    nodes = [node for node in read_nodes(content)[0] if node.mac or node.serial]
    if not nodes:
        raise Failure("seed.yaml matches no machine: set mac or serial in each node's host")
    for a, b in itertools.permutations(nodes, 2):
        if a.mac in ("", b.mac) and a.serial in ("", b.serial):
            raise Failure(f"nodes {a.name} and {b.name} match the same machine: give each its own mac or serial")
    tokens = [node.token for node in nodes if node.token]
    if len(set(tokens)) != len(tokens):
        raise Failure("two nodes have the same join token, which works once: run kedge token for each")
    for node in nodes:
        try:
            network_of(node, "unknown")
            login_of(node)
            disk_of(node)
            update_url_of(node)
            time_zone_of(node)
        except Failure as error:
            raise Failure(f"node {node.name}: {error}") from None
    return [node.name for node in nodes]


def from_seed(content: bytes, present: list[disks.Disk]) -> Plan:
    nodes, for_kedge = read_nodes(content)
    by_mac = {mac: name for name, mac in host.interfaces().items()}
    serial = host.read("/sys/class/dmi/id/product_serial")
    found = [n for n in nodes if (n.mac or n.serial) and n.mac in ("", *by_mac) and n.serial in ("", serial)]
    if len(found) != 1:
        raise Failure(f"this machine matches {len(found)} nodes of seed.yaml: give exactly one the serial "
                      f"'{serial}' or the mac {' or '.join(by_mac)}")
    node = found[0]
    net = network_of(node, by_mac.get(node.mac, ""))
    network.check_interfaces(net)
    return Plan(node.name, disks.select_unattended(present, *disk_of(node)), net, *login_of(node),
                update_url=update_url_of(node), time_zone=time_zone_of(node), **membership_of(node, for_kedge))
