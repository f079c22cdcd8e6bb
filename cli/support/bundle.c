/* SPDX-License-Identifier: Apache-2.0
 * The archive and its manifest. It is built in memory, because the node's disk may be full. */
#include "cli/support/support.h"

#include <archive.h>
#include <archive_entry.h>
#include <stdio.h>
#include <stdlib.h>

struct support_bundle {
	struct archive *archive;
	char directory[NAME_BYTES_MAX];
	usec_t created;
	struct buf bytes, errors;
	struct pack error_list;
};

static la_ssize_t write_cb(struct archive *archive, void *ctx, const void *data, size_t n)
{
	(void)archive;
	buf_append(ctx, data, n);
	return (la_ssize_t)n;
}

struct support_bundle *support_bundle_open(const char *directory)
{
	struct support_bundle *b = xcalloc(1, sizeof *b);

	(void)snprintf(b->directory, sizeof b->directory, "%s", directory);
	b->created = clock_wall();
	b->error_list.out = &b->errors;
	pack_array(&b->error_list);
	b->archive = archive_write_new();
	CHECK(b->archive && archive_write_set_format_pax_restricted(b->archive) == ARCHIVE_OK);
	CHECK(archive_write_add_filter_gzip(b->archive) == ARCHIVE_OK);
	CHECK(archive_write_set_bytes_in_last_block(b->archive, 1) == ARCHIVE_OK);
	CHECK(archive_write_open(b->archive, &b->bytes, NULL, write_cb, NULL) == ARCHIVE_OK);
	return b;
}

/* Frees @content. */
static void add_member(struct support_bundle *b, const char *name, struct buf *content)
{
	struct archive_entry *entry = archive_entry_new();
	char path[PATH_BYTES_MAX];

	CHECK(entry != NULL);
	(void)snprintf(path, sizeof path, "%s/%s", b->directory, name);
	archive_entry_set_pathname(entry, path);
	archive_entry_set_mode(entry, AE_IFREG | 0600);
	archive_entry_set_size(entry, (la_int64_t)content->len);
	archive_entry_set_mtime(entry, (time_t)(b->created / USEC_PER_SEC), 0);
	CHECK(archive_write_header(b->archive, entry) == ARCHIVE_OK);
	CHECK(archive_write_data(b->archive, content->data, content->len) == (la_ssize_t)content->len);
	archive_entry_free(entry);
	buf_free(content);
}

void support_bundle_add_text(struct support_bundle *b, const char *name, const struct buf *text)
{
	struct buf redacted = {0};

	support_redact_text((const char *)text->data, text->len, &redacted);
	add_member(b, name, &redacted);
}

void support_bundle_add_json(struct support_bundle *b, const char *name, const struct msgpack_object *value)
{
	struct buf packed = {0}, json = {0};
	struct unpack redacted = {0};

	support_redact_value(value, &(struct pack){.out = &packed});
	CHECK(unpack_open(&redacted, packed.data, packed.len) == 0);
	unpack_json(redacted.root, 0, &json);
	buf_append(&json, "\n", 1);
	add_member(b, name, &json);
	unpack_free(&redacted);
	buf_free(&packed);
}

void support_bundle_add_error(struct support_bundle *b, const char *name, const char *error)
{
	pack_map(&b->error_list);
	pack_kv_str(&b->error_list, "name", name);
	pack_kv_str(&b->error_list, "error", error);
	pack_end(&b->error_list);
}

static void add_manifest(struct support_bundle *b)
{
	struct unpack manifest = {0};
	struct buf packed = {0};
	struct pack p = {.out = &packed};
	char created[32];

	clock_format(b->created, created, sizeof created);
	pack_map(&p);
	pack_kv_str(&p, "version", version_own());
	pack_kv_str(&p, "created", created);
	pack_key(&p, "errors");
	pack_raw(&p, b->errors.data, b->errors.len);
	pack_end(&p);
	CHECK(unpack_open(&manifest, packed.data, packed.len) == 0);
	support_bundle_add_json(b, "manifest.json", manifest.root);
	unpack_free(&manifest);
	buf_free(&packed);
}

void support_bundle_close(struct support_bundle *b, struct buf *ret_archive, struct buf *ret_errors)
{
	pack_end(&b->error_list);
	add_manifest(b);
	CHECK(archive_write_free(b->archive) == ARCHIVE_OK);
	*ret_archive = b->bytes;
	*ret_errors = b->errors;
	free(b);
}
