# SPDX-License-Identifier: Apache-2.0
"""Hosts that a VM is moved from: a real libvirtd, and a real QEMU behind stand-ins for Proxmox VE's commands.

Each has its own mounts, and a real sshd, which the `ssh` in the test's PATH reaches."""
import os
import pathlib
import shutil
import subprocess
from unittest import mock

import harness

MAC = "bc:24:11:00:00:18"
UUID = "5f0c3e0e-1d2b-4c5a-9e77-0123456789ab"
PRIVATE = """for d in /run /var/lib /var/log /var/cache; do mount -t tmpfs none $d; done
mkdir /run/sshd /run/qemu-server; ip link set lo up
"""
LIBVIRTD = """mkdir -p /var/log/libvirt; mount --bind "$0/etc" /etc/libvirt
libvirtd -d; until virsh -c qemu:///system -q version; do sleep 0.2; done >/dev/null 2>&1
"""
QEMU_CONF = """user = "root"
group = "root"
security_driver = "none"
namespaces = []
cgroup_controllers = []
stdio_handler = "file"
max_core = 0
"""
DOMAIN = f"""<domain type='qemu'><name>it's old</name><uuid>{UUID}</uuid><memory unit='MiB'>%(memory)d</memory>
<os><type arch='x86_64' machine='pc'>hvm</type></os><features><acpi/><apic/></features><devices>
<controller type='scsi' model='virtio-scsi'/>%(disks)s%(nic)s
<serial type='file'><source path='%(console)s' append='on'/></serial><video><model type='vga'/></video>
<memballoon model='none'/></devices></domain>"""
DISK = ("<disk type='file'><driver type='%s' discard='unmap'/><source file='%s'/><target dev='sd%s' bus='scsi'/>"
        "</disk>")
NIC = (f"<interface type='bridge'><source bridge='br0'/><mac address='{MAC}'/><model type='virtio'/>"
       "<rom enabled='no'/><address type='pci' slot='18'/></interface>")
# As qm(1) describes these commands. qmeventd's part is played by the absence of -no-shutdown.
QM = """#!/bin/sh
cd "$(dirname "$0")/.."; run=/run/qemu-server/$2
case $1 in
status) [ -e $run.pid ] && echo 'status: running' || echo 'status: stopped' ;;
config) cat conf; [ ! -e lock ] || echo "lock: $(cat lock)" ;;
set) [ "$3" = --lock ] && echo "$4" >lock ;;
unlock) rm -f lock ;;
shutdown) echo >>asked; [ ! -e refusal ] || { cat refusal >&2; exit 255; }
    (echo system_powerdown; sleep 1) | socat - UNIX:$run.hmp ;;
start) [ ! -e lock ] && exec qemu-system-x86_64 -nodefaults -display none -m 64 -daemonize -pidfile $run.pid \\
    -qmp unix:$run.qmp,server,nowait -monitor unix:$run.hmp,server,nowait \\
    -chardev file,id=c,path=console,append=on -serial chardev:c \\
    -drive file=$(cat disk),if=none,id=drive-virtio0 -device virtio-blk-pci,drive=drive-virtio0,id=virtio0 ;;
*) exit 255 ;;
esac
"""


class Host:
    """Its processes end with @case's test. @namespace has the bridge br0."""
    daemons = ""

    def __init__(self, case, directory, namespace=None):
        self.root = pathlib.Path(directory)
        self.console = self.root / "console"
        for name in ("bin", "etc"):
            (self.root / name).mkdir(parents=True)
        (self.root / "etc/qemu.conf").write_text(QEMU_CONF)
        outer = ["nsenter", "--net=/run/netns/" + namespace, "unshare"] if namespace else ["unshare", "--net"]
        self.process = subprocess.Popen(
            [*outer, "--mount", "--pid", "--fork", "--kill-child", "--mount-proc", "bash", "-ec",
             "mount -t sysfs none /sys\n" + PRIVATE + self.daemons + "echo ready; read -r", str(self.root)],
            stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        case.addCleanup(self.process.communicate)
        assert self.process.stdout.readline() == b"ready\n"
        first = pathlib.Path("/proc/{0}/task/{0}/children".format(self.process.pid)).read_text().split()[0]
        self.enter = ["nsenter", "--target", first, "--mount", "--net", "--pid"]
        self.offer_ssh(case)

    def offer_ssh(self, case):
        root = self.root
        subprocess.run(["ssh-keygen", "-qt", "ed25519", "-N", "", "-f", root / "key"], check=True)
        (root / "sshd").write_text(f"HostKey {root}/key\nAuthorizedKeysFile {root}/key.pub\nStrictModes no\nUsePAM no\n"
                                   f"SetEnv PATH={root}/bin:/usr/bin:/bin HOME={root}\n")
        (root / "known").write_text("old " + (root / "key.pub").read_text())
        (root / "ssh").write_text(f"IdentityFile {root}/key\nUserKnownHostsFile {root}/known\nBatchMode yes\n"
                                  f"ProxyCommand {' '.join(self.enter)} /usr/sbin/sshd -i -f {root}/sshd\n")
        self.script("client/ssh", f'#!/bin/sh\nexec /usr/bin/ssh -F {root}/ssh "$@"\n')
        case.enterContext(mock.patch.dict(os.environ, PATH=f"{root}/client:{os.environ['PATH']}"))

    def script(self, name, text):
        path = self.root / name
        path.parent.mkdir(exist_ok=True)
        path.write_text(text)
        path.chmod(0o755)

    def run(self, *argv, check=True, **options):
        return subprocess.run([*self.enter, *map(str, argv)], text=True, capture_output=True, check=check, **options)

    def printed(self):
        return self.console.read_text("latin-1") if self.console.exists() else ""


class Libvirt(Host):
    daemons = LIBVIRTD
    url = "libvirt://root@old/it's%20old"

    def virsh(self, *args, **options):
        return self.run("virsh", "-qc", "qemu:///system", *args, **options)

    def create(self, disks, memory=64, has_nic=False):
        listed = "".join(DISK % (path.suffix[1:], path, letter) for path, letter in zip(disks, "abcd"))
        (self.root / "domain.xml").write_text(
            DOMAIN % {"memory": memory, "disks": listed, "nic": NIC * has_nic, "console": self.console})
        self.virsh("define", self.root / "domain.xml")
        assert self.start()

    def start(self):
        return self.virsh("start", "it's old", check=False).returncode == 0

    def runs(self):
        return self.virsh("domstate", "it's old").stdout.strip() == "running"


class Proxmox(Host):
    url = "proxmox://root@old/100"

    def create(self, disks):
        self.script("bin/qm", QM)
        (self.root / "disk").write_text(str(disks[0]))
        (self.root / "conf").write_text("boot: order=virtio0\nmemory: 64\nname: office\nostype: l26\n"
                                        f"smbios1: uuid={UUID}\nvirtio0: local:100/vm-100-disk-0.qcow2,size=1M\n")
        assert self.start()

    def start(self):
        return self.run(self.root / "bin/qm", "start", "100", check=False).returncode == 0

    def runs(self):
        return "running" in self.run(self.root / "bin/qm", "status", "100").stdout


def require(case):
    for program in ("libvirtd", "virsh", "sshd", "socat"):
        if not shutil.which(program, path=os.environ["PATH"] + ":/usr/sbin"):
            case.skipTest(f"{program} is missing: {harness.ROOT}/deploy/install-deps.sh test")
