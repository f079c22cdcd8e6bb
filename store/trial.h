/* SPDX-License-Identifier: Apache-2.0
 * Trying an entry without keeping its result, for previews. */
#ifndef KEDGE_STORE_TRIAL_H
#define KEDGE_STORE_TRIAL_H

#include "store/store.h"

/* [loop] Fill @ret with the refusal that an entry of @n @bodies would get, if the files of its VMs were uploaded. */
void store_try(struct store *s, uint32_t n, const struct buf *bodies, struct store_result *ret);

#endif
