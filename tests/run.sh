#!/usr/bin/env bash
# SPDX-License-Identifier: Apache-2.0
# Runs the tests and ends with one line, `N passed, N failed`. See `tests/run.sh --help` and tests/README.md.
set -euo pipefail
cd "$(dirname "$0")/.."
[ -x /usr/bin/python3 ] || deploy/install-deps.sh run
# Debian's interpreter, because the tests import modules from Debian's packages.
PYTHONPATH=$PWD/tests:$PWD/tests/cluster exec /usr/bin/python3 tests/runner/main.py "$@"
