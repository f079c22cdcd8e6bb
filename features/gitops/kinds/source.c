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

static bool has_keys(bool (*convert)(const char *text, struct buf *ret), const char *text)
{
	struct buf converted = {0};
	bool is_valid = convert(text, &converted);

	buf_free(&converted);
	return is_valid;
}

static bool is_public(const char *text, const char *header)
{
	return !text[0] || (strstr(text, header) && !strstr(text, "PRIVATE KEY"));
}

static int check_server(const struct source_spec *s, const struct msgpack_object *root, struct mistake *m)
{
	struct source_url url;

	if (!source_url_parse(s->url, &url))
		return mistake_set(m, unpack_key(root, "url"),
				   "url must be a URL (https, http or ssh) or USER@HOST:PATH, without credentials");
	if (url.is_ssh && (!s->secret[0] || !s->host_keys[0]))
		return mistake_set(m, unpack_key(root, "url"),
				   "an SSH url needs host-keys, and a secret with the private key");
	if (s->host_keys[0] && !has_keys(source_known_hosts, s->host_keys))
		return mistake_set(m, unpack_key(root, "host-keys"),
				   "host-keys must have one key per line, as ssh-keyscan prints them");
	if (s->secret[0] && strncmp(s->url, "http:", 5) == 0)
		return mistake_set(m, unpack_key(root, "url"), "url must be https if a secret is sent to it");
	if (!is_public(s->ca, "BEGIN CERTIFICATE"))
		return mistake_set(m, unpack_key(root, "ca"), "ca must contain PEM certificates and no key");
	return 0;
}

static bool is_cluster_admin(const struct source_spec *s)
{
	return strcmp(s->role, "admin") == 0 && !s->project[0];
}

static int check(const void *spec, const struct msgpack_object *root, struct mistake *m)
{
	const struct source_spec *s = spec;

	if ((s->signers[0] || !s->gpg_keys[0]) && !has_keys(source_allowed_signers, s->signers))
		return mistake_set(
			m, unpack_key(root, "signers"),
			"signers must have one SSH public key per line, as in id_ed25519.pub or allowed_signers");
	if (!is_public(s->gpg_keys, "BEGIN PGP PUBLIC KEY BLOCK"))
		return mistake_set(m, unpack_key(root, "gpg-keys"),
				   "gpg-keys must be public keys from gpg --export --armor");
	if (!s->branch[0] || strpbrk(s->branch, " ~^:?*[\\") || strstr(s->branch, ".."))
		return mistake_set(m, unpack_key(root, "branch"), "invalid branch: use a name such as main");
	if (strpbrk(s->tag, " ~^:\\"))
		return mistake_set(m, unpack_key(root, "tag"),
				   "invalid tag: use a name such as v1.2, or a pattern such as v1.*");
	if (s->directory[0] == '/' || strstr(s->directory, ".."))
		return mistake_set(m, unpack_key(root, "directory"),
				   "directory must be relative to the root of the repository, without '..'");
	if (s->accept_rewrite[0] && !source_is_commit(s->accept_rewrite))
		return mistake_set(m, unpack_key(root, "accept-rewrite"),
				   "accept-rewrite must be a commit ID of 40 hexadecimal digits");
	if (s->delegate_identity && !is_cluster_admin(s))
		return mistake_in(m, root, "delegate-identity",
				  "delegate-identity requires the role admin without in-project, because a provider's "
				  "rules can give that role");
	return check_server(s, root, m);
}

#define S struct source_spec
static const struct field fields[] = {
	{"kind", SOURCE_KIND, .type = FIELD_KIND, .required = true},
	{"name", "unique among the sources of the cluster", NAME(name), .required = true, .counts = COUNTS_NEVER,
	 .example = "shops"},
	{"url", "the git repository, by HTTPS, HTTP or SSH; redirects are followed within its server", TEXT(url),
	 .required = true, .in_specs = true, .is_column = true, .example = "https://git.example.com/it/shops.git"},
	{"branch", "the branch to follow", TEXT(branch), .preset = "main", .in_specs = true, .is_column = true},
	{"tag", "follow this tag instead, or the highest version that matches a pattern", TEXT(tag), .in_specs = true,
	 .example = "v1.*"},
	{"directory", "its *.yaml and *.yml files are applied, including subdirectories", TEXT(directory),
	 .preset = ".", .in_specs = true, .is_column = true},
	{"signers", "SSH public keys or allowed_signers lines; a key must have signed the newest commit or its tag",
	 LINES(signers), .required = true, .instead = "gpg-keys", .in_specs = true,
	 .example = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIExampleExampleExampleExampleExampleExample1"},
	{"gpg-keys", "OpenPGP public keys that may sign too, such as the one for a forge's merges", LINES(gpg_keys),
	 .in_specs = true, .example = "-----BEGIN PGP PUBLIC KEY BLOCK-----..."},
	{"host-keys", "the SSH server's public keys, one per line", LINES(host_keys), .in_specs = true,
	 .example = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIExampleExampleExampleExampleExampleExample2"},
	{"role", "the role with which the files are applied", ENUM(role, "operator", "admin"), .preset = "operator",
	 .in_specs = true, .is_column = true},
	{"in-project", "limits the role to this project; if omitted, it applies to the whole cluster", NAME(project),
	 .refers_to = "project", .in_specs = true, .example = "shop"},
	{"delegate-identity", "the files may define identity providers; requires the role admin",
	 BOOL(delegate_identity), .preset = "false", .in_specs = true},
	{"secret", "holds the password, access token or SSH private key for a private repository", NAME(secret),
	 .refers_to = "secret", .in_specs = true, .example = "git-token"},
	{"user", "the user name that is sent with the secret", TEXT(user), .preset = "git", .in_specs = true},
	{"ca", "PEM certificates to trust for the server; if omitted, those of the node", LINES(ca), .in_specs = true,
	 .example = "-----BEGIN CERTIFICATE-----..."},
	{"interval", "time between checks for commits and drift", DURATION(interval), .min = USEC_PER_SEC,
	 .max = 86400 * USEC_PER_SEC, .preset = "5m", .in_specs = true},
	{"correct-drift", "undo changes that were made outside the repository", BOOL(correct_drift),
	 .shows_default = true, .preset = "false", .in_specs = true},
	{"prune", "delete objects that a commit removes; never those that a revert would not restore", BOOL(prune),
	 .shows_default = true, .preset = "false", .in_specs = true},
	{"paused", "neither fetch nor change anything", BOOL(paused), .shows_default = true, .preset = "false",
	 .in_specs = true},
	{"accept-rewrite", "accept this commit once, although it does not descend from the applied one",
	 TEXT(accept_rewrite), .in_specs = true, .example = "a94a8fe5ccb19ba61c4c0873d391e987982fbbd3"},
	{"description", "free-form text, visible to viewers", TEXT(description), .in_specs = true,
	 .example = "the VMs of every shop"},
	{"labels", "for filtering lists: kedge source ls --label shop=12", MAP(labels), .in_specs = true,
	 .example = "{shop: 12}"},
};
const struct kind source_kind = {SOURCE_KIND, "a source", "a git repository whose resource files the cluster applies",
				 FIELDS(fields), .check = check};
