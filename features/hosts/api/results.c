/* SPDX-License-Identifier: Apache-2.0
 * The tables of a node's block devices, and of a change to one. */
#include "features/hosts/api/results.h"

#define S struct disk_change_row
static const struct result_key disk_change_keys[] = {
	{"pool", RESULT_STRING, FROM(pool)},
	{"disk", RESULT_STRING, FROM(disk), .help = "its ID"},
	{"state", RESULT_STRING, FROM(state), .values = "running|done|failed"},
	{"error", RESULT_STRING | OR_NULL, FROM(error)},
	{0},
};
#undef S
const struct result disk_change_result = {"DiskChange", disk_change_keys};

#define S struct block
static const struct result_key block_keys[] = {
	{"id", RESULT_STRING, FROM(id), .help = "changes with its content, and at each boot", COLUMN(2, "ID")},
	{"name", RESULT_STRING, FROM(name), COLUMN(1, "DEVICE")},
	{"parent", RESULT_STRING | OR_NULL, FROM(parent), .help = "the disk of a partition"},
	{"size_bytes", RESULT_INTEGER, FROM(bytes), COLUMN(3, "SIZE", COLUMN_SIZE)},
	{"model", RESULT_STRING | OR_NULL, FROM(model), COLUMN(4, "MODEL")},
	{"serial", RESULT_STRING | OR_NULL, FROM(serial), COLUMN(5, "SERIAL")},
	{"content", RESULT_STRING | OR_NULL, FROM(type), COLUMN(6, "CONTENT")},
	{"label", RESULT_STRING | OR_NULL, FROM(label), COLUMN(7, "LABEL")},
	{"use", RESULT_STRING | OR_NULL, FROM(use), COLUMN(8, "USE")},
	{0},
};
#undef S
static const struct result block_result = {"BlockDevice", block_keys};

static void put_disks(const void *row, struct result_out *out)
{
	const struct blocks *all = ((const struct block_list_row *)row)->blocks;

	for (const struct block *b = all->v; b < all->v + all->n; b++)
		if (!b->is_hidden)
			result_put_row(out, b);
}

static void put_change(const void *row, struct result_out *out)
{
	pack_copy(result_put_value(out), ((const struct block_list_row *)row)->change);
}

#define S struct block_list_row
static const struct result_key block_list_keys[] = {
	{"disks", RESULT_OBJECT | AS_LIST, .put = put_disks, .of = &block_result, .help = "empty while a change runs"},
	{"change", RESULT_OBJECT, .put = put_change, KNOWN(change), .of = &disk_change_result,
	 .help = "the last one since the boot"},
	{0},
};
#undef S
const struct result block_list_result = {"BlockDeviceList", block_list_keys};
