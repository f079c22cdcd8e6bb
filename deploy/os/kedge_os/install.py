# SPDX-License-Identifier: Apache-2.0
"""The installer: validates a whole plan, and only then writes to the one disk that it names."""
import contextlib
import re
import select
import shutil
import sys
import termios
import uuid

from . import admin, clock, disks, fields, firmware, host, network, questions, time_zone, update
from .host import Failure
from .plan import Plan, from_seed

SETTINGS = "/run/kedge-os/settings"
COUNTDOWN_S = 30


def write_settings(plan: Plan, state: str, esp_uuid: str) -> None:
    """@state/etc becomes the upper layer of /etc."""
    shadow = re.sub(r"(?m)^root:[^:]*", "root:" + plan.password_hash, host.read("/etc/shadow"))
    public = {"/etc/hostname": plan.name,
              "/etc/hosts": f"127.0.0.1 localhost\n127.0.1.1 {plan.name}\n::1 localhost",
              "/etc/machine-id": uuid.uuid4().hex,
              "/etc/fstab": f"PARTUUID={esp_uuid} /efi vfat umask=077,nofail,x-systemd.before=kedged.service 0 2",
              "/etc/ssh/sshd_config.d/root.conf": "PermitRootLogin " + ("prohibit-password" if plan.ssh_keys
                                                                        else "yes"),
              network.SAVED: fields.dump(plan.net.record()).strip(),
              update.URL: plan.update_url}
    secret = {"/etc/shadow": shadow if plan.password_hash else "",
              "/etc/kedge/seed.yaml": plan.seed,
              "/etc/kedge/join-token": plan.token,
              "/etc/kedge/join-options": plan.join_options and "OPTIONS=" + plan.join_options,
              admin.PENDING: plan.admin,
              "/root/.ssh/authorized_keys": "\n".join(plan.ssh_keys)}
    host.path(state + "/root").mkdir(0o700, parents=True)
    for name, content in (public | secret).items():
        if content:
            host.write(state + name, content + "\n", 0o600 if name in secret else 0o644)
    time_zone.install(plan.time_zone, state)
    host.run("ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-C", plan.name, "-f",
             state + "/etc/ssh/ssh_host_ed25519_key")


def prepare(plan: Plan, stick: disks.Disk, root_hash: str) -> bytes:
    """All that can fail before the disk is erased. Returns the node's kernel."""
    esp_uuid = str(uuid.uuid4())
    with host.mounted(stick.partitions["installer-esp"], "stick", "ro") as directory:
        kernel = host.path(directory + "/kedge.efi").read_bytes()
    if root_hash.encode() not in kernel:
        raise Failure("the stick's kedge.efi is damaged: write the stick again")
    shutil.rmtree(host.path(SETTINGS), ignore_errors=True)
    write_settings(plan, SETTINGS, esp_uuid)
    disks.prepare(plan.disk, stick, root_hash, esp_uuid)
    return kernel


def write_disk(disk: disks.Disk, root_hash: str, kernel: bytes) -> None:
    partitions = disks.partition(disk, root_hash)
    entry = f"kedge_{host.version()}.efi"
    with host.mounted(partitions[disks.DATA], "data", "rw") as var:
        shutil.copytree(host.path(SETTINGS), host.path(var + "/lib/kedge-os"), symlinks=True)
        host.write(f"{var}{update.STAGED.removeprefix('/var')}/{entry}", kernel)
    with host.mounted(partitions[disks.ESP], "esp", "umask=077") as esp:  # last: only a complete disk boots
        host.write(f"{esp}/EFI/Linux/{entry}", kernel)
        host.write(esp + "/loader/loader.conf", "editor no\n")
        host.run("bootctl", "install", "--graceful", "--esp-path=" + esp,
                 "--efi-boot-option-description=" + firmware.LABEL)


def carry_out(plan: Plan, stick: disks.Disk) -> None:
    root_hash = re.findall(r"\broothash=(\w+)", host.read("/proc/cmdline"))[0]
    print(f"Checking the stick and {plan.disk} ...")
    try:
        kernel = prepare(plan, stick, root_hash)
    except (Failure, OSError) as error:
        raise Failure(f"{error}\nNo disk was changed.") from None
    print(f"Installing {plan.name} on {plan.disk} ...")
    write_disk(plan.disk, root_hash, kernel)


def read_seed(stick: disks.Disk) -> bytes:
    with host.mounted(stick.partitions["KEDGE-SEED"], "seed", "ro") as directory:
        file = host.path(directory + "/seed.yaml")
        return file.read_bytes() if file.exists() else b""


def is_interrupted(seconds: int) -> bool:
    """By Enter. Keys that were meant for the firmware's menu do not count."""
    if sys.stdin.isatty():
        termios.tcflush(sys.stdin, termios.TCIFLUSH)
    print(f"It starts in {seconds} seconds. To install again or to repair it, press Enter.")
    return bool(select.select([sys.stdin], [], [], seconds)[0] and sys.stdin.readline())


def installed_disk() -> disks.Disk | None:
    return next((disk for disk in disks.scan() if disk.installation() == disks.Installation.BOOTABLE), None)


def hand_over(disk: disks.Disk) -> bool:
    """For a machine that prefers a stick that was left in. False: the user wants the installer."""
    print(f"Kedge is already installed on {disk}.")
    try:
        if is_interrupted(COUNTDOWN_S):
            return False
        firmware.boot_next(disk)
    except KeyboardInterrupt:
        return False
    except Failure as error:
        print(f"The disk cannot be started from here, so remove the stick and reboot: {error}")
        return False
    return True


def install_until_done(stick: disks.Disk, uses_seed: bool) -> None:
    while True:
        try:
            seed = read_seed(stick) if uses_seed else b""
            carry_out(from_seed(seed, disks.scan()) if seed else questions.interview(disks.scan()), stick)
            return
        except (Failure, OSError, KeyboardInterrupt) as error:
            print(f"\nNot installed: {str(error) or 'interrupted'}\n")
        uses_seed = False


def install() -> None:
    stick = next(disk for disk in disks.scan() if disk.holds_root)
    if "installer-root" not in stick.partitions:
        raise Failure("this is an installed node: boot from the installer's stick")
    print(f"\nKedge {host.version()} installer. Ctrl-C starts the questions again.\n"
          f"The machine's clock shows {clock.now(time_zone.DEFAULT)} UTC.")
    disk = installed_disk()
    if not disk or not hand_over(disk):
        install_until_done(stick, uses_seed=not disk)
        print("Kedge is installed. Remove the stick once the machine has restarted.")
        with contextlib.suppress(Failure):  # otherwise the firmware's order applies
            if disk := installed_disk():
                firmware.boot_next(disk)
    host.run("systemctl", "reboot")
