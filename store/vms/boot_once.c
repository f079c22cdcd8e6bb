/* SPDX-License-Identifier: Apache-2.0
 * The table `boots`: its command, its transitions and its query. The VM refers to the image meanwhile, so that all
 * nodes fetch it, and it cannot be removed. */
#include "store/vms/boot_once.h"

#include "store/internal.h"

#define F(field) MESSAGE_FIELD(struct command_vm_boot, STR, field)
static const struct message_field fields[] = {F(vm), F(image)};
const struct message_type command_vm_boot_type = {COMMAND_VM_BOOT, "command_vm_boot", sizeof(struct command_vm_boot),
						  ARRAY_LEN(fields), fields};

struct boot_once store_boot_once(struct store *s, const char *vm)
{
	sqlite3_stmt *st = sql_query(&s->q, "SELECT image, begun FROM boots WHERE vm=?", "s", vm);
	struct boot_once ret = {0};

	while (sql_row(&s->q, st)) {
		sql_str(st, 0, ret.image, sizeof ret.image);
		ret.has_begun = sql_u64(st, 1);
	}
	return ret;
}

static void update_references(struct store *s, const char *vm)
{
	struct buf spec = {0};

	(void)store_spec(s, "vm", vm, &spec);
	store_refer_to_cdroms(s, vm, &(struct message_bin){spec.data, spec.len});
	buf_free(&spec);
}

void store_apply_vm_boot(struct store *s, const struct command_vm_boot *c, struct store_result *r)
{
	if (s->level < FEATURE_SAME_MACHINE || !store_vm(s, c->vm, &(struct store_vm){0})) {
		store_refuse(r, PROTO_E_NOT_FOUND, "VM '%s' not found", c->vm);
	} else if (!store_image(s, c->image, &(struct store_image){0})) {
		store_refuse(r, PROTO_E_NOT_FOUND, "image '%s' not found", c->image);
	} else {
		sql_write(&s->q, "REPLACE INTO boots VALUES(?,?,0)", "ss", c->vm, c->image);
		update_references(s, c->vm);
		store_event_add(s, "vm", c->vm, "boots once from image %s, requested by %s", c->image, s->actor);
	}
}

void store_boot_once_forget(struct store *s, const char *vm, bool even_if_begun)
{
	const struct boot_once once = store_boot_once(s, vm);

	if (!once.image[0] || (once.has_begun && !even_if_begun))
		return;
	sql_write(&s->q, "DELETE FROM boots WHERE vm=?", "s", vm);
	update_references(s, vm);
}

void store_boot_once_move(struct store *s, const struct store_vm *vm, uint32_t to)
{
	const struct boot_once once = store_boot_once(s, vm->spec.name);

	if (!once.image[0])
		return;
	if (once.has_begun || !vm->spec.run)
		store_boot_once_forget(s, vm->spec.name, true);
	else if (to)
		sql_write(&s->q, "UPDATE boots SET begun=1 WHERE vm=?", "s", vm->spec.name);
}
