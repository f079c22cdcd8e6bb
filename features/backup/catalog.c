/* SPDX-License-Identifier: Apache-2.0
 * Selects the restore point that a user means. The selector is tried as a snapshot name, then as the prefix of an ID,
 * and then as "latest" or a time. VM names are reused and clocks can be wrong, so an ambiguous selector is refused. An
 * ID is never refused. */
#include "features/backup/catalog.h"

#include <ctype.h>
#include <stdlib.h>
#include <string.h>

#define ID_PREFIX_MIN    8
#define CANDIDATES_SHOWN 3
#define YEAR_10000       (253402300800 * USEC_PER_SEC)

/* The best matching point of each repository, newest first. */
struct candidates {
	const struct found_point **v;
	size_t n;
	bool are_named;
};

/* Only hidden snapshots have a colon in their name; users cannot choose such a name. */
bool catalog_is_temporary(const struct repository_point *point)
{
	return strchr(point->name, ':') != NULL;
}

bool catalog_is_safety_snapshot(const struct repository_point *point)
{
	return strncmp(point->name, SAFETY_PREFIX, strlen(SAFETY_PREFIX)) == 0;
}

bool catalog_is_current(const struct catalog *c, const struct found_point *found)
{
	return strcmp(c->sources[found->source].key.uuid, c->current) == 0;
}

bool catalog_has_namesake(const struct catalog *c, const struct found_point *found)
{
	for (size_t i = 0; i < c->n_points; i++)
		if (strcmp(c->sources[c->points[i].source].key.uuid, c->sources[found->source].key.uuid) != 0)
			return true;
	return false;
}

static bool is_own(const struct catalog *c, const struct found_point *found)
{
	return strcmp(c->sources[found->source].cluster, c->cluster) == 0;
}

/* Returns the length of @text without a final "Z" if @text is a date with an optional time, and 0 otherwise. */
static size_t time_length(const char *text)
{
	static const char pattern[] = "0000-00-00T00:00:00.000";
	size_t n = 0;

	while (pattern[n] && (pattern[n] == '0' ? isdigit((unsigned char)text[n]) != 0 : pattern[n] == text[n]))
		n++;
	return (!text[n] || strcmp(text + n, "Z") == 0) && pattern[n] != '0' && n >= strlen("0000-00-00") ? n : 0;
}

bool catalog_is_up_to(usec_t time, const char *at)
{
	char text[32];

	clock_format(time, text, sizeof text);
	return time_length(at) > 0 && strncmp(text, at, time_length(at)) <= 0;
}

/* It searches with catalog_is_up_to(), so that the two agree even about a day that does not exist. */
usec_t catalog_end_of(const char *at)
{
	usec_t low = 1, high = YEAR_10000;

	if (time_length(at) == 0)
		return 0;
	while (low < high) {
		usec_t middle = low + (high - low) / 2;

		if (catalog_is_up_to(middle, at))
			low = middle + 1;
		else
			high = middle;
	}
	return low;
}

struct repository_query catalog_query_for(const char *at)
{
	struct repository_query query = {.newest = 1, .named = true, .before = catalog_end_of(at)};

	query.page = query.before != 0;
	if (strlen(at) >= ID_PREFIX_MIN && !at[strspn(at, "0123456789abcdef")])
		text_fit(query.prefix, sizeof query.prefix, at);
	return query;
}

/* Returns whether the point @found fits the selector @at. A time fits every point up to that time. */
static bool matches(const struct found_point *found, const char *at, bool by_name)
{
	if (by_name)
		return strcmp(found->point.name, at) == 0;
	if (strcmp(at, BACKUP_LATEST) == 0)
		return found->is_latest;
	return catalog_is_up_to(found->point.time, at) && !catalog_is_safety_snapshot(&found->point);
}

/* Collects the newest matching point of each repository. If the VM that has the name now has a match, the points of
 * earlier VMs with that name are ignored. */
static void find_candidates(const struct catalog *c, const char *at, bool by_name, struct candidates *ret)
{
	bool *is_seen = xcalloc(c->n_sources + 1, sizeof *is_seen), has_current = false;

	ret->are_named = by_name;
	for (size_t i = 0; i < c->n_points && !has_current; i++)
		has_current = catalog_is_current(c, &c->points[i]) && matches(&c->points[i], at, by_name);
	for (size_t i = c->n_points; i-- > 0;) {
		const struct found_point *found = &c->points[i];

		if (is_seen[found->source] || has_current != catalog_is_current(c, found) ||
		    !matches(found, at, by_name))
			continue;
		is_seen[found->source] = true;
		ret->v[ret->n++] = found;
	}
	free(is_seen);
}

/* Returns the reason why the first candidate may not be the point that the user means, or NULL if there is no doubt. */
static const char *find_ambiguity(const struct catalog *c, const struct candidates *all)
{
	const struct found_point *best = all->v[0];
	const struct backup_source *first = &c->sources[best->source];

	for (size_t i = 1; i < all->n; i++) {
		const struct backup_source *other = &c->sources[all->v[i]->source];

		if (strcmp(other->key.uuid, first->key.uuid) != 0)
			return "several VMs have had this name";
		if (strcmp(other->cluster, first->cluster) != 0 && !is_own(c, best))
			return "several clusters have backups of it";
		if (all->are_named && strcmp(other->key.target, first->key.target) != 0)
			return "several targets have this snapshot";
	}
	return all->n > 1 && best->point.time > c->now + CLOCK_DIFFERS ? "a point is dated in the future" : NULL;
}

static int report_ambiguity(const struct catalog *c, const struct candidates *all, const char *doubt, struct err *e)
{
	struct buf list = {0};

	for (size_t i = 0; i < all->n && i < CANDIDATES_SHOWN; i++) {
		const struct backup_source *source = &c->sources[all->v[i]->source];
		const struct repository_point *point = &all->v[i]->point;
		char time[32], size[32];

		clock_format(point->time, time, sizeof time);
		size_write(point->bytes, size, sizeof size);
		buf_printf(&list, "%s%.12s (%.19s, %s, on %s, from %s%.8s)", i ? ", " : "", point->id, time, size,
			   source->key.target, is_own(c, all->v[i]) ? "this cluster " : "cluster ", source->cluster);
	}
	(void)err_set(e, PROTO_E_CONFLICT,
		      "VM '%s': %s; choose with --cluster, --target or a point's ID: %s%s (kedge backup ls %s)", c->vm,
		      doubt, (const char *)list.data, all->n > CANDIDATES_SHOWN ? " and more" : "", c->vm);
	buf_free(&list);
	return PROTO_E_CONFLICT;
}

static int not_found(const struct catalog *c, const char *at, struct err *e)
{
	if (c->n_points == 0)
		return err_set(e, PROTO_E_NOT_FOUND, "VM '%s' has no backups (kedge backup ls --target NAME)", c->vm);
	if (time_length(at) > 0)
		return err_set(e, PROTO_E_NOT_FOUND, "VM '%s' has no point as old as %s (kedge backup ls %s)", c->vm,
			       at, c->vm);
	return err_set(e, PROTO_E_NOT_FOUND,
		       "VM '%s' has no point '%s': expected a snapshot, an ID or a UTC time (kedge backup ls %s)",
		       c->vm, at, c->vm);
}

/* Returns the listing error that may hide a better point than @best; its code is 0 if there is none. After such an
 * error, the caller refuses to choose. A wrong key can count as such an error, because a cluster that was rebuilt
 * without the old key can read only its own new points, whose disks are blank. */
static const struct err *find_listing_error(const struct catalog *c, const struct found_point *best)
{
	if (!best || !is_own(c, best))
		return &c->gap;
	if (catalog_is_current(c, best))
		return &c->current_gap;
	return c->gap.code ? &c->gap : &c->locked;
}

/* Returns 0 if the first candidate can safely be chosen. Otherwise it explains in @e why no point is chosen. */
static int check_candidates(const struct catalog *c, const struct candidates *all, const char *at, struct err *e)
{
	const struct err *gap = find_listing_error(c, all->v[0]);
	const char *doubt;

	if (gap->code)
		return err_set(e, PROTO_E_CONFLICT,
			       "%s; to ignore that, choose another cluster with --cluster, another target with "
			       "--target, or a point's ID",
			       gap->text);
	if (!all->v[0])
		return not_found(c, at, e);
	doubt = find_ambiguity(c, all);
	return doubt ? report_ambiguity(c, all, doubt, e) : 0;
}

const struct found_point *catalog_select(const struct catalog *c, const char *at, struct err *e)
{
	struct candidates all = {.v = xcalloc(c->n_sources + 1, sizeof(const struct found_point *))};
	const struct found_point *chosen = NULL;

	find_candidates(c, at, true, &all);
	for (size_t i = 0; all.n == 0 && strlen(at) >= ID_PREFIX_MIN && i < c->n_points; i++)
		if (strncmp(c->points[i].point.id, at, strlen(at)) == 0)
			chosen = &c->points[i];
	if (!chosen && all.n == 0)
		find_candidates(c, at, false, &all);
	if (!chosen && check_candidates(c, &all, at, e) == 0)
		chosen = all.v[0];
	free(all.v);
	return chosen;
}
