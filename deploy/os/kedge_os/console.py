# SPDX-License-Identifier: Apache-2.0
"""The text above the login prompt."""
import time

from . import host, network, network_change

ISSUE = "/run/kedge-os/issue"
REFRESH_S = 20
HEALTH_LINES = 8


def health() -> list[str]:
    if host.is_member():
        done = host.attempt("kedge", "status", "--check")
        return (done.stdout or done.stderr or "unknown").strip().splitlines()
    if not any(host.path("/etc/kedge/" + name).exists() for name in ("seed.yaml", "join-token")):
        return ["Not in a cluster. Log in and run kedge init or kedge join."]
    log = host.attempt("journalctl", "-bq", "-n1", "-ocat", "_SYSTEMD_UNIT=kedge-seed.service",
                       "_SYSTEMD_UNIT=kedge-os-join.service").stdout.splitlines()
    return ["Forming or joining the cluster.", *log]


def status() -> host.Record:
    net = network.load(network_change.ACTIVE)
    key = host.attempt("ssh-keygen", "-lf", "/etc/ssh/ssh_host_ed25519_key.pub").stdout.split()
    return {"node": host.read("/etc/hostname"), "version": host.version(), "address": net.ip,
            "links": {name: host.read(f"/sys/class/net/{name}/carrier") == "1" for name in net.interfaces},
            "url": f"https://{host.setting(host.NODE_CONF, 'listen') or net.ip + ':7443'}/",
            "ssh_fingerprint": key[1] if key else None, "health": health()}


def in_plain_words(line: str) -> str:
    """As on a terminal. The piped output of kedge keeps the API's words."""
    return (line.replace("Any one node may fail", "The cluster survives the failure of any one node")
            .replace("fail: add two more.", "fail: add two more, or one and a witness.")
            .replace("fail: add a third.", "fail: add a third or a witness.")
            .replace("No node may fail:", "To survive the failure of a node,")
            .replace("No node may fail", "The cluster would not survive the failure of a node"))


def render(state: host.Record) -> str:
    links = ", ".join(f"{name} {'up' if is_up else 'DOWN'}" for name, is_up in state["links"].items())
    lines = [f"Kedge {state['version']} on {state['node']}", "",
             f"Address  {state['address']} ({links})",
             *(f"{'' if i else 'Health':9}{in_plain_words(line)}"
               for i, line in enumerate(state["health"][:HEALTH_LINES])),
             f"Log in   ssh root@{state['address']}, or here if root has a password",
             f"SSH key  {state['ssh_fingerprint']}",
             f"Web UI   {state['url']} (if you have no login, run: kedge ui)"]
    return "\n".join("".join(filter(str.isprintable, line)) for line in lines)


def publish() -> None:
    text = render(status()).replace("\\", "\\\\")  # agetty's escape character
    if text != host.read(ISSUE):
        host.write(ISSUE, f"\n{text}\n\n")
        host.attempt("agetty", "--reload")


def watch() -> None:
    while True:
        publish()
        time.sleep(REFRESH_S)
