#!/usr/bin/env bash
# SPDX-License-Identifier: Apache-2.0
# usage: tests/runner/sanitized.sh COMMAND...
# Fails after any sanitizer report, also one from a child process whose exit nobody checks.
set -u
reports=$(mktemp -d)
trap 'rm -rf "$reports"' EXIT
chmod 1777 "$reports"
export ASAN_OPTIONS=${ASAN_OPTIONS:-}:log_path=$reports/report UBSAN_OPTIONS=log_path=$reports/report:print_stacktrace=1

"$@"
status=$?
for report in "$reports"/*; do
	if grep -qsE 'ERROR: \w+Sanitizer|runtime error' "$report"; then
		cat "$report"
		status=1
	fi
done
exit "$status"
