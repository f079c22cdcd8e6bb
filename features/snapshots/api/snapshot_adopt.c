/* SPDX-License-Identifier: Apache-2.0
 * The API method backup.adopt, which replaces a VM's lost snapshots with an older copy that another node has kept. */
#include "features/snapshots/api/snapshots.h"

#include "agent/api/objects/effects.h"
#include "features/snapshots/builtin.h"
#include "store/backups/former_copies.h"

#include <stdlib.h>
#include <string.h>

const struct param params_backup_adopt[] = {
	{"name", PARAM_STRING, .help = "the VM; required without repository"},
	{"repository", PARAM_STRING, .help = "its repository, from backup.list"},
	{"accept_data_loss", PARAM_BOOLEAN, .help = "must be true: the snapshots that the older copy lacks are lost"},
	{0},
};

/* Finds the built-in repository that matches @wanted and has a former copy on a node that is up. Fails unless there is
 * exactly one such repository. */
static int find_row(struct api *api, const struct backup_source *wanted, struct store_repository *ret,
		    struct builtin_holders *ret_holders, struct err *e)
{
	struct store_repository *rows;
	size_t n = store_repositories(api->store, &rows), found = 0;

	for (size_t i = 0; i < n; i++) {
		struct builtin_holders holders;

		if (!store_target_is_builtin(rows[i].key.target) || !backup_source_matches(api, wanted, &rows[i]))
			continue;
		builtin_holders(backup_state(api)->backups, rows[i].key.uuid, &holders);
		if (!holders.former.copy.id)
			continue;
		*ret = rows[i];
		*ret_holders = holders;
		found++;
	}
	free(rows);
	if (found == 0)
		return err_set(e, PROTO_E_NOT_FOUND,
			       "no node that is up has an older copy of the snapshots of '%s' (kedge snapshot ls)",
			       wanted->vm);
	if (found > 1)
		return err_set(e, PROTO_E_INVALID,
			       "several VMs named '%s' have older snapshots; give the repository instead of the name "
			       "(kedge backup ls --json)",
			       wanted->vm);
	return 0;
}

struct adoption {
	const char *node, *time;
};

#define S struct adoption
static const struct result_key backup_adopt_keys[] = {
	{"node", RESULT_STRING, FROM(node), .help = "that has the former copy"},
	{"time", RESULT_TIME, FROM(time), .help = "since which that copy lacks the snapshots"},
	{0},
};
#undef S
const struct result backup_adopt_result = {"SnapshotAdoption", backup_adopt_keys};

int method_backup_adopt(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e)
{
	struct command_snapshot_copies body = {.action = SNAPSHOT_ADOPT};
	struct builtin_holders holders = {0};
	struct backup_source wanted = {0};
	struct store_repository row = {0};
	bool accepts = false;
	char since[32];

	if (backup_read_source(api, params, &wanted, e) < 0 || find_row(api, &wanted, &row, &holders, e) < 0)
		return e->code;
	if (holders.n_available > 0 && !row.damage[0] && row.failures == 0)
		return err_set(e, PROTO_E_CONFLICT,
			       "the current snapshots of '%s' are available (kedge snapshot ls %s)", row.vm, row.vm);
	clock_format(holders.former.since, since, sizeof since);
	if (!unpack_bool(unpack_key(params, "accept_data_loss"), &accepts) || !accepts) {
		(void)err_set(e, PROTO_E_INVALID, "the copy on %s lacks the snapshots of '%s' since %s",
			      holders.former.name, row.vm, since);
		return err_needs_consent(e, PROTO_E_INVALID, "accept_data_loss",
					 "; if %s is lost for good, add --accept-data-loss", holders.of[0].name);
	}
	effect_add(c->effects, EFFECT_ERASE, "vm", row.vm, "loses its snapshots since %s, and gets back those on %s",
		   since, holders.former.name);
	memcpy(body.uuid, row.key.uuid, sizeof body.uuid);
	body.gen = row.gen;
	body.copies[0] = holders.former.copy;
	change_add(c, &command_snapshot_copies_type, &body);
	result_encode(&backup_adopt_result, &(struct adoption){holders.former.name, since}, &c->result);
	return 0;
}
