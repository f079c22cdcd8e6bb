/* SPDX-License-Identifier: Apache-2.0
 * The parameters with which a request for a VM's disks overrides the default freeze of its guest. `freeze: false` means
 * the default, because clients of earlier releases always send it. */
#ifndef KEDGE_API_FREEZE_PARAMS_H
#define KEDGE_API_FREEZE_PARAMS_H

#include "agent/api/requests/params.h"
#include "proto/proto.h"

/* clang-format off */
#define FREEZE_PARAMS \
	{"freeze", PARAM_BOOLEAN, .help = "insist on a freeze: also use VSS on Windows, and warn if the guest has no agent; false is the default, which freezes other guests that have one"}, \
	{"crash_consistent", PARAM_BOOLEAN, .help = "do not freeze or flush the guest, and so leave out what it has not yet written to its disks", .level = FEATURE_DEFAULT_FREEZE}
/* clang-format on */

/* [any] Reads FREEZE_PARAMS. Fails if both are true. */
static inline int freeze_params_read(const struct msgpack_object *params, bool *ret_freeze, bool *ret_crash_consistent,
				     struct err *e)
{
	bool freeze = false, is_crash_consistent = false;

	(void)unpack_bool(unpack_key(params, "freeze"), &freeze);
	(void)unpack_bool(unpack_key(params, "crash_consistent"), &is_crash_consistent);
	*ret_freeze = freeze;
	*ret_crash_consistent = is_crash_consistent;
	if (freeze && is_crash_consistent)
		return err_set(e, PROTO_E_INVALID, "--freeze and --crash-consistent exclude each other; omit one");
	return 0;
}

#endif
