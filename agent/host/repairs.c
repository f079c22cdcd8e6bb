/* SPDX-License-Identifier: Apache-2.0
 * Events for repairs of the host's network state. */
#include "agent/host/repairs.h"

#include "base/backoff.h"

#include <stdio.h>
#include <string.h>

#define PREFIX    "restored after an external change: "
#define PAUSE_MIN (250 * USEC_PER_MS)
#define PAUSE_MAX (600 * USEC_PER_SEC)
#define QUIET     (60 * USEC_PER_SEC) /* without a repair; resets the pause */

void repairs_add(struct repairs *r, const char *what)
{
	for (size_t i = r->n_submitted; i < r->n; i++)
		if (strcmp(r->pending[i], what) == 0)
			return;
	log_warning("network: " PREFIX "%s", what);
	if (r->n < REPAIRS_MAX)
		text_fit(r->pending[r->n++], sizeof r->pending[0], what);
}

static void submitted_cb(void *ctx, const struct reply *reply)
{
	struct repairs *r = ctx;

	if (reply->error.code == 0) {
		r->n -= r->n_submitted;
		memmove(r->pending, r->pending + r->n_submitted, r->n * sizeof r->pending[0]);
	}
	r->n_submitted = 0;
}

/* Returns the number of repairs that fit. */
static size_t describe(const struct repairs *r, char ret[REASON_BYTES_MAX])
{
	size_t i = 0, len = 0;

	static_assert(sizeof PREFIX + sizeof r->pending[0] <= REASON_BYTES_MAX, "the first one always fits");
	for (; i < r->n && len + sizeof ", " + strlen(r->pending[i]) <= REASON_BYTES_MAX; i++)
		len += (size_t)snprintf(ret + len, REASON_BYTES_MAX - len, "%s%s", i ? ", " : PREFIX, r->pending[i]);
	return i;
}

void repairs_step(struct repairs *r, usec_t now)
{
	char text[REASON_BYTES_MAX];

	if (r->n == 0 || r->n_submitted > 0 || now < r->not_before)
		return;
	r->pause = backoff_next(PAUSE_MIN, PAUSE_MAX, now > r->not_before + QUIET ? 0 : r->pause);
	r->not_before = now + r->pause;
	r->n_submitted = describe(r, text);
	call_change(r->caller, "node.event", ARGS(ARG_STR("name", r->node), ARG_STR("text", text)), submitted_cb, r);
}
