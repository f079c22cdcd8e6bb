/* SPDX-License-Identifier: Apache-2.0
 * Loads the stamps of a replica that is being opened. */
#ifndef KEDGE_VOLUME_ENGINE_STAMPS_H
#define KEDGE_VOLUME_ENGINE_STAMPS_H

#include "volume/engine/engine_internal.h"

/* [worker] Durably sets the intents of extents whose stamps are damaged or above *active*. @sums may be NULL. */
[[nodiscard]] int stamps_open(const struct vol *v, struct volume_replica *r, struct sums *sums,
			      struct volume_stamps **ret, struct err *e);

#endif
