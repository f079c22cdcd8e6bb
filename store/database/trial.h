/* SPDX-License-Identifier: Apache-2.0
 * What an entry would get, without logging it: for previews and retries. */
#ifndef KEDGE_STORE_TRIAL_H
#define KEDGE_STORE_TRIAL_H

#include "store/store.h"

/* [loop] Fill @ret with the refusal that an entry of @n @bodies would get, if the files of its VMs were uploaded. */
void store_try(struct store *s, uint32_t n, const struct buf *bodies, struct store_result *ret);

/* [loop] Call @then while @n @bodies are applied, undo them, and return its result or their refusal. @then may only
 * read, and the bodies must not change what a project uses. */
[[nodiscard]] int store_suppose(struct store *s, uint32_t n, const struct buf *bodies,
				int (*then)(void *ctx, struct err *e), void *ctx, struct err *e);

/* [loop] Not for a copy. The stored answer to the request @num of @session. False: it was not applied, or the answer
 * has expired. */
bool store_session_answered(struct store *s, uint64_t session, uint64_t num, struct store_result *ret);

#endif
