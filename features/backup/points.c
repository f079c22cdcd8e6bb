/* SPDX-License-Identifier: Apache-2.0
 * Lists repositories and restore points, and selects one point. A search starts with the repositories that the store
 * records. It then browses the targets for those that any cluster has left there, and lists the points of each
 * repository with the wanted VM name. An unreadable target or repository becomes a warning. */
#include "features/backup/internal.h"
#include "features/backup/kinds/backup_target.h"
#include "features/backup/point_list.h"
#include "store/vms/condition.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define OUTAGE_REMEMBERED           (300 * USEC_PER_SEC)
#define SUSPECT_PATIENCE_SEC        1
#define NAMING_FOR                  (20 * USEC_PER_SEC)
#define WARNINGS_MAX                16
#define VOLUME_DEFINITION_BYTES_MAX (64u << 10)

struct search {
	struct task *task;
	char targets[BACKUP_TARGETS_MAX][NAME_BYTES_MAX];
	bool is_suspect[BACKUP_TARGETS_MAX]; /* the target has failed recently, so its timeout is short */
	bool has_failed[BACKUP_TARGETS_MAX]; /* the target has failed in this search */
	struct catalog found;
	struct err warnings[WARNINGS_MAX];
	size_t n_targets, n_warnings;
	struct backup_source *rows; /* all repositories that the store records */
	size_t n_rows;
	size_t omitted;                   /* the points that were too old for their repository's page */
	usec_t naming_time;               /* the time spent on reading the names of other clusters' VMs */
	size_t n_recorded;                /* how many of found.sources, at its start, are from the store */
	struct description *descriptions; /* one for each of found.sources; only in a listing */
};

/* ---- finding ---- */

static void add_source(struct search *s, const struct backup_source *source)
{
	for (size_t i = 0; i < s->n_recorded; i++)
		if (strcmp(s->found.sources[i].cluster, source->cluster) == 0 &&
		    strcmp(s->found.sources[i].key.target, source->key.target) == 0 &&
		    strcmp(s->found.sources[i].key.uuid, source->key.uuid) == 0 &&
		    strcmp(backup_source_directory(&s->found.sources[i]), backup_source_directory(source)) == 0)
			return;
	s->found.sources = xrealloc(s->found.sources, (s->found.n_sources + 1) * sizeof *s->found.sources);
	s->found.sources[s->found.n_sources++] = *source;
}

/* Records the failure of @op as a warning, and as a sign that points may be missing. A wrong key is reported only once,
 * because many clusters may share a target, each with its own key. */
static void warn(struct search *s, const struct operation *op)
{
	struct task *t = s->task;
	bool is_foreign = op->result.outcome == REPOSITORY_WRONG_KEY && !op->row.version;
	struct err *gap = is_foreign ? &s->found.locked : &s->found.gap;

	if (t->control.cancel)
		(void)err_set(&t->error, -EAGAIN, "the listing timed out");
	if (is_foreign && gap->code)
		return;
	(void)err_set(gap, -EAGAIN, "backup-target '%s': %s", t->spec.source.key.target, t->error.text);
	if (op->row.version && strcmp(op->row.key.uuid, s->found.current) == 0)
		s->found.current_gap = *gap;
	if (s->n_warnings < WARNINGS_MAX)
		s->warnings[s->n_warnings++] = *gap;
}

static bool is_wanted(const char *wanted, const char *name)
{
	return !wanted[0] || strcmp(wanted, name) == 0;
}

/* Marks the targets that are known to be failing, so that a listing of all targets does not wait long for them. A query
 * that names a target or selects a point always waits for the full timeout. */
static void recall_outages(const struct backups *b, struct search *s)
{
	const struct backup_query *q = &s->task->query;

	for (size_t i = 0; i < s->n_targets && !q->target[0] && !q->at[0]; i++)
		s->is_suspect[i] =
			backups_target_error(b, s->targets[i]) ||
			(strcmp(b->outages[i].target, s->targets[i]) == 0 && clock_boottime() < b->outages[i].until);
}

/* Remembers which targets have failed in this search, for the listings that follow. */
static int note_outages_cb(struct task *t, void *arg)
{
	const struct search *s = arg;

	for (size_t i = 0; i < s->n_targets; i++) {
		if (s->has_failed[i] && !s->is_suspect[i]) {
			memcpy(t->backups->outages[i].target, s->targets[i], NAME_BYTES_MAX);
			t->backups->outages[i].until = clock_boottime() + OUTAGE_REMEMBERED;
		} else if (!s->has_failed[i] && is_wanted(t->query.target, s->targets[i])) {
			t->backups->outages[i].until = 0;
		}
	}
	return 0;
}

/* Runs @op, with a short timeout if its target is known to be failing, and notes whether the target has failed. */
static int run(struct search *s, struct operation *op)
{
	size_t i = 0;
	int rc;

	while (i < s->n_targets && strcmp(s->targets[i], s->task->spec.source.key.target) != 0)
		i++;
	if (i == s->n_targets)
		return operation_run(op);
	if (s->is_suspect[i] || s->has_failed[i])
		op->request.patience_sec = SUSPECT_PATIENCE_SEC;
	rc = operation_run(op);
	s->has_failed[i] |= op->result.outcome == REPOSITORY_RETRY;
	return rc;
}

/* Initializes the struct search @arg from the store: the targets, and the recorded repositories that match the
 * query. */
static int init_search_cb(struct task *t, void *arg)
{
	const struct backups_config *config = &t->backups->config;
	const struct backup_query *q = &t->query;
	struct store_repository *rows = NULL;
	size_t all = q->is_rebuild ? 0 : store_repositories(config->store, &rows),
	       n = q->is_member || q->vm[0] ? all : 0;
	struct backup_source current = {0};
	struct search *s = arg;

	s->found = (struct catalog){.vm = q->vm, .cluster = config->cluster, .now = clock_cluster()};
	(void)subject_named(config->store, config->node, q->vm, &current);
	memcpy(s->found.current, current.key.uuid, sizeof s->found.current);
	s->n_targets = store_resource_names(config->store, BACKUP_TARGET_KIND, "", s->targets, BACKUP_TARGETS_MAX);
	recall_outages(t->backups, s);
	s->rows = xcalloc(all + 1, sizeof *s->rows);
	for (; s->n_rows < all; s->n_rows++)
		s->rows[s->n_rows] = backup_source_of(config->store, config->cluster, &rows[s->n_rows]);
	for (size_t i = 0; i < n; i++) {
		const struct backup_source source = s->rows[i];
		bool is_named = is_wanted(q->vm, rows[i].vm) || strcmp(source.key.uuid, current.key.uuid) == 0;

		if (rows[i].points == 0 || !is_named || !is_wanted(q->target, source.key.target) ||
		    !project_set_has(&q->projects, rows[i].project) ||
		    strncmp(config->cluster, q->cluster, strlen(q->cluster)) != 0)
			continue;
		add_source(s, &source);
	}
	free(rows);
	return 0;
}

/* Updates @source with its VM's current name if the store records one, and returns the name. The path of a renamed VM's
 * repository still has the former name. */
static const char *find_name(const struct search *s, struct backup_source *source)
{
	for (size_t i = 0; i < s->n_rows && strcmp(source->cluster, s->found.cluster) == 0; i++)
		if (strcmp(s->rows[i].key.uuid, source->key.uuid) == 0 &&
		    strcmp(s->rows[i].key.target, source->key.target) == 0)
			backup_source_adopt(source, &s->rows[i]);
	return source->vm;
}

/* Updates @source, a repository of another cluster, with the VM name from its newest point. Returns false if trying
 * that cluster's other repositories is pointless: the key is wrong, the target fails, or the time is up. */
static bool read_name(struct search *s, struct backup_source *source)
{
	struct operation op = {.task = s->task, .request = {.operation = REPOSITORY_LIST, .query.newest = 1}};
	usec_t began = clock_boottime();

	if (s->naming_time > NAMING_FOR)
		return false;
	s->task->spec.source = *source;
	if (run(s, &op) == 0 && op.n_points > 0 &&
	    subject_name_is_valid(op.points[op.n_points - 1].vm, source->key.uuid))
		backup_source_rename(source, op.points[op.n_points - 1].vm);
	operation_close(&op);
	s->naming_time += clock_boottime() - began;
	if (s->naming_time > NAMING_FOR && s->n_warnings < WARNINGS_MAX)
		(void)err_set(&s->warnings[s->n_warnings++], -EAGAIN,
			      "backup-target '%s' has too many repositories to find all renamed VMs; narrow the search "
			      "with --cluster, or use the former name",
			      source->key.target);
	return op.result.outcome != REPOSITORY_WRONG_KEY && op.result.outcome != REPOSITORY_RETRY;
}

/* Returns whether the subject of @source could have been renamed to @wanted, or to anything if @wanted is "". Only VMs
 * and their volumes are renamed, the volumes from OLD.DISK to NEW.DISK. */
static bool may_be_renamed_to(const struct backup_source *source, const char *wanted)
{
	const char *disk = strrchr(source->vm, '.'), *wanted_disk = strrchr(wanted, '.');

	if (wanted[0] && !subject_name_is_valid(wanted, source->key.uuid))
		return false;
	if (subject_kind(source->key.uuid) != SUBJECT_VOLUME)
		return subject_kind(source->key.uuid) == SUBJECT_VM;
	return disk && (!wanted[0] || (wanted_disk && strcmp(disk, wanted_disk) == 0));
}

/* Adds the repository @source, found on a target, to the search if its subject has the wanted name. Another cluster's
 * path can have a name from before a rename, so its repository also matches by the UUID of the local VM with the wanted
 * name. Without such a VM, it matches by the name in its newest point, which is read only while @may_read is set. */
static void add_if_wanted(struct search *s, struct backup_source *source, bool *may_read)
{
	const char *wanted = s->task->query.vm;

	if (may_be_renamed_to(source, wanted) && strcmp(source->cluster, s->found.cluster) != 0) {
		if (strcmp(source->key.uuid, s->found.current) == 0)
			backup_source_rename(source, wanted);
		else if (*may_read && !s->found.current[0] && strcmp(source->vm, wanted) != 0)
			*may_read = read_name(s, source);
	}
	if (is_wanted(wanted, find_name(s, source)))
		add_source(s, source);
}

static void browse_cluster(struct search *s, const char *target, const char *cluster)
{
	struct operation op = {.task = s->task, .request.operation = REPOSITORY_BROWSE, .path = cluster};
	bool may_read = true;

	if (run(s, &op) < 0)
		warn(s, &op);
	for (size_t i = 0; i < op.n_entries; i++) {
		struct backup_source source = {.key = repository_key(target, "")};
		char path[2 * sizeof op.entries[i].name];

		(void)snprintf(path, sizeof path, "%.39s/%.255s", cluster, op.entries[i].name);
		if (backup_path_parse(path, &source))
			add_if_wanted(s, &source, &may_read);
	}
	operation_close(&op);
}

static void browse_target(struct search *s, const char *target)
{
	struct operation op = {
		.task = s->task, .request = {.operation = REPOSITORY_BROWSE, .lists_clusters = true}, .path = ""};
	const char *wanted = s->task->query.cluster;

	s->task->spec.source = (struct backup_source){.key = repository_key(target, "")};
	if (run(s, &op) < 0)
		warn(s, &op);
	for (size_t i = 0; i < op.n_entries && !s->task->control.cancel; i++) {
		const char *cluster = op.entries[i].name;

		if (s->task->query.is_rebuild && !wanted[0] && strcmp(cluster, s->found.cluster) == 0)
			continue;
		if (strncmp(cluster, wanted, strlen(wanted)) == 0)
			browse_cluster(s, target, cluster);
	}
	operation_close(&op);
}

static int read_row_cb(struct task *t, void *row)
{
	(void)store_repository(t->backups->config.store, &t->spec.source.key, row);
	return 0;
}

/* Returns whether the failed listing @op only means that the repository is gone. A repository can be removed with its
 * last point during the listing, and a versioned bucket still shows the path of a deleted repository. */
static bool is_empty(const struct search *s, size_t source, const struct operation *op)
{
	struct store_repository row;

	if (source >= s->n_recorded)
		return op->result.outcome == REPOSITORY_NOT_FOUND;
	return task_call(s->task, read_row_cb, &row) == 0 && row.points == 0;
}

/* Returns the query for one repository's points: those that `at` may select, or else its share of the page. */
static struct repository_query query_of(const struct backup_query *q)
{
	if (q->at[0])
		return catalog_query_for(q->at);
	return (struct repository_query){
		.named = !q->before, .page = q->limit ? q->limit : BACKUP_PAGE_POINTS, .before = q->before};
}

/* Adds the wanted points of the repository with the index @source to the catalog. */
static void list_source(struct search *s, size_t source)
{
	struct operation op = {.task = s->task,
			       .request = {.operation = REPOSITORY_LIST, .query = query_of(&s->task->query)}};
	bool has_later = false;

	s->task->spec.source = s->found.sources[source];
	if (run(s, &op) < 0 && !is_empty(s, source, &op))
		warn(s, &op);
	s->omitted += s->task->query.at[0] ? 0 : op.result.omitted;
	s->found.points = xrealloc(s->found.points, (s->found.n_points + op.n_points + 1) * sizeof *s->found.points);
	for (size_t i = op.n_points; i-- > 0;) {
		bool counts = !catalog_is_safety_snapshot(&op.points[i]);

		if (catalog_is_temporary(&op.points[i]))
			continue;
		s->found.points[s->found.n_points++] = (struct found_point){op.points[i], source, counts && !has_later};
		has_later |= counts;
	}
	if (op.row.damage[0] && !s->task->query.at[0] && s->found.n_points > 0 && s->n_warnings < WARNINGS_MAX)
		(void)err_set(&s->warnings[s->n_warnings++], -EBADMSG,
			      "backup-target '%s': some points may not be restorable (kedge backup verify): %s",
			      op.row.key.target, op.row.damage);
	operation_close(&op);
}

static int compare_points(const void *a, const void *b)
{
	const struct repository_point *x = a, *y = b;

	if (x->time != y->time)
		return x->time < y->time ? -1 : 1;
	return (x->number > y->number) - (x->number < y->number);
}

static void sort(struct catalog *found)
{
	if (found->n_points > 0)
		qsort(found->points, found->n_points, sizeof *found->points, compare_points);
}

/* Finds all repositories that match the query, and also their points if the query names a VM. */
static int find(struct search *s)
{
	const struct backup_query *q = &s->task->query;

	s->n_recorded = s->found.n_sources;
	for (size_t i = 0; q->vm[0] && i < s->n_recorded; i++)
		list_source(s, i);
	for (size_t i = 0; i < s->n_targets && !q->is_member; i++)
		if (is_wanted(q->target, s->targets[i]))
			browse_target(s, s->targets[i]);
	for (size_t i = s->n_recorded; q->vm[0] && i < s->found.n_sources; i++)
		list_source(s, i);
	sort(&s->found);
	return task_call(s->task, note_outages_cb, s);
}

/* Reduces the catalog to the one point that the query's `at` selects. */
static int select_point(struct search *s, struct err *e)
{
	const struct backup_query *q = &s->task->query;
	const struct found_point *chosen = catalog_select(&s->found, q->at, e);

	if (!chosen)
		return e->code;
	if (catalog_has_namesake(&s->found, chosen) && strncmp(chosen->point.id, q->at, strlen(q->at)) != 0 &&
	    s->n_warnings < WARNINGS_MAX)
		(void)err_set(
			&s->warnings[s->n_warnings++], -EAGAIN,
			"several VMs named '%s' have backups; this point is %s the current one (kedge backup ls %s)",
			q->vm, catalog_is_current(&s->found, chosen) ? "of" : "not of", q->vm);
	s->found.points[0] = *chosen;
	s->found.n_points = 1;
	return 0;
}

int points_select(struct task *t, const struct backup_source *source, struct chosen_point *ret)
{
	struct search *s = xcalloc(1, sizeof *s);
	int rc;

	s->task = t;
	rc = task_call(t, init_search_cb, s);
	if (rc == 0 && source) {
		add_source(s, source);
		list_source(s, 0);
		sort(&s->found);
	} else if (rc == 0) {
		rc = find(s);
	}
	if (rc == 0 && s->n_warnings > 0 && s->found.n_points == 0)
		rc = err_set(&t->error, PROTO_E_CONFLICT, "%s", s->warnings[0].text);
	if (rc == 0)
		rc = select_point(s, &t->error);
	if (rc == 0 && s->found.points) {
		*ret = (struct chosen_point){.source = s->found.sources[s->found.points->source],
					     .time = s->found.points->point.time};
		memcpy(ret->id, s->found.points->point.id, sizeof ret->id);
	}
	free(s->rows);
	free(s->found.sources);
	free(s->found.points);
	free(s);
	return rc;
}

int points_step_back(struct task *t, struct chosen_point *point)
{
	const struct backup_source source = point->source;

	clock_format(point->time - USEC_PER_MS, t->query.at, sizeof t->query.at);
	return points_select(t, &source, point);
}

/* ---- volume descriptions, which identify volumes with generated names, such as those of Kubernetes claims ---- */

static void set_description(const struct msgpack_object *spec, struct description *ret)
{
	if (!unpack_str(unpack_key(spec, "description"), ret->text, sizeof ret->text))
		ret->text[0] = '\0';
	ret->is_settled = true;
}

/* Reads the description of the task's volume from the store, if the volume exists and the caller may see it. */
static int describe_existing_cb(struct task *t, void *description)
{
	const struct backups_config *config = &t->backups->config;
	char project[NAME_BYTES_MAX];
	struct buf stored = {0};
	struct subject subject;
	struct unpack u = {0};

	if (subject_find(config->store, config->node, t->spec.source.vm, t->spec.source.key.uuid, &subject) &&
	    store_project_of(config->store, "volume", subject.disks->name, project) &&
	    project_set_has(&t->query.projects, project))
		set_description(definition_open_spec(config->store, "volume", subject.disks->name, &stored, &u),
				description);
	unpack_free(&u);
	buf_free(&stored);
	return 0;
}

/* Reads a volume's description from its newest point. Returns false if the key is wrong or the target fails, so that
 * the same cluster's other repositories on that target would fail too. */
static bool read_description(struct search *s, struct description *ret)
{
	struct operation op = {.task = s->task, .request.operation = REPOSITORY_SHOW};
	int fd = run(s, &op) == 0 ? operation_file(&op, FILE_DEFINITION) : -1;
	uint8_t *encoded = xcalloc(1, VOLUME_DEFINITION_BYTES_MAX);
	ssize_t n = fd < 0 ? 0 : pread(fd, encoded, VOLUME_DEFINITION_BYTES_MAX, 0);
	struct unpack u = {0};

	if (n > 0 && unpack_open(&u, encoded, (size_t)n) == 0)
		set_description(unpack_at(unpack_key(definition_document(u.root), "disks"), 0), ret);
	unpack_free(&u);
	free(encoded);
	operation_close(&op);
	return op.result.outcome != REPOSITORY_WRONG_KEY && op.result.outcome != REPOSITORY_RETRY;
}

/* Returns whether @a and @b belong to the same cluster and target. @a may be NULL. */
static bool share_cluster_and_target(const struct backup_source *a, const struct backup_source *b)
{
	return a && strcmp(a->cluster, b->cluster) == 0 && strcmp(a->key.target, b->key.target) == 0;
}

/* Finds the description of each listed volume. It stops reading points after NAMING_FOR. */
static void describe_volumes(struct search *s)
{
	usec_t until = clock_boottime() + NAMING_FOR;
	const struct backup_source *unreadable = NULL;
	struct task *t = s->task;
	bool is_late = false;

	for (size_t i = 0; i < s->found.n_sources && !t->control.cancel; i++) {
		const struct backup_source *source = &s->found.sources[i];
		struct description *d = &s->descriptions[i];

		t->spec.source = *source;
		if (subject_kind(source->key.uuid) != SUBJECT_VOLUME || task_call(t, describe_existing_cb, d) < 0 ||
		    d->is_settled || share_cluster_and_target(unreadable, source))
			continue;
		is_late = clock_boottime() > until;
		if (!is_late && !read_description(s, d))
			unreadable = source;
	}
	if (is_late && s->n_warnings < WARNINGS_MAX)
		(void)err_set(&s->warnings[s->n_warnings++], -EAGAIN,
			      "there are too many volumes to read all descriptions; narrow the search with --cluster, "
			      "or use kedge backup ls volume:NAME");
}

/* ---- answering ---- */

/* Fails if the volume @source has become a VM's disk, which ends its own points. */
static int check_not_disk_cb(struct task *t, void *arg)
{
	const struct backups_config *config = &t->backups->config;
	const struct backup_source *source = arg;
	struct subject subject;

	if (subject_kind(source->key.uuid) != SUBJECT_VOLUME ||
	    !subject_find(config->store, config->node, source->vm, source->key.uuid, &subject) ||
	    store_volume_condition(config->store, subject.disks) != VOLUME_IS_DISK)
		return 0;
	return err_set(&t->error, PROTO_E_CONFLICT,
		       "%s is now a disk of VM '%s', whose points have its newer data; restore that VM with --as NAME, "
		       "or choose an earlier point by its time or ID (kedge backup ls %s)",
		       source->vm, subject.disks->vm, source->vm);
}

void points_run(struct task *t)
{
	struct search *s = xcalloc(1, sizeof *s);
	int rc;

	s->task = t;
	rc = task_call(t, init_search_cb, s);
	if (rc == 0)
		rc = find(s);
	if (rc == 0 && s->n_warnings > 0 && s->found.n_points == 0 && (t->query.vm[0] || s->found.n_sources == 0))
		rc = err_set(&t->error, PROTO_E_CONFLICT, "%s", s->warnings[0].text);
	if (rc == 0 && t->query.at[0])
		rc = select_point(s, &t->error);
	if (rc == 0 && strcmp(t->query.at, BACKUP_LATEST) == 0 && s->found.points)
		rc = task_call(t, check_not_disk_cb, &s->found.sources[s->found.points->source]);
	s->descriptions = xcalloc(s->found.n_sources + 1, sizeof *s->descriptions);
	if (rc == 0 && !t->query.at[0])
		describe_volumes(s);
	if (rc == 0)
		point_list_pack(t, &(struct point_list){&s->found, s->descriptions, s->warnings, s->n_warnings,
							s->omitted, .page = query_of(&t->query).page});
	free(s->descriptions);
	free(s->rows);
	free(s->found.sources);
	free(s->found.points);
	free(s);
}
