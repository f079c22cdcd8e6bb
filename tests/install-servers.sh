#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# Installs the test programs that Debian lacks into build/servers: MinIO, Vault, OpenTofu and Docker Compose with
# micromamba, Azurite, oidc-provider, axe-core and Grafana's schema with npm, and Schemathesis and openapi-python-client
# with pip. If one cannot be installed, it fails after trying the others.
set -u
cd "$(dirname "$0")/.." || exit
servers=$PWD/build/servers status=0
mkdir -p "$servers"

provide() { # NAME COMMAND...
	name=$1
	shift
	[ ! -e "$servers/$name/installed" ] || return 0
	rm -rf "${servers:?}/$name"
	if timeout 900 "$@"; then
		touch "$servers/$name/installed"
	else
		echo "install-servers: cannot install $name with $1" >&2
		status=1
	fi
}

provide minio micromamba create --quiet --yes --prefix "$servers/minio" --override-channels --channel conda-forge \
	minio-server
provide mc micromamba create --quiet --yes --prefix "$servers/mc" --override-channels --channel conda-forge minio-client
# 3.35.0 is the last release for Node.js 20.
provide azurite npm install --prefix "$servers/azurite" --ignore-scripts --no-audit --no-fund --no-update-notifier \
	--loglevel=error azurite@3.35.0
provide vault micromamba create --quiet --yes --prefix "$servers/vault" --override-channels --channel conda-forge \
	vault=2.0.1
provide opentofu micromamba create --quiet --yes --prefix "$servers/opentofu" --override-channels \
	--channel conda-forge opentofu=1.11.5
provide docker-compose micromamba create --quiet --yes --prefix "$servers/docker-compose" --override-channels \
	--channel conda-forge --no-deps docker-compose=5.5.1
provide oidc-provider npm install --prefix "$servers/oidc-provider" --ignore-scripts --no-audit --no-fund \
	--no-update-notifier --loglevel=error oidc-provider@9.16.1
provide axe-core npm install --prefix "$servers/axe-core" --ignore-scripts --no-audit --no-fund --no-update-notifier \
	--loglevel=error axe-core@4.14.1
provide grafana-schema npm install --prefix "$servers/grafana-schema" --ignore-scripts --no-audit --no-fund \
	--no-update-notifier --loglevel=error @grafana/schema@11 typescript@5
for package in schemathesis==4.32.5 openapi-python-client==0.29.1; do
	provide "${package%==*}" /usr/bin/python3 -m pip install --quiet --no-compile --only-binary :all: \
		--target "$servers/${package%==*}" "$package"
done
exit "$status"
