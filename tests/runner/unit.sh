#!/usr/bin/env bash
# SPDX-License-Identifier: Apache-2.0
# usage: tests/runner/unit.sh BUILD [CTEST OPTION...]
# Runs the unit tests.
set -u
# The CPU share of an agent in the cluster tests. A larger one would starve the daemons that these tests start.
{ [ -z "${KEDGE_TEST_RUN:-}" ] || echo -5 >/proc/self/autogroup; } 2>/dev/null

exec "$(dirname "$0")/sanitized.sh" ctest --verbose -j 3 --no-tests=error --test-dir "$@"
