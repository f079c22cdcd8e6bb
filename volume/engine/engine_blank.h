/* SPDX-License-Identifier: Apache-2.0
 * The export NBD_BLANK_EXPORT, which stands in for every volume in a rehearsal (V81). Everything is [loop]. */
#ifndef KEDGE_VOLUME_ENGINE_BLANK_H
#define KEDGE_VOLUME_ENGINE_BLANK_H

#include "volume/nbd/nbd.h"

/* Returns the callbacks of the guests' server, with that export added. */
struct nbd_callbacks blank_callbacks(void);

#endif
