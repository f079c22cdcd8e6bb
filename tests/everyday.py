# SPDX-License-Identifier: Apache-2.0
"""The everyday tasks that must work however Kedge was installed. The test serves the mirror and the registry."""
import dataclasses
import gzip
import hashlib
import json
import pathlib
import shlex
import subprocess
import tempfile
import time
from collections.abc import Callable
from typing import Any

from cluster.imports import appliances

GREETING, SYSTEM = "the disk boots", "debian-13"


@dataclasses.dataclass
class Site:
    sh: Callable[[str], str]
    node: str
    server: str
    on_lan: tuple[str, ...]
    patience_s: int
    files: pathlib.Path

    def ask(self, command: str) -> Any:
        return json.loads(self.sh(f"kedge {command} --json"))

    def apply(self, **document: Any) -> None:
        self.sh(f"echo {shlex.quote(json.dumps(document))} | kedge apply -f - --wait --timeout {self.patience_s}s")

    def names(self, kind: str) -> set[str]:
        return {row["name"] for row in self.ask(kind + " ls")[kind + "s"]}

    def publish(self, path: str, data: bytes) -> str:
        """Returns the checksum, which also replaces {} in @path."""
        checksum = hashlib.sha256(data).hexdigest()
        file = self.files / path.format(checksum)
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_bytes(data)
        return checksum

    def curl(self, *argv: str) -> str:
        return subprocess.run([*self.on_lan, "curl", "-sS", "--noproxy", "*", "--max-time", str(self.patience_s),
                               *argv], stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, check=False).stdout

    def until(self, text: str, read: Callable[[], str]) -> None:
        end = time.monotonic() + self.patience_s
        while text not in (last := read()):
            assert time.monotonic() < end, f"no '{text}' in: {last}\n{self.sh('kedge job ls')}"
            time.sleep(0.3)

    def boot(self, vm: str) -> None:
        self.sh(f"kedge vm start {vm}")
        self.until(GREETING, lambda: self.sh(f"kedge vm logs {vm} || true"))
        self.sh(f"kedge vm kill {vm}")
        self.until("stopped", lambda: self.ask("vm show " + vm)["vm"]["state"])


def disk() -> bytes:
    """Prints GREETING on the serial port, and halts."""
    code = b"\xba\xf8\x03" + b"".join(b"\xb0%c\xee" % byte for byte in GREETING.encode() + b"\r\n") + b"\xfa\xf4"
    return (code.ljust(510, b"\0") + b"\x55\xaa").ljust(4 << 20, b"\0")


def add_catalog_image(site: Site) -> None:
    entry, = (entry for entry in site.ask("image catalog")["images"] if entry["name"] == SYSTEM)
    checksum = site.publish(entry["file"], appliances.convert(disk(), site.files / "disk", "qcow2"))
    site.publish(entry["checksums"], f"{checksum}  {entry['file']}\n".encode())
    site.sh(f"kedge image add {SYSTEM} --mirror http://{site.server} --timeout {site.patience_s}s")


def run_vm(site: Site) -> None:
    site.apply(kind="vm", name="daily", memory="64MiB", run=False, networks=[],
               disks=[{"name": "root", "size": "4MiB", "image": SYSTEM, "replicas": min(2, len(site.names("node")))}])
    site.boot("daily")


def use_snapshot(site: Site) -> None:
    site.sh("kedge snapshot create daily first && kedge snapshot rollback daily first && "
            "kedge vm clone daily@first daily-copy")
    site.boot("daily-copy")
    for point in site.ask("snapshot ls daily")["snapshots"]:
        site.sh("kedge snapshot rm daily " + point["snapshot"])


def import_ova(site: Site) -> None:
    vmdk = appliances.convert(disk(), site.files / "disk", "vmdk", "subformat=streamOptimized")
    ova = appliances.tar({"a.ovf": appliances.ovf("x", ["a.vmdk"]).encode(), "a.vmdk": vmdk})
    site.apply(kind="ova-import", name="daily-ova", url=f"http://{site.server}/a.ova",
               sha256=site.publish("a.ova", ova))
    site.boot("daily-ova")
    site.sh("kedge ova-import rm daily-ova")


def pull_container(site: Site) -> None:
    """Through REST, as the web UI does, because the command line would pull the image itself."""
    def blob(data: bytes) -> dict[str, Any]:
        return {"digest": "sha256:" + site.publish("v2/app/blobs/sha256:{}", data), "size": len(data)}

    manifest = {"config": blob(b'{"os": "linux", "architecture": "amd64", "config": {"Cmd": ["/app"]}}'),
                "layers": [blob(gzip.compress(appliances.tar({"app": b""})))]}
    digest = site.publish("v2/app/manifests/v1", json.dumps(manifest).encode())
    site.apply(kind="container-registry", name="daily", host=site.server, insecure=True)
    site.publish("ca.crt", site.sh('cat "${KEDGE_DIR:-/var/lib/kedge}/pki/ca.crt"').encode())
    login = "--cacert", f"{site.files}/ca.crt", "--oauth2-bearer", site.ask("user token daily --role admin")["token"]
    vm = {"kind": "vm", "name": "daily-app", "memory": "128MiB", "run": False, "networks": [],
          "container": {"image": f"docker://{site.server}/app:v1", "space": "1MiB"}}
    site.sh("kedge ui")
    site.until("<html", lambda: site.curl(*login, f"https://{site.node}/"))
    site.until('"changes"', lambda: site.curl(*login, "--json", json.dumps({"documents": [vm]}),
                                              f"https://{site.node}/v1/rpc/resource.apply"))
    assert site.ask("vm show daily-app")["vm"]["container"]["digest"] == "sha256:" + digest
    site.sh("kedge container-registry rm daily && kedge user rm daily --remove-last-admin && kedge ui --off")


TASKS = (add_catalog_image, run_vm, use_snapshot, import_ova, pull_container)


def remove_others(site: Site, kind: str, kept: set[str]) -> None:
    def attempt() -> str:
        left = site.names(kind) - kept
        return site.sh("".join(f"kedge {kind} rm {name}; " for name in left) + "true") if left else "none is left"

    site.until("none is left", attempt)


def perform(sh: Callable[[str], str], node: str, server: str, on_lan: tuple[str, ...] = (),
            patience_s: int = 180) -> None:
    """@sh runs a script on the node that listens at @node, and raises if it fails. @server is a free IP:PORT that all
    nodes can reach. @on_lan precedes the commands that use these addresses."""
    with tempfile.TemporaryDirectory(prefix="kt-everyday-") as files, \
            subprocess.Popen([*on_lan, "busybox", "httpd", "-f", "-p", server, "-h", files]) as httpd:
        try:
            site = Site(sh, node, server, on_lan, patience_s, pathlib.Path(files))
            site.until("404 Not Found", lambda: site.curl(f"http://{server}/"))
            before = {kind: site.names(kind) for kind in ("vm", "volume", "image")}
            for task in TASKS:
                task(site)
            for kind, kept in before.items():
                remove_others(site, kind, kept)
        finally:
            httpd.kill()
