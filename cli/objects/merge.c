/* SPDX-License-Identifier: Apache-2.0
 * `kedge apply --merge`: fetch each document, merge the given fields into it, and apply all on the condition that none
 * has changed. Merging never removes a disk. */
#include "cli/objects/merge.h"

#include "cli/objects/set.h"
#include "proto/resource/resource.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define LABEL "<merged>"

struct merging {
	const struct args *args;
	struct buf text; /* one line for each document */
	size_t n;
	uint64_t revisions[DOCUMENTS_MAX];
	char where[DOCUMENTS_MAX][32];
	int failure; /* of a request */
};

static void merge_object(const struct kind *k, json_t *object, json_t *changes);

static bool is_empty(const json_t *value)
{
	return json_is_string(value) && json_string_length(value) == 0;
}

static bool has_named_items(const struct field *f)
{
	return f->type == FIELD_LIST && !f->by_name && !f->by_key && strcmp(f->of->fields[0].name, "name") == 0;
}

static json_t *find_item(const json_t *list, const json_t *name)
{
	for (size_t i = 0; i < json_array_size(list); i++)
		if (json_equal(json_object_get(json_array_get(list, i), "name"), name))
			return json_array_get(list, i);
	return NULL;
}

static void merge_items(const struct kind *k, json_t *list, const json_t *changes)
{
	for (size_t i = 0; i < json_array_size(changes); i++) {
		json_t *given = json_array_get(changes, i), *item = find_item(list, json_object_get(given, "name"));

		if (item)
			merge_object(k, item, given);
		else
			CHECK(json_array_append(list, given) == 0);
	}
}

/* @k is NULL in a mapping whose keys are not fields. An invalid key or value is copied, so that apply reports it. */
static void merge_object(const struct kind *k, json_t *object, json_t *changes)
{
	const char *key;
	json_t *value;

	json_object_foreach(changes, key, value)
	{
		const struct field *f = k ? kind_field(k, key) : NULL;
		json_t *current = json_object_get(object, key);

		if (is_empty(value) && (f || !k)) {
			(void)json_object_del(object, key);
		} else if (json_is_object(value)) {
			if (!json_is_object(current))
				CHECK(json_object_set_new(object, key, json_object()) == 0);
			merge_object(f && f->type == FIELD_GROUP ? f->of : NULL, json_object_get(object, key), value);
		} else if (f && has_named_items(f) && json_is_array(value) && json_is_array(current)) {
			merge_items(f->of, current, value);
		} else {
			CHECK(json_object_set(object, key, value) == 0);
		}
	}
}

/* A document with `scaling` decides itself whether the VM resizes itself. */
static int prepare_size(json_t *vm, const json_t *changes, struct err *e)
{
	static const char *const fields[] = {"size", "vcpus", "memory"};
	json_t *scaling = json_incref(json_object_get(changes, "scaling") ? json_object_get(vm, "scaling") : NULL);
	int rc = 0;

	if (scaling)
		(void)json_object_del(vm, "scaling");
	for (size_t i = 0; i < ARRAY_LEN(fields) && rc == 0; i++)
		if (json_object_get(changes, fields[i]))
			rc = set_prepare_size(vm, fields[i], !is_empty(json_object_get(changes, fields[i])), e);
	if (scaling)
		CHECK(json_object_set_new(vm, "scaling", scaling) == 0);
	return rc;
}

static int merge_document(struct merging *m, const struct kind *k, const char *name, json_t *changes, struct err *e)
{
	struct args fetched = *m->args;
	json_t *doc;
	int rc = 0;

	fetched.kind = k;
	doc = set_fetch(&fetched, name, e);
	if (!doc && e->code != PROTO_E_NOT_FOUND)
		return e->code;
	if (!doc) {
		*e = (struct err){0};
		doc = json_object();
	}
	if (k == &vm_kind && prepare_size(doc, changes, e) < 0)
		rc = err_wrap(e, PROTO_E_INVALID, "vm %s", name);
	merge_object(k, doc, changes);
	buf_printf(&m->text, "--- ");
	set_write_yaml(doc, &m->text);
	buf_printf(&m->text, "\n");
	m->revisions[m->n++] = fetched.revision;
	json_decref(doc);
	return rc;
}

static int take(void *arg, const struct yaml_value *v)
{
	const struct yaml_place place = yaml_find(v, v->root);
	char kind[NAME_BYTES_MAX], name[2 * NAME_BYTES_MAX];
	const struct kind *k = kind_named(text_of(v->root, "kind", kind, sizeof kind));
	struct merging *m = arg;
	struct mistake mistake;
	json_t *changes;

	if (!k || !name_is_valid(text_of(v->root, "name", name, sizeof name)))
		return yaml_say(v->source, place, "a document needs a valid kind and name (see kedge explain)");
	if (m->n == DOCUMENTS_MAX)
		return yaml_say(v->source, place, "too many documents: split the file");
	if (write_only_check_keys(k, v->root, &mistake) < 0) /* it depends on the order of the keys */
		return yaml_report(v, &mistake);
	changes = set_to_json(v->root, JSON_REJECT_DUPLICATES);
	if (!changes)
		return yaml_say(v->source, place, "the document has a duplicate key, or a value that is not text");
	(void)snprintf(m->where[m->n], sizeof m->where[0], "%zu:%zu", place.line + 1, place.column + 1);
	m->failure = merge_document(m, k, name, changes, v->source->e);
	json_decref(changes);
	return m->failure;
}

/* A place in the merged text becomes the start of the user's document. */
static void relocate(const struct merging *m, const char *file, struct err *e)
{
	const struct err original = *e;
	const char *rest = strstr(original.text, ": ");
	size_t line;

	if (strncmp(original.text, LABEL ":", strlen(LABEL ":")) != 0 || !rest)
		return;
	line = strtoul(original.text + strlen(LABEL ":"), NULL, 10);
	if (line == 0 || line > m->n)
		return;
	(void)err_set(e, original.code, "%s:%s%s", file, m->where[line - 1], rest);
	e->keys = original.keys;
	e->keys.line = (uint32_t)strtoul(m->where[line - 1], NULL, 10);
}

int merge_text(const struct args *args, const char *file, const char *folder, const struct buf *text, bool *ret_changed,
	       struct err *e)
{
	const struct yaml_source source = {.file = file, .text = text, .e = e};
	struct merging *m = xcalloc(1, sizeof *m);
	struct args conditional = *args;
	int rc;

	m->args = args;
	conditional.revisions = m->revisions;
	if (yaml_each(&source, take, m) < 0)
		rc = m->failure < 0 ? m->failure : PROTO_E_INVALID;
	else
		rc = apply_text(&conditional, m->n > 0 ? LABEL : file, folder, &m->text, ret_changed, e);
	if (rc < 0)
		relocate(m, file, e);
	buf_free(&m->text);
	free(m);
	return rc;
}
