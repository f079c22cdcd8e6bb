/* SPDX-License-Identifier: Apache-2.0
 * Help, the reference page and the JSON Schema, from the tables of fields. */
#include "proto/resource/explain.h"

#include "proto/resource/internal.h"
#include "proto/resource/size.h"
#include "proto/resource/spec.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define PATH_BYTES   120
#define KEY_PATTERN  "^[A-Za-z0-9][A-Za-z0-9._/-]{0,62}$"
#define NAME_PATTERN "^[A-Za-z0-9][A-Za-z0-9._-]{0,62}$"

/* ---- in words ---- */

static void add_size_limits(const struct field *f, struct buf *ret)
{
	char min[32], max[32];

	size_write(f->min, min, sizeof min);
	size_write(f->max, max, sizeof max);
	buf_printf(ret, "a size from %s to %s", min, max);
}

static void add_list_type(const struct field *f, struct buf *ret)
{
	if (f->by_key && !f->of->fields->refers_to)
		buf_printf(ret, "a mapping of at most %llu names to their settings", (unsigned long long)f->max);
	else if (f->by_key)
		buf_printf(ret, "a mapping of at most %llu %ss (kedge %s ls) to their settings",
			   (unsigned long long)f->max, f->of->fields->refers_to, f->of->fields->refers_to);
	else
		buf_printf(ret, "a list of at most %llu items%s", (unsigned long long)f->max,
			   f->by_name ? ", each a mapping or just the value of its first field" : "");
}

static void add_type(const struct field *f, struct buf *ret)
{
	switch (f->type) {
	case FIELD_KIND:
		buf_printf(ret, "the literal %s", f->help);
		break;
	case FIELD_NAME:
		buf_printf(ret, "a name");
		if (f->refers_to)
			buf_printf(ret, " (kedge %s ls)", f->refers_to);
		break;
	case FIELD_NAMES:
		buf_printf(ret, "a list of at most %llu names", (unsigned long long)f->max);
		if (f->refers_to)
			buf_printf(ret, " (kedge %s ls)", f->refers_to);
		break;
	case FIELD_MAP:
		buf_printf(ret, "a mapping of at most %llu names to strings of at most %d bytes",
			   (unsigned long long)f->max, (int)ENTRY_BYTES(f) - NAME_BYTES_MAX - 1);
		break;
	case FIELD_LIST:
		add_list_type(f, ret);
		break;
	case FIELD_GROUP:
		buf_printf(ret, "a mapping");
		break;
	case FIELD_U32:
		buf_printf(ret, "a number from %llu to %llu", (unsigned long long)f->min, (unsigned long long)f->max);
		break;
	case FIELD_SIZE:
		add_size_limits(f, ret);
		break;
	case FIELD_TEXT:
		buf_printf(ret, "a string of at most %zu bytes", f->size - 1);
		break;
	case FIELD_BOOL:
		buf_printf(ret, "true or false");
		break;
	case FIELD_PATH:
		buf_printf(ret, "a path%s", f->may_be_inline ? ", or the text itself if it has a line break" : "");
		break;
	default:
		scalar_describe(f, ret);
	}
}

/* NULL: it is about the fields inside, or nothing can change. */
static const char *when_it_counts(const struct kind *k, const struct field *f)
{
	static const char *const words[] = {
		[COUNTS_AT_ONCE] = "immediately",
		[COUNTS_NEXT_START] = "at the next VM start",
		[COUNTS_NEVER] = "never (fixed at creation)",
		[COUNTS_FIRST_BOOT] = "at the guest's first boot",
	};

	for (size_t i = 0; f->counts == COUNTS_AT_ONCE && i < k->n; i++) /* it acts like the field that it replaces */
		if (k->fields[i].counts == COUNTS_NEXT_START && k->fields[i].instead &&
		    strcmp(k->fields[i].instead, f->name) == 0)
			return words[COUNTS_NEXT_START];
	return f->type == FIELD_GROUP || f->type == FIELD_KIND ? NULL : words[f->counts];
}

static void add_default(const struct kind *k, const struct field *f, struct buf *ret)
{
	const char *preset = f->default_help ? f->default_help : f->preset;

	buf_printf(ret, "%s%s", f->required ? "required" : preset ? "default " : "", preset ? preset : "");
	if (f->instead && kind_field(k, f->instead))
		buf_printf(ret, ", or %s", f->instead);
}

/* ---- one path ---- */

static const struct field *find_field(const struct kind *k, const char *name, size_t n)
{
	for (const struct field *f = k->fields; f < k->fields + k->n; f++)
		if (f->type != FIELD_LATER && strlen(f->name) == n && strncmp(f->name, name, n) == 0)
			return f;
	return NULL;
}

static void list_fields(const struct kind *k, const char *path, struct buf *ret)
{
	for (const struct field *f = k->fields; f < k->fields + k->n; f++)
		if (f->type != FIELD_LATER && f->type != FIELD_KIND)
			buf_printf(ret, "  %s.%-*s %s\n", path, (int)(28 - strlen(path)), f->name, f->help);
}

static void explain_field(const struct kind *k, const struct field *f, const char *path, struct buf *ret)
{
	buf_printf(ret, "%s: %s\n  ", path, f->help);
	add_type(f, ret);
	if (f->required || f->preset) {
		buf_printf(ret, "; ");
		add_default(k, f, ret);
	}
	buf_printf(ret, "\n");
	if (f->example)
		buf_printf(ret, "  for example %s: %s\n", f->name, f->example);
	if (when_it_counts(k, f))
		buf_printf(ret, "  a change takes effect: %s\n", when_it_counts(k, f));
	if (f->of)
		list_fields(f->of, path, ret);
}

static int no_such_field(const struct kind *k, const char *path, size_t n, struct err *e)
{
	struct buf names = {0};

	for (const struct field *f = k->fields; f < k->fields + k->n; f++)
		if (f->type != FIELD_LATER)
			buf_printf(&names, " %s", f->name);
	(void)err_set(e, -ENOENT, "unknown field '%.60s'; '%.*s' has:%.*s", path, (int)(n < 60 ? n : 60), path,
		      (int)names.len, (char *)names.data);
	buf_free(&names);
	return -ENOENT;
}

static void list_kinds(struct buf *ret)
{
	const struct kind *k;

	for (size_t i = 0; (k = kind_at(i)); i++)
		buf_printf(ret, "%-8s %s\n", k->name, k->help);
}

int explain_path(const char *path, struct buf *ret, struct err *e)
{
	size_t n = strcspn(path, ".");
	char name[PATH_BYTES];
	const struct field *f = NULL;
	const struct kind *k, *in = NULL;

	if (path[0] == '\0') {
		list_kinds(ret);
		return 0;
	}
	(void)snprintf(name, sizeof name, "%.*s", (int)(n < 60 ? n : 60), path);
	k = kind_named(name);
	if (!k)
		return err_set(e, -ENOENT, "unknown kind '%s' (kedge explain lists the kinds)", name);
	while (path[n] == '.' && path[n + 1]) {
		size_t length = strcspn(path + n + 1, ".");

		f = k ? find_field(k, path + n + 1, length) : NULL;
		if (!f)
			return k ? no_such_field(k, path, n, e)
				 : err_set(e, -ENOENT, "unknown field '%.60s'; '%.*s' has no subfields", path,
					   (int)(n < 60 ? n : 60), path);
		in = k;
		k = f->of;
		n += 1 + length;
	}
	(void)snprintf(name, sizeof name, "%.*s", (int)n, path);
	if (f) {
		explain_field(in, f, name, ret);
	} else {
		buf_printf(ret, "%s: %s\n", name, k->help);
		list_fields(k, name, ret);
	}
	return 0;
}

/* ---- the page ---- */

static void add_rows(const struct kind *k, const char *path, struct buf *ret)
{
	for (const struct field *f = k->fields; f < k->fields + k->n; f++) {
		char inner[PATH_BYTES];

		if (f->type == FIELD_LATER)
			continue;
		buf_printf(ret, "| `%s%s` | ", path, f->name);
		add_type(f, ret);
		buf_printf(ret, " | ");
		add_default(k, f, ret);
		buf_printf(ret, " | %s | %s |\n", when_it_counts(k, f) ? when_it_counts(k, f) : "",
			   f->type == FIELD_KIND ? "" : f->help);
		(void)snprintf(inner, sizeof inner, "%s%s%s.", path, f->name, f->type == FIELD_LIST ? "[]" : "");
		if (f->of && f->of != &vm_template_kind) /* that would repeat the table of the VM */
			add_rows(f->of, inner, ret);
	}
}

void explain_page(struct buf *ret)
{
	const struct kind *k;

	buf_printf(
		ret,
		"# Resource files\n\n"
		"The fields accepted by `kedge apply -f`. This page is generated from the tables in "
		"`proto/resource/`.\n"
		"`kedge explain vm.disks.size` prints the same information, and `kedge schema` prints a JSON "
		"Schema.\n\n"
		"Files are YAML, with documents separated by `---`. Write sizes as `512MiB` or `1.5GiB`, or as `512M`\n"
		"or `2G`; `10GB` is 10^10 bytes. Aliases and merge keys (`<<: *name`) work within a document.\n");
	for (size_t i = 0; (k = kind_at(i)); i++) {
		buf_printf(ret,
			   "\n"
			   "## %s\n\n"
			   "%s%s.\n\n"
			   "| Field | Type | Default | Change takes effect | Description |\n"
			   "|---|---|---|---|---|\n",
			   k->name, strncmp(k->help, "a ", 2) == 0 ? "A " : "",
			   k->help + (strncmp(k->help, "a ", 2) == 0 ? 2 : 0));
		add_rows(k, "", ret);
	}
}

/* ---- JSON Schema ---- */

static void pack_object(struct pack *p, const struct kind *k);
static void pack_object_from(struct pack *p, const struct kind *k, size_t first);

static void pack_types(struct pack *p, const char *one, const char *other)
{
	pack_key(p, "type");
	pack_array(p);
	pack_str(p, one);
	pack_str(p, other);
	pack_end(p);
}

static void pack_string(struct pack *p, const struct field *f)
{
	pack_kv_str(p, "type", "string");
	if (f->type == FIELD_DURATION)
		pack_kv_str(p, "pattern", "^([0-9]+(d|h|m|s|ms))+$");
	if (f->type == FIELD_URL)
		pack_kv_str(p, "format", "uri");
	if (f->type != FIELD_ENUM)
		return;
	pack_key(p, "enum");
	pack_array(p);
	for (const char *const *choice = f->choices; *choice; choice++)
		pack_str(p, *choice);
	pack_end(p);
}

static void pack_scalar(struct pack *p, const struct field *f)
{
	if (f->type == FIELD_BOOL) {
		pack_kv_str(p, "type", "boolean");
	} else if (f->type == FIELD_U32) {
		pack_kv_str(p, "type", "integer");
		pack_kv_u64(p, "minimum", f->min);
		pack_kv_u64(p, "maximum", f->max);
	} else if (f->type == FIELD_SIZE) {
		pack_types(p, "string", "integer");
		pack_kv_str(p, "pattern", "^[0-9]+([.][0-9]+)? *([KMGTkmgt]([Ii]?[Bb]|[Ii])?|[Bb])?$");
	} else if (f->type == FIELD_KIND) {
		pack_kv_str(p, "const", f->help);
	} else if (f->type == FIELD_NAME) {
		pack_types(p, "string", "integer"); /* 101 */
		pack_kv_str(p, "pattern", NAME_PATTERN);
	} else {
		pack_string(p, f);
	}
}

/* A whole item, or its first field alone. */
static void pack_either(struct pack *p, const struct kind *k)
{
	pack_key(p, "anyOf");
	pack_array(p);
	pack_map(p);
	pack_object(p, k);
	pack_end(p);
	pack_map(p);
	pack_scalar(p, k->fields);
	pack_end(p);
	pack_end(p);
}

static void pack_list(struct pack *p, const struct field *f)
{
	pack_kv_str(p, "type", "array");
	pack_kv_u64(p, "maxItems", f->max);
	pack_key(p, "items");
	pack_map(p);
	if (f->by_name)
		pack_either(p, f->of);
	else if (f->of)
		pack_object(p, f->of);
	else
		pack_types(p, "string", "integer");
	pack_end(p);
}

static void pack_entries(struct pack *p, const struct field *f)
{
	pack_kv_str(p, "type", "object");
	pack_kv_u64(p, "maxProperties", f->max);
	pack_key(p, "propertyNames");
	pack_map(p);
	pack_kv_str(p, "pattern", KEY_PATTERN);
	pack_end(p);
	pack_key(p, "additionalProperties");
	pack_map(p);
	pack_types(p, "string", "integer");
	pack_end(p);
}

/* A mapping from the first field to the others, or a list. */
static void pack_keyed(struct pack *p, const struct field *f)
{
	pack_key(p, "anyOf");
	pack_array(p);
	pack_map(p);
	pack_kv_str(p, "type", "object");
	pack_kv_u64(p, "maxProperties", f->max);
	pack_key(p, "additionalProperties");
	pack_map(p);
	pack_object_from(p, f->of, 1);
	pack_end(p);
	pack_end(p);
	pack_map(p);
	pack_list(p, f);
	pack_end(p);
	pack_end(p);
}

/* Strings with a syntax of their own, which a client must interpret to compare or to send them. */
static void pack_format(struct pack *p, const struct field *f)
{
	if (f->type == FIELD_SIZE)
		pack_kv_str(p, "x-kedge-format", "size");
	else if (f->type == FIELD_DURATION)
		pack_kv_str(p, "x-kedge-format", "duration");
	else if (f->type == FIELD_PATH)
		pack_kv_str(p, "x-kedge-format", "path");
	if (f->step)
		pack_kv_u64(p, "x-kedge-step", f->step);
}

/* What generators of forms and of other schemas need beyond the type. */
static void pack_annotations(struct pack *p, const struct kind *k, const struct field *f)
{
	if (f->preset) {
		void *defaults = xcalloc(1, k->size);

		kind_defaults(k, defaults);
		pack_key(p, "default");
		field_pack(f, defaults, p);
		free(defaults);
	}
	if (f->counts == COUNTS_NEVER)
		pack_kv_bool(p, "x-kedge-immutable", true);
	if (f->is_computed || (f->stays && !f->is_secret))
		pack_kv_bool(p, "x-kedge-computed", true);
	if (f->type == FIELD_LINES)
		pack_kv_bool(p, "x-kedge-multiline", true);
	if (f->is_secret) {
		pack_kv_bool(p, "writeOnly", true);
		pack_kv_bool(p, "x-kedge-secret", true);
	}
	if (f->refers_to)
		pack_kv_str(p, "x-kedge-refers-to", f->refers_to);
	if (f->example)
		pack_kv_str(p, "x-kedge-example", f->example);
}

static void pack_property(struct pack *p, const struct kind *k, const struct field *f)
{
	pack_key(p, f->name);
	pack_map(p);
	pack_kv_str(p, "description", f->help);
	pack_annotations(p, k, f);
	pack_format(p, f);
	if (f->type == FIELD_GROUP)
		pack_object(p, f->of);
	else if (f->type == FIELD_LIST && f->by_key)
		pack_keyed(p, f);
	else if (f->type == FIELD_LIST || f->type == FIELD_NAMES)
		pack_list(p, f);
	else if (f->type == FIELD_MAP)
		pack_entries(p, f);
	else
		pack_scalar(p, f);
	pack_end(p);
}

/* The keys of a schema for the fields of @k from @first on, into a map that has begun. */
static void pack_object_from(struct pack *p, const struct kind *k, size_t first)
{
	pack_kv_str(p, "type", "object");
	pack_kv_bool(p, "additionalProperties", false);
	pack_key(p, "required");
	pack_array(p);
	for (const struct field *f = k->fields + first; f < k->fields + k->n; f++)
		if (f->required && !(f->instead && kind_field(k, f->instead)))
			pack_str(p, f->name);
	pack_end(p);
	pack_key(p, "properties");
	pack_map(p);
	for (const struct field *f = k->fields + first; f < k->fields + k->n; f++)
		if (f->type != FIELD_LATER)
			pack_property(p, k, f);
	pack_end(p);
}

static void pack_object(struct pack *p, const struct kind *k)
{
	pack_object_from(p, k, 0);
}

/* Each kind is converted separately, because the whole schema is nested deeper than UNPACK_DEPTH_MAX. */
static void add_schema(const struct kind *k, struct buf *ret)
{
	struct buf packed = {0}, json = {0};
	struct pack p = {.out = &packed};
	struct unpack u;

	pack_map(&p);
	pack_kv_str(&p, "title", k->help);
	pack_object(&p, k);
	pack_end(&p);
	CHECK(unpack_open(&u, packed.data, packed.len) == 0);
	unpack_json(u.root, 2, &json);
	for (size_t i = 0; i < json.len; i++) {
		if (i == 0 || json.data[i - 1] == '\n')
			buf_printf(ret, "    ");
		buf_append(ret, json.data + i, 1);
	}
	unpack_free(&u);
	buf_free(&packed);
	buf_free(&json);
}

void explain_schema(struct buf *ret)
{
	buf_printf(ret, "{\n  \"$schema\": \"http://json-schema.org/draft-07/schema#\",\n"
			"  \"title\": \"Kedge resource\",\n  \"oneOf\": [\n");
	for (size_t i = 0; kind_at(i); i++) {
		add_schema(kind_at(i), ret);
		buf_printf(ret, "%s\n", kind_at(i + 1) ? "," : "");
	}
	buf_printf(ret, "  ]\n}\n");
}
