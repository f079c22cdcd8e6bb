/* SPDX-License-Identifier: Apache-2.0
 * The records of failed VMs and failing nodes: their commands and their query. */
#include "store/vms/failures.h"

#include "store/internal.h"

#define F(kind, field) MESSAGE_FIELD(struct command_vm_failed, kind, field)
static const struct message_field failed[] = {F(STR, vm), F(BOOL, is_repeated), F(U64, ran_for), F(STR, reason),
					      F(U32, code)};
const struct message_type command_vm_failed_type = {COMMAND_VM_FAILED, "command_vm_failed",
						    sizeof(struct command_vm_failed), ARRAY_LEN(failed), failed};
#undef F

#define F(kind, field) MESSAGE_FIELD(struct command_vm_runs, kind, field)
static const struct message_field runs[] = {F(STR, vm), F(U64, gen), F(BOOL, is_stable)};
const struct message_type command_vm_runs_type = {COMMAND_VM_RUNS, "command_vm_runs", sizeof(struct command_vm_runs),
						  ARRAY_LEN(runs), runs};

static uint64_t bit_of(uint32_t node)
{
	CHECK(node >= 1 && node <= NODES_MAX);
	return 1ULL << (node - 1);
}

static bool find_placed(struct store *s, const char *name, struct store_vm *ret)
{
	return s->level >= FEATURE_FAILURES && store_vm(s, name, ret) && ret->owner && ret->spec.run;
}

void store_apply_vm_failed(struct store *s, const struct command_vm_failed *c, struct store_result *)
{
	struct store_vm vm;

	if (!find_placed(s, c->vm, &vm))
		return;
	sql_write(&s->q, "INSERT OR IGNORE INTO failures VALUES(?,0,0,0,'')", "s", c->vm);
	sql_write(&s->q, "UPDATE failures SET once = once | ?, longest_run = max(longest_run, ?) WHERE vm=?", "uus",
		  bit_of(vm.owner), c->ran_for, c->vm);
	if (!c->is_repeated)
		return;
	sql_write(&s->q, "UPDATE failures SET repeatedly = repeatedly | ?, cause=? WHERE vm=?", "uss", bit_of(vm.owner),
		  c->reason, c->vm);
	sql_write(&s->q, "DELETE FROM failure_codes WHERE vm=?", "s", c->vm);
	if (c->code != FAILURE_UNCODED && s->level >= FEATURE_FAILURE_CODES)
		sql_write(&s->q, "INSERT INTO failure_codes VALUES(?,?)", "su", c->vm, (uint64_t)c->code);
	if (!(vm.failures.repeatedly & bit_of(vm.owner))) /* L68: it fails here too, so the others may be healthy */
		sql_write(&s->q, "DELETE FROM failing_nodes WHERE uuid=? AND ? >> (node - 1) & 1", "su", vm.spec.uuid,
			  vm.failures.repeatedly);
}

/* L67: a corrected secret or a database that has returned ends such failures on any node. One without a code is
 * recognized by the words of release 0.10, which must stay here so that its entries are replayed alike. */
static bool is_of_workload(struct store *s, const char *vm)
{
	sqlite3_stmt *st = sql_query(&s->q,
				     "SELECT ifnull(code IN (?, ?, ?), 1 IN (instr(cause, 'the program '),"
				     " instr(cause, 'QEMU exited after the guest powered off'),"
				     " instr(cause, 'health check failed: ')))"
				     " FROM failures LEFT JOIN failure_codes USING(vm) WHERE vm=?",
				     "uuus", (uint64_t)FAILURE_POWERED_OFF, (uint64_t)FAILURE_UNHEALTHY,
				     (uint64_t)FAILURE_PROGRAM, vm);
	bool ret = false;

	while (sql_row(&s->q, st))
		ret = sql_u64(st, 0);
	return ret;
}

void store_apply_vm_runs(struct store *s, const struct command_vm_runs *c, struct store_result *)
{
	struct store_node owner;
	struct store_vm vm;
	bool has_failed_here;

	if (!find_placed(s, c->vm, &vm) || vm.gen != c->gen || !store_node(s, vm.owner, &owner))
		return;
	has_failed_here = vm.failures.repeatedly & bit_of(vm.owner);
	if (is_of_workload(s, c->vm))
		store_failures_forget_vm(s, c->vm);
	if (!has_failed_here) /* L67 */
		sql_write(&s->q,
			  "INSERT OR IGNORE INTO failing_nodes SELECT node, gen_max, ?, 'vm ' || vm || ': ' || cause"
			  " FROM nodes, meta, failures WHERE vm=? AND repeatedly >> (node - 1) & 1",
			  "ss", vm.spec.uuid, c->vm);
	if (has_failed_here || c->is_stable)
		store_failures_forget_vm(s, c->vm);
	if (owner.failing_gen && vm.gen > owner.failing_gen) /* L68 */
		store_failures_forget_node(s, vm.owner);
}

void store_failures_forget_vm(struct store *s, const char *vm)
{
	sql_write(&s->q, "DELETE FROM failures WHERE vm=?", "s", vm);
	sql_write(&s->q, "DELETE FROM failure_codes WHERE vm=?", "s", vm);
}

void store_failures_forget_node(struct store *s, uint32_t node)
{
	sql_write(&s->q, "DELETE FROM failing_nodes WHERE node=?", "u", (uint64_t)node);
	sql_write(&s->q, "UPDATE failures SET once = once & ~?1, repeatedly = repeatedly & ~?1 WHERE once & ?1", "u",
		  bit_of(node));
	sql_write(&s->q, "DELETE FROM failures WHERE once = 0", "");
	sql_write(&s->q, "DELETE FROM failure_codes WHERE vm NOT IN (SELECT vm FROM failures)", "");
}

bool store_failure_cause(struct store *s, uint32_t node, char ret[FAILURE_CAUSE_BYTES])
{
	sqlite3_stmt *st = sql_query(&s->q, "SELECT cause FROM failing_nodes WHERE node=?", "u", (uint64_t)node);
	bool found = false;

	while (sql_row(&s->q, st)) {
		sql_str(st, 0, ret, FAILURE_CAUSE_BYTES);
		found = true;
	}
	return found;
}
