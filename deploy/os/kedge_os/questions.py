# SPDX-License-Identifier: Apache-2.0
"""Builds the plan from answers on the console."""
import getpass
import secrets
from typing import Callable, TypeVar

from . import disks, fields, host, network, time_zone
from .host import Failure
from .plan import Plan, checked_seed

T = TypeVar("T")


def ask(question: str, default: str = "") -> str:
    return input(f"{question} [{default}]: " if default else question + ": ").strip() or default


def until_valid(step: Callable[[], T]) -> T:
    while True:
        try:
            return step()
        except Failure as error:
            print(error)


def ask_bridge() -> str:
    answer = ask("Bridge, for guests that need VLAN trunks or CARP (yes or no)", "no").lower()
    if answer not in ("yes", "y", "no", "n"):
        raise Failure("the answer is invalid: type yes or no")
    return "true" if answer.startswith("y") else "false"


def ask_time_zone() -> str:
    return time_zone.checked(ask("Time zone, such as Europe/Berlin; Windows guests follow it", time_zone.DEFAULT))


def ask_network() -> network.Network:
    for name, mac in host.interfaces().items():
        link = "connected" if host.read(f"/sys/class/net/{name}/carrier") == "1" else "no link"
        print(f"  {name}  {mac}  {network.start(name) or link}")
    net = network.parse({"interfaces": ask("LAN interfaces (several form a bond)").replace(",", " ").split(),
                         "address": ask("Static address outside the DHCP range, such as 10.0.12.1/24"),
                         "gateway": ask("Gateway (optional)"),
                         "dns": ask("DNS servers (optional)").replace(",", " ").split(),
                         "vlan": ask("VLAN (optional)"),
                         "bridge": until_valid(ask_bridge)})
    network.check_interfaces(net)
    network.check_unused(net, net.interfaces[0])
    return net


def seed_of(cluster: str, name: str, net: network.Network) -> str:
    return checked_seed({"cluster": cluster, "secret": secrets.token_hex(32),
                         "nodes": [{"name": name, "listen": net.ip + ":7443"}]})


def ask_name(net: network.Network) -> str:
    name = ask("Node name")
    seed_of("kedge", name, net)  # Kedge has the rules for names
    return name


def ask_cluster(name: str, net: network.Network) -> tuple[str, str]:
    """A seed, a token or neither."""
    answer = ask("Join token, 'new' for a new cluster, or 'later' to join over SSH")
    if answer == "new":
        return seed_of(ask("Cluster name", "kedge"), name, net), ""
    if answer == "later":
        return "", ""
    return "", fields.text({"the token": answer}, "the token", r"kedge-join:\S+:[\da-f]{64}",
                           "the output of kedge token", True)


def ask_password() -> str:
    password = getpass.getpass("Password for root (US keyboard): ")
    if len(password) < 12:
        raise Failure("the password is too short: use at least 12 characters")
    if getpass.getpass("Repeat the password: ") != password:
        raise Failure("the passwords differ: try again")
    return host.run("openssl", "passwd", "-6", "-stdin", stdin=password + "\n").strip()


def interview(present: list[disks.Disk]) -> Plan:
    for disk in present:
        if not disk.holds_root:
            print(f"  {disk}: {'blank' if disk.is_blank() else 'HAS DATA'}"
                  + (", cannot be booted" if disk.missing_drivers() else ""))
    for name in host.interfaces():  # to detect their links
        network.start(name)
    disk = disks.select(present, ask("Disk to install on"))
    net = until_valid(ask_network)
    zone = until_valid(ask_time_zone)
    name = until_valid(lambda: ask_name(net))
    seed, token = until_valid(lambda: ask_cluster(name, net))
    password_hash = until_valid(ask_password)
    print(f"Node {name} will have the address {net.address}. All data on {disk} will be destroyed.")
    if ask("Type 'erase' to install") != "erase":
        raise Failure("the installation is cancelled; no disk was changed")
    return Plan(name, disk, net, password_hash, [], seed=seed, token=token, time_zone=zone)
