/* SPDX-License-Identifier: Apache-2.0
 * Stand-ins for dry runs, stored answers, error keys, lists and guests, which test_turns.c links but does not use. */
#include "agent/api/objects/list_cache.h"
#include "agent/api/requests/ctl_internal.h"
#include "agent/api/requests/dry_run.h"
#include "agent/api/requests/results.h"
#include "store/database/trial.h"

const struct err_keys *store_result_keys(const struct store_result *)
{
	static const struct err_keys none;

	return &none;
}

int store_result_error(const struct store_result *r, struct err *)
{
	return r->code;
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

void list_cache_step(struct api *)
{
}

void list_cache_clear(struct api *)
{
}

void guests_ask_agent(struct guests *, struct request *, const struct store_vm *, const struct msgpack_object *)
{
}

bool console_find_vm(struct store *, const char *, const char *, const struct msgpack_object *, struct store_vm *)
{
	return false;
}

void console_request(struct console *, struct request *, const struct store_vm *, const struct msgpack_object *)
{
}

void images_request(struct images *, struct request *, const void *, const char *, const struct msgpack_object *)
{
}

void results_audit(const struct method *, const struct msgpack_object *, const struct buf *)
{
}
