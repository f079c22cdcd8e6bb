/* SPDX-License-Identifier: Apache-2.0
 * The format of the watermark file, and the watermark of a loaded log. */
#include "consensus/watermark.h"

#include "consensus/internal.h"

#include <endian.h>
#include <string.h>

#define MAGIC 0x314b52414d474c4bULL /* "KLGMARK1" */

struct watermark_record watermark_encode(const struct watermark *mark)
{
	struct watermark_record r = {.magic = htole64(MAGIC)};

	memcpy(r.fields, mark, sizeof r.fields);
	for (size_t i = 0; i < ARRAY_LEN(r.fields); i++)
		r.fields[i] = htole64(r.fields[i]);
	r.crc = htole64(crc32c(0, &r, offsetof(struct watermark_record, crc)));
	return r;
}

struct watermark watermark_read(const char *path)
{
	struct watermark mark = {0};
	struct buf file = {0};
	struct watermark_record r = {0};

	if (file_read(path, sizeof r, &file, NULL) == 0 && file.len == sizeof r)
		memcpy(&r, file.data, sizeof r);
	buf_free(&file);
	if (le64toh(r.magic) != MAGIC || le64toh(r.crc) != crc32c(0, &r, offsetof(struct watermark_record, crc)))
		return mark;
	for (size_t i = 0; i < ARRAY_LEN(r.fields); i++)
		r.fields[i] = le64toh(r.fields[i]);
	memcpy(&mark, r.fields, sizeof mark);
	return mark;
}

int watermark_write(const char *path, const struct watermark *mark, struct err *e)
{
	const struct watermark_record r = watermark_encode(mark);

	return file_replace_vital(path, &r, sizeof r, 0600, e);
}

uint32_t watermark_snapshot_crc(const struct raft_snapshot *snapshot)
{
	uint32_t crc = 0;

	for (unsigned i = 0; i < snapshot->n_bufs; i++)
		crc = crc32c(crc, snapshot->bufs[i].base, snapshot->bufs[i].len);
	return crc;
}

uint64_t watermark_snapshot_last_command(const struct raft_snapshot *snapshot)
{
	char cluster[40];
	uint64_t index;

	return store_image_index(snapshot->bufs[0].base, snapshot->bufs[0].len, cluster, &index) == 0 ? index
												      : snapshot->index;
}

struct watermark watermark_of(uint64_t server, const struct log_content *log)
{
	struct watermark mark = {.server = server, .term = log->term, .vote = log->vote};

	if (log->snapshot) {
		mark.last_term = log->snapshot->term;
		mark.last_index = mark.snapshot_index = log->snapshot->index;
		mark.last_command = watermark_snapshot_last_command(log->snapshot);
		mark.snapshot_crc = watermark_snapshot_crc(log->snapshot);
	}
	for (size_t i = 0; i < log->n; i++) {
		mark.last_term = log->entries[i].term;
		mark.last_index = log->start + i;
		if (log->entries[i].type == RAFT_COMMAND)
			mark.last_command = mark.last_index;
	}
	return mark;
}
