/* SPDX-License-Identifier: Apache-2.0
 * A label is one message, followed by its CRC-32C in little-endian order. */
#include "proto/replica_label.h"

#include "base/codec.h"
#include "proto/proto.h"
#include "proto/result.h"

#include <endian.h>
#include <stdio.h>

#define LABEL_BYTES_MAX 4096

#define LABEL_FIELDS                                                                                                  \
	L(STR, cluster), L(U32, number), L(STR, node), L(STR, volume), L(STR, key_id), L(STR, name), L(STR, project), \
		L(STR, vm), L(U32, replicas), L(BOOL, is_filling)

#define L(kind, field) MESSAGE_FIELD(struct replica_label, kind, field)
static const struct message_field label_fields[] = {LABEL_FIELDS};
static const struct message_type label_type = {ENGINE_LABEL, "replica_label", sizeof(struct replica_label),
					       ARRAY_LEN(label_fields), label_fields};
#undef L

#define F(kind, field) MESSAGE_FIELD(struct unused_files, kind, field)
#define L(kind, field) F(kind, label.field)
static const struct message_field unused_fields[] = {
	F(STR, pool),      F(STR, id),      F(U32, content),      F(STR, replica),        F(U64, size),
	F(U64, allocated), F(U64, written), F(U32, active_epoch), F(U32, promised_epoch), F(BOOL, is_encrypted),
	LABEL_FIELDS};
const struct message_type unused_files_type = {ENGINE_UNUSED, "unused_files", sizeof(struct unused_files),
					       ARRAY_LEN(unused_fields), unused_fields};

void replica_label_encode(const struct replica_label *label, struct buf *ret)
{
	size_t start = ret->len;
	uint32_t sum;

	message_encode(&label_type, label, ret);
	sum = htole32(crc32c(0, ret->data + start, ret->len - start));
	buf_append(ret, &sum, sizeof sum);
}

static bool is_id(const char *text)
{
	return strspn(text, "0123456789abcdef") == VOLUME_NAME_ID - 1;
}

/* The disk can come from anywhere, and these texts end up in rows and on terminals. */
static bool is_valid(const struct replica_label *l)
{
	return name_is_valid(l->cluster) && name_is_valid(l->node) && is_id(l->volume) && is_id(l->key_id) &&
	       name_is_valid(l->name) && name_is_valid(l->project) && (!l->vm[0] || name_is_valid(l->vm)) &&
	       l->replicas >= 1 && l->replicas <= REPLICAS_MAX;
}

bool replica_label_decode(const uint8_t *p, size_t n, struct replica_label *ret)
{
	struct replica_label label;
	uint32_t sum;

	if (n <= sizeof sum)
		return false;
	n -= sizeof sum;
	memcpy(&sum, p + n, sizeof sum);
	if (le32toh(sum) != crc32c(0, p, n) || message_decode(&label_type, p, n, &label, NULL) < 0 || !is_valid(&label))
		return false;
	*ret = label;
	return true;
}

bool replica_label_read(const char *directory, struct replica_label *ret)
{
	struct buf path = {0}, content = {0};
	bool is_read;

	buf_printf(&path, "%s/" REPLICA_LABEL "%c", directory, '\0');
	is_read = file_read((char *)path.data, LABEL_BYTES_MAX, &content, NULL) == 0 &&
		  replica_label_decode(content.data, content.len, ret);
	buf_free(&path);
	buf_free(&content);
	return is_read;
}

uint64_t replica_label_owner(const struct replica_label *label)
{
	return label->cluster[0] ? (uint64_t)fnv32(label->cluster, strlen(label->cluster)) << 32 | label->number : 0;
}

bool unused_files_are_set_aside(const struct unused_files *f)
{
	return f->label.volume[0] && strcmp(f->label.volume, f->id) != 0;
}

static void put_content(const void *row, struct result_out *out)
{
	static const char *const contents[] = {"replica", "incomplete", "damaged", "snapshots"};
	const struct unused_files *f = row;

	result_put_text(out, f->content < ARRAY_LEN(contents) ? contents[f->content] : "unknown");
}

static void put_set_aside(const void *row, struct result_out *out)
{
	result_put_bool(out, unused_files_are_set_aside(row));
}

#define S struct unused_files
static const struct result_key unused_files_keys[] = {
	{"id", RESULT_STRING, FROM(id), COLUMN(1, "ID")},
	{"content", RESULT_STRING, .put = put_content, .values = "replica|incomplete|damaged|snapshots|unknown",
	 COLUMN(2, "CONTENT", COLUMN_OWN)},
	{"is_set_aside", RESULT_BOOLEAN, .put = put_set_aside},
	{"volume", RESULT_STRING | OR_NULL, FROM(label.name), COLUMN(3, "VOLUME")},
	{"vm", RESULT_STRING | OR_NULL, FROM(label.vm), COLUMN(4, "VM")},
	{"project", RESULT_STRING | OR_NULL, FROM(label.project)},
	{"from_node", RESULT_STRING | OR_NULL, FROM(label.node), COLUMN(5, "FROM")},
	{"from_cluster", RESULT_STRING | OR_NULL, FROM(label.cluster)},
	{"encrypted", RESULT_BOOLEAN, FROM(is_encrypted)},
	{"size_bytes", RESULT_INTEGER, FROM(size), COLUMN(6, "SIZE", COLUMN_SIZE)},
	{"used_bytes", RESULT_INTEGER, FROM(allocated), COLUMN(7, "USED", COLUMN_SIZE)},
	{"written", RESULT_TIME | OR_NULL, FROM(written), COLUMN(8, "WRITTEN")},
	{0},
};
#undef S
const struct result unused_files_result = {"UnusedFiles", unused_files_keys};
