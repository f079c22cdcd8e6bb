# shellcheck shell=bash disable=SC2154 # build.sh sets the variables
# SPDX-License-Identifier: Apache-2.0
# The part of build.sh that maintains OUT: the signed list of updates, and the record of what each was built from.
#
# OUT/updates/SHA256SUMS lists the files of every version that is offered. A build verifies that list, adds its own files,
# and signs it again. The list is replaced after the new files have arrived and before old ones are deleted, so it never
# names a missing file.

# Copies the published list to the work directory, if its signature is valid.
read_published() {
	: >"$work/SHA256SUMS"
	[ -e "$out/updates/SHA256SUMS" ] || return 0
	cp "$out/updates/SHA256SUMS" "$work/"
	gpg -q --verify "$out/updates/SHA256SUMS.gpg" "$work/SHA256SUMS" ||
		die "$out/updates/SHA256SUMS has no valid signature: restore it, import the key that signed it, or use an empty --out"
}

# Prints the listed versions, the oldest first.
published_versions() {
	sed -n 's/.* kedge_\(.*\)\.efi$/\1/p' "$work/SHA256SUMS" | sort -V
}

# Writes the list of packages and the stored options. The line `inputs` is a digest of all else that shapes the image.
describe_build() {
	local name
	dpkg-query --admindir="$tree/var/lib/dpkg" -W -f '${Package}\t${Version}\t${source:Package}\t${source:Version}\n' \
		>"$work/packages"
	for name in "${STORED[@]}"; do echo "$name=${!name}"; done >"$work/options"
	{
		gpg --export "${keys[@]}" "${trusted[@]}"
		printf '%s\n' "${keys[@]}"
		for name in "$here" ${files:+"$files"}; do
			(cd "$name" && find . -name __pycache__ -prune -o -type f -print0 | LC_ALL=C sort -z | xargs -0r sha256sum)
		done
	} | sha256sum | sed 's/^/inputs=/; s/ .*//' >>"$work/options"
}

# Says how this build differs from the newest published one. Fails if it does not.
report_changes() {
	local newest changed
	newest=$(published_versions | tail -n 1)
	[ -e "$out/updates/kedge_$newest.packages" ] || return 0
	changed=$(sort "$out/updates/kedge_$newest.packages" "$work/packages" | uniq -u | cut -f 1 | uniq | xargs)
	if [ -n "$changed" ]; then
		say "packages that have changed since $newest: $changed"
	elif cmp -s "$out/options" "$work/options"; then
		say "nothing has changed since $newest"
		return 1
	else
		say "the packages are those of $newest, but files, keys or options have changed"
	fi
}

# systemd finds a root and its hash tree by the two halves of the root hash, which become the partitions' UUIDs.
publish() {
	local old withdrawn=()
	mkdir "$work/updates"
	mv "$work/root.img" "$work/updates/kedge_${version}_$(uuid "${hash:0:32}").root"
	mv "$work/verity.img" "$work/updates/kedge_${version}_$(uuid "${hash:32}").verity"
	mv "$work/kedge.efi" "$work/updates/kedge_$version.efi"
	mv "$work/packages" "$work/updates/kedge_$version.packages"
	chmod 644 "$work"/updates/*
	[ -z "$keep" ] || mapfile -t withdrawn < <(published_versions | head -n "-$((keep - 1))")
	for old in "${withdrawn[@]}"; do sed -i -E "/ kedge_${old//./\\.}(_.*|\.efi|\.packages)\$/d" "$work/SHA256SUMS"; done
	(cd "$work/updates" && sha256sum kedge_*) >>"$work/SHA256SUMS"
	gpg "${keys[@]/#/--local-user=}" --output "$work/SHA256SUMS.gpg" --detach-sign "$work/SHA256SUMS"
	mv "$work"/updates/* "$work"/SHA256SUMS{,.gpg} "$out/updates/"
	mv "$work/options" "$out/"
	for old in "${withdrawn[@]}"; do rm -f "$out/updates/kedge_$old"{_*,.efi,.packages} "$out/kedge-installer_$old.img"; done
}
