/* SPDX-License-Identifier: Apache-2.0
 * `kedge KIND create|set`: begin or fetch a document, assign fields in it and apply it.
 *
 * The document is modified as a JSON tree, so a value can never be read as YAML syntax by accident. */
#include "cli/objects/set.h"

#include "cli/arguments/input.h"
#include "proto/resource/resource.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define LABEL "<fields>"

json_t *set_to_json(const struct msgpack_object *o, size_t flags)
{
	struct buf text = {0};
	json_t *ret;

	unpack_json(o, -1, &text);
	ret = json_loadb((const char *)text.data, text.len, JSON_DECODE_ANY | flags, NULL);
	buf_free(&text);
	return ret;
}

static int to_json(void *arg, const struct yaml_value *v)
{
	json_t **ret = arg;

	json_decref(*ret);
	*ret = set_to_json(v->root, 0);
	return 0;
}

/* Returns NULL and sets @e if @text is invalid or empty. */
static json_t *parse_yaml(const char *label, const struct buf *text, struct err *e)
{
	const struct yaml_source source = {.file = label, .text = text, .e = e};
	json_t *ret = NULL;

	if (yaml_each(&source, to_json, &ret) < 0) {
		json_decref(ret);
		return NULL;
	}
	if (!ret)
		(void)err_set(e, PROTO_E_INVALID, "%s: expected a YAML list or mapping", label);
	return ret;
}

/* JSON is valid YAML except for a few characters below U+10000, and YAML rejects escaped surrogate pairs. */
void set_write_yaml(const json_t *doc, struct buf *ret)
{
	char *text = json_dumps(doc, JSON_ENCODE_ANY);

	CHECK(text != NULL);
	for (const unsigned char *c = (unsigned char *)text; *c;) {
		size_t n = text_character((const char *)c, strnlen((const char *)c, 4));

		CHECK(n > 0);
		if (*c == 0x7f)
			buf_printf(ret, "\\u007f");
		else if (n == 2)
			buf_printf(ret, "\\u%04x", (c[0] & 0x1fu) << 6 | (c[1] & 0x3fu));
		else if (n == 3)
			buf_printf(ret, "\\u%04x", (c[0] & 0xfu) << 12 | (c[1] & 0x3fu) << 6 | (c[2] & 0x3fu));
		else
			buf_append(ret, c, n);
		c += n;
	}
	free(text);
}

static int put(json_t *object, const char *key, const char *value, bool is_yaml, struct err *e)
{
	struct buf text = {0};
	json_t *parsed;

	if (value[0] == '\0') {
		(void)json_object_del(object, key);
		return 0;
	}
	buf_printf(&text, "%s", value);
	parsed = is_yaml ? parse_yaml(key, &text, e) : json_string(value);
	buf_free(&text);
	if (!parsed)
		return PROTO_E_INVALID;
	return json_object_set_new(object, key, parsed) == 0
		       ? 0
		       : err_set(e, PROTO_E_INVALID, "the parent of '%s' is not a mapping", key);
}

/* Replaces each item of @list that is only a name by the mapping that it stands for. */
static void expand_items(const struct field *f, json_t *list)
{
	for (size_t i = 0; f->by_name && i < json_array_size(list); i++)
		if (json_is_string(json_array_get(list, i)))
			(void)json_array_set_new(list, i,
						 json_pack("{s:O}", f->of->fields[0].name, json_array_get(list, i)));
}

/* The item whose first field is @selector, else the item at that index. */
static json_t *find_item(const struct field *f, json_t *list, const char *selector)
{
	char *end;
	size_t index = strtoul(selector, &end, 10);

	expand_items(f, list);
	for (size_t i = 0; i < json_array_size(list); i++) {
		const char *name = json_string_value(json_object_get(json_array_get(list, i), f->of->fields[0].name));

		if (name && strcmp(name, selector) == 0)
			return json_array_get(list, i);
	}
	return end != selector && *end == '\0' ? json_array_get(list, index) : NULL;
}

static json_t *mapping_in(json_t *object, const char *key)
{
	if (!json_object_get(object, key))
		(void)json_object_set_new(object, key, json_object());
	return json_object_get(object, key);
}

/* The mapping below field @f of @object. Consumes a list's selector from @path. */
static json_t *descend(const struct field *f, json_t *object, char **path)
{
	if (f->by_key && !json_is_array(json_object_get(object, f->name)))
		return mapping_in(mapping_in(object, f->name), strsep(path, "."));
	if (f == kind_field(&vm_kind, "networks") && !json_object_get(object, f->name)) /* only a new VM omits them */
		(void)json_object_set_new(object, f->name, json_pack("[s]", "lan"));
	if (f->type == FIELD_LIST)
		return find_item(f, json_object_get(object, f->name), strsep(path, "."));
	if (f->type != FIELD_GROUP && f->type != FIELD_MAP)
		return NULL;
	return mapping_in(object, f->name);
}

#define INPUT_BYTES ((size_t)5 * FIELD_LINES_BYTES_MAX) /* too long for every field, also in UTF-16 with CRLF */

/* This keeps a secret out of the process list and the shell's history. */
static int read_value(const struct field *f, struct buf *ret, struct err *e)
{
	static const struct field *reader; /* it gets the same value for each of several objects */
	static struct buf input;
	const char *typed = !reader && f->is_secret && isatty(STDIN_FILENO) ? getpass("Value: ") : NULL;

	if (typed)
		buf_printf(&input, "%s", typed);
	else if (!reader)
		input.len = fread(buf_reserve(&input, INPUT_BYTES), 1, INPUT_BYTES, stdin);
	else if (reader != f)
		return err_set(e, PROTO_E_INVALID, "only one field can be read from standard input");
	reader = f;
	buf_append(ret, input.data, input.len);
	input_normalize(ret);
	buf_append(ret, "", 1);
	if (ret->len == 1 || strlen((char *)ret->data) + 1 < ret->len || text_mistake((char *)ret->data))
		return err_set(e, PROTO_E_INVALID, "standard input is empty, or is not text");
	if (strchr((char *)ret->data, '\n') == (char *)ret->data + ret->len - 2) /* a single line */
		ret->data[strcspn((char *)ret->data, "\r\n")] = '\0';
	return 0;
}

static int put_field(json_t *object, const struct field *f, const char *value, struct err *e)
{
	bool lacks_brackets = (f->type == FIELD_NAMES || f->by_name) && !strchr("[-", value[strspn(value, " \n")]);
	struct buf text = {0};
	int rc = 0;

	if (f->stays && f->type == FIELD_TEXT && !f->is_secret && !value[0]) /* if omitted, it would keep its value */
		return json_object_set_new(object, f->name, json_string(""));
	if ((f->is_secret || f->type == FIELD_LINES) && strcmp(value, "-") == 0)
		rc = read_value(f, &text, e);
	else
		buf_printf(&text, lacks_brackets ? "[%s]" : "%s", value);
	buf_append(&text, "", 1);
	if (rc == 0)
		rc = put(object, f->name, (char *)text.data, f->of || f->type == FIELD_NAMES || f->type == FIELD_MAP,
			 e);
	buf_free(&text);
	return rc;
}

/* Add one entry to a write-only text that is a mapping, which is what by_key means for it. The server keeps the others.
 */
static int put_secret_entry(json_t *object, const struct field *f, const char *name, const char *value, struct err *e)
{
	const char *earlier = json_string_value(json_object_get(object, f->name));
	struct buf given = {0}, text = {0};
	int rc = name_is_valid(name)
			 ? 0
			 : err_set(e, PROTO_E_INVALID, "invalid name: use letters, digits, '.', '_' and '-'");

	if (rc == 0 && strcmp(value, "-") == 0)
		rc = read_value(f, &given, e);
	if (rc == 0) {
		json_t *string = json_string(given.len ? (char *)given.data : value);

		buf_printf(&text, "%s%s: ", earlier && strcmp(earlier, VALUE_KEPT) != 0 ? earlier : "", name);
		if (value[0])
			set_write_yaml(string, &text);
		buf_printf(&text, "%s\n%c", value[0] ? "" : "none", '\0');
		json_decref(string);
		rc = put(object, f->name, (char *)text.data, false, e);
	}
	buf_free(&given);
	buf_free(&text);
	return rc;
}

static int assign(const struct kind *k, json_t *object, char *path, const char *value, struct err *e)
{
	const char *kind = kind_named(k->name) == k ? k->name : vm_kind.name; /* else @k is an item of a VM */
	bool is_named = true;                                                 /* a document or a list item */

	while (object && path) {
		const char *key = strsep(&path, ".");
		const struct field *f = kind_field(k, key);

		if (!f)
			return err_set(e, PROTO_E_INVALID, "unknown field '%.60s' (see kedge explain %s)", key, kind);
		if ((is_named && strcmp(key, "name") == 0 && json_object_get(object, key)) || f->type == FIELD_KIND)
			return err_set(e, PROTO_E_INVALID, "%s cannot be changed", key);
		if (!path)
			return put_field(object, f, value, e);
		if (f->is_secret && f->by_key)
			return put_secret_entry(object, f, path, value, e);
		object = descend(f, object, &path);
		if (f->type == FIELD_MAP)
			return put(object, path, value, false, e);
		is_named = f->type == FIELD_LIST;
		k = f->of;
	}
	return err_set(e, PROTO_E_INVALID, "no such field or list item (see kedge get; example: disks.root.size)");
}

int set_prepare_size(json_t *doc, const char *field, bool has_value, struct err *e)
{
	const json_t *scaling = json_object_get(doc, "scaling");
	const char *automatic = json_string_value(json_object_get(scaling, "automatic"));
	bool is_named = has_value && strcmp(field, "size") == 0;
	bool sets_vcpus = is_named || strcmp(field, "vcpus") == 0,
	     sets_memory = is_named || strcmp(field, "memory") == 0;

	if (automatic && strcmp(automatic, "true") == 0 &&
	    ((sets_vcpus && json_object_get(scaling, "max-vcpus")) ||
	     (sets_memory && json_object_get(scaling, "max-memory"))))
		return err_set(e, PROTO_E_INVALID,
			       "the VM resizes itself; put scaling.automatic=false before this field");
	if (is_named) {
		(void)json_object_del(doc, "vcpus");
		(void)json_object_del(doc, "memory");
	} else if (sets_vcpus || sets_memory) {
		if (json_object_get(doc, "size") && !json_object_get(doc, "memory"))
			return err_set(e, PROTO_E_INVALID, "it cannot be combined with size; set vcpus and memory");
		(void)json_object_del(doc, "size");
	}
	return 0;
}

int set_assign(const struct kind *kind, json_t *object, const char *word, struct err *e)
{
	const char *invalid = text_mistake(word);
	int n = (int)strcspn(word, "=");
	char path[CELL_BYTES];

	if (word[n] != '=' || n >= CELL_BYTES)
		return err_set(e, PROTO_E_INVALID, "expected FIELD=VALUE, got '%.80s'", word);
	(void)snprintf(path, sizeof path, "%.*s", n, word);
	if (invalid)
		return err_set(e, PROTO_E_INVALID, "%s %s", path, invalid);
	if ((kind == &vm_kind && set_prepare_size(object, path, word[n + 1], e) < 0) ||
	    assign(kind, object, path, word + n + 1, e) < 0) {
		(void)err_wrap(e, PROTO_E_INVALID, "%.*s", n, word);
		return PROTO_E_INVALID;
	}
	return 0;
}

json_t *set_fetch(struct args *args, const char *name, struct err *e)
{
	struct buf text = {0};
	int rc = edit_fetch(args, args->kind->name, name, &text, e);
	json_t *doc = rc == 0 ? parse_yaml(LABEL, &text, e) : NULL;
	const char *run = json_string_value(json_object_get(doc, "run"));

	if (args->kind == &vm_kind && run && strcmp(run, "true") == 0) /* omitted, it cannot undo a concurrent stop */
		(void)json_object_del(doc, "run");
	if (!doc)
		e->code = rc < 0 ? rc : PROTO_E_INTERNAL;
	buf_free(&text);
	return doc;
}

/* A line and column in the generated document mean nothing to the user. */
int set_apply(const struct args *args, const char *verb, json_t *doc, int rc, struct err *e)
{
	struct buf text = {0};
	struct err original;

	if (rc < 0) {
		(void)err_wrap(e, rc, LABEL);
	} else {
		set_write_yaml(doc, &text);
		rc = edit_apply(args, LABEL, &text, e);
	}
	original = *e;
	if (strncmp(original.text, LABEL, strlen(LABEL)) == 0 && strstr(original.text, ": "))
		(void)err_set(e, original.code, "%s %s%s", args->kind->name, verb, strstr(original.text, ": "));
	e->keys = original.keys;
	json_decref(doc);
	buf_free(&text);
	return rc;
}

static int assign_all(const struct args *args, json_t *doc, struct err *e)
{
	int rc = 0;

	for (size_t i = 1; i < args->n_words && rc == 0; i++)
		rc = set_assign(args->kind, doc, args->words[i], e);
	return rc;
}

int set_amend(const struct args *args, struct buf *text, struct err *e)
{
	json_t *doc = parse_yaml(LABEL, text, e), *value;
	int rc = doc ? assign_all(args, doc, e) : PROTO_E_INVALID;
	const char *key;

	text->len = 0;
	json_object_foreach(doc, key, value)
	{
		buf_printf(text, "%s: ", key);
		set_write_yaml(value, text);
		buf_printf(text, "\n");
	}
	json_decref(doc);
	return rc;
}

int command_set(const struct args *args, struct err *e)
{
	struct args conditional = *args;
	json_t *doc = set_fetch(&conditional, args->words[0], e);

	return doc ? set_apply(&conditional, "set", doc, assign_all(args, doc, e), e) : e->code;
}

int command_create(const struct args *args, struct err *e)
{
	struct args creation = *args;
	json_t *doc;

	if (!name_is_valid(args->words[0]))
		return err_set(e, PROTO_E_INVALID, "invalid name '%.*s': kedge %s create NAME [FIELD=VALUE...]",
			       (int)strcspn(args->words[0], "="), args->words[0], args->kind->name);
	doc = json_pack("{s:s, s:s}", "kind", args->kind->name, "name", args->words[0]);
	creation.must_be_new = true;
	return set_apply(&creation, "create", doc, assign_all(args, doc, e), e);
}
