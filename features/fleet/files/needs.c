/* SPDX-License-Identifier: Apache-2.0
 * What the documents of a rollout need of a site, and the mistakes that no site would accept. */
#include "proto/resource/resource.h"
#include "features/fleet/files/rollout.h"
#include "base/features.h"
#include "features/patching/kinds/patch_plan.h"
#include "features/updates/kinds/host_update.h"
#include "proto/resource/inline_text.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

static const struct msgpack_object *open_parsed(struct unpack *u, const struct buf *parsed)
{
	*u = (struct unpack){0};
	return parsed->len > 0 && unpack_open(u, parsed->data, parsed->len) == 0 ? u->root : NULL;
}

static const struct kind *kind_of(const struct msgpack_object *doc)
{
	char name[NAME_BYTES_MAX] = "";

	(void)unpack_str(unpack_key(doc, "kind"), name, sizeof name);
	return kind_named(name);
}

static const struct msgpack_object *mounted_files(const struct msgpack_object *doc)
{
	return unpack_key(unpack_key(doc, "container"), "files");
}

/* ---- levels ---- */

static uint32_t higher(uint32_t a, uint32_t b)
{
	return a > b ? a : b;
}

static uint32_t level_of_fields(const struct kind *k, const struct msgpack_object *o)
{
	uint32_t level = 0;

	for (size_t i = 0; unpack_at(o, i); i++)
		level = higher(level, level_of_fields(k, unpack_at(o, i)));
	for (const struct field *f = k->fields; f < k->fields + k->n; f++)
		if (unpack_key(o, f->name))
			level = higher(level,
				       higher(f->level, f->of ? level_of_fields(f->of, unpack_key(o, f->name)) : 0));
	return level;
}

static bool has_escape(const struct buf *parsed)
{
	const char *at = (const char *)parsed->data, *end = at + parsed->len;
	char text[NAME_BYTES_MAX];

	for (; parsed->len > 0 && (at = memmem(at, (size_t)(end - at), "$${", strlen("$${"))); at++) {
		(void)snprintf(text, sizeof text, "%.*s", (int)(end - at), at);
		if (fleet_count_dollars(text))
			return true;
	}
	return false;
}

uint32_t fleet_level_needed(const struct buf *parsed)
{
	struct unpack u;
	const struct msgpack_object *root = open_parsed(&u, parsed), *doc;
	uint32_t level = has_escape(parsed) ? FEATURE_FLEET_RUNS : 0;

	for (size_t i = 0; (doc = unpack_at(unpack_key(root, "documents"), i)); i++)
		level = higher(level, level_of_fields(kind_of(doc), doc));
	unpack_free(&u);
	return level;
}

/* ---- schedules ---- */

/* These install software that the documents do not name, so each of their runs must go through the rings. */
const struct msgpack_object *fleet_schedule_of(const struct msgpack_object *doc)
{
	const struct kind *k = kind_of(doc);
	char text[CALENDAR_BYTES_MAX];

	if ((k != &host_update_kind && k != &patch_plan_kind) ||
	    (unpack_str(unpack_key(doc, "schedule"), text, sizeof text) && !text[0]))
		return nullptr;
	return unpack_is_str(unpack_key(doc, "schedule")) ? unpack_key(doc, "schedule") : nullptr;
}

int fleet_find_schedule(const struct buf *parsed, char ret[CALENDAR_BYTES_MAX], struct err *e)
{
	struct unpack u;
	const struct msgpack_object *root = open_parsed(&u, parsed), *doc;
	char text[CALENDAR_BYTES_MAX];
	bool is_usable = true;

	ret[0] = '\0';
	for (size_t i = 0; is_usable && (doc = unpack_at(unpack_key(root, "documents"), i)); i++) {
		if (!fleet_schedule_of(doc))
			continue;
		is_usable = unpack_str(fleet_schedule_of(doc), text, sizeof text) &&
			    (!ret[0] || strcmp(ret, text) == 0) &&
			    calendar_parse_schedule(text, &(struct calendar){0}, nullptr) != -EINVAL;
		text_fit(ret, CALENDAR_BYTES_MAX, is_usable ? text : "");
	}
	unpack_free(&u);
	if (is_usable)
		return 0;
	return err_set(e ? e : &(struct err){0}, -EINVAL,
		       "the host updates and patch plans of a rollout need one schedule without placeholders, "
		       "because the hub starts their runs: split the rollout, and give each site a window");
}

/* ---- mistakes ---- */

static bool has_placeholder(const struct msgpack_object *o)
{
	struct buf packed = {0};
	bool found;

	unpack_copy(o, &packed);
	found = memmem(packed.data, packed.len, "${values.", strlen("${values.")) ||
		memmem(packed.data, packed.len, "${site.", strlen("${site."));
	buf_free(&packed);
	return found;
}

static const char *without_dot(const char *path)
{
	return strncmp(path, "./", 2) == 0 ? path + 2 : path;
}

static int check_file(const struct msgpack_object *files, const struct msgpack_object *path, struct mistake *m)
{
	char given[PATH_BYTES_MAX], name[PATH_BYTES_MAX];
	const struct msgpack_object *key, *value;
	const char *wanted;
	size_t n;

	if (!unpack_str(path, given, sizeof given) || !given[0] || strcmp(given, VALUE_KEPT) == 0 ||
	    inline_text_is(given) || has_placeholder(path))
		return 0;
	wanted = without_dot(given);
	n = strlen(wanted);
	n -= n > 0 && wanted[n - 1] == '/';
	for (size_t i = 0; unpack_pair(files, i, &key, &value); i++)
		if (unpack_str(key, name, sizeof name) && strncmp(without_dot(name), wanted, n) == 0 &&
		    (!without_dot(name)[n] || without_dot(name)[n] == '/'))
			return 0;
	return mistake_set(m, path, "the rollout does not contain '%.100s': add a document of kind file with that name",
			   text_line(given));
}

static bool has_placeholder_in_key(const struct msgpack_object *o)
{
	for (size_t i = 0; i < unpack_count(o); i++) {
		const struct msgpack_object *key, *value = unpack_at(o, i);

		if ((unpack_pair(o, i, &key, &value) && has_placeholder(key)) || has_placeholder_in_key(value))
			return true;
	}
	return false;
}

/* The placeholders in the text of a file are replaced, and those in the target of a link are not. */
static int check_files(const struct msgpack_object *files, struct err *e)
{
	const struct msgpack_object *key, *value;

	for (size_t i = 0; unpack_pair(files, i, &key, &value); i++) {
		uint64_t mode = 0;

		(void)unpack_u64(unpack_key(value, "mode"), &mode);
		if (has_placeholder(key) || (S_ISLNK(mode) && has_placeholder(value)))
			return err_set(e, -EINVAL,
				       "documents: the name and the link of a file cannot have a placeholder");
	}
	return 0;
}

/* A mistake at a placeholder depends on the site. */
static int check_document(const struct msgpack_object *doc, const struct msgpack_object *files, struct mistake *m)
{
	const struct msgpack_object *vm = unpack_key(doc, "template") ? unpack_key(doc, "template") : doc, *file;
	const struct kind *k = kind_of(doc);
	void *spec = xcalloc(1, k->size);
	int rc = kind_read(k, doc, "/", spec, m);

	free(spec);
	if (has_placeholder_in_key(doc))
		return mistake_set(m, doc, "a key cannot have a placeholder: put it into a value");
	if (rc < 0 && !has_placeholder(m->at ? m->at : doc))
		return rc;
	rc = check_file(files, unpack_key(unpack_key(vm, "cloud-init"), "user-data"), m);
	for (size_t i = 0; rc == 0 && (file = unpack_at(mounted_files(vm), i)); i++)
		rc = check_file(files, unpack_key(file, "source"), m);
	return rc;
}

int fleet_check_values(const struct buf *parsed, struct err *e)
{
	struct unpack u;
	const struct msgpack_object *root = open_parsed(&u, parsed), *doc;
	int rc = check_files(unpack_key(root, "files"), e);

	for (size_t i = 0; rc == 0 && (doc = unpack_at(unpack_key(root, "documents"), i)); i++) {
		char name[NAME_BYTES_MAX] = "";
		struct mistake m = {0};

		(void)unpack_str(unpack_key(doc, "name"), name, sizeof name);
		if (check_document(doc, unpack_key(root, "files"), &m) < 0)
			rc = err_set(e, -EINVAL, "documents: %s %s: %s", kind_of(doc)->name, text_line(name), m.text);
	}
	unpack_free(&u);
	return rc;
}
