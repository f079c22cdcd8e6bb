/* SPDX-License-Identifier: Apache-2.0
 * The store's own lists of kinds agree with the registered kinds, and a rebuild can rely on their attributes. */
#include "agent/api/kinds.h"
#include "features/patching/api/patching.h"
#include "features/scans/api/scans.h"
#include "tests/unit/store/store_help.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

static struct fixture f;

static int open_store(void **)
{
	f = (struct fixture){0};
	assert_int_equal(store_open(":memory:", &f.s, NULL), 0);
	for (struct command_level c = {2}; c.level <= CLUSTER_LEVEL; c.level++)
		assert_int_equal(apply(&f, &command_level_type, &c), 0);
	return 0;
}

static int close_store(void **)
{
	f.s = store_close(f.s);
	return 0;
}

static int put(const char *kind, const char *name, const struct buf *spec, const struct buf *refs)
{
	const struct command_resource_put c = {resource_key(kind, name), PROJECT_DEFAULT,
					       .spec = {spec->data, spec->len}, .refs = {refs->data, refs->len}};

	return apply(&f, &command_resource_put_type, &c);
}

static bool is_large(const char *kind)
{
	static const uint8_t filling[RESOURCE_BYTES_MAX];
	struct buf spec = {0};
	struct pack p = {.out = &spec};
	int rc;

	pack_map(&p);
	pack_key(&p, "filling");
	pack_bin(&p, filling, sizeof filling);
	pack_end(&p);
	rc = put(kind, "large", &spec, &(struct buf){0});
	buf_free(&spec);
	return rc != PROTO_E_TOO_MANY;
}

/* Their lists have room for more than a real definition uses, and a larger one is refused with its limit. */
static bool is_limited_on_purpose(const char *kind)
{
	return strcmp(kind, "identity-provider") == 0 || strcmp(kind, "policy") == 0;
}

/* A stored spec is hardly larger than its struct. */
static void a_kind_with_a_large_spec_is_listed(void **)
{
	assert_false(is_large("unregistered"));
	assert_true(is_large(INVENTORY_KIND));
	assert_true(is_large(SCAN_RESULTS_KIND));
	for (size_t i = 0; kind_at(i); i++) {
		const struct kind *k = kind_at(i);
		bool may_exceed = !kind_ops_at(i)->plan && k->size > RESOURCE_BYTES_MAX;

		if ((may_exceed && !is_large(k->name)) != is_limited_on_purpose(k->name))
			fail_msg("'%s' belongs either in is_large() of the store, or in the exceptions here", k->name);
	}
}

static bool needs_row(const char *kind, const char *name)
{
	struct buf refs = {0};
	struct pack p = {.out = &refs};
	int rc;

	pack_array(&p);
	plan_pack_reference(&p, kind, name);
	pack_end(&p);
	rc = put("unregistered", "user", &(struct buf){0}, &refs);
	buf_free(&refs);
	return rc == PROTO_E_NOT_FOUND;
}

/* A name is built in if the store knows its project without a row. */
static void check_references(const struct kind *k)
{
	for (const struct field *field = k->fields; field < k->fields + k->n; field++) {
		const char *names[] = {field->preset, field->example, "absent"};
		char project[NAME_BYTES_MAX];

		if (field->of)
			check_references(field->of);
		for (size_t i = 0; field->refers_to && kind_named(field->refers_to) && i < ARRAY_LEN(names); i++) {
			const char *name = names[i];

			if (!name || !name_is_valid(name) || (field->builtin && strcmp(field->builtin, name) == 0))
				continue;
			if (needs_row(field->refers_to, name) ==
			    (name == field->preset || store_project_of(f.s, field->refers_to, name, project) ||
			     (strcmp(field->refers_to, PROJECT_KIND) == 0 && store_project_exists(f.s, name))))
				fail_msg("store_resource_check_references() is wrong about %s '%s', of %s.%s",
					 field->refers_to, name, k->name, field->name);
		}
	}
}

static void a_reference_needs_a_row_unless_it_is_built_in(void **)
{
	assert_false(needs_row("image", "absent"));
	assert_false(needs_row("file", "absent"));
	for (size_t i = 0; kind_at(i); i++) {
		assert_true(needs_row(kind_at(i)->name, "absent"));
		check_references(kind_at(i));
	}
}

static void the_store_reads_the_status_of_a_patch_plan(void **)
{
	struct command_resource_own own = {.key = resource_key(patch_plan_kind.name, "plan")};
	struct patch_status status = {.phase = PATCH_INSTALLING, .is_drained = 1, .vm = "web"};
	char drained[PATCH_PLANS_MAX][NAME_BYTES_MAX];
	struct buf none = {0}, packed = {0};

	assert_int_equal(put("vm", "web", &none, &none), 0);
	status.uid = store_object_uid(f.s, "vm", "web");
	assert_int_equal(put(own.key.kind, own.key.name, &none, &none), 0);
	assert_false(store_is_being_patched(f.s, "web"));
	store_status_pack(&patch_status_type, &status, &packed);
	own.status = (struct message_bin){packed.data, packed.len};
	assert_int_equal(apply(&f, &command_resource_own_type, &own), 0);
	assert_true(store_is_being_patched(f.s, "web"));
	store_drained_for_patching(f.s, drained);
	assert_string_equal(drained[0], "web");
	buf_free(&packed);
}

static void a_rebuild_starts_nothing_early_or_again(void **)
{
	size_t controllers = 0, one_time = 0;

	for (size_t i = 0; kind_at(i); i++) {
		const struct kind_ops *ops = kind_ops_at(i);
		void *spec = xcalloc(1, ops->kind->size);
		struct buf status = {0};

		controllers += ops->kind->sample_vm != NULL;
		one_time += ops->is_one_time;
		if (ops->kind->sample_vm)
			assert_int_equal(ops->rebuild_stage, STAGE_CONTROLLERS);
		if (ops->is_one_time && ops->restore_status)
			ops->restore_status(spec, NULL, &status);
		if (ops->is_one_time && status.len == 0)
			fail_msg("a rebuild would run a %s that has no status yet", ops->kind->name);
		buf_free(&status);
		free(spec);
	}
	assert_true(controllers >= 1);
	assert_true(one_time >= 3);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(a_kind_with_a_large_spec_is_listed, open_store, close_store),
		cmocka_unit_test_setup_teardown(a_reference_needs_a_row_unless_it_is_built_in, open_store, close_store),
		cmocka_unit_test_setup_teardown(the_store_reads_the_status_of_a_patch_plan, open_store, close_store),
		cmocka_unit_test(a_rebuild_starts_nothing_early_or_again),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
