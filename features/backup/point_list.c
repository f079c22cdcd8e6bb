/* SPDX-License-Identifier: Apache-2.0
 * Packs the result of backup.points. */
#include "features/backup/point_list.h"

#include "features/backup/kinds/skipped_disks.h"
#include "features/backup/results.h"
#include "features/backup/internal.h"

#include <string.h>

#define RESULT_BYTES_MAX (FRAME_BYTES_MAX - (64u << 10))

struct point_row {
	const struct backup_source *source;
	const struct repository_point *point; /* NULL in the row of a repository */
	const struct builtin_holder *holders;
	size_t n_holders;
	const char *snapshot, *description;
	bool is_renamed, is_current;
};

static void put_path(const void *row, struct result_out *out)
{
	char path[BACKUP_PATH_BYTES];

	backup_path_format(((const struct point_row *)row)->source, path);
	result_put_text(out, path);
}

#define S struct builtin_holder
static const struct result_key holder_keys[] = {
	{"node", RESULT_STRING, FROM(name)},
	{"available", RESULT_BOOLEAN, FROM(is_available)},
	{0},
};
#undef S
static const struct result holder_result = {"PointHolder", holder_keys};

#define S struct point_row
static const struct result_key source_keys[] = {
	{"vm", RESULT_STRING, VIA(source, vm)},
	{"uuid", RESULT_STRING, VIA(source, key.uuid)},
	{"target", RESULT_STRING, VIA(source, key.target)},
	{"cluster", RESULT_STRING, VIA(source, cluster)},
	{"repository", RESULT_STRING, .put = put_path},
	{0},
};
static const struct result source_result = {"PointSource", source_keys};

static const struct result_key repository_keys[] = {
	{"", RESULT_KEYS, .of = &source_result},
	{"description", RESULT_STRING | OR_ABSENT, FROM(description)},
	{0},
};
static const struct result repository_result = {"Repository", repository_keys};

static const struct result_key point_keys[] = {
	{"id", RESULT_STRING, VIA(point, id)},
	{"time", RESULT_TIME, VIA(point, time)},
	{"reflink", RESULT_BOOLEAN, VIA(point, has_shadows)},
	{"snapshot", RESULT_STRING | OR_NULL, FROM(snapshot), .help = "its name"},
	{"frozen", RESULT_BOOLEAN, VIA(point, frozen)},
	{"freeze_failed", RESULT_BOOLEAN, VIA(point, freeze_failed)},
	{"bytes", RESULT_INTEGER, VIA(point, bytes)},
	{"added_bytes", RESULT_INTEGER, VIA(point, added_bytes)},
	{"lost_bytes", RESULT_INTEGER, VIA(point, lost_bytes)},
	{"", RESULT_KEYS, VIA(point, skipped), .of = &skipped_disks_result},
	{"renamed", RESULT_BOOLEAN | OR_ABSENT, FROM(is_renamed)},
	{"vm_exists", RESULT_BOOLEAN, FROM(is_current)},
	{"", RESULT_KEYS, .of = &source_result},
	{"holders", RESULT_OBJECT | AS_LIST, EACH_BEHIND(holders, n_holders), WHEN(holders), .of = &holder_result,
	 .help = "for the target builtin"},
	{0},
};
static const struct result point_result = {"Point", point_keys};
#undef S

static void put_warnings(const void *row, struct result_out *out)
{
	const struct point_list *l = row;

	for (size_t i = 0; i < l->n_warnings; i++)
		result_put_text(out, l->warnings[i].text);
}

#define S struct point_list
static const struct result_key point_list_keys[] = {
	{"points", RESULT_OBJECT | AS_STREAM, .of = &point_result, .help = "oldest first; with `at`, exactly one"},
	{"repositories", RESULT_OBJECT | AS_STREAM, .of = &repository_result},
	{"omitted", RESULT_INTEGER, FROM(omitted), .help = "how many older points there are"},
	{"next", RESULT_TIME | OR_NULL | MAY_LACK, FROM(next), .help = "the `before` of the page with those"},
	{"warnings", RESULT_STRING | AS_LIST, .put = put_warnings},
	{0},
};
#undef S
const struct result point_list_result = {"PointList", point_list_keys};

static void pack_point(struct task *t, const struct catalog *catalog, const struct found_point *found, struct pack *p)
{
	const struct backup_source *source = &catalog->sources[found->source];
	const struct builtin_holders *holders = t->backups->builtin_ops->find_holders(t, &source->key);
	const struct point_row row = {.source = source,
				      .point = &found->point,
				      .holders = holders ? holders->of : nullptr,
				      .n_holders = holders ? holders->n : 0,
				      .snapshot = name_is_valid(found->point.name) ? found->point.name : nullptr,
				      .is_renamed =
					      source->directory[0] && strcmp(source->cluster, catalog->cluster) != 0,
				      .is_current = catalog_is_current(catalog, found)};

	result_pack(p, &point_result, &row);
}

/* Returns the time at which the page begins. A page never splits a millisecond, which is all that `next` can express.
 */
static usec_t page_start(const struct point_list *l)
{
	size_t shown = 0;

	for (size_t i = l->found->n_points; i-- > 0;)
		if (!l->found->points[i].point.name[0] && ++shown == l->page)
			return l->found->points[i].point.time / USEC_PER_MS * USEC_PER_MS;
	return 0;
}

void point_list_pack(struct task *t, struct point_list *l)
{
	const struct catalog *catalog = l->found;
	const usec_t start = page_start(l);
	struct pack p = {.out = &t->answer};
	unsigned position = 0;

	(void)result_pack_until(&p, &point_list_result, l, &position);
	for (size_t i = 0; i < catalog->n_points; i++)
		if ((catalog->points[i].point.name[0] || catalog->points[i].point.time >= start) &&
		    p.out->len < RESULT_BYTES_MAX)
			pack_point(t, catalog, &catalog->points[i], &p);
		else
			l->omitted++;
	l->next = l->omitted ? start : 0;
	(void)result_pack_until(&p, &point_list_result, l, &position);
	for (size_t i = 0; i < catalog->n_sources && p.out->len < RESULT_BYTES_MAX; i++)
		result_pack(&p, &repository_result,
			    &(struct point_row){&catalog->sources[i], .description = l->descriptions[i].text});
	CHECK(result_pack_until(&p, &point_list_result, l, &position));
}
