# SPDX-License-Identifier: Apache-2.0
"""The cached storage key of a node, and a search of its files for plaintext."""
import os
import pathlib
import shutil
import subprocess

ROOTS = (pathlib.Path("/run/kedge"), pathlib.Path("/dev/shm/kedge-%d" % os.geteuid()))
PEM_KEY = b"PRIVATE KEY-----"


def private_dir(directory):
    """The node's directory in tmpfs, which may not exist yet."""
    st = os.stat(directory)
    birth = subprocess.run(["stat", "-L", "-c", "%.9W", directory], check=True, capture_output=True, text=True,
                           env={**os.environ, "LC_ALL": "C"}).stdout.strip()
    name = "%d.%d-%d-%s" % (os.major(st.st_dev), os.minor(st.st_dev), st.st_ino, birth)
    return next((root / name for root in ROOTS if (root / name).exists()), ROOTS[-1] / name)


def cache(directory, key):
    """Cache a key without any of the product's checks."""
    path = private_dir(directory)
    for level in (path.parent, path):
        level.mkdir(mode=0o711, exist_ok=True)
    (path / "key").touch(mode=0o600)
    (path / "key").write_bytes(key)


def forget(directory):
    """Lock the node, as a reboot does."""
    if os.path.isdir(directory) and any(root.exists() for root in ROOTS):
        shutil.rmtree(private_dir(directory), ignore_errors=True)


def data_extents(fd):
    """The content of a file, without its holes and unwritten extents."""
    end = 0
    while True:
        try:
            start = os.lseek(fd, end, os.SEEK_DATA)
            end = os.lseek(fd, start, os.SEEK_HOLE)
        except OSError:
            return
        yield os.pread(fd, end - start, start)


def plaintext_files(directory, markers):
    """Map each marker (bytes) that occurs in a file to the relative names of those files. Follows links to files."""
    found = {}
    for parent, _, names in os.walk(directory):
        for path in filter(os.path.isfile, (os.path.join(parent, name) for name in names)):
            try:
                with open(path, "rb") as f:
                    hits = {marker for data in data_extents(f.fileno()) for marker in markers if marker in data}
            except FileNotFoundError:
                continue
            for marker in hits:
                found.setdefault(marker, set()).add(os.path.relpath(path, directory))
    return found
