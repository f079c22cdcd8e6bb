/* SPDX-License-Identifier: Apache-2.0
 * Probes the backends of a load balancer from a node that does not hold it. It changes nothing in the kernel. */
#include "features/load_balancers/lan/trial.h"

#include "features/load_balancers/lan/internal.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#define POLL_MS    100
#define REPORT_LAG (2 * USEC_PER_SEC) /* until the status has the holder's verdict */

/* Probes each backend that has not passed yet. Returns how many have. */
static size_t probe_once(struct service *s)
{
	const struct lan_balancer *b = &s->plan.balancer;
	struct pollfd fds[BACKENDS_MAX];
	size_t n = 0, up = 0;

	for (size_t i = 0; i < b->n_backends; i++) {
		if (!b->backends[i].is_withheld && !s->probes[i].is_up)
			n += probe_step(&s->probes[i], b, &b->backends[i], &fds[n]);
		up += s->probes[i].is_up;
	}
	if (up < b->n_backends)
		(void)poll(fds, n, POLL_MS);
	return up;
}

static int explain(const struct service *s, size_t up, const struct balancer_trial *trial, struct err *e)
{
	const struct lan_balancer *b = &s->plan.balancer;

	for (size_t i = 0; i < b->n_backends && !trial->has_down; i++) {
		const struct lan_backend *backend = &b->backends[i];
		const struct probe *p = &s->probes[i];

		if (!p->is_up && p->address && p->reason)
			return err_set(e, -EHOSTUNREACH, "cannot reach its backend %s at %s:%u: %s", backend->vm,
				       ip_text(p->address).text,
				       backend->skipped_ports ? backend->check_port : b->check.port, p->reason);
	}
	return err_set(e, -EHOSTUNREACH, "reaches only %zu of the %zu backends that are up", up, trial->wanted);
}

/* A backend that has just failed still counts as up for the holder, so the probes continue until the holder would have
 * noticed it too. */
int balancer_try(const struct balancer_trial *trial, struct err *e)
{
	const struct lan_check *check = &trial->plan.balancer.check;
	usec_t deadline = clock_boottime() + check->failures * (check->interval + check->timeout) + REPORT_LAG;
	struct service *s = xcalloc(1, sizeof *s);
	size_t up = 0;
	int rc = 0;

	s->plan = trial->plan;
	s->is_held = true; /* only then do the backends get probes */
	balancer_look(s, trial->listen);
	while (!s->error.code && up < trial->wanted && !*trial->cancel && clock_boottime() < deadline)
		up = probe_once(s);
	if (s->error.code)
		rc = err_set(e, s->error.code, CANNOT_HOLD "%s", s->error.text);
	else if (up < trial->wanted)
		rc = explain(s, up, trial, e);
	for (size_t i = 0; i < BACKENDS_MAX; i++)
		probe_cancel(&s->probes[i]);
	buf_free(&s->stale);
	free(s);
	return rc;
}
