/* SPDX-License-Identifier: Apache-2.0
 * Turns repairs of the host's network state into cluster events. Repairs that keep recurring are merged into ever
 * fewer events, so that a conflict with another program cannot flood the event log. Everything is [loop]. */
#ifndef KEDGE_HOST_REPAIRS_H
#define KEDGE_HOST_REPAIRS_H

#include "base/base.h"
#include "proto/call.h"

#define REPAIRS_MAX 16 /* awaiting an event; further ones are only logged */

/* Set the first two members and zero the rest. It must outlive its requests. */
struct repairs {
	const char *node;
	struct caller caller;
	/* private */
	char pending[REPAIRS_MAX][NAME_BYTES_MAX + 32];
	size_t n, n_submitted;
	usec_t not_before, pause;
};

/* Log that @what was restored, and queue it for an event. */
void repairs_add(struct repairs *r, const char *what);
/* Submit an event if one is due. A request that fails is repeated. */
void repairs_step(struct repairs *r, usec_t now);

#endif
