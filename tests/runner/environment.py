# SPDX-License-Identifier: Apache-2.0
"""The virtual environment of the tests, in build/python: the modules of tests/requirements.txt, and libnbd's binding.

It is made again when these or the interpreter change. Otherwise it needs no network.
"""
import fcntl
import hashlib
import os
import pathlib
import subprocess
import sys
import venv

ROOT = pathlib.Path(__file__).resolve().parents[2]
DIRECTORY = ROOT / "build/python"
PYTHON = DIRECTORY / "bin/python3"
REQUIREMENTS, LIBNBD = ROOT / "tests/requirements.txt", ROOT / "tests/runner/libnbd.sh"
ENTERED = "KEDGE_TEST_ENVIRONMENT"


def checksum():
    inputs = [REQUIREMENTS.read_bytes(), LIBNBD.read_bytes(), sys.version, sys.base_prefix, DIRECTORY]
    return hashlib.sha256(repr(inputs).encode()).hexdigest()


def make():
    """Whether the environment is complete."""
    stamp = DIRECTORY / "checksum"
    DIRECTORY.parent.mkdir(exist_ok=True)
    with DIRECTORY.with_suffix(".lock").open("wb") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if stamp.exists() and stamp.read_text("ascii") == checksum():
            return True
        print("run.sh: installing the Python modules of the tests into build/python", flush=True)
        venv.create(DIRECTORY, clear=True, symlinks=True, with_pip=True)
        pip = [PYTHON, "-m", "pip", "install", "--quiet", "--disable-pip-version-check", "--no-deps",
               "--only-binary=:all:", "--requirement", REQUIREMENTS]
        for argv, source in (pip, "PyPI"), ([LIBNBD, PYTHON], "Debian's mirror"):
            if subprocess.call(argv) != 0:
                print("run.sh: build/python is incomplete: the first run needs access to " + source, file=sys.stderr)
                return False
        stamp.write_text(checksum(), "ascii")
        return True


def is_entered():
    """Whether enter() has started this process. The variable does not pass to a run that a step starts."""
    return os.environ.pop(ENTERED, None) is not None


def enter(*argv):
    """Replaces this process with the environment's interpreter, which scripts then also find in PATH."""
    os.environ["PATH"] = "%s:%s" % (PYTHON.parent, os.environ["PATH"])
    os.environ[ENTERED] = "1"
    os.execv(PYTHON, [PYTHON, *argv])


if __name__ == "__main__":
    sys.exit(0 if make() else 1)
