/* SPDX-License-Identifier: Apache-2.0
 * Tables of results: each source and modifier packs what it promises, and the checker finds each contradiction. */
#include "proto/result.h"
#include "proto/unpack.h"

#include <math.h>
#include <setjmp.h>
#include <stdarg.h>
#include <string.h>

#include <cmocka.h>

#define KEY(...)   (&(struct result){"R", (const struct result_key[]){{.name = __VA_ARGS__}, {0}}})
#define ROW(...)   (&(struct row){__VA_ARGS__})
#define ONE_SECOND "'1970-01-01T00:00:01.000Z'"

struct part {
	int8_t n;
};

struct row {
	char chars[8], words[2][4];
	const char *text;
	bool flag;
	uint8_t count;
	uint64_t big;
	int16_t small;
	float narrow;
	double wide[2];
	struct part part, parts[2];
	const struct part *other;
};

#define S struct part
static const struct result_key part_keys[] = {{"n", RESULT_INTEGER, FROM(n)}, {0}};
#undef S
static const struct result part_result = {"Part", part_keys};

/* Returns the value in @packed as JSON with single quotes and no spaces, until the next call. Frees @packed. */
static const char *take_json(struct buf *packed)
{
	static char text[512];
	struct buf json = {0};
	struct unpack u;
	size_t n = 0;

	assert_int_equal(unpack_open(&u, packed->data, packed->len), 0);
	unpack_json(u.root, -1, &json);
	assert_true(json.len < sizeof text);
	for (size_t i = 0; i < json.len; i++)
		if (json.data[i] != ' ' && json.data[i] != '\n')
			text[n++] = (char)(json.data[i] == '"' ? '\'' : json.data[i]);
	text[n] = '\0';
	unpack_free(&u);
	buf_free(&json);
	buf_free(packed);
	return text;
}

/* Asserts that the checker reports exactly @expected of @packed. */
static void assert_faults(const struct result *r, const struct buf *packed, const char *expected)
{
	struct buf faults = {0};
	struct unpack u;

	assert_int_equal(unpack_open(&u, packed->data, packed->len), 0);
	result_check(r, u.root, &faults);
	buf_append(&faults, "", 1);
	assert_string_equal((const char *)faults.data, expected);
	unpack_free(&u);
	buf_free(&faults);
}

/* Also asserts that the table is sound, and agrees with what it has packed. */
static void assert_packs(const struct result *r, const struct row *row, const char *expected)
{
	struct buf packed = {0}, all = {0};

	result_collect(r, &all);
	buf_free(&all);
	result_encode(r, row, &packed);
	assert_faults(r, &packed, "");
	assert_string_equal(take_json(&packed), expected);
}

#define S struct row

static void scalars_are_read(void **)
{
	assert_packs(KEY("k", RESULT_STRING, FROM(chars)), ROW(.chars = "a"), "{'k':'a'}");
	assert_packs(KEY("k", RESULT_STRING, FROM(text)), ROW(.text = ""), "{'k':''}");
	assert_packs(KEY("k", RESULT_BOOLEAN, FROM(flag)), ROW(.count = 1), "{'k':false}");
	assert_packs(KEY("k", RESULT_BOOLEAN, FROM(text)), ROW(.text = "a"), "{'k':true}");
	assert_packs(KEY("k", RESULT_INTEGER, FROM(count)), ROW(.count = 200, .flag = true), "{'k':200}");
	assert_packs(KEY("k", RESULT_INTEGER, FROM(small)), ROW(.small = INT16_MIN), "{'k':-32768}");
	assert_packs(KEY("k", RESULT_UINT64, FROM(big)), ROW(.big = UINT64_MAX), "{'k':18446744073709551615}");
	assert_packs(KEY("k", RESULT_NUMBER, FROM(narrow)), ROW(.narrow = 0.5F), "{'k':0.5}");
	assert_packs(KEY("k", RESULT_NUMBER, FROM(wide[0]), .rounded_by = floor), ROW(.wide = {2.5}), "{'k':2}");
	assert_packs(KEY("k", RESULT_TIME, FROM(big)), ROW(.big = USEC_PER_SEC), "{'k':" ONE_SECOND "}");
}

static void pointers_and_lists_are_followed(void **)
{
	static const struct part parts[] = {{-1}, {2}};
	const struct result same = {"Same", (const struct result_key[]){{"c", RESULT_INTEGER, FROM(count)}, {0}}};
	const struct row *row = ROW(.words = {"a", ""}, .count = 2, .part = {3}, .parts = {{4}, {5}}, .other = parts);

	assert_packs(KEY("k", RESULT_INTEGER, VIA(other, n)), row, "{'k':-1}");
	assert_packs(KEY("k", RESULT_INTEGER | OR_NULL, VIA(other, n)), ROW(), "{'k':null}");
	assert_packs(KEY("k", RESULT_OBJECT, FROM(part), .of = &part_result), row, "{'k':{'n':3}}");
	assert_packs(KEY("k", RESULT_OBJECT, BEHIND(other), .of = &part_result), row, "{'k':{'n':-1}}");
	assert_packs(KEY("", RESULT_KEYS, FROM(part), .of = &part_result), row, "{'n':3}");
	assert_packs(KEY("k", RESULT_OBJECT, .of = &same), row, "{'k':{'c':2}}");
	assert_packs(KEY("k", RESULT_STRING | AS_LIST | OR_NULL, EACH(words, count)), row, "{'k':['a','']}");
	assert_packs(KEY("k", RESULT_OBJECT | AS_LIST, EACH(parts, count), .of = &part_result), row,
		     "{'k':[{'n':4},{'n':5}]}");
	assert_packs(KEY("k", RESULT_OBJECT | AS_LIST, EACH_BEHIND(other, count), .of = &part_result), row,
		     "{'k':[{'n':-1},{'n':2}]}");
}

static void empty_values_follow_the_modifiers(void **)
{
	assert_packs(KEY("k", RESULT_STRING | OR_NULL, FROM(chars)), ROW(), "{'k':null}");
	assert_packs(KEY("k", RESULT_STRING | OR_ABSENT, FROM(text)), ROW(), "{}");
	assert_packs(KEY("k", RESULT_BOOLEAN | OR_ABSENT, FROM(flag)), ROW(), "{}");
	assert_packs(KEY("k", RESULT_INTEGER | OR_NULL, FROM(big)), ROW(), "{'k':null}");
	assert_packs(KEY("k", RESULT_INTEGER | MAY_LACK, FROM(big)), ROW(), "{'k':0}");
	assert_packs(KEY("k", RESULT_TIME | OR_NULL, FROM(big)), ROW(), "{'k':null}");
	assert_packs(KEY("k", RESULT_STRING | AS_LIST, EACH(words, count)), ROW(), "{'k':[]}");
	assert_packs(KEY("k", RESULT_STRING | AS_LIST | OR_NULL, EACH(words, count)), ROW(), "{'k':null}");
	assert_packs(KEY("k", RESULT_STRING | AS_LIST | OR_ABSENT, EACH(words, count)), ROW(), "{}");
	assert_packs(KEY("k", RESULT_INTEGER | OR_UNKNOWN, FROM(small)), ROW(.small = -1), "{'k':null}");
	assert_packs(KEY("k", RESULT_NUMBER | AS_LIST | OR_UNKNOWN, EACH(wide, count)),
		     ROW(.wide = {NAN, 0}, .count = 2), "{'k':[null,0]}");
}

static void conditions_omit_or_nullify(void **)
{
	assert_packs(KEY("k", RESULT_INTEGER, FROM(big), WHEN(text)), ROW(.text = "", .big = 1), "{}");
	assert_packs(KEY("k", RESULT_INTEGER, FROM(big), WHEN(other)), ROW(.other = &(struct part){0}), "{'k':0}");
	assert_packs(KEY("k", RESULT_INTEGER, FROM(big), KNOWN(flag)), ROW(.big = 1), "{'k':null}");
	assert_packs(KEY("k", RESULT_INTEGER, FROM(big), KNOWN(flag)), ROW(.flag = true), "{'k':0}");
	assert_packs(KEY("", RESULT_KEYS, FROM(part), WHEN(flag), .of = &part_result), ROW(), "{}");
}

static void put_numbers(const void *row, struct result_out *out)
{
	for (uint64_t i = 0; i < ((const struct row *)row)->count; i++)
		result_put_u64(out, i);
}

static void put_packed(const void *, struct result_out *out)
{
	uint8_t values[] = {1, 2};

	result_put_packed(out, &(struct buf){.data = values, .len = sizeof values});
}

static void put_copy(const void *, struct result_out *out)
{
	static const uint8_t list[] = {0x92, 1, 2};
	struct unpack u;

	assert_int_equal(unpack_open(&u, list, sizeof list), 0);
	result_put_copy(out, u.root);
	unpack_free(&u);
}

static void put_bin(const void *, struct result_out *out)
{
	result_put_bin(out, "\xab", 1);
}

static void put_map(const void *row, struct result_out *out)
{
	struct pack *p = result_put_value(out);

	pack_map(p);
	pack_key(p, "a");
	result_pack(p, &part_result, &((const struct row *)row)->part);
	pack_end(p);
}

static void functions_put_values(void **)
{
	assert_packs(KEY("k", RESULT_INTEGER | OR_NULL, .put = put_numbers), ROW(), "{'k':null}");
	assert_packs(KEY("k", RESULT_INTEGER | OR_NULL, .put = put_numbers), ROW(.count = 1), "{'k':0}");
	assert_packs(KEY("k", RESULT_INTEGER | AS_LIST, .put = put_numbers), ROW(.count = 2), "{'k':[0,1]}");
	assert_packs(KEY("k", RESULT_INTEGER | AS_LIST, .put = put_packed), ROW(), "{'k':[1,2]}");
	assert_packs(KEY("k", RESULT_INTEGER | AS_LIST, .put = put_copy), ROW(), "{'k':[1,2]}");
	assert_packs(KEY("k", RESULT_ANY, .put = put_copy), ROW(), "{'k':[1,2]}");
	assert_packs(KEY("k", RESULT_BINARY, .put = put_bin), ROW(), "{'k':'ab'}");
	assert_packs(KEY("k", RESULT_MAP, .put = put_map, .of = &part_result), ROW(), "{'k':{'a':{'n':0}}}");
}

static void packing_stops_at_streams(void **)
{
	static const struct result_key keys[] = {
		{"first", RESULT_INTEGER, FROM(count)},
		{"items", .type = RESULT_INTEGER | AS_STREAM},
		{"skipped", RESULT_INTEGER | AS_STREAM, WHEN(flag)},
		{"", RESULT_KEYS | AS_STREAM, .of = &part_result},
		{"last", RESULT_INTEGER, FROM(count)},
		{0},
	};
	static const struct result r = {"R", keys};
	struct buf packed = {0};
	struct pack p = {.out = &packed};
	unsigned position = 0;

	assert_false(result_pack_until(&p, &r, ROW(.count = 1), &position));
	pack_u64(&p, 2);
	assert_false(result_pack_until(&p, &r, ROW(), &position));
	result_pack_keys(&p, &part_result, &(struct part){3});
	assert_true(result_pack_until(&p, &r, ROW(.count = 4), &position));
	assert_faults(&r, &packed, "");
	assert_string_equal(take_json(&packed), "{'first':1,'items':[2],'n':3,'last':4}");
}

/* Packs @row by @actual, and checks it against @claimed. */
static void assert_contradicts(const struct result *actual, const struct row *row, const struct result *claimed,
			       const char *expected)
{
	struct buf packed = {0};

	result_encode(actual, row, &packed);
	assert_faults(claimed, &packed, expected);
	buf_free(&packed);
}

static void contradictions_are_found(void **)
{
	static const char mistyped[] = "R.k has another type or value\n";
	const struct result *text = KEY("k", RESULT_STRING | OR_NULL, FROM(text)),
			    *other = KEY("x", RESULT_INTEGER, FROM(big));
	const struct row *row = ROW(.text = "up", .words = {"a"}, .count = 1);

	for (unsigned type = RESULT_TIME; type <= RESULT_OBJECT; type++)
		assert_contradicts(text, row, KEY("k", type), mistyped);
	assert_contradicts(KEY("k", RESULT_INTEGER, FROM(big)), row, KEY("k", RESULT_STRING), mistyped);
	assert_contradicts(text, row, KEY("k", RESULT_STRING, .values = "down|up"), "");
	assert_contradicts(text, row, KEY("k", RESULT_STRING, .values = "upper|u"),
			   "R.k has another type or value: 'up'\n");
	assert_contradicts(text, ROW(), KEY("k", RESULT_STRING), "R.k is null\n");
	assert_contradicts(text, row, KEY("k", RESULT_STRING | AS_LIST), "R.k is not a list\n");
	assert_contradicts(KEY("k", RESULT_STRING | AS_LIST, EACH(words, count)), row,
			   KEY("k", RESULT_INTEGER | AS_LIST), mistyped);
	assert_contradicts(other, row, text, "R.k is missing\nR.x is not declared\n");
	assert_contradicts(other, row, nullptr, "(empty).x is not declared\n");
	assert_contradicts(other, row, KEY("", RESULT_KEYS, .kind = "vm"), "");
	assert_contradicts(other, row, KEY("", RESULT_KEYS | MAY_LACK, .of = &part_result), "R.x is not declared\n");
	assert_contradicts(KEY("k", RESULT_OBJECT, .of = other), row, KEY("k", RESULT_OBJECT, .of = &part_result),
			   "Part.n is missing\nPart.x is not declared\n");
	assert_contradicts(KEY("k", RESULT_MAP, .put = put_map), row,
			   KEY("k", RESULT_MAP, .of = KEY("n", RESULT_STRING)), "R.n has another type or value\n");
	assert_faults(text, &(struct buf){.data = (uint8_t[]){1}, .len = 1}, "R is not a map\n");
}

static void assert_schema_has(const struct result *r, const char *expected)
{
	struct buf packed = {0};
	const char *json;

	result_pack_schema(&(struct pack){.out = &packed}, r);
	json = take_json(&packed);
	if (!strstr(json, expected))
		fail_msg("%s lacks %s", json, expected);
}

static void schemas_follow_the_keys(void **)
{
	assert_schema_has(KEY("k", RESULT_TIME),
			  "'required':['k'],'properties':{'k':{'type':'string','format':'date-time'}}");
	assert_schema_has(KEY("k", RESULT_STRING | MAY_LACK), "'required':[]");
	assert_schema_has(KEY("k", RESULT_STRING | OR_NULL, .values = "a|b"), "'enum':['a','b',null],'nullable':true");
	assert_schema_has(KEY("k", RESULT_OBJECT | AS_STREAM, .of = &part_result),
			  "'type':'array','items':{'$ref':'#/components/schemas/Part'}");
	assert_schema_has(KEY("", RESULT_KEYS, .of = &part_result), "'required':['n']");
	assert_schema_has(KEY("", RESULT_KEYS, WHEN(flag), .of = &part_result), "'required':[],'properties':{'n':");
	assert_schema_has(KEY("k", RESULT_INTEGER, COLUMN(2, "K", COLUMN_SIZE)),
			  "'x-kedge-column':{'position':2,'title':'K','format':'size'}");
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(scalars_are_read),
		cmocka_unit_test(pointers_and_lists_are_followed),
		cmocka_unit_test(empty_values_follow_the_modifiers),
		cmocka_unit_test(conditions_omit_or_nullify),
		cmocka_unit_test(functions_put_values),
		cmocka_unit_test(packing_stops_at_streams),
		cmocka_unit_test(contradictions_are_found),
		cmocka_unit_test(schemas_follow_the_keys),
	};

	return cmocka_run_group_tests(tests, nullptr, nullptr);
}
