#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Runs the linters on every file that was added after the baseline commit, and the type checkers outside tests/.

usage: tests/lint.py [--slow] [FILE...]

clang-tidy reads the compiler flags from KEDGE_BUILD, by default build/dev.
Without files, each tool must first reject a faulty sample.
--slow runs the other checks of Go: staticcheck, and go vet for the programs in tests/.
"""
import collections
import concurrent.futures
import json
import os
import pathlib
import re
import shutil
import subprocess
import sys
import tempfile

import lint_cache

ROOT = os.path.dirname(os.path.dirname(os.path.abspath(__file__)))
BUILD = os.environ.get("KEDGE_BUILD", ROOT + "/build/dev")
CLANG_TIDY = "clang-tidy-22"  # each release has other checks
PYTHON = ROOT + "/build/python/bin/python3"  # tests/run.sh makes it
DEBIAN_PYTHON = "3.11"  # of Debian 12, which runs the scripts outside tests/ and bench/
FLAKE8 = [PYTHON, "-m", "flake8"]
GO = ROOT + "/deploy/go/go.sh"
EXIT_NO_GO = 69
IS_SLOW, FILES = "--slow" in sys.argv, [word for word in sys.argv[1:] if word != "--slow"]
BASELINE = "bd67d0c"
# The baseline's top-level directories that are subdirectories now, and their parents.
PARENTS = {"cmake": "deploy/", "lan": "net/", "models": "tests/", "resource": "proto/",
           **dict.fromkeys(("api", "guard", "host", "image", "node", "scheduler"), "agent/")}
# Directories whose files are in subdirectories now, and their subdirectories that hold only newer files.
DIVIDED = ("volume", "agent/api", "store", "cli", "tests/unit", "tests/cluster", "tests")
NEWER = ("agent/api/kinds/", "cli/convert/", "cli/support/", "tests/runner/")
INTERPRETERS = {b"sh": ".sh", b"bash": ".sh", b"python3": ".py"}


def tsc_flags():
    """tsc ignores tsconfig.json when it is given files."""
    with open(os.path.join(ROOT, "features/web/ui/tsconfig.json"), encoding="utf-8") as f:
        options = json.load(f)["compilerOptions"]
    return [word for name, value in options.items() for word in ("--" + name, str(value).lower())]


SELF_ASSIGNMENT = "package main\n\nfunc main() {\n\tx := 1\n\tx = x\n}\n"
Tool = collections.namedtuple("Tool", "name suffix covers_tests argv faulty")
TOOLS = [
    # The package's _FORTIFY_SOURCE would hide calls of the C library behind macros. For a file outside the build, such
    # as a fuzzer, clang-tidy borrows the flags of any similar one, so the common flags are repeated.
    Tool("clang-tidy", ".c", True, [CLANG_TIDY, "--quiet", "--config-file=.clang-tidy", "-p", BUILD,
                                    "--extra-arg=-U_FORTIFY_SOURCE", "--extra-arg=-D_GNU_SOURCE",
                                    "--extra-arg=-I" + ROOT],
         "int main(void)\n{\n\tint *p = 0;\n\treturn *p;\n}\n"),
    # The models keep small numbers in arrays of int8_t.
    Tool("clang-tidy for C++", ".cpp", True,
         ["sh", "-c", '"$0" "$@" -- -std=c++23 -Wall -Wextra', CLANG_TIDY, "--quiet", "--config-file=.clang-tidy",
          "--checks=clang-diagnostic-*,-bugprone-signed-char-misuse", "--header-filter=[.]hpp$"],
         "int main()\n{\n\tint unused;\n}\n"),
    Tool("shellcheck", ".sh", True, ["shellcheck", "--external-sources"], "#!/bin/sh\nls $1\n"),
    Tool("flake8", ".py", True, [*FLAKE8, "--max-line-length=120"], "import os\n"),
    Tool("mypy", ".py", False, [PYTHON, "-m", "mypy", "--strict", "--follow-imports=silent", "--cache-dir=build/mypy"],
         "x: int = ''\n"),
    # Only --strict rejects this sample.
    Tool("tsc", ".ts", False, ["tsc", *tsc_flags()], "const x: number = null;\n"),
    Tool("tsc for JavaScript", ".mjs", True, ["tsc", "--allowJs", "--checkJs", "--noEmit", "--noUnusedLocals",
                                              "--skipLibCheck", "--target", "es2022", "--module", "es2022",
                                              "tests/node.d.ts"], "unknown();\n"),
    # gofmt exits with 0 even if it prints differences.
    Tool("gofmt", ".go", True,
         ["sh", "-c", '! "$("$0" -C deploy/go env GOROOT)/bin/gofmt" -d "$@" 2>&1 | grep ""', GO], "package  main\n"),
    Tool("go vet", ".go", False, [GO, "-C", "deploy/go", "vet"], SELF_ASSIGNMENT),
]
SLOW_TOOLS = [
    Tool("go vet", ".go", True, [GO, "-C", "deploy/go", "vet"], SELF_ASSIGNMENT),
    Tool("staticcheck", ".go", False,
         [GO, "-C", "deploy/go", "tool", "-modfile=%s/tests/staticcheck/go.mod" % ROOT, "staticcheck"],
         SELF_ASSIGNMENT),
]


def run(*argv):
    return subprocess.run(argv, cwd=ROOT, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, check=False)


def former_path(path):
    parent = os.path.dirname(os.path.dirname(path))
    return os.path.join(parent, os.path.basename(path)) if parent in DIVIDED and not path.startswith(NEWER) else path


def added_files():
    """None without the history."""
    old = run("git", "ls-tree", "-r", "--name-only", BASELINE)
    if old.returncode != 0:
        return None
    exempt = {PARENTS.get(path.split("/")[0], "") + path for path in old.stdout.splitlines()}
    paths = set(run("git", "ls-files", "-co", "--exclude-standard").stdout.splitlines())
    moved = exempt - paths
    return sorted(path for path in paths - exempt
                  if former_path(path) not in moved and os.path.isfile(os.path.join(ROOT, path)))


def rejects_sample(tool):
    """The sample has its own directory, because mypy also reads its neighbours."""
    with (tempfile.TemporaryDirectory() as directory,
          tempfile.NamedTemporaryFile("w", suffix=tool.suffix, dir=directory) as sample):
        sample.write(tool.faulty)
        sample.flush()
        done = run(*tool.argv, sample.name)
        return done.returncode != 0 and os.path.basename(sample.name) in done.stdout


def complaint(done):
    return done.stdout + "exit code %d\n" % done.returncode if done.returncode else ""


def cached_findings(argv, paths, keys, group_size=1):
    def check(group):
        done = run(*argv, *group)
        for path in group if done.returncode == 0 else ():
            lint_cache.add(keys[path])
        return complaint(done)

    paths = [path for path in paths if not lint_cache.has(keys[path])]
    with concurrent.futures.ThreadPoolExecutor(len(os.sched_getaffinity(0))) as pool:
        return "".join(pool.map(check, [paths[i:i + group_size] for i in range(0, len(paths), group_size)]))


def tidy_keys(argv, paths, header_pattern):
    """Any header of the project may be included by a file whose dependencies the build has not recorded."""
    inputs = run("git", "ls-files", "-co", "--exclude-standard", header_pattern, ".clang-tidy").stdout.split()
    return lint_cache.standalone_keys([CLANG_TIDY], argv, ROOT, paths, inputs)


def module_findings(argv, paths):
    """Checks whole modules. A program outside any module uses Debian's libraries."""
    def command(path):
        directory = os.path.dirname(os.path.join(ROOT, path))
        for module in (directory, *pathlib.Path(directory).parents):
            if os.path.exists(os.path.join(module, "go.mod")):
                return (GO, "-C", str(module), *argv[3:], "./...")
        return ("env", "GO111MODULE=off", "GOPATH=/usr/share/gocode", GO, "-C", directory, *argv[3:], ".")

    return "".join(complaint(run(*each)) for each in sorted(set(map(command, paths))))


def type_findings(argv, paths):
    benchmarks = [path for path in paths if path.startswith("bench/")]
    # mypy refuses two scripts without a suffix, and each needs the modules that it imports.
    scripts = [path for path in paths if not path.endswith(".py")]
    # The directory of Ansible's modules has a resource.py, which would hide Python's from the other files.
    modules = [path for path in paths if path.startswith("deploy/ansible/plugins/modules/")]
    others = [path for path in paths if path not in benchmarks + scripts + modules]
    groups = [[*others, script] for script in scripts] or [others]
    commands = [[*argv, "--python-version=" + DEBIAN_PYTHON, *group] for group in [*groups, modules] if group]
    return "".join(complaint(run(*command)) for command in commands + [[*argv, *benchmarks]] * bool(benchmarks))


def findings(tool, paths, all_paths):
    """Empty if the tool accepts @paths."""
    if not shutil.which(tool.argv[0]):
        return "%s is missing: tests/run.sh lint installs it" % tool.argv[0]
    if not FILES and not rejects_sample(tool):
        return "accepted a faulty sample"
    if tool.name == "clang-tidy":
        headers = {path for path in all_paths if path.endswith(".h")}
        argv = [*tool.argv, "--header-filter=" + "|".join(sorted(headers))]
        keys = tidy_keys(argv, paths, "*.h") | lint_cache.keys(CLANG_TIDY, ROOT, BUILD, headers)
        return cached_findings(argv, paths, keys)
    if tool.suffix == ".cpp":
        return cached_findings(tool.argv, paths, tidy_keys(tool.argv, paths, "*.hpp"))
    if tool.name == "flake8":  # it takes longer to start than to check a file
        return cached_findings(tool.argv, paths, lint_cache.standalone_keys(FLAKE8, tool.argv, ROOT, paths, ()), 40)
    if tool.argv[0] == GO:
        return module_findings(tool.argv, paths)
    return type_findings(tool.argv, paths) if tool.name == "mypy" else complaint(run(*tool.argv, *paths))


def suffix_of(path):
    """Its #! line gives the language of a script, whatever its name."""
    with open(os.path.join(ROOT, path), "rb") as f:
        line = re.match(rb"#! ?\S*/(?:env |busybox )?(\w+)", f.readline(200))
    return INTERPRETERS.get(line and line[1]) or os.path.splitext(path)[1]


def main():
    paths = FILES or added_files()
    if paths is None:
        print("SKIPPED lint: this clone lacks commit %s; fetch the full history" % BASELINE)
        return 0
    passed = failed = 0
    for tool in SLOW_TOOLS if IS_SLOW else TOOLS:
        mine = [p for p in paths if suffix_of(p) == tool.suffix and (tool.covers_tests or not p.startswith("tests/"))]
        if mine and tool.suffix == ".go" and (probe := run(GO, "version")).returncode == EXIT_NO_GO:
            print("SKIPPED %s: %s" % (tool.name, probe.stdout.strip()))
        elif mine:
            found = findings(tool, mine, paths)
            print("%-6s %s: %d files\n%s" % ("FAILED" if found else "ok", tool.name, len(mine), found), flush=True)
            passed, failed = passed + (not found), failed + bool(found)
    print("lint: %d passed, %d failed" % (passed, failed))
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main())
