/* SPDX-License-Identifier: Apache-2.0
 * The method that releases a hold. After a backup that looks like ransomware, a hold keeps the earlier backups from
 * expiring. */
#include "features/backup/api/backups.h"

#include "agent/api/objects/effects.h"
#include "features/backup/anomaly.h"
#include "features/backup/backup.h"

#include <stdio.h>
#include <string.h>

const struct param params_backup_release[] = {
	{"name", PARAM_STRING, .help = "the VM; required without repository"},
	{"repository", PARAM_STRING, .help = "its repository, from backup.list"},
	{"target", PARAM_STRING, .help = "only on this backup target"},
	{"expected", PARAM_BOOLEAN, .help = "so much change is normal for these disks"},
	{0},
};

struct backup_release {
	uint64_t released;
};

#define S struct backup_release
static const struct result_key backup_release_keys[] = {
	{"released", RESULT_INTEGER, FROM(released), .help = "the number of holds, one for each target"},
	{0},
};
#undef S
const struct result backup_release_result = {"BackupRelease", backup_release_keys};

int method_backup_release(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e)
{
	char uuid[UUID_BYTES] = "", event[EVENT_BYTES_MAX];
	struct backup_source wanted = {0};
	struct store_repository row;
	bool is_expected = false;
	uint64_t released = 0;

	if (backup_read_source(api, params, &wanted, e) < 0)
		return e->code;
	(void)unpack_bool(unpack_key(params, "expected"), &is_expected);
	for (struct store_watch w = {0}; store_next_hold(api->store, &w);) {
		if (!store_repository(api->store, &w.key, &row) || !backup_source_matches(api, &wanted, &row))
			continue;
		if (released++ > 0 && strcmp(uuid, w.key.uuid) != 0)
			return err_set(e, PROTO_E_INVALID,
				       "several VMs named '%s' have points on hold; give the repository instead of the "
				       "name (kedge backup ls --json)",
				       row.vm);
		memcpy(uuid, w.key.uuid, sizeof uuid);
		(void)snprintf(event, sizeof event, "hold on %s released by %.63s%s", w.key.target, api->caller->name,
			       is_expected ? "; the change was expected" : "");
		effect_add(c->effects, EFFECT_ERASE, "backup", row.vm,
			   "may lose its points from before the unusual backup at the next prune of %s", w.key.target);
		anomaly_release(&w, is_expected);
		store_watch_encode(&w, event, &c->bodies);
		c->n_bodies++;
	}
	if (released == 0)
		return err_set(e, PROTO_E_NOT_FOUND, "'%s' has no points on hold (kedge backup ls)", wanted.vm);
	result_encode(&backup_release_result, &(struct backup_release){released}, &c->result);
	return 0;
}
