#!/usr/bin/env bash
# SPDX-License-Identifier: Apache-2.0
# Builds the manual as a static site with a search, and prints the path of its first page. Open that file in a
# browser, or copy the directory to any web server. This needs neither root nor a build of Kedge.
#
# usage: deploy/manual.sh [DIR]      (default: build/manual)
set -euo pipefail

die() {
	echo "manual: $*" >&2
	exit 1
}

[[ $# -le 1 && ${1:-} != -* ]] || die "usage: $0 [DIR]"
root=$(cd "$(dirname "$0")/.." && pwd)
ui=$root/features/web/ui
out=${1:-$root/build/manual}
for program in cmark-gfm esbuild python3; do
	command -v "$program" >/dev/null || die "$program is missing: run apt install cmark-gfm esbuild python3"
done
mkdir -p "$out"
out=$(cd "$out" && pwd)
[[ -e $out/manual-index.js || -z $(ls -A "$out") ]] || die "$out has other files: name a new or empty directory"

"$ui/manual.py" --standalone "$out"
# Not a module, because browsers load none from a local file.
esbuild --bundle --minify --format=iife --target=es2022 --log-level=warning "$ui/src/manual/main.ts" --outfile="$out/manual.js"
esbuild --bundle --minify --target=es2022 --log-level=warning "$ui/style/manual.css" --outfile="$out/manual.css"
cp "$ui/icon.svg" "$out/"
echo "$out/index.html"
