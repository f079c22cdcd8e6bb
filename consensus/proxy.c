/* SPDX-License-Identifier: Apache-2.0
 * A stand-in for the log on another thread. */
#include "consensus/internal.h"

struct consensus *consensus_new_proxy(const struct consensus_proxy *proxy)
{
	struct consensus *c = xcalloc(1, sizeof *c);

	c->proxy = proxy;
	return c;
}

int consensus_propose_derived(struct consensus *c, const void *entry, size_t n, consensus_done done, void *ctx)
{
	if (c->proxy)
		return c->proxy->propose(c->proxy->ctx, (struct message_bin){entry, n}, true, done, ctx);
	return consensus_propose(c, entry, n, done, ctx);
}
