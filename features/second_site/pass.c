/* SPDX-License-Identifier: Apache-2.0
 * One pass for one VM: looks at the other site's newest point, and does what the VM's role and request call for. */
#include "features/second_site/internal.h"

#include "features/second_site/deltas.h"
#include "features/second_site/objects.h"
#include "features/backup/subject.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define PATIENCE_SEC 10 /* of listings, for which a failover may be waiting */
#define RETRY_FOR    (15 * USEC_PER_SEC)
#define PATIENT_FOR  (8 * USEC_PER_SEC)
#define RETRY_AFTER  (500 * USEC_PER_MS)

uint64_t site_random(void)
{
	return random_u64() >> 2 | 1ULL << 62;
}

/* ---- the row ---- */

static void read_notes(struct store *store, struct pass *p)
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

static int load_cb(struct task *t, void *arg)
{
	const struct backups_config *config = &t->backups->config;
	struct site_plans plans = {0};
	const struct recovery_plan_spec *plan;
	struct pass *p = arg;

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

void pass_prepare(struct pass *p, struct command_site_put *put)
{
	put->expected = p->view.row.version;
	put->row = p->row;
	put->row.version = p->row.version = site_random();
}

void pass_committed(struct pass *p)
{
	p->view.row = p->row;
}

int pass_commit(struct pass *p, struct command_site_put *put, const struct buf *before)
{
	struct buf commands = {0};
	int rc;

	if (before)
		buf_append(&commands, before->data, before->len);
	pass_prepare(p, put);
	site_put_encode(put, &commands);
	rc = task_commit(p->task, &commands);
	buf_free(&commands);
	if (rc == 0)
		pass_committed(p);
	else
		p->row = p->view.row;
	return rc;
}

static bool has_changed(const struct pass *p)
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

/* ---- the other site ---- */

static bool is_member(const struct pass *p, const char *identity)
{
	return strcmp(identity, p->row.identity[0] ? p->row.identity : p->row.uuid) == 0;
}

/* Earlier releases cut the name of a volume's repository without a hash. */
static bool has_name(const struct pass *p, const struct backup_source *source)
{
	const char *name = subject_bare_name(source->vm);

	return strcmp(source->vm, p->row.vm) == 0 ||
	       (site_is_volume(source->vm) && site_is_volume(p->row.vm) && strlen(source->vm) == NAME_BYTES_MAX - 1 &&
		strncmp(name, p->view.name, strlen(name)) == 0);
}

/* A volume has another ID at each site, so only a point tells whose repository the task's is. */
static int identify(struct pass *p, const struct repository_point *last, char ret[UUID_BYTES])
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
	rc = pass_open_point(p);
	memcpy(ret, p->lineage.identity, UUID_BYTES);
	point_close(&p->point);
	p->point = (struct opened_point){0};
	return rc;
}

/* The path of a VM's repository may have a former name. Only its newest point has the present one. */
static bool is_candidate(const struct pass *p, const struct backup_source *source)
{
	if (site_is_volume(p->row.vm) || subject_kind(source->key.uuid) != SUBJECT_VM)
		return has_name(p, source);
	if (p->configured[0])
		return strcmp(p->configured, source->key.uuid) == 0;
	return !p->view.exists || is_member(p, source->key.uuid) || has_name(p, source);
}

static bool counts(const struct pass *p, const struct repository_point *last, const char *identity)
{
	if (last->time < p->newest.time)
		return false;
	return is_member(p, identity) || p->configured[0] || p->leftover[0] ||
	       (last->time >= p->row.since && (site_is_volume(p->row.vm) || strcmp(last->vm, p->row.vm) == 0));
}

/* A bucket with versions still lists the path of a deleted repository. */
static bool may_ignore(const struct pass *p, const struct operation *op, const struct backup_source *source)
{
	if (is_member(p, source->key.uuid))
		return false;
	return op->result.outcome == REPOSITORY_NOT_FOUND ||
	       (op->task->error.code == -EINVAL && !p->configured[0] && !has_name(p, source));
}

/* Of the repositories of several members that have had the name, the one with the newest point counts. */
static int consider_repository(struct pass *p, const char *directory, struct backup_source *ret)
{
	struct operation op = {.task = p->task,
			       .request = {.operation = REPOSITORY_LIST, .patience_sec = PATIENCE_SEC}};
	struct backup_source *source = &p->task->spec.source;
	char path[2 * sizeof op.entries->name], identity[UUID_BYTES];
	int rc;

	(void)snprintf(path, sizeof path, "%.39s/%.255s", p->plan.peer, directory);
	if (!backup_path_parse(path, source) || !is_candidate(p, source))
		return 0;
	rc = operation_run(&op);
	if (rc < 0 && may_ignore(p, &op, source))
		rc = 0;
	while (op.n_points > 0 && catalog_is_discarded(&op.points[op.n_points - 1]))
		op.n_points--;
	if (rc == 0 && op.n_points > 0) {
		const struct repository_point *last = &op.points[op.n_points - 1];

		rc = identify(p, last, identity);
		if (rc == 0 && counts(p, last, identity)) {
			p->newest = *last;
			memcpy(p->identity, identity, sizeof p->identity);
			*ret = *source;
		}
	}
	operation_close(&op);
	return rc;
}

/* p->newest stays empty if there is none. */
static int find_newest(struct pass *p)
{
	struct task *t = p->task;
	struct operation op = {.task = t,
			       .request = {.operation = REPOSITORY_BROWSE, .patience_sec = PATIENCE_SEC},
			       .path = p->plan.peer};
	struct backup_source found = {0};
	int rc;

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
	if (rc < 0) /* no deltas are followed in a repository that may be another member's */
		p->newest.id[0] = '\0';
	return rc;
}

int pass_open_point(struct pass *p)
{
	const struct msgpack_object *site;
	char snapshot[NAME_BYTES_MAX] = "";
	int rc = point_open(p->task, &p->point);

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

static int open_newest(struct pass *p)
{
	int rc;

	memcpy(p->task->spec.point, p->newest.id, sizeof p->task->spec.point);
	rc = pass_open_point(p);
	if (rc < 0)
		return rc;
	memcpy(p->row.seen, p->newest.id, sizeof p->row.seen);
	p->row.seen_term = p->lineage.term;
	return 0;
}

/* S8: replace the newest point, which is open, by the one that the job asks for. The lineage stays the newest one's. */
static int open_earlier(struct pass *p)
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
	rc = pass_open_point(p);
	p->newest = (struct repository_point){.time = chosen.time};
	memcpy(p->newest.id, chosen.id, sizeof p->newest.id);
	lineage.is_released = false;
	p->lineage = lineage;
	return rc;
}

/* ---- roles ---- */

/* S6 */
static int watch(struct pass *p)
{
	int rc = find_newest(p);

	return rc < 0 || !p->newest.id[0] || strcmp(p->newest.id, p->row.seen) == 0 ? rc : open_newest(p);
}

static int disks_cb(struct task *t, void *arg)
{
	const struct backups_config *config = &t->backups->config;
	size_t n;
	const struct store_volume *disks = site_disks(config->store, config->node, t->job.object, &n);

	site_disks_format(disks, n, arg);
	return 0;
}

/* S4 */
static int release(struct pass *p)
{
	struct command_site_put put = {0};
	struct store_repository repository = {0};
	char disks[SITE_DISKS_BYTES];
	int rc = task_call(p->task, disks_cb, disks);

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
	return pass_commit(p, &put, NULL);
}

/* S2 */
static bool may_follow(const struct pass *p)
{
	const struct site_vm *row = &p->row;

	return !is_member(p, p->identity) || row->seen_term > row->term ||
	       (row->seen_term == row->term && !row->is_own);
}

/* After a handover it is normal that the other site has nothing newer yet. */
static int nothing_to_follow(struct pass *p)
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

/* A request applies the definition again, because the plan's networks may have changed. */
static int follow_point(struct pass *p, bool is_requested)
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

/* Deltas are cheaper than a point that they pass, but a failing one must not hold it back. Only a job waits for all of
 * those after it. */
static int follow(struct pass *p, bool is_requested)
{
	int rc = find_newest(p);

	if (rc < 0 || !p->newest.id[0])
		return rc < 0 ? rc : nothing_to_follow(p);
	rc = follow_catch_up(p, true);
	if (rc == 0 || (rc != -ECANCELED && rc != -EREMOTE && p->newest.time > p->row.point_time))
		rc = follow_point(p, is_requested);
	return rc == 0 && is_requested ? follow_catch_up(p, false) : rc;
}

/* S10: a disk that the other site has detached continues as a member of its own. */
static int adopt_leftover(struct pass *p)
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
	rc = pass_commit(p, &(struct command_site_put){.event = "continues as a standby for another site"}, &commands);
	buf_free(&commands);
	return rc < 0 ? rc : 1;
}

/* S7 */
static int begin_test(struct pass *p)
{
	struct command_site_put put = {.event = "test of the standby has begun"};
	int rc = follow(p, true);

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

bool pass_takes_point(const struct site_vm *row, bool exists)
{
	return exists && (row->role == SITE_LEAVING || (row->role == SITE_ACTIVE && row->request == SITE_COPY));
}

/* 1: the role or the request has changed since the task was started, or the VM runs. */
static int act(struct pass *p)
{
	if (p->row.role == SITE_TESTING)
		return 0;
	if ((p->row.role != SITE_ACTIVE && !p->view.is_stopped) ||
	    pass_takes_point(&p->row, p->view.exists) != p->task->is_writer)
		return 1;
	if (p->task->is_writer)
		return p->row.role == SITE_LEAVING ? release(p) : take_point(p->task, "");
	if (!p->view.exists)
		return follow(p, true);
	if (p->row.role == SITE_ACTIVE)
		return p->leftover[0] ? adopt_leftover(p) : watch(p);
	return p->row.request == SITE_TEST ? begin_test(p) : test_snapshot_fall_back(p, follow(p, p->row.request != 0));
}

/* A new standby is created by the leader, and filled by its primary, which then answers the request. */
static void conclude(struct pass *p, int rc, uint64_t serial)
{
	struct command_site_put put = {.answers = rc == 0 && p->row.is_blank ? 0 : serial};

	text_fit(p->row.error, sizeof p->row.error, rc < 0 ? p->task->error.text : "");
	if ((put.answers || has_changed(p)) && pass_commit(p, &put, NULL) < 0)
		log_debug("vm %s: state of its recovery plan not recorded: %s", p->row.vm, p->task->error.text);
}

static bool may_pass(int rc)
{
	return rc == -EAGAIN || rc == PROTO_E_CONFLICT;
}

/* A job fails with the error that answers it, so errors that may pass are retried first. */
void site_pass_run(struct task *t)
{
	usec_t end = clock_boottime() + RETRY_FOR;
	struct pass *p = xcalloc(1, sizeof *p);
	uint64_t serial;
	int rc;

	do {
		*p = (struct pass){.task = t};
		rc = task_call(t, load_cb, p);
		serial = p->row.request ? p->row.serial : 0;
		p->is_patient = serial && clock_boottime() < end - RETRY_FOR + PATIENT_FOR;
		if (rc == 0)
			rc = act(p);
		point_close(&p->point);
	} while (serial && may_pass(rc) && clock_boottime() < end && task_sleep(t, RETRY_AFTER) == 0);
	if (rc <= 0 && rc != -EREMOTE && rc != -ECANCELED && !t->control.cancel) {
		conclude(p, rc, serial);
		follow_stream(p);
	}
	free(p);
}
