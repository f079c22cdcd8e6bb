# SPDX-License-Identifier: Apache-2.0
"""Once imported, a missing program or Python module ends a benchmark with one line: its name, and how to install it."""
import os
import pathlib
import shutil
import sys
import traceback
import types

ROOT = pathlib.Path(__file__).resolve().parents[2]
BUILD = os.environ.setdefault("KEDGE_BUILD", str(ROOT / "build/release"))
INSTALL = "deploy/install-deps.sh"
MODULE = "the Python module "


def message(name: str) -> str:
    """@name is a module, a program in the PATH, or the path of a program."""
    remedy = ("it with build/python/bin/python3, which tests/run.sh makes" if name.startswith(MODULE) else
              INSTALL if "/" not in name or name.startswith("/usr/") else
              "tests/install-servers.sh" if "/build/servers/" in name else
              f"{INSTALL} && cmake --preset release && cmake --build --preset release")
    return f"{os.path.basename(sys.argv[0])}: {name} is missing: run {remedy}"


def require(*programs: str) -> None:
    """Exits unless all @programs exist. For those that are started late, or by another program."""
    for name in programs:
        if not shutil.which(name):
            sys.exit(message(name))


def explain(kind: type[BaseException], error: BaseException, trace: types.TracebackType | None) -> None:
    is_from_exec = "_execute_child" in [frame.name for frame in traceback.extract_tb(trace)]  # of subprocess.Popen
    if isinstance(error, ModuleNotFoundError):
        print(message(f"{MODULE}{error.name}"), file=sys.stderr)
    elif isinstance(error, FileNotFoundError) and is_from_exec:
        print(message(str(error.filename)), file=sys.stderr)
    else:
        sys.__excepthook__(kind, error, trace)


sys.excepthook = explain
