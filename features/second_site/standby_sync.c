/* SPDX-License-Identifier: Apache-2.0
 * Runs one sync pass for one member of a recovery plan.
 *
 * The pass loads the member's row, and acts by its role. For an active member, it checks whether the other site has
 * taken over (S6), or takes a requested backup. For a leaving member, it takes the final backup (S4). For a standby, it
 * applies the other site's deltas and newest backup (S2, S3), and begins a requested test (S7). Finally it records the
 * outcome in the row, which answers a waiting job. */
#include "features/second_site/internal.h"

#include "features/second_site/deltas.h"
#include "features/second_site/objects.h"
#include "features/backup/subject.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define LIST_TIMEOUT_SEC 10 /* timeout of listings; short, because a failover may be waiting */
#define RETRY_FOR        (15 * USEC_PER_SEC)
#define WAIT_FOR_OTHERS  (8 * USEC_PER_SEC)
#define RETRY_AFTER      (500 * USEC_PER_MS)

uint64_t site_random(void)
{
	return random_u64() >> 2 | 1ULL << 62;
}

/* ---- reading and committing the member's row ---- */

/* Sets p->leftover for a volume, or p->configured for a VM, from the stored notes. */
static void read_notes(struct store *store, struct standby_sync *p)
{
	struct site_note note = {0};
	struct store_volume v;

	if (site_is_volume(p->row.vm)) {
		bool is_leftover = store_site_volume(store, p->row.vm, &v) &&
				   store_site_note(store, NOTE_LEFTOVER, v.id, &note) && !skipped_volume(store, &v) &&
				   !store_is_protected(store, "volume", v.name);

		text_fit(p->leftover, sizeof p->leftover, is_leftover ? v.id : "");
		return;
	}
	while (store_site_note_next(store, NOTE_PEER, &note))
		if (strcmp(note.plan, p->plan.name) == 0 && !(note.flags & (NOTE_DELETED | NOTE_REPLACED)) &&
		    strcmp(p->view.exists ? note.subject : note.vm, p->view.exists ? p->row.uuid : p->row.vm) == 0)
			text_fit(p->configured, sizeof p->configured, note.subject);
}

/* Loads the member's plan, row and state into the sync pass @arg. Returns -ECANCELED if no plan lists the member. */
static int load_cb(struct task *t, void *arg)
{
	const struct backups_config *config = &t->backups->config;
	struct site_plans plans = {0};
	const struct recovery_plan_spec *plan;
	struct standby_sync *p = arg;

	(void)site_plans_refresh(&plans, config->store);
	plan = site_plan_of(&plans, t->job.object);
	for (size_t i = 0; plan && i < plan->n_members; i++)
		if (strcmp(plan->members[i], t->job.object) == 0)
			site_view_of(config->store, config->node, plan, i, &p->view);
	if (plan)
		p->plan = *plan;
	(void)site_pinned_at(config->store, p->plan.name, p->at);
	site_plans_free(&plans);
	p->primary = site_node(config->store, config->node, t->job.object);
	p->row = p->view.row;
	read_notes(config->store, p);
	store_site_vm(config->store, t->job.object, &p->view.row);
	return plan ? 0 : task_cancelled(t);
}

void standby_sync_prepare(struct standby_sync *p, struct command_site_put *put)
{
	put->expected = p->view.row.version;
	put->row = p->row;
	put->row.version = p->row.version = site_random();
}

void standby_sync_committed(struct standby_sync *p)
{
	p->view.row = p->row;
}

int standby_sync_commit(struct standby_sync *p, struct command_site_put *put, const struct buf *before)
{
	struct buf commands = {0};
	int rc;

	if (before)
		buf_append(&commands, before->data, before->len);
	standby_sync_prepare(p, put);
	site_put_encode(put, &commands);
	rc = task_commit(p->task, &commands);
	buf_free(&commands);
	if (rc == 0)
		standby_sync_committed(p);
	else
		p->row = p->view.row;
	return rc;
}

/* Returns true if p->row differs from the stored row. */
static bool row_has_changed(const struct standby_sync *p)
{
	struct buf stored = {0}, next = {0};
	bool differs;

	message_encode(&site_vm_type, &p->view.row, &stored);
	message_encode(&site_vm_type, &p->row, &next);
	differs = stored.len != next.len || memcmp(stored.data, next.data, next.len) != 0;
	buf_free(&stored);
	buf_free(&next);
	return differs;
}

/* ---- finding the other site's newest backup ---- */

/* Returns true if @identity is the ID of this pass's member. */
static bool is_member(const struct standby_sync *p, const char *identity)
{
	return strcmp(identity, p->row.identity[0] ? p->row.identity : p->row.uuid) == 0;
}

/* Returns true if the repository @source has the member's name. A prefix also matches for a volume, because earlier
 * releases truncated long names without adding a hash. */
static bool has_name(const struct standby_sync *p, const struct backup_source *source)
{
	const char *name = subject_bare_name(source->vm);

	return strcmp(source->vm, p->row.vm) == 0 ||
	       (site_is_volume(source->vm) && site_is_volume(p->row.vm) && strlen(source->vm) == NAME_BYTES_MAX - 1 &&
		strncmp(name, p->view.name, strlen(name)) == 0);
}

/* Stores in @ret the ID of the member that the task's repository belongs to. A volume has a different ID at each site,
 * so its original ID may have to be read from the repository's newest backup, @last. */
static int identify(struct standby_sync *p, const struct repository_point *last, char ret[UUID_BYTES])
{
	int rc;

	memcpy(ret, p->task->spec.source.key.uuid, UUID_BYTES);
	if (!site_is_volume(p->row.vm) || is_member(p, ret))
		return 0;
	if (strcmp(last->id, p->row.seen) == 0) {
		memcpy(ret, p->row.identity[0] ? p->row.identity : p->row.uuid, UUID_BYTES);
		return 0;
	}
	memcpy(p->task->spec.point, last->id, sizeof p->task->spec.point);
	rc = standby_sync_open_point(p);
	memcpy(ret, p->lineage.identity, UUID_BYTES);
	point_close(&p->point);
	p->point = (struct opened_point){0};
	return rc;
}

/* Returns true if the repository @source may belong to the member, and is worth listing. The path of a VM's repository
 * may contain a former name of the VM; only the newest backup has the current name. */
static bool is_candidate(const struct standby_sync *p, const struct backup_source *source)
{
	if (site_is_volume(p->row.vm) || subject_kind(source->key.uuid) != SUBJECT_VM)
		return has_name(p, source);
	if (p->configured[0])
		return strcmp(p->configured, source->key.uuid) == 0;
	return !p->view.exists || is_member(p, source->key.uuid) || has_name(p, source);
}

/* Returns true if the backup @last, of the member with @identity, should replace p->newest. A backup of a different VM
 * or volume qualifies if the configuration or a leftover note points to it, or if it has the member's name and is not
 * older than the member's role. */
static bool is_better_point(const struct standby_sync *p, const struct repository_point *last, const char *identity)
{
	if (last->time < p->newest.time)
		return false;
	return is_member(p, identity) || p->configured[0] || p->leftover[0] ||
	       (last->time >= p->row.since && (site_is_volume(p->row.vm) || strcmp(last->vm, p->row.vm) == 0));
}

/* Returns true if the failure to list @source can be ignored, because the repository is not the member's own and is
 * deleted or unrelated. A bucket with versioning still lists the path of a deleted repository. */
static bool may_ignore(const struct standby_sync *p, const struct operation *op, const struct backup_source *source)
{
	if (is_member(p, source->key.uuid))
		return false;
	return op->result.outcome == REPOSITORY_NOT_FOUND ||
	       (op->task->error.code == -EINVAL && !p->configured[0] && !has_name(p, source));
}

/* Lists the other site's repository in @directory. If it has the best backup for the member so far, stores that backup
 * in p->newest and the repository in @ret. If several VMs or volumes have had the member's name, the one with the
 * newest backup is chosen. */
static int consider_repository(struct standby_sync *p, const char *directory, struct backup_source *ret)
{
	struct operation op = {
		.task = p->task,
		.request = {.operation = REPOSITORY_LIST, .patience_sec = LIST_TIMEOUT_SEC, .query.newest = 1}};
	struct backup_source *source = &p->task->spec.source;
	char path[2 * sizeof op.entries->name], identity[UUID_BYTES];
	int rc;

	(void)snprintf(path, sizeof path, "%.39s/%.255s", p->plan.peer, directory);
	if (!backup_path_parse(path, source) || !is_candidate(p, source))
		return 0;
	rc = operation_run(&op);
	if (rc < 0 && may_ignore(p, &op, source))
		rc = 0;
	while (op.n_points > 0 && catalog_is_safety_snapshot(&op.points[op.n_points - 1]))
		op.n_points--;
	if (rc == 0 && op.n_points > 0) {
		const struct repository_point *last = &op.points[op.n_points - 1];

		rc = identify(p, last, identity);
		if (rc == 0 && is_better_point(p, last, identity)) {
			p->newest = *last;
			memcpy(p->identity, identity, sizeof p->identity);
			*ret = *source;
		}
	}
	operation_close(&op);
	return rc;
}

/* Searches the other site's repositories for the member's newest backup, and stores it in p->newest. The task's source
 * becomes that backup's repository. p->newest.id stays empty if there is no backup. */
static int find_newest(struct standby_sync *p)
{
	struct task *t = p->task;
	struct operation op = {.task = t,
			       .request = {.operation = REPOSITORY_BROWSE, .patience_sec = LIST_TIMEOUT_SEC},
			       .path = p->plan.peer};
	struct backup_source found = {0};
	int rc;

	CHECK(!t->is_writer); /* a site never owns a repository of the other site */
	t->spec.source.key = repository_key(p->plan.target, "");
	rc = operation_run(&op);
	for (size_t i = 0; rc == 0 && i < op.n_entries; i++)
		rc = consider_repository(p, op.entries[i].name, &found);
	operation_close(&op);
	t->spec.source = found;
	if (rc == 0 && p->newest.id[0] && p->view.exists && !p->leftover[0] && !is_member(p, p->identity))
		rc = err_set(&t->error, -EINVAL, "the other site has a different %s with this name; to follow it, %s",
			     p->view.noun,
			     site_is_volume(p->row.vm) ? "back up this one before you free its name"
			     : p->row.role == SITE_STANDBY && !p->row.is_own
				     ? "back up the configuration there, or delete this standby"
				     : "take this VM out of the plan and rename it");
	if (rc < 0) /* the repository may belong to another member, so do not apply its deltas */
		p->newest.id[0] = '\0';
	return rc;
}

int standby_sync_open_point(struct standby_sync *p)
{
	const struct msgpack_object *site;
	char snapshot[NAME_BYTES_MAX] = "";
	int rc = point_open_after(p->task, p->row.point, &p->point);

	p->lineage = (struct lineage){0};
	if (rc < 0)
		return rc;
	site = unpack_key(p->point.definition.root, "site");
	(void)unpack_u64(unpack_key(site, "term"), &p->lineage.term);
	(void)unpack_str(unpack_key(site, "origin"), p->lineage.origin, sizeof p->lineage.origin);
	(void)unpack_str(unpack_key(site, "final"), snapshot, sizeof snapshot);
	if (!unpack_str(unpack_key(site, "id"), p->lineage.identity, sizeof p->lineage.identity))
		memcpy(p->lineage.identity, p->task->spec.source.key.uuid, sizeof p->lineage.identity);
	p->lineage.is_released = snapshot[0] && strcmp(snapshot, p->newest.name) == 0;
	if (p->lineage.term > UINT32_MAX)
		return err_set(&p->task->error, -EINVAL, "the point has no valid VM definition");
	return 0;
}

/* Opens the backup p->newest, and records its ID and term in the row as seen. */
static int open_newest(struct standby_sync *p)
{
	int rc;

	memcpy(p->task->spec.point, p->newest.id, sizeof p->task->spec.point);
	rc = standby_sync_open_point(p);
	if (rc < 0)
		return rc;
	memcpy(p->row.seen, p->newest.id, sizeof p->row.seen);
	p->row.seen_term = p->lineage.term;
	return 0;
}

/* Replaces the open newest backup by the earlier one that the job selects (S8). p->lineage keeps the term and the
 * origin of the newest backup. */
static int open_earlier(struct standby_sync *p)
{
	struct task *t = p->task;
	const struct backup_source source = t->spec.source;
	struct lineage lineage = p->lineage;
	struct chosen_point chosen = {0};
	int rc;

	memcpy(t->query.vm, source.vm, sizeof t->query.vm);
	memcpy(t->query.cluster, source.cluster, sizeof t->query.cluster);
	memcpy(t->query.at, p->at, sizeof t->query.at);
	rc = points_select(t, &source, &chosen);
	t->spec.source = source;
	if (rc == PROTO_E_NOT_FOUND)
		return err_set(&t->error, -EINVAL, "the other site has no point that matches '%s' (kedge backup ls %s)",
			       p->at, source.vm);
	if (rc < 0 || strcmp(chosen.id, p->newest.id) == 0)
		return rc;
	point_close(&p->point);
	memcpy(t->spec.point, chosen.id, sizeof t->spec.point);
	rc = standby_sync_open_point(p);
	p->newest = (struct repository_point){.time = chosen.time};
	memcpy(p->newest.id, chosen.id, sizeof p->newest.id);
	lineage.is_released = false;
	p->lineage = lineage;
	return rc;
}

/* ---- the work for each role ---- */

/* Records the term of the other site's newest backup of an active member. That term reveals a conflict (S6). */
static int check_for_conflict(struct standby_sync *p)
{
	int rc = find_newest(p);

	return rc < 0 || !p->newest.id[0] || strcmp(p->newest.id, p->row.seen) == 0 ? rc : open_newest(p);
}

/* Stores in @arg the site_disks_format() fingerprint of the member's disks. */
static int disks_cb(struct task *t, void *arg)
{
	const struct backups_config *config = &t->backups->config;
	size_t n;
	const struct store_volume *disks = site_disks(config->store, config->node, t->job.object, &n);

	site_disks_format(disks, n, arg);
	return 0;
}

/* Completes a handover: takes the stopped member's final backup, and only then makes the member a standby (S4). */
static int complete_handover(struct standby_sync *p)
{
	struct command_site_put put = {0};
	struct store_repository repository = {0};
	char disks[SITE_DISKS_BYTES];
	int rc = task_call(p->task, disks_cb, disks);

	CHECK(p->row.role == SITE_LEAVING && p->view.is_stopped); /* S4: nothing writes after the final backup */
	if (rc == 0)
		rc = take_point(p->task, p->row.snapshot);
	if (rc == 0)
		rc = repository_row(p->task, &repository);
	if (rc < 0)
		return rc;
	p->row.role = SITE_STANDBY;
	p->row.origin[0] = '\0';
	p->row.since = clock_cluster();
	memcpy(p->row.disks, disks, sizeof p->row.disks);
	memcpy(p->row.point, repository.newest_point, sizeof p->row.point);
	p->row.point_time = repository.newest;
	(void)snprintf(put.event, sizeof put.event, "handed over to the other site with snapshot %s", p->row.snapshot);
	return standby_sync_commit(p, &put, NULL);
}

/* Returns true if the other site's newest backup may overwrite the standby (S2). It must have a higher term, or the
 * same term while the disks hold no writes of this site, or belong to a VM that replaces the member. */
static bool may_follow(const struct standby_sync *p)
{
	const struct site_vm *row = &p->row;

	return !is_member(p, p->identity) || row->seen_term > row->term ||
	       (row->seen_term == row->term && !row->is_own);
}

/* Returns the error that explains why the other site has no usable backup. Returns 0 after a handover, when it is
 * normal that the other site has nothing newer yet. */
static int nothing_to_follow(struct standby_sync *p)
{
	if (p->view.exists && p->view.is_intact && p->row.is_own && !p->at[0])
		return 0;
	if (!p->view.exists && p->row.is_own && !p->row.point[0])
		return err_set(&p->task->error, -EINVAL,
			       "was deleted at its active site; bring it back, or remove it from both plans");
	if (p->newest.id[0])
		return err_set(&p->task->error, -EINVAL, "the other site's points are older than this site's version");
	return err_set(&p->task->error, -EINVAL,
		       "target '%s' has no point of this %s from the other site; check the plan's peer and the backup "
		       "policy there",
		       p->plan.target, p->view.noun);
}

/* Updates the standby from the other site's newest backup, or from the one that a job selects. With @is_requested, even
 * an unchanged backup's definition is applied again, because the plan's networks may have changed. */
static int follow_point(struct standby_sync *p, bool is_requested)
{
	int rc = 0;

	if (!is_requested && !p->at[0] && p->view.is_intact && strcmp(p->newest.id, p->row.point) == 0)
		return 0;
	if (strcmp(p->newest.id, p->row.seen) != 0 || may_follow(p))
		rc = open_newest(p);
	if (rc < 0 || !may_follow(p))
		return rc < 0 ? rc : nothing_to_follow(p);
	rc = p->at[0] ? open_earlier(p) : 0;
	return rc < 0 ? rc : update_unless_passed(p);
}

/* Brings the standby up to date, from deltas and from the newest backup. Deltas are tried first because they are
 * cheaper, but a failing delta must not hold back a newer backup. The deltas after that backup are applied here only if
 * @is_requested, that is, for a waiting job or a missing standby. */
static int sync_standby(struct standby_sync *p, bool is_requested)
{
	int rc = find_newest(p);

	if (rc < 0 || !p->newest.id[0])
		return rc < 0 ? rc : nothing_to_follow(p);
	rc = follow_catch_up(p, true);
	if (rc == 0 || (rc != -ECANCELED && rc != -EREMOTE && p->newest.time > p->row.point_time))
		rc = follow_point(p, is_requested);
	return rc == 0 && is_requested ? follow_catch_up(p, false) : rc;
}

/* Turns a volume that a standby VM has detached into a standby of its own, if the other site backs that volume up
 * (S10). Returns 1 on success, so that a new sync pass fills it. */
static int adopt_leftover(struct standby_sync *p)
{
	struct site_note note = {.topic = NOTE_LEFTOVER};
	struct buf commands = {0};
	int rc = find_newest(p);

	if (rc < 0 || !p->newest.id[0])
		return rc < 0 ? rc : nothing_to_follow(p);
	p->row.role = SITE_STANDBY;
	p->row.is_own = false;
	p->row.error[0] = '\0';
	memcpy(p->row.identity, p->identity, sizeof p->row.identity);
	text_fit(note.subject, sizeof note.subject, p->leftover);
	site_note_delete(&note, &commands);
	rc = standby_sync_commit(p, &(struct command_site_put){.event = "continues as a standby for another site"},
				 &commands);
	buf_free(&commands);
	return rc < 0 ? rc : 1;
}

/* Brings the standby up to date, takes the optional snapshot, and commits the role `testing` with the test networks
 * (S7). */
static int begin_test(struct standby_sync *p)
{
	struct command_site_put put = {.event = "test of the standby has begun"};
	int rc = sync_standby(p, true);

	if (rc != 0)
		return rc;
	if (p->row.is_own || !p->row.point[0])
		return err_set(&p->task->error, -EINVAL, "the standby has no point of the other site yet");
	rc = p->plan.test_snapshot ? test_snapshot_take(p) : 0;
	if (rc < 0)
		return rc;
	p->row.role = SITE_TESTING;
	p->row.point[0] = '\0';
	return define_standby(p, &put, true);
}

bool standby_sync_takes_point(const struct site_vm *row, bool exists)
{
	return exists && (row->role == SITE_LEAVING || (row->role == SITE_ACTIVE && row->request == SITE_COPY));
}

/* Does the work that the member's role and request call for. Returns 0, an error, or 1 if this pass must end without
 * recording an outcome: the role or the request has changed, or the VM is still running. */
static int run_for_role(struct standby_sync *p)
{
	if (p->row.role == SITE_TESTING)
		return 0;
	if ((p->row.role != SITE_ACTIVE && !p->view.is_stopped) ||
	    standby_sync_takes_point(&p->row, p->view.exists) != p->task->is_writer)
		return 1;
	if (p->task->is_writer)
		return p->row.role == SITE_LEAVING ? complete_handover(p) : take_point(p->task, "");
	if (!p->view.exists)
		return sync_standby(p, true);
	if (p->row.role == SITE_ACTIVE)
		return p->leftover[0] ? adopt_leftover(p) : check_for_conflict(p);
	return p->row.request == SITE_TEST ? begin_test(p)
					   : test_snapshot_fall_back(p, sync_standby(p, p->row.request != 0));
}

/* Commits the pass's error or success to the row, and marks the request @serial as answered. A standby that the leader
 * has just created is still blank; its primary answers the request after filling the disks. */
static void record_outcome(struct standby_sync *p, int rc, uint64_t serial)
{
	struct command_site_put put = {.answers = rc == 0 && p->row.is_blank ? 0 : serial};

	text_fit(p->row.error, sizeof p->row.error, rc < 0 ? p->task->error.text : "");
	if ((put.answers || row_has_changed(p)) && standby_sync_commit(p, &put, NULL) < 0)
		log_debug("vm %s: state of its recovery plan not recorded: %s", p->row.vm, p->task->error.text);
}

static bool is_transient_error(int rc)
{
	return rc == -EAGAIN || rc == PROTO_E_CONFLICT;
}

/* A job fails with the error that answers it, so errors that may pass are retried first. */
void standby_sync_run(struct task *t)
{
	usec_t end = clock_boottime() + RETRY_FOR;
	struct standby_sync *p = xcalloc(1, sizeof *p);
	uint64_t serial;
	int rc;

	do {
		*p = (struct standby_sync){.task = t};
		rc = task_call(t, load_cb, p);
		serial = p->row.request ? p->row.serial : 0;
		p->is_patient = serial && clock_boottime() < end - RETRY_FOR + WAIT_FOR_OTHERS;
		if (rc == 0)
			rc = run_for_role(p);
		point_close(&p->point);
	} while (serial && is_transient_error(rc) && clock_boottime() < end && task_sleep(t, RETRY_AFTER) == 0);
	if (rc <= 0 && rc != -EREMOTE && rc != -ECANCELED && !t->control.cancel) {
		record_outcome(p, rc, serial);
		follow_stream(p);
	}
	free(p);
}
