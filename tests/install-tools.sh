#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# Installs the GCC, CMake and Python that the tests require into build/tools, from conda-forge. tests/run.sh finds
# them there. For the presets, put build/tools/bin first in PATH.
#
# usage: tests/install-tools.sh      needs micromamba
set -eu
cd "$(dirname "$0")/.."
tools=$PWD/build/tools
python=$(cat .python-version)
if ! command -v micromamba >/dev/null; then
	echo "install-tools: micromamba is missing: install it, or get GCC 16, CMake 4.4 and Python 3.15 in another way" >&2
	exit 1
fi
rm -rf "$tools"
create() { # --quiet would hide the errors too
	output=$(micromamba create --yes --override-channels --channel conda-forge --prefix "$@" 2>&1) && return
	printf '%s\n' "$output" | tail -n 20 >&2
	exit 1
}
# GCC links the libraries in its prefix, so those that CMake and Python bring, such as SQLite, must be elsewhere.
create "$tools/gcc" gcc_impl_linux-64=16 gxx_impl_linux-64=16
create "$tools/other" cmake=4.4 "python=$python"

# Only these programs go into PATH, and the compilers use Debian's headers and libraries in place of conda-forge's.
mkdir "$tools/bin.new"
cd "$tools/bin.new"
for name in cc gcc c++ g++; do
	printf '#!/bin/sh\nexec "%s" --sysroot=/ "$@"\n' "$tools/gcc/bin/x86_64-conda-linux-gnu-$name" >"$name"
	chmod +x "$name"
done
ln -s "$tools/gcc/bin/x86_64-conda-linux-gnu-gcov" gcov
ln -s "$tools/other/bin/cmake" "$tools/other/bin/ctest" "$tools/other/bin/python$python" .
mv "$tools/bin.new" "$tools/bin"
