/* SPDX-License-Identifier: Apache-2.0
 * Recognizes the temporary objects of a restore drill. */
#include "store/vms/drill.h"

#include "store/backups/backup.h"
#include "store/internal.h"

#include <string.h>

static bool has_prefix(const char *name)
{
	return strncmp(name, BACKUP_DRILL_PREFIX, strlen(BACKUP_DRILL_PREFIX)) == 0;
}

static bool has_label(struct store *s, const char *kind, const char *name)
{
	const struct msgpack_object *labels = nullptr;
	struct buf spec = {0};
	struct unpack u = {0};
	bool has;

	if (store_spec(s, kind, name, &spec) && unpack_open(&u, spec.data, spec.len) == 0)
		labels = unpack_key(u.root, "labels");
	has = unpack_key(labels, BACKUP_DRILL_LABEL) || unpack_key(labels, DRILL_JOB_LABEL);
	unpack_free(&u);
	buf_free(&spec);
	return has;
}

bool store_is_drill(struct store *s, const char *kind, const char *name)
{
	struct store_volume volume;

	if (!has_prefix(name))
		return false;
	if (strcmp(kind, "volume") != 0)
		return has_label(s, kind, name);
	return store_volume(s, name, &volume) && has_prefix(volume.vm) && has_label(s, "vm", volume.vm);
}
