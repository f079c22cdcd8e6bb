/* SPDX-License-Identifier: Apache-2.0
 * `kedge vm set`: fetch a VM's document, assign fields in it and apply it.
 *
 * The document is modified as a JSON tree, so a value can never be read as YAML syntax by accident. */
#include "cli/command.h"
#include "proto/resource/resource.h"

#include <jansson.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define LABEL "<vm set>"

static int to_json(void *arg, const struct yaml_value *v)
{
	json_t **ret = arg;
	struct buf text = {0};

	unpack_json(v->root, -1, &text);
	json_decref(*ret);
	*ret = json_loadb((const char *)text.data, text.len, JSON_DECODE_ANY, NULL);
	buf_free(&text);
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
static void write_yaml(const json_t *doc, struct buf *ret)
{
	char *text = json_dumps(doc, 0);

	CHECK(text != NULL);
	for (const unsigned char *c = (unsigned char *)text; *c;) {
		size_t n = text_character((const char *)c, strnlen((const char *)c, 4));

		CHECK(n > 0);
		if (n == 2)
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

/* The item whose first field is @selector, else the item at that index. */
static json_t *find_item(const struct field *f, const json_t *list, const char *selector)
{
	char *end;
	size_t index = strtoul(selector, &end, 10);

	for (size_t i = 0; i < json_array_size(list); i++) {
		const char *name = json_string_value(json_object_get(json_array_get(list, i), f->of->fields[0].name));

		if (name && strcmp(name, selector) == 0)
			return json_array_get(list, i);
	}
	return end != selector && *end == '\0' ? json_array_get(list, index) : NULL;
}

/* The mapping below field @f of @object. Consumes a list's selector from @path. */
static json_t *descend(const struct field *f, json_t *object, char **path)
{
	if (f->type == FIELD_LIST)
		return find_item(f, json_object_get(object, f->name), strsep(path, "."));
	if (f->type != FIELD_GROUP && f->type != FIELD_MAP)
		return NULL;
	if (!json_object_get(object, f->name))
		(void)json_object_set_new(object, f->name, json_object());
	return json_object_get(object, f->name);
}

static int assign(json_t *object, char *path, const char *value, struct err *e)
{
	const struct kind *k = &vm_kind;

	while (object && path) {
		const char *key = strsep(&path, ".");
		const struct field *f = kind_field(k, key);

		if (!f)
			return err_set(e, PROTO_E_INVALID, "unknown field '%.60s' (see kedge explain vm)", key);
		if (strcmp(key, "name") == 0 || f->type == FIELD_KIND)
			return err_set(e, PROTO_E_INVALID, "%s cannot be changed", key);
		if (!path)
			return put(object, key, value, f->of || f->type == FIELD_NAMES || f->type == FIELD_MAP, e);
		object = descend(f, object, &path);
		if (f->type == FIELD_MAP)
			return put(object, path, value, false, e);
		k = f->of;
	}
	return err_set(e, PROTO_E_INVALID, "no such field or list item (see kedge get vm; example: disks.root.size)");
}

/* A named size and explicit values replace each other. */
static int prepare_size(json_t *doc, const char *field, bool has_value, struct err *e)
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

static int assign_all(const struct args *args, json_t *doc, struct err *e)
{
	const char *run = json_string_value(json_object_get(doc, "run"));

	if (run && strcmp(run, "true") == 0) /* omitted, it cannot undo a concurrent stop */
		(void)json_object_del(doc, "run");
	for (size_t i = 1; i < args->n_words; i++) {
		const char *word = args->words[i], *invalid = text_mistake(word);
		int n = (int)strcspn(word, "=");
		char path[CELL_BYTES];

		if (word[n] != '=' || n >= CELL_BYTES)
			return err_set(e, PROTO_E_INVALID, "vm set: expected FIELD=VALUE, got '%.80s'", word);
		(void)snprintf(path, sizeof path, "%.*s", n, word);
		if (invalid)
			return err_set(e, PROTO_E_INVALID, "vm set: %s %s", path, invalid);
		if (prepare_size(doc, path, word[n + 1], e) < 0 || assign(doc, path, word + n + 1, e) < 0) {
			(void)err_wrap(e, PROTO_E_INVALID, "vm set: %.*s", n, word);
			return PROTO_E_INVALID;
		}
	}
	return 0;
}

/* A line and column in the generated document mean nothing to the user. */
static void strip_position(struct err *e)
{
	struct err original = *e;
	const char *rest = strstr(original.text, ": ");

	if (rest && strncmp(original.text, LABEL, strlen(LABEL)) == 0)
		(void)err_set(e, original.code, "vm set%s", rest);
}

int command_vm_set(const struct args *args, struct err *e)
{
	struct args conditional = *args;
	struct buf before = {0}, after = {0};
	json_t *doc = NULL;
	int rc;

	if (args->n_words < 2)
		return err_set(e, PROTO_E_INVALID, "usage: kedge vm set NAME FIELD=VALUE...");
	rc = edit_fetch(&conditional, "vm", args->words[0], &before, e);
	if (rc == 0) {
		doc = parse_yaml(LABEL, &before, e);
		rc = doc ? assign_all(args, doc, e) : PROTO_E_INTERNAL;
	}
	if (rc == 0) {
		write_yaml(doc, &after);
		rc = edit_apply(&conditional, LABEL, &after, e);
	}
	strip_position(e);
	json_decref(doc);
	buf_free(&before);
	buf_free(&after);
	return rc;
}
