/* SPDX-License-Identifier: Apache-2.0
 * Lists and describes the disks that backups leave out. */
#include "features/backup/kinds/skipped_disks.h"

#include <stdio.h>
#include <string.h>

void skipped_add(struct skipped_disks *skipped, size_t disk, const char *name)
{
	size_t used = strlen(skipped->names);

	skipped->set |= 1U << disk;
	(void)snprintf(skipped->names + used, sizeof skipped->names - used, "%s%s", used ? " " : "", name);
}

/* Copies the next name from the space-separated list *@rest to @ret, and advances *@rest. Returns false at the end.
 * Invalid names are skipped, because the list may have been read from a backup target. */
static bool next_name(const char **rest, char ret[NAME_BYTES_MAX])
{
	while (**rest) {
		size_t n = strcspn(*rest, " ");

		(void)snprintf(ret, NAME_BYTES_MAX, "%.*s", (int)n, *rest);
		*rest += n + ((*rest)[n] != '\0');
		if (name_is_valid(ret))
			return true;
	}
	return false;
}

static void put_names(const void *row, struct result_out *out)
{
	char name[NAME_BYTES_MAX];

	for (const char *rest = ((const struct skipped_disks *)row)->names; next_name(&rest, name);)
		result_put_text(out, name);
}

#define S struct skipped_disks
static const struct result_key skipped_disks_keys[] = {
	{"skipped_disks", RESULT_STRING | AS_LIST, .put = put_names, WHEN(set), .help = "the disks that it leaves out"},
	{0},
};
#undef S
const struct result skipped_disks_result = {"SkippedDisks", skipped_disks_keys};

void skipped_pack(const struct skipped_disks *skipped, struct pack *p)
{
	result_pack_keys(p, &skipped_disks_result, skipped);
}

struct skipped_disks skipped_unpack(const struct msgpack_object *map)
{
	const struct msgpack_object *names = unpack_key(map, "skipped_disks");
	struct skipped_disks ret = {0};
	char name[NAME_BYTES_MAX];

	for (size_t i = 0; i < REPOSITORY_DISKS_MAX && unpack_str(unpack_at(names, i), name, sizeof name); i++)
		skipped_add(&ret, i, name);
	return ret;
}

struct skipped_text skipped_describe(const struct skipped_disks *skipped)
{
	const size_t room = sizeof(struct skipped_text) - sizeof ", " - sizeof " and 99 more";
	int left = __builtin_popcount(skipped->set);
	const char *separator = " ";
	char name[NAME_BYTES_MAX];
	struct skipped_text ret;
	struct buf text = {0};

	buf_printf(&text, "%s", left > 1 ? "disks" : left ? "disk" : "");
	for (const char *rest = skipped->names; left > 0 && next_name(&rest, name) && text.len + strlen(name) <= room;
	     separator = ", ", left--)
		buf_printf(&text, "%s%s", separator, name);
	if (left > 0)
		buf_printf(&text, " and %d more", left);
	text_fit(ret.text, sizeof ret.text, (const char *)text.data);
	buf_free(&text);
	return ret;
}
