# SPDX-License-Identifier: Apache-2.0
"""Steps of install.py: pulls, imports and other everyday tasks in the sandbox of the packaged unit."""
import hashlib
import io
import json
import pathlib
import shutil
import tarfile

import everyday
import install_gitops
from cluster.imports import appliances
from machines import ROOT, Lab, run, wait_for

HOST = "10.77.0.1:8082"
# Serves one HTTP request on its standard input, with the file that the path ends in.
SERVER = r"""read -r _ target _
while read -r _ value && [ -n "$value" ]; do :; done
printf 'HTTP/1.0 200 OK\r\n\r\n'
cat "/srv/builds/${target##*/}"
"""
# Through git, because the command line would pull the image itself.
APPLY = """set -e
ssh-keygen -q -t ed25519 -N '' -f /srv/builder
cd /srv/apps
git init -q -b main
git add .
git -c user.name=Otto -c user.email=otto@example.com -c gpg.format=ssh commit -q -S/srv/builder -m first
echo "{kind: source, name: apps, role: admin, url: 'http://10.77.0.1:8083/apps', signers: $(cat /srv/builder.pub)}" |
    kedge apply -f -
kedge source sync apps --timeout 100s || { kedge job ls; exit 1; }
"""


def layer() -> bytes:
    """The unit forbids real set-user-ID files."""
    data = io.BytesIO()
    with tarfile.open(fileobj=data, mode="w:gz") as archive:
        for name, kind, mode in (("mail", tarfile.DIRTYPE, 0o2775), ("mail/box", tarfile.DIRTYPE, 0o755),
                                 ("sudo", tarfile.REGTYPE, 0o4111)):
            entry = tarfile.TarInfo(name)
            entry.type, entry.mode = kind, mode
            archive.addfile(entry)
    return data.getvalue()


def publish(srv: pathlib.Path) -> None:
    def blob(data: bytes) -> dict:
        digest = "sha256:" + hashlib.sha256(data).hexdigest()
        (srv / "builds" / digest).write_bytes(data)
        return {"digest": digest, "size": len(data)}

    for name in ("builds", "apps"):
        (srv / name).mkdir()
    (srv / "builds/v1").write_text(json.dumps({"config": blob(b'{"os": "linux", "architecture": "amd64"}'),
                                               "layers": [blob(layer())]}))
    disk = appliances.convert(appliances.content(1), srv / "a.vmdk", "vmdk", "subformat=streamOptimized")
    ova = blob(appliances.tar({"a.ovf": appliances.ovf("x", ["a.vmdk"]).encode(), "a.vmdk": disk}))["digest"]
    (srv / "apps/all.yaml").write_text("\n---\n".join(map(json.dumps, [
        {"kind": "container-registry", "name": "own", "host": HOST, "insecure": True},
        {"kind": "vm", "name": "app", "memory": "128MiB", "run": False, "networks": [],
         "container": {"image": f"docker://{HOST}/app:v1", "space": "1MiB"}},
        {"kind": "ova-import", "name": "wall", "url": f"http://{HOST}/{ova}", "sha256": ova[7:]}])))


def everyday_tasks(lab: Lab, *_: str) -> None:
    """Follows build_on_a_node(), which provides the containers' kernel."""
    run("ip", "-n", lab.netns, "link", "set", "lo", "up")
    run("ip", "-n", lab.netns, "addr", "add", "10.77.0.253/24", "dev", "br0")
    everyday.perform(lab.machines[1].sh, "10.77.0.1:7443", "10.77.0.253:8084", ("ip", "netns", "exec", lab.netns))
    run("ip", "-n", lab.netns, "addr", "del", "10.77.0.253/24", "dev", "br0")


def build_on_a_node(lab: Lab, *_: str) -> None:
    n1 = lab.machines[1]
    kernel = pathlib.Path(run("env", f"XDG_CACHE_HOME={ROOT}/build/cache",
                              ROOT + "/features/containers/kedge-container.sh", "kernel").strip())
    for machine in lab.machines.values():  # they cannot download it
        shutil.copytree(kernel, f"{machine.root}/srv/build-cache/kedge/container/{kernel.name}")
        machine.sh("chown -R kedge-worker /srv/build-cache && mv /srv/build-cache /var/lib/kedge/images")
    publish(pathlib.Path(n1.root, "srv"))
    for port, script in ((8082, SERVER), (8083, install_gitops.SERVER)):
        pathlib.Path(n1.root, f"srv/{port}.sh").write_text(script, encoding="utf-8")
        n1.sh(f"systemd-run --unit p{port} systemd-socket-activate -l 10.77.0.1:{port} -a --inetd sh /srv/{port}.sh")
        wait_for(lambda p=port: f":{p}" in n1.sh("ss -ltn"), 30, "the server listens")
    n1.sh(APPLY)
    root, = (i for i in json.loads(n1.sh("kedge image ls --json"))["images"] if i["name"].endswith("-root"))
    listing = lab.machines[int(root["nodes"][0][1:])].sh(
        "debugfs -R 'ls -p rootfs' /var/lib/kedge/images/" + root["digest"])
    assert "/104111/0/0/sudo/" in listing and "/042775/0/0/mail/" in listing, listing
    wait_for(lambda: "imported" in n1.sh("kedge ova-import show wall"), 90, "the import has created its VM")
    n1.sh("kedge source rm apps && kedge ova-import rm wall && kedge container-registry rm own && "
          "kedge vm rm app && kedge vm rm wall && systemctl stop p8082 p8083")
    wait_for(lambda: not json.loads(n1.sh("kedge vm ls --json"))["vms"], 30, "the VMs are deleted")
    for volume in json.loads(n1.sh("kedge volume ls --json"))["volumes"]:
        n1.sh("kedge volume rm " + volume["name"])
    for image in json.loads(n1.sh("kedge image ls --json"))["images"]:
        wait_for(lambda name=image["name"]: name not in n1.sh(f"kedge image rm {name} >/dev/null 2>&1; kedge image ls"),
                 60, "the job's image is deleted")
