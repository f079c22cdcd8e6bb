# SPDX-License-Identifier: Apache-2.0
"""Builds the plan from answers on the console."""
import getpass
import secrets
from typing import Callable, TypeVar

from . import admin, clock, disks, host, network, time_zone
from .host import Failure
from .plan import Plan, checked_seed, token_of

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


def ask_time(zone: str) -> None:
    shown = clock.now(zone)
    answer = ask(f"Time in {zone}", shown)
    if answer != shown:
        clock.correct(answer, zone)


def ask_network() -> network.Network:
    for name, mac in host.interfaces().items():
        link = "connected" if host.read(f"/sys/class/net/{name}/carrier") == "1" else "no link"
        print(f"  {name}  {mac}  {network.start(name) or link}")
    net = network.parse({"interfaces": ask("LAN interfaces (several form a bond)").replace(",", " ").split(),
                         "address": ask("Static address outside the DHCP range, such as 10.0.12.1/24"),
                         "gateway": ask("Gateway (optional)"),
                         "dns": ask("DNS servers (optional)").replace(",", " ").split(),
                         "ntp": ask("NTP servers (optional; otherwise Debian's pool)").replace(",", " ").split(),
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
    return "", token_of({"the token": answer}, "the token", True)


def ask_password(users: str) -> str:
    password = admin.checked_password(getpass.getpass(f"Password for {users} (US keyboard): "))
    if getpass.getpass("Repeat the password: ") != password:
        raise Failure("the passwords differ: try again")
    return password


def content_of(disk: disks.Disk) -> str:
    if disk.is_blank():
        return "blank"
    found = disk.installation()
    return "HAS DATA: " + (found.value if found != disks.Installation.NONE else ", ".join(disk.content) or "partitions")


def interview(present: list[disks.Disk]) -> Plan:
    for disk in present:
        if not disk.holds_root:
            print(f"  {disk}: {content_of(disk)}" + (", cannot be booted" if disk.missing_drivers() else ""))
    for name in host.interfaces():  # to detect their links
        network.start(name)
    disk = disks.select(present, ask("Disk to install on"))
    net = until_valid(ask_network)
    zone = until_valid(ask_time_zone)
    until_valid(lambda: ask_time(zone))
    name = until_valid(lambda: ask_name(net))
    seed, token = until_valid(lambda: ask_cluster(name, net))
    password = until_valid(lambda: ask_password(f"root, and for {admin.NAME} in the web UI" if seed else "root"))
    password_hash = host.run("openssl", "passwd", "-6", "-stdin", stdin=password + "\n").strip()
    print(f"Node {name} will have the address {net.address}. All data on {disk} will be destroyed.")
    if ask("Type 'erase' to install") != "erase":
        raise Failure("the installation is cancelled; no disk was changed")
    return Plan(name, disk, net, password_hash, [], seed=seed, token=token, time_zone=zone,
                admin=admin.documents(admin.NAME, admin.hash_of(password)) if seed else "")
