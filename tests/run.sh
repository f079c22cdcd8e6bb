#!/usr/bin/env bash
# SPDX-License-Identifier: Apache-2.0
# Runs the tests and ends with one line, `N passed, N failed`. See `tests/run.sh --help` and tests/README.md.
set -euo pipefail
cd "$(dirname "$0")/.."
[ ! -d build/tools/bin ] || PATH=$PWD/build/tools/bin:$PATH

missing=()
require() { # NAME OLDEST FOUND
	[ -n "$3" ] && printf '%s\n' "$2" "$3" | sort -CV || missing+=("$1 $2 (found: ${3:-none})")
}
wanted=$(<.python-version)
python=$(command -v "python$wanted" || echo python3)
require GCC 16 "$(echo __GNUC__ | cc -E -P - 2>/dev/null)"
require CMake 4.4 "$(cmake --version 2>/dev/null | sed -n 's/^cmake version //p')"
require Python "$wanted" "$("$python" --version 2>/dev/null | sed 's/^Python //')"
if [ ${#missing[@]} -gt 0 ] && [ ! -d build/tools/bin ] && command -v micromamba >/dev/null; then
	echo "run.sh: installing GCC, CMake and Python into build/tools" >&2
	tests/install-tools.sh && exec tests/run.sh "$@"
fi
if [ ${#missing[@]} -gt 0 ]; then
	printf -v list '%s, ' "${missing[@]}"
	echo "run.sh: the tests need ${list%, }: put them first in PATH, or install micromamba and run tests/install-tools.sh" >&2
	echo "0 passed, 1 failed"
	exit 1
fi
PYTHONPATH=$PWD/tests:$PWD/tests/cluster exec "$python" tests/runner/main.py "$@"
