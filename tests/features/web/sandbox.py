# SPDX-License-Identifier: Apache-2.0
"""Confines a program that sends an administrator's arbitrary requests, so that they can affect nothing else.

It has its own network with only loopback, its own processes and mounts, no devices, and none of the capabilities that
act on the machine. It sees programs read-only, and can write only to memory that disappears with it.
"""
import os
import pathlib
import socket
import stat
import sys

import harness

NAMESPACES = ("net", "pid", "mnt", "ipc", "uts")
CAPABILITIES = {"CHOWN": 0, "DAC_OVERRIDE": 1, "FOWNER": 3, "KILL": 5, "SETGID": 6, "SETUID": 7}  # for the helpers
DEVICES = {"null", "zero", "full", "random", "urandom", "tty", "ptmx", "console"}
# There is no resolv.conf or nsswitch.conf with DNS: no name but localhost resolves.
ETC = ("passwd", "group", "ld.so.cache", "alternatives", "ssl/openssl.cnf", "os-release")
MEMORY_BYTES = 2 << 30


def identities():
    return [os.readlink("/proc/self/ns/" + name) for name in NAMESPACES]


def command(argv, directories, variables):
    """@argv in a sandbox that also sees @directories."""
    shown = ["/usr", *("/etc/" + name for name in ETC), harness.ROOT + "/tests", harness.ROOT + "/features",
             harness.BUILD, sys.base_prefix, sys.prefix, *directories]
    environment = {"PATH": "/usr/sbin:/usr/bin", "HOME": "/tmp", "KEDGE_BUILD": harness.BUILD,
                   "KEDGE_TEST_OUTSIDE": " ".join(identities()), **variables}
    parents = sorted({str(parent) for path in shown for parent in pathlib.Path(path).parents} - {"/", "/tmp"})
    options = [["--unshare-net", "--unshare-pid", "--unshare-ipc", "--unshare-uts", "--die-with-parent"],
               ["--new-session", "--cap-drop", "ALL"], *(["--cap-add", "CAP_" + name] for name in CAPABILITIES),
               # These mounts come first, because they would hide a checkout in /tmp.
               *(["--size", str(MEMORY_BYTES), "--perms", "1777", "--tmpfs", path] for path in ("/tmp", "/run")),
               *(["--perms", "755", "--dir", parent] for parent in parents),
               *(["--ro-bind-try", path, path] for path in shown),
               *(["--symlink", "usr/" + name, "/" + name] for name in ("bin", "sbin", "lib", "lib64")),
               ["--symlink", "/tmp/nsswitch.conf", "/etc/nsswitch.conf"],
               ["--proc", "/proc", "--remount-ro", "/proc", "--dev", "/dev", "--dir", "/sys"],
               ["--remount-ro", "/", "--chdir", "/tmp", "--clearenv"],
               *(["--setenv", *pair] for pair in environment.items())]
    return ["bwrap", *(word for option in options for word in option), "--",
            "sh", "-c", 'echo "hosts: files" >/tmp/nsswitch.conf && exec "$@"', "sh", *argv]


def writable_mounts():
    """Yields (mount point, type)."""
    for line in pathlib.Path("/proc/self/mountinfo").read_text("utf-8").splitlines():
        fields = line.split()
        if "ro" not in fields[5].split(","):
            yield fields[4], fields[fields.index("-") + 1]


def breaches():
    """Yields what is not confined. It only inspects this process, and tries nothing."""
    outside = os.environ.get("KEDGE_TEST_OUTSIDE", "").split() or identities()
    yield from ("the namespace %s is shared" % own for own in identities() if own in outside)
    yield from ("there is the interface " + name for _, name in socket.if_nameindex() if name != "lo")
    for point, kind in writable_mounts():
        is_own = (point, kind) in (("/tmp", "tmpfs"), ("/run", "tmpfs"), ("/dev", "tmpfs"), ("/dev/pts", "devpts"))
        if not is_own and point.removeprefix("/dev/") not in DEVICES:
            yield "%s is writable" % point
    for entry in os.scandir("/dev"):
        mode = os.lstat(entry).st_mode
        if (stat.S_ISBLK(mode) or stat.S_ISCHR(mode)) and entry.name not in DEVICES:
            yield "there is the device " + entry.path
    yield from ("%s is not empty" % path for path in ("/sys", "/run") if os.listdir(path))
    status = dict(line.split(":", 1) for line in pathlib.Path("/proc/self/status").read_text("utf-8").splitlines())
    allowed = sum(1 << bit for bit in CAPABILITIES.values())
    if int(status["CapPrm"], 16) & ~allowed or int(status["NoNewPrivs"]) != 1:
        yield "it has or can gain further capabilities"


def require():
    found = list(breaches())
    if found:
        sys.exit("not confined, so nothing is sent: " + "; ".join(found))
