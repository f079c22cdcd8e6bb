/* SPDX-License-Identifier: Apache-2.0
 * The commands of a live migration (L24, L28). */
#include "store/internal.h"
#include "store/history/interruptions.h"

#include <stdio.h>

#define F(kind, field) MESSAGE_FIELD(struct command_migration_begin, kind, field)
static const struct message_field begin_fields[] = {F(STR, vm), F(U64, gen), F(U32, target), F(U64, time_limit),
						    F(BOOL, is_drain)};
const struct message_type command_migration_begin_type = {COMMAND_MIGRATION_BEGIN, "command_migration_begin",
							  sizeof(struct command_migration_begin),
							  ARRAY_LEN(begin_fields), begin_fields};
#undef F

#define F(kind, field) MESSAGE_FIELD(struct command_migration_update, kind, field)
static const struct message_field update_fields[] = {F(STR, vm), F(U64, id), F(U32, state), F(U64, pause),
						     F(STR, reason)};
const struct message_type command_migration_update_type = {COMMAND_MIGRATION_UPDATE, "command_migration_update",
							   sizeof(struct command_migration_update),
							   ARRAY_LEN(update_fields), update_fields};

static const char *name_of(struct store *s, node_id_t node, struct store_node *room)
{
	return store_node(s, node, room) ? room->name : "a removed node";
}

static bool is_staying_up(const struct store_vm *vm)
{
	return vm->owner && vm->spec.run && vm->end_gen < vm->gen && !vm->is_export;
}

void store_apply_migration_begin(struct store *s, const struct command_migration_begin *c, struct store_result *r)
{
	struct store_node source, target = {0};
	struct store_vm vm = {0};

	if (s->level < FEATURE_MIGRATION)
		store_refuse(r, PROTO_E_INVALID, "malformed migration command");
	else if (!store_vm(s, c->vm, &vm))
		store_refuse(r, PROTO_E_NOT_FOUND, "VM '%s' not found", c->vm);
	else if (!store_node(s, c->target, &target))
		store_refuse(r, PROTO_E_NOT_FOUND, "node %u not found", c->target);
	else if (vm.gen != c->gen || !is_staying_up(&vm) || vm.owner == c->target)
		store_refuse(r, PROTO_E_CONFLICT, "VM '%s' was stopped or moved in the meantime", c->vm);
	else if (migration_is_active(&vm.migration))
		store_refuse(r, PROTO_E_CONFLICT, "VM '%s' is already being moved (kedge vm show %s)", c->vm, c->vm);
	if (r->code)
		return;
	sql_write(&s->q, "INSERT OR REPLACE INTO migrations VALUES(?,?,?,?,?,?,?,0,0,'')", "suuuuuu", c->vm,
		  store_next_gen(s), (uint64_t)MIGRATION_QUEUED, (uint64_t)vm.owner, (uint64_t)c->target, c->time_limit,
		  s->wall);
	store_event_add(s, "vm", c->vm, "live migration from %s to %s requested by %s", name_of(s, vm.owner, &source),
			target.name, c->is_drain ? "a drain" : s->actor);
}

static void set_state(struct store *s, const char *vm, uint32_t state, usec_t pause, const char *reason)
{
	sql_write(&s->q, "UPDATE migrations SET state=?, ended=?, pause=pause+?, failure=? WHERE vm=?", "uuuss",
		  (uint64_t)state, state >= MIGRATION_DONE ? s->wall : 0, pause, reason, vm);
}

void store_migration_fail(struct store *s, const struct store_vm *vm, const char *reason)
{
	struct store_node target;

	if (!migration_is_active(&vm->migration))
		return;
	set_state(s, vm->spec.name, MIGRATION_FAILED, 0, reason);
	store_event_add(s, "vm", vm->spec.name, "live migration to %s failed: %s",
			name_of(s, vm->migration.target, &target), reason);
}

void store_migration_delete(struct store *s, const char *vm)
{
	sql_write(&s->q, "DELETE FROM migrations WHERE vm=?", "s", vm);
}

/* A MOVE fails the migration, so the VM still has the generation at which it began. */
static void switch_owner(struct store *s, const struct store_vm *vm, struct store_result *r)
{
	const struct store_migration *m = &vm->migration;
	char reason[REASON_BYTES_MAX];
	struct store_node source, target;

	if (!is_staying_up(vm) || !store_node(s, m->target, &target) ||
	    !store_disks_are_led(s, vm->spec.name, m->target, true)) {
		store_refuse(r, PROTO_E_CONFLICT, "VM '%s' is stopping, or its disks cannot follow it", vm->spec.name);
		return;
	}
	(void)snprintf(reason, sizeof reason, "live migration from %s", name_of(s, m->source, &source));
	sql_write(&s->q,
		  "UPDATE placements SET owner=?, gen=?, movable=1, mver=mver+1, fails=0, since=?, reason=?,"
		  " confirmed=1 WHERE tenant='default' AND vm=?",
		  "uuuss", (uint64_t)m->target, m->id, s->wall, reason, vm->spec.name);
	sql_write(&s->q, "UPDATE addresses SET gen=? WHERE tenant='default' AND vm=? AND gen=?", "usu", m->id,
		  vm->spec.name, vm->gen);
	store_event_add(s, "vm", vm->spec.name, "placed on %s: %s", target.name, reason);
}

static bool may_follow(const struct store_migration *m, uint32_t state)
{
	if (state == MIGRATION_FAILED)
		return migration_is_pending(m);
	return migration_is_active(m) && state == m->state + 1;
}

void store_apply_migration_update(struct store *s, const struct command_migration_update *c, struct store_result *r)
{
	struct store_vm vm;

	if (!store_vm(s, c->vm, &vm) || vm.migration.id != c->id || !may_follow(&vm.migration, c->state)) {
		store_refuse(r, PROTO_E_CONFLICT, "VM '%s': the migration has already ended", c->vm);
		return;
	}
	if (c->state == MIGRATION_FAILED) {
		store_migration_fail(s, &vm, c->reason);
		return;
	}
	if (c->state == MIGRATION_SWITCHED)
		switch_owner(s, &vm, r);
	if (c->state == MIGRATION_DONE)
		store_guest_migrated(s, &vm, vm.migration.pause + c->pause);
	set_state(s, c->vm, c->state, c->pause, "");
}
