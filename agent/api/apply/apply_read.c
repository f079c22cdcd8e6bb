/* SPDX-License-Identifier: Apache-2.0
 * The first pass of apply: validate the documented shape against the kind's field table, and
 * convert it to the flat shape that the planners read. */
#include "agent/api/apply/apply.h"
#include "agent/api/kinds.h"
#include "proto/resource/inline_text.h"
#include "proto/resource/presets.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* The request's `digests` and `files`, by path. The server never opens a path of a document. */
struct attachments {
	const struct msgpack_object *params, *doc;
	char *digest;      /* holds the last result of find_digest() */
	const char *group; /* what precedes the fields of the VM in a path */
};

/* kind_read() prefixes relative paths with this directory, and drops their own "./". */
#define RELATIVE "/."

static bool is_relative(const char *path)
{
	return strncmp(path, RELATIVE "/", sizeof RELATIVE) == 0;
}

static const struct msgpack_object *find(const struct attachments *a, const char *param, const char *path)
{
	const struct msgpack_object *map = unpack_key(a->params, param), *plain;

	if (!is_relative(path))
		return unpack_key(map, path);
	plain = unpack_key(map, path + sizeof RELATIVE);
	return plain ? plain : unpack_key(map, path + 1);
}

static const char *find_digest(const void *ctx, const char *path)
{
	const struct attachments *a = ctx;
	const struct msgpack_object *digest = find(a, "digests", path);

	if (!digest)
		return NULL;
	return unpack_str(digest, a->digest, DIGEST_BYTES_MAX) ? a->digest : ""; /* which the planner rejects */
}

static int find_text(const void *ctx, const char *key, const char *path, struct buf *ret, struct err *e)
{
	const char *field = strcmp(key, "user_data") == 0 ? "user-data" : "meta-data";
	const struct attachments *a = ctx;
	char *text;

	if (inline_text_read(a->doc, field, ret))
		return 0;
	text = (char *)buf_reserve(ret, SEED_BYTES_MAX + 1);
	if (!unpack_str(find(a, "files", path), text, SEED_BYTES_MAX + 1))
		return err_field(e,
				 err_set(e, PROTO_E_INVALID, "'files' must contain the text of %s (at most %u KiB)",
					 path + is_relative(path), SEED_BYTES_MAX >> 10),
				 "%scloud-init.%s", a->group, field);
	ret->len = strlen(text);
	return 0;
}

static int check_boot_files(const struct attachments *a, const struct vm_spec *vm, struct mistake *m)
{
	const char *const paths[] = {vm->boot.kernel, vm->boot.initrd};

	for (size_t i = 0; i < ARRAY_LEN(paths); i++)
		if (is_relative(paths[i]) && !find(a, "digests", paths[i]))
			return mistake_field(
				m, mistake_set(m, NULL, "upload %.200s and add it to 'digests'", paths[i] + 1),
				i ? "boot.initrd" : "boot.kernel");
	return 0;
}

/* Pack what `files` has at @source and below it, by the rest of the path. */
static void pack_source(const struct msgpack_object *files, const char *source, struct pack *p)
{
	const struct msgpack_object *key, *value;
	char path[PATH_BYTES_MAX];
	size_t n;

	source += is_relative(source) ? sizeof RELATIVE : 0;
	n = strlen(source);
	n -= n > 0 && source[n - 1] == '/';
	pack_map(p);
	for (size_t i = 0; n > 0 && unpack_pair(files, i, &key, &value); i++) {
		const char *plain = path;

		if (!unpack_str(key, path, sizeof path))
			continue;
		plain += strncmp(path, "./", 2) == 0 ? 2 : 0;
		if (strncmp(plain, source, n) == 0 && (!plain[n] || plain[n] == '/')) {
			pack_key(p, plain + n);
			pack_copy(p, value);
		}
	}
	pack_end(p);
}

static void pack_sources(const struct msgpack_object *params, const struct vm_container *c, struct pack *p)
{
	if (c->n_files == 0 || unpack_count(unpack_key(params, "files")) == 0)
		return;
	pack_key(p, "sources");
	pack_array(p);
	for (size_t i = 0; i < c->n_files; i++)
		pack_source(unpack_key(params, "files"), c->files[i].source, p);
	pack_end(p);
}

#define PRESET_ROW(field, value) {field, value},

/* Pack the fields of the preset `windows` that the VM @doc omits. Every scalar may be a text. */
static void add_windows_fields(const struct msgpack_object *doc, struct pack *p)
{
	static const char *const fields[][2] = {PRESET_WINDOWS_FIELDS(PRESET_ROW)};
	static const char *const sizes[][2] = {{"vcpus", PRESET_WINDOWS_VCPUS}, {"memory", PRESET_WINDOWS_MEMORY}};

	for (size_t i = 0; i < ARRAY_LEN(fields); i++) {
		const char *bare = fields[i][1] + (fields[i][1][0] == '"');
		char value[NAME_BYTES_MAX];

		(void)snprintf(value, sizeof value, "%.*s", (int)strcspn(bare, "\""), bare);
		if (!unpack_key(doc, fields[i][0]))
			pack_kv_str(p, fields[i][0], value);
	}
	for (size_t i = 0; i < ARRAY_LEN(sizes); i++)
		if (!unpack_key(doc, sizes[i][0]) && !unpack_key(doc, "size"))
			pack_kv_str(p, sizes[i][0], sizes[i][1]);
}

/* `where` is the position in the client's file, not a field. */
static void copy_fields(const struct msgpack_object *doc, bool is_windows, struct buf *ret)
{
	const struct msgpack_object *key, *value, *where = unpack_key(doc, "where");
	struct pack p = {.out = ret};

	pack_map(&p);
	for (size_t i = 0; unpack_pair(doc, i, &key, &value); i++) {
		if (value == where)
			continue;
		pack_copy(&p, key);
		pack_copy(&p, value);
	}
	if (is_windows)
		add_windows_fields(doc, &p);
	pack_end(&p);
}

static int convert(const struct kind *k, const struct msgpack_object *params, const struct msgpack_object *doc,
		   struct pack *out, struct err *e)
{
	char digest[DIGEST_BYTES_MAX];
	const struct attachments attachments = {params, doc, digest, k->sample_vm ? "template." : ""};
	const struct shape_files files = {&attachments, find_digest, find_text};
	void *spec = xcalloc(1, k->size);
	struct buf fields = {0};
	struct mistake m;
	struct unpack u;
	int rc;

	copy_fields(doc, k == &vm_kind && unpack_key(params, "preset"), &fields);
	rc = kind_read(k, kind_open(&u, &fields), RELATIVE, spec, &m);
	if (rc == 0 && k->check)
		rc = k->check(spec, u.root, &m);
	if (rc == 0 && k == &vm_kind)
		rc = check_boot_files(&attachments, spec, &m);
	rc = rc < 0 ? mistake_report(&m, u.root, PROTO_E_INVALID, e) : shape_pack_flat(k, spec, &files, out, e);
	if (rc == 0 && k == &vm_kind)
		pack_sources(params, &((const struct vm_spec *)spec)->container, out);
	unpack_free(&u);
	buf_free(&fields);
	free(spec);
	return rc;
}

int apply_read(const struct msgpack_object *params, size_t i, bool allow_flat, struct pack *out, struct err *e)
{
	const struct msgpack_object *doc = unpack_at(unpack_key(params, "documents"), i);
	const struct kind_ops *ops = kind_ops_of(doc, e);
	const struct msgpack_object *preset = unpack_key(params, "preset");
	char where[PATH_BYTES_MAX + 40], word[NAME_BYTES_MAX];
	int rc = PROTO_E_INVALID;

	if (preset && !(unpack_str(preset, word, sizeof word) && strcmp(word, "windows") == 0))
		return err_set(e, PROTO_E_INVALID, "apply: preset must be windows");
	if (ops && allow_flat && !preset && shape_is_flat(ops->kind, doc)) {
		pack_copy(out, doc);
		return 0;
	}
	if (!unpack_str(unpack_key(doc, "where"), where, sizeof where))
		(void)snprintf(where, sizeof where, "document %zu", i + 1);
	if (ops) {
		pack_map(out);
		pack_kv_str(out, "where", where);
		rc = convert(ops->kind, params, doc, out, e);
		pack_end(out);
	}
	return rc < 0 ? err_wrap(e, rc, "%s", where) : 0;
}
