# SPDX-License-Identifier: Apache-2.0
"""Explains a kedged that exited by itself, or a guest that hangs, in lines that the runner repeats in its summary."""
import pathlib
import re
import signal
import subprocess
import time

LINES = 32
SILENT_S = 10
KERNEL_FAULT = re.compile("BUG:|Oops|Kernel panic|detected stall|blocked for more|Out of memory")
CRASH = "crashed; backtrace|check failed|(?<!UndefinedBehavior)Sanitizer|runtime error(?!: applying zero offset)"
FRAME = re.compile(r"(/\S+)\(\+(0x[0-9a-f]+)\) ?\[0x[0-9a-f]+\]")


def symbolize(line):
    frame = FRAME.fullmatch(line)
    if not frame:
        return line
    found = subprocess.run(["addr2line", "-fsp", "-e", *frame.groups()], capture_output=True, text=True, check=False)
    return "%s %s" % (line, found.stdout.strip())


def report(node):
    """Empty if it is running, or if a test has stopped or killed it."""
    code = node.kedged.poll() if node.kedged else None
    if code in (None, 0, -signal.SIGKILL, -signal.SIGTERM):
        return ""
    log = pathlib.Path(node.log).read_text("utf-8", "replace").splitlines()[-LINES:]
    lines = ["kedged exited with status %d" % code, *map(symbolize, log)]
    return "".join("    ERROR on %s: %s\n" % (node.name, line) for line in lines)


def log_lines(node, pattern):
    paths = filter(pathlib.Path.is_file, [pathlib.Path(node.log), *pathlib.Path(node.dir).glob("log/*")])
    return [line for path in paths for line in path.read_text("utf-8", "replace").splitlines()
            if re.search(pattern, line)]


def has_crashed(node):
    """At any time, including its helper programs."""
    return bool(log_lines(node, CRASH)) or bool(report(node))


def report_elections(node):
    """An election that the test did not plan explains many failures on a busy machine."""
    return "".join("    election on %s: %s\n" % (node.name, line)
                   for line in log_lines(node, "this node is (?:no longer )?the leader")[-6:])


def report_guest(qemu, console):
    """Empty unless the guest has fallen silent or its kernel has complained."""
    path = pathlib.Path(console)
    lines = path.read_text("utf-8", "replace").splitlines()[-2000:] if path.exists() else []
    found = [line for line in lines if KERNEL_FAULT.search(line)][:4]
    if lines and time.time() - path.stat().st_mtime > SILENT_S:
        found += ["silent for %d s after:" % (time.time() - path.stat().st_mtime), *lines[-4:]]
    return "".join("    ERROR in %s: %s\n" % (qemu, line) for line in found)
