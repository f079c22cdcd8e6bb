/* SPDX-License-Identifier: Apache-2.0
 * Reconnects a USB device to its running guest after it was unplugged and plugged in again. */
#include "agent/host/guests_internal.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

#define LOOK_EVERY  (500 * USEC_PER_MS)
#define RETRY_AFTER (10 * USEC_PER_SEC)

void guest_usb_step(struct guests *g, struct guest *guest, usec_t now)
{
	struct guest_usb *u = &guest->usb;
	struct hypervisor_hostdevs hostdevs;
	struct hypervisor_vm vm;

	if (u->is_busy || !guest->resumed || now < u->next)
		return;
	u->next = now + LOOK_EVERY;
	if (!g->hostdevs_of(g->platform_ctx, guest->vm, &hostdevs) || hostdevs.n == 0 ||
	    (u->is_known && memcmp(&hostdevs, &u->hostdevs, sizeof hostdevs) == 0) || !node_knows(g->node) ||
	    !guest_is_running(g, guest))
		return;
	vm = (struct hypervisor_vm){.hostdevs = hostdevs};
	memcpy(vm.name, guest->vm, sizeof vm.name);
	memcpy(&u->hostdevs, &hostdevs, sizeof hostdevs);
	u->is_busy = true;
	g->ops->usb(g->hypervisor, &vm, guest->gen);
}

void guest_usb_event(struct guests *g, const struct hypervisor_event *ev)
{
	struct guest *guest = guest_find(g, ev->vm, ev->gen);
	struct guest_usb *u = guest ? &guest->usb : NULL;

	if (!u)
		return;
	u->is_busy = false;
	u->is_known = ev->code == 0;
	if (ev->code == 0 || ev->code == -EAGAIN) {
		u->problem[0] = '\0';
		return;
	}
	if (!u->problem[0])
		log_warning("vm %s: cannot reconnect a USB device: %s; will retry", ev->vm, ev->text);
	(void)snprintf(u->problem, sizeof u->problem, "passthrough (%.100s)", ev->text);
	u->next = clock_boottime() + RETRY_AFTER;
}

const char *guests_missing_usb(struct guests *g, const char *vm, uint64_t gen)
{
	const struct guest *guest = guest_find(g, vm, gen);

	return guest ? guest->usb.problem : NULL;
}
