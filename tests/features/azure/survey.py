#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""survey.py DIRECTORY: converts each azuredeploy.json with a VM in a checkout of Azure's quickstart templates.

Each gets its own parameter file, whose placeholders stay as they are. Every result must pass `kedge validate`."""
import os
import re
import subprocess
import sys
import tempfile
from pathlib import Path

KEDGE = Path(os.environ.get("KEDGE_BUILD", "build/dev"), "kedge")
HAS_VM = re.compile(rb'"type"\s*:\s*"Microsoft.Compute/virtualMachine(s|ScaleSets)"', re.I)


def converts(template):
    parameters = template.with_suffix(".parameters.json")
    with tempfile.TemporaryDirectory() as out:
        done = subprocess.run([KEDGE, "import", template, "--to", out, "--address", "192.0.2.80",
                               *(["--parameters", parameters] if parameters.exists() else [])],
                              capture_output=True, text=True, check=False)
        assert done.returncode >= 0, template
        if done.returncode == 0:
            subprocess.run([KEDGE, "validate", "-f", out + "/vms.yaml"], check=True, stdout=subprocess.DEVNULL)
        else:
            print(f"{template.parent.name}:", done.stderr.strip().removeprefix(f"kedge: {template}: "))
    return done.returncode == 0


if __name__ == "__main__":
    results = [converts(t) for t in sorted(Path(sys.argv[1]).rglob("azuredeploy.json"))
               if HAS_VM.search(t.read_bytes())]
    print(f"{sum(results)} of {len(results)} templates convert")
