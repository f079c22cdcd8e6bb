/* SPDX-License-Identifier: Apache-2.0
 * The fields of a source. */
#include "features/gitops/kinds/source.h"

#include "proto/resource/cloud_init.h"
#include "proto/resource/table.h"

#include <string.h>

bool source_is_commit(const char *text)
{
	return strlen(text) == SOURCE_COMMIT_BYTES - 1 && !text[strspn(text, "0123456789abcdef")];
}

static bool is_key_without_options(const char *line)
{
	return (strncmp(line, "ssh-", 4) == 0 || strncmp(line, "ecdsa-", 6) == 0 || strncmp(line, "sk-", 3) == 0) &&
	       ssh_key_is_valid(line);
}

bool source_allowed_signers(const char *signers, struct buf *ret)
{
	char copy[SOURCE_KEYS_BYTES_MAX], *rest = copy;
	bool has_key = false;

	text_fit(copy, sizeof copy, signers);
	while (rest) {
		const char *line = text_line(strsep(&rest, "\r\n"));

		if (!line[0] || line[0] == '#')
			continue;
		if (!is_key_without_options(line))
			return false;
		buf_printf(ret, "signer %s\n", line);
		has_key = true;
	}
	return has_key;
}

static int check(const void *spec, const struct msgpack_object *root, struct mistake *m)
{
	const struct source_spec *s = spec;
	struct buf signers = {0};
	bool has_signers = source_allowed_signers(s->signers, &signers);

	buf_free(&signers);
	if (!has_signers)
		return mistake_set(m, unpack_key(root, "signers"),
				   "signers must have one SSH public key per line, as in id_ed25519.pub");
	if (!s->branch[0] || strpbrk(s->branch, " ~^:?*[\\") || strstr(s->branch, ".."))
		return mistake_set(m, unpack_key(root, "branch"), "invalid branch: use a name such as main");
	if (s->directory[0] == '/' || strstr(s->directory, ".."))
		return mistake_set(m, unpack_key(root, "directory"),
				   "directory must be relative to the root of the repository, without '..'");
	if (s->secret[0] && strncmp(s->url, "https:", 6) != 0)
		return mistake_set(m, unpack_key(root, "url"), "url must be https if a secret is sent to it");
	if (s->ca[0] && (!strstr(s->ca, "BEGIN CERTIFICATE") || strstr(s->ca, "PRIVATE KEY")))
		return mistake_set(m, unpack_key(root, "ca"), "ca must contain PEM certificates and no key");
	if (s->accept_rewrite[0] && !source_is_commit(s->accept_rewrite))
		return mistake_set(m, unpack_key(root, "accept-rewrite"),
				   "accept-rewrite must be a commit ID of 40 hexadecimal digits");
	return 0;
}

#define S struct source_spec
static const struct field fields[] = {
	{"kind", SOURCE_KIND, .type = FIELD_KIND, .required = true},
	{"name", "unique among the sources of the cluster", NAME(name), .required = true, .counts = COUNTS_NEVER,
	 .level = FEATURE_GITOPS, .example = "shops"},
	{"url", "the git repository; redirects are not followed", URL(url, "https", "http"), .required = true,
	 .in_specs = true, .is_column = true, .example = "https://git.example.com/it/shops.git"},
	{"branch", "the branch to follow", TEXT(branch), .preset = "main", .in_specs = true, .is_column = true},
	{"directory", "its *.yaml and *.yml files are applied, including subdirectories", TEXT(directory),
	 .preset = ".", .in_specs = true, .is_column = true},
	{"signers", "SSH public keys, one per line; one of them must have signed the newest commit", LINES(signers),
	 .required = true, .in_specs = true,
	 .example = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIExampleExampleExampleExampleExampleExample1"},
	{"role", "the role with which the files are applied", ENUM(role, "operator", "admin"), .preset = "operator",
	 .in_specs = true, .is_column = true},
	{"in-project", "limits the role to this project; if omitted, it applies to the whole cluster", NAME(project),
	 .refers_to = "project", .in_specs = true, .example = "shop"},
	{"secret", "holds the password or access token of a private repository", NAME(secret), .refers_to = "secret",
	 .in_specs = true, .example = "git-token"},
	{"user", "the user name that is sent with the secret", TEXT(user), .preset = "git", .in_specs = true},
	{"ca", "PEM certificates to trust for the server; if omitted, those of the node", LINES(ca), .in_specs = true,
	 .example = "-----BEGIN CERTIFICATE-----..."},
	{"interval", "time between checks for commits and drift", DURATION(interval), .min = USEC_PER_SEC,
	 .max = 86400 * USEC_PER_SEC, .preset = "5m", .in_specs = true},
	{"correct-drift", "undo changes that were made outside the repository", BOOL(correct_drift), .preset = "false",
	 .in_specs = true},
	{"prune", "delete objects that a commit removes; never volumes, projects, fleet sites or kinds with secrets",
	 BOOL(prune), .preset = "false", .in_specs = true},
	{"paused", "neither fetch nor change anything", BOOL(paused), .preset = "false", .in_specs = true},
	{"accept-rewrite", "accept this commit once, although it does not descend from the applied one",
	 TEXT(accept_rewrite), .in_specs = true, .example = "a94a8fe5ccb19ba61c4c0873d391e987982fbbd3"},
	{"description", "free-form text, visible to viewers", TEXT(description), .in_specs = true,
	 .example = "the VMs of every shop"},
	{"labels", "for filtering lists: kedge source ls --label shop=12", MAP(labels), .in_specs = true,
	 .example = "{shop: 12}"},
};
const struct kind source_kind = {SOURCE_KIND, "a source", "a git repository whose resource files the cluster applies",
				 FIELDS(fields), .check = check};
