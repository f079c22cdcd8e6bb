# SPDX-License-Identifier: Apache-2.0
"""Explains a kedged that exited by itself, in lines that the runner repeats in its summary."""
import pathlib
import re
import signal
import subprocess

LINES = 32
FRAME = re.compile(r"(/\S+)\(\+(0x[0-9a-f]+)\)\[0x[0-9a-f]+\]")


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
