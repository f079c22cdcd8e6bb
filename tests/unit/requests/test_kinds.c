/* SPDX-License-Identifier: Apache-2.0
 * The rules for registered kinds, the access policy, and what a new kind gets without code of its own. */
#include "agent/api/apply/apply.h"
#include "agent/api/kinds.h"
#include "features/fleet/kinds/fleet.h"
#include "agent/api/feature.h"
#include "proto/resource/table.h"
#include "proto/resource/yaml.h"
#include "tests/unit/store/store_help.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

struct target {
	uint64_t said;
	char name[NAME_BYTES_MAX], url[64], password[NAME_BYTES_MAX];
};

#define S struct target
static const struct field fields[] = {
	{"kind", "notification-target", .type = FIELD_KIND},
	{"name", "", NAME(name)},
	{"url", "", URL(url, "https"), .in_specs = true, .counts = COUNTS_NEVER},
	{"password", "", NAME(password), .in_specs = true, .refers_to = "secret"},
};
static const struct kind target_kind = {"notification-target", "a target", "", FIELDS(fields)};
static const struct kind_ops target_ops = {.kind = &target_kind, .limit = 8};

static struct fixture f;
static struct principal caller;
static const struct kind_ops *planned;

static usec_t never(void *)
{
	return 0;
}

static int plan_and_commit(void *, const struct yaml_value *v)
{
	struct change c = {.applying = xcalloc(1, sizeof *c.applying)};
	struct api api = {.store = f.s, .caller = &caller, .level_rises_at = never};
	struct store_result result;
	struct buf entry = {0};

	c.applying->p.out = &c.result;
	text_fit(c.applying->places.project, NAME_BYTES_MAX, PROJECT_DEFAULT);
	result.code = resource_plan(&api, planned, v->root, "", &c, v->source->e);
	features_free(&api);
	if (result.code == 0) {
		command_begin(&(struct command_head){.level = c.level, .bodies = c.n_bodies}, &entry);
		buf_append(&entry, c.bodies.data, c.bodies.len);
		assert_int_equal(store_apply(f.s, ++f.index, entry.data, entry.len, &result), 0);
	}
	buf_free(&entry);
	buf_free(&c.bodies);
	buf_free(&c.result);
	buf_free(&c.values);
	free(c.applying);
	return result.code;
}

static int put(enum net_role role, const struct kind_ops *ops, const char *yaml)
{
	struct buf text = {0};
	struct err e = {0};
	struct yaml_source source = {"test", &text, &e};
	int rc;

	caller.role = role;
	planned = ops;
	buf_append(&text, yaml, strlen(yaml));
	rc = yaml_each(&source, plan_and_commit, NULL);
	buf_free(&text);
	return rc;
}

static void a_new_kind_refers_to_a_secret(void **)
{
	const char *target = "{name: t, url: 'https://example.org', password: s}";
	const struct command_resource_delete deletion = {{"secret", "s"}};
	struct buf stored = {0};
	char value[16];
	struct unpack u;

	assert_int_equal(store_open(":memory:", &f.s, NULL), 0);
	rise_to_current(&f);
	assert_int_equal(put(NET_ROLE_ADMIN, &target_ops, target), PROTO_E_NOT_FOUND);
	assert_int_equal(put(NET_ROLE_ADMIN, &secret_ops, "{name: s, value: \"007\\r\\n\"}"), 0);
	assert_int_equal(put(NET_ROLE_ADMIN, &secret_ops, "{name: s, value: (kept), description: d}"), 0);
	assert_true(store_resource_part(f.s, "secret", "s", RESOURCE_SECRET, &stored));
	assert_true(unpack_str(unpack_key(kind_open(&u, &stored), "value"), value, sizeof value));
	assert_string_equal(value, "007\r\n");
	assert_int_equal(put(NET_ROLE_OPERATOR, &target_ops, target), PROTO_E_DENIED);
	assert_int_equal(put(NET_ROLE_ADMIN, &target_ops, target), 0);
	assert_int_equal(put(NET_ROLE_ADMIN, &target_ops, "{name: t, url: 'https://example.com'}"), PROTO_E_INVALID);
	assert_int_equal(apply(&f, &command_resource_delete_type, &deletion), PROTO_E_CONFLICT);
	unpack_free(&u);
	buf_free(&stored);
	f.s = store_close(f.s);
}

static void assert_no_secret_inside(const struct field *group)
{
	for (size_t i = 0; group->of && i < group->of->n; i++) {
		assert_false(group->of->fields[i].is_secret);
		assert_no_secret_inside(&group->of->fields[i]);
	}
}

static void every_field_is_stored_in_one_place(void **)
{
	for (size_t i = 0; kind_at(i); i++) {
		const struct kind_ops *ops = kind_ops_at(i);
		const struct kind *k = kind_at(i);

		assert_ptr_equal(ops->kind, k);
		assert_string_equal(k->fields[1].name, "name");
		assert_true(ops->plan || ops->limit > 0);
		for (const struct field *field = k->fields + 2; field < k->fields + k->n; field++) {
			bool is_owner = strcmp(field->name, "project") == 0;

			assert_true(ops->plan || is_owner ? !field->is_secret : field->in_specs != field->is_secret);
			assert_true(!is_owner || (!field->in_specs && ops->access.grants == ACCESS_OWNED));
			assert_no_secret_inside(field);
		}
	}
}

static void every_kind_verb_and_role(void **)
{
	for (size_t i = 0; kind_at(i); i++) {
		const char *kind = kind_at(i)->name;

		for (enum verb verb = 0; verb < VERBS; verb++) {
			bool is_public = verb != VERB_REPORT && verb != VERB_JOIN;
			struct principal who = {.is_relayed = true}; /* relaying must not add rights */

			assert_false(authorize(&(struct principal){0}, verb, kind, "a"));
			assert_int_equal(authorize(&who, verb, kind, "a"), verb == VERB_JOIN);
			who.role = NET_ROLE_ADMIN;
			assert_int_equal(authorize(&who, verb, kind, "a"), is_public);
			who.role = NET_ROLE_OPERATOR;
			assert_false(authorize(&who, verb, "unregistered", "a"));
			assert_true(!authorize(&who, verb, kind, "a") || (is_public && verb != VERB_ADMINISTER));
			who.role = NET_ROLE_VIEWER;
			/* Using a site relays a request, which has the viewer's role there. */
			assert_true(!authorize(&who, verb, kind, "a") || verb == VERB_READ ||
				    (verb == VERB_USE && kind_at(i) == &fleet_site_kind));
		}
	}
}

static bool is_gained(enum net_role role, struct delegation delegation, enum verb verb, const char *kind)
{
	const struct principal plain = {.role = role, .is_temporary = true};
	struct principal sent = plain, received = {.role = role};
	struct buf packed = {0};

	sent.delegation = delegation;
	principal_pack_grants(&sent, &packed);
	principal_read_grants(&received, &(struct message_bin){packed.data, packed.len});
	buf_free(&packed);
	return authorize_in(&received, verb, kind, "p") != authorize_in(&plain, verb, kind, "p");
}

static void a_delegation_adds_only_its_kind(void **)
{
	const struct delegation hub = {.is_hub = true}, identity = {.is_hub = true, .identity = true},
				secrets = {.is_hub = true, .secrets = true};

	for (size_t i = 0; kind_at(i); i++)
		for (enum verb verb = 0; verb < VERBS; verb++) {
			const char *kind = kind_at(i)->name;

			assert_false(is_gained(NET_ROLE_ADMIN, hub, verb, kind));
			assert_false(is_gained(NET_ROLE_OPERATOR, hub, verb, kind));
			assert_int_equal(is_gained(NET_ROLE_ADMIN, identity, verb, kind),
					 verb == VERB_WRITE && strcmp(kind, "identity-provider") == 0);
			assert_int_equal(is_gained(NET_ROLE_OPERATOR, secrets, verb, kind),
					 verb >= VERB_WRITE && verb <= VERB_OPERATE && strcmp(kind, "secret") == 0);
		}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_new_kind_refers_to_a_secret),
		cmocka_unit_test(every_field_is_stored_in_one_place),
		cmocka_unit_test(every_kind_verb_and_role),
		cmocka_unit_test(a_delegation_adds_only_its_kind),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
