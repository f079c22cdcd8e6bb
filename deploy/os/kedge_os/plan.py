# SPDX-License-Identifier: Apache-2.0
"""What to install, and how a seed file specifies it."""
import dataclasses
import json

from . import disks, fields, host, network
from .host import Failure, Record

HOST_KEYS = ("mac", "serial", "disk", "erase", "ssh-keys", "password-hash", "update-url", "prefix",
             *(key for key in network.KEYS if key != "address"))
SSH_KEY = r"(ssh|ecdsa|sk)-\S+ [\w+/=]+( .*)?"


@dataclasses.dataclass(frozen=True)
class Plan:
    name: str
    disk: disks.Disk
    net: network.Network
    password_hash: str
    ssh_keys: list[str]
    seed: str = ""  # for kedge seed
    token: str = ""  # or for kedge join
    update_url: str = ""


def checked_seed(seed: Record) -> str:
    content, name = json.dumps(seed), "/run/kedge-os/seed.yaml"
    host.write(name, content, 0o600)
    host.run("kedge", "seed", "--dry-run", str(host.path(name)))
    return content


def find_self(seed: Record) -> tuple[Record, Record]:
    """This machine's node and its host settings. Removes all host settings from @seed."""
    common = fields.mapping(seed.pop("host", {}), "host", HOST_KEYS)
    by_mac = {mac: name for name, mac in host.interfaces().items()}
    own_serial = host.read("/sys/class/dmi/id/product_serial")
    found = []
    for node in seed.get("nodes", []):
        fields.mapping(node, "a node", ("name", "listen", "zone", "host"))
        given = common | fields.mapping(node.pop("host", {}), "a node's host", HOST_KEYS)
        mac = fields.text(given, "mac", r"(?i)([\da-f]{2}:){5}[\da-f]{2}", "the form 52:54:00:12:34:56").lower()
        serial = fields.text(given, "serial", ".+", "the machine's serial number")
        if (mac or serial) and mac in ("", *by_mac) and serial in ("", own_serial):
            found.append((node, {"interfaces": [by_mac[mac]] if mac else []} | given))
    if len(found) != 1:
        raise Failure(f"this machine matches {len(found)} nodes of seed.yaml: give exactly one the serial "
                      f"'{own_serial}' or the mac {' or '.join(by_mac)}")
    return found[0]


def from_seed(content: bytes, present: list[disks.Disk]) -> Plan:
    seed = fields.mapping(fields.load(content, "seed.yaml"), "seed.yaml",
                          ("cluster", "secret", "nodes", "fleet", "host"))
    node, given = find_self(seed)
    for_kedge = checked_seed(seed)
    prefix = fields.text(given, "prefix", r"\d\d?", "the LAN's prefix length, such as 24", True)
    net = network.parse({key: given[key] for key in network.KEYS if key in given} |
                        {"address": node["listen"].rpartition(":")[0] + "/" + prefix})
    network.check_interfaces(net)
    password_hash = fields.text(given, "password-hash", r"\$\w+\$[\w./$=]+", "the output of openssl passwd -6")
    ssh_keys = fields.texts(given, "ssh-keys", SSH_KEY, "public keys such as ssh-ed25519 AAAA...")
    if not password_hash and not ssh_keys:
        raise Failure("seed.yaml allows no login: set ssh-keys or password-hash")
    disk = disks.select_unattended(present, fields.text(given, "disk", ".+", "a serial number or a device", True),
                                   fields.text(given, "erase", "true|false", "true or false") == "true")
    return Plan(node["name"], disk, net, password_hash, ssh_keys, seed=for_kedge,
                update_url=fields.text(given, "update-url", r"https?://\S+", "an HTTP or HTTPS URL"))
