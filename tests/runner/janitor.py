# SPDX-License-Identifier: Apache-2.0
"""A process that outlives a killed runner, stops the steps that were running, and removes what they created.

Its input has the line `TAG GROUP` when a step starts, and `TAG` when it has been cleaned up. The input ends with the
runner, whatever ends that.
"""
import contextlib
import os
import signal
import subprocess
import sys
import time

GRACE_S = 15


def signal_group(group, number):
    """Returns whether the group still exists."""
    try:
        os.killpg(group, number)
    except ProcessLookupError:
        return False
    return True


class Janitor:
    def __init__(self):
        self.process = subprocess.Popen([sys.executable, __file__], stdin=subprocess.PIPE, stdout=subprocess.DEVNULL,
                                        stderr=subprocess.DEVNULL, bufsize=0, start_new_session=True)

    def watch(self, tag, group):
        self._send("%s %d" % (tag, group))

    def forget(self, tag):
        self._send(tag)

    def close(self):
        self.process.communicate()

    def _send(self, line):
        with contextlib.suppress(BrokenPipeError):  # the run can do without it
            self.process.stdin.write(line.encode() + b"\n")


def clean_up(groups):
    import harness  # only now, because it is slow to load

    deadline = time.monotonic() + GRACE_S
    left = [group for group in groups.values() if signal_group(group, signal.SIGTERM)]
    while left and time.monotonic() < deadline:
        time.sleep(0.1)
        left = [group for group in left if signal_group(group, 0)]
    for group in left:
        signal_group(group, signal.SIGKILL)
    for tag in groups:
        harness.sweep(tag)


def main():
    groups = {}
    for tag, *group in map(str.split, sys.stdin):
        if group:
            groups[tag] = int(group[0])
        else:
            groups.pop(tag, None)  # the runner may have been interrupted before watch()
    if groups:
        clean_up(groups)


if __name__ == "__main__":
    main()
