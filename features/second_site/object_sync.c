/* SPDX-License-Identifier: Apache-2.0
 * Copies the objects that the standbys of a plan need from the other site's configuration (S12).
 *
 * Like a rebuild, it visits each VM's dependencies first, and then the VM sets and load balancers that serve the VMs.
 * Unlike a rebuild, it adapts each object to this site (translate.c), and updates objects that exist. An object that a
 * plan has created is a *copy*; it follows its original until it is edited here. Each object's note records its origin
 * and any problem. */
#include "features/second_site/internal.h"
#include "features/second_site/objects.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

/* The state for copying one object to this site. */
struct copy {
	struct object_sync *carry;
	const struct rebuild_item *item;
	struct site_note note;
	struct store_resource row;
	char project[NAME_BYTES_MAX];
	struct buf spec;
	bool is_due;
	bool is_foreign;  /* the local object is a copy from a different peer */
	bool is_replaced; /* an immutable field differs, so the object must be recreated */
};

/* Returns true for a load balancer or a VM set. These objects act on their own, so their copies begin dormant (S13). */
static bool is_balancer_or_set(const struct rebuild_item *item)
{
	return survey_is_kind(item, REBUILD_BALANCER) || survey_is_kind(item, BACKUP_SET_KIND);
}

/* Returns true if @item is an image or a boot file. */
static bool is_file(const struct rebuild_item *item)
{
	return item->stage == STAGE_IMAGES || item->stage == STAGE_ON_DEMAND;
}

/* ---- deciding whether to write an object ---- */

static bool is_equal(const struct buf *a, struct message_bin b)
{
	return a->len == b.n && (b.n == 0 || memcmp(a->data, b.p, b.n) == 0);
}

/* Returns true if the specs @a and @b of the kind @k differ. Sets @ret_is_replaced if an immutable field of a load
 * balancer differs. */
static bool specs_differ(const struct kind *k, const struct msgpack_object *a, const struct msgpack_object *b,
			 bool *ret_is_replaced)
{
	char *specs = xcalloc(2, k->size);
	bool differ = false;

	note_read(k, a, specs);
	note_read(k, b, specs + k->size);
	for (const struct field *f = k->fields; f < k->fields + k->n; f++) {
		struct buf first = {0}, second = {0};

		if (!f->in_specs)
			continue;
		field_pack(f, specs, &(struct pack){.out = &first});
		field_pack(f, specs + k->size, &(struct pack){.out = &second});
		if (!is_equal(&first, (struct message_bin){second.data, second.len})) {
			differ = true;
			*ret_is_replaced |= f->counts == COUNTS_NEVER && strcmp(k->name, REBUILD_BALANCER) == 0;
		}
		buf_free(&first);
		buf_free(&second);
	}
	free(specs);
	return differ;
}

/* Returns true if the other site's @item may overwrite the local object with @note. A copy follows its original until
 * it is edited here. An original follows its copy only after a handover, and until it is used or edited here (S12). */
static bool may_overwrite(const struct object_sync *c, const struct rebuild_item *item, const struct site_note *note)
{
	const struct backups_config *config = &c->rebuild.task->backups->config;

	if (note->flags & NOTE_EDITED || site_has_other_peer(config->store, note->plan, c->plan->peer))
		return false;
	if (survey_is_kind(item, BACKUP_SET_KIND) && !(note->flags & NOTE_DORMANT)) /* a new spec replaces VMs */
		return false;
	if (!unpack_key(item->object, "is_copy") || survey_is_kind(item, "network") ||
	    survey_is_kind(item, PROJECT_KIND))
		return note->flags & NOTE_COPY;
	return note->flags & (NOTE_COPY | NOTE_LENT) && !dormant_is_in_use(config, &item->key);
}

/* Returns true if this site's load balancer or VM set, with the spec @own, would not serve the plan's VMs as the other
 * site's spec @other does. */
static bool is_unrelated(const struct copy *copy, const struct msgpack_object *own, const struct msgpack_object *other)
{
	if (strcmp(copy->row.project, copy->project) != 0)
		return true;
	for (size_t i = 0; i < copy->carry->n_followed; i++) {
		const struct msgpack_object *vm = unpack_key(copy->carry->followed[i]->definition.root, "vm");

		if (survey_selects(other, vm) && !survey_selects(own, vm))
			return true;
	}
	return false;
}

/* Records in the object's note a @problem that would make a failover incomplete. */
static void set_blocking_problem(struct copy *copy, const char *problem)
{
	copy->note.flags |= NOTE_BLOCKS;
	text_fit(copy->note.problem, sizeof copy->note.problem, problem);
}

/* Compares the existing local object, with the spec @own, with the other site's. Sets copy->is_due if it must be
 * overwritten, or records a problem if it differs and must stay. Networks and projects are expected to differ between
 * the sites. The secret part is compared too: it holds a secret's value, or a VM set's version. */
static void compare(struct store *store, struct copy *copy, const struct msgpack_object *own)
{
	const struct rebuild_item *item = copy->item;
	struct buf secret = {0};
	struct unpack u;
	bool differs = specs_differ(kind_named(item->key.kind), own, kind_open(&u, &copy->spec), &copy->is_replaced),
	     has_other_value;

	(void)store_resource_part(store, item->key.kind, item->key.name, RESOURCE_SECRET, &secret);
	has_other_value = !is_equal(&secret, survey_part(item, "secret"));
	if (may_overwrite(copy->carry, item, &copy->note) && !unpack_key(own, "vault"))
		copy->is_due = differs || has_other_value;
	else if (copy->is_foreign && (is_balancer_or_set(item) || has_other_value))
		set_blocking_problem(copy, "another plan has it from another site; rename it at one of them");
	else if (is_balancer_or_set(item) &&
		 (is_unrelated(copy, own, u.root) || (has_other_value && copy->note.flags & NOTE_DORMANT)))
		set_blocking_problem(
			copy,
			"belongs to this site, and does not fit the plan's VMs; delete it, or rename the other site's");
	else if (is_balancer_or_set(item) ? differs : has_other_value)
		text_fit(copy->note.problem, sizeof copy->note.problem,
			 "belongs to this site, and differs from the other site's; a failover uses it as it is");
	unpack_free(&u);
	buf_free(&secret);
}

/* Translates the spec for the struct copy @arg, and sets its `is_due` if the object must be created or overwritten. */
static int decide_cb(struct task *t, void *arg)
{
	struct store *store = t->backups->config.store;
	struct copy *copy = arg;
	const struct resource_key *key = &copy->item->key;
	bool exists = store_resource(store, key->kind, key->name, &copy->row);
	struct site_note *note = &copy->note;
	struct buf stored = {0};
	struct unpack u = {0};
	const struct msgpack_object *own = definition_open_spec(store, key->kind, key->name, &stored, &u);
	int rc;

	(void)store_site_note(store, key->kind, key->name, note);
	if (!store_spec(store, SITE_PLAN_KIND, note->plan, NULL))
		memcpy(note->plan, copy->carry->plan->name, sizeof note->plan);
	note->problem[0] = '\0';
	note->flags &= note->flags & NOTE_EDITED ? NOTE_DORMANT : ~(uint64_t)NOTE_BLOCKS;
	rc = translate_spec(copy->carry, copy->item, own, note->flags & NOTE_COPY, &copy->spec);
	copy->is_due = !exists;
	copy->is_foreign = note->flags & NOTE_COPY && site_has_other_peer(store, note->plan, copy->carry->plan->peer);
	if (exists)
		compare(store, copy, own);
	unpack_free(&u);
	buf_free(&stored);
	return rc;
}

/* ---- writing an object ---- */

/* Packs the object as an array of one document, for objects_apply(). */
static void pack_documents(const struct copy *copy, struct pack *p)
{
	struct unpack spec, secret = {0};

	pack_array(p);
	pack_map(p);
	pack_kv_str(p, "kind", copy->item->key.kind);
	pack_kv_str(p, "name", copy->item->key.name);
	definition_copy(kind_open(&spec, &copy->spec), " kind name ", p);
	definition_copy_key(survey_open_part(copy->item, "secret", &secret), "value", p);
	if (survey_is_kind(copy->item, "network")) /* applying a network changes only the fields that are named */
		note_reset_missing(&network_kind, spec.root, p);
	pack_end(p);
	pack_end(p);
	unpack_free(&spec);
	unpack_free(&secret);
}

/* Appends the precondition that the object @key still has @revision, which is 0 if it must not exist. */
static void add_expectation(const struct resource_key *key, uint64_t revision, struct buf *ret)
{
	message_encode(&command_resource_expect_type, &(struct command_resource_expect){*key, revision}, ret);
}

static int delete_copy(struct task *t, struct copy *copy)
{
	struct buf commands = {0};
	int rc;

	add_expectation(&copy->item->key, copy->row.revision, &commands);
	message_encode(&command_resource_delete_type, &(struct command_resource_delete){copy->item->key}, &commands);
	rc = task_commit(t, &commands);
	buf_free(&commands);
	copy->row.revision = 0;
	return rc;
}

/* Creates or overwrites the local object, together with its note. A VM set is written in its stored form instead of
 * being applied. That preserves its version, by which the set recognizes its VMs as up to date. */
static int write_copy(struct task *t, struct copy *copy)
{
	struct buf commands = {0}, packed = {0};
	struct site_note note = copy->note;
	int rc;

	if (!copy->row.revision) {
		note.flags = NOTE_COPY | (is_balancer_or_set(copy->item) ? NOTE_DORMANT : 0);
		memcpy(note.plan, copy->carry->plan->name, sizeof note.plan);
	}
	if (copy->is_replaced && delete_copy(t, copy) < 0)
		return t->error.code;
	add_expectation(&copy->item->key, copy->row.revision, &commands);
	site_note_put(&note, &commands);
	if (survey_is_kind(copy->item, BACKUP_SET_KIND)) {
		translate_references(copy->carry, copy->item, &packed);
		objects_add_put(copy->item, (struct message_bin){copy->spec.data, copy->spec.len}, &packed, &commands);
		rc = task_commit(t, &commands);
	} else {
		pack_documents(copy, &(struct pack){.out = &packed});
		rc = objects_apply(t, &packed, copy->row.revision ? "" : copy->project, &commands);
	}
	if (rc == 0)
		copy->note = note;
	copy->carry->has_changed |= rc == 0;
	buf_free(&commands);
	buf_free(&packed);
	return rc;
}

/* Appends the command that gives a dormant VM set the size that it has at the other site. An autoscaling set then
 * continues at that size after a failover. */
static void follow_size(struct store *store, const struct rebuild_item *item, struct buf *ret)
{
	struct vm_set_status status;
	struct buf packed = {0};
	struct unpack u = {0};
	uint64_t desired;

	store_status_load(store, item->key.kind, item->key.name, &vm_set_status_type, &status);
	if (unpack_u64(unpack_key(survey_open_part(item, "status", &u), "desired"), &desired) &&
	    desired != status.desired) {
		status.desired = desired;
		store_status_pack(&vm_set_status_type, &status, &packed);
		message_encode(&command_resource_own_type,
			       &(struct command_resource_own){item->key, .status = {packed.data, packed.len}}, ret);
	}
	unpack_free(&u);
	buf_free(&packed);
}

/* Appends to t->effect the update of the object's note. The note's flags are read again, because the object may have
 * been edited or replaced meanwhile. If another plan owns the note, a blocking problem goes to `obstacle` instead. */
static int record_cb(struct task *t, void *arg)
{
	struct store *store = t->backups->config.store;
	struct copy *copy = arg;
	const struct resource_key *key = &copy->item->key;
	struct site_note now;

	if (strcmp(copy->note.plan, copy->carry->plan->name) != 0) {
		if (copy->note.flags & NOTE_BLOCKS)
			(void)err_set(&copy->carry->obstacle, -EINVAL, "%s %s: %s", key->kind, key->name,
				      copy->note.problem);
		return 0;
	}
	(void)store_site_note(store, key->kind, key->name, &now);
	(void)store_resource(store, key->kind, key->name, &copy->row);
	copy->note.flags &= NOTE_BLOCKS | (now.flags & NOTE_EDITED ? NOTE_DORMANT : now.flags);
	store_site_note_update(store, &copy->note, &t->effect);
	if (survey_is_kind(copy->item, BACKUP_SET_KIND) && copy->note.flags & NOTE_DORMANT)
		follow_size(store, copy->item, &t->effect);
	if (t->effect.len > 0)
		add_expectation(key, copy->row.revision, &t->effect);
	return 0;
}

/* Fetches the images and boot files that the VM set @set needs to create VMs. */
static int fetch_files(struct rebuild *r, const struct rebuild_item *set)
{
	struct resource_key key;

	for (size_t i = 0; survey_reference(set, i, &key); i++) {
		struct rebuild_item *file = survey_find(r, key);

		if (!file || !is_file(file))
			continue;
		objects_restore(r, file);
		if (file->action == REBUILD_BLOCKED)
			return err_set(&r->task->error, -EINVAL, "cannot create members without %s '%s': %s", key.kind,
				       key.name, file->reason);
	}
	return 0;
}

/* Restores the image or boot file @item from the other site's backups. */
static int fetch_file(struct rebuild *r, struct rebuild_item *item)
{
	int rc = survey_select_point(r, item, r->request.source.key.target);

	if (rc == PROTO_E_NOT_FOUND)
		return err_set(&r->task->error, -EINVAL, "add include: [images] to the other site's backup policy");
	return rc < 0 ? rc : objects_restore_one(r, item);
}

/* Copies one object or file to this site, and records the outcome in the object's note. objects_restore() calls it
 * after the object's dependencies. VMs are skipped, because sync passes define them. */
static int sync_object(struct rebuild *r, struct rebuild_item *item)
{
	struct copy copy = {CONTAINER_OF(r, struct object_sync, rebuild), item, .project = PROJECT_DEFAULT};
	struct task *t = r->task;
	int rc;

	if (is_file(item) || survey_is_kind(item, "vm"))
		return is_file(item) ? fetch_file(r, item) : 0;
	(void)unpack_str(unpack_key(item->object, "project"), copy.project, sizeof copy.project);
	rc = task_call(t, decide_cb, &copy);
	if (rc == 0 && copy.is_due)
		rc = write_copy(t, &copy);
	if (rc == 0 && survey_is_kind(item, BACKUP_SET_KIND))
		rc = fetch_files(r, item);
	if (rc < 0)
		set_blocking_problem(&copy, t->error.text);
	if (t->control.cancel || site_commit_found(t, record_cb, &copy) < 0 || rc < 0)
		copy.carry->has_failed = true;
	buf_free(&copy.spec);
	return rc;
}

/* ---- visiting all objects ---- */

/* Marks the items of the other site's configuration that may be copied. Nothing that gives access to this cluster is
 * ever copied, even if a VM refers to it. */
static int admit_cb(struct task *t, void *arg)
{
	const struct object_sync *c = arg;

	for (struct rebuild_item *item = c->rebuild.items; item < c->rebuild.items + c->rebuild.n_items; item++) {
		bool is_carried = is_balancer_or_set(item) || survey_is_kind(item, "vm") ||
				  survey_is_kind(item, "secret") || survey_is_kind(item, PROJECT_KIND);

		if (survey_is_kind(item, "network")) /* skip `lan`, which each site has, and mapped networks */
			is_carried = strcmp(item->key.name, "lan") != 0 &&
				     strcmp(recovery_plan_mapping(c->plan, item->key.name).to, item->key.name) == 0;
		if (is_file(item))
			is_carried = !survey_exists(t->backups->config.store, &item->key);
		item->action = is_carried ? REBUILD_RESTORE : REBUILD_KEEP;
	}
	return 0;
}

/* Returns true if @vm or its VM set moves between the sites with the plan. */
static bool moves_with_plan(const struct rebuild *r, const struct rebuild_item *vm)
{
	const struct rebuild_item *set = NULL;
	char name[NAME_BYTES_MAX];

	if (unpack_str(unpack_key(vm->object, "set"), name, sizeof name))
		set = survey_find(r, resource_key(BACKUP_SET_KIND, name));
	return vm->is_visited || (set && set->is_visited);
}

/* Copies the objects of @kind, VM sets or load balancers, that serve the plan's VMs or that the plan names. */
static void sync_kind(struct object_sync *c, const char *kind)
{
	struct rebuild *r = &c->rebuild;

	for (struct rebuild_item *item = r->items; item < r->items + r->n_items; item++)
		if (survey_is_kind(item, kind) &&
		    (survey_has_vm(r, item, moves_with_plan) ||
		     (survey_is_kind(item, BACKUP_SET_KIND) && recovery_plan_has_set(c->plan, item->key.name))))
			objects_restore(r, item);
}

/* Returns true if the local object may move to the project that @item has at the other site. An unused original network
 * may move too, although its copy never overwrites it: its spec describes this site's wiring. */
static bool may_move(const struct object_sync *c, const struct rebuild_item *item, const struct site_note *note)
{
	return may_overwrite(c, item, note) ||
	       (survey_is_kind(item, "network") && unpack_key(item->object, "is_copy") &&
		!dormant_is_in_use(&c->rebuild.task->backups->config, &item->key));
}

/* Appends the commands that remove all NICs of the standby @vm. They include a new version of its row, because the
 * store refuses any other change of a standby (S1). */
static void disconnect(struct store *store, const char *vm, struct buf *ret)
{
	struct command_spec command = {.kind = "vm"};
	struct command_site_put put = {0};
	struct buf stored = {0}, spec = {0};
	struct pack p = {.out = &spec};
	struct unpack u = {0};

	pack_map(&p);
	definition_copy(definition_open_spec(store, "vm", vm, &stored, &u), " networks ", &p);
	pack_end(&p);
	text_fit(command.name, sizeof command.name, vm);
	command.spec = (struct message_bin){spec.data, spec.len};
	message_encode(&command_spec_type, &command, ret);
	store_site_vm(store, vm, &put.row);
	put.expected = put.row.version;
	put.row.version = site_random();
	site_put_encode(&put, ret);
	unpack_free(&u);
	buf_free(&stored);
	buf_free(&spec);
}

/* Returns true if @vm is the standby of a VM that the other site has deleted. */
static bool is_orphan(struct store *store, const struct object_sync *c, const char *vm)
{
	char plan[NAME_BYTES_MAX];
	struct site_vm row;

	store_site_vm(store, vm, &row);
	if (row.role != SITE_STANDBY || row.is_own ||
	    (store_site_plan_listing(store, "vms", vm, plan) && site_has_other_peer(store, plan, c->plan->peer)))
		return false;
	for (size_t i = 0; i < c->rebuild.n_items; i++)
		if (definition_has_text(c->rebuild.items[i].object, "uuid", row.uuid))
			return false;
	return true;
}

/* Removes the NICs of the standbys in @network whose VMs the other site has deleted. These standbys stay in their
 * project, and would keep the network from moving to another. @done collects the VMs that this log entry already
 * changes. */
static void disconnect_orphans(struct task *t, const struct object_sync *c, const char *network, struct buf *done)
{
	struct resource_key *users = xcalloc(VMS_MAX, sizeof *users);
	struct store *store = t->backups->config.store;

	for (size_t i = 0, n = store_resource_users(store, "network", network, users, VMS_MAX); i < n; i++) {
		const struct resource_key key = resource_key(users[i].kind, users[i].name);

		if (strcmp(key.kind, "vm") != 0 || !is_orphan(store, c, key.name) ||
		    (done->len && memmem(done->data, done->len, &key, sizeof key)))
			continue;
		disconnect(store, key.name, &t->effect);
		buf_append(done, &key, sizeof key);
	}
	free(users);
}

/* Appends to t->effect the commands that move standbys and objects to the projects that they have at the other site.
 * All moves form one log entry, because a VM and the objects that it uses can only move together. */
static int find_moves_cb(struct task *t, void *arg)
{
	struct store *store = t->backups->config.store;
	const struct object_sync *c = arg;
	struct buf disconnected = {0};

	for (const struct rebuild_item *item = c->rebuild.items; item < c->rebuild.items + c->rebuild.n_items; item++) {
		struct command_project_move move = {.key = item->key};
		struct store_resource row;
		struct site_note note;
		struct site_vm vm;

		if (!item->is_visited || survey_is_kind(item, PROJECT_KIND) ||
		    !store_resource(store, move.key.kind, move.key.name, &row) ||
		    !unpack_str(unpack_key(item->object, "project"), move.project, sizeof move.project) ||
		    strcmp(move.project, row.project) == 0)
			continue;
		store_site_vm(store, move.key.name, &vm);
		if (store_site_note(store, move.key.kind, move.key.name, &note) && may_move(c, item, &note))
			site_note_put(&note, &t->effect);
		else if (vm.role != SITE_STANDBY || !definition_has_text(item->object, "uuid", vm.uuid))
			continue;
		if (survey_is_kind(item, "network"))
			disconnect_orphans(t, c, move.key.name, &disconnected);
		message_encode(&command_project_move_type, &move, &t->effect);
	}
	buf_free(&disconnected);
	return 0;
}

/* Returns true if the object of @note is an unedited, unused copy that may be deleted. Secrets and projects are never
 * deleted, because earlier backups need them. */
static bool may_delete(const struct object_sync *c, const struct site_note *note)
{
	struct store *store = c->rebuild.task->backups->config.store;
	const struct resource_key key = resource_key(note->topic, note->subject);
	char member[1][NAME_BYTES_MAX];
	struct resource_key user;

	if ((note->flags & (NOTE_COPY | NOTE_EDITED)) != NOTE_COPY ||
	    store_resource_users(store, key.kind, key.name, &user, 1) > 0)
		return false;
	if (strcmp(key.kind, "network") == 0)
		return !survey_find(&c->rebuild, key);
	return note->flags & NOTE_DORMANT && store_resource_owned(store, &key, "vm", member, 1) == 0;
}

/* Appends to t->effect the commands that delete the copies and notes which the plan no longer needs. Before the objects
 * are copied, this covers only those that the other site has deleted, whose addresses other objects may now need.
 * Afterwards, it covers all objects that were not visited. */
static int find_unneeded_cb(struct task *t, void *arg)
{
	struct store *store = t->backups->config.store;
	const struct object_sync *c = arg;

	CHECK(c->n_followed > 0); /* S12: without a followed VM, every copy would seem unneeded */
	for (struct site_note note = {0}; store_site_note_next(store, "", &note);) {
		const struct resource_key key = resource_key(note.topic, note.subject);
		const struct rebuild_item *item = survey_find(&c->rebuild, key);
		struct store_resource row;

		if (strcmp(note.plan, c->plan->name) != 0 || !kind_named(key.kind) ||
		    strcmp(key.kind, SITE_PLAN_KIND) == 0 ||
		    (item && (item->is_visited || !c->followed[0]->is_visited)))
			continue;
		if (may_delete(c, &note) && store_resource(store, key.kind, key.name, &row)) {
			add_expectation(&key, row.revision, &t->effect);
			message_encode(&command_resource_delete_type, &(struct command_resource_delete){key},
				       &t->effect);
			note.flags = 0;
		}
		note.flags &= ~(uint64_t)NOTE_BLOCKS;
		note.problem[0] = '\0';
		if (note.flags)
			store_site_note_update(store, &note, &t->effect);
		else
			site_note_delete(&note, &t->effect);
	}
	return 0;
}

int object_sync_run(struct object_sync *c)
{
	struct rebuild *r = &c->rebuild;
	int rc = task_call(r->task, admit_cb, c);

	if (rc < 0 || c->n_followed == 0)
		return rc;
	r->restore = sync_object;
	c->has_failed = site_commit_found(r->task, find_unneeded_cb, c) < 0;
	for (size_t i = 0; i < c->n_followed; i++)
		objects_restore(r, c->followed[i]);
	sync_kind(c, BACKUP_SET_KIND);
	sync_kind(c, REBUILD_BALANCER);
	if (r->task->control.cancel)
		return task_cancelled(r->task);
	c->has_failed |= site_commit_found(r->task, find_moves_cb, c) < 0;
	if (!c->is_partial)
		c->has_failed |= site_commit_found(r->task, find_unneeded_cb, c) < 0;
	return 0;
}
