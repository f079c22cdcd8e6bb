/* SPDX-License-Identifier: Apache-2.0
 * Reads recovery plans and the state of their members from the store, and checks and creates the plans' jobs. */
#include "features/second_site/site.h"
#include "features/second_site/kinds/recovery_plan.h"
#include "features/backup/subject.h"
#include "agent/host/marks.h"
#include "base/codec.h"
#include "store/backups/site_notes.h"
#include "store/database/unreadable.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* Fills plan->members with the plan's volumes, followed by its VMs. */
static void list_members(struct recovery_plan_spec *plan)
{
	plan->n_members = 0;
	for (size_t i = 0; i < plan->n_volumes; i++)
		site_volume_member(plan->volumes[i], plan->members[plan->n_members++]);
	for (size_t i = 0; i < plan->n_vms; i++)
		memcpy(plan->members[plan->n_members++], plan->vms[i], NAME_BYTES_MAX);
}

/* Returns a hash of the members that are selected by stack or label, to detect changes. It is 0 if no plan has a
 * selector. */
static uint32_t sum_selection(const struct site_plans *plans, struct store *store)
{
	uint64_t sum = FNV64_START;
	size_t i = 0;

	while (i < plans->n && !recovery_plan_has_selector(&plans->v[i]))
		i++;
	for (struct site_note note = {0}; i < plans->n && store_site_note_next(store, NOTE_MEMBER, &note);)
		sum = fnv64(fnv64(sum, note.subject, strlen(note.subject) + 1), note.plan, strlen(note.plan) + 1);
	return (uint32_t)(sum ^ FNV64_START);
}

/* Adds the VMs that @plan selects by stack or label to its members, except those that a plan already lists. */
static void add_selected(struct site_plans *plans, struct recovery_plan_spec *plan, struct store *store)
{
	for (struct site_note note = {0};
	     recovery_plan_has_selector(plan) && store_site_note_next(store, NOTE_MEMBER, &note);)
		if (strcmp(note.plan, plan->name) == 0 && plan->n_vms < RECOVERY_VMS_MAX &&
		    !site_plan_of(plans, note.subject))
			memcpy(plan->vms[plan->n_vms++], note.subject, NAME_BYTES_MAX);
	list_members(plan);
}

bool site_plans_refresh(struct site_plans *plans, struct store *store)
{
	struct store_stamp stamp = store_plans_stamp(store);
	char names[RECOVERY_PLANS_MAX][NAME_BYTES_MAX];

	if (stamp.count == plans->stamp.count && stamp.latest == plans->stamp.latest &&
	    sum_selection(plans, store) == plans->selection)
		return false;
	site_plans_free(plans);
	plans->stamp = stamp;
	plans->n = store_resource_names(store, SITE_PLAN_KIND, "", names, RECOVERY_PLANS_MAX);
	plans->v = plans->n ? xcalloc(plans->n, sizeof *plans->v) : NULL;
	for (size_t i = 0; i < plans->n; i++) {
		struct buf spec = {0};
		struct unpack u = {0};

		if (store_spec(store, SITE_PLAN_KIND, names[i], &spec))
			(void)store_unpack(&u, &spec);
		note_read(&recovery_plan_kind, u.root, &plans->v[i]);
		memcpy(plans->v[i].name, names[i], NAME_BYTES_MAX);
		plans->v[i].n_named = plans->v[i].n_vms;
		list_members(&plans->v[i]);
		unpack_free(&u);
		buf_free(&spec);
	}
	for (size_t i = 0; i < plans->n; i++)
		add_selected(plans, &plans->v[i], store);
	plans->selection = sum_selection(plans, store);
	return true;
}

void site_plans_free(struct site_plans *plans)
{
	free(plans->v);
	*plans = (struct site_plans){0};
}

const struct recovery_plan_spec *site_plan_named(const struct site_plans *plans, const char *name)
{
	for (size_t i = 0; i < plans->n; i++)
		if (strcmp(plans->v[i].name, name) == 0)
			return &plans->v[i];
	return NULL;
}

const struct recovery_plan_spec *site_plan_of(const struct site_plans *plans, const char *member)
{
	for (size_t i = 0; i < plans->n; i++)
		if (recovery_plan_lists(&plans->v[i], member))
			return &plans->v[i];
	return NULL;
}

bool site_pinned_at(struct store *store, const char *plan, char ret[DIGEST_BYTES_MAX])
{
	char id[NAME_BYTES_MAX];
	struct backup_job job;

	ret[0] = '\0';
	if (store_site_job(store, plan, id) && backup_job_load(store, id, &job))
		memcpy(ret, job.point, DIGEST_BYTES_MAX);
	return ret[0] != '\0';
}

const struct store_volume *site_disks(struct store *store, const struct node *node, const char *member, size_t *ret_n)
{
	const struct store_vm *vm = node_find_vm(node, member);
	struct subject subject = {0};
	char uuid[UUID_BYTES];
	struct store_volume v;

	if (vm)
		return node_disks(node, vm, ret_n);
	if (store_site_volume(store, member, &v)) {
		site_volume_uuid(store, &v, uuid);
		(void)subject_find(store, node, member, uuid, &subject);
	}
	*ret_n = subject.n_disks;
	return subject.disks;
}

node_id_t site_node(struct store *store, const struct node *node, const char *member)
{
	const struct store_vm *vm = node_find_vm(node, member);
	struct store_volume v;

	if (vm)
		return marks_node(node, vm);
	return store_site_volume(store, member, &v) ? v.primary : 0;
}

struct backup_source site_source(struct store *store, const char *target, const struct site_vm *row)
{
	struct backup_source source = {0};
	struct store_volume v;

	if (store_site_volume(store, row->vm, &v))
		source = subject_of_volume(store, &v);
	else
		memcpy(source.vm, row->vm, sizeof source.vm);
	source.key = repository_key(target, row->uuid);
	return source;
}

static enum site_state state_of(const struct site_view *v)
{
	if (!v->exists)
		return SITE_IS_MISSING;
	if (v->row.role == SITE_STANDBY)
		return v->is_intact ? SITE_IS_READY : SITE_IS_SYNCING;
	if (v->row.role != SITE_ACTIVE)
		return v->row.role == SITE_LEAVING ? SITE_IS_LEAVING : SITE_IS_TESTING;
	return v->row.seen[0] && v->row.seen_term >= v->row.term ? SITE_IS_IN_CONFLICT : SITE_IS_ACTIVE;
}

/* Resets @row to an active member with term 0, unless the row belongs to @uuid. A VM or volume without a row of its own
 * was created at this site, and is therefore active here. */
static void reset_foreign_row(const char *uuid, struct site_vm *row)
{
	struct site_vm own = {.version = row->version,
			      .since = clock_cluster(),
			      .is_own = true,
			      .request = row->request,
			      .serial = row->serial};

	if (strcmp(uuid, row->uuid) == 0)
		return;
	memcpy(own.vm, row->vm, sizeof own.vm);
	text_fit(own.uuid, sizeof own.uuid, uuid);
	*row = own;
}

void site_view_load(struct store *store, const struct node *node, const char *member, struct site_view *ret)
{
	const struct store_vm *vm = node_find_vm(node, member);
	char now[SITE_DISKS_BYTES], uuid[UUID_BYTES];
	size_t n;
	const struct store_volume *disks = site_disks(store, node, member, &n);

	*ret = (struct site_view){.kind = "vm", .noun = "VM", .exists = vm || n > 0};
	if (site_is_volume(member))
		ret->kind = ret->noun = "volume";
	text_fit(ret->name, sizeof ret->name, subject_bare_name(member));
	store_site_vm(store, member, &ret->row);
	if (vm) {
		reset_foreign_row(vm->spec.uuid, &ret->row);
		ret->is_stopped = !vm->owner && !vm->spec.run;
		ret->is_isolated = store_is_isolated(store, member);
	} else if (disks && n > 0) {
		site_volume_uuid(store, disks, uuid);
		reset_foreign_row(uuid, &ret->row);
		memcpy(ret->name, disks->name, sizeof ret->name);
		memcpy(ret->user, disks->vm, sizeof ret->user);
		ret->is_stopped = !disks->vm[0];
	}
	site_disks_format(disks, n, now);
	ret->is_intact = ret->exists && ret->row.point[0] && strcmp(now, ret->row.disks) == 0;
	ret->state = state_of(ret);
}

void site_view_of(struct store *store, const struct node *node, const struct recovery_plan_spec *plan, size_t member,
		  struct site_view *ret)
{
	site_view_load(store, node, plan->members[member], ret);
	if (member < plan->n_volumes)
		memcpy(ret->name, plan->volumes[member], sizeof ret->name);
}

const char *site_state_name(enum site_state state)
{
	static const char *const names[] = {"active", "conflict", "leaving", "missing", "syncing", "ready", "testing"};

	return names[state];
}

/* Refuses a handover of an isolated VM, and the end of its test. Both would let the other site's version overwrite the
 * disks. */
static int check_isolation(const struct site_view *v, const struct backup_job *job, struct err *e)
{
	if (v->is_isolated && job->site_action == SITE_HAND_OVER)
		return err_suggest(e,
				   err_set(e, PROTO_E_CONFLICT, "vm %s is isolated, and would not be at the other site",
					   v->row.vm),
				   "vm.reconnect", v->row.vm, ": reconnect it, or remove it from the plan");
	if (v->is_isolated && v->state == SITE_IS_TESTING && site_ends_test(job))
		return err_set(e, PROTO_E_CONFLICT,
			       "vm %s is isolated, and the end of its test would erase its changes: clone it if you "
			       "need them, and run kedge vm reconnect",
			       v->row.vm);
	return 0;
}

/* Refuses the handover of a volume that is exported or attached, because Kedge cannot shut down the volume's user. */
static int check_user(const struct site_view *v, enum site_action action, struct err *e)
{
	if (action != SITE_HAND_OVER || v->row.role != SITE_ACTIVE || !v->user[0])
		return 0;
	if (strncmp(v->user, STORE_EXPORT, strlen(STORE_EXPORT)) == 0)
		return err_suggest(e, err_set(e, PROTO_E_CONFLICT, "volume '%s' is exported; stop its client", v->name),
				   "volume.unexport", v->name, ", and run kedge volume unexport");
	return err_set(e, PROTO_E_CONFLICT, "volume '%s' is attached to VM '%s'; detach it first", v->name, v->user);
}

static bool is_failover(enum site_action action)
{
	return action >= SITE_FAIL_OVER && action <= SITE_FAIL_OVER_WITHOUT_SYNC;
}

bool site_ends_test(const struct backup_job *job)
{
	return job->site_action == SITE_BEGIN_TEST
		       ? job->point[0] != '\0'
		       : job->site_action != SITE_HAND_OVER && job->site_action != SITE_SYNC;
}

int site_check_action(const struct site_view *v, const struct backup_job *job, struct err *e)
{
	enum site_action action = (enum site_action)job->site_action;
	const char *plan = job->source.vm;

	if (action == SITE_BEGIN_TEST && v->exists && v->row.role <= SITE_LEAVING)
		return err_set(e, PROTO_E_CONFLICT, "%s '%s' is active at this site; run the test at the other site",
			       v->noun, v->name);
	if (is_failover(action) && v->state == SITE_IS_IN_CONFLICT)
		return err_needs_consent(
			e, err_set(e, PROTO_E_CONFLICT, "%s '%s' is active at both sites", v->noun, v->name),
			"give_way",
			"; take the other site's version with `kedge site failback %s`, or keep this one with "
			"--keep-local",
			plan);
	if (is_failover(action) && v->state == SITE_IS_LEAVING)
		return err_suggest(e, err_set(e, PROTO_E_CONFLICT, "%s '%s' is being handed over", v->noun, v->name),
				   "site.handover", plan,
				   "; complete that with `kedge site handover %s`, or undo it with --keep-local", plan);
	if (action == SITE_KEEP_LOCAL && v->row.role >= SITE_STANDBY && !v->row.is_own)
		return err_set(e, PROTO_E_CONFLICT,
			       "%s '%s' has the other site's version; to start that, use --unplanned instead", v->noun,
			       v->name);
	return check_user(v, action, e) < 0 ? PROTO_E_CONFLICT : check_isolation(v, job, e);
}

void site_job_create(const char *id, const struct backup_job *job, struct buf *ret)
{
	static const char *const summaries[SITE_ACTIONS] = {[SITE_HAND_OVER] = "handover",
							    [SITE_FAIL_OVER] = "planned failover",
							    [SITE_FAIL_OVER_UNPLANNED] = "unplanned failover",
							    [SITE_FAIL_OVER_WITHOUT_SYNC] =
								    "unplanned failover without a sync",
							    [SITE_KEEP_LOCAL] = "keep this site's version",
							    [SITE_BEGIN_TEST] = "test failover",
							    [SITE_END_TEST] = "end of a test",
							    [SITE_SYNC] = "sync"};
	struct command_job_create create = {.kind = BACKUP_JOB_SITE};
	struct buf spec = {0};

	text_fit(create.id, sizeof create.id, id);
	text_fit(create.object, sizeof create.object, job->source.vm);
	(void)snprintf(create.summary, sizeof create.summary, "%s%s%s%s", summaries[job->site_action],
		       job->awaits_peer ? " together with the other site" : "", job->point[0] ? " at " : "",
		       job->point);
	backup_job_encode(job, &spec);
	create.spec = (struct message_bin){spec.data, spec.len};
	message_encode(&command_job_create_type, &create, ret);
	buf_free(&spec);
}
