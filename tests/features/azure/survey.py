#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""survey.py DIRECTORY: converts each distinct Azure template below it that has a VM, and lists those that fail.

A template gets its own parameter file, and an example for each further parameter that the conversion asks for.
A file that a template in a directory above it links counts as a part of that template. Every result must
pass `kedge validate`."""
import collections
import json
import os
import re
import subprocess
import sys
import tempfile
from pathlib import Path
from typing import Any

KEDGE = Path(os.environ.get("KEDGE_BUILD", "build/dev"), "kedge")
HAS_VM = re.compile(rb'"type"\s*:\s*"Microsoft.Compute/virtualMachine(s|ScaleSets)"', re.I)
NETWORK = "/subscriptions/s/resourceGroups/g/providers/Microsoft.Network/virtualNetworks/existing"
BY_TYPE = {"int": 1, "bool": True, "array": [], "object": {}}
BY_NAME = {"disk.*size|count$": "32", "size$|(vm|instance)type$": "Standard_D2s_v3",
           "subnet.*(id|ref)$": NETWORK + "/subnets/a", "(network|vnet).*id$": NETWORK,
           "(address|subnet|net).*(prefix|space|range)|cidr": "10.0.0.0/24", "ip(address)?$": "10.0.0.10",
           "resourcegroup|rg(name)?$": "kedge", "port$": "443", "ur[il]$|artifactslocation$": "https://example.org/"}


def parameters_in(path: Path) -> dict[str, Any]:
    text = re.sub(r'("(?:\\.|[^"\\])*")|//[^\n]*|/\*.*?\*/|,(?=\s*[]}])', r"\1",
                  path.read_text("utf-8-sig", "replace"), flags=re.S)
    try:
        return {name.lower(): value for name, value in json.loads(text, strict=False)["parameters"].items()}
    except (ValueError, KeyError):
        return {}


def example(name: str, declared: dict[str, Any]) -> Any:
    text = next((value for pattern, value in BY_NAME.items() if re.search(pattern, name)), name)
    return declared.get("allowedValues", [BY_TYPE.get(declared.get("type", "").lower(), text)])[0]


def refusal(template: Path, out: Path) -> str:
    declared = parameters_in(template)
    files = [template.with_suffix(".parameters.json"),
             template.with_name(template.name.replace("template", "parameters"))]
    own = next((parameters_in(file) for file in files if file != template and file.exists()), {})
    given = {name: value for name, value in own.items() if name in declared and value.get("value") not in (None, "")}
    while True:
        (out / "p.json").write_text(json.dumps(given))
        done = subprocess.run([KEDGE, "import", template, "--output", out, "--address", "192.0.2.80",
                               "--parameters", out / "p.json"], capture_output=True, text=True, check=False)
        assert done.returncode >= 0, template
        missing = re.search(r"the parameter (.+) has no value", done.stderr.lower())
        if not missing or missing[1] in given or missing[1] not in declared:
            break
        given[missing[1]] = {"value": example(missing[1], declared[missing[1]])}
    if done.returncode == 0:
        subprocess.run([KEDGE, "validate", "-f", out / "vms.yaml"], check=True, stdout=subprocess.DEVNULL)
    return done.stderr.strip().removeprefix(f"kedge: {template}: ") if done.returncode else ""


def outcome(template: Path) -> str:
    with tempfile.TemporaryDirectory() as out:
        why = refusal(template, Path(out))
    if not why:
        return "convert"
    print(f"{template}: {why}")
    if re.search("not a local file|No such file", why):
        return "lack a file"
    return "create no VM" if re.search("creates no VM|has no resources", why) else "are refused"


def main_template(path: Path) -> Path:
    link = f"{path.parent.name}/{path.name}".encode()
    return next((other for other in sorted(path.parent.parent.glob("*.json"))
                 if link in other.read_bytes() and b"templateLink" in other.read_bytes()), path)


if __name__ == "__main__":
    found = [main_template(path) for path in sorted(Path(sys.argv[1]).rglob("*.json"))
             if path.is_file() and HAS_VM.search(path.read_bytes())]
    counts = collections.Counter(map(outcome, {path.read_bytes(): path for path in found}.values()))
    print(f"Of {counts.total()} templates,", ", ".join(f"{n} {what}" for what, n in counts.most_common()))
