/* SPDX-License-Identifier: Apache-2.0
 * Encodes and parses the documents and blobs of a repository. */
#include "features/backup/repository/format.h"

#include "base/codec.h"
#include "base/date.h"

#include <endian.h>
#include <errno.h>
#include <inttypes.h>
#include <jansson.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define ENCODING_ZSTD   2
#define MANIFEST_FORMAT 1
#define SHADOWS_FORMAT  2
/* Fixed fields of tree entries. The modes are in Go's encoding: 0700 for a directory, 0600 for a file. Constant times
 * give equal content equal tree IDs. */
#define DIRECTORY_FIELDS "\"type\":\"dir\",\"mode\":2147484096"
#define FILE_FIELDS      "\"type\":\"file\",\"mode\":384"
#define TIME_FIELDS      "\"mtime\":\"2000-01-01T00:00:00Z\",\"atime\":\"2000-01-01T00:00:00Z\""

static const char *text_of(const json_t *object, const char *key)
{
	return json_string_value(json_object_get(object, key));
}

/* Reads the number @key of @object, or 0 if the key is missing. Returns false unless the value is a number from 0 to
 * @max. */
static bool number_of(const json_t *object, const char *key, uint64_t max, uint64_t *ret)
{
	const json_t *json = json_object_get(object, key);
	double value = json_number_value(json);

	if ((json && !json_is_number(json)) || value < 0 || value > (double)max)
		return false;
	*ret = (uint64_t)value;
	return true;
}

void document_seal(const struct key *key, const struct buf *json, struct buf *ret)
{
	struct codec c = {0};

	buf_append(&c.scratch, &(uint8_t){ENCODING_ZSTD}, 1);
	codec_compress(&c, json->data, json->len, &c.scratch);
	key_seal(key, c.scratch.data, c.scratch.len, ret);
	codec_free(&c);
}

bool document_unseal(const struct key *key, const struct buf *sealed, struct buf *ret)
{
	struct codec c = {0};
	bool is_open = key_unseal(key, sealed->data, sealed->len, &c.scratch) == 0 && c.scratch.len > 0;

	if (is_open && c.scratch.data[0] != ENCODING_ZSTD)
		buf_append(ret, c.scratch.data, c.scratch.len);
	else if (is_open)
		is_open = codec_decompress(&c, c.scratch.data + 1, c.scratch.len - 1, PLAIN_BYTES_MAX, ret) == 0;
	codec_free(&c);
	return is_open && ret->len > 0;
}

json_t *document_open(const struct key *key, const struct buf *sealed)
{
	struct buf plain = {0};
	json_t *json = document_unseal(key, sealed, &plain) ? json_loadb((char *)plain.data, plain.len, 0, NULL) : NULL;

	buf_free(&plain);
	return json;
}

static int append_cb(const char *p, size_t n, void *ctx)
{
	buf_append(ctx, p, n);
	return 0;
}

void document_print(json_t *json, struct buf *ret)
{
	CHECK(json && json_dump_callback(json, append_cb, ret, JSON_COMPACT) == 0);
	json_decref(json);
}

bool document_time(const char *text, usec_t *ret)
{
	return text && date_parse_rfc3339(text, ret);
}

void blob_seal(const struct key *key, struct codec *c, const void *p, size_t n, struct blob *b, struct buf *ret)
{
	c->scratch.len = 0;
	codec_compress(c, p, n, &c->scratch);
	b->plain_length = 0;
	if (c->scratch.len < n) {
		b->plain_length = (uint32_t)n;
		p = c->scratch.data;
		n = c->scratch.len;
	}
	b->length = (uint32_t)(n + SEAL_BYTES);
	key_seal(key, p, n, ret);
}

int blob_open(const struct key *key, struct codec *c, const struct blob *b, const uint8_t *sealed, struct buf *ret)
{
	size_t start = ret->len;
	struct id id;

	c->scratch.len = 0;
	if (key_unseal(key, sealed, b->length, b->plain_length ? &c->scratch : ret) < 0)
		return -EBADMSG;
	if (b->plain_length && codec_decompress(c, c->scratch.data, c->scratch.len, b->plain_length, ret) < 0)
		return -EBADMSG;
	id = id_of(ret->data + start, ret->len - start);
	if (id_equal(&id, &b->id))
		return 0;
	ret->len = start;
	return -EBADMSG;
}

int blob_open_in(const struct key *key, struct codec *c, const struct blob *b, const struct buf *pack, struct buf *ret)
{
	ret->len = 0;
	return (size_t)b->offset + b->length > pack->len ? -EBADMSG : blob_open(key, c, b, pack->data + b->offset, ret);
}

static void append_u32(struct buf *b, uint32_t value)
{
	value = htole32(value);
	buf_append(b, &value, sizeof value);
}

void pack_header_seal(const struct key *key, const struct buf *blobs, struct buf *ret)
{
	struct buf header = {0};

	for (size_t i = 0; i < COUNT(struct blob, blobs); i++) {
		const struct blob *b = ITEMS(struct blob, blobs) + i;
		uint8_t type = (uint8_t)(b->is_tree + (b->plain_length ? 2 : 0));

		buf_append(&header, &type, 1);
		append_u32(&header, b->length);
		if (b->plain_length)
			append_u32(&header, b->plain_length);
		buf_append(&header, &b->id, sizeof b->id);
	}
	key_seal(key, header.data, header.len, ret);
	append_u32(ret, (uint32_t)(header.len + SEAL_BYTES));
	buf_free(&header);
}

static uint32_t u32_at(const uint8_t *p)
{
	uint32_t value;

	memcpy(&value, p, sizeof value);
	return le32toh(value);
}

int pack_header_parse(const struct buf *header, struct buf *ret)
{
	uint32_t offset = 0;

	ret->len = 0;
	for (size_t at = 0; at < header->len;) {
		const uint8_t *entry = header->data + at;
		bool is_compressed = entry[0] & 2;
		size_t id_at = 1 + sizeof(uint32_t) * (is_compressed ? 2 : 1);
		struct blob b = {.is_tree = entry[0] & 1, .offset = offset};

		at += id_at + sizeof b.id;
		if (entry[0] > 3 || at > header->len)
			return -EBADMSG;
		b.length = u32_at(entry + 1);
		b.plain_length = is_compressed ? u32_at(entry + 1 + sizeof(uint32_t)) : 0;
		memcpy(&b.id, entry + id_at, sizeof b.id);
		if (b.length < SEAL_BYTES || b.length > PLAIN_BYTES_MAX || b.plain_length > PLAIN_BYTES_MAX ||
		    offset > INT32_MAX)
			return -EBADMSG;
		offset += b.length;
		buf_append(ret, &b, sizeof b);
	}
	return 0;
}

uint64_t pack_bytes(const struct buf *blobs)
{
	uint64_t bytes = SEAL_BYTES + sizeof(uint32_t);

	for (size_t i = 0; i < COUNT(struct blob, blobs); i++) {
		const struct blob *b = ITEMS(struct blob, blobs) + i;

		bytes += b->length + 1 + sizeof(uint32_t) * (b->plain_length ? 2 : 1) + sizeof b->id;
	}
	return bytes;
}

static bool parse_blob(const json_t *json, struct blob *ret)
{
	const char *type = text_of(json, "type");
	uint64_t offset, length, plain_length;

	if (!type || !id_parse(text_of(json, "id"), &ret->id) || !number_of(json, "offset", INT32_MAX, &offset) ||
	    !number_of(json, "length", PLAIN_BYTES_MAX, &length) ||
	    !number_of(json, "uncompressed_length", PLAIN_BYTES_MAX, &plain_length))
		return false;
	ret->is_tree = strcmp(type, "tree") == 0;
	ret->offset = (uint32_t)offset;
	ret->length = (uint32_t)length;
	ret->plain_length = (uint32_t)plain_length;
	return length >= SEAL_BYTES && (ret->is_tree || strcmp(type, "data") == 0);
}

int index_pack_parse(const json_t *json, struct id *ret, struct buf *ret_blobs)
{
	const json_t *blobs = json_object_get(json, "blobs");

	ret_blobs->len = 0;
	for (size_t i = 0; i < json_array_size(blobs); i++) {
		struct blob b = {0};

		if (!parse_blob(json_array_get(blobs, i), &b))
			return -EBADMSG;
		buf_append(ret_blobs, &b, sizeof b);
	}
	return id_parse(text_of(json, "id"), ret) ? 0 : -EBADMSG;
}

static int compare_nodes(const void *a, const void *b)
{
	return strcmp(((const struct tree_node *)a)->name, ((const struct tree_node *)b)->name);
}

static void print_node(const struct tree_node *node, struct buf *ret)
{
	CHECK(file_name_is_valid(node->name));
	buf_printf(ret, "{\"name\":\"%s\"," TIME_FIELDS ",", node->name);
	if (node->is_directory) {
		buf_printf(ret, DIRECTORY_FIELDS ",\"subtree\":\"%s\"}", id_format(&node->subtree).text);
		return;
	}
	buf_printf(ret, FILE_FIELDS ",\"size\":%" PRIu64 ",\"content\":[", node->bytes);
	for (size_t i = 0; i < COUNT(struct id, &node->content); i++)
		buf_printf(ret, "%s\"%s\"", i ? "," : "", id_format(ITEMS(struct id, &node->content) + i).text);
	buf_printf(ret, "]}");
}

void tree_print(struct buf *tree, struct buf *ret)
{
	if (tree->len > 0)
		qsort(tree->data, COUNT(struct tree_node, tree), sizeof(struct tree_node), compare_nodes);
	buf_printf(ret, "{\"nodes\":[");
	for (size_t i = 0; i < COUNT(struct tree_node, tree); i++) {
		buf_printf(ret, "%s", i ? "," : "");
		print_node(ITEMS(struct tree_node, tree) + i, ret);
	}
	buf_printf(ret, "]}\n");
}

static bool parse_node(const json_t *json, struct tree_node *ret)
{
	const char *name = text_of(json, "name"), *type = text_of(json, "type");
	const json_t *content = json_object_get(json, "content");

	if (!name || !type || !number_of(json, "size", 1ULL << 62, &ret->bytes))
		return false;
	if (strlen(name) < sizeof ret->name)
		memcpy(ret->name, name, strlen(name) + 1);
	ret->is_directory = strcmp(type, "dir") == 0;
	for (size_t i = 0; i < json_array_size(content); i++) {
		struct id id;

		if (!id_parse(json_string_value(json_array_get(content, i)), &id))
			return false;
		buf_append(&ret->content, &id, sizeof id);
	}
	return !ret->is_directory || id_parse(text_of(json, "subtree"), &ret->subtree);
}

int tree_parse(const struct buf *json, struct buf *ret)
{
	/* Parse integers as doubles, because restic writes inode numbers that overflow jansson's integers. */
	json_t *root = json_loadb((char *)json->data, json->len, JSON_DECODE_INT_AS_REAL, NULL);
	const json_t *nodes = json_object_get(root, "nodes");
	bool is_valid = json_is_array(nodes) || json_is_null(nodes);

	tree_free(ret);
	for (size_t i = 0; is_valid && i < json_array_size(nodes); i++) {
		struct tree_node node = {0};

		is_valid = parse_node(json_array_get(nodes, i), &node);
		buf_append(ret, &node, sizeof node);
	}
	json_decref(root);
	if (!is_valid)
		tree_free(ret);
	return is_valid ? 0 : -EBADMSG;
}

const struct tree_node *tree_find(const struct buf *tree, const char *name)
{
	for (size_t i = 0; i < COUNT(struct tree_node, tree); i++)
		if (strcmp(ITEMS(struct tree_node, tree)[i].name, name) == 0)
			return ITEMS(struct tree_node, tree) + i;
	return NULL;
}

void tree_free(struct buf *tree)
{
	for (size_t i = 0; i < COUNT(struct tree_node, tree); i++)
		buf_free(&ITEMS(struct tree_node, tree)[i].content);
	buf_free(tree);
}

/* Appends the tags of the retention of the point @info to @tags. Returns 0 on success. */
static int print_retention(const struct repository_point *info, json_t *tags)
{
	int rc = 0;

	for (size_t i = 0; i < REPOSITORY_KEEP_RULES; i++)
		if (info->keep.counts[i])
			rc |= json_array_append_new(
				tags, json_sprintf("keep-%s=%" PRIu32, repository_keep_names[i], info->keep.counts[i]));
	if (info->keeps_all)
		rc |= json_array_append_new(tags, json_string("keep-all"));
	if (info->keep_erased_sec)
		rc |= json_array_append_new(tags, json_sprintf("keep-erased=%" PRIu64, info->keep_erased_sec));
	if (info->is_extra)
		rc |= json_array_append_new(tags, json_string("extra"));
	return rc;
}

/* Kedge's own fields are stored as tags, because `restic tag` and `restic copy` drop unknown JSON fields. */
int point_print(const struct point *p, struct buf *ret)
{
	const struct repository_point *info = &p->info;
	json_t *tags = json_pack("[sooo]", "kedge", json_sprintf("point=%" PRIu64, info->number),
				 json_sprintf("bytes=%" PRIu64, info->bytes),
				 json_sprintf("added=%" PRIu64, info->added_bytes));
	char date[32] = "";
	json_t *json;
	int rc = print_retention(info, tags);

	if (info->name[0])
		rc |= json_array_append_new(tags, json_sprintf("name=%s", info->name));
	if (info->note[0])
		rc |= json_array_append_new(tags, json_sprintf("note=%s", info->note));
	if (info->utc_offset[0])
		rc |= json_array_append_new(tags, json_sprintf("utc-offset=%s", info->utc_offset));
	if (info->frozen)
		rc |= json_array_append_new(tags, json_string("frozen"));
	if (info->freeze_failed)
		rc |= json_array_append_new(tags, json_string("freeze-failed"));
	if (info->lost_bytes)
		rc |= json_array_append_new(tags, json_sprintf("lost=%" PRIu64, info->lost_bytes));
	if (info->skipped.set) {
		rc |= json_array_append_new(tags, json_sprintf("skipped=%" PRIu32, info->skipped.set));
		rc |= json_array_append_new(tags, json_sprintf("skipped-disks=%s", info->skipped.names));
	}
	if (info->has_shadows)
		rc |= json_array_append_new(tags, json_string("shadows"));
	if (date_format(info->time, DATE_SECOND, date, sizeof date) != 19)
		rc = -1;
	json = json_pack("{so ss s[s] ss ss so}", "time",
			 json_sprintf("%s.%06" PRIu64 "Z", date, info->time % USEC_PER_SEC), "tree",
			 id_format(&p->tree).text, "paths", "/", "hostname", info->vm, "username", "kedge", "tags",
			 tags);
	if (rc != 0 || !json) {
		json_decref(json);
		return -EINVAL;
	}
	document_print(json, ret);
	return 0;
}

/* Returns the rest of the first tag that begins with @prefix, or "". */
static const char *tag_value(const json_t *tags, const char *prefix)
{
	for (size_t i = 0; i < json_array_size(tags); i++) {
		const char *tag = json_string_value(json_array_get(tags, i));

		if (tag && strncmp(tag, prefix, strlen(prefix)) == 0)
			return tag + strlen(prefix);
	}
	return "";
}

static bool has_tag(const json_t *tags, const char *name)
{
	for (size_t i = 0; i < json_array_size(tags); i++) {
		const char *tag = json_string_value(json_array_get(tags, i));

		if (tag && strcmp(tag, name) == 0)
			return true;
	}
	return false;
}

static void parse_retention(const json_t *tags, struct repository_point *ret)
{
	char prefix[32];

	for (size_t i = 0; i < REPOSITORY_KEEP_RULES; i++) {
		(void)snprintf(prefix, sizeof prefix, "keep-%s=", repository_keep_names[i]);
		ret->keep.counts[i] = (uint32_t)strtoul(tag_value(tags, prefix), NULL, 10);
	}
	ret->keep_erased_sec = strtoull(tag_value(tags, "keep-erased="), NULL, 10);
	ret->keeps_all = has_tag(tags, "keep-all");
	ret->is_extra = has_tag(tags, "extra");
}

int point_parse(json_t *json, struct point *ret)
{
	const json_t *tags = json_object_get(json, "tags");
	struct repository_point *info = &ret->info;
	const char *vm = text_of(json, "hostname");

	*ret = (struct point){0};
	if (!id_parse(text_of(json, "tree"), &ret->tree) || !document_time(text_of(json, "time"), &info->time))
		return -EBADMSG;
	if (!has_tag(tags, "kedge"))
		return 0;
	info->number = strtoull(tag_value(tags, "point="), NULL, 10);
	info->bytes = strtoull(tag_value(tags, "bytes="), NULL, 10);
	info->added_bytes = strtoull(tag_value(tags, "added="), NULL, 10);
	info->lost_bytes = strtoull(tag_value(tags, "lost="), NULL, 10);
	info->skipped.set = (uint32_t)strtoul(tag_value(tags, "skipped="), NULL, 10);
	(void)snprintf(info->skipped.names, sizeof info->skipped.names, "%s", tag_value(tags, "skipped-disks="));
	parse_retention(tags, info);
	info->has_shadows = has_tag(tags, "shadows");
	info->frozen = has_tag(tags, "frozen");
	info->freeze_failed = has_tag(tags, "freeze-failed");
	(void)snprintf(info->vm, sizeof info->vm, "%s", vm ? vm : "");
	(void)snprintf(info->name, sizeof info->name, "%s", tag_value(tags, "name="));
	(void)snprintf(info->note, sizeof info->note, "%s", tag_value(tags, "note="));
	(void)snprintf(info->utc_offset, sizeof info->utc_offset, "%s", tag_value(tags, "utc-offset="));
	return info->number < UINT32_MAX ? 0 : -EBADMSG;
}

bool disk_set_shadow(struct disk *d, const char *name, const char *key)
{
	d->is_shadow = true;
	d->is_encrypted = key && key[0];
	return id_parse(name, &d->shadow) && (!d->is_encrypted || hex_decode(key, sizeof d->key, d->key));
}

static void print_shadow(const struct disk *d, struct buf *ret)
{
	char key[2 * sizeof d->key + 1];

	buf_printf(ret, ",\"shadow\":\"%s\"", id_format(&d->shadow).text);
	if (d->has_digest)
		buf_printf(ret, ",\"digest\":\"%s\"", id_format(&d->digest).text);
	hex_encode(d->key, sizeof d->key, key);
	if (d->is_encrypted)
		buf_printf(ret, ",\"key\":\"%s\"", key);
}

void manifest_print(const struct manifest *m, struct buf *ret)
{
	buf_printf(ret, "{\"format\":%d,\"disks\":[",
		   m->n_disks && m->disks[0].is_shadow ? SHADOWS_FORMAT : MANIFEST_FORMAT);
	for (size_t i = 0; i < m->n_disks; i++) {
		const struct disk *d = &m->disks[i];

		buf_printf(ret,
			   "%s{\"name\":\"%s\",\"bytes\":%" PRIu64 ",\"data_bytes\":%" PRIu64 ",\"chunk_bytes\":%u",
			   i ? "," : "", d->name, d->bytes, d->data_bytes, d->chunk_bytes);
		if (d->is_shadow)
			print_shadow(d, ret);
		buf_printf(ret, "}");
	}
	buf_printf(ret, "]}\n");
}

static bool parse_disk(const json_t *json, struct disk *ret)
{
	const char *name = text_of(json, "name");
	uint64_t chunk_bytes;

	if (!name || !file_name_is_valid(name) || !number_of(json, "bytes", VOLUME_BYTES_MAX, &ret->bytes) ||
	    !number_of(json, "data_bytes", ret->bytes, &ret->data_bytes) ||
	    !number_of(json, "chunk_bytes", CHUNK_BYTES_MAX, &chunk_bytes))
		return false;
	memcpy(ret->name, name, strlen(name) + 1);
	ret->chunk_bytes = (uint32_t)chunk_bytes;
	if (text_of(json, "shadow") && !disk_set_shadow(ret, text_of(json, "shadow"), text_of(json, "key")))
		return false;
	ret->has_digest = id_parse(text_of(json, "digest"), &ret->digest);
	return ret->bytes > 0 && chunk_bytes >= CHUNK_BYTES_MIN;
}

int manifest_parse(const struct buf *json, struct manifest *ret)
{
	json_t *root = json_loadb((char *)json->data, json->len, 0, NULL);
	json_int_t format = json_integer_value(json_object_get(root, "format"));
	const json_t *disks = json_object_get(root, "disks");
	bool is_valid = format >= MANIFEST_FORMAT && json_array_size(disks) <= ARRAY_LEN(ret->disks);

	memset(ret, 0, sizeof *ret);
	for (; is_valid && ret->n_disks < json_array_size(disks); ret->n_disks++)
		is_valid = parse_disk(json_array_get(disks, ret->n_disks), &ret->disks[ret->n_disks]);
	json_decref(root);
	if (format > SHADOWS_FORMAT)
		return -EPROTONOSUPPORT;
	return is_valid ? 0 : -EBADMSG;
}

const struct disk *manifest_find(const struct manifest *m, const char *name)
{
	for (size_t i = 0; i < m->n_disks; i++)
		if (strcmp(m->disks[i].name, name) == 0)
			return &m->disks[i];
	return NULL;
}

uint64_t disk_chunks(const struct disk *d)
{
	return (d->bytes + d->chunk_bytes - 1) / d->chunk_bytes;
}

uint32_t disk_chunk_length(const struct disk *d, uint64_t chunk)
{
	uint64_t left = d->bytes - chunk * d->chunk_bytes;

	return left < d->chunk_bytes ? (uint32_t)left : d->chunk_bytes;
}

bool file_name_is_valid(const char *name)
{
	size_t n = strspn(name, "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789._-");

	return n > 0 && n < NAME_BYTES_MAX && !name[n] && name[0] != '.';
}
