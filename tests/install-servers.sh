#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# Installs the test programs that Debian lacks into build/servers: MinIO, Vault, OpenTofu and Docker Compose with
# micromamba, Azurite, oidc-provider, axe-core and Grafana's libraries with npm, Prometheus 3 and Alertmanager from
# Debian 14, and Schemathesis and openapi-python-client with pip, from the environment that tests/run.sh makes. If one
# cannot be installed, it fails after trying the others.
set -u
cd "$(dirname "$0")/.." || exit
servers=$PWD/build/servers status=0
mkdir -p "$servers"

provide() { # NAME COMMAND...: runs again when the command changes
	name=$1
	shift
	[ "$(cat "$servers/$name/installed" 2>/dev/null)" != "$*" ] || return 0
	rm -rf "${servers:?}/$name"
	if timeout 900 "$@"; then
		echo "$*" >"$servers/$name/installed"
	else
		echo "install-servers: cannot install $name with $1" >&2
		status=1
	fi
}

provide minio micromamba create --quiet --yes --prefix "$servers/minio" --override-channels --channel conda-forge \
	minio-server
provide mc micromamba create --quiet --yes --prefix "$servers/mc" --override-channels --channel conda-forge minio-client
provide azurite npm install --prefix "$servers/azurite" --ignore-scripts --no-audit --no-fund --no-update-notifier \
	--loglevel=error azurite@3.38.0
provide vault micromamba create --quiet --yes --prefix "$servers/vault" --override-channels --channel conda-forge \
	vault=2.0.1
provide opentofu micromamba create --quiet --yes --prefix "$servers/opentofu" --override-channels \
	--channel conda-forge opentofu=1.11.5
provide docker-compose micromamba create --quiet --yes --prefix "$servers/docker-compose" --override-channels \
	--channel conda-forge --no-deps docker-compose=5.5.1
provide oidc-provider npm install --prefix "$servers/oidc-provider" --ignore-scripts --no-audit --no-fund \
	--no-update-notifier --loglevel=error oidc-provider@9.18.0
provide axe-core npm install --prefix "$servers/axe-core" --ignore-scripts --no-audit --no-fund --no-update-notifier \
	--loglevel=error axe-core@4.14.2
provide grafana-schema npm install --prefix "$servers/grafana-schema" --ignore-scripts --no-audit --no-fund \
	--no-update-notifier --loglevel=error @grafana/schema@13.2.3 typescript@7.1.2
provide grafana-data npm install --prefix "$servers/grafana-data" --ignore-scripts --no-audit --no-fund \
	--no-update-notifier --loglevel=error @grafana/data@13.2.3 jsdom@31.3.0 react@19.3.1 react-dom@19.3.1
provide prometheus tests/runner/unpack.sh "$servers/prometheus" forky prometheus promtool prometheus-alertmanager
for package in schemathesis==4.32.5 openapi-python-client==0.29.1; do
	provide "${package%==*}" build/python/bin/python3 -m pip install --quiet --no-warn-conflicts --no-compile \
		--only-binary :all: --python-version "$(cat .python-version)" --target "$servers/${package%==*}" "$package"
done
exit "$status"
