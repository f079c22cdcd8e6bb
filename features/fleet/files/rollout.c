/* SPDX-License-Identifier: Apache-2.0
 * Fills the documents of a rollout with the values of one site. */
#include "proto/resource/resource.h"
#include "base/codec.h"
#include "features/fleet/files/rollout.h"
#include "features/fleet/kinds/fleet.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <sys/stat.h>

#define CLOUD_CONFIG "#cloud-config"

static_assert(sizeof(struct fleet_rollout_spec) <= sizeof((struct document *)0)->spec, "a document holds a rollout");

struct renderer {
	const struct msgpack_object *values;
	struct pack *documents, files;
	unsigned n_documents;
	struct mistake mistake;
	bool escapes; /* values stand between double quotes */
	char text[FLEET_DOCUMENTS_BYTES_MAX], value[FIELD_LINES_BYTES_MAX + 1];
};

static bool starts_with(const char *text, const char *prefix)
{
	return strncmp(text, prefix, strlen(prefix)) == 0;
}

/* Other uses of ${...}, as in a shell command, are text. */
static bool is_misspelled(const char *text)
{
	static const char *const prefixes[] = {"value.", "values.", "site.", "sites."};

	if (!starts_with(text, "${") || starts_with(text, "${values.") || starts_with(text, "${site.name") ||
	    starts_with(text, "${site.secrets."))
		return false;
	text += strspn(text, "${ .");
	for (size_t i = 0; i < ARRAY_LEN(prefixes); i++)
		if (strncasecmp(text, prefixes[i], strlen(prefixes[i])) == 0)
			return true;
	return false;
}

static bool is_placeholder(const char *text)
{
	return starts_with(text, "${values.") || starts_with(text, "${site.");
}

size_t fleet_count_dollars(const char *text)
{
	size_t n = strspn(text, "$");

	return n > 0 && (is_placeholder(text + n - 1) || is_misspelled(text + n - 1)) ? n : 0;
}

static bool has_placeholder(const char *text)
{
	return strstr(text, "${values.") || strstr(text, "${site.");
}

static bool has_escape(const char *text)
{
	for (; (text = strstr(text, "$${")); text++)
		if (fleet_count_dollars(text))
			return true;
	return false;
}

static bool knows_escapes(const struct renderer *r)
{
	return !r->values || unpack_key(r->values, FLEET_ESCAPES_KEY);
}

/* Append the dollar signs at @at that are text, and advance it past them. Without values, their pairs stay. */
static void unescape(const struct renderer *r, char **at, struct buf *out)
{
	size_t n = strspn(*at, "$"), paired = fleet_count_dollars(*at) & ~(size_t)1;

	if (paired == 0)
		paired = n > 1 ? n - 1 : 0;
	buf_append(out, *at, r->values && fleet_count_dollars(*at) ? paired / 2 : paired);
	*at += paired;
}

static void append_escaped(const char *value, struct buf *out)
{
	for (const unsigned char *c = (const unsigned char *)value; *c; c++)
		if (*c < ' ' || *c == '"' || *c == '\\')
			buf_printf(out, "\\x%02x", *c);
		else
			buf_append(out, c, 1);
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
		if (r->escapes)
			append_escaped(r->value, out);
		else
			buf_append(out, r->value, strlen(r->value));
	} else {
		(void)mistake_set(&r->mistake, o, "${%.80s" FLEET_VALUE_MISSING " (kedge edit fleet-site)", name);
		r->mistake.keys = (struct err_keys){.detail = FLEET_DETAIL_VALUE};
		return -EINVAL;
	}
	return out->len > APPLY_BYTES_MAX ? mistake_set(&r->mistake, o, "the values make this text too long") : 0;
}

/* Append the string @o with its placeholders replaced, and a NUL. */
static int substitute(struct renderer *r, const struct msgpack_object *o, struct buf *out)
{
	int rc = 0;

	CHECK(unpack_str(o, r->text, sizeof r->text));
	for (char *at = r->text; rc == 0 && *at; at++) {
		if (*at == '$' && knows_escapes(r))
			unescape(r, &at, out);
		if (!r->values && is_misspelled(at))
			rc = mistake_set(&r->mistake, o,
					 "unknown placeholder: write ${values.NAME}, ${site.name} or "
					 "${site.secrets.NAME}, or $${ for the text ${");
		else if (is_placeholder(at))
			rc = replace(r, o, &at, out);
		else
			buf_append(out, at, 1);
	}
	buf_append(out, "", 1);
	return rc;
}

static int render_text(struct renderer *r, const struct msgpack_object *o)
{
	struct buf out = {0};
	int rc = substitute(r, o, &out);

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

/* ---- files ---- */

static int render_cb(void *arg, const struct yaml_value *v)
{
	return render_value(arg, v->root);
}

static int copy_cb(void *arg, const struct yaml_value *v)
{
	unpack_copy(v->root, arg);
	return 0;
}

/* Encode @packed as unpack_copy() does. */
static void normalize(struct buf *packed)
{
	struct buf copy = {0};
	struct unpack u = {0};

	if (packed->len > 0 && unpack_open(&u, packed->data, packed->len) == 0)
		unpack_copy(u.root, &copy);
	unpack_free(&u);
	buf_free(packed);
	*packed = copy;
}

/* Is the text @filled, with its NUL, the YAML that results from replacing the placeholders in the strings of @o? */
static bool has_same_structure(struct renderer *r, const struct msgpack_object *o, const struct buf *filled)
{
	struct buf template = {0}, expected = {0}, found = {0};
	const struct buf text = {.data = filled->data, .len = filled->len - 1};
	struct pack *documents = r->documents, p = {.out = &expected};
	struct err e = {0};
	bool is_same;

	CHECK(unpack_str(o, r->text, sizeof r->text));
	buf_append(&template, r->text, strlen(r->text));
	r->documents = &p;
	is_same = yaml_each(&(struct yaml_source){"", &template, &e}, render_cb, r) == 0 &&
		  yaml_each(&(struct yaml_source){"", &text, &e}, copy_cb, &found) == 0;
	if (is_same)
		normalize(&expected);
	is_same &= found.len == expected.len && (found.len == 0 || memcmp(found.data, expected.data, found.len) == 0);
	r->documents = documents;
	buf_free(&template);
	buf_free(&expected);
	buf_free(&found);
	return is_same;
}

/* A guest parses this file, so a value must not change its structure. */
static int fill_cloud_config(struct renderer *r, const struct msgpack_object *o, struct buf *out)
{
	int rc = substitute(r, o, out);

	if (rc < 0 || has_same_structure(r, o, out))
		return rc;
	out->len = 0;
	r->escapes = true;
	rc = substitute(r, o, out);
	r->escapes = false;
	if (rc < 0 || has_same_structure(r, o, out))
		return rc;
	return mistake_set(&r->mistake, o,
			   "a value would change the structure of this file: put each placeholder in double quotes");
}

static int fill_text(struct renderer *r, const struct msgpack_object *root, struct buf *out)
{
	const struct msgpack_object *text = unpack_key(root, "text");
	char word[8] = "";
	bool expands = (unpack_str(unpack_key(root, "expand"), word, sizeof word) && strcmp(word, "true") == 0) ||
		       starts_with(r->text, CLOUD_CONFIG);

	if (!has_placeholder(r->text) && !(expands && knows_escapes(r) && has_escape(r->text))) {
		buf_append(out, r->text, strlen(r->text) + 1);
		return 0;
	}
	if (starts_with(r->text, CLOUD_CONFIG))
		return fill_cloud_config(r, text, out);
	if (expands)
		return substitute(r, text, out);
	return mistake_set(&r->mistake, root,
			   "a file cannot contain placeholders unless it is a " CLOUD_CONFIG ", or has expand: true");
}

static int pack_number(struct renderer *r, const struct msgpack_object *root, const char *key, int base, unsigned type)
{
	char text[16] = "", *end = text;
	unsigned long number = type ? 0644 : 0;

	if (unpack_str(unpack_key(root, key), text, sizeof text))
		number = strtoul(text, &end, base);
	if (*end || (unpack_key(root, key) && end == text) || number > (type ? 07777 : UINT32_MAX - 1))
		return mistake_set(&r->mistake, unpack_key(root, key), "%s must be %s", key,
				   type ? "octal, such as 0644" : "a number");
	if (type || unpack_key(root, key))
		pack_kv_u64(&r->files, key, number | type);
	return 0;
}

/* In the form of the parameter `files` of resource.apply. */
static int pack_entry(struct renderer *r, const struct msgpack_object *root, const struct buf *content)
{
	int rc;

	pack_map(&r->files);
	pack_key(&r->files, "content");
	pack_bin(&r->files, content->data, content->len);
	rc = pack_number(r, root, "mode", 8,
			 unpack_key(root, "link")        ? S_IFLNK
			 : unpack_key(root, "directory") ? S_IFDIR
							 : S_IFREG);
	rc = rc < 0 ? rc : pack_number(r, root, "uid", 10, 0);
	rc = rc < 0 ? rc : pack_number(r, root, "gid", 10, 0);
	pack_end(&r->files);
	return rc;
}

static int read_content(struct renderer *r, const struct msgpack_object *root, struct buf *ret)
{
	int rc = 0;

	if (unpack_str(unpack_key(root, "text"), r->text, sizeof r->text)) {
		rc = fill_text(r, root, ret);
		ret->len -= ret->len > 0;
	} else if (unpack_str(unpack_key(root, "link"), r->text, sizeof r->text)) {
		buf_append(ret, r->text, strlen(r->text));
	} else if (unpack_str(unpack_key(root, "base64"), r->text, sizeof r->text)) {
		if (!base64_decode(r->text, strlen(r->text), ret))
			rc = mistake_set(&r->mistake, unpack_key(root, "base64"), "invalid base64");
	} else if (!unpack_key(root, "directory")) {
		rc = mistake_set(&r->mistake, root, "a file requires name and text, base64, link or directory");
	}
	return rc;
}

static int add_file(struct renderer *r, const struct msgpack_object *root)
{
	bool is_plain = unpack_is_str(unpack_key(root, "text")) && !unpack_key(root, "mode") &&
			!unpack_key(root, "uid") && !unpack_key(root, "gid");
	struct buf content = {0};
	int rc;

	if (!unpack_is_str(unpack_key(root, "name")))
		return mistake_set(&r->mistake, root, "a file requires name and text");
	rc = read_content(r, root, &content);
	if (rc == 0)
		pack_copy(&r->files, unpack_key(root, "name"));
	if (rc == 0 && is_plain)
		pack_str(&r->files, (char *)content.data);
	else if (rc == 0)
		rc = pack_entry(r, root, &content);
	buf_free(&content);
	return rc;
}

/* ---- documents ---- */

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
	if (rc == 0)
		rc = fleet_check_values(&parsed, &e);
	if (rc == 0)
		rc = fleet_find_schedule(&parsed, (char[CALENDAR_BYTES_MAX]){0}, &e);
	buf_free(&parsed);
	return rc < 0 ? mistake_set(m, at ? at : root, "%s", e.text) : 0;
}

static int check_site(const void *spec, const struct msgpack_object *root, struct mistake *m)
{
	const char *secrets = ((const struct fleet_site_spec *)spec)->secrets;
	struct buf packed = {0};
	struct err e = {0};
	int rc = strcmp(secrets, VALUE_KEPT) == 0 || strcmp(secrets, "none") == 0
			 ? 0
			 : fleet_read_site_secrets(secrets, &packed, &e);

	buf_free(&packed);
	return rc < 0 ? mistake_set(m, unpack_key(root, "secrets"), "%s", e.text) : 0;
}

const struct document_rule fleet_files[] = {{&fleet_rollout_kind, check}, {&fleet_site_kind, check_site}, {0}};
