/* SPDX-License-Identifier: Apache-2.0
 * The problems that many sites tend to have together. One alert for each names all those sites.
 *
 * The object of such an alert is the site that joined it last. So a further site is announced, even if the alert was
 * silenced for the others. Unless that site recovers, the object changes at most once per hour. */
#include "features/fleet/hub.h"

#include <stdio.h>
#include <string.h>

constexpr usec_t ANNOUNCE_EVERY = 3600 * USEC_PER_SEC;
constexpr usec_t FAILOVER_GRACE = 900 * USEC_PER_SEC; /* for a resync or a rehearsal */
constexpr size_t NAMES_BYTES = 260;

unsigned hub_shared_problems(const struct hub *h, const struct site *s)
{
	bool lacks_address = s->credential.key[0] && s->spec.hub_addresses[0] &&
			     s->report.addresses != fleet_addresses_sum(s->spec.hub_addresses);

	return (s->seen_wall ? fleet_report_problems(&s->report, h->level) : 0) | (unsigned)lacks_address
											  << FLEET_SITE_ADDRESS;
}

static bool is_due(struct site *s, enum fleet_trouble_type type, usec_t now)
{
	bool has_it = s->problems >> type & 1;

	if (type != FLEET_SITE_FAILOVER)
		return has_it;
	if (!has_it || !s->unverified_since)
		s->unverified_since = has_it ? now : 0;
	/* A stored report counts immediately, so that a restart of the hub does not end the alert. */
	return has_it && (!s->seen || s->listed >> type & 1 || now > s->unverified_since + FAILOVER_GRACE);
}

static bool is_listed(const struct hub *h, const char *name, enum fleet_trouble_type type)
{
	const struct site *s = hub_find(h, name);

	return s && s->listed >> type & 1;
}

/* Update which sites the alert names, and its object. Returns their number. */
static size_t list_sites(struct hub *h, enum fleet_trouble_type type, usec_t now)
{
	struct shared_alert *alert = &h->shared_alerts[type];
	size_t n = 0;

	for (size_t i = 0; i < h->n_sites; i++) {
		struct site *s = h->sites[i];
		bool has_it = is_due(s, type, now), is_new = has_it && !(s->listed >> type & 1);

		s->listed = (s->listed & ~(1u << type)) | (unsigned)has_it << type;
		if (is_new || (has_it && !is_listed(h, alert->newest, type)))
			memcpy(alert->newest, s->spec.name, sizeof alert->newest);
		n += has_it;
	}
	if (!is_listed(h, alert->site, type) ||
	    (strcmp(alert->site, alert->newest) != 0 && now > alert->since + ANNOUNCE_EVERY)) {
		memcpy(alert->site, alert->newest, sizeof alert->site);
		alert->since = now;
	}
	return n;
}

static void describe(const struct hub *h, size_t n, struct fleet_trouble *t)
{
	static const char *const texts[FLEET_TROUBLE_TYPES] = {
		[FLEET_SITE_BACKUPS] = "backups are failing",
		[FLEET_SITE_FAILOVER] = "failover is at risk or unverified",
		[FLEET_SITE_UPDATE] = "a host update has failed",
		[FLEET_SITE_VERSION] = "the software is out of date",
		[FLEET_SITE_ADDRESS] = "the hub's new addresses have not arrived"};
	struct buf text = {0};

	buf_printf(&text, "%s at site%s %s", texts[t->type], n > 1 ? "s" : "", t->site);
	for (size_t i = 0; i < h->n_sites && text.len < NAMES_BYTES; i++)
		if (h->sites[i]->listed >> t->type & 1 && strcmp(h->sites[i]->spec.name, t->site) != 0) {
			buf_printf(&text, ", %s", h->sites[i]->spec.name);
			n--;
		}
	if (n > 1)
		buf_printf(&text, " and %zu more", n - 1);
	(void)snprintf(t->text, sizeof t->text, "%.*s", (int)text.len, (const char *)text.data);
	buf_free(&text);
}

void hub_add_shared_troubles(struct hub *h, usec_t now, struct buf *list)
{
	for (unsigned type = FLEET_SHARED_FIRST; type < FLEET_TROUBLE_TYPES; type++) {
		struct fleet_trouble t = {.type = type};
		size_t n = list_sites(h, type, now);

		if (n == 0)
			continue;
		memcpy(t.site, h->shared_alerts[type].site, sizeof t.site);
		describe(h, n, &t);
		message_encode(&fleet_trouble_type, &t, list);
	}
}
