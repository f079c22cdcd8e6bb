/* SPDX-License-Identifier: Apache-2.0
 * Detects whether a NAS moves deleted files into a recycle bin, in which case pruning frees no space.
 *
 * A recycle bin is a directory at the top of the share, such as #recycle, @Recycle, .recycle or trashbox. The directory
 * remains after the feature is turned off, so only a freshly deleted file in it proves that it is in use. */
#include "features/backup/repository/nas.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

#define BINS_MAX 8

struct search {
	const struct nas_client *client;
	struct nas_connection *connection;
	char deleted[3 * PATH_BYTES_MAX]; /* the deleted file's path from the top of the share, or "" */
	/* Per-user subdirectories to try in a recycle bin: "", "/USER" and "/DOMAIN/USER". */
	char owners[3][sizeof(((struct repository_location *)0)->account) + 2];
};

static bool is_named_like_a_bin(const struct nas_entry *entry)
{
	static const char *const names[] = {"recycle",     "recycle.bin",         "recyclebin",
					    "recycle bin", "network recycle bin", "trashbox"};

	for (size_t i = 0; entry->is_directory && i < ARRAY_LEN(names); i++)
		if (strcasecmp(entry->name + strspn(entry->name, ".#@$_"), names[i]) == 0)
			return true;
	return false;
}

/* Fills s->owners from @account, which is USER, USER@DOMAIN or DOMAIN\USER. */
static void name_owners(const char *account, struct search *s)
{
	const char *separator = strchr(account, '\\'), *user = separator ? separator + 1 : account;

	if (user[0])
		(void)snprintf(s->owners[1], sizeof s->owners[1], "/%.*s", (int)strcspn(user, "@"), user);
	if (separator)
		(void)snprintf(s->owners[2], sizeof s->owners[2], "/%.*s/%s", (int)(separator - account), account,
			       user);
}

/* Looks for the deleted file in the recycle bin @bin: with and without a per-user directory, and with and without the
 * file's original directories. Returns 0 if it is found, or the first error other than -ENOENT, or else -ENOENT. */
static int look_in(const struct search *s, const char *bin)
{
	char path[sizeof s->deleted + sizeof s->owners[0] + NAME_MAX + 2];
	int rc = -ENOENT;
	uint64_t bytes;

	for (size_t i = 0; rc == -ENOENT && i < 2 * ARRAY_LEN(s->owners); i++) {
		if (i >= 2 && !s->owners[i / 2][0])
			continue;
		(void)snprintf(path, sizeof path, "/%.255s%.257s%.3071s", bin, s->owners[i / 2],
			       i % 2 ? strrchr(s->deleted, '/') : s->deleted);
		rc = s->client->open(s->connection, path, &bytes);
	}
	if (rc == 0)
		(void)s->client->close(s->connection);
	return rc;
}

/* Reports the recycle bin that holds the deleted file. Many NAS models let only administrators read the bin, so over
 * SMB an unreadable bin is reported as unproven. Over NFS it is not, because recycle bins usually apply only to SMB. */
static void search_share(const struct search *s, bool is_smb, struct repository_space *ret)
{
	struct buf entries = {0};
	int rc = s->client->list(s->connection, "/", &entries);

	for (size_t i = 0, n = 0; rc == 0 && i < COUNT(struct nas_entry, &entries) && n < BINS_MAX; i++) {
		const struct nas_entry *entry = ITEMS(struct nas_entry, &entries) + i;
		int found;

		if (!is_named_like_a_bin(entry))
			continue;
		n++;
		found = s->deleted[0] ? look_in(s, entry->name) : -EACCES;
		if (found == 0 || (is_smb && (found == -EACCES || found == -EPERM))) {
			text_fit(ret->recycle_bin, sizeof ret->recycle_bin, entry->name);
			ret->is_bin_unproven = found < 0;
		}
		if (found == 0)
			break;
	}
	buf_free(&entries);
}

void nas_find_bin(const struct nas_client *client, const struct nas_address *address, const char *deleted,
		  struct repository_space *ret)
{
	bool is_smb = address->location->target == REPOSITORY_SMB;
	size_t n = is_smb ? 1 + strcspn(address->path + 1, "/") : strlen(address->path);
	struct search s = {.client = client};
	struct nas_address top = *address;
	char share[PATH_BYTES_MAX];

	(void)snprintf(share, sizeof share, "%.*s", (int)n, address->path);
	top.path = share;
	if (deleted)
		(void)snprintf(s.deleted, sizeof s.deleted, "%s%s", address->path + n, deleted);
	name_owners(address->location->account, &s);
	if (client->connect(&top, &s.connection, &(struct err){0}) < 0)
		return;
	search_share(&s, is_smb, ret);
	client->disconnect(s.connection);
}
