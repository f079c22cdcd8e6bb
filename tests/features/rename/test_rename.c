/* SPDX-License-Identifier: Apache-2.0
 * Every column and every field that may name a VM is known to the renaming. */
#include "features/rename/api/fields.h"
#include "proto/resource/resource.h"
#include "store/internal.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

static bool has_word(const char *words, const char *word)
{
	char padded[4 * NAME_BYTES_MAX];

	(void)snprintf(padded, sizeof padded, " %.250s ", word);
	return strstr(words, padded) != NULL;
}

static void test_every_column_is_known(void **)
{
	/* store/vms/rename.c updates the former, and test_renaming.py checks the result. */
	static const char follow[] =
		" addresses.vm events.object failure_codes.vm failures.vm guest_sizes.vm jobs.object migrations.vm"
		" placements.vm refs.to_name repositories.vm resources.owner_name restoring.vm shutdowns.vm"
		" boots.vm site_vms.vm vm_files.vm volumes.vm ";
	static const char stay[] = " alerts.object guests.last_name ";
	struct store *s;
	sqlite3_stmt *st;
	size_t n = 0;

	assert_int_equal(store_open(":memory:", &s, NULL), 0);
	st = sql_query(&s->q,
		       "SELECT t.name || '.' || c.name FROM sqlite_schema t, pragma_table_info(t.name) c"
		       " WHERE t.type='table' AND c.type='TEXT'"
		       " AND (c.name='object' OR c.name GLOB '*vm' OR c.name GLOB '*_name')",
		       "");
	for (; sql_row(&s->q, st); n++) {
		const char *column = (const char *)sqlite3_column_text(st, 0);

		if (!has_word(follow, column) && !has_word(stay, column))
			fail_msg("%s may name a VM: update it in store/vms/rename.c", column);
	}
	assert_true(n >= 15);
	(void)store_close(s);
}

static bool may_name_vm(const struct field *f)
{
	if (f->type != FIELD_NAME && f->type != FIELD_NAMES)
		return false;
	if (f->refers_to)
		return strcmp(f->refers_to, "vm") == 0;
	return strstr(f->help, "VM") || has_word(" vm vms ", f->name);
}

static bool is_listed(const char *path)
{
	char listed[4 * NAME_BYTES_MAX];

	for (size_t i = 0; i < ARRAY_LEN(vm_fields); i++) {
		(void)snprintf(listed, sizeof listed, "%s.%s", vm_fields[i].kind, vm_fields[i].path);
		if (strcmp(listed, path) == 0)
			return true;
	}
	return false;
}

/* Returns the number of listed fields. */
static size_t walk(const struct kind *k, const char *prefix, struct buf *unknown)
{
	static const char name_no_vm[] =
		" vm.name vm.disks.name vm.placement.affinity.group vm.placement.anti-affinity.group"
		" volume.name vm-set.template.disks.name vm-set.template.placement.affinity.group"
		" vm-set.template.placement.anti-affinity.group load-balancer.check.host"
		" backup-policy.include ova-import.name ova-import.vm-project recovery-plan.sets"
		" role-grant.vm"           /* it is bound to the VM's UUID */
		" recovery-plan.volumes "; /* see references_check_volume() */
	size_t n = 0;

	for (const struct field *f = k->fields; f < k->fields + k->n; f++) {
		char path[4 * NAME_BYTES_MAX];

		(void)snprintf(path, sizeof path, "%.180s.%.63s", prefix, f->name);
		if (f->type == FIELD_GROUP || f->type == FIELD_LIST)
			n += walk(f->of, path, unknown);
		else if (is_listed(path))
			n++;
		else if (may_name_vm(f) && !has_word(name_no_vm, path))
			buf_printf(unknown, " %s", path);
	}
	return n;
}

static void test_every_field_is_known(void **)
{
	struct buf unknown = {0};
	size_t n = 0;

	for (size_t i = 0; kind_at(i); i++)
		n += walk(kind_at(i), kind_at(i)->name, &unknown);
	if (unknown.len > 0)
		fail_msg("these may name a VM; add them to features/rename/api/fields.h:%s", (char *)unknown.data);
	assert_int_equal(n, ARRAY_LEN(vm_fields));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_every_column_is_known),
		cmocka_unit_test(test_every_field_is_known),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
