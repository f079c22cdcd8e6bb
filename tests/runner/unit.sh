#!/usr/bin/env bash
# SPDX-License-Identifier: Apache-2.0
# usage: tests/runner/unit.sh BUILD [CTEST OPTION...]
# Runs the unit tests. Any sanitizer report fails the run, also one from a child process whose exit nobody checks.
set -u
reports=$(mktemp -d)
trap 'rm -rf "$reports"' EXIT
chmod 1777 "$reports"
export ASAN_OPTIONS=log_path=$reports/report UBSAN_OPTIONS=log_path=$reports/report:print_stacktrace=1

# The CPU share of an agent in the cluster tests. A larger one would starve the daemons that these tests start.
{ [ -z "${KEDGE_TEST_RUN:-}" ] || echo -5 >/proc/self/autogroup; } 2>/dev/null

ctest --verbose -j 3 --no-tests=error --test-dir "$@"
status=$?
for report in "$reports"/*; do
	if grep -qsE 'ERROR: \w+Sanitizer|runtime error' "$report"; then
		cat "$report"
		status=1
	fi
done
exit "$status"
