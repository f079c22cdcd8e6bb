# SPDX-License-Identifier: Apache-2.0
"""The host's LAN settings, and their translation for systemd-networkd."""
import dataclasses
import ipaddress
from typing import Any

from . import fields, host
from .host import Failure, Record

SAVED = "/etc/kedge-os/network.yaml"
KEYS = ("interfaces", "address", "gateway", "dns", "ntp", "bond", "vlan", "mtu")


@dataclasses.dataclass(frozen=True)
class Network:
    interfaces: list[str]
    address: str
    gateway: str
    dns: list[str]
    ntp: list[str]
    bond: str
    vlan: str
    mtu: str

    @property
    def ip(self) -> str:
        return self.address.partition("/")[0]

    @property
    def trunk(self) -> str:
        return "bond0" if self.bond else self.interfaces[0]

    @property
    def device(self) -> str:
        """The one with the address."""
        return "vlan" + self.vlan if self.vlan else self.trunk

    def record(self) -> Record:
        return {key: value for key, value in dataclasses.asdict(self).items() if value}


def check_addresses(net: Network) -> None:
    try:
        own = ipaddress.IPv4Interface(net.address)
        gateway = ipaddress.IPv4Address(net.gateway) if net.gateway else None
        for server in net.dns:
            ipaddress.ip_address(server)
    except ValueError as error:
        raise Failure(f"invalid IP address: {error}") from None
    if own.ip in (own.network[0], own.network[-1]) or own.ip.is_loopback or own.ip.is_multicast:
        raise Failure(f"address {net.address} is not a host address: check it and its prefix length")
    if gateway and (gateway not in own.network or gateway == own.ip):
        raise Failure(f"gateway {gateway} is not another host in {own.network}: check it and the prefix length")


def parse(value: Any) -> Network:
    given = fields.mapping(value, "the network", KEYS)
    names = fields.texts(given, "interfaces", r"[\w-]{1,15}", "names such as enp1s0")
    if not names or len(set(names)) != len(names):
        raise Failure("interfaces is empty or has a name twice: list each LAN interface once")
    bond = fields.text(given, "bond", r"active-backup|802\.3ad", "active-backup or 802.3ad")
    net = Network(interfaces=names,
                  address=fields.text(given, "address", r"[\d.]+/\d+", "the form 10.0.12.1/24", True),
                  gateway=fields.text(given, "gateway", r"[\d.]+", "an IPv4 address"),
                  dns=fields.texts(given, "dns", r"[\da-fA-F:.]+", "IP addresses"),
                  ntp=fields.texts(given, "ntp", r"[\w:.-]+", "host names or IP addresses"),
                  bond=bond or ("active-backup" if len(names) > 1 else ""),
                  vlan=fields.number(given, "vlan", 1, 4094),
                  mtu=fields.number(given, "mtu", 1280, 9216))
    check_addresses(net)
    return net


def load(name: str) -> Network:
    return parse(fields.load(host.path(name).read_bytes(), name))


def start(interface: str) -> str:
    """Returns the error, if any. Many drivers load their firmware only now."""
    done = host.attempt("ip", "link", "set", interface, "up")
    return f"cannot start ({done.stderr.strip()})" if done.returncode else ""


def check_interfaces(net: Network) -> None:
    present = host.interfaces()
    for name in net.interfaces:
        if name not in present:
            raise Failure(f"interface {name} does not exist: use one of {', '.join(present)}")
        if error := start(name):
            raise Failure(f"interface {name} {error}: use another one, or add its firmware to the image with --include")


def check_unused(net: Network, device: str) -> None:
    if "reply from" in host.attempt("arping", "-D", "-w2", "-I", device, net.ip).stdout:
        raise Failure(f"address {net.ip} belongs to another machine: use a free one")


def render(net: Network) -> dict[str, str]:
    """The files for networkd. The address stays without a carrier, which second links need."""
    files = {}

    def link(name: str, *settings: str) -> None:
        files[f"50-kedge-{name}.network"] = [
            "[Match]", "Name=" + name, "[Link]", f"MTUBytes={net.mtu or 1500}",
            "RequiredForOnline=" + ("no-carrier" if name == net.device else "no"),
            "[Network]", "ConfigureWithoutCarrier=yes", "LinkLocalAddressing=no", "IPv6AcceptRA=no", *settings]

    def device(name: str, kind: str, *settings: str) -> None:
        files[f"50-kedge-{name}.netdev"] = ["[NetDev]", "Name=" + name, "Kind=" + kind, *settings]

    if net.bond:
        lacp = ["LACPTransmitRate=fast", "TransmitHashPolicy=layer3+4"] if net.bond == "802.3ad" else []
        device(net.trunk, "bond", "[Bond]", "Mode=" + net.bond, "MIIMonitorSec=100ms", *lacp)
        for name in net.interfaces:
            link(name, "Bond=" + net.trunk)
    if net.vlan:
        device(net.device, "vlan", "[VLAN]", "Id=" + net.vlan)
        link(net.trunk, "VLAN=" + net.device)
    link(net.device, "Address=" + net.address, *(["Gateway=" + net.gateway] if net.gateway else []),
         *("NTP=" + server for server in net.ntp))
    return {name: "\n".join(lines) + "\n" for name, lines in files.items()}
