#!/usr/bin/env bash
# SPDX-License-Identifier: Apache-2.0
# usage: tests/runner/libnbd.sh PYTHON
# Installs libnbd's binding into the environment of PYTHON. PyPI does not have it, and Debian compiles it only for its
# own interpreter. So it is compiled from Debian's sources of the library, without changing the machine's APT.
set -euo pipefail
path_of() { "$python" -c "import sysconfig; print(sysconfig.get_path('$1'))"; }

python=$(realpath --no-symlinks "$1")
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"
mkdir -p lists/partial source
codename=$(sed -n 's/^VERSION_CODENAME=//p' /etc/os-release)
# shellcheck disable=SC2016 # APT's own variables
apt-get indextargets --format '$(ORIGIN) $(CODENAME) $(REPO_URI)' 'Identifier: Packages' |
	sed -nE "s/^Debian $codename (\S+)\$/deb-src \1 $codename main/p" | sed 1q >sources.list
if [ ! -s sources.list ]; then
	echo "libnbd: APT has no mirror of Debian $codename: add one, and run apt-get update" >&2
	exit 1
fi
apt=(apt-get -qq -o "Dir::Etc::SourceList=$work/sources.list" -o Dir::Etc::SourceParts=- -o "Dir::State::Lists=$work/lists"
	-o "Dir::Cache=$work" -o APT::Sandbox::User=root)
"${apt[@]}" update
"${apt[@]}" source --download-only libnbd >/dev/null
tar -xf libnbd_*.orig.tar.?z -C source --strip-components=1

cd source
printf '#define PACKAGE_NAME "libnbd"\n#define PACKAGE_VERSION "%s"\n' "$(pkg-config --modversion libnbd)" >config.h
cc -std=gnu17 -w -shared -fPIC -D_GNU_SOURCE -I. -Ipython -Icommon/include -Icommon/utils -I"$(path_of include)" \
	-o "$(path_of platlib)/libnbdmod.so" python/*.c common/utils/version.c -lnbd
cp python/nbd.py "$(path_of platlib)"
"$python" -c 'import nbd; nbd.NBD()'
