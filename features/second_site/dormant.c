/* SPDX-License-Identifier: Apache-2.0
 * Lets load balancers and VM sets act only at the site that runs their VMs (S13). At the other site they are *dormant*:
 * they exist, but have no effect. A handover makes them dormant, and a failover activates them. */
#include "agent/api/objects/member_status.h"
#include "features/second_site/objects.h"

#include <stdlib.h>
#include <string.h>

/* The arguments of lend_cb() and wake_cb(). */
struct turn {
	const struct recovery_plan_spec *plan;
	const char *kind;
	bool is_last;
};

/* What is known about the users of an object: whether any is active at this site, and whether any is in the plan. */
struct census {
	bool has_active, has_planned;
};

static size_t list_members(struct store *store, const char *set, char ret[GROUP_VMS_MAX][NAME_BYTES_MAX])
{
	const struct resource_key key = resource_key(BACKUP_SET_KIND, set);

	return store_resource_owned(store, &key, "vm", ret, GROUP_VMS_MAX);
}

bool dormant_has_set(struct store *store, const struct recovery_plan_spec *plan, const char *set)
{
	char members[GROUP_VMS_MAX][NAME_BYTES_MAX], other[NAME_BYTES_MAX];
	bool has_set = recovery_plan_has_set(plan, set);

	for (size_t i = 0, n = list_members(store, set, members); i < n; i++)
		if (recovery_plan_lists(plan, members[i]))
			has_set = true;
		else if (store_site_role(store, members[i]) == SITE_ACTIVE &&
			 store_site_plan_listing(store, "vms", members[i], other))
			return false;
	return has_set;
}

/* Adds @user, a VM or any other object, to the summary @ret. A VM of a dormant set does not count as active. @plan may
 * be NULL. */
static void count_user(struct store *store, const struct recovery_plan_spec *plan, struct resource_key user,
		       struct census *ret)
{
	struct store_resource row;
	struct site_note note;

	if (strcmp(user.kind, "vm") == 0) {
		ret->has_planned |= plan && recovery_plan_lists(plan, user.name);
		if (store_site_role(store, user.name) != SITE_ACTIVE)
			return;
		(void)store_resource(store, user.kind, user.name, &row);
		user = row.owner;
	}
	if (store_site_note(store, user.kind, user.name, &note) && note.flags & NOTE_DORMANT)
		ret->has_planned |= plan && strcmp(note.plan, plan->name) == 0;
	else
		ret->has_active = true;
}

/* Adds the VMs that the load balancer @name selects as its backends to the summary @ret. */
static void count_backends(const struct backups_config *config, const struct recovery_plan_spec *plan, const char *name,
			   struct census *ret)
{
	struct store_resource balancer, row;
	struct buf stored = {0};
	struct unpack u = {0};
	const struct msgpack_object *spec = definition_open_spec(config->store, REBUILD_BALANCER, name, &stored, &u);
	size_t n;
	const struct store_vm *vms = node_vms(config->node, &n);

	(void)store_resource(config->store, REBUILD_BALANCER, name, &balancer);
	for (size_t i = 0; i < n; i++) {
		const char *vm = vms[i].spec.name;
		struct buf packed = {0};
		struct unpack opened = {0};

		if (survey_selects(spec, definition_open_spec(config->store, "vm", vm, &packed, &opened)) &&
		    store_resource(config->store, "vm", vm, &row) && strcmp(row.project, balancer.project) == 0)
			count_user(config->store, plan, resource_key("vm", vm), ret);
		unpack_free(&opened);
		buf_free(&packed);
	}
	unpack_free(&u);
	buf_free(&stored);
}

/* Returns the summary of all users of the object @key. For a load balancer, these include its backends. */
static struct census summarize_users(const struct backups_config *config, const struct recovery_plan_spec *plan,
				     const struct resource_key *key)
{
	struct resource_key *users = xcalloc(VMS_MAX, sizeof *users);
	struct census ret = {0};

	for (size_t i = 0, n = store_resource_users(config->store, key->kind, key->name, users, VMS_MAX); i < n; i++)
		count_user(config->store, plan, users[i], &ret);
	if (strcmp(key->kind, REBUILD_BALANCER) == 0)
		count_backends(config, plan, key->name, &ret);
	free(users);
	return ret;
}

bool dormant_is_in_use(const struct backups_config *config, const struct resource_key *key)
{
	if (strcmp(key->kind, "secret") == 0 || strcmp(key->kind, "network") == 0)
		return summarize_users(config, NULL, key).has_active;
	return !store_site_is_dormant(config->store, key->kind, key->name);
}

/* Appends to t->effect the commands that start or stop the VMs of @set that are in no plan. Such VMs stay at their
 * site, and run only while the set is active there. */
static void start_or_stop_members(struct task *t, const char *set, bool run)
{
	struct store *store = t->backups->config.store;
	char members[GROUP_VMS_MAX][NAME_BYTES_MAX], plan[NAME_BYTES_MAX];

	for (size_t i = 0, n = list_members(store, set, members); i < n; i++) {
		struct command_vm_want want = {.run = run};
		struct store_vm vm;

		memcpy(want.name, members[i], sizeof want.name);
		if (store_vm(store, want.name, &vm) && !vm.deleting && vm.spec.run != run &&
		    !store_is_isolated(store, want.name) && store_site_role(store, want.name) == SITE_ACTIVE &&
		    !store_site_plan_listing(store, "vms", want.name, plan))
			message_encode(&command_vm_want_type, &want, &t->effect);
	}
}

/* ---- handover ---- */

/* Returns true if @plan specifies an address for the load balancer @balancer. */
static bool is_mapped(const struct recovery_plan_spec *plan, const char *balancer)
{
	for (size_t i = 0; i < plan->n_balancers; i++)
		if (strcmp(plan->balancers[i].name, balancer) == 0)
			return true;
	return false;
}

/* Returns true if @balancer serves a VM of @plan. Finding out reads all VMs, so the answer is cached in @known: 1 for
 * true, -1 for false, and 0 before the first call. */
static bool is_planned(const struct backups_config *config, const struct recovery_plan_spec *plan, const char *balancer,
		       signed char *known)
{
	const struct resource_key key = resource_key(REBUILD_BALANCER, balancer);

	if (!*known)
		*known = summarize_users(config, plan, &key).has_planned ? 1 : -1;
	return *known > 0;
}

int dormant_check_addresses(const struct backups_config *config, const struct recovery_plan_spec *plan, struct err *e)
{
	char names[BALANCERS_MAX][NAME_BYTES_MAX], addresses[BALANCERS_MAX][NET_BYTES_MAX] = {0};
	size_t n = store_resource_names(config->store, REBUILD_BALANCER, "", names, BALANCERS_MAX);
	signed char known[BALANCERS_MAX] = {0};

	for (size_t i = 0; i < n; i++) {
		struct buf stored = {0};
		struct unpack u = {0};

		if (!store_site_is_dormant(config->store, REBUILD_BALANCER, names[i]))
			(void)unpack_str(
				unpack_key(definition_open_spec(config->store, REBUILD_BALANCER, names[i], &stored, &u),
					   "address"),
				addresses[i], sizeof addresses[i]);
		unpack_free(&u);
		buf_free(&stored);
	}
	for (size_t i = 0; i < n; i++)
		for (size_t k = 0; k < n && addresses[i][0] && !is_mapped(plan, names[i]); k++)
			if (k != i && strcmp(addresses[i], addresses[k]) == 0 &&
			    is_planned(config, plan, names[i], &known[i]) &&
			    !is_planned(config, plan, names[k], &known[k]))
				return err_set(e, -EINVAL,
					       "load balancer '%s' shares %s with '%s', so both sites would serve it; "
					       "add that one's "
					       "VMs to the plan, or set load-balancers in it",
					       names[i], addresses[i], names[k]);
	return 0;
}

/* Appends to t->effect the notes that mark the objects of one kind as handed over (NOTE_LENT), if they leave with the
 * plan. Load balancers and VM sets also become dormant, and a set's remaining VMs are stopped. */
static int lend_cb(struct task *t, void *arg)
{
	const struct backups_config *config = &t->backups->config;
	const struct turn *turn = arg;
	bool is_set = strcmp(turn->kind, BACKUP_SET_KIND) == 0;
	struct resource_key key = resource_key(turn->kind, "");
	char next[1][NAME_BYTES_MAX];

	while (store_resource_names(config->store, key.kind, key.name, next, 1) > 0) {
		struct site_note note;
		struct census census;

		key = resource_key(turn->kind, next[0]);
		census = summarize_users(config, turn->plan, &key);
		if (is_set ? !dormant_has_set(config->store, turn->plan, key.name)
			   : census.has_active || !census.has_planned)
			continue;
		(void)store_site_note(config->store, key.kind, key.name, &note);
		memcpy(note.plan, turn->plan->name, sizeof note.plan);
		note.flags =
			(note.flags & NOTE_COPY) | NOTE_LENT | (strcmp(key.kind, "secret") == 0 ? 0 : NOTE_DORMANT);
		store_site_note_update(config->store, &note, &t->effect);
		if (is_set)
			start_or_stop_members(t, key.name, false);
	}
	return 0;
}

int dormant_hand_over(struct task *t, const struct recovery_plan_spec *plan)
{
	static const char *const kinds[] = {BACKUP_SET_KIND, REBUILD_BALANCER, "secret"};
	int rc = 0;

	for (size_t i = 0; rc == 0 && i < ARRAY_LEN(kinds); i++)
		rc = site_commit_found(t, lend_cb, &(struct turn){plan, .kind = kinds[i]});
	return rc;
}

/* ---- failover ---- */

/* Returns true if the VM with the note @vm may join its dormant VM set. A set with another template would erase the VM
 * as outdated, and a set that is already active would erase it as surplus. */
static bool may_join(struct store *store, const struct site_note *vm)
{
	struct buf stored = {0};
	struct site_note set;
	uint64_t version = 0;
	struct unpack u;

	if (!store_site_note(store, BACKUP_SET_KIND, vm->set, &set) || !(set.flags & NOTE_DORMANT))
		return false;
	(void)store_resource_part(store, BACKUP_SET_KIND, vm->set, RESOURCE_SECRET, &stored);
	(void)unpack_u64(unpack_key(kind_open(&u, &stored), "version"), &version);
	unpack_free(&u);
	buf_free(&stored);
	return version == vm->version ||
	       (set.flags & (NOTE_COPY | NOTE_LENT) && !(set.flags & NOTE_EDITED) && !set.problem[0]);
}

/* Returns true, with a warning, if a VM of @set was not taken over or cannot join the set. The set must then stay
 * dormant, because it would create a blank VM as a replacement. */
static bool awaits_member(struct task *t, const char *set)
{
	const struct backups_config *config = &t->backups->config;
	char plan[NAME_BYTES_MAX];

	for (struct site_note note = {0};
	     t->spec.site_action != SITE_KEEP_LOCAL && store_site_note_next(config->store, NOTE_PEER, &note);) {
		const struct store_vm *vm = names_find_vm(config->node, note.subject);
		const char *name = vm ? vm->spec.name : note.vm;

		if (strcmp(note.set, set) != 0 || !store_site_plan_listing(config->store, "vms", name, plan) ||
		    (vm && store_site_role(config->store, name) == SITE_ACTIVE && may_join(config->store, &note)))
			continue;
		task_warn(t, "vm-set '%s' stays a standby, because VM '%s' was left behind or has another template",
			  set, name);
		return true;
	}
	return false;
}

/* Appends to t->effect the commands that make @vm, which was taken over, a member of its VM set. A stopped VM that the
 * other site has deleted leaves its set instead. */
static void join_set(struct task *t, const struct store_vm *vm)
{
	struct command_resource_own own = {.key = resource_key("vm", vm->spec.name)};
	struct store *store = t->backups->config.store;
	struct buf status = {0};
	struct site_note note;

	if (!store_site_note(store, NOTE_PEER, vm->spec.uuid, &note))
		return;
	if (may_join(store, &note) || !store_site_is_dormant(store, BACKUP_SET_KIND, note.set))
		site_note_delete(&note, &t->effect);
	if (may_join(store, &note)) {
		member_status_pack(&(struct member_status){note.number, note.version, note.phase, 0}, &status);
		own.owner = resource_key(BACKUP_SET_KIND, note.set);
		own.status = (struct message_bin){status.data, status.len};
	}
	if (t->spec.site_action != SITE_KEEP_LOCAL && (status.len > 0 || (note.flags & NOTE_DELETED && !vm->spec.run)))
		message_encode(&command_resource_own_type, &own, &t->effect);
	buf_free(&status);
}

/* Calls join_set() for each VM of @plan that is active here. Returns true if there is such a VM. */
static bool join_sets(struct task *t, const struct recovery_plan_spec *plan)
{
	const struct backups_config *config = &t->backups->config;
	bool has_active = false;

	for (size_t i = 0; i < plan->n_vms; i++) {
		const struct store_vm *vm = node_find_vm(config->node, plan->vms[i]);

		if (!vm || store_site_role(config->store, plan->vms[i]) != SITE_ACTIVE)
			continue;
		has_active = true;
		join_set(t, vm);
	}
	return has_active;
}

/* Returns true if the dormant object of @note must be activated now: a load balancer with its first active VM, and a VM
 * set or any remaining object of the plan after the last VM. */
static bool is_needed(const struct backups_config *config, const struct turn *turn, const struct site_note *note)
{
	const struct resource_key key = resource_key(note->topic, note->subject);
	struct census census;

	if (turn->is_last && strcmp(note->plan, turn->plan->name) == 0)
		return true;
	if (strcmp(key.kind, BACKUP_SET_KIND) == 0)
		return turn->is_last && dormant_has_set(config->store, turn->plan, key.name);
	census = summarize_users(config, turn->plan, &key);
	return census.has_active && census.has_planned;
}

/* Appends to t->effect the commands that add the active VMs to their sets, and that activate the dormant objects which
 * are now needed. */
static int wake_cb(struct task *t, void *arg)
{
	const struct backups_config *config = &t->backups->config;
	const struct turn *turn = arg;

	if (!join_sets(t, turn->plan))
		return 0;
	for (struct site_note note = {0}; store_site_note_next(config->store, "", &note);) {
		if (!(note.flags & NOTE_DORMANT) || !is_needed(config, turn, &note) ||
		    (strcmp(note.topic, BACKUP_SET_KIND) == 0 && awaits_member(t, note.subject)))
			continue;
		note.flags &= ~(uint64_t)NOTE_DORMANT;
		site_note_put(&note, &t->effect);
		if (strcmp(note.topic, BACKUP_SET_KIND) == 0 && !t->spec.no_start)
			start_or_stop_members(t, note.subject, true);
	}
	return 0;
}

int dormant_wake(struct task *t, const struct recovery_plan_spec *plan, bool is_last)
{
	return site_commit_found(t, wake_cb, &(struct turn){plan, .is_last = is_last});
}
