#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# Builds build/vcsim from Debian's govmomi sources. Without it, the tests of esxi:// are reported as skipped.
set -eu
cd "$(dirname "$0")/../../.."
[ -z "$(find build/vcsim -newer tests/cluster/vcsim/main.go 2>/dev/null)" ] || exit 0
deploy/install-deps.sh vcsim
# Flags for all packages would compile the standard library again, which Debian 12 ships compiled.
GO111MODULE=off GOPATH=/usr/share/gocode GOCACHE="${XDG_CACHE_HOME:-${HOME:-$PWD/build}/.cache}/go-build" CGO_ENABLED=0 GOGC=300 \
	go build -gcflags='github.com/...=-N -l -dwarf=false' -ldflags='-s -w' \
	-o build/vcsim tests/cluster/vcsim/main.go
