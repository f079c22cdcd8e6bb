#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# Generates manifests.yaml and package/manifest.yaml from the chart. They are committed, so that builds need no Helm.
#
# usage: features/kubernetes/manifests.sh [DIR]      (default: this directory)
set -eu
here=$(dirname "$(realpath "$0")")
out=${1:-$here}

render() { # FILE [OPTION...]
	file=$1
	shift
	objects=$(helm template kedge "$here/chart" --namespace kube-system "$@")
	mkdir -p "$(dirname "$file")"
	printf '# Generated from the Helm chart kedge-kubernetes.\n%s\n' "$objects" | grep -v -e '^# Source: ' -e '^$' >"$file"
}
render "$out/manifests.yaml"
render "$out/package/manifest.yaml" --set debianPackage=true
