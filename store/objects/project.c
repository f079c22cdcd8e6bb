/* SPDX-License-Identifier: Apache-2.0
 * Projects: command formats and queries. */
#include "store/internal.h"

#include "base/codec.h"
#include "store/volumes/successor.h"

#include <stdlib.h>
#include <string.h>

static const struct message_field enter_fields[] = {MESSAGE_FIELD(struct command_project_enter, STR, project)};
const struct message_type command_project_enter_type = {COMMAND_PROJECT_ENTER, "command_project_enter",
							sizeof(struct command_project_enter), ARRAY_LEN(enter_fields),
							enter_fields};

#define F(kind, field) MESSAGE_FIELD(struct command_project_move, kind, field)
static const struct message_field move_fields[] = {F(STR, key.kind), F(STR, key.name), F(STR, project)};
const struct message_type command_project_move_type = {COMMAND_PROJECT_MOVE, "command_project_move",
						       sizeof(struct command_project_move), ARRAY_LEN(move_fields),
						       move_fields};

bool project_set_has(const struct project_set *set, const char *project)
{
	for (size_t i = 0; i < set->n; i++)
		if (strcmp(set->names[i], project) == 0)
			return true;
	return set->is_all;
}

const char *quota_name(enum quota quota)
{
	static const char *const names[QUOTAS] = {"vms", "vcpus", "memory", "disk"};

	return names[quota];
}

static bool has_row(struct store *s, sqlite3_stmt *st)
{
	bool found = false;

	while (sql_row(&s->q, st))
		found = true;
	return found;
}

bool store_has_projects(struct store *s)
{
	return has_row(s, sql_query(&s->q, "SELECT 1 FROM resources WHERE kind='project' LIMIT 1", ""));
}

bool store_project_exists(struct store *s, const char *name)
{
	struct store_resource row;

	return strcmp(name, PROJECT_DEFAULT) == 0 || store_resource(s, PROJECT_KIND, name, &row);
}

/* ---- usage ---- */

static void read_quotas(sqlite3_stmt *st, int column, struct store_project *ret)
{
	struct buf spec = {0};
	struct unpack u = {0};

	if (sqlite3_column_bytes(st, column) > 0)
		sql_bin(st, column, &spec);
	if (spec.len > 0 && store_unpack(&u, &spec))
		for (enum quota q = 0; q < QUOTAS; q++)
			(void)unpack_u64(unpack_key(unpack_key(u.root, "quota"), quota_name(q)), &ret->quota[q]);
	unpack_free(&u);
	buf_free(&spec);
}

/* Each row has a project, and then its amounts in the order of enum quota. */
static void add_usage(struct store *s, sqlite3_stmt *st, struct store_project *projects, size_t n)
{
	while (sql_row(&s->q, st))
		for (struct store_project *p = projects; p < projects + n; p++)
			for (int q = 0; q < QUOTAS && strcmp(p->name, (const char *)sqlite3_column_text(st, 0)) == 0;
			     q++)
				p->used[q] += sql_u64(st, q + 1);
}

static size_t read_projects(struct store *s, struct store_project **ret)
{
	sqlite3_stmt *st = sql_query(&s->q, "SELECT name, spec FROM resources WHERE kind='project' ORDER BY name", "");
	struct store_project *all = xcalloc(1, sizeof *all);
	size_t n = 1;

	*all = (struct store_project){.name = PROJECT_DEFAULT};
	while (sql_row(&s->q, st)) {
		struct store_project p = {0};

		sql_str(st, 0, p.name, sizeof p.name);
		read_quotas(st, 1, &p);
		all = xrealloc(all, (n + 1) * sizeof *all);
		all[strcmp(p.name, PROJECT_DEFAULT) == 0 ? 0 : n++] = p;
	}
	st = sql_query(
		&s->q,
		"SELECT ifnull(r.project, 'default'), count(*), total(max(vcpus, ifnull(guest_vcpus, 0))),"
		" total(max(memory, ifnull(guest_memory, 0))), 0 FROM vms v LEFT JOIN guest_sizes g ON g.vm=v.name"
		" LEFT JOIN resources r ON r.kind='vm' AND r.name=v.name WHERE NOT is_export GROUP BY 1"
		" UNION ALL SELECT ifnull(r.project, 'default'), 0, 0, 0, total(max(v.size, ifnull(g.size, 0)))"
		" FROM volumes v LEFT JOIN resources r ON r.kind='volume' AND r.name=v.name"
		" LEFT JOIN growing g ON g.volume=v.id WHERE NOT deleting GROUP BY 1"
		" UNION ALL SELECT ifnull(o.project, 'default'), 0, 0, 0, total(bytes) FROM images i"
		" LEFT JOIN project_objects o ON o.kind='image' AND o.name=i.name GROUP BY 1",
		"");
	add_usage(s, st, all, n);
	*ret = all;
	return n;
}

size_t store_projects(struct store *s, struct store_project **ret)
{
	if (!s->totals.usage)
		s->totals.n_usage = read_projects(s, &s->totals.usage);
	*ret = xcalloc(s->totals.n_usage, sizeof **ret);
	memcpy(*ret, s->totals.usage, s->totals.n_usage * sizeof **ret);
	return s->totals.n_usage;
}

void store_usage_forget(struct store *s)
{
	free(s->totals.usage);
	s->totals.usage = NULL;
}

/* ---- owners ---- */

void store_project_of_object(struct store *s, const char *kind, const char *name, char ret[NAME_BYTES_MAX])
{
	sqlite3_stmt *st =
		sql_query(&s->q, "SELECT project FROM project_objects WHERE kind=? AND name=?", "ss", kind, name);

	text_fit(ret, NAME_BYTES_MAX, strcmp(kind, "image") == 0 ? PROJECT_DEFAULT : "");
	while (sql_row(&s->q, st))
		sql_str(st, 0, ret, NAME_BYTES_MAX);
}

bool store_project_of(struct store *s, const char *kind, const char *name, char ret[NAME_BYTES_MAX])
{
	bool is_image = strcmp(kind, "image") == 0, exists;
	struct store_resource row;

	if (is_image || strcmp(kind, "job") == 0) {
		store_project_of_object(s, kind, name, ret);
		return has_row(s, sql_query(&s->q,
					    is_image ? "SELECT 1 FROM images WHERE tenant='default' AND name=?"
						     : "SELECT 1 FROM jobs WHERE id=?",
					    "s", name));
	}
	exists = store_resource(s, kind, name, &row);
	memcpy(ret, row.project, NAME_BYTES_MAX);
	return exists || (strcmp(kind, "network") == 0 && strcmp(name, "lan") == 0);
}

/* Files are stored once for each content, so several projects can have the same one. */
static bool has_file(struct store *s, const char *project, const char *digest)
{
	return has_row(s,
		       sql_query(&s->q,
				 "SELECT 1 FROM project_objects WHERE kind='file' AND name=?1 || '/' || ?2"
				 " UNION ALL SELECT 1 FROM vm_files f JOIN resources r ON r.kind='vm' AND r.name=f.vm"
				 " WHERE ?1 IN (kernel_digest, initrd_digest) AND r.project=?2"
				 " UNION ALL SELECT 1 FROM deleted_vms"
				 " WHERE ?1 IN (kernel_digest, initrd_digest) AND project=?2"
				 " UNION ALL SELECT 1 FROM refs JOIN resources USING(kind, name)"
				 " WHERE to_kind='file' AND to_name=substr(?1, 1, 63) AND project=?2"
				 " UNION ALL SELECT 1 FROM images i LEFT JOIN project_objects o ON o.kind='image'"
				 " AND o.name=i.name WHERE digest=?1 AND ifnull(o.project, 'default')=?2 LIMIT 1",
				 "ss", digest, project));
}

bool store_project_may_use(struct store *s, const char *project, const char *kind, const char *name)
{
	char owner[NAME_BYTES_MAX];

	if (strcmp(kind, "file") == 0)
		return has_file(s, project, name);
	if (!store_project_of(s, kind, name, owner))
		return false;
	if (strcmp(owner, project) == 0)
		return true;
	return strcmp(owner, PROJECT_DEFAULT) == 0 &&
	       has_row(s, sql_query(&s->q,
				    "SELECT 1 FROM refs WHERE kind='project' AND name=? AND to_kind=? AND to_name=?",
				    "sss", project, kind, name));
}

bool store_is_used_beyond(struct store *s, const char *kinds, const char *kind, const char *name)
{
	return has_row(s, sql_query(&s->q,
				    "SELECT 1 FROM refs WHERE to_kind=? AND to_name=?"
				    " AND NOT instr(?, ' ' || kind || ' ') LIMIT 1",
				    "sss", kind, name, kinds));
}

/* The repositories of the object ?1 ?2, and those that a VM's disks have from their time as unattached volumes. */
#define ITS_REPOSITORIES                                                       \
	"(uuid IN (SELECT uuid FROM vms WHERE ?1='vm' AND name=?2) OR uuid IN" \
	" (SELECT '" BACKUP_VOLUME_ID "' || " VOLUME_ORIGIN_SQL                \
	" FROM volumes WHERE iif(?1='vm', vm, name)=?2 AND ?1 IN ('vm', 'volume')))"

void store_project_take_along(struct store *s, const struct resource_key *key, const char *project)
{
	struct store_resource old;

	if (s->level < FEATURE_OWNERS || !store_resource(s, key->kind, key->name, &old))
		return;
	sql_write(&s->q,
		  "UPDATE project_objects SET project=?3 WHERE kind='job' AND project=?4 AND name IN"
		  " (SELECT id FROM jobs WHERE entry>?5 AND kind LIKE '" BACKUP_JOB_PREFIX "%' AND"
		  " ((?1='vm' AND object=?2) OR object IN (SELECT vm FROM repositories WHERE " ITS_REPOSITORIES ")))",
		  "ssssu", key->kind, key->name, project, old.project, old.uid);
	sql_write(&s->q, "UPDATE repositories SET project=?3, version=?4 WHERE " ITS_REPOSITORIES, "sssu", key->kind,
		  key->name, project, s->entry.index);
}

/* ---- alerts ---- */

uint64_t store_project_hash(const char *project)
{
	return fnv64(FNV64_START, project, strlen(project));
}

void store_project_of_alert(struct store *s, const char *key, char ret[NAME_BYTES_MAX])
{
	const char *mark = strrchr(key, ALERT_PROJECT_MARK);
	sqlite3_stmt *st;

	ret[0] = '\0';
	if (!mark)
		return;
	st = sql_query(&s->q, "SELECT 'default' UNION ALL SELECT name FROM resources WHERE kind='project'", "");
	while (sql_row(&s->q, st))
		if (store_project_hash((const char *)sqlite3_column_text(st, 0)) == strtoull(mark + 1, NULL, 16))
			sql_str(st, 0, ret, NAME_BYTES_MAX);
}
