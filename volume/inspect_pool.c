/* SPDX-License-Identifier: Apache-2.0
 * Prints the scan of a pool. It needs no cluster. */
#include "volume/inspect_pool.h"

#include "proto/proto.h"
#include "proto/result.h"
#include "volume/pool/pool_scan.h"

#include <unistd.h>

static void describe(const struct msgpack_object *files, struct buf *ret)
{
	static const char *const keys[] = {"id", "content", "volume", "vm", "from_node", "from_cluster", "written"};

	for (size_t i = 0; i < ARRAY_LEN(keys); i++) {
		char value[NAME_BYTES_MAX];

		if (unpack_str(unpack_key(files, keys[i]), value, sizeof value))
			buf_printf(ret, "%-14s %s\n", keys[i], value);
	}
}

static void print(const struct buf *packed, FILE *out, bool json)
{
	const struct msgpack_object *files;
	struct unpack u = {0};
	struct buf text = {0};

	CHECK(unpack_open(&u, packed->data, packed->len) == 0);
	if (json)
		unpack_json(u.root, 0, &text);
	for (size_t i = 0; !json && (files = unpack_at(unpack_key(u.root, "files"), i)); i++) {
		buf_printf(&text, "%s", i ? "\n" : "");
		describe(files, &text);
	}
	(void)fprintf(out, "%.*s%s", (int)text.len, (char *)text.data, json ? "\n" : "");
	buf_free(&text);
	unpack_free(&u);
}

bool inspect_pool(const char *dir, FILE *out, bool json)
{
	struct buf found = {0}, packed = {0};
	struct pack p = {.out = &packed};
	char volumes[PATH_BYTES_MAX + 16];
	struct unused_files f;

	(void)snprintf(volumes, sizeof volumes, "%s/volumes", dir);
	scan_pool(access(volumes, F_OK) == 0 ? volumes : dir, &(struct buf){0}, 2 * (size_t)VOLUMES_MAX, &found);
	if (!found.len)
		return false;
	pack_map(&p);
	pack_key(&p, "files");
	pack_array(&p);
	for (size_t at = 0; at < found.len; at += sizeof f)
		result_pack(&p, &unused_files_result, memcpy(&f, found.data + at, sizeof f));
	pack_end(&p);
	pack_end(&p);
	print(&packed, out, json);
	buf_free(&packed);
	buf_free(&found);
	return true;
}
