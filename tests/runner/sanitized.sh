#!/usr/bin/env bash
# SPDX-License-Identifier: Apache-2.0
# usage: tests/runner/sanitized.sh [--allow-null-plus-zero] COMMAND...
# Fails after any sanitizer report, also one from a child process whose exit nobody checks.
# The option accepts NULL + 0, as in a loop over an empty array. Both compilers define it, and so does C2y (N3322).
set -u
allowed='^$'
if [ "$1" = --allow-null-plus-zero ]; then
	allowed='runtime error: applying zero offset to null pointer'
	shift
fi
reports=$(mktemp -d)
trap 'rm -rf "$reports"' EXIT
chmod 1777 "$reports"
export ASAN_OPTIONS=${ASAN_OPTIONS:-}:log_path=$reports/report UBSAN_OPTIONS=log_path=$reports/report:print_stacktrace=1

"$@"
status=$?
for report in "$reports"/*; do
	if grep -sE 'ERROR: \w+Sanitizer|runtime error' "$report" | grep -qv "$allowed"; then
		cat "$report"
		status=1
	fi
done
exit "$status"
