/* SPDX-License-Identifier: Apache-2.0
 * Starts that were cancelled, and that libvirt has not answered yet (L64). */
#include "agent/host/guests_internal.h"

#include <stdlib.h>
#include <string.h>

#define ANSWER_WAIT (10 * USEC_PER_SEC)

struct cancelled_start {
	struct cancelled_start *next;
	char vm[NAME_BYTES_MAX];
	uint64_t gen;
	usec_t answer_by;
	bool is_abandoned; /* its instance has ended without the answer */
};

bool guest_is_abandoned(const struct guests *g, const char *vm)
{
	for (const struct cancelled_start *c = g->cancelled; c; c = c->next)
		if (strcmp(c->vm, vm) == 0)
			return c->is_abandoned;
	return false;
}

void guest_cancel_start(struct guests *g, const char *vm, uint64_t gen)
{
	struct cancelled_start *c;

	if (!g->ops || !g->ops->cancel || !g->ops->cancel(g->hypervisor, vm, gen))
		return;
	log_info("vm %s: cancelling the creation of its QEMU", vm);
	c = xcalloc(1, sizeof *c);
	*c = (struct cancelled_start){.next = g->cancelled, .gen = gen, .answer_by = clock_boottime() + ANSWER_WAIT};
	text_fit(c->vm, sizeof c->vm, vm);
	g->cancelled = c;
}

/* Whatever libvirt still creates is paused. Marked as prepared, it is never resumed, not even by a later kedged. */
void guests_cancel_step(struct guests *g, usec_t now)
{
	for (struct cancelled_start *c = g->cancelled; c; c = c->next) {
		if (c->is_abandoned || now < c->answer_by)
			continue;
		c->answer_by = now + ANSWER_WAIT;
		c->is_abandoned = guest_mark_prepared(g, c->vm);
		if (!c->is_abandoned)
			continue;
		log_warning("vm %s: libvirt has not ended the cancelled start; the VM may run elsewhere", c->vm);
		node_vm_lingers(g->node, c->vm, c->gen);
	}
}

static void discard(struct guests *g, const struct hypervisor_event *ev)
{
	int pidfd = ev->pid > 0 ? process_open_guest(ev->pid, ev->vm, guests_root(g)) : -1;
	struct guest *guest = guest_add(g, ev->vm, GEN_PREPARED, ev->pid, pidfd);

	if (!guest) {
		guest_unmark_prepared(g, ev->vm);
		return;
	}
	guest->lingers = true;
	guests_kill(g, ev->vm, GEN_PREPARED);
}

bool guest_cancel_event(struct guests *g, const struct hypervisor_event *ev)
{
	struct cancelled_start **at = &g->cancelled, *c;
	bool is_abandoned;

	while (*at && ((*at)->gen != ev->gen || strcmp((*at)->vm, ev->vm) != 0))
		at = &(*at)->next;
	c = *at;
	if (!c)
		return false;
	*at = c->next;
	is_abandoned = c->is_abandoned;
	free(c);
	if (!is_abandoned && ev->kind == HYPERVISOR_STARTED)
		return false; /* the node kills it like any other process */
	discard(g, ev);
	if (!is_abandoned)
		node_vm_ended(g->node, ev->vm, ev->gen, "not started");
	return true;
}

void guests_cancel_close(struct guests *g)
{
	while (g->cancelled) {
		struct cancelled_start *c = g->cancelled;

		g->cancelled = c->next;
		free(c);
	}
}
