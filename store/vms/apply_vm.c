/* SPDX-License-Identifier: Apache-2.0
 * Commands about VMs and their placements. */
#include "store/internal.h"
#include "store/vms/boot_once.h"

#include "store/vms/failures.h"
#include "store/history/interruptions.h"
#include "store/vms/shutdown.h"
#include "store/vms/deleted.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define CAN_FAIL_OVER "can fail over to another node"

uint64_t store_next_gen(struct store *s)
{
	sqlite3_stmt *st;
	uint64_t gen = 0;

	sql_write(&s->q, "UPDATE meta SET gen_max = gen_max + 1", "");
	st = sql_query(&s->q, "SELECT gen_max FROM meta", "");
	while (sql_row(&s->q, st))
		gen = sql_u64(st, 0);
	return gen;
}

uint64_t store_count_vms(struct store *s)
{
	sqlite3_stmt *st = sql_query(&s->q, "SELECT count(*) FROM vms", "");
	uint64_t n = 0;

	while (sql_row(&s->q, st))
		n = sql_u64(st, 0);
	return n;
}

/* A locally administered address made of the UUID's digits, so that it is as unique and as stable. */
static void mac_of(const char *uuid, char ret[18])
{
	char digits[] = "000000000000";
	size_t n = 0;

	for (const char *c = uuid; *c && n < 12; c++)
		if (*c != '-')
			digits[n++] = *c;
	(void)snprintf(ret, 18, "52:54:%.2s:%.2s:%.2s:%.2s", digits, digits + 2, digits + 4, digits + 6);
}

static bool must_find(struct store *s, const char *name, struct store_vm *ret, struct store_result *r)
{
	if (store_vm(s, name, ret))
		return true;
	store_refuse(r, PROTO_E_NOT_FOUND, "VM '%s' not found", name);
	return false;
}

static bool may_change(const struct store_vm *vm, struct store_result *r)
{
	if (!vm->deleting)
		return true;
	store_refuse(r, PROTO_E_CONFLICT, "VM '%s' is being deleted; try again when that is complete", vm->spec.name);
	return false;
}

static void insert(struct store *s, const struct command_vm_put *c, struct store_result *r)
{
	char mac[18];

	if (store_count_vms(s) >= VMS_MAX) {
		store_refuse(r, PROTO_E_TOO_MANY, "the limit of %d VMs per cluster is reached", VMS_MAX);
		return;
	}
	if (strlen(c->uuid) != 36) {
		store_refuse(r, PROTO_E_INVALID, "VM '%s': missing UUID", c->name);
		return;
	}
	mac_of(c->uuid, mac);
	if (sql_run(&s->q, "INSERT INTO vms VALUES('default',?,?,?,?,?,?,?,?,?,?,?,?,0,0)", "suuusssusssu", c->name,
		    (uint64_t)c->vcpus, c->memory_bytes, (uint64_t)c->run, c->kernel, c->initrd, c->cmdline,
		    (uint64_t)c->priority, c->uuid, mac, c->machine, s->wall) < 0) {
		store_refuse(r, PROTO_E_EXISTS, "VM '%s': the name or UUID is already in use", c->name);
		return;
	}
	sql_write(&s->q, "INSERT INTO placements VALUES('default',?,0,?,1,0,1,0,0,0,?,'',0,1)", "suu", c->name,
		  store_next_gen(s), s->wall);
	store_deleted_forget(s, c->uuid);
	store_event_add(s, "vm", c->name, "defined by %s", s->actor);
}

/* The owner may have started the guest with any definition since the MOVE, so the largest one counts until the next. */
static void keep_guest_size(struct store *s, const struct store_vm *old, const struct command_vm_put *c)
{
	bool shrinks = c->vcpus < old->spec.vcpus || c->memory_bytes < old->spec.memory_bytes;

	if (s->level >= FEATURE_PROJECTS && old->owner && shrinks)
		sql_write(&s->q, "INSERT OR REPLACE INTO guest_sizes VALUES(?,?,?)", "suu", c->name,
			  (uint64_t)old->spec.vcpus + old->excess_vcpus,
			  old->spec.memory_bytes + old->excess_memory_bytes);
}

void store_apply_vm_put(struct store *s, const struct command_vm_put *c, struct store_result *r)
{
	struct store_vm old;

	if (!store_vm(s, c->name, &old)) {
		insert(s, c, r);
		return;
	}
	if (!may_change(&old, r))
		return;
	keep_guest_size(s, &old, c);
	store_failures_forget_vm(s, c->name); /* the old definition may have been the cause */
	if (!c->run && old.spec.run)
		store_guest_ends(s, &old, CAUSE_STOP, NULL);
	if (!c->run)
		store_boot_once_forget(s, c->name, false);
	if (c->run && !old.spec.run)
		store_shutdown_forget(s, c->name);
	sql_write(&s->q,
		  "UPDATE vms SET vcpus=?, memory=?, run=?, kernel=?, initrd=?, cmdline=?, priority=?"
		  " WHERE tenant='default' AND name=?",
		  "uuusssus", (uint64_t)c->vcpus, c->memory_bytes, (uint64_t)c->run, c->kernel, c->initrd, c->cmdline,
		  (uint64_t)c->priority, c->name);
	store_event_add(s, "vm", c->name, "definition changed by %s", s->actor);
}

static void delete_row(struct store *s, const char *name)
{
	struct store_vm vm;

	CHECK(store_vm(s, name, &vm));
	store_guest_deleted(s, &vm);
	store_guest_keep_labels(s, &vm);
	store_boot_once_forget(s, name, true);
	store_disks_release(s, name, vm.since);
	sql_write(&s->q, "DELETE FROM placements WHERE tenant='default' AND vm=?", "s", name);
	sql_write(&s->q, "DELETE FROM vms WHERE tenant='default' AND name=?", "s", name);
	store_vm_files_release(s, name);
	store_spec_delete(s, "vm", name);
	store_answers_delete(s, name);
	store_migration_delete(s, name);
	store_shutdown_forget(s, name);
	store_failures_forget_vm(s, name);
	store_site_release(s, name);
	store_event_add(s, "vm", name, "deleted");
}

/* A row is deleted only at none (docs/internals/leases.md, section 1). */
void store_apply_vm_delete(struct store *s, const struct command_vm_delete *c, struct store_result *r)
{
	struct store_vm vm;

	if (!must_find(s, c->name, &vm, r))
		return;
	store_event_add(s, "vm", c->name, "deletion requested by %s", s->actor);
	store_deleted_add(s, &vm);
	store_guest_ends(s, &vm, CAUSE_STOP, NULL);
	if (vm.owner == 0) {
		delete_row(s, c->name);
		return;
	}
	sql_write(&s->q, "UPDATE vms SET run=0 WHERE tenant='default' AND name=?", "s", c->name);
	sql_write(&s->q, "UPDATE placements SET deleting=1 WHERE tenant='default' AND vm=?", "s", c->name);
}

void store_apply_vm_want(struct store *s, const struct command_vm_want *c, struct store_result *r)
{
	struct store_vm vm;

	if (!must_find(s, c->name, &vm, r) || (c->run && !may_change(&vm, r)))
		return;
	if (c->run && !vm.spec.run)
		store_shutdown_forget(s, c->name);
	if (!c->run && vm.spec.run)
		store_guest_ends(s, &vm, CAUSE_STOP, NULL);
	if (!c->run)
		store_boot_once_forget(s, c->name, false);
	if (c->run != vm.spec.run)
		store_failures_forget_vm(s, c->name);
	sql_write(&s->q, "UPDATE vms SET run=? WHERE tenant='default' AND name=?", "us", (uint64_t)c->run, c->name);
	sql_write(&s->q, "UPDATE placements SET fails=0, end_hard=? WHERE tenant='default' AND vm=?", "us",
		  (uint64_t)(!c->run && c->hard), c->name);
	store_event_add(s, "vm", c->name, "%s by %s", c->run ? "started" : c->hard ? "killed" : "stopped", s->actor);
}

void store_apply_vm_restart(struct store *s, const struct command_vm_restart *c, struct store_result *r)
{
	struct store_vm vm;

	if (!must_find(s, c->name, &vm, r))
		return;
	if (!vm.spec.run) {
		store_refuse(r, PROTO_E_CONFLICT, "VM '%s' is stopped", c->name);
		store_suggest(r, "vm.start", c->name, "; start it with `kedge vm start %s`", c->name);
		return;
	}
	sql_write(&s->q, "UPDATE placements SET end_gen=gen, end_hard=?, fails=0 WHERE tenant='default' AND vm=?", "us",
		  (uint64_t)c->hard, c->name);
	store_guest_ends(s, &vm, CAUSE_RESTART, NULL);
	store_event_add(s, "vm", c->name, "restart requested by %s", s->actor);
}

void store_apply_vm_end(struct store *s, const struct command_vm_end *c, struct store_result *r)
{
	struct store_vm vm;

	if (!must_find(s, c->vm, &vm, r))
		return;
	if (vm.gen != c->gen || vm.end_gen >= vm.gen || !vm.spec.run) {
		store_refuse(r, PROTO_E_CONFLICT, "VM '%s' is already stopping, or its generation has changed", c->vm);
		return;
	}
	sql_write(&s->q, "UPDATE placements SET end_gen=gen, end_hard=1 WHERE tenant='default' AND vm=?", "s", c->vm);
	store_guest_ends(s, &vm, CAUSE_EVICTED, c->reason);
	store_event_add(s, "vm", c->vm, "stopping to move to another node: %s", c->reason);
}

uint32_t store_fails_next(const struct store_vm *vm, usec_t wall)
{
	return wall > vm->since && wall - vm->since >= STORE_STABLE ? 1 : vm->fails + 1;
}

/* Counts the failures in a row after @c. An outage or a failover adds none, and a stable run before it ends the row. */
static uint32_t fails_after(const struct store *s, const struct store_vm *vm, const struct command_move *c)
{
	uint32_t next = store_fails_next(vm, s->wall);

	if (c->failed)
		return next;
	if (s->level >= FEATURE_CLIENT_TRIALS && vm->owner && next == 1)
		return 0;
	return c->to || vm->spec.run ? vm->fails : 0;
}

/* Its disks go with it, and are filled. */
static bool can_go(struct store *s, const struct command_move *c, struct store_node *to, struct store_result *r)
{
	char disk[NAME_BYTES_MAX];

	if (!store_node(s, c->to, to))
		store_refuse(r, PROTO_E_NOT_FOUND, "node %u not found", c->to);
	else if (!store_disks_are_led(s, c->vm, c->to, false) && !PLANTED(splitmove))
		store_refuse(r, PROTO_E_CONFLICT, "VM '%s': %s is not the primary of its disks", c->vm, to->name);
	else if (store_disk_is_filling(s, c->vm, disk))
		store_refuse(r, PROTO_E_CONFLICT, "VM '%s': disk '%s' is not initialized yet", c->vm, disk);
	return r->code == 0;
}

/* L20: a failover is possible only once the VM is movable, which may be long after another node could run it. */
static void tell_armed(struct store *s, const struct store_vm *before)
{
	if (s->level >= FEATURE_FAILURES && before->want_movable && !before->movable)
		store_event_add(s, "vm", before->spec.name, CAN_FAIL_OVER);
}

/* What fails is tried again and again: once for each cause and node. */
static void tell_move(struct store *s, const struct command_move *c, const struct store_vm *before,
		      const struct store_node *to)
{
	bool is_new_node = before->failures.once && c->to && !(before->failures.once >> (c->to - 1) & 1);

	if (s->level >= 2 && c->failed && strcmp(c->reason, before->reason) == 0 && !is_new_node)
		return;
	if (c->to)
		store_event_add(s, "vm", c->vm, "placed on %s: %s", to->name, c->reason);
	else
		store_event_add(s, "vm", c->vm, "stopped: %s", c->reason);
}

/* MOVE applies only at its generation (the compare-and-set that every takeover rests on). */
void store_apply_move(struct store *s, const struct command_move *c, struct store_result *r)
{
	struct store_vm vm;
	struct store_node to = {0};
	uint64_t fails;

	if (!must_find(s, c->vm, &vm, r))
		return;
	if (c->gen != vm.gen && !PLANTED(nocas)) {
		store_refuse(r, PROTO_E_CONFLICT, "VM '%s' is at generation %llu, not %llu", c->vm,
			     (unsigned long long)vm.gen, (unsigned long long)c->gen);
		return;
	}
	if (c->to && !can_go(s, c, &to, r))
		return;
	store_guest_moves(s, &vm, c);
	fails = fails_after(s, &vm, c);
	sql_write(&s->q,
		  "UPDATE placements SET owner=?, gen=?, movable=1, mver=mver+1, fails=?, since=?, reason=?,"
		  " confirmed=? WHERE tenant='default' AND vm=?",
		  "uuuusus", (uint64_t)c->to, store_next_gen(s), fails, s->wall, c->reason, (uint64_t)c->confirmed,
		  c->vm);
	sql_write(&s->q, "DELETE FROM guest_sizes WHERE vm=?", "s", c->vm);
	store_shutdown_forget(s, c->vm);
	store_boot_once_move(s, &vm, c->to);
	if (vm.end_hard && s->level >= FEATURE_SHUTDOWN_TIMEOUT) /* a kill concerns one generation */
		sql_write(&s->q, "UPDATE placements SET end_hard=0 WHERE tenant='default' AND vm=?", "s", c->vm);
	store_migration_fail(s, &vm, c->to ? "the VM was restarted" : "the VM has stopped");
	tell_move(s, c, &vm, &to);
	if (c->to)
		tell_armed(s, &vm);
	store_release_detaching(s, c->vm);
	if (vm.deleting && c->to == 0)
		delete_row(s, c->vm);
}

/* L20, L21: at this version only, so that every ASK before a withdrawal is void. */
void store_apply_movable(struct store *s, const struct command_movable *c, struct store_result *r)
{
	struct store_vm vm;

	if (!must_find(s, c->vm, &vm, r))
		return;
	if ((vm.mver != c->mver && !PLANTED(movnover)) || vm.movable == c->movable) {
		store_refuse(r, PROTO_E_CONFLICT, "VM '%s' is %smovable at version %llu", c->vm,
			     vm.movable ? "" : "not ", (unsigned long long)vm.mver);
		return;
	}
	sql_write(&s->q, "UPDATE placements SET movable=?, mver=mver+1 WHERE tenant='default' AND vm=?", "us",
		  (uint64_t)c->movable, c->vm);
	tell_armed(s, &vm);
}

void store_apply_want_movable(struct store *s, const struct command_want_movable *c, struct store_result *r)
{
	struct store_vm vm;

	if (!must_find(s, c->vm, &vm, r))
		return;
	sql_write(&s->q, "UPDATE placements SET want_movable=? WHERE tenant='default' AND vm=?", "us",
		  (uint64_t)c->want, c->vm);
	if (!c->want)
		store_event_add(s, "vm", c->vm, "cannot fail over at present; it keeps running if its node is cut off");
	else if (vm.movable || s->level < FEATURE_FAILURES)
		store_event_add(s, "vm", c->vm, CAN_FAIL_OVER);
}

/* Each by MOVE at the generation that it has now. */
void store_fence_vms(struct store *s, uint32_t node, const char *reason, struct store_result *r)
{
	struct store_vm *vms = xcalloc(VMS_MAX, sizeof *vms);
	size_t n = store_vms(s, vms, VMS_MAX);

	for (size_t i = 0; i < n && r->code == 0; i++) {
		struct command_move c = {.gen = vms[i].gen};

		if (vms[i].owner != node)
			continue;
		(void)snprintf(c.reason, sizeof c.reason, "%s", reason);
		memcpy(c.vm, vms[i].spec.name, sizeof c.vm);
		store_apply_move(s, &c, r);
	}
	free(vms);
}

void store_apply_node_fence(struct store *s, const struct command_node_fence *c, struct store_result *r)
{
	struct store_node nodes[NODES_MAX];
	size_t n = store_nodes(s, nodes, NODES_MAX);

	for (size_t i = 0; i < n; i++) {
		if (strcmp(nodes[i].name, c->name) != 0)
			continue;
		store_event_add(s, "node", c->name, "confirmed powered off by %s; its VMs may run elsewhere", s->actor);
		store_fence_vms(s, nodes[i].node, "an administrator declared its node off", r);
		return;
	}
	store_refuse(r, PROTO_E_NOT_FOUND, "node '%s' not found", c->name);
}

/* M6: nothing that the node began before may be taken for what it begins now, so each VM gets a new generation. */
void store_apply_node_renew(struct store *s, const struct command_node_renew *c, struct store_result *r)
{
	struct store_node node;

	if (!store_node(s, c->node, &node)) {
		store_refuse(r, PROTO_E_NOT_FOUND, "node %u not found", c->node);
		return;
	}
	if (node.server != c->server) {
		store_refuse(r, PROTO_E_CONFLICT, "the Raft server ID of node %s has changed", node.name);
		return;
	}
	sql_write(&s->q, "UPDATE nodes SET server=? WHERE node=?", "uu", server_next(c->server, c->start),
		  (uint64_t)c->node);
	store_event_add(
		s, "node", node.name,
		c->keeps ? "nodes were restored, copied or damaged; the cluster continues from this node's state, "
			   "and any later changes are lost"
			 : "restored, copied or had a damaged log; fetching the Raft log from the other nodes");
	if (!c->keeps)
		store_fence_vms(s, c->node, "its node was restored from a backup or copied", r);
}
