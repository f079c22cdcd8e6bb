# SPDX-License-Identifier: Apache-2.0
"""Remembers the files that clang-tidy and flake8 have accepted, as ccache remembers objects.

A key covers the tool's version and configuration, the compiler flags, and the file with everything that it includes."""
import collections
import functools
import hashlib
import json
import os
import pathlib
import shlex
import subprocess

import cache

DIRECTORY = pathlib.Path(cache.DIRECTORY, "lint")


@functools.cache
def digest_of(path):
    try:
        return hashlib.sha256(pathlib.Path(path).read_bytes()).hexdigest()
    except FileNotFoundError:
        return "missing"


def includes_by_object(build):
    """The dependencies that the compiler recorded in the last build."""
    listed = subprocess.run(["ninja", "-C", build, "-t", "deps"], capture_output=True, text=True, check=False).stdout
    return {lines[0].split(":")[0]: {os.path.normpath(os.path.join(build, line.strip())) for line in lines[1:]}
            for lines in (block.splitlines() for block in listed.split("\n\n")) if lines}


def keys(program, root, build, checked_headers):
    """By path relative to @root. A file that the build has not compiled has no key."""
    settings = [subprocess.check_output([program, "--version"], text=True), digest_of(root + "/.clang-tidy")]
    includes, inputs = includes_by_object(build), collections.defaultdict(list)
    for entry in json.loads(pathlib.Path(build, "compile_commands.json").read_text("utf-8")):
        argv = shlex.split(entry["command"])
        files = sorted(includes.get(argv[argv.index("-o") + 1], ()),
                       key=lambda path: (not path.startswith(root + "/"), path))  # the same order in every clone
        contents = [(path, digest_of(path), path.removeprefix(root + "/") in checked_headers) for path in files]
        inputs[os.path.relpath(entry["file"], root)].append(contents and [argv, contents])
    return {path: hashlib.sha256(repr([settings, builds]).replace(root, "").encode()).hexdigest()
            for path, builds in inputs.items() if all(builds)}


def standalone_keys(program, argv, root, paths, inputs):
    """For files that are checked with @argv alone, and depend only on the files @inputs and the system's libraries."""
    shared = repr([subprocess.check_output([*program, "--version"], text=True), argv,
                   [digest_of(os.path.join(root, path)) for path in sorted(inputs)]]).replace(root, "")
    return {path: hashlib.sha256((shared + digest_of(os.path.join(root, path))).encode()).hexdigest() for path in paths}


def has(key):
    return (DIRECTORY / key).exists()


def add(key):
    DIRECTORY.mkdir(parents=True, exist_ok=True)
    (DIRECTORY / key).touch()
