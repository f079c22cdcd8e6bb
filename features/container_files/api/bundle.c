/* SPDX-License-Identifier: Apache-2.0
 * Turns the files of a request into the disk that kedge-init reads (features/containers/bundle.h).
 *
 * The paths of a source are sorted, after the directories that it only implies have been added. Nothing may lie below
 * a file or a link, so that no path leads out of its mount. */
#include "features/container_files/api/container_files.h"

#include "base/codec.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#define ENTRIES_MAX 2048 /* of one source */
#define INODE_BYTES 16384
#define FILE_BYTES  (1u << 20)

struct item {
	char path[PATH_BYTES_MAX];
	const struct msgpack_object *value; /* NULL: an implied directory */
};

struct writer {
	struct buf lists, contents;
	struct net_digest *digest;
	struct item items[ENTRIES_MAX];
	size_t n;
	char text[FILE_BYTES];
};

static uint32_t number_at(const struct item *item, const char *key, uint64_t otherwise)
{
	(void)unpack_u64(unpack_key(item->value, key), &otherwise);
	return (uint32_t)otherwise;
}

static uint32_t mode_of(const struct item *item)
{
	uint32_t mode = number_at(item, "mode", item->value ? 0644 : S_IFDIR | 0755);

	return mode & S_IFMT ? mode : S_IFREG | mode;
}

static struct item *find(struct writer *w, const char *path)
{
	for (size_t i = w->n; i-- > 0;)
		if (strcmp(w->items[i].path, path) == 0)
			return &w->items[i];
	return NULL;
}

static bool is_plain(const char *path)
{
	char closed[PATH_BYTES_MAX + 1];

	(void)snprintf(closed, sizeof closed, "%s/", path);
	return closed[0] == '/' && !strstr(closed, "//") && !strstr(closed, "/./") && !strstr(closed, "/../");
}

static int add_item(struct writer *w, const char *path, const struct msgpack_object *value, struct err *e)
{
	if (w->n == ENTRIES_MAX)
		return err_set(e, PROTO_E_TOO_MANY, "it has more than %d files and directories", ENTRIES_MAX);
	w->items[w->n].value = value;
	text_fit(w->items[w->n++].path, PATH_BYTES_MAX, path);
	return 0;
}

static int compare_cb(const void *a, const void *b)
{
	return strcmp(((const struct item *)a)->path, ((const struct item *)b)->path);
}

static int list_items(struct writer *w, const struct msgpack_object *source, struct err *e)
{
	const struct msgpack_object *key, *value;
	char path[PATH_BYTES_MAX] = "";
	int rc = 0;

	w->n = 0;
	for (size_t i = 0; rc == 0 && unpack_pair(source, i, &key, &value); i++)
		rc = unpack_str(key, path, sizeof path) && is_plain(path) && !find(w, path)
			     ? add_item(w, path, value, e)
			     : err_set(e, PROTO_E_INVALID, "the path '%.100s' is repeated, or has . or ..", path);
	for (size_t i = 0; rc == 0 && i < w->n; i++) {
		const struct item *parent;

		if (!w->items[i].path[0])
			continue;
		memcpy(path, w->items[i].path, sizeof path);
		*strrchr(path, '/') = '\0';
		parent = find(w, path);
		if (!parent)
			rc = add_item(w, path, NULL, e);
		else if (!S_ISDIR(mode_of(parent)))
			rc = err_set(e, PROTO_E_INVALID, "'%.100s' is not in a directory", w->items[i].path);
	}
	qsort(w->items, w->n, sizeof *w->items, compare_cb);
	return rc;
}

static bool read_content(struct writer *w, const struct item *item, struct bundle_entry *entry)
{
	const struct msgpack_object *content =
		unpack_is_map(item->value) ? unpack_key(item->value, "content") : item->value;
	const uint8_t *p = (const uint8_t *)w->text;
	char hex[DIGEST_BYTES_MAX];
	struct net_digest *digest;
	size_t n;

	if (unpack_str(content, w->text, sizeof w->text))
		n = strlen(w->text);
	else if (!unpack_bin(content, &p, &n))
		return false;
	digest = net_digest_new();
	net_digest_add(digest, p, n);
	net_digest_end(digest, hex);
	(void)net_digest_free(digest);
	CHECK(hex_decode(hex, sizeof entry->hash, entry->hash));
	entry->size = n;
	buf_append(&w->contents, p, n);
	return S_ISREG(entry->mode) || (S_ISLNK(entry->mode) && item->path[0] && n > 0 && n < PATH_BYTES_MAX);
}

static int add_entry(struct writer *w, const struct item *item, struct buf *entries, struct err *e)
{
	size_t bytes = (sizeof(struct bundle_entry) + sizeof BUNDLE_TOP + strlen(item->path) + 7) / 8 * 8;
	struct bundle_entry *entry = memset(buf_reserve(entries, bytes), 0, bytes);

	*entry = (struct bundle_entry){.offset = w->contents.len,
				       .mtime = (int64_t)(clock_wall() / USEC_PER_SEC),
				       .mode = mode_of(item),
				       .uid = number_at(item, "uid", 0),
				       .gid = number_at(item, "gid", 0),
				       .bytes = (uint32_t)bytes};
	memcpy(entry->path, BUNDLE_TOP, strlen(BUNDLE_TOP));
	memcpy(entry->path + strlen(BUNDLE_TOP), item->path, strlen(item->path));
	entries->len += bytes;
	if (!S_ISDIR(entry->mode) && !read_content(w, item, entry))
		return err_set(e, PROTO_E_INVALID, "'%.100s' needs a content, and the mode of a file or a link",
			       item->path);
	return 0;
}

static void add_to_digest(struct writer *w, const struct bundle_list *list, const struct buf *entries)
{
	const size_t skipped = offsetof(struct bundle_entry, size);
	const struct bundle_entry *entry;

	net_digest_add(w->digest, list, offsetof(struct bundle_list, overwrites));
	for (size_t at = 0; at < entries->len; at += entry->bytes) {
		entry = (const void *)(entries->data + at);
		net_digest_add(w->digest, entries->data + at + skipped, entry->bytes - skipped);
	}
}

static int add_list(struct writer *w, const struct container_file *file, struct err *e)
{
	struct bundle_list list = {.overwrites = strcmp(file->mode, "overwrite") == 0};
	struct buf entries = {0};
	int rc = 0;

	CHECK(w->n > 0 && !w->items[0].path[0]);
	for (size_t i = 0; rc == 0 && i < w->n; i++)
		rc = add_entry(w, &w->items[i], &entries, e);
	text_fit(list.target, sizeof list.target, file->path);
	list.bytes = entries.len;
	add_to_digest(w, &list, &entries);
	buf_append(&w->lists, &list, sizeof list);
	buf_append(&w->lists, entries.data, entries.len);
	buf_free(&entries);
	return rc;
}

static int add_source(struct writer *w, const struct container_file *file, const struct msgpack_object *source,
		      struct err *e)
{
	if (strcmp(file->mode, "initial") == 0)
		return err_set(e, PROTO_E_INVALID, "only kedge apply -f FILE and kedge import upload initial data");
	if (unpack_count(source) == 0)
		return err_set(e, PROTO_E_INVALID, "its source is not among the files of the request");
	return list_items(w, source, e) < 0 ? e->code : add_list(w, file, e);
}

int container_files_bundle(const struct vm_container *c, const struct msgpack_object *sources,
			   struct container_files_bundle *ret, struct err *e)
{
	struct writer *w = xcalloc(1, sizeof *w);
	int rc = 0;

	w->digest = net_digest_new();
	for (size_t i = 0; rc == 0 && i < c->n_files; i++) {
		size_t before = w->contents.len;

		rc = add_source(w, &c->files[i], unpack_at(sources, i), e);
		if (rc < 0)
			(void)err_wrap(e, rc, "container.files: %s", c->files[i].path);
		ret->sources[i].space = w->contents.len - before + w->n * INODE_BYTES;
		ret->sources[i].has_content = w->contents.len > before;
	}
	net_digest_end(w->digest, ret->digest);
	(void)net_digest_free(w->digest);
	ret->text = w->lists;
	buf_append(&ret->text, &(struct bundle_list){0}, sizeof(struct bundle_list));
	buf_append(&ret->text, w->contents.data, w->contents.len);
	buf_free(&w->contents);
	free(w);
	return err_field(e, rc, "container.files");
}
