/* SPDX-License-Identifier: Apache-2.0
 * Brings a site that asks for a witness together with a host. The hub passes on a token and an address, and stores
 * neither. */
#include "features/fleet/hub.h"

#include <string.h>

#define INVITE_EVERY     (30 * USEC_PER_SEC)
#define INVITES_PER_TICK 2

static bool is_host(const struct site *s)
{
	return s->spec.witness_address[0] && site_is_online(s) && s->report.is_witness_host && !site_outdated(s);
}

/* A site returns to the host that has begun its witness. */
static struct site *choose_host(const struct hub *h, const struct site *s)
{
	struct site *best = NULL;

	for (size_t i = 0; i < h->n_sites; i++) {
		struct site *host = h->sites[i];

		if (!is_host(host) || host->report.witnesses >= host->spec.max_witnesses ||
		    (s->spec.witness_host[0] && strcmp(s->spec.witness_host, host->spec.name) != 0))
			continue;
		if (strcmp(host->spec.name, s->host) == 0)
			return host;
		if (!best || host->report.witnesses < best->report.witnesses)
			best = host;
	}
	return best;
}

void hub_invite_witnesses(struct hub *h, usec_t now)
{
	for (size_t i = 0, n = 0; i < h->n_sites; i++) {
		struct site *s = h->sites[i];
		const struct site *host;

		if (!s->report.wants_witness)
			s->lacks_witness_since = 0;
		else if (!s->lacks_witness_since)
			s->lacks_witness_since = now;
		if (!s->report.wants_witness || !site_is_online(s) || site_outdated(s) || now < s->next_invitation ||
		    n++ >= INVITES_PER_TICK)
			continue;
		host = choose_host(h, s);
		s->next_invitation = now + (host ? INVITE_EVERY : USEC_PER_SEC);
		text_fit(s->host, sizeof s->host, host ? host->spec.name : "");
		s->is_invited = host != NULL;
		if (host)
			hub_send(s->connection, &fleet_witness_type, &(struct fleet_witness){0});
	}
}

/* An invitation is good for one token, and a host answers only for the sites that were sent to it. */
void hub_pass_witness(struct hub *h, struct site *from, struct fleet_witness *w)
{
	struct site *to = hub_find(h, is_host(from) ? w->site : from->host);

	if (!to || to == from || !site_is_online(to))
		return;
	if (is_host(from) && strcmp(to->host, from->spec.name) == 0) {
		w->token[0] = '\0';
		hub_send(to->connection, &fleet_witness_type, w);
	} else if (from->is_invited && is_host(to)) {
		from->is_invited = false;
		memcpy(w->site, from->spec.name, sizeof w->site);
		memcpy(w->address, to->spec.witness_address, sizeof w->address);
		w->limit = to->spec.max_witnesses;
		hub_send(to->connection, &fleet_witness_type, w);
	}
}
