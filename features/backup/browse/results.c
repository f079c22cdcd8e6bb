/* SPDX-License-Identifier: Apache-2.0
 * The tables of backup.files and backup.fetch. */
#include "features/backup/browse/results.h"

#define S struct files_entry
static const struct result_key files_entry_keys[] = {
	{"name", RESULT_STRING, FROM(name), .help = "with `\\xHH` for each byte that is not printable UTF-8"},
	{"type", RESULT_STRING, FROM(type), .values = "directory|file|link|other"},
	{"filesystem", RESULT_STRING | OR_ABSENT, FROM(filesystem), .help = "its type; only in the listing of /"},
	{"bytes", RESULT_UINT64, FROM(bytes), WHEN(has_stat)},
	{"mode", RESULT_INTEGER, FROM(mode), WHEN(has_stat)},
	{"uid", RESULT_INTEGER, FROM(uid), WHEN(has_stat)},
	{"gid", RESULT_INTEGER, FROM(gid), WHEN(has_stat)},
	{"modified", RESULT_TIME | OR_NULL, FROM(modified), WHEN(has_stat)},
	{0},
};
#undef S
const struct result files_entry_result = {"PointFile", files_entry_keys};

static void put_pending(const void *row, struct result_out *out)
{
	result_put_bool(out, !((const struct files_page *)row)->is_ready);
}

static void put_data(const void *row, struct result_out *out)
{
	const struct files_page *page = row;

	result_put_bin(out, page->data, page->n_data);
}

#define S struct files_page
static const struct result_key files_page_keys[] = {
	{"pending", RESULT_BOOLEAN, .put = put_pending, .help = "repeat the request while it is true"},
	{"entries", RESULT_OBJECT | AS_STREAM, WHEN(is_ready), .of = &files_entry_result},
	{"next", RESULT_INTEGER | OR_ABSENT, FROM(next),
	 .help = "the `offset` at which to continue; absent at the end"},
	{0},
};
const struct result files_page_result = {"PointFileList", files_page_keys};

static const struct result_key files_chunk_keys[] = {
	{"pending", RESULT_BOOLEAN, .put = put_pending, .help = "repeat the request while it is true"},
	{"bytes", RESULT_UINT64, FROM(bytes), WHEN(is_ready), .help = "the size of the whole file"},
	{"data", RESULT_BINARY, .put = put_data, WHEN(is_ready), .help = "up to 512 KiB"},
	{"next", RESULT_INTEGER | OR_ABSENT, FROM(next),
	 .help = "the `offset` at which to continue; absent at the end"},
	{0},
};
const struct result files_chunk_result = {"PointFileChunk", files_chunk_keys};
#undef S
