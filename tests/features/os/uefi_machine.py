# SPDX-License-Identifier: Apache-2.0
"""An emulated UEFI machine with three disks, two NICs on the LAN and a direct cable, in the test's namespace."""
import json
import pathlib
import re
import shutil
import socket
import subprocess
import time

import lvm_disk
from machines import run

GATEWAY, ADDRESS = "192.0.2.1", "192.0.2.11"
MACS = ["52:54:00:00:00:0%d" % i for i in range(3)]
NICS = ["enp0s%d" % (5 + i) for i in range(3)]
CABLE = "tap2"
PATIENCE_S = 1500


def wire():
    run("sh", "-ec", f"""ip link set lo up; ip link add lan up type bridge; ip address add {GATEWAY}/24 dev lan
        for i in 0 1 2; do ip tuntap add tap$i mode tap; ip link set tap$i up; done
        ip link set tap0 master lan; ip link set tap1 master lan""")


class Machine:
    def __init__(self, directory):
        self.dir = pathlib.Path(directory)
        self.address, self.qemu, self.seen = ADDRESS, None, 0

    def create(self):
        self.dir.mkdir()
        shutil.copy("/usr/share/OVMF/OVMF_VARS_4M.fd", self.dir / "vars")
        run("truncate", "-s", "20G", "bystander", cwd=self.dir)
        for name in ("target", "used"):
            lvm_disk.write(self.dir / name, 20 << 30)
        run("ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", "key", cwd=self.dir)

    def start(self, prefers_stick=False, first_slot=5):
        """The stick is always plugged in. OVMF drops the boot entries of disks that an explicit order leaves out."""
        order = {"stick": ",bootindex=0", "target": ",bootindex=1"} if prefers_stick else {}
        argv = """qemu-system-x86_64 -accel tcg -M q35 -cpu qemu64,-svm -m 3072 -nodefaults -display none
            -qmp unix:qmp,server,nowait -chardev socket,id=c,path=serial,server=on,wait=off,logfile=console
            -serial chardev:c -device virtio-rng-pci -device qemu-xhci
            -drive if=pflash,format=raw,readonly=on,file=/usr/share/OVMF/OVMF_CODE_4M.fd
            -drive if=pflash,format=raw,file=vars""".split()
        for name, model in (("stick", "usb-storage"), ("bystander", "nvme"), ("target", "nvme"),
                            ("used", "nvme,addr=10")):
            argv += ["-device", f"{model},drive={name},serial={name.upper()}" + order.get(name, "")]
            argv += ["-drive", f"if=none,id={name},file={name},format=raw,cache=unsafe,discard=unmap"]
        for i, mac in enumerate(MACS):
            argv += ["-netdev", f"tap,id=tap{i},ifname=tap{i},script=no,downscript=no",
                     "-device", f"virtio-net-pci,id={NICS[i]},netdev=tap{i},mac={mac},addr={first_slot + i:x},romfile="]
        (self.dir / "console").write_text("")
        self.seen = 0
        self.qemu = subprocess.Popen(argv, cwd=self.dir, stdin=subprocess.DEVNULL)

    def cut_power(self):
        if self.qemu:
            self.qemu.kill()
            self.qemu.wait()

    def qmp(self, command, **arguments):
        with socket.socket(socket.AF_UNIX) as s, s.makefile() as replies:
            s.connect(str(self.dir / "qmp"))
            for request in ({"execute": "qmp_capabilities"}, {"execute": command, "arguments": arguments}):
                s.sendall(json.dumps(request).encode())
                reply = next(r for r in map(json.loads, replies) if "return" in r or "error" in r)
                assert "return" in reply, reply

    def console(self):
        return (self.dir / "console").read_bytes().decode("latin-1")

    def until(self, condition, what, pause_s=5):
        end = time.monotonic() + PATIENCE_S
        while not (result := condition()):
            assert time.monotonic() < end and self.qemu.poll() is None, f"missing: {what}\n{self.console()[-4000:]}"
            time.sleep(pause_s)
        return result

    def expect(self, pattern):
        found = self.until(lambda: re.compile(pattern).search(self.console(), self.seen), pattern, 0.3)
        self.seen = found.end()
        return found[0]

    def answer(self, prompt, line):
        self.expect(prompt)
        with socket.socket(socket.AF_UNIX) as s:
            s.connect(str(self.dir / "serial"))
            s.sendall(line.encode() + b"\n")
            while s.recv(1) not in b"\n":  # QEMU drops unread input when the socket closes
                pass

    def ssh(self, script, stdin=b""):
        options = ("BatchMode=yes", "StrictHostKeyChecking=accept-new", "UserKnownHostsFile=known", "HostKeyAlias=node",
                   "ConnectTimeout=60", "ServerAliveInterval=20", "ServerAliveCountMax=9", "LogLevel=ERROR",
                   "KexAlgorithms=curve25519-sha256", "IdentityAgent=none")
        done = subprocess.run(["ssh", "-F", "none", "-i", "key", *("-o" + o for o in options), "root@" + self.address,
                               "set -e; " + script], input=stdin, cwd=self.dir, stdout=subprocess.PIPE,
                              stderr=subprocess.STDOUT, timeout=PATIENCE_S, check=False)
        return done.returncode, done.stdout.decode(errors="replace").strip()

    def sh(self, script, stdin=b""):
        code, output = self.ssh(script, stdin)
        assert code == 0, f"{script}: exit code {code}\n{output}"
        return output

    def prints(self, script, text):
        output = self.sh(script)
        assert text in output, f"{script}: no '{text}' in\n{output}"

    def refuses(self, script, reason):
        code, output = self.ssh(script)
        assert code != 0 and reason in output.splitlines()[-1], f"{script}: exit code {code}\n{output}"

    def eventually(self, script):
        self.until(lambda: self.ssh(script)[0] == 0, script, 10)
