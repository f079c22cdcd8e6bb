# SPDX-License-Identifier: Apache-2.0
"""Shares libvirt's cache of QEMU's capabilities between test nodes, because each probe costs half a second of CPU time.

libvirt validates the cache, and probes again if QEMU, libvirt or the host has changed."""
import contextlib
import hashlib
import os
import shutil

NAME = hashlib.sha256(b"/usr/bin/qemu-system-x86_64").hexdigest() + ".xml"
LEVELS = ("libvirt", "cache", "qemu", "capabilities")


def seed(node_dir, shared_dir):
    """Gives a node that has never run the cache of an earlier one, if there is any."""
    source, path = os.path.join(shared_dir, NAME), node_dir
    if not os.path.exists(source):
        return
    for name in LEVELS:
        path = os.path.join(path, name)
        os.makedirs(path, 0o700, exist_ok=True)
    shutil.copy(source, path)


def save(node_dir, shared_dir):
    """Atomic, because other steps read the shared file."""
    with contextlib.suppress(OSError):
        os.makedirs(shared_dir, exist_ok=True)
        copy = shutil.copy(os.path.join(node_dir, *LEVELS, NAME), os.path.join(shared_dir, os.urandom(8).hex()))
        os.replace(copy, os.path.join(shared_dir, NAME))
