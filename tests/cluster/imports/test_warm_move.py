#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""A VM moves here while it writes, arrives with its last write, and never runs in both places."""
import contextlib
import os
import pathlib
import pty
import re
import socket
import subprocess
import sys

import disks
import harness
import source_hosts
import test_kept_hardware
import traffic
from uefi_guest import run

sys.path.append(os.path.join(harness.ROOT, "tests"))
import cache  # noqa: E402

MIB = 1 << 20
# It also enables the ACPI power button, and powers off once that is pressed.
OBEYS = test_kept_hardware.COUNTER.replace("sti\n", "sti; mov $0x602, %dx; mov $0x100, %ax; out %ax, %dx\n").replace(
    "jmp 1b", "mov $0x600, %dx; in %dx, %ax; test $1, %ah; jz 1b\n"
              "mov $0x604, %dx; mov $0x2000, %ax; out %ax, %dx; 5: jmp 5b")


def make_disk(directory, code=OBEYS):
    subprocess.run("as --32 -o c.o && objcopy -O binary c.o c.raw && truncate -s 1M c.raw && "
                   "qemu-img convert -O qcow2 c.raw boot.qcow2", shell=True, input=code, text=True, cwd=directory,
                   check=True)
    return directory / "boot.qcow2"


def counts(text):
    return [int(bits, 2) for bits in re.findall("<([01]{16})>", text)]


class Case(harness.ClusterCase):
    def open(self, kind, **options):
        source_hosts.require(self)
        self.c.wait_for(self.c.has_room, 60, "all nodes have reported their disks")
        self.name = self.id().rpartition(".")[2][5:30].replace("_", "")
        self.host = kind(self, pathlib.Path(self.c.root, self.name), **options)
        return self.host

    def command(self, *more):
        return ["import", self.host.url, "--name", self.name, *more]

    def printed(self):
        log = pathlib.Path(self.c.node(self.c.vm(1, self.name)["node"]).console_log(self.name))
        return log.read_text("latin-1")


class Small(Case):
    slow = True
    nodes = 2

    def move(self, host):
        c = self.c
        c.wait_for(lambda: counts(host.printed()), harness.BOOT_S, "the source writes")
        self.assertIn("bios-uuid", c.command(1, *self.command("--dry-run")).stdout)
        way_back = re.search("then `(.*)` there", c.command(1, *self.command("--yes"), timeout=600).stderr)[1]
        first = c.wait_for(lambda: counts(self.printed()), harness.BOOT_S, "it writes here")[0]
        self.assertEqual(first, counts(host.printed())[-1] + 1)
        self.assertFalse(host.runs() or host.start())
        c.command(1, "vm", "kill", self.name)
        host.run("env", f"PATH={host.root}/bin:/usr/bin", "sh", "-c", way_back)
        self.assertTrue(host.start())
        c.wait_for(lambda: first in counts(host.printed()), harness.BOOT_S, "the source continues on its own disk")

    def test_libvirt(self):
        host = self.open(source_hosts.Libvirt)
        data, content = host.root / "data.raw", os.urandom(3 * MIB)
        with data.open("wb") as f:
            f.write(bytes(64 * MIB) + content)
            f.truncate((1 << 30) + 512)
        host.create([make_disk(host.root), data])
        self.move(host)
        self.c.command(1, "export", self.name, "--disk", "disk1", "--output", str(host.root / "copy.qcow2"),
                       timeout=300)
        run("qemu-img", "compare", "-U", data, host.root / "copy.qcow2")
        used = subprocess.check_output(["du", "-sm", self.c.node(1).dir + "/volumes"]).split()[0]
        self.assertLess(int(used), 40, "it is thin")

    def test_proxmox(self):
        host = self.open(source_hosts.Proxmox)
        host.create([make_disk(host.root)])
        self.move(host)

    @contextlib.contextmanager
    def running(self, *more):
        """The keyboard of the move, and a function that waits for a text on its stderr."""
        log = self.host.root / "said"
        keyboard, terminal = (self.enterContext(open(fd, "r+b", buffering=0)) for fd in pty.openpty())

        def says(text, times=1):
            self.c.wait_for(lambda: log.read_text().count(text) >= times or move.poll() is not None, 120, text)
            self.assertGreaterEqual(log.read_text().count(text), times, log.read_text())

        self.c.wait_for(lambda: counts(self.host.printed()), harness.BOOT_S, "the source writes")
        with log.open("w") as said, subprocess.Popen(
                [harness.BUILD + "/kedge", *self.command("--dir", self.c.node(1).dir, *more)],
                stdin=terminal, stdout=subprocess.DEVNULL, stderr=said) as move:
            try:
                yield keyboard, says
                self.assertEqual(move.wait(300), 0, log.read_text())
            finally:
                move.terminate()
        first = self.c.wait_for(lambda: counts(self.printed()), harness.BOOT_S, "it writes here")[0]
        self.assertEqual(first, counts(self.host.printed())[-1] + 1)
        self.assertFalse(self.host.runs() or self.host.start())
        self.c.command(1, "vm", "kill", self.name)

    def test_a_refused_shutdown_is_shown_and_repeated(self):
        """The second disk is left out, and so need not exist."""
        host = self.open(source_hosts.Proxmox)
        host.create([make_disk(host.root)])
        with (host.root / "conf").open("a") as conf:
            conf.write("scsi0: /dev/disk/by-id/large,backup=0,size=16T\n")
        (host.root / "refusal").write_text("can't lock file - got timeout\n")
        with self.running("disk1=none", "--yes") as (_, says):
            says("can't lock file - got timeout; asking again")
            (host.root / "refusal").unlink()

    def test_failed_cutovers_keep_the_copy(self):
        """First the VM is locked. Then the host refuses, and in the end the guest shuts down at the prompt."""
        host = self.open(source_hosts.Proxmox)
        host.create([make_disk(host.root)])
        with self.running() as (keyboard, says):
            keyboard.write(b"yes\n")
            says("Type 'cutover'")
            (host.root / "lock").write_text("backup")
            keyboard.write(b"cutover\n")
            says("the VM is locked; wait for its task; the copy is kept")
            says("Type 'cutover'", 2)
            (host.root / "lock").unlink()
            (host.root / "refusal").write_text("not now\n")
            keyboard.write(b"cutover\n")
            says("not now; the copy is kept")
            says("Type 'cutover'", 3)
            self.assertEqual((host.root / "asked").read_text(), "\n" * 5)
            (host.root / "refusal").unlink()
            host.run(host.root / "bin/qm", "shutdown", "100")

    def test_the_source_is_not_shut_down_for_a_vm_that_is_no_longer_admissible(self):
        host = self.open(source_hosts.Proxmox)
        host.create([make_disk(host.root)])
        with self.running() as (keyboard, says):
            keyboard.write(b"yes\n")
            says("Type 'cutover'")
            self.c.apply(1, "{kind: vm, name: %s, memory: 64MiB, run: false, networks: []}" % self.name)
            keyboard.write(b"cutover\n")
            says("the copy is kept")
            self.assertFalse((host.root / "asked").exists())
            self.c.command(1, "vm", "rm", self.name, "--yes")
            keyboard.write(b"cutover\n")

    def test_interruptions_leave_only_the_source(self):
        c, host = self.c, self.open(source_hosts.Libvirt)
        host.create([make_disk(host.root, test_kept_hardware.COUNTER)])  # which ignores the power button

        def jobs():
            return host.virsh("qemu-monitor-command", "it's old", '{"execute": "query-block-jobs"}').stdout

        def cancel(_):
            host.virsh("qemu-monitor-command", "it's old",
                       '{"execute": "block-job-cancel", "arguments": {"device": "kedge-move0"}}')

        for interrupt, reason in ((subprocess.Popen.terminate, "interrupted"), (cancel, "has ended the copy")):
            with subprocess.Popen([harness.BUILD + "/kedge", *self.command("--yes", "--dir", c.node(1).dir)],
                                  stdout=subprocess.DEVNULL, stderr=subprocess.PIPE, text=True) as move:
                c.wait_for(lambda: '"actively-synced":true' in jobs(), 120, "the cutover has begun", poll=0.3)
                interrupt(move)
                self.assertIn(reason, move.communicate(timeout=300)[1])
            self.assertNotIn(self.name, c.command(1, "vm", "ls").stdout)
            c.wait_for(lambda: self.name not in c.command(1, "volume", "ls").stdout, 60, "the volume is deleted")
            self.assertNotIn("kedge-move", jobs())
            written = len(counts(host.printed()))
            c.wait_for(lambda: len(counts(host.printed())) > written, 60, "the source keeps writing")
        self.assertIn("not confirmed", c.command(1, *self.command(), check=False).stderr)
        host.virsh("destroy", "it's old")
        self.assertIn("does not run", c.command(1, *self.command("--yes"), check=False).stderr)


WRITER = """[Service]
ExecStart=/bin/sh -c 'n=$(cat /var/count || echo 0); echo $n >/run/found; \\
 while :; do n=$((n + 1)); echo $n >/var/new; sync /var/new; mv /var/new /var/count; sync /var; echo "<$n>"; \\
 sleep 0.2; done'
StandardOutput=append:/dev/ttyS0
"""
FILES = {
    "/etc/cloud/cloud-init.disabled": "",
    "/etc/systemd/network/ens18.network": "[Match]\nName=ens18\n[Network]\nAddress=10.77.0.18/24\n",
    "/etc/systemd/system/writer.service": WRITER,
    "/etc/systemd/system/found.socket": "[Socket]\nListenStream=80\nAccept=yes\n",
    "/etc/systemd/system/found@.service": "[Service]\nExecStart=cat /run/found\nStandardOutput=socket\n",
    "/etc/systemd/system/multi-user.target.d/ours.conf": "[Unit]\nWants=writer.service found.socket\n",
}


def make_debian(work):
    """Its initramfs loses all disk drivers but virtio-scsi."""
    disk = work / "debian.raw"
    run("qemu-img", "convert", "-O", "raw", cache.DEBIAN_IMAGE, disk)

    def debugfs(commands):
        return run("debugfs", "-wf", "-", f"{disk}?offset={MIB}", input=commands.encode()).decode()

    initrd = "/boot/" + re.search(r"initrd\.img-\S+", debugfs("ls /boot"))[0]
    debugfs(f"dump {initrd} {work}/initrd")
    subprocess.run("""mkdir tree; { cpio -idD tree --quiet && zstd -dc | cpio -idD tree --quiet; } <initrd; cd tree
        find . -path '*/kernel/drivers/*' -name '*.ko*' ! -name 'virtio_scsi*' ! -name 'scsi_*' ! -name 'sd_mod*' \\
            ! -path '*/drivers/virtio/*' -delete
        find . -name 'virtio_scsi*' | grep -q .; find . | cpio -oH newc --quiet >../initrd""",
                   shell=True, cwd=work, check=True)
    commands = f"rm {initrd}\nwrite {work}/initrd {initrd}\nmkdir /etc/systemd/system/multi-user.target.d\n"
    for number, (path, text) in enumerate(FILES.items()):
        (work / str(number)).write_text(text)
        commands += f"write {work}/{number} {path}\n"
    debugfs(commands + "symlink /etc/systemd/system/serial-getty@ttyS0.service /dev/null\n")
    return disk


class Debian(Case):
    slow = True
    namespaces = True
    step_needs = ("debian-image",)

    def found(self, unlike=None):
        """The number that the guest has found on its disk at this boot."""
        def ask():
            with (contextlib.suppress(OSError),
                  traffic.open_socket(self.c.hub, socket.AF_INET, socket.SOCK_STREAM) as s):
                s.settimeout(5)
                s.connect(("10.77.0.18", 80))
                number = s.recv(20).strip()
                return number and int(number) != unlike and [int(number)]
        return self.c.wait_for(ask, 900, "it answers at its address", poll=2)[0]

    def test_it_keeps_its_address_and_its_last_write_and_fails_over(self):
        def last(text):
            return int(re.findall(r"<(\d+)>", text)[-1])

        c, host = self.c, self.open(source_hosts.Libvirt, namespace=self.c.hub)
        harness.ip("-n", c.hub, "address", "add", "10.77.0.254/24", "dev", "br0")
        host.create([make_debian(host.root)], memory=512, has_nic=True)
        self.assertEqual(self.found(), 0)
        c.command(1, *self.command("--yes"), timeout=1200)
        arrived = self.found(unlike=0)
        self.assertIn(arrived - last(host.printed()), (0, 1))
        c.wait_for(lambda: disks.is_whole(c, 1, self.name + ".disk0") and c.vm(1, self.name)["settled"], 300,
                   "it can fail over")
        written = last(self.printed())
        c.kill_node(c.node(c.vm(1, self.name)["node"]).number)
        self.assertGreaterEqual(self.found(unlike=arrived), written)


if __name__ == "__main__":
    harness.main()
