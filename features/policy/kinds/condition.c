/* SPDX-License-Identifier: Apache-2.0
 * Tests conditions. A value of a condition is read by the field that it is compared with, so 1GiB equals 1024MiB. */
#include "features/policy/kinds/condition.h"

#include "features/policy/kinds/range.h"
#include "proto/resource/internal.h"
#include "proto/resource/size.h"
#include "proto/resource/table.h"

#include <stdio.h>
#include <string.h>

#define TEXT_BYTES 256 /* longer values are cut, and then equal no value of a condition */

#define S struct condition_value
static const struct field value_fields[] = {
	{"value", "as it would be written in a file", TEXT(value), .required = true, .example = "lan"}};
static const struct kind value_kind = {"value", "a value", "a value of a field", FIELDS(value_fields)};
#undef S

#define S struct condition
static const struct field fields[] = {
	{"field", "spec.PATH or status.PATH; a path through a list means each of its items", TEXT(field),
	 .required = true, .example = "spec.disks.replicas"},
	{"equals", "the required value", TEXT(equals), .example = "uefi"},
	{"at-least", "a number, a size or a duration", TEXT(at_least), .example = "2"},
	{"at-most", "a number, a size or a duration", TEXT(at_most), .example = "26h"},
	{"one-of", "the allowed values", LIST(one_of, value_kind), .by_name = true, .example = "[lan, shop]"},
	{"none-of", "the forbidden values", LIST(none_of, value_kind), .by_name = true, .example = "[any]"},
	{"is", "whether the field must have a value; in a list, in any item", ENUM(is, "set", "unset"),
	 .example = "set"},
};
const struct kind condition_kind = {"condition", "a condition", "a requirement on one field", FIELDS(fields)};
#undef S

/* One value, as a spec with one field. */
struct scalar {
	uint64_t said;
	union {
		uint64_t number; /* smaller types are in its first bytes */
		char text[TEXT_BYTES];
	};
};

/* ---- fields and values ---- */

const char *condition_spec_path(const struct condition *c)
{
	return strncmp(c->field, "spec.", 5) == 0 ? c->field + 5 : NULL;
}

/* Copy the first part of @path, and return the rest. */
static const char *split(const char *path, char ret[CONDITION_TEXT_BYTES])
{
	size_t n = strcspn(path, ".");

	CHECK(n < CONDITION_TEXT_BYTES);
	memcpy(ret, path, n);
	ret[n] = '\0';
	return path + n + (path[n] != '\0');
}

static const struct field *find_field(const struct kind *k, const char *path)
{
	char name[CONDITION_TEXT_BYTES];
	const char *rest = split(path, name);
	const struct field *f = kind_field(k, name);

	if (!f || f->is_secret || f->type == FIELD_KIND || f->type == FIELD_LATER)
		return NULL;
	if (f->type == FIELD_MAP)
		return rest[0] ? f : NULL;
	if (rest[0])
		return f->of ? find_field(f->of, rest) : NULL;
	return f;
}

bool condition_is_list(const struct condition *c, const struct kind *k)
{
	const struct field *f = condition_spec_path(c) ? find_field(k, condition_spec_path(c)) : NULL;

	return f && f->type == FIELD_NAMES;
}

static bool is_numeric(const struct field *f)
{
	return f->type == FIELD_U32 || f->type == FIELD_SIZE || f->type == FIELD_DURATION;
}

static bool holds_range(const struct field *f)
{
	static const char *const names[] = {"from", "to", "port", "address", "gateway", "server", "subnet"};

	for (size_t i = 0; f && f->type == FIELD_TEXT && i < ARRAY_LEN(names); i++)
		if (strcmp(f->name, names[i]) == 0)
			return true;
	return false;
}

/* How the values of @c are read into a struct scalar. A status has no table, so its types follow from the tests. */
static struct field type_of(const struct condition *c, const struct kind *k)
{
	const struct field *f = condition_spec_path(c) ? find_field(k, condition_spec_path(c)) : NULL;
	struct field type = {.name = c->field,
			     .type = FIELD_TEXT,
			     .offset = offsetof(struct scalar, text),
			     .size = TEXT_BYTES,
			     .max = INT64_MAX};
	const char *suffix = strrchr(c->field, '_');

	if (f && (is_numeric(f) || f->type == FIELD_BOOL || f->type == FIELD_ENUM)) {
		type.type = f->type;
		type.choices = f->choices;
		type.max = f->type == FIELD_U32 ? UINT32_MAX : INT64_MAX;
	} else if (!f && (c->at_least[0] || c->at_most[0])) {
		type.type = suffix && strcmp(suffix, "_sec") == 0 ? FIELD_DURATION : FIELD_SIZE;
	}
	return type;
}

static bool read_scalar(const struct field *type, const char *text, struct scalar *ret, struct mistake *m)
{
	memset(ret, 0, sizeof *ret);
	return field_read_text(type, text, ret, m) == 0;
}

static bool can_read(const struct field *type, const char *text, struct mistake *m)
{
	struct scalar ignored;

	return !text[0] || read_scalar(type, text, &ignored, m);
}

static bool has_valid_values(const struct condition *c, const struct field *type, struct mistake *m)
{
	for (size_t i = 0; i < CONDITION_VALUES_MAX; i++)
		if (!can_read(type, c->one_of[i].value, m) || !can_read(type, c->none_of[i].value, m))
			return false;
	return can_read(type, c->equals, m) && can_read(type, c->at_least, m) && can_read(type, c->at_most, m);
}

static bool is_empty_range(const struct condition *c, const struct field *type)
{
	struct scalar least, most;
	struct mistake ignored;

	return c->at_least[0] && c->at_most[0] && read_scalar(type, c->at_least, &least, &ignored) &&
	       read_scalar(type, c->at_most, &most, &ignored) && least.number > most.number;
}

static bool needs_value(const struct condition *c)
{
	return c->equals[0] || c->at_least[0] || c->at_most[0] || c->n_one_of;
}

int condition_check(const struct condition *c, const struct kind *k, const struct msgpack_object *at, struct mistake *m)
{
	const struct field *f = condition_spec_path(c) ? find_field(k, condition_spec_path(c)) : NULL;
	bool compares = needs_value(c) || c->n_none_of;
	struct field type = type_of(c, k);
	struct mistake inner;

	if (!f && strncmp(c->field, "status.", 7) != 0)
		return mistake_set(m, at, "unknown field '%s': write spec.PATH (kedge explain %s) or status.PATH",
				   c->field, k->name);
	if (!compares && !c->is[0])
		return mistake_set(m, at, "a condition needs equals, at-least, at-most, one-of, none-of or is");
	if (f && f->of && compares)
		return mistake_set(m, at, "%s has fields of its own; name one, such as %s", c->field,
				   f->of->fields->name);
	if ((c->at_least[0] || c->at_most[0]) && !is_numeric(&type))
		return mistake_set(m, at, "%s is not a number, a size or a duration", c->field);
	if (is_empty_range(c, &type))
		return mistake_set(m, at, "at-least is greater than at-most, so no value of %s can pass", c->field);
	return has_valid_values(c, &type, &inner) ? 0 : mistake_set(m, at, "%s", inner.text);
}

void condition_pack_value(const struct condition *c, const struct kind *k, struct pack *p)
{
	struct field type = type_of(c, k);
	struct scalar value;

	(void)read_scalar(&type, c->equals, &value, &(struct mistake){0});
	field_pack(&type, &value, p);
}

/* ---- testing ---- */

/* A condition, prepared once for all values of an object. */
struct test {
	const struct condition *c;
	struct field type;
	bool is_string, is_range;
	const struct operands {
		struct scalar equals, at_least, at_most, one_of[CONDITION_VALUES_MAX], none_of[CONDITION_VALUES_MAX];
	} *operands;
	struct buf *passed, *failed;
	struct buf description, value;
	size_t n_values, n_set;
};

/* Where a value is. Few values get a line, so the text is built on demand. */
struct label {
	const struct label *parent;
	const char *name, *item;
};

static void read_operand(const struct field *type, const char *text, struct scalar *ret)
{
	struct mistake ignored;

	ret->number = 0;
	if (text[0])
		(void)read_scalar(type, text, ret, &ignored);
}

static void read_operands(const struct condition *c, const struct field *type, struct operands *ret)
{
	read_operand(type, c->equals, &ret->equals);
	read_operand(type, c->at_least, &ret->at_least);
	read_operand(type, c->at_most, &ret->at_most);
	for (size_t i = 0; i < CONDITION_VALUES_MAX; i++) {
		read_operand(type, c->one_of[i].value, &ret->one_of[i]);
		read_operand(type, c->none_of[i].value, &ret->none_of[i]);
	}
}

static int compare(const struct test *t, const struct scalar *value, const struct scalar *other)
{
	if (t->is_string)
		return strcmp(value->text, other->text);
	return (value->number > other->number) - (value->number < other->number);
}

static bool is_among(const struct test *t, const struct scalar *value, enum range_relation relation,
		     const struct scalar *list, size_t n)
{
	for (size_t i = 0; i < n; i++)
		if (t->is_range ? range_matches(value->text, relation, list[i].text) : compare(t, value, &list[i]) == 0)
			return true;
	return false;
}

static bool passes(const struct test *t, const char *text)
{
	const struct operands *o = t->operands;
	const struct condition *c = t->c;
	struct mistake ignored;
	struct scalar v;

	if (text[0] && strcmp(c->is, "unset") == 0)
		return false;
	if (!text[0] || !read_scalar(&t->type, text, &v, &ignored))
		return !needs_value(c);
	return (!c->equals[0] || is_among(t, &v, RANGE_EQUALS, &o->equals, 1)) &&
	       (!c->at_least[0] || compare(t, &v, &o->at_least) >= 0) &&
	       (!c->at_most[0] || compare(t, &v, &o->at_most) <= 0) &&
	       (!c->n_one_of || is_among(t, &v, RANGE_WITHIN, o->one_of, c->n_one_of)) &&
	       !is_among(t, &v, RANGE_OVERLAPS, o->none_of, c->n_none_of);
}

static void describe(const struct condition *c, struct buf *ret)
{
	const char *separator = "";

	for (const struct field *f = fields + 1; f < fields + ARRAY_LEN(fields); f++) {
		if (!value_is_set(f, c))
			continue;
		buf_printf(ret, "%s%s: ", separator, f->name);
		value_add(f, c, ret);
		separator = ", ";
	}
}

static void add_label(const struct label *label, struct buf *ret)
{
	if (label->parent) {
		add_label(label->parent, ret);
		buf_append(ret, ".", 1);
	}
	buf_append(ret, label->name, strlen(label->name));
	if (label->item)
		buf_printf(ret, "[%.63s]", label->item);
}

static void add_line(struct test *t, bool has_passed, const struct label *label, const char *text)
{
	struct buf *out = has_passed ? t->passed : t->failed;

	if (!out || (has_passed && out->len > CONDITION_EVIDENCE_BYTES))
		return;
	if (t->description.len == 0)
		describe(t->c, &t->description);
	add_label(label, out);
	buf_printf(out, " is %s (", text[0] ? text : "not set");
	buf_append(out, t->description.data, t->description.len);
	buf_append(out, ")\n", 2);
}

static void test_value(struct test *t, const struct label *label, const char *value)
{
	char text[TEXT_BYTES];

	text_fit(text, sizeof text, value);
	t->n_values++;
	t->n_set += text[0] != '\0';
	add_line(t, passes(t, text_line(text)), label, text);
}

/* @key selects the entry of a map. */
static void test_member(struct test *t, const struct field *f, const void *spec, const char *key,
			const struct label *label)
{
	t->value.len = 0;
	for (size_t i = 0; f->type == FIELD_MAP && i < MEMBER_AT(uint32_t, spec, f->count); i++)
		if (strcmp(ENTRY_NAME(f, spec, i), key) == 0)
			buf_printf(&t->value, "%s", ENTRY_TEXT(f, spec, i));
	if (f->type != FIELD_MAP && (!t->c->is[0] || value_is_used(f, spec)))
		value_add(f, spec, &t->value);
	buf_append(&t->value, "", 1);
	test_value(t, label, (char *)t->value.data);
}

/* A condition on rules is about what they allow. */
static bool is_skipped(const struct field *f, const void *spec, uint32_t i, const char *path)
{
	return f->of == &firewall_rule_kind &&
	       ((const struct firewall_rule *)(const void *)ITEM_AT(f, spec, i))->deny && strcmp(path, "deny") != 0;
}

static void walk_spec(struct test *t, const struct kind *k, const void *spec, const char *path,
		      const struct label *parent)
{
	char name[CONDITION_TEXT_BYTES];
	const char *rest = split(path, name);
	const struct field *f = kind_field(k, name);
	uint32_t n = f->count ? MEMBER_AT(uint32_t, spec, f->count) : 1;
	struct label label = {parent, f->of ? name : path, NULL};

	if (f->type != FIELD_NAMES && !(f->of && rest[0])) {
		test_member(t, f, spec, rest, &label);
		return;
	}
	if (n == 0 && !t->c->is[0] && k == &firewall_rule_kind && firewall_rule_opens_ports(spec))
		test_value(t, &label, RANGE_ANY); /* a rule without ports allows all */
	for (uint32_t i = 0; i < n; i++) {
		if (is_skipped(f, spec, i, rest))
			continue;
		if (f->type == FIELD_LIST && strcmp(f->of->fields->name, "name") == 0)
			label.item = item_name(f, spec, i);
		if (f->of)
			walk_spec(t, f->of, ITEM_AT(f, spec, i), rest, &label);
		else
			test_value(t, &label, &MEMBER_AT(char, spec, f->offset + (size_t)i * NAME_BYTES_MAX));
	}
}

static void walk_status(struct test *t, const struct msgpack_object *o, const char *path)
{
	char name[CONDITION_TEXT_BYTES], string[TEXT_BYTES] = "";
	const char *rest = split(path, name);
	struct buf text = {0};

	if (unpack_is_array(o)) {
		for (size_t i = 0; i < unpack_count(o); i++)
			walk_status(t, unpack_at(o, i), path);
	} else if (path[0]) {
		walk_status(t, unpack_key(o, name), rest);
	} else if (!o || unpack_is_nil(o) || unpack_str(o, string, sizeof string)) {
		test_value(t, &(struct label){.name = t->c->field}, string);
	} else {
		unpack_json(o, -1, &text);
		buf_printf(&text, "%s%c", t->type.type == FIELD_DURATION ? "s" : "", '\0');
		test_value(t, &(struct label){.name = t->c->field}, (char *)text.data);
		buf_free(&text);
	}
}

void condition_test(const struct condition *c, const struct kind *k, const void *spec,
		    const struct msgpack_object *status, struct buf *ret_passed, struct buf *ret_failed)
{
	struct test t = {.c = c, .type = type_of(c, k), .passed = ret_passed, .failed = ret_failed};
	const char *path = condition_spec_path(c);
	char first[CONDITION_TEXT_BYTES];
	struct operands operands;

	read_operands(c, &t.type, &operands);
	t.operands = &operands;
	t.is_string = field_is_string(&t.type);
	t.is_range = path && holds_range(find_field(k, path));
	if (!path)
		walk_status(&t, status, split(c->field, first));
	else if (find_field(k, path)) /* unless only a later release knows it */
		walk_spec(&t, k, spec, path, &(struct label){.name = "spec"});
	if (t.n_set == 0 && strcmp(c->is, "set") == 0)
		add_line(&t, false, &(struct label){.name = c->field}, "");
	else if (t.n_values == 0)
		add_line(&t, true, &(struct label){.name = c->field}, "in an empty list");
	buf_free(&t.description);
	buf_free(&t.value);
}
