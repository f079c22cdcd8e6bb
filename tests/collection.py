#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""The Ansible collection passes ansible-lint, which comes from PyPI, and the checks of `ansible-test sanity`.

usage: tests/collection.py      ends with `N passed, N failed`

For a check that needs packages, ansible-test downloads a script from Ansible's own server. Such checks are
therefore run directly, with Debian's packages, or skipped.
"""
import configparser
import glob
import json
import os
import pathlib
import re
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Callable

import cache

ROOT = os.path.dirname(os.path.dirname(os.path.abspath(__file__)))
PACKAGES = ["ansible-core==2.22.1", "ansible-lint==27.1.0"]
LINTER = cache.DIRECTORY + "/" + "-".join(PACKAGES).replace("==", "-")
ANSIBLE_TEST = "/usr/lib/python3/dist-packages/ansible_test"
SANITY = ANSIBLE_TEST + "/_util/controller/sanity"
VERSION = subprocess.check_output(ROOT + "/deploy/release/version.sh", text=True).strip()
PLACE = "/ansible_collections/kedge/kedge"
MODULE = "plugins/modules/resource.py"
PLUGINS = {MODULE: "module", "plugins/modules/wait_for_cluster.py": "module", "plugins/inventory/vms.py": "inventory"}


class Unavailable(Exception):
    pass


def home_of(copy: str) -> str:
    return copy.removesuffix(PLACE)


def run(copy: str, *argv: str, **env: str) -> subprocess.CompletedProcess:
    env = {**os.environ, "HOME": home_of(copy), "ANSIBLE_COLLECTIONS_PATH": home_of(copy), "LC_ALL": "C.UTF-8",
           "PATH": "/usr/bin:/bin", "NO_COLOR": "1", **env}
    return subprocess.run(argv, cwd=copy, env=env, input="", stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
                          text=True, check=False)


def failure(done: subprocess.CompletedProcess) -> list[str]:
    return [done.stdout] if done.returncode != 0 else []


def tool(copy: str, *argv: str, **env: str) -> list[str]:
    """The lines that a Python program prints."""
    output: str = run(copy, "/usr/bin/python3", *argv, **env).stdout
    if "No module named" in output:
        raise Unavailable("Debian lacks a package: " + output.splitlines()[-1])
    return output.splitlines()


# ---- the checks; each returns its findings ----


def ansible_lint(copy: str) -> list[str]:
    for argv in [] if os.path.exists(LINTER + "/bin/ansible-lint") else (
            [sys.executable, "-m", "venv", LINTER],
            [LINTER + "/bin/pip", "install", "--quiet", "--no-compile", "--retries", "1", *PACKAGES]):
        if subprocess.run(argv, check=False).returncode != 0:
            raise Unavailable("cannot be installed from PyPI")
    return failure(run(copy, "ansible-lint", "--offline", "--strict", PATH=LINTER + "/bin:/usr/bin:/bin"))


def ansible_test(copy: str) -> list[str]:
    """Its checks that need no packages."""
    known = run(copy, "ansible-test", "sanity", "--list-tests").stdout.splitlines()
    tests = [name for name in known if re.fullmatch("[a-z-]+", name)
             and not os.path.exists("%s/_data/requirements/sanity.%s.txt" % (ANSIBLE_TEST, name))]
    assert "compile" in tests and "validate-modules" not in tests, known
    version = tool(copy, "-c", "import sys; print('%d.%d' % sys.version_info[:2])")[0]
    return failure(run(copy, "ansible-test", "sanity", "--python", version, *["--test=" + t for t in tests]))


def ansible_doc(copy: str) -> list[str]:
    names = [(kind, pathlib.Path(path).stem) for path, kind in PLUGINS.items()] + [("role", "node")]
    return [text for kind, name in names
            for text in failure(run(copy, "ansible-doc", "-t", kind, "kedge.kedge." + name))]


def validate_modules(copy: str) -> list[str]:
    """The licence is not Ansible's."""
    folder, found = SANITY + "/validate-modules", []
    for path, kind in PLUGINS.items():
        found += tool(copy, folder + "/validate.py", "--arg-spec", "--plugin-type", kind, "--collection-version",
                      VERSION, "--collection", "ansible_collections/kedge/kedge", path,
                      PYTHONPATH=folder + ":" + home_of(copy))
    return [line for line in found if "missing-gplv3-license" not in line]


def pep8(copy: str) -> list[str]:
    with open(SANITY + "/pep8/current-ignore.txt", encoding="utf-8") as f:
        ignored = ",".join(line for line in f.read().split("\n") if line and not line.startswith("#"))
    return tool(copy, "-m", "pycodestyle", "--max-line-length=160", "--config=/dev/null", "--ignore=" + ignored,
                *PLUGINS)


def yamllint(copy: str) -> list[str]:
    """Of all YAML files, and of what the plugins document."""
    paths = [os.path.relpath(path, copy) for path in glob.glob(copy + "/**/*.yml", recursive=True)]
    assert len(paths) > 5, paths
    said = "\n".join(tool(copy, SANITY + "/yamllint/yamllinter.py", *paths, *PLUGINS))
    return [str(m) for m in json.loads(said)["messages"]] if said.startswith("{") else said.splitlines()


def pylint(copy: str) -> list[str]:
    """With the plugins of ansible-test that its rules for collections do not switch off."""
    rules, folder = SANITY + "/pylint/config/collection.cfg", SANITY + "/pylint/plugins"
    config = configparser.ConfigParser()
    config.read(rules)
    off = {name.strip() for name in config.get("ansible-test", "disable-plugins", fallback="").split(",")}
    plugins = {name[:-3] for name in os.listdir(folder) if re.fullmatch("[a-z][a-z_]*.py", name)} - off
    plugin_path = copy + "/plugins/"
    return tool(copy, "-m", "pylint", "--score=n", "--reports=n", "--max-line-length=160", "--max-complexity=20",
                "--rcfile=" + rules, "--load-plugins=" + ",".join(sorted(plugins | {"pylint.extensions.mccabe"})),
                *PLUGINS, "--collection-name=kedge.kedge", "--collection-version=" + VERSION,
                PYTHONPATH=folder + ":" + home_of(copy), PYLINTHOME=home_of(copy) + "/pylint",
                ANSIBLE_TEST_MODULES_PATH=plugin_path + "modules/",
                ANSIBLE_TEST_MODULE_UTILS_PATH=plugin_path + "module_utils/")


# Each check, and a mistake that it must find: a file, and what is replaced in it.
CHECKS = ((ansible_lint, "roles/node/tasks/main.yml", "ansible.builtin.stat", "stat"),
          (ansible_test, MODULE, "def main() -> None:", "def main() -> None"),
          (ansible_doc, MODULE, "module: resource", "module: ["),
          (validate_modules, MODULE, "started, stopped, restarted]", "started]"),
          (pep8, MODULE, "def main() -> None:", "def main()->None:"),
          (yamllint, MODULE, "options:\n", "options: 1\noptions:\n"),
          (pylint, MODULE, "def main() -> None:", "def main() -> None:\n    nothing()"))


def try_check(check: Callable[[str], list[str]], path: str, right: str, wrong: str) -> list[str]:
    with tempfile.TemporaryDirectory() as home:
        copy = home + PLACE
        shutil.copytree(ROOT + "/deploy/ansible", copy, ignore=shutil.ignore_patterns("__pycache__", "build.sh"))
        findings, file = check(copy), pathlib.Path(copy, path)
        file.write_text(file.read_text("utf-8").replace(right, wrong, 1), "utf-8")
        return findings or ([] if check(copy) else ["it does not find a mistake"])


def main() -> int:
    passed = failed = 0
    print("SKIPPED import, runtime-metadata, changelog: ansible-test would download a script from Ansible's server")
    for check, *mistake in CHECKS:
        try:
            findings = try_check(check, *mistake)
        except Unavailable as e:
            print("SKIPPED %s: %s" % (check.__name__, e))
            continue
        print("\n".join([("FAILED " if findings else "ok     ") + check.__name__, *findings]), flush=True)
        passed, failed = passed + (not findings), failed + bool(findings)
    print("%d passed, %d failed" % (passed, failed))
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main())
