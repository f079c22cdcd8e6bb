/* SPDX-License-Identifier: Apache-2.0
 * Reads the configuration for its backup. */
#include "store/backups/backup_site.h"

#include "store/internal.h"
#include "store/vms/home.h"
#include "store/backups/site_notes.h"
#include "store/history/silences.h"

struct store_stamp store_configuration_stamp(struct store *s)
{
	return store_read_stamp(s,
				sql_query(&s->q,
					  "SELECT count(*) + (SELECT count(*) << 32 FROM images)"
					  " + (SELECT count(*) << 48 FROM deleted_disks WHERE erases),"
					  " max(revision) + (SELECT ifnull(max(created), 0) FROM images) FROM resources"
					  " WHERE kind NOT IN ('login', 'login-revocation', 'web-session', ?, ?, ?, ?)",
					  "ssss", STORE_ENCRYPTED_NODE_KIND, SITE_NOTE_KIND, SILENCE_KIND, HOME_KIND));
}

struct store_stamp store_isolations_stamp(struct store *s)
{
	return store_read_stamp(
		s, sql_query(&s->q, "SELECT count(*), max(revision) FROM resources WHERE kind=?", "s", ISOLATION_KIND));
}

void store_shared_files(struct store *s, struct buf *ret)
{
	sqlite3_stmt *st =
		sql_query(&s->q,
			  "WITH diskless AS (SELECT kernel_digest, initrd_digest FROM vm_files"
			  " WHERE vm NOT IN (SELECT vm FROM volumes)) SELECT digest FROM images"
			  " UNION SELECT kernel_digest FROM diskless UNION SELECT initrd_digest FROM diskless"
			  " UNION SELECT digest FROM holders"
			  " WHERE substr(digest, 1, 63) IN (SELECT to_name FROM refs WHERE to_kind='file') ORDER BY 1",
			  "");
	char digest[DIGEST_BYTES_MAX] = "";

	while (sql_row(&s->q, st)) {
		sql_str(st, 0, digest, sizeof digest);
		if (digest[0])
			buf_append(ret, digest, sizeof digest);
	}
}

bool store_find_file(struct store *s, const char *digits, char ret[DIGEST_BYTES_MAX])
{
	sqlite3_stmt *st = sql_query(&s->q,
				     "SELECT digest FROM holders WHERE digest>=?1 AND digest<?1 || 'g'"
				     " UNION SELECT digest FROM images WHERE digest>=?1 AND digest<?1 || 'g'",
				     "s", digits);
	size_t n = 0;

	for (; sql_row(&s->q, st); n++)
		sql_str(st, 0, ret, DIGEST_BYTES_MAX);
	return n == 1;
}

void store_pack_references(struct store *s, const struct resource_key *key, struct pack *p)
{
	sqlite3_stmt *st = sql_query(&s->q, "SELECT to_kind, to_name FROM refs WHERE kind=? AND name=? ORDER BY 1, 2",
				     "ss", key->kind, key->name);

	pack_array(p);
	while (sql_row(&s->q, st)) {
		pack_array(p);
		pack_str(p, (const char *)sqlite3_column_text(st, 0));
		pack_str(p, (const char *)sqlite3_column_text(st, 1));
		pack_end(p);
	}
	pack_end(p);
}
