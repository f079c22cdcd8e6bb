/* SPDX-License-Identifier: Apache-2.0
 * The fields of a backup target. */
#include "features/backup/kinds/backup_target.h"
#include "base/date.h"
#include "proto/resource/table.h"

#include <errno.h>
#include <string.h>

static int check_directory(const struct backup_target_spec *t, const struct msgpack_object *root, struct mistake *m)
{
	if (t->path[0] != '/')
		return mistake_set(m, unpack_key(root, t->path[0] ? "path" : "type"),
				   "a directory target requires an absolute path");
	if (t->url[0] || t->region[0] || t->account[0] || t->secret[0])
		return mistake_set(m, unpack_key(root, "type"),
				   "a directory target has no url, region, account or secret: remove them");
	return 0;
}

/* Returns whether the URL has the scheme of the target's type, and a path. For SMB, the path must name a share. */
static bool names_a_share(const struct backup_target_spec *t)
{
	const char *path = t->url[0] ? strchr(t->url + strlen("nfs://"), '/') : NULL;

	return path && strncmp(t->url, t->type, strlen(t->type)) == 0 &&
	       (strcmp(t->type, "nfs") == 0 || (path[1] && path[1] != '/'));
}

/* Validates the fields of an NFS or SMB target. */
static int check_nas(const struct backup_target_spec *t, const struct msgpack_object *root, struct mistake *m)
{
	const struct msgpack_object *type = unpack_key(root, "type"), *url = t->url[0] ? unpack_key(root, "url") : type;
	bool is_smb = strcmp(t->type, "smb") == 0;

	if (!names_a_share(t))
		return mistake_set(m, url, "the type %s requires a url such as %s", t->type,
				   is_smb ? "smb://nas.example.com/backups" : "nfs://nas.example.com/volume1/backups");
	if (strpbrk(t->url, "?#"))
		return mistake_set(m, url, "url takes no options; write '?' as %%3F and '#' as %%23");
	if (t->path[0] || t->region[0])
		return mistake_set(m, type, "the type %s has no path or region; use url and prefix", t->type);
	if (is_smb && (!t->account[0] || !t->secret[0]))
		return mistake_set(
			m, type, "the type smb requires the user in the field account, and a secret with the password");
	if (!is_smb && (t->account[0] || t->secret[0]))
		return mistake_set(m, type,
				   "the type nfs has no account or secret: the server admits the nodes by address");
	return 0;
}

static bool is_bucket(const struct backup_target_spec *t)
{
	return strcmp(t->type, "s3") == 0 || strcmp(t->type, "azure") == 0;
}

/* Returns whether the prefix is empty, or consists of names with a slash between them. */
static bool has_valid_prefix(const struct backup_target_spec *t)
{
	char copy[sizeof t->prefix], *rest = copy;

	memcpy(copy, t->prefix, sizeof copy);
	while (t->prefix[0] && rest)
		if (!name_is_valid(strsep(&rest, "/")))
			return false;
	return true;
}

/* Returns whether `as-of` is absent, or is a valid time on an S3 or Azure target. */
static bool has_valid_time(const struct backup_target_spec *t)
{
	usec_t time;

	return !t->as_of[0] || (is_bucket(t) && date_parse_rfc3339(t->as_of, &time) && time > 0);
}

/* Validates the fields whose rules do not follow from the type's address. */
static int check_options(const struct backup_target_spec *t, const struct msgpack_object *root, struct mistake *m)
{
	if (!has_valid_prefix(t))
		return mistake_set(
			m, unpack_key(root, "prefix"),
			"prefix must be a relative path of letters, digits, '.', '_' and '-', such as kedge/shop-13");
	if (!has_valid_time(t))
		return mistake_set(m, unpack_key(root, "as-of"),
				   "as-of requires the type s3 or azure, and a time such as 2026-03-01T14:30:00Z");
	if (t->rotated && is_bucket(t))
		return mistake_set(m, unpack_key(root, "rotated"), "only a directory or a NAS can have rotated disks");
	return 0;
}

/* Validates that a target has the fields that its type requires, and no fields that the type forbids. */
static int check(const void *spec, const struct msgpack_object *root, struct mistake *m)
{
	const struct backup_target_spec *t = spec;
	const struct msgpack_object *type = unpack_key(root, "type");

	if (strcmp(t->name, BACKUP_TARGET_BUILTIN) == 0)
		return mistake_set(m, unpack_key(root, "name"),
				   "this name stands for the snapshot storage inside the cluster; choose another");
	if (check_options(t, root, m) < 0)
		return -EINVAL;
	if (strcmp(t->type, "directory") == 0)
		return check_directory(t, root, m);
	if (strcmp(t->type, "nfs") == 0 || strcmp(t->type, "smb") == 0)
		return check_nas(t, root, m);
	if (t->path[0])
		return mistake_set(m, unpack_key(root, "path"),
				   "only a directory target has a path; use url and prefix");
	if (!t->url[0] || !t->secret[0])
		return mistake_set(m, type, "the type %s requires the fields url and secret", t->type);
	if (strncmp(t->url, "http", 4) != 0)
		return mistake_set(m, unpack_key(root, "url"), "the type %s requires an https or http url", t->type);
	if (strpbrk(t->url, "?#"))
		return mistake_set(m, unpack_key(root, "url"),
				   "url must not have a query; put a SAS token in the secret");
	if (strcmp(t->type, "s3") == 0 && !t->account[0])
		return mistake_set(m, type, "the type s3 requires the access key ID in the field account");
	return 0;
}

#define S struct backup_target_spec
static const struct field fields[] = {
	{"kind", "backup-target", .type = FIELD_KIND, .required = true},
	{"name", "unique among the backup targets of the cluster", NAME(name), .required = true, .counts = COUNTS_NEVER,
	 .example = "nas"},
	{"type", "the kind of storage", ENUM(type, "directory", "s3", "azure", "nfs", "smb"), .required = true,
	 .in_specs = true, .is_column = true, .counts = COUNTS_NEVER, .example = "directory"},
	{"path", "an existing directory that is the same on all nodes", TEXT(path), .in_specs = true, .is_column = true,
	 .example = "/var/backups/kedge"},
	{"url", "the S3 bucket, the Azure container, nfs://HOST/EXPORT or smb://HOST/SHARE",
	 URL(url, "https", "http", "nfs", "smb"), .in_specs = true, .is_column = true,
	 .example = "https://s3.eu-central-1.amazonaws.com/backups"},
	{"prefix", "a subdirectory of the path, share, bucket or container", TEXT(prefix), .in_specs = true,
	 .counts = COUNTS_NEVER, .example = "shops"},
	{"region", "the S3 region; us-east-1 if omitted", NAME(region), .in_specs = true, .example = "eu-central-1"},
	{"account", "the SMB user, the S3 access key ID, or the Azure account; omit it for a SAS token", TEXT(account),
	 .in_specs = true, .example = "AKIAIOSFODNN7EXAMPLE"},
	{"secret", "holds the SMB password, the S3 secret key, the Azure account key, or a SAS token", NAME(secret),
	 .refers_to = "secret", .in_specs = true, .example = "s3-key"},
	{"as-of", "read a bucket or container with versions as it was at this time; the target is then read-only",
	 TEXT(as_of), .in_specs = true, .counts = COUNTS_NEVER, .example = "2026-03-01T14:30:00Z"},
	{"rotated", "several disks take turns at this location, and each holds its own points", BOOL(rotated),
	 .in_specs = true, .level = FEATURE_TARGET_CHANGES},
	{"key",
	 "write-only; the output of kedge backup key export, to read existing backups. If omitted, a new target "
	 "generates a key and an existing target keeps its key",
	 TEXT(key), .is_secret = true, .is_computed = true},
	{"description", "free-form text, visible to viewers", TEXT(description), .in_specs = true,
	 .example = "in the back office"},
	{"notes", "free-form text of several lines, visible to viewers", LINES(notes), .in_specs = true,
	 .level = FEATURE_SITE_ROUTINE, .example = "Its key is in the safe."},
	{"labels", "for filtering lists: kedge backup-target ls --label shop=12", MAP(labels), .in_specs = true,
	 .example = "{shop: 12}"},
};
const struct kind backup_target_kind = {"backup-target", "a backup target", "storage for backups and snapshots",
					FIELDS(fields), .check = check};
