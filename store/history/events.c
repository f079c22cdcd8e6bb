/* SPDX-License-Identifier: Apache-2.0
 * The event log.
 *
 * From FEATURE_EVENT_IDS on, a row has the uid of its object: NULL if it is unknown, and 0 if the object had been
 * deleted before. The events of alerts, backups and their jobs also have the object's kind, which is empty for an alert
 * that names none. */
#include "store/internal.h"

#include "store/volumes/successor.h"

#include <string.h>

uint64_t store_object_uid(struct store *s, const char *kind, const char *name)
{
	struct store_resource row;
	struct store_image image;
	struct store_node node;

	if (strcmp(kind, "node") == 0)
		return store_node_named(s, name, &node) ? node.number : 0;
	if (strcmp(kind, "image") == 0)
		return store_image(s, name, &image) ? image.created : 0;
	return store_resource(s, kind, name, &row) ? row.uid : 0;
}

/* ---- writing ---- */

void store_events_migrate(struct store *s)
{
	sql_write(&s->q, "ALTER TABLE events ADD COLUMN object_kind TEXT", "");
	sql_write(&s->q, "ALTER TABLE events ADD COLUMN uid INTEGER", "");
	sql_write(&s->q, "ALTER TABLE alerts ADD COLUMN object_kind TEXT", "");
	sql_write(&s->q, "ALTER TABLE alerts ADD COLUMN uid INTEGER", "");
}

void store_event_insert(struct store *s, uint64_t id, const char *kind, const char *object, const char *text)
{
	const char *actor = s->entry.principal[0] ? s->entry.principal : s->actor;
	struct store_resource row;

	if (strcmp(kind, "image") == 0 || strcmp(kind, "job") == 0) {
		row.uid = 0;
		store_project_of_object(s, kind, object, row.project);
	} else if (!store_resource(s, kind, object, &row)) {
		bool is_removed =
			strcmp(kind, s->entry.removed.kind) == 0 && strcmp(object, s->entry.removed.name) == 0;

		row = is_removed ? s->entry.removed_row : (struct store_resource){0};
	}
	if (s->level < FEATURE_EVENT_IDS)
		sql_write(&s->q, "INSERT INTO events VALUES(?,?,?,?,?,?,?)", "uusssss", id, s->wall, kind, object, text,
			  actor, row.project);
	else
		sql_write(&s->q, "INSERT INTO events VALUES(?1,?2,?3,?4,?5,?6,?7,NULL,nullif(?8, 0))", "uusssssu", id,
			  s->wall, kind, object, text, actor, row.project,
			  row.uid ? row.uid : store_object_uid(s, kind, object));
}

#define LAST_EVENT " WHERE id=(SELECT event_max FROM meta)"

static void assign_project(struct store *s, const char *project)
{
	if (s->level >= FEATURE_OWNERS)
		sql_write(&s->q, "UPDATE events SET project=?" LAST_EVENT, "s", project);
}

void store_event_assign_to_alert(struct store *s, const char *key)
{
	char project[NAME_BYTES_MAX];

	store_project_of_alert(s, key, project);
	assign_project(s, project);
	if (s->level >= FEATURE_EVENT_IDS)
		sql_write(&s->q,
			  "UPDATE events SET (object_kind, uid) ="
			  " (SELECT ifnull(object_kind, ''), uid FROM alerts WHERE key=?)" LAST_EVENT,
			  "s", key);
}

void store_event_assign_to_backups(struct store *s, const struct store_repository *row)
{
	bool is_volume = strncmp(row->key.uuid, BACKUP_VOLUME_ID, strlen(BACKUP_VOLUME_ID)) == 0;

	assign_project(s, row->project);
	if (s->level >= FEATURE_EVENT_IDS)
		sql_write(&s->q,
			  "UPDATE events SET object_kind=?1, uid=ifnull((SELECT uid FROM resources WHERE kind=?1 AND "
			  "name IN"
			  " (SELECT name FROM vms WHERE uuid=?2"
			  " UNION ALL SELECT name FROM volumes WHERE '" BACKUP_VOLUME_ID "' || " VOLUME_ORIGIN_SQL
			  "=?2)), 0)" LAST_EVENT,
			  "ss", is_volume ? "volume" : "vm", row->key.uuid);
}

/* A job on the points of a deleted VM has its name, which another project may have reused. */
void store_event_assign_to_job(struct store *s, const char *id, const char *job_kind, const char *object)
{
	char project[NAME_BYTES_MAX];
	struct store_resource vm;

	if (s->level < FEATURE_EVENT_IDS || strncmp(job_kind, BACKUP_JOB_PREFIX, strlen(BACKUP_JOB_PREFIX)) != 0 ||
	    !store_resource(s, "vm", object, &vm))
		return;
	store_project_of_object(s, "job", id, project);
	if (strcmp(project, vm.project) == 0)
		sql_write(&s->q, "UPDATE events SET object_kind='vm', uid=?" LAST_EVENT, "u", vm.uid);
}

/* ---- reading ---- */

/* The table `log` has the same columns at every level. */
#define LOG(columns, query)                                                                            \
	"WITH log(id, wall, kind, object, text, actor, project, uid, object_kind) AS NOT MATERIALIZED" \
	" (SELECT id, wall, kind, object, text, " columns " FROM events) " query ""
#define OWN_KIND "iif(kind='alert', '', kind)"
#define AT_EVERY_LEVEL(query)                                                                  \
	{LOG("'', '', NULL, " OWN_KIND, query), LOG("actor, project, NULL, " OWN_KIND, query), \
	 LOG("actor, project, uid, ifnull(object_kind, " OWN_KIND ")", query)}

static size_t variant(const struct store *s)
{
	return (size_t)(s->level >= FEATURE_RESOURCES) + (size_t)(s->level >= FEATURE_EVENT_IDS);
}

/* An event without a uid is of the present object if it follows the last one of a predecessor. Only its text tells
 * that an event without a uid is a deletion. */
#define PREDECESSOR                                                                                       \
	"SELECT id FROM log WHERE kind=?1 AND object=?2 AND iif(uid IS NULL, text='deleted' OR text GLOB" \
	" 'deleted by *' OR text GLOB '*removed by *', uid NOT IN (0, ?3)) ORDER BY id DESC LIMIT 1"

static uint64_t last_of_predecessor(struct store *s, const struct store_event_filter *f)
{
	static const char *const queries[] = AT_EVERY_LEVEL(PREDECESSOR);
	sqlite3_stmt *st = sql_query(&s->q, queries[variant(s)], "ssu", f->kind, f->name, f->uid);
	uint64_t id = 0;

	while (sql_row(&s->q, st))
		id = sql_u64(st, 0);
	return id;
}

/* Which alerts that name no kind are about an object of the same name. */
enum plain_alerts { THOSE_OF_NO_PROJECT, THOSE_OF_PROJECTS, NO_PLAIN_ALERTS };

/* Resources that no project owns have the project "default" in their events, so the kind decides too. The backups of a
 * volume are named volume:NAME. */
#define SELECTED                                                                                        \
	"SELECT * FROM log WHERE id>?1 AND id<?12 AND wall>=?2 AND (?3=0 OR wall<?3)"                   \
	" AND (?4='' OR (project<>'' AND instr(?4, ' ' || project || ' ')"                              \
	" AND (kind='alert' OR instr(?5, ' ' || kind || ' '))))"                                        \
	" AND (?7='' OR object=?7 OR object=?6 || ':' || ?7 OR (kind='job' AND uid=?9))"                \
	" AND (?6='' OR kind=?6 OR object_kind=?6 OR (object_kind='' AND ?7<>'' AND (project<>'')=?8))" \
	" AND (?9=0 OR ifnull(uid=?9, id>?10))"

static size_t read_events(struct store *s, sqlite3_stmt *st, struct store_event *ret)
{
	size_t n = 0;

	while (sql_row(&s->q, st)) {
		ret[n].id = sql_u64(st, 0);
		ret[n].wall = sql_u64(st, 1);
		sql_str(st, 2, ret[n].kind, sizeof ret[n].kind);
		sql_str(st, 3, ret[n].object, sizeof ret[n].object);
		sql_str(st, 4, ret[n].text, sizeof ret[n].text);
		sql_str(st, 5, ret[n].actor, sizeof ret[n].actor);
		sql_str(st, 6, ret[n].project, sizeof ret[n].project);
		ret[n++].uid = sql_u64(st, 7);
	}
	return n;
}

static size_t select_events(struct store *s, const struct store_event_filter *f, bool is_tail,
			    enum plain_alerts plain_alerts, struct store_event *ret, size_t max)
{
	static const char *const first[] = AT_EVERY_LEVEL(SELECTED " ORDER BY id LIMIT ?11");
	static const char *const last[] =
		AT_EVERY_LEVEL("SELECT * FROM (" SELECTED " ORDER BY id DESC LIMIT ?11) ORDER BY id");
	uint64_t predecessor = f->uid ? last_of_predecessor(s, f) : 0;
	uint64_t before = f->before && f->before < INT64_MAX ? f->before : (uint64_t)INT64_MAX;
	struct buf projects = {0};
	sqlite3_stmt *st;
	size_t n;

	for (size_t i = 0; f->projects && i < f->projects->n; i++)
		buf_printf(&projects, " %s", f->projects->names[i]);
	if (f->projects)
		buf_printf(&projects, " ");
	buf_append(&projects, "", 1);
	st = sql_query(&s->q, (is_tail ? last : first)[variant(s)], "uuussssuuuuu", f->after, f->since, f->until,
		       (const char *)projects.data, f->projects ? f->project_kinds : "", f->kind, f->name,
		       (uint64_t)plain_alerts, f->uid, predecessor, (uint64_t)max, before);
	n = read_events(s, st, ret);
	buf_free(&projects);
	return n;
}

size_t store_events_select(struct store *s, const struct store_event_filter *filter, struct store_event *ret,
			   size_t max)
{
	return select_events(s, filter, filter->after == 0,
			     filter->is_kind_of_alerts ? THOSE_OF_PROJECTS : THOSE_OF_NO_PROJECT, ret, max);
}

bool store_events_mention(struct store *s, const struct store_event_filter *filter)
{
	struct store_event_filter any = *filter;
	struct store_event found;

	any.after = any.before = any.since = any.until = any.uid = 0;
	return select_events(s, &any, true, NO_PLAIN_ALERTS, &found, 1) > 0;
}

size_t store_events(struct store *s, uint64_t after, struct store_event *ret, size_t max)
{
	return select_events(s, &(struct store_event_filter){.after = after}, false, NO_PLAIN_ALERTS, ret, max);
}
