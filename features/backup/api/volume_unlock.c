/* SPDX-License-Identifier: Apache-2.0
 * The method that unlocks a volume whose restore cannot be completed. It is a last resort, and may lose data. */
#include "features/backup/api/backups.h"
#include "agent/api/objects/effects.h"
#include "agent/api/requests/ctl_internal.h"

const struct param params_volume_unlock[] = {
	{"name", PARAM_STRING, "the volume", .required = true},
	{"accept_data_loss", PARAM_BOOLEAN, .help = "must be true: the volume may hold parts of two points"},
	{0},
};

int method_volume_unlock(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e)
{
	struct command_restore_unlock body = {0};
	struct store_volume v;
	bool accepts = false, is_fetching;

	if (backup_read_name(params, "name", body.volume, sizeof body.volume, e) < 0)
		return e->code;
	is_fetching = store_volume(api->store, body.volume, &v) && store_volume_is_fetching(&v);
	if (!unpack_bool(unpack_key(params, "accept_data_loss"), &accepts) || !accepts) {
		(void)err_set(e, PROTO_E_INVALID,
			      is_fetching ? "what has not been restored would become zeroes; wait for the job"
					  : "the volume may hold parts of two points; repeat the rollback");
		return err_needs_consent(e, PROTO_E_INVALID, "accept_data_loss", ", or add --accept-data-loss");
	}
	effect_add(c->effects, EFFECT_WARNING, "volume", body.volume,
		   is_fetching ? "gets zeroes for what has not been restored"
			       : "becomes usable with parts of two points");
	change_add(c, &command_restore_unlock_type, &body);
	return 0;
}
