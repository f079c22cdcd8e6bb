#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""The host image under OVMF, from a disk with LVM to the fallback from a broken update.

usage: tests/features/os/emulated_image.py [DEB]      without a package for Debian 13, it builds one
"""
import json
import os
import pathlib
import re
import subprocess
import sys
import tempfile
import time
import zlib

ROOT = pathlib.Path(__file__).resolve().parents[3]
sys.path.insert(0, str(ROOT / "tests"))
import everyday  # noqa: E402
import machines  # noqa: E402
from machines import run  # noqa: E402
from uefi_machine import ADDRESS, CABLE, GATEWAY, MACS, NICS, PATIENCE_S, Machine, wire  # noqa: E402

BUILD = os.environ.get("KEDGE_BUILD", str(ROOT / "build/dev"))
EMULATION = ("console=ttyS0 no_timer_check mitigations=off norandmaps cryptomgr.notests init_on_alloc=0 nosoftlockup "
             "udev.children_max=2 systemd.show_status=error systemd.default_timeout_start_sec=600 "
             "systemd.default_device_timeout_sec=600 rd.timeout=900")
BACK_END = "/usr/libexec/kedge/kedge-update"
FIRST, GOOD, BROKEN = 1, 2, 3
PASSWORD = "correct horse battery"
VM = b"""kind: vm
name: counter
vcpus: 1
memory: 128MiB
disks: [{name: root, size: 16MiB, replicas: 1, image: counter}]
networks: []
"""


def create_keys(work):
    (work / "gnupg").mkdir(0o700)
    for name in ("owner", "stranger"):
        run("gpg", "--batch", "--passphrase", "", "--quick-gen-key", name + "@example.org", "ed25519", "sign", "never")


def build(work, package, revision):
    more = [] if revision == FIRST else ["--no-installer"]
    if revision == BROKEN:
        kedged = work / "broken/usr/libexec/kedge/kedged"
        kedged.parent.mkdir(parents=True, exist_ok=True)
        kedged.write_text("#!/bin/sh\nexit 2\n")
        kedged.chmod(0o755)
        more += ["--files", str(work / "broken")]
    run(str(ROOT / "deploy/os/build.sh"), "--package", package, "--key", "owner@example.org", "--revision",
        str(revision), "--url", f"http://{GATEWAY}:8000/", "--out", str(work), "--cache", str(work / "cache"),
        "--cmdline", EMULATION, *more)


def version(m, revision):
    return next(m.dir.parent.glob(f"updates/kedge_*-{revision}.efi")).stem.removeprefix("kedge_")


def finish_installation(m):
    assert m.expect("Kedge is installed|Not installed.*\n|Traceback") == "Kedge is installed", m.console()
    m.expect("reboot: Restarting")
    assert (m.dir / "bystander").stat().st_blocks == 0, "a disk that was not named was written"


def install_from_seed(m):
    m.create()
    run("cp", str(next(m.dir.parent.glob("kedge-installer_*.img"))), "stick", cwd=m.dir)
    (m.dir / "seed.yaml").write_text(f"""cluster: shop
secret: {os.urandom(32).hex()}
admin: {{password: {PASSWORD}}}
host:
  prefix: 24
  time-zone: Asia/Tokyo
  gateway: {GATEWAY}
  interfaces: [{NICS[0]}, {NICS[1]}]
  ssh-keys: [{(m.dir / "key.pub").read_text().strip()}]
nodes:
  - {{name: n1, listen: "{ADDRESS}:7443", host: {{mac: "{MACS[0]}", disk: TARGET, erase: true}}}}
""")
    run("mcopy", "-i", "stick@@1M", "seed.yaml", "::", cwd=m.dir)
    written = (m.dir / "used").stat().st_mtime_ns
    m.start()
    m.expect("clock shows 20")
    finish_installation(m)
    assert (m.dir / "used").stat().st_mtime_ns == written, "the installer has written to another volume group"


def identity(m):
    return m.sh("cat /etc/machine-id /sys/class/net/bond0/address /proc/sys/kernel/hostname; cksum /srv/*")


def form_cluster(m):
    m.expect(f"ssh root@{ADDRESS}")
    m.eventually("test ! -e /etc/kedge/seed.yaml")
    m.eventually("kedge timing set wan")  # longer leases, for the slow machine
    m.prints("kedge status", "shop")
    m.expect("emulates its guests")  # the health, on the console
    m.prints("findmnt -no FSTYPE /var", "xfs")
    m.prints("veritysetup status root", "verified")
    m.prints("veritysetup status root", "data device: /dev/nvme")
    m.refuses("touch /usr/file", "Read-only")
    m.prints("systemctl is-system-running --wait || systemctl --failed", "running")


def log_in_as_admin(m):
    """No command has turned HTTP on."""
    reply = m.until(lambda: re.search(r'"role": ?"\w+"', run(
        "curl", "-sk", "--noproxy", "*", "-m", "120", "-H", "X-Kedge-CSRF: 1", "--json",
        json.dumps({"user": "admin", "password": PASSWORD}), f"https://{ADDRESS}:7443/v1/session", check=False)),
        "a login", 15)
    assert "admin" in reply[0], reply
    m.eventually("test ! -e /etc/kedge/admin.yaml")


def create_pool_on_lvm(m):
    """udev has activated the old volumes. A listing has only seconds, which an emulated machine can miss."""
    def used_disk():
        code, output = m.ssh("kedge pool disks --json")
        return next((d for d in json.loads(output)["disks"] if d["serial"] == "USED" and not d["use"]),
                    None) if code == 0 else None

    m.eventually("test -b /dev/pve/root")
    disk = m.until(used_disk, "the disk with LVM, without a use")
    m.eventually(f"findmnt /var/lib/kedge/pools/old || kedge pool create old {disk['id']} --node n1 --erase")
    m.eventually("kedge pool ls | grep -w old | grep -w ok")
    m.sh("test ! -e /dev/mapper/pve-root; kedge pool rm old")


def run_vm(m):
    run("sh", "-ec", 'as -o counter.o "$0"; ld -Ttext=0x7c00 --oformat=binary -o counter counter.o',
        str(ROOT / "tests/features/os/counter.s"), cwd=m.dir)
    m.sh("cd /srv; cat >counter.raw; truncate -s 16M counter.raw; kedge image add counter counter.raw",
         (m.dir / "counter").read_bytes())
    m.sh("kedge apply -f -", VM)
    m.eventually("kedge vm logs counter | grep boots=1")
    m.sh("kedge vm kill counter")  # it ignores the power button
    (m.dir / "identity").write_text(identity(m))


def everyday_tasks(m):
    everyday.perform(m.sh, ADDRESS + ":7443", GATEWAY + ":8084", patience_s=PATIENCE_S)


def lose_bond_link(m):
    for _ in range(2):
        active = m.sh("cat /sys/class/net/bond0/bonding/active_slave")
        m.qmp("set_link", name=active, up=False)
        m.prints("kedge-os status", active + " DOWN")
        m.qmp("set_link", name=active, up=True)


def change_network(m):
    m.refuses(f"kedge-os network show | sed '/gateway/d; s/{ADDRESS}/{GATEWAY}/' | kedge-os network apply -",
              "another machine")
    m.refuses("(kedge-os network show; echo vlan: 7) | kedge-os network apply --timeout 30 -", "is reverted")
    m.refuses("ip link show vlan7", "does not exist")
    m.eventually("kedge node ls | grep -w up")
    m.sh(f"kedge-os network show | sed s/{ADDRESS}/192.0.2.12/ >new; "
         "kedge-os network apply --timeout 600 new >log 2>&1 &")
    m.address = "192.0.2.12"
    m.eventually("grep 192.0.2.12 /etc/kedge-os/network.yaml; kedge node ls --json | grep 192.0.2.12")


def scan_packages(m):
    m.sh("cat >/srv/trixie", zlib.compress(b"VERSION 1\nCVE-2030-0001,,a\n\nbash,0,SHRF,98,\n\n\n"))
    m.prints("kedge vulnerability-scan create default feed=/srv; kedge compliance scan", "high CVE-2030-0001 bash")
    m.sh("kedge vulnerability-scan rm default; rm /srv/trixie")


def refuse_unsigned(m):
    updates, check = m.dir.parent / "updates", f"{BACK_END} refresh"
    signature, verity = updates / "SHA256SUMS.gpg", next(updates.glob(f"kedge_{version(m, GOOD)}_*.verity"))
    before = m.sh("ls /efi/EFI/Linux; lsblk -no PARTLABEL")
    valid, intact = signature.read_bytes(), verity.read_bytes()
    signature.unlink()
    m.refuses(check, "cannot download SHA256SUMS.gpg")
    run("gpg", "-u", "stranger@example.org", "-o", str(signature), "--detach-sign", str(updates / "SHA256SUMS"))
    m.refuses(check, "does not trust the key")
    signature.write_bytes(valid)
    verity.write_bytes(intact[:4096])
    m.refuses(f"{BACK_END} install {version(m, GOOD)}", "SHA-256 mismatch")
    verity.write_bytes(intact)
    m.sh(check)
    assert m.sh("ls /efi/EFI/Linux; lsblk -no PARTLABEL") == before


def move_to(m, target, revision):
    m.sh(f"kedge node update --all --to-version {target} --allow-restart --no-wait --yes")
    m.expect(f"Kedge {version(m, revision)} on n1")
    m.eventually(f"kedge events | grep 'complete at version {version(m, revision)}'")
    m.prints("ls /efi/EFI/Linux", f"kedge_{version(m, revision)}.efi")
    m.prints(f"{BACK_END} status", "reboot=no")


def update(m):
    move_to(m, version(m, GOOD), GOOD)


def go_back(m):
    move_to(m, "previous", FIRST)


def fall_back(m):
    """Power cuts use two of the three tries, which saves two boots."""
    good, broken = version(m, FIRST), version(m, BROKEN)
    m.sh(f"{BACK_END} install {broken}")
    for counter in ("+2-1", "+1-2"):
        m.cut_power()
        m.start()
        m.until(lambda: counter in run("mdir", "-i", "target@@1M", "::EFI/Linux", cwd=m.dir, check=False), counter, 2)
    m.cut_power()
    m.start(first_slot=6)  # as after a new card: udev gives each NIC the name of the next one
    m.expect("kedged.service has failed")
    m.expect(f"Kedge {good} on n1")
    m.eventually("kedge node ls | grep -w up")
    m.prints(f"{BACK_END} status", f"version={good}\navailable={broken}\npending=0\nreboot=no")
    m.refuses(f"{BACK_END} confirm {broken}", "instead of")
    m.prints("journalctl -u kedge-os-boot-check", "kedged.service has failed")


def keep_data(m):
    m.prints("date +%Z", "JST")
    m.prints(f"cat /sys/class/net/{NICS[2]}/address", MACS[2])
    assert identity(m) == (m.dir / "identity").read_text()
    m.sh("kedge vm start counter")
    m.eventually("kedge vm logs counter | grep boots=2")


def leave_stick_in(m):
    m.sh("sync")
    m.cut_power()
    m.start(prefers_stick=True)
    m.expect("Kedge is already installed")
    assert m.expect("reboot: Restarting|Disk to") != "Disk to", m.console()
    assert m.expect("Kedge \\S+ (on n1|installer)").endswith("on n1"), m.console()


def peer(m, *words, check=True):
    return run(BUILD + "/kedge", *words, "--dir", str(m.dir / "peer"), check=check)


def install_by_questions(m):
    """The machine joins a node that runs outside it."""
    m.cut_power()
    m.start(prefers_stick=True)
    m.answer("press Enter", "")
    peer(m, "init", "--name", "peer", "--listen", GATEWAY + ":7443")
    conf = m.dir / "peer/kedge.conf"
    conf.write_text(re.sub(r"(?m)^; uri = .*", "uri = none", conf.read_text()))
    subprocess.Popen([BUILD + "/kedged", "--config", conf], stderr=subprocess.DEVNULL)  # ends with the PID namespace
    token = m.until(lambda: re.search(r"kedge-join:\S+", peer(m, "token", check=False)), "a token")[0]
    peer(m, "timing", "set", "wan")
    for prompt, line in (("Disk to", "TARGET"), ("LAN interfaces", NICS[0]), ("Static address", ADDRESS + "/24"),
                         ("Gateway", ""), ("DNS", ""), ("NTP", GATEWAY), ("VLAN", ""), ("Bridge", "yes"),
                         ("Time zone", ""), ("Time in UTC", ""), ("Node name", "n2"), ("Join token", token),
                         ("Password", PASSWORD), ("Repeat", PASSWORD), ("Type 'erase'", "erase")):
        m.answer(prompt + ".*: ", line)
    finish_installation(m)
    m.cut_power()
    m.start()
    m.until(lambda: has_lease(m), "n2 in the cluster")
    m.answer("n2 login: ", "root")
    m.answer("Password: ", PASSWORD)
    m.expect("root@n2")


def has_lease(m):
    return re.search(r"(?m)^n2 +up", peer(m, "node", "ls", check=False))


def boot_without_switch(m):
    peer(m, "node-profile", "create", "peer", "links=" + CABLE)
    peer(m, "node-profile", "create", "n2", "links=" + NICS[2])
    m.until(lambda: CABLE in run("ip", "route", "get", ADDRESS), "a route through the cable")
    m.qmp("set_link", name=NICS[0], up=False)
    m.answer("# ", "reboot")
    m.expect("reboot: Restarting")
    m.expect(NICS[0] + " DOWN")
    m.until(lambda: has_lease(m), "a lease through the cable")


STEPS = (install_from_seed, form_cluster, log_in_as_admin, create_pool_on_lvm, run_vm, everyday_tasks, lose_bond_link,
         change_network, scan_packages, refuse_unsigned, update, go_back, fall_back, keep_data, leave_stick_in,
         install_by_questions, boot_without_switch)


def serve(work):
    wire()
    subprocess.Popen([sys.executable, "-m", "http.server", "-b", GATEWAY, "-d", work / "updates", "8000"],
                     stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)


def run_steps(work):
    serve(work)
    m = Machine(work / "machine")
    for step in STEPS:
        began = time.monotonic()
        step(m)
        print(f"ok {step.__name__} ({time.monotonic() - began:.0f} s)", flush=True)
    print(f"{len(STEPS)} passed, 0 failed")


def main():
    if sys.argv[1:2] == ["--isolated"]:
        return run_steps(pathlib.Path(sys.argv[2]))
    package = sys.argv[1] if sys.argv[1:] else machines.build("trixie")[0]
    with tempfile.TemporaryDirectory(prefix=machines.PREFIX + "os-", dir="/var/tmp") as name:
        os.environ["GNUPGHOME"] = name + "/gnupg"
        try:
            create_keys(pathlib.Path(name))
            for revision in (FIRST, GOOD, BROKEN):
                build(pathlib.Path(name), package, revision)
            return subprocess.call(["unshare", "--net", "--pid", "--fork", "--kill-child", "--mount-proc", "sh", "-ec",
                                    'mount -t sysfs sysfs /sys; "$@"; exit', "sh", sys.executable, __file__,
                                    "--isolated", name])
        finally:
            run("gpgconf", "--kill", "gpg-agent")


if __name__ == "__main__":
    sys.exit(main())
