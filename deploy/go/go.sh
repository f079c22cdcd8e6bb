#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# Runs `go` with the settings of Kedge's Go modules: static programs, reproducible builds, and only the pinned modules.
# Exits with 69 if this machine has no Go that can build them.
here=$(cd "$(dirname "$0")" && pwd)
needed=$(sed -n 's/^go //p' "$here/go.mod")
minor=$(go version 2>/dev/null | sed -n 's/^go version go1\.\([0-9]*\).*/\1/p')
if [ "${minor:-0}" -lt 21 ]; then # Go 1.21 and later download the release that go.mod names.
	echo "go.sh: Go $needed is needed: install it, or Debian's golang-go 1.21 or later, which downloads it" >&2
	exit 69
fi
export CGO_ENABLED=0 GOWORK=off
export GOCACHE="${GOCACHE:-${XDG_CACHE_HOME:-${HOME:-$PWD/build}/.cache}/go-build}"
# A lock file records the provider's checksum.
export GOFLAGS='-trimpath -buildvcs=false'
exec go "$@"
