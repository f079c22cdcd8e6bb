/* SPDX-License-Identifier: Apache-2.0
 * Stand-ins for dry runs, stored answers and error keys, which test_turns.c links but does not use. */
#include "agent/api/requests/dry_run.h"
#include "store/database/trial.h"

const struct err_keys *store_result_keys(const struct store_result *)
{
	static const struct err_keys none;

	return &none;
}

void core_call(const struct core *, void (*)(void *api, void *arg), void *)
{
}

bool store_session_answered(struct store *, uint64_t, uint64_t, struct store_result *)
{
	return false;
}

void store_try(struct store *, uint32_t, const struct buf *, struct store_result *ret)
{
	*ret = (struct store_result){0};
}

void dry_run_describe(struct api *, const char *, const struct msgpack_object *, struct buf *)
{
}

void dry_run_pack(const struct buf *, const struct buf *, struct pack *)
{
}
