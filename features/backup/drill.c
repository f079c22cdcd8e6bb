/* SPDX-License-Identifier: Apache-2.0
 * Drills: restore a copy without NICs, boot it, and wait for a sign of life. The end of the job removes the copy. */
#include "features/backup/internal.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

#define PROBE_EVERY (250 * USEC_PER_MS)

struct drill {
	char vm[NAME_BYTES_MAX];
	node_id_t owner;
	usec_t wall;
	uint64_t read; /* of the console */
	struct buf text;
};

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

static int look_cb(struct task *t, void *arg)
{
	struct drill *d = arg;
	struct store_vm vm;

	if (!store_vm(t->backups->config.store, d->vm, &vm))
		return err_set(&t->error, -EINVAL, "VM '%s' was deleted", d->vm);
	if (vm.owner != d->owner)
		d->read = 0;
	d->owner = vm.owner;
	d->wall = clock_cluster();
	return 0;
}

static bool console_shows(const char *wanted, struct drill *d, const struct msgpack_object *result)
{
	const uint8_t *data;
	size_t n;

	if (!unpack_bin(unpack_key(result, "data"), &data, &n) || n == 0)
		return false;
	(void)unpack_u64(unpack_key(result, "after"), &d->read);
	if (d->text.len > BACKUP_CONSOLE_BYTES_MAX)
		buf_consume(&d->text, d->text.len - BACKUP_CONSOLE_BYTES_MAX);
	buf_append(&d->text, data, n);
	return memmem(d->text.data, d->text.len, wanted, strlen(wanted)) != NULL;
}

static bool is_alive(struct task *t, struct drill *d)
{
	const struct msgpack_object *result = NULL;
	struct caller caller = t->backups->config.drill_caller;
	const char *console = t->spec.console;

	if (!console[0])
		return task_request(t, caller, "vm.agent",
				    ARGS(ARG_STR("name", d->vm), ARG_STR("command", "{\"execute\":\"guest-ping\"}")),
				    &result) == 0;
	return task_request(t, caller, "vm.console",
			    ARGS(ARG_STR("name", d->vm), ARG_U64("node", d->owner), ARG_U64("after", d->read)),
			    &result) == 0 &&
	       console_shows(console, d, result);
}

static int fail(struct task *t, const struct drill *d)
{
	unsigned long long seconds = t->spec.boot_timeout / USEC_PER_SEC;

	if (!d->owner)
		return err_set(&t->error, -EINVAL, "no node could start the restored VM within %llu s", seconds);
	if (t->spec.console[0])
		return err_set(&t->error, -EINVAL, "the restored guest did not print '%s' within %llu s",
			       t->spec.console, seconds);
	return err_set(&t->error, -EINVAL,
		       "the restored guest's agent did not respond within %llu s; without an agent, set drill.console",
		       seconds);
}

static int await_life(struct task *t, struct drill *d)
{
	for (usec_t end = clock_boottime() + t->spec.boot_timeout;;) {
		int rc = task_call(t, look_cb, d);

		if (rc < 0 || (d->owner && is_alive(t, d)))
			return rc;
		if (clock_boottime() >= end)
			return fail(t, d);
		rc = task_sleep(t, PROBE_EVERY);
		if (rc < 0)
			return rc;
	}
}

static int start_guest(struct task *t, const struct drill *d)
{
	struct command_vm_want start = {.run = true};
	int rc;

	memcpy(start.name, d->vm, sizeof start.name);
	message_encode(&command_vm_want_type, &start, &t->effect);
	rc = task_commit(t, &t->effect);
	buf_free(&t->effect);
	return rc;
}

int drill_run(struct task *t)
{
	struct command_backup_note note = {.key = t->spec.source.key, .event = BACKUP_DRILL_PASSED};
	struct drill d = {0};
	struct err slow;
	usec_t restored;
	int rc;

	(void)snprintf(d.vm, sizeof d.vm, BACKUP_DRILL_PREFIX "%.20s", t->job.id);
	rc = restore_vm(t, &(struct definition_changes){.name = d.vm, .network = BACKUP_NO_NETWORK, .is_drill = true});
	if (rc == 0)
		rc = start_guest(t, &d);
	if (rc == 0)
		rc = task_call(t, look_cb, &d);
	restored = clock_boottime();
	if (rc == 0) {
		note.restore_time = d.wall > t->job.created ? d.wall - t->job.created : 0;
		rc = await_life(t, &d);
	}
	buf_free(&d.text);
	if (rc < 0)
		return rc;
	note.boot_time = clock_boottime() - restored;
	if (backup_drill_is_slow(note.restore_time + note.boot_time, &t->rules, &slow))
		task_warn(t, "%s", slow.text);
	text_fit(note.text, sizeof note.text, t->spec.point);
	message_encode(&command_backup_note_type, &note, &t->effect);
	return 0;
}
