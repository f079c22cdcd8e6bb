# SPDX-License-Identifier: Apache-2.0
"""The host's LAN settings, and their translation for systemd-networkd."""
import dataclasses
import ipaddress
from typing import Any

from . import fields, host
from .host import Failure, Record

SAVED = "/etc/kedge-os/network.yaml"
KEYS = ("interfaces", "address", "gateway", "dns", "ntp", "bond", "vlan", "mtu", "bridge", "bridge-vlans")
BRIDGE = "br0"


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
    bridge: bool
    bridge_vlans: list[str]

    @property
    def ip(self) -> str:
        return self.address.partition("/")[0]

    @property
    def trunk(self) -> str:
        return "bond0" if self.bond else self.interfaces[0]

    @property
    def device(self) -> str:
        """The one with the address."""
        if self.bridge:
            return BRIDGE
        return "vlan" + self.vlan if self.vlan else self.trunk

    def record(self) -> Record:
        return {key.replace("_", "-"): value for key, value in dataclasses.asdict(self).items() if value}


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


def check_bridge(net: Network) -> None:
    if net.bridge_vlans and not net.bridge:
        raise Failure("bridge-vlans needs a bridge: set bridge: true, or remove it")
    for vlans in net.bridge_vlans:
        first, _, last = vlans.partition("-")
        if not int(first) <= int(last or first) <= 4094:
            raise Failure(f"bridge-vlans has the invalid entry {vlans}: use 1 to 4094, with the lower number first")


def parse(value: Any) -> Network:
    given = fields.mapping(value, "the network", KEYS)
    names = fields.texts(given, "interfaces", r"[\w-]{1,15}", "names such as enp1s0")
    if not names or len(set(names)) != len(names):
        raise Failure("interfaces is empty or has a name twice: list each LAN interface once")
    bond = fields.text(given, "bond", r"active-backup|802\.3ad", "active-backup or 802.3ad")
    net = Network(interfaces=names,
                  address=fields.text(given, "address", r"[\d.]+/\d+", "a static one, such as 10.0.12.1/24", True),
                  gateway=fields.text(given, "gateway", r"[\d.]+", "an IPv4 address"),
                  dns=fields.texts(given, "dns", r"[\da-fA-F:.]+", "IP addresses"),
                  ntp=fields.texts(given, "ntp", r"[\w:.-]+", "host names or IP addresses"),
                  bond=bond or ("active-backup" if len(names) > 1 else ""),
                  vlan=fields.number(given, "vlan", 1, 4094),
                  mtu=fields.number(given, "mtu", 1280, 9216),
                  bridge=fields.flag(given, "bridge"),
                  bridge_vlans=fields.texts(given, "bridge-vlans", r"[1-9]\d{0,3}(-[1-9]\d{0,3})?",
                                            "a list such as [10, 20-29]"))
    check_addresses(net)
    check_bridge(net)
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


def own_mac(interface: str) -> str:
    """Not the one that a bond gave it. Empty if the interface is absent."""
    directory = "/sys/class/net/" + interface
    return host.read(directory + "/bonding_slave/perm_hwaddr") or host.read(directory + "/address")


def port_vlans(net: Network) -> list[str]:
    """Inside the bridge, the switch's untagged frames are VLAN 1, unless the LAN uses that tag."""
    untagged = ["PVID=no"] if net.vlan == "1" else ["PVID=1", "EgressUntagged=1"]
    return [*("VLAN=" + vlans for vlans in [net.vlan or "1", *(net.bridge_vlans or ["1-4094"])]), *untagged]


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
    if net.bridge:
        # The default PVID puts both the host and the guests of the network "lan" into the LAN's VLAN.
        mac = own_mac(net.interfaces[0])
        device(BRIDGE, "bridge", *(["MACAddress=" + mac] if mac else []),
               "[Bridge]", "STP=no", "VLANFiltering=yes", f"DefaultPVID={net.vlan or 1}")
        link(net.trunk, "Bridge=" + BRIDGE, "[BridgeVLAN]", *port_vlans(net))
    elif net.vlan:
        device(net.device, "vlan", "[VLAN]", "Id=" + net.vlan)
        link(net.trunk, "VLAN=" + net.device)
    link(net.device, "Address=" + net.address, *(["Gateway=" + net.gateway] if net.gateway else []),
         *("NTP=" + server for server in net.ntp))
    return {name: "\n".join(lines) + "\n" for name, lines in files.items()}
