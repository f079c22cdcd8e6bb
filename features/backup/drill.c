/* SPDX-License-Identifier: Apache-2.0
 * A drill tests a backup: it restores a copy of the VM without NICs, boots the copy, and waits for a sign of life. The
 * copy is deleted when the job ends. */
#include "features/backup/drill.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

void backups_begin_drill(const struct backups *b, const char *id, const struct store_repository *row,
			 const char *console, struct buf *ret)
{
	struct backup_drill settings = backup_plan_rules(&b->plan, backup_plan_duty(&b->plan, &row->key)).drill;
	struct command_backup_note note = {.key = row->key, .event = BACKUP_DRILL_STARTED};
	struct backup_job job = {.source.key = row->key,
				 .boot_timeout = settings.interval ? settings.timeout : BACKUP_BOOT_TIMEOUT};

	text_fit(job.source.cluster, sizeof job.source.cluster, b->config.cluster);
	memcpy(job.source.vm, row->vm, sizeof job.source.vm);
	memcpy(job.point, row->newest_point, sizeof job.point);
	text_fit(job.console, sizeof job.console, console[0] ? console : settings.console);
	backup_job_create(id, BACKUP_JOB_DRILL, &job, ret);
	message_encode(&command_backup_note_type, &note, ret);
}

/* Reads new console output, and returns whether the job's expected text has appeared so far. */
static bool console_shows(struct task *t, struct drill *d)
{
	const struct msgpack_object *result = NULL;
	const uint8_t *data;
	size_t n;

	if (d->has_shown ||
	    task_request(t, t->backups->config.drill_caller, "vm.console",
			 ARGS(ARG_STR("name", d->life.vm), ARG_U64("node", d->life.owner), ARG_U64("after", d->read)),
			 &result) < 0 ||
	    !unpack_bin(unpack_key(result, "data"), &data, &n) || n == 0)
		return d->has_shown;
	(void)unpack_u64(unpack_key(result, "after"), &d->read);
	if (d->text.len > BACKUP_CONSOLE_BYTES_MAX)
		buf_consume(&d->text, d->text.len - BACKUP_CONSOLE_BYTES_MAX);
	buf_append(&d->text, data, n);
	d->has_shown = memmem(d->text.data, d->text.len, t->spec.console, strlen(t->spec.console)) != NULL;
	return d->has_shown;
}

static bool agent_responds(struct task *t, const struct drill *d)
{
	const struct msgpack_object *result = NULL;

	return task_request(t, t->backups->config.drill_caller, "vm.agent",
			    ARGS(ARG_STR("name", d->life.vm), ARG_STR("command", "{\"execute\":\"guest-ping\"}")),
			    &result) == 0;
}

/* Returns whether the guest must print the job's console text to pass. A container must do so only if it is drilled
 * alone and the text differs from the policy's. The policy's text is meant for full operating systems, and counts for a
 * container only if its kedge-init is too old to respond. */
static bool awaits_text(const struct task *t, const struct drill *d)
{
	return t->spec.console[0] &&
	       (!d->life.is_container || (strcmp(t->spec.console, t->rules.drill.console) != 0 &&
					  strcmp(d->life.vm + strlen(BACKUP_DRILL_PREFIX), t->job.id) == 0));
}

int drill_probe(struct task *t, struct drill *d)
{
	node_id_t owner = d->life.owner;
	int rc = liveness_refresh(t, &d->life);
	bool is_good, has_shown;

	if (rc < 0)
		return rc;
	if (d->life.owner != owner)
		d->read = 0;
	is_good = d->life.is_container && liveness_is_healthy(t, &d->life);
	has_shown = d->has_shown || (t->spec.console[0] && d->life.owner && console_shows(t, d));
	if (d->life.is_container)
		return is_good ? has_shown || !awaits_text(t, d) : has_shown && !d->life.has_responded;
	return t->spec.console[0] ? has_shown : d->life.owner && agent_responds(t, d);
}

int drill_fail(struct task *t, const struct drill *d)
{
	unsigned long long seconds = t->spec.boot_timeout / USEC_PER_SEC;

	if (!d->life.owner && d->life.is_wanted && !d->life.has_responded)
		return err_set(&t->error, -EINVAL, "no node could start the restored VM within %llu s", seconds);
	if (awaits_text(t, d) && !d->has_shown)
		return err_set(&t->error, -EINVAL, "the restored guest did not print '%s' within %llu s",
			       t->spec.console, seconds);
	if (d->life.is_container)
		return err_set(&t->error, -EINVAL, "the restored container did not become healthy: %s",
			       d->life.problem);
	return err_set(&t->error, -EINVAL,
		       "the restored guest's agent did not respond within %llu s; without an agent, set drill.console",
		       seconds);
}

/* Waits until the restored VM works. Fails after the boot timeout, or as soon as a container has stopped. */
static int await_boot(struct task *t, struct drill *d)
{
	for (usec_t end = clock_boottime() + t->spec.boot_timeout;;) {
		int rc = drill_probe(t, d);

		if (rc != 0)
			return rc < 0 ? rc : 0;
		if (clock_boottime() >= end || (d->life.is_container && !d->life.is_wanted))
			return drill_fail(t, d);
		rc = task_sleep(t, LIVENESS_EVERY);
		if (rc < 0)
			return rc;
	}
}

int drill_start_guest(struct task *t, const struct drill *d)
{
	struct command_vm_want start = {.run = true};
	int rc;

	memcpy(start.name, d->life.vm, sizeof start.name);
	message_encode(&command_vm_want_type, &start, &t->effect);
	rc = task_commit(t, &t->effect);
	buf_free(&t->effect);
	return rc;
}

void drill_pass(struct task *t, const struct repository_key *key, const char *point, usec_t restore_time,
		usec_t boot_time)
{
	struct command_backup_note note = {
		.key = *key, .event = BACKUP_DRILL_PASSED, .restore_time = restore_time, .boot_time = boot_time};
	struct err slow;

	if (strcmp(key->uuid, t->spec.source.key.uuid) == 0 &&
	    backup_drill_is_slow(restore_time + boot_time, &t->rules, &slow))
		task_warn(t, "%s", slow.text);
	text_fit(note.text, sizeof note.text, point);
	message_encode(&command_backup_note_type, &note, &t->effect);
}

/* Drills the task's VM on its own, without a network. */
static int drill_alone(struct task *t)
{
	struct drill d = {0};
	usec_t restored, wall;
	int rc;

	(void)snprintf(d.life.vm, sizeof d.life.vm, BACKUP_DRILL_PREFIX "%.20s", t->job.id);
	rc = restore_vm(
		t, &(struct definition_changes){.name = d.life.vm, .network = BACKUP_NO_NETWORK, .is_drill = true});
	if (rc == 0)
		rc = drill_start_guest(t, &d);
	restored = clock_boottime();
	wall = clock_cluster();
	if (rc == 0)
		rc = await_boot(t, &d);
	buf_free(&d.text);
	if (rc == 0)
		drill_pass(t, &t->spec.source.key, t->spec.point, wall > t->job.created ? wall - t->job.created : 0,
			   clock_boottime() - restored);
	return rc;
}

int drill_run(struct task *t)
{
	int rc = drill_stack(t);

	return rc == 1 ? drill_alone(t) : rc;
}
