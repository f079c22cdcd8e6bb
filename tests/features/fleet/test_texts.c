/* SPDX-License-Identifier: Apache-2.0
 * Seeded properties of the texts of a fleet: its scanners against the YAML parser, and escaped placeholders. */
#include "tests/features/fleet/scan_properties.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

constexpr unsigned ROUNDS = 30000;

static const char *const PARTS[] = {"a: ", "b: ",  "\"c\": ", "'a':", "\n", "\n", "\n", "\r\n", "  ",    " ",  "x",
				    "y",   "none", "\"",      "'",    "\\", "|",  ">-", "|+",   "#",     " #", "{",
				    "}",   ", ",   "---",     "...",  "&",  "*",  "- ", "\t",   "\"q\"", "''", ":"};

static const char *pick(const char *const *parts, size_t n, unsigned *seed)
{
	return parts[(size_t)rand_r(seed) % n];
}

static void generate_secrets(unsigned *seed, struct buf *ret)
{
	static const char *const starts[] = {"a: ", "a: x\nb: ", "{a: ", "{\"b\":\"x\", c: ", "b: |\n  x\n", ""};
	const char *start = pick(starts, ARRAY_LEN(starts), seed);

	ret->len = 0;
	buf_printf(ret, "%s", start);
	for (int i = rand_r(seed) % 7; i >= 0; i--)
		buf_printf(ret, "%s", pick(PARTS, ARRAY_LEN(PARTS), seed));
	buf_printf(ret, "%s%c", start[0] == '{' ? "}" : "", '\0');
}

static void a_merge_changes_no_value(void **)
{
	struct buf text = {0};
	unsigned seed = 1, merges = 0;

	for (unsigned round = 0; round < ROUNDS; round++) {
		generate_secrets(&seed, &text);
		merges += check_merged_secrets("a: 1\nz: 2", (char *)text.data);
		merges += check_merged_secrets((char *)text.data, "z: 2\n");
	}
	assert_true(merges > ROUNDS / 10);
	buf_free(&text);
}

static void only_an_unquoted_none_removes(void **)
{
	struct buf merged = {0};

	assert_true(scan_merge_site_secrets("{\"a\":\"1\", b: 2, c: 3}",
					    "---\n# note\nb: none # gone\nc: 'none'\nd: none", &merged));
	buf_append(&merged, "", 1);
	assert_string_equal(merged.data, "a: \"1\"\nc: 'none'\n");
	buf_free(&merged);
}

static void no_spelling_of_a_secret_stays_visible(void **)
{
	static const char *const values[] = {"hunter2",           "a, hunter2 # c",      "'it''s\n  hunter2'",
					     "\"a\\\" hunter2\"", "|\n  a\n\n  hunter2", ">-\n   hunter2\n   b",
					     "a\n  hunter2",      "\n  hunter2",         "${HOME}hunter2"};
	static const char *const keys[] = {"value: ", "\"value\": ", "'value' : "};
	static const char *const kinds[] = {"kind: secret\n", "\"kind\": 'secret'\r\n"};
	static const char *const others[] = {"", "kind: vm\nname: v\n---\n", "{kind: project, name: p}\n--- # c\n"};
	unsigned seed = 1;

	for (unsigned round = 0; round < ROUNDS / 30; round++) {
		const char *kind = pick(kinds, ARRAY_LEN(kinds), &seed);
		struct buf text = {0}, hidden = {0};
		bool is_first = rand_r(&seed) % 2;

		buf_printf(&text, "%s%s", pick(others, ARRAY_LEN(others), &seed), is_first ? kind : "");
		buf_printf(&text, "%s", pick(keys, ARRAY_LEN(keys), &seed));
		buf_printf(&text, "%s\nname: shown\n%s%c", pick(values, ARRAY_LEN(values), &seed), is_first ? "" : kind,
			   '\0');
		assert_int_equal(fleet_check_documents((char *)text.data, nullptr, &(struct err){0}), 0);
		check_private_scalars((char *)text.data, &hidden);
		assert_null(strstr((char *)hidden.data, "hunter2"));
		assert_non_null(strstr((char *)hidden.data, "name: shown"));
		assert_int_equal(fleet_check_documents((char *)hidden.data, nullptr, &(struct err){0}), 0);
		buf_free(&text);
		buf_free(&hidden);
	}
}

static void scalars_stay_inside_any_text(void **)
{
	static const char *const keys[] = {
		"kind: secret\n", "value: ", "user-data: ", "\n---\n", "{kind: user, ", "totp-secret:"};
	unsigned seed = 1;

	for (unsigned round = 0; round < ROUNDS; round++) {
		struct buf text = {0}, hidden = {0};

		for (int i = rand_r(&seed) % 12; i >= 0; i--)
			buf_printf(&text, "%s",
				   rand_r(&seed) % 2 ? pick(keys, ARRAY_LEN(keys), &seed)
						     : pick(PARTS, ARRAY_LEN(PARTS), &seed));
		buf_append(&text, "", 1);
		check_private_scalars((char *)text.data, &hidden);
		buf_free(&text);
		buf_free(&hidden);
	}
}

/* Checks the description that a site gets from @text, and the level that it needs for that. */
static void assert_rendered(const char *text, bool has_escapes, const char *expected, uint32_t level)
{
	struct buf yaml = {0}, values = {0}, out = {0}, parsed = {0};
	struct pack v = {.out = &values}, p = {.out = &out};
	char found[NAME_BYTES_MAX] = "";
	struct unpack given, rendered;

	buf_printf(&yaml, "{kind: project, name: p, description: '%s'}%c", text, '\0');
	pack_map(&v);
	pack_kv_str(&v, "values.a", "A");
	pack_kv_str(&v, has_escapes ? FLEET_ESCAPES_KEY : "other", "true");
	pack_end(&v);
	pack_map(&p);
	assert_int_equal(fleet_render((struct message_bin){yaml.data, yaml.len - 1},
				      fleet_open(&given, fleet_view(&values)), &p, &(struct err){0}),
			 0);
	pack_end(&p);
	assert_true(
		unpack_str(unpack_key(unpack_at(unpack_key(fleet_open(&rendered, fleet_view(&out)), "documents"), 0),
				      "description"),
			   found, sizeof found));
	assert_string_equal(found, expected);
	assert_int_equal(fleet_check_documents((char *)yaml.data, &parsed, &(struct err){0}), 0);
	assert_int_equal(fleet_level_needed(&parsed), level);
	unpack_free(&given);
	unpack_free(&rendered);
	buf_free(&yaml);
	buf_free(&values);
	buf_free(&out);
	buf_free(&parsed);
}

static void a_pair_of_dollars_escapes_only_a_placeholder(void **)
{
	assert_rendered("$$ $${HOME} $$$a ${values.a}$", true, "$$ $${HOME} $$$a A$", 0);
	assert_rendered("$${values.a} $$${values.a} $$$${site.x", true, "${values.a} $A $${site.x", 23);
	assert_rendered("$${ value.a}", true, "${ value.a}", 23);
	assert_rendered("$${values.a}", false, "$A", 23);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_merge_changes_no_value), cmocka_unit_test(only_an_unquoted_none_removes),
		cmocka_unit_test(no_spelling_of_a_secret_stays_visible), cmocka_unit_test(scalars_stay_inside_any_text),
		cmocka_unit_test(a_pair_of_dollars_escapes_only_a_placeholder)};

	return cmocka_run_group_tests(tests, nullptr, nullptr);
}
