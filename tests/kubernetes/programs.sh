#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# Installs conda-forge's Kubernetes into DIR/programs, and Helm into DIR/helm.
#
# usage: tests/kubernetes/programs.sh DIR
set -eu
if [ ! -x "$1/programs/bin/kubectl" ]; then
	micromamba create --quiet --yes --prefix "$(realpath -m "$1")/programs" --override-channels --channel conda-forge \
		kubernetes-server=1.34.3 kubernetes-client=1.34.3
fi
if [ ! -x "$1/helm/bin/helm" ]; then
	micromamba create --quiet --yes --prefix "$(realpath -m "$1")/helm" --override-channels --channel conda-forge \
		kubernetes-helm=4.2.0
fi
