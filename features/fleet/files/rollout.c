/* SPDX-License-Identifier: Apache-2.0
 * Fills the documents of a rollout with the values of one site. */
#include "proto/resource/resource.h"
#include "features/fleet/files/rollout.h"
#include "features/fleet/kinds/fleet.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#define TEXT_BYTES (2 * FIELD_LINES_BYTES_MAX)

struct renderer {
	const struct msgpack_object *values;
	struct pack *documents, files;
	unsigned n_documents;
	struct mistake mistake;
	char text[TEXT_BYTES], value[FIELD_LINES_BYTES_MAX + 1];
};

static bool starts_with(const char *text, const char *prefix)
{
	return strncmp(text, prefix, strlen(prefix)) == 0;
}

/* Other uses of ${...}, as in a shell command, are text. */
static bool is_misspelled(const char *text)
{
	static const char *const prefixes[] = {"value.", "values.", "site.", "sites."};

	if (!starts_with(text, "${") || starts_with(text, "${values.") || starts_with(text, "${site.name"))
		return false;
	text += strspn(text, "${ .");
	for (size_t i = 0; i < ARRAY_LEN(prefixes); i++)
		if (strncasecmp(text, prefixes[i], strlen(prefixes[i])) == 0)
			return true;
	return false;
}

/* @at is left at the closing brace. Without values, the placeholder stays. */
static int replace(struct renderer *r, const struct msgpack_object *o, char **at, struct buf *out)
{
	const char *name = *at + strlen("${");

	*at += strcspn(*at, "}");
	if (!**at)
		return mistake_set(&r->mistake, o, "a placeholder lacks its closing brace");
	**at = '\0';
	if (!r->values) {
		buf_printf(out, "${%s}", name);
	} else if (unpack_str(unpack_key(r->values, name), r->value, sizeof r->value)) {
		buf_append(out, r->value, strlen(r->value));
	} else {
		(void)mistake_set(&r->mistake, o, "${%.80s" FLEET_VALUE_MISSING " (kedge edit fleet-site)", name);
		r->mistake.keys = (struct err_keys){.detail = FLEET_DETAIL_VALUE};
		return -EINVAL;
	}
	return out->len > APPLY_BYTES_MAX ? mistake_set(&r->mistake, o, "the values make this text too long") : 0;
}

static int render_text(struct renderer *r, const struct msgpack_object *o)
{
	struct buf out = {0};
	int rc = 0;

	for (char *at = r->text; rc == 0 && *at; at++)
		if (!r->values && is_misspelled(at))
			rc = mistake_set(&r->mistake, o, "unknown placeholder: write ${values.NAME} or ${site.name}");
		else if (starts_with(at, "${values.") || starts_with(at, "${site."))
			rc = replace(r, o, &at, &out);
		else
			buf_append(&out, at, 1);
	buf_append(&out, "", 1);
	pack_str(r->documents, (char *)out.data);
	buf_free(&out);
	return rc;
}

static int render_value(struct renderer *r, const struct msgpack_object *o)
{
	const struct msgpack_object *key, *value;
	int rc = 0;

	if (r->documents->out->len > APPLY_BYTES_MAX)
		return mistake_set(&r->mistake, o, "the documents are too large: split the rollout");
	if (unpack_str(o, r->text, sizeof r->text))
		return render_text(r, o);
	if (unpack_count(o) == 0) {
		pack_copy(r->documents, o);
		return 0;
	}
	(unpack_is_map(o) ? pack_map : pack_array)(r->documents);
	for (size_t i = 0; rc == 0 && i < unpack_count(o); i++) {
		value = unpack_at(o, i);
		if (unpack_pair(o, i, &key, &value))
			pack_copy(r->documents, key);
		rc = render_value(r, value);
	}
	if (rc == 0)
		pack_end(r->documents);
	return rc;
}

/* A guest parses these files, so a value in one could change its structure. */
static int add_file(struct renderer *r, const struct msgpack_object *root)
{
	if (!unpack_is_str(unpack_key(root, "name")) || !unpack_str(unpack_key(root, "text"), r->text, sizeof r->text))
		return mistake_set(&r->mistake, root, "a file requires name and text");
	if (strstr(r->text, "${values.") || strstr(r->text, "${site."))
		return mistake_set(&r->mistake, root, "a file cannot contain placeholders: use the fields of the VM");
	pack_copy(&r->files, unpack_key(root, "name"));
	pack_str(&r->files, r->text);
	return 0;
}

static int check_keys(const struct kind *k, const struct msgpack_object *o, struct mistake *m)
{
	const struct msgpack_object *key, *value;
	int rc = write_only_check_keys(k, o, m);

	for (size_t i = 0; rc == 0 && unpack_at(o, i); i++)
		rc = check_keys(k, unpack_at(o, i), m);
	for (size_t i = 0; rc == 0 && unpack_pair(o, i, &key, &value); i++) {
		char name[NAME_BYTES_MAX] = "";
		const struct field *f = unpack_str(key, name, sizeof name) ? kind_field(k, name) : NULL;

		if (!f)
			return mistake_set(m, key, "unknown key '%s' in %s (kedge explain)", text_line(name),
					   k->article);
		if (f->of && !f->by_key)
			rc = check_keys(f->of, value, m);
	}
	return rc;
}

static int take(void *arg, const struct yaml_value *v)
{
	char kind[NAME_BYTES_MAX] = "";
	struct renderer *r = arg;
	int rc;

	(void)unpack_str(unpack_key(v->root, "kind"), kind, sizeof kind);
	if (strcmp(kind, "file") == 0) {
		rc = add_file(r, v->root);
	} else if (!name_is_valid(kind) || strncasecmp(kind, "fleet-", strlen("fleet-")) == 0) {
		rc = mistake_set(&r->mistake, v->root, "each document requires a literal kind other than fleet-*");
	} else if (!kind_named(kind)) {
		rc = kind_unknown(kind, v->root, &r->mistake);
	} else {
		r->n_documents++;
		rc = check_keys(kind_named(kind), v->root, &r->mistake);
		if (rc == 0)
			rc = render_value(r, v->root);
	}
	return rc < 0 ? yaml_report(v, &r->mistake) : 0;
}

int fleet_render(struct message_bin yaml, const struct msgpack_object *values, struct pack *p, struct err *e)
{
	const struct buf text = {.data = (uint8_t *)yaml.p, .len = yaml.n};
	struct renderer *r = xcalloc(1, sizeof *r);
	struct buf files = {0};
	int rc;

	r->values = values;
	r->documents = p;
	r->files.out = &files;
	pack_map(&r->files);
	pack_key(p, "documents");
	pack_array(p);
	rc = yaml.n > 0 ? yaml_each(&(struct yaml_source){"documents", &text, e}, take, r) : 0;
	if (rc == 0 && r->n_documents == 0)
		rc = err_set(e, -EINVAL, "the rollout has no documents");
	if (rc == 0) {
		pack_end(p);
		pack_end(&r->files);
		pack_key(p, "files");
		pack_raw(p, files.data, files.len);
	}
	buf_free(&files);
	free(r);
	return rc;
}

int fleet_check_documents(const char *yaml, struct buf *ret, struct err *e)
{
	struct buf rendered = {0};
	struct pack p = {.out = &rendered};
	int rc;

	pack_map(&p);
	rc = fleet_render((struct message_bin){(const uint8_t *)yaml, strlen(yaml)}, NULL, &p, e);
	if (rc == 0 && ret) {
		pack_end(&p);
		buf_append(ret, rendered.data, rendered.len);
	}
	buf_free(&rendered);
	return rc;
}

static int check(const void *spec, const struct msgpack_object *root, struct mistake *m)
{
	const struct msgpack_object *at = unpack_key(root, "documents");
	const struct fleet_rollout_spec *r = spec;
	struct buf parsed = {0};
	struct err e = {0};
	int rc = fleet_check_documents(r->documents, &parsed, &e);

	if (rc == 0)
		rc = fleet_check_secrets(r, &parsed, &e);
	buf_free(&parsed);
	return rc < 0 ? mistake_set(m, at ? at : root, "%s", e.text) : 0;
}

const struct document_rule fleet_files[] = {{&fleet_rollout_kind, check}, {0}};
