#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Converts every Compose file below some directories, and compares each result with `docker-compose config`.

usage: PYTHONPATH=tests/cluster tests/features/compose/survey.py DIRECTORY...
Nothing is pulled or applied. It fails if a result differs, or if fewer than 80% of the stacks convert that
docker-compose accepts and that need no build."""
import collections
import json
import os
import re
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

import yaml

import harness

DOCKER_COMPOSE = (shutil.which(harness.ROOT + "/build/servers/docker-compose/bin/docker-compose")
                  or shutil.which("docker-compose"))
ADDRESS = "192.0.2.80"
SHARE_MIN = 0.8


def run(argv, directory, variables=None):
    environment = {"PATH": os.environ["PATH"], "HOME": "/nonexistent", "PWD": str(directory), **(variables or {})}
    return subprocess.run(argv, cwd=directory, env=environment, capture_output=True, text=True, timeout=60,
                          check=False)


def convert(directory, *args, variables=None):
    """Returns the documents and the notes. The documents pass `kedge validate`."""
    kedge = harness.BUILD + "/kedge"
    with tempfile.TemporaryDirectory() as to:
        for argv in (["import", *args, "--output", to, "--json"], ["validate", "-f", to + "/vms.yaml"]):
            done = run([kedge, *argv], directory, variables)
            if done.returncode:
                raise harness.KedgeError(argv, done)
            if argv[0] == "import":
                notes = json.loads(done.stdout)["left_out"]
        return [document for path in sorted(Path(to).glob("*.yaml"), reverse=True)
                for document in yaml.load_all(path.read_text("utf-8"), yaml.BaseLoader)], notes


def reference(directory, *args, variables=None):
    """The services as docker-compose reports them, or None if it refuses the stack."""
    done = run([DOCKER_COMPOSE, *args, "config", "--format", "json"], directory, variables)
    return None if done.returncode else json.loads(done.stdout.replace("$$", "$")).get("services")


def expected(service):
    is_on_host = service.get("network_mode") == "host"
    ports = [port for port in service.get("ports", []) if port.get("published") and not is_on_host
             and not re.match(r"127\.|::1$", port.get("host_ip", ""))]
    return {"image": re.sub(r"^docker\.io/(library/)?", "", service["image"]),
            "command": (service.get("entrypoint") or []) + (service.get("command") or []),
            "variables": {name: value for name, value in service.get("environment", {}).items() if value is not None},
            "ports": {(port["published"].split("-")[0], port["protocol"], port["target"]) for port in ports}}


def services_of(documents):
    """The same facts from the documents, by service."""
    secrets = {d["name"]: d["value"] for d in documents if d["kind"] == "secret"}
    ports = [port for d in documents if d["kind"] == "load-balancer" for port in d["ports"]]
    services = {}
    for vm in (d for d in documents if d["kind"] == "vm"):
        name, c = vm["labels"]["compose-service"], vm["container"]
        uses = dict(entry.split("=") for entry in c.get("secrets", []) if not entry.startswith("/"))
        arguments = {use: secrets[uses.pop(use)] for use in list(uses) if use.startswith("$(")}
        services[name] = {
            "image": re.sub(r"^docker://(docker\.io/(library/)?)?", "", c["image"])
            + ("@" + c["digest"] if "digest" in c else ""),
            "command": ([c["entrypoint"]] if c.get("entrypoint") else [])
            + [arguments.get(word, word) for word in c.get("command", [])],
            "variables": dict(entry.split("=", 1) for entry in c.get("env", []))
            | {variable: secrets[secret] for variable, secret in uses.items()},
            "ports": {(*(port["port"] + "/tcp").split("/")[:2], int(port["target"])) for port in ports
                      if port["match-labels"] == {"compose-service": name}}}
    return services


def judge(path):
    """Returns the verdict, and its details."""
    services = reference(path.parent, "-f", path.name)
    if not services:
        return "invalid for docker-compose", ""
    if any("image" not in service for service in services.values()):
        return "needs a build", ""
    try:
        ours = services_of(convert(path.parent, path.name, "--address", ADDRESS)[0])
    except harness.KedgeError as error:
        return "refused", str(error).rsplit("kedge: ", maxsplit=1)[-1].strip()
    theirs = {name: expected(service) for name, service in services.items()}
    return ("equal", "") if ours == theirs else ("different", f"{ours} != {theirs}")


def main():
    counts = collections.Counter()
    for path in sorted(path for root in sys.argv[1:] for path in Path(root).resolve().rglob("*compose*.y*ml")):
        verdict, details = judge(path)
        counts[verdict] += 1
        if details:
            print(f"{path}: {verdict}: {details}", flush=True)
    share = counts["equal"] / max(1, counts["equal"] + counts["different"] + counts["refused"])
    print(f"{dict(counts)}: {share:.0%} convert")
    return int(counts["different"] > 0 or share < SHARE_MIN)


if __name__ == "__main__":
    sys.exit(main())
