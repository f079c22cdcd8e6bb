#!/usr/bin/env bash
# SPDX-License-Identifier: Apache-2.0
# usage: tests/runner/fuzz.sh NAME SECONDS [SEED]
# Runs one fuzzer. Its corpus is kept in build/fuzz/corpus, and inputs that crash it in build/fuzz/found.
set -eu
name=$1 seed=${3:-0} build=build/fuzz
corpus=$build/corpus/$name

fuzz() {
	mkdir -p "$corpus" "$build/found"
	KEDGE_FUZZ_SEEDS=$corpus "$build/fuzz_$name" -max_total_time="$1" -max_len=8192 -timeout=30 -rss_limit_mb=2048 \
		-seed="$seed" -print_final_stats=1 -artifact_prefix="$build/found/$name-" "$corpus"
}

if [ "$name" != control ]; then
	fuzz "$2"
	exit
fi
# The positive control has a bug, which must be found from an empty corpus.
rm -rf "$corpus"
if fuzz 120; then
	echo "error: the injected bug was not found"
	exit 1
fi
rm "$build"/found/control-*
