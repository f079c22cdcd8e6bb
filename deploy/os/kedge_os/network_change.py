# SPDX-License-Identifier: Apache-2.0
"""Tries new LAN settings, and saves them only if the node works with them.

networkd's files, resolv.conf and the node's listen address all derive from one saved file. restore() derives them
again at boot and after every trial, however it ended, so replacing that file is the only commit point.
"""
import os
import re
import sys
import tempfile

from . import fields, host, names, network
from .host import Failure
from .network import Network

ACTIVE = "/run/kedge-os/network.yaml"
INCOMPLETE = "/run/kedge-os/network.incomplete"
NETWORKD = "/run/systemd/network"
UNIT = "kedge-os-network-trial"
STEADY_S = 10  # longer than a lease from before the change can last


def write_files(net: Network) -> None:
    for old in host.path(NETWORKD).glob("50-kedge-*"):
        old.unlink()
    for name, content in network.render(net).items():
        host.write(f"{NETWORKD}/{name}", content)
    host.write(ACTIVE, fields.dump(net.record()))
    resolver = "\n".join("nameserver " + server for server in net.dns)
    if host.read("/etc/resolv.conf") != resolver:
        host.write("/etc/resolv.conf", resolver + "\n")
    conf = host.read(host.NODE_CONF)
    moved = re.sub(r"(?m)^(listen\s*=\s*)[\d.]+(?=:)", r"\g<1>" + net.ip, conf, count=1)
    if moved != conf:
        host.write(host.NODE_CONF, moved + "\n", host.path(host.NODE_CONF).stat().st_mode & 0o777)


def layout(net: Network) -> tuple[str, ...]:
    """What a VLAN device or a bridge was created from."""
    return net.device, net.trunk, net.vlan, net.interfaces[0] if net.bridge else ""


def release_vlans(port: str) -> None:
    """The VLAN devices that Kedge leaves on a former uplink would receive their frames instead of the bridge."""
    for upper in list(host.path("/sys/class/net/" + port).glob("upper_*")):
        name = upper.name.removeprefix("upper_")
        if host.setting(f"/sys/class/net/{name}/uevent", "DEVTYPE") == "vlan":
            host.attempt("ip", "link", "del", name)


def activate(net: Network) -> None:
    old = network.load(ACTIVE)
    host.write(INCOMPLETE, "")
    # networkd neither deletes a device nor changes a bond's mode. After a failed trial the devices may not exist.
    host.attempt("ip", "address", "del", old.address, "dev", old.device)
    if old.device != old.trunk and layout(old) != layout(net):
        host.attempt("ip", "link", "del", old.device)
    if old.bond and old.bond != net.bond:
        host.attempt("ip", "link", "del", old.trunk)
    write_files(net)
    host.run("systemctl", "restart", "systemd-networkd")
    host.attempt("systemctl", "restart", "kedged")  # which ends the drain; a failure shows as a missing lease
    host.path(INCOMPLETE).unlink()


def restore() -> None:
    saved = network.load(network.SAVED)
    if not host.path(ACTIVE).exists():
        try:
            names.restore()  # first, because a bridge gets the MAC address of a named interface
        finally:
            write_files(saved)
    elif network.load(ACTIVE) != saved or host.path(INCOMPLETE).exists():
        activate(saved)


def find_problem(net: Network) -> str:
    """A lease alone proves too little: a single node always has one, and second links can carry it."""
    if net.address not in host.attempt("ip", "-brief", "address", "show", net.device).stdout.split():
        return f"{net.device} did not get its address"
    if net.bridge and not host.path(f"/sys/class/net/{net.device}/brif/{net.trunk}").exists():
        return f"{net.trunk} did not join {net.device}, which it cannot while VMs use it"
    view = host.status()
    own = host.leased_node(view)
    if host.is_member() and not own:
        return "the node did not regain its lease"
    peers = [n["address"].rpartition(":")[0] for n in view.get("nodes", []) if n != own and n["role"] != "witness"]
    neighbours = [net.gateway] if net.gateway else peers
    if neighbours and not any(host.succeeds("arping", "-qf", "-w2", "-I", net.device, ip) for ip in neighbours):
        if own.get("state") == "up":  # the restart ended the drain, and VMs must not return before a revert
            host.attempt("kedge", "node", "drain", "--timeout", "10s")
        return f"{', '.join(neighbours)} did not respond on {net.device}"
    return ""


def trial(net: Network, timeout_s: int) -> None:
    activate(net)
    problem = host.settle(lambda: find_problem(net), timeout_s, STEADY_S)
    if problem:
        raise Failure(f"the network change is reverted, because {problem}: check the settings and the switch")
    host.write(network.SAVED, fields.dump(net.record()))
    if net.bridge:
        release_vlans(net.trunk)
    host.attempt("kedge", "node", "undrain", host.setting(host.NODE_CONF, "name"))


def apply(net: Network, timeout_s: int, force: bool) -> None:
    """The trial is a unit of its own, so that it outlives the SSH session that it cuts."""
    network.check_interfaces(net)
    if host.succeeds("systemctl", "-q", "is-active", UNIT):
        raise Failure("another network change is in progress: wait until it ends")
    saved = network.load(network.SAVED)
    if net == saved:
        return
    if net.ip != saved.ip:
        network.check_unused(net, saved.device)
    if host.is_member() and not force:
        try:
            host.run("kedge", "node", "drain")
        except Failure as error:
            raise Failure(f"{error}\nThe network is unchanged: stop the node's VMs, or use --force") from None
    print(f"Trying the settings for up to {timeout_s} s. If the session ends, see kedge-os network show.",
          file=sys.stderr)
    with tempfile.NamedTemporaryFile("r", dir=host.path(os.path.dirname(ACTIVE))) as errors:
        done = host.attempt("systemd-run", "--quiet", "--wait", "--collect", "--unit", UNIT,
                            "-p", f"RuntimeMaxSec={timeout_s + 120}", "-p", "StandardError=append:" + errors.name,
                            "-p", "ExecStopPost=/usr/bin/kedge-os network restore",
                            "/usr/bin/kedge-os", "network", "trial", fields.dump(net.record()), str(timeout_s))
        if net != network.load(network.SAVED):
            raise Failure((errors.read() or done.stderr).removeprefix("kedge-os: ").strip() or
                          f"the network change was interrupted and is reverted: see journalctl -u {UNIT}")
