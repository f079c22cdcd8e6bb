/* SPDX-License-Identifier: Apache-2.0
 * The drill of a stack: copies of the stack's VMs start in dependency order, in a temporary network that they cannot
 * leave. A separate job restores each copy. The copies and the network are labelled with the drill's job and attempt,
 * and the leader removes them once that attempt is over. */
#include "features/backup/drill.h"

#include "base/container_names.h"
#include "features/backup/rebuild/rebuild.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define COPIES_MAX 64

struct copy {
	struct backup_job restore;
	char job[NAME_BYTES_MAX];
	struct buf stored;
	struct unpack spec; /* the spec of the original VM */
	struct drill drill;
	usec_t started;
	bool is_good;
};

struct stack_drill {
	char stack[NAME_BYTES_MAX], project[NAME_BYTES_MAX];
	char label[NAME_BYTES_MAX], network[NAME_BYTES_MAX];
	struct copy copies[COPIES_MAX];
	size_t n, n_members;
};

static bool read_label(struct store *store, const char *kind, const char *name, const char *label,
		       char ret[NAME_BYTES_MAX])
{
	struct buf stored = {0};
	struct unpack u = {0};
	bool has = unpack_str(
		unpack_key(unpack_key(definition_open_spec(store, kind, name, &stored, &u), "labels"), label), ret,
		NAME_BYTES_MAX);

	unpack_free(&u);
	buf_free(&stored);
	return has;
}

/* ---- the members ---- */

/* Adds the stack's member @vm to the drill, with its newest point. A stopped VM is left out, unless it is the job's own
 * VM. A VM without a point is left out with a warning. */
static void add_copy(struct task *t, struct stack_drill *r, const struct store_vm *vm)
{
	const struct backups_config *config = &t->backups->config;
	const struct repository_key key = repository_key(t->spec.source.key.target, vm->spec.uuid);
	bool is_subject = strcmp(key.uuid, t->spec.source.key.uuid) == 0;
	struct copy *c = &r->copies[r->n];
	struct store_repository row;

	r->n_members++;
	if (!is_subject && !vm->spec.run)
		return;
	if (!store_repository(config->store, &key, &row) || !row.newest_point[0] || r->n == COPIES_MAX) {
		task_warn(t, "the drill lacks VM '%s', which has no point on this target", vm->spec.name);
		return;
	}
	c->restore = (struct backup_job){.source = backup_source_of(config->store, config->cluster, &row),
					 .ignores_policies = true};
	memcpy(c->restore.point, is_subject ? t->spec.point : row.newest_point, sizeof c->restore.point);
	(void)snprintf(c->restore.name, sizeof c->restore.name, "%.40s-%zu", r->network, ++r->n);
	memcpy(c->restore.network, r->network, sizeof r->network);
	memcpy(c->restore.drill, r->label, sizeof r->label);
	memcpy(c->drill.life.vm, c->restore.name, sizeof c->restore.name);
	(void)definition_open_spec(config->store, "vm", vm->spec.name, &c->stored, &c->spec);
}

static bool is_member(struct store *store, const struct stack_drill *r, const char *vm)
{
	char stack[NAME_BYTES_MAX], project[NAME_BYTES_MAX];

	return read_label(store, "vm", vm, STACK_LABEL, stack) && strcmp(stack, r->stack) == 0 &&
	       store_project_of(store, "vm", vm, project) && strcmp(project, r->project) == 0;
}

/* Fills in the struct stack_drill @arg with the members of the stack of the task's VM. Finds no members if the VM is in
 * no stack, or if an earlier attempt has begun to drill the VM alone. */
static int find_members_cb(struct task *t, void *arg)
{
	const struct backups_config *config = &t->backups->config;
	const struct store_vm *subject = node_find_vm(config->node, t->spec.source.vm), *vms;
	struct store_restoring rows[VM_DISKS_MAX];
	struct stack_drill *r = arg;
	size_t n;

	if (!subject || strcmp(subject->spec.uuid, t->spec.source.key.uuid) != 0 ||
	    store_restoring(config->store, t->job.id, rows) > 0 ||
	    !read_label(config->store, "vm", subject->spec.name, STACK_LABEL, r->stack) ||
	    !store_project_of(config->store, "vm", subject->spec.name, r->project))
		return 0;
	vms = node_vms(config->node, &n);
	for (size_t i = 0; i < n; i++)
		if (!vms[i].deleting && !vms[i].is_export && is_member(config->store, r, vms[i].spec.name))
			add_copy(t, r, &vms[i]);
	return 0;
}

/* ---- restoring ---- */

/* Creates the drill's network. The same log entry records the start of a drill for every member, so that no member is
 * due for a separate drill afterwards. */
static int create_network(struct task *t, const struct stack_drill *r)
{
	struct buf documents = {0}, commands = {0};
	struct pack p = {.out = &documents};
	int rc;

	for (const struct copy *c = r->copies; c < r->copies + r->n; c++)
		message_encode(
			&command_backup_note_type,
			&(struct command_backup_note){.key = c->restore.source.key, .event = BACKUP_DRILL_STARTED},
			&commands);
	pack_array(&p);
	pack_map(&p);
	pack_kv_str(&p, "kind", "network");
	pack_kv_str(&p, "name", r->network);
	pack_kv_bool(&p, "managed", true);
	pack_key(&p, "labels");
	pack_map(&p);
	pack_kv_str(&p, DRILL_JOB_LABEL, r->label);
	pack_end(&p);
	pack_end(&p);
	pack_end(&p);
	rc = objects_apply(t, &documents, r->project, &commands);
	buf_free(&documents);
	buf_free(&commands);
	return rc < 0 && rc != -ECANCELED ? err_wrap(&t->error, -EINVAL, "create the drill's network") : rc;
}

/* Waits until the job that restores the struct copy @arg has ended. Returns -EINVAL if that job did not succeed. */
static int restored_cb(struct task *t, void *arg)
{
	const struct copy *c = arg;
	struct store_job job;

	if (t->control.cancel)
		return task_cancelled(t);
	if (!store_job(t->backups->config.store, c->job, &job) || job.state == JOB_SUCCEEDED)
		return 0;
	if (job.state <= JOB_RUNNING)
		return CALL_AGAIN;
	return err_set(&t->error, -EINVAL, "restore VM '%s': %s", c->restore.source.vm,
		       job.error[0] ? job.error : "cancelled");
}

/* Creates the job that restores the copy @c, and waits for it to end. */
static int restore_copy(struct task *t, const struct stack_drill *r, struct copy *c)
{
	struct command_project_enter enter = {0};
	struct buf commands = {0};
	int rc;

	memcpy(enter.project, r->project, sizeof enter.project);
	(void)snprintf(c->job, sizeof c->job, "%010llx", (unsigned long long)(random_u64() >> 24));
	message_encode(&command_project_enter_type, &enter, &commands);
	backup_job_create(c->job, BACKUP_JOB_RESTORE, &c->restore, &commands);
	rc = task_commit(t, &commands);
	buf_free(&commands);
	return rc < 0 ? rc : task_call(t, restored_cb, c);
}

/* ---- starting ---- */

/* Returns whether all VMs on which the copy @c depends are up, and healthy where that is required. */
static bool may_start(const struct stack_drill *r, const struct copy *c)
{
	struct dependency d;

	for (size_t i = 0; liveness_dependency(c->spec.root, i, &d); i++)
		for (const struct copy *other = r->copies; other < r->copies + r->n; other++)
			if (strcmp(other->restore.source.vm, d.vm) == 0 && !other->is_good &&
			    (d.needs_health || !other->drill.life.up_since))
				return false;
	return true;
}

/* Starts the copy @c once its dependencies allow that, and afterwards checks whether it works. Fails after the boot
 * timeout, or as soon as a container has stopped. */
static int advance(struct task *t, const struct stack_drill *r, struct copy *c)
{
	const struct liveness *life = &c->drill.life;
	int rc;

	if (!c->started) {
		if (!may_start(r, c))
			return 0;
		c->started = clock_boottime();
		return drill_start_guest(t, &c->drill);
	}
	rc = drill_probe(t, &c->drill);
	c->is_good = rc > 0;
	if (rc != 0)
		return rc < 0 ? rc : 0;
	if (clock_boottime() < c->started + t->spec.boot_timeout && (life->is_wanted || !life->is_container))
		return 0;
	return err_wrap(&t->error, drill_fail(t, &c->drill), "VM '%s'", c->restore.source.vm);
}

/* Starts the copies, and waits until all of them work in the same round of checks. An earlier success does not count,
 * because a service may fail once its clients arrive. */
static int await_all(struct task *t, struct stack_drill *r)
{
	for (;;) {
		size_t n_good = 0, n_started = 0;
		int rc = task_sleep(t, LIVENESS_EVERY);

		for (struct copy *c = r->copies; rc == 0 && c < r->copies + r->n; c++)
			rc = advance(t, r, c);
		for (const struct copy *c = r->copies; c < r->copies + r->n; c++) {
			n_good += c->is_good;
			n_started += c->started || may_start(r, c);
		}
		if (rc < 0 || n_good == r->n)
			return rc;
		if (n_good == n_started)
			return err_set(&t->error, -EINVAL, "the VMs of stack '%s' wait for each other", r->stack);
	}
}

static int run_stack_drill(struct task *t, struct stack_drill *r)
{
	int rc = create_network(t, r);
	usec_t restored, wall;

	for (struct copy *c = r->copies; rc == 0 && c < r->copies + r->n; c++)
		rc = restore_copy(t, r, c);
	restored = clock_boottime();
	wall = clock_cluster();
	if (rc == 0)
		rc = await_all(t, r);
	for (const struct copy *c = r->copies; rc == 0 && c < r->copies + r->n; c++)
		drill_pass(t, &c->restore.source.key, c->restore.point,
			   wall > t->job.created ? wall - t->job.created : 0, clock_boottime() - restored);
	return rc;
}

int drill_stack(struct task *t)
{
	struct stack_drill *r = xcalloc(1, sizeof *r);
	int rc;

	(void)snprintf(r->label, sizeof r->label, "%.20s.%u", t->job.id, t->job.attempt);
	(void)snprintf(r->network, sizeof r->network, BACKUP_DRILL_PREFIX "%.10s-%u", t->job.id, t->job.attempt);
	rc = task_call(t, find_members_cb, r);
	if (rc == 0)
		rc = r->n > 0 && r->n_members > 1 ? run_stack_drill(t, r) : 1;
	for (struct copy *c = r->copies; c < r->copies + r->n; c++) {
		unpack_free(&c->spec);
		buf_free(&c->stored);
		buf_free(&c->drill.text);
	}
	free(r);
	return rc;
}

/* ---- tidying ---- */

/* Returns whether the object @name was created by an attempt of a stack's drill that is no longer running. */
static bool is_left_over(struct store *store, const char *kind, const char *name)
{
	char label[NAME_BYTES_MAX], *attempt = label;
	struct store_job job;

	if (strncmp(name, BACKUP_DRILL_PREFIX, strlen(BACKUP_DRILL_PREFIX)) != 0 ||
	    !read_label(store, kind, name, DRILL_JOB_LABEL, label))
		return false;
	(void)strsep(&attempt, ".");
	return attempt && (!store_job(store, label, &job) || job.state != JOB_RUNNING ||
			   job.attempt != strtoul(attempt, NULL, 10));
}

/* Appends the next commands that remove the copy @vm: first a forced stop, and later the deletion of the VM and its
 * disks. The deletion also ends a job that is still restoring the copy. */
static void remove_copy(const struct backups *b, const struct store_vm *vm, struct buf *ret)
{
	struct command_vm_want stop = {.hard = true};
	struct command_vm_delete deletion = {0};
	size_t n;
	const struct store_volume *disks = node_disks(b->config.node, vm, &n);

	memcpy(stop.name, vm->spec.name, sizeof stop.name);
	memcpy(deletion.name, vm->spec.name, sizeof deletion.name);
	if (vm->spec.run)
		message_encode(&command_vm_want_type, &stop, ret);
	if (vm->spec.run || vm->owner || vm->deleting)
		return;
	message_encode(&command_vm_delete_type, &deletion, ret);
	for (size_t i = 0; i < n; i++) {
		struct command_volume_delete volume = {0};

		memcpy(volume.name, disks[i].name, sizeof volume.name);
		if (strncmp(volume.name, vm->spec.name, strlen(vm->spec.name)) == 0)
			message_encode(&command_volume_delete_type, &volume, ret);
	}
}

/* Appends the command that deletes one unused network of a finished drill, unless @ret already has commands. */
static void remove_network(struct store *store, struct buf *ret)
{
	char name[1][NAME_BYTES_MAX], after[NAME_BYTES_MAX] = BACKUP_DRILL_PREFIX;
	struct resource_key user;

	while (ret->len == 0 && store_resource_names(store, "network", after, name, 1) > 0 &&
	       strncmp(name[0], BACKUP_DRILL_PREFIX, strlen(BACKUP_DRILL_PREFIX)) == 0) {
		memcpy(after, name[0], sizeof after);
		if (is_left_over(store, "network", after) &&
		    store_resource_users(store, "network", after, &user, 1) == 0)
			message_encode(&command_resource_delete_type,
				       &(struct command_resource_delete){resource_key("network", after)}, ret);
	}
}

void drills_tidy(struct backups *b, struct buf *ret)
{
	struct store *store = b->config.store;
	size_t n;
	const struct store_vm *vms = node_vms(b->config.node, &n);

	if (b->drills_tidy_at == store_changes(store))
		return;
	for (size_t i = 0; i < n; i++)
		if (is_left_over(store, "vm", vms[i].spec.name))
			remove_copy(b, &vms[i], ret);
	remove_network(store, ret);
	if (ret->len == 0 && node_changes(b->config.node) == store_changes(store))
		b->drills_tidy_at = store_changes(store);
}
