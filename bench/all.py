#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Runs the commands of the benchmarks page, one at a time, and writes their output into the page.

Run it as root on an idle machine, after tests/run.sh --ci has installed the rivals. The page changes only if
every command succeeds. After a failure, --resume keeps the output of those that did. Afterwards, update the summary
in docs/reference/performance.md."""
import argparse
import json
import os
import pathlib
import platform
import re
import shlex
import subprocess
import sys

ROOT = pathlib.Path(__file__).resolve().parent.parent
BLOCK = re.compile(r"^```console\n\$ (bench[^\n]*)\n.*?^```$", re.M | re.S)
MACHINE = re.compile(r"^Measured with .*$", re.M)


def describe(build: pathlib.Path) -> str:
    version = subprocess.check_output([build / "kedge", "--version"], text=True).split()[1]
    cpu = re.search(r"model name\s*: (.*)", pathlib.Path("/proc/cpuinfo").read_text(encoding="utf-8"))
    kernel = ".".join(platform.release().split(".")[:2])
    return (f"Measured with Kedge {version} on {os.cpu_count()} cores ({cpu[1] if cpu else platform.machine()}), "
            f"Linux {kernel}.")


def output_of(command: str, build: pathlib.Path) -> str | None:
    """None: it failed."""
    program, *arguments = shlex.split(command)
    argv = [sys.executable, str(ROOT / program)] if program.endswith(".py") else [str(build / program)]
    print("$", command, flush=True)
    done = subprocess.run([*argv, *arguments], env={**os.environ, "KEDGE_BUILD": str(build)}, cwd=ROOT, text=True,
                          stdout=subprocess.PIPE, check=False)
    print(done.stdout, flush=True)
    lines = [line.rstrip() for line in done.stdout.splitlines() if not re.fullmatch(r"(\d+ s)?", line)]
    return "\n".join(lines) if done.returncode == 0 else None


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("words", nargs="*", metavar="WORD",
                        help="run only the commands that contain WORD; the others keep their output")
    parser.add_argument("--build", type=pathlib.Path, metavar="DIR",
                        default=os.environ.get("KEDGE_BUILD", ROOT / "build/package"),
                        help="the programs to measure (default: those of the package, in build/package)")
    parser.add_argument("--page", type=pathlib.Path, default=ROOT / "docs/internals/benchmarks.md", metavar="FILE")
    parser.add_argument("--resume", action="store_true", help="keep the output of the previous run")
    args = parser.parse_args()
    build = args.build.resolve()
    if not (build / "kedge").exists():
        sys.exit(f"{build} has no programs: run tests/run.sh --ci first")
    kept = build / f"{args.page.stem}.json"
    outputs = json.loads(kept.read_text(encoding="utf-8")) if args.resume and kept.exists() else {}
    page = MACHINE.sub(lambda _: describe(build), args.page.read_text(encoding="utf-8"))
    commands = [command for command in BLOCK.findall(page) if any(word in command for word in args.words or [""])]
    if not commands:
        sys.exit(f"no command of {args.page} contains such a word")
    for command in commands:
        outputs[command] = outputs.get(command) or output_of(command, build)
        kept.write_text(json.dumps(outputs), encoding="utf-8")
    if failed := [command for command in commands if not outputs[command]]:
        sys.exit(f"failed: {'; '.join(failed)}: correct the cause, and add --resume")
    page = BLOCK.sub(lambda m: f"```console\n$ {m[1]}\n{outputs[m[1]]}\n```" if m[1] in commands else m[0], page)
    args.page.write_text(page, encoding="utf-8")


if __name__ == "__main__":
    main()
