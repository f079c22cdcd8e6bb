/* SPDX-License-Identifier: Apache-2.0
 * The records of shutdowns: their command and their query. */
#include "store/vms/shutdown.h"

#include "store/internal.h"

#define F(kind, field) MESSAGE_FIELD(struct command_vm_shutdown, kind, field)
static const struct message_field fields[] = {F(STR, vm), F(U64, timeout), F(BOOL, was_forced)};
const struct message_type command_vm_shutdown_type = {COMMAND_VM_SHUTDOWN, "command_vm_shutdown",
						      sizeof(struct command_vm_shutdown), ARRAY_LEN(fields), fields};

/* The MOVE before it may have deleted the VM, and must still apply. */
void store_apply_vm_shutdown(struct store *s, const struct command_vm_shutdown *c, struct store_result *)
{
	struct store_vm vm;

	if (s->level >= FEATURE_SHUTDOWN_TIMEOUT && store_vm(s, c->vm, &vm) && (vm.owner || c->was_forced))
		sql_write(&s->q, "INSERT OR REPLACE INTO shutdowns VALUES(?,?,?)", "suu", c->vm, c->timeout,
			  (uint64_t)c->was_forced);
}

void store_shutdown_forget(struct store *s, const char *vm)
{
	sql_write(&s->q, "DELETE FROM shutdowns WHERE vm=?", "s", vm);
}

struct command_vm_shutdown store_vm_shutdown(struct store *s, const char *vm)
{
	sqlite3_stmt *st = sql_query(&s->q, "SELECT timeout, forced FROM shutdowns WHERE vm=?", "s", vm);
	struct command_vm_shutdown ret = {0};

	while (sql_row(&s->q, st)) {
		ret.timeout = sql_u64(st, 0);
		ret.was_forced = sql_u64(st, 1);
	}
	return ret;
}
