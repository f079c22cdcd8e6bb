/* SPDX-License-Identifier: Apache-2.0
 * Attributes carrier losses to an outage, and decides when a node resets its ports.
 *
 * A lease outlives the carrier, so the last sample with a lease may already count the loss. The one before it does not,
 * and is the base for an outage. When a lease returns, the base is the last sample without one.
 *
 * A node cannot tell a hung NIC from peers that are off, nor whether clients still reach a guest. So it resets its
 * ports only while all its guests are frozen, when that interrupts nothing. */
#include "features/outages/watch.h"

#include <stdio.h>
#include <string.h>

void port_history_add(struct port_history *h, const struct lan_ports *sample, bool has_lease)
{
	CHECK(sample->n <= LAN_PORTS_MAX);
	if (h->first.n == 0)
		h->first = h->before = h->settled = h->last = *sample;
	if (has_lease) {
		h->before = h->had_lease ? h->settled : h->last;
		h->settled = *sample;
	}
	h->last = *sample;
	h->had_lease = has_lease;
}

uint32_t port_losses_since(const struct lan_ports *then, const struct ethernet_port *port)
{
	for (const struct ethernet_port *old = then->v; old < then->v + then->n; old++)
		if (old->index == port->index && old->carrier_losses <= port->carrier_losses)
			return port->carrier_losses - old->carrier_losses;
	return 0;
}

void port_history_describe(const struct port_history *h, char ret[REASON_BYTES_MAX])
{
	struct buf text = {0};

	for (const struct ethernet_port *port = h->last.v; port < h->last.v + h->last.n; port++) {
		uint32_t losses = port_losses_since(&h->before, port);

		if (losses == 0)
			continue;
		buf_printf(&text, "%s%s lost its carrier ", text.len ? ", " : "", port->name);
		if (losses == 1)
			buf_printf(&text, "once");
		else
			buf_printf(&text, "%u times", losses);
		buf_printf(&text, " (%u since boot)", port->carrier_losses);
	}
	buf_append(&text, "", 1);
	text_fit(ret, REASON_BYTES_MAX, (const char *)text.data);
	buf_free(&text);
}

bool solitude_calls_for_reset(struct solitude *s, const struct solitude_facts *facts, usec_t after, usec_t now)
{
	CHECK(now > 0);
	if (!facts->has_members || facts->has_peer || facts->has_lease) {
		*s = (struct solitude){0};
		return false;
	}
	if (s->since == 0)
		s->since = now;
	if (after == 0 || s->was_reset || now - s->since < after || facts->has_running_guest)
		return false;
	s->was_reset = true;
	return true;
}
