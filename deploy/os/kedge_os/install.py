# SPDX-License-Identifier: Apache-2.0
"""The installer: validates a whole plan, and only then writes to the one disk that it names."""
import re
import uuid

from . import disks, fields, host, network, questions, time_zone, update
from .host import Failure
from .plan import Plan, from_seed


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
              "/root/.ssh/authorized_keys": "\n".join(plan.ssh_keys)}
    host.path(state + "/root").mkdir(0o700, parents=True)
    for name, content in (public | secret).items():
        if content:
            host.write(state + name, content + "\n", 0o600 if name in secret else 0o644)
    time_zone.install(plan.time_zone, state)
    host.run("ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-C", plan.name, "-f",
             state + "/etc/ssh/ssh_host_ed25519_key")


def carry_out(plan: Plan, stick: disks.Disk) -> None:
    root_hash = re.findall(r"\broothash=(\w+)", host.read("/proc/cmdline"))[0]
    with host.mounted(stick.partitions["installer-esp"], "stick", "ro") as directory:
        kernel = host.path(directory + "/kedge.efi").read_bytes()
    if plan.disk not in disks.scan():
        raise Failure(f"disk {plan.disk} was removed or replaced: start again")
    print(f"Installing {plan.name} on {plan.disk} ...")
    partitions = disks.partition(plan.disk, stick, root_hash)
    esp_uuid = host.run("lsblk", "-no", "PARTUUID", partitions["kedge-esp"]).strip()
    entry = f"kedge_{host.version()}.efi"
    with host.mounted(partitions[disks.DATA], "data", "rw") as var:
        write_settings(plan, var + "/lib/kedge-os", esp_uuid)
        host.write(f"{var}{update.STAGED.removeprefix('/var')}/{entry}", kernel)
    with host.mounted(partitions["kedge-esp"], "esp", "umask=077") as esp:  # last: only a complete disk boots
        host.write(f"{esp}/EFI/Linux/{entry}", kernel)
        host.write(esp + "/loader/loader.conf", "editor no\n")
        host.run("bootctl", "install", "--graceful", "--esp-path=" + esp, "--efi-boot-option-description=Kedge")


def read_seed(stick: disks.Disk) -> bytes:
    with host.mounted(stick.partitions["KEDGE-SEED"], "seed", "ro") as directory:
        file = host.path(directory + "/seed.yaml")
        return file.read_bytes() if file.exists() else b""


def install() -> None:
    stick = next(disk for disk in disks.scan() if disk.holds_root)
    if "installer-root" not in stick.partitions:
        raise Failure("this is an installed node: boot from the installer's stick")
    print(f"\nKedge {host.version()} installer. Ctrl-C starts the questions again.")
    is_first = True
    while True:
        try:
            seed = read_seed(stick) if is_first else b""
            carry_out(from_seed(seed, disks.scan()) if seed else questions.interview(disks.scan()), stick)
            break
        except (Failure, OSError, KeyboardInterrupt) as error:
            print(f"\nNot installed: {str(error) or 'interrupted'}\n")
        is_first = False
    print("Kedge is installed. Remove the stick once the machine has restarted.")
    host.run("systemctl", "reboot")
