# SPDX-License-Identifier: Apache-2.0
"""With KEDGE_TEST_LONG_NAMES, Kedge sees every name padded, as in till-qqq...q, while the test sees the short one.

A name is padded from the request that defines it on. Only a complete padded name is shortened again, so one that Kedge
has cut reaches the test with its q's.
"""
import functools
import importlib
import json
import os
import pathlib
import re
import subprocess

MODE = os.environ.get("KEDGE_TEST_LONG_NAMES")
NAME_MAX = 63
# A VM leaves space for the disk "root". Except with "max", its disks can also be exported, and it can have UEFI.
LENGTHS = {"project": 32, "vm-set": 32, "ova-import": 54, **({"vm": 58} if MODE == "max" else {"vm": 51, "volume": 56})}
unpadded = {"default", "lan", "none", "root", "data", "latest", "cluster", "site", "kedge", "true", "false"}
NAME = r"[A-Za-z][\w-]*"
# Not a key, and not part of a path, of an option or of another name. VM.DISK and SET-NUMBER are derived names.
USE = re.compile(r"(?<![\w./-])(%s?)(-\d+)?(?![\w/=-]|\"?:[\s/])" % NAME)
DISK = re.compile(r"\{name: %s, (size|image|volume):" % NAME)
DEFINING_COMMANDS = [(r"^(?:init|join) .*--name", "node"), (r"^image add", "image"), (r"^vm clone \S+", "vm"),
                     (r"^restore .*--as", "vm"), (r"^user (?:add|token|password)", "user")]
padded = {}
sets = set()


@functools.cache
def vocabulary(kedge):
    """The kinds, and all words that have a meaning of their own in documents."""
    schema = subprocess.run([kedge, "schema"], capture_output=True, text=True, check=False).stdout
    choices = " ".join(re.findall(r'"enum": \[[^]]*', schema))
    kinds = set(re.findall(r'"const": "(.*?)"', schema))
    return kinds, unpadded | kinds | set(re.findall(NAME, choices))


def define(kind, name):
    if name not in unpadded and len(name) < LENGTHS.get(kind, NAME_MAX) - 2:
        padded.setdefault(name, (name + "-").ljust(LENGTHS.get(kind, NAME_MAX), "q"))
        if kind == "vm-set":
            sets.add(name)


def pad(text):
    """Pad the known names in @text."""
    def replace(match):
        name = match[1]
        if DISK.match(text, max(0, match.start() - len("{name: "))):
            return match[0]
        if match[2] and name not in sets:
            return padded.get(match[0], match[0])
        return padded.get(name, name) + (match[2] or "")

    return USE.sub(replace, text) if padded else text


def pad_path(path):
    return "/".join(map(pad, path.split("/")))


def pad_documents(text):
    """Of YAML or JSON. The names that it defines are padded from now on."""
    for document in re.split(r'^---|(?=\{"kind")', text, flags=re.M) if MODE else ():
        kind, name = (re.search(r"^%s: *(\S+)" % key, document, re.M)
                      or re.search(r'\b%s"?: *"?([^\s",}]+)' % key, document) for key in ("kind", "name"))
        if kind and name and re.fullmatch(NAME, name[1]):
            define(kind[1], name[1])
    return re.sub(r'\bn\d+(?="?: )', lambda node: pad(node[0]), pad(text))  # nodes are also keys


def pad_file(path, directory):
    """Returns a padded copy. It is next to @path if that is below @directory, because of relative paths."""
    try:
        text = pad_documents(pathlib.Path(path).read_text("utf-8"))
    except (OSError, UnicodeError):
        return path
    copy = pathlib.Path(os.path.dirname(path) if path.startswith(directory) else directory,
                        ".padded-" + os.path.basename(path))
    copy.write_text(text, "utf-8")
    return str(copy)


def pad_command(kedge, args, directory):
    if not MODE or not args:
        return args
    args = [os.fsdecode(arg) for arg in args]
    kinds, words = vocabulary(kedge)
    unpadded.update(words)
    for before, kind in [*DEFINING_COMMANDS, *([(r"^\S+ create", args[0])] if args[0] in kinds else [])]:
        if match := re.search(r"%s (%s)(?: |$)" % (before, NAME), " ".join(args)):
            define(kind, match[1])
    unpadded.update(args)  # an object that Git or another command has created keeps its short name
    return [args[0], *(pad_file(arg, directory) if before == "-f" and args[0] in ("apply", "diff", "site")
                       else pad(arg) for before, arg in zip(args, args[1:]))]


def shorten(text):
    if not padded:
        return text
    for name, long in list(padded.items()):
        text = re.sub(r"(?<!/)%s|%s(?!\.)" % (long, long), name, text)  # paths of files and repositories stay
    return text.replace("/.padded-", "/")


def convert(value, function):
    """Apply pad() or shorten() to all strings in a request or a response."""
    if not MODE:
        return value
    if isinstance(value, dict):
        if function is pad and isinstance(value.get("documents"), (list, tuple)):
            pad_documents(json.dumps(value["documents"], default=str))
        return {key: convert(each, function) for key, each in value.items()}
    if isinstance(value, (list, tuple)):
        return [convert(each, function) for each in value]
    return function(value) if isinstance(value, str) else value


def pad_uri(arg):
    return re.sub(r"(?<=nbd\+unix:///)[^?]+", lambda name: pad(name[0]), arg) if isinstance(arg, str) else arg


def pad_exports():
    """Tests open exports with libnbd and with many programs."""
    nbd = importlib.import_module("nbd")
    connect, start = nbd.NBD.connect_uri, subprocess.Popen.__init__
    nbd.NBD.connect_uri = lambda handle, uri: connect(handle, pad_uri(uri))
    subprocess.Popen.__init__ = lambda process, args, *rest, **options: start(
        process, list(map(pad_uri, args)) if isinstance(args, (list, tuple)) else args, *rest, **options)


if MODE:
    pad_exports()
