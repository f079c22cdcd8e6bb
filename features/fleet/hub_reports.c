/* SPDX-License-Identifier: Apache-2.0
 * The last report of each site in the hub's log, and the alerts that name a site. */
#include "features/fleet/hub.h"

#include "base/codec.h"

#include <stdio.h>
#include <string.h>

#define KEEP_EVERY_MIN   (10 * USEC_PER_SEC)
#define REFRESH_AFTER    (3600 * USEC_PER_SEC) /* bounds the error of `seen` after a crash of the hub */
#define STATUS_KEY_BYTES 64                    /* all of a status but the report */

/* ---- reports ---- */

static uint32_t sum_of(const struct fleet_report *report)
{
	struct buf packed = {0};
	uint32_t sum;

	message_encode(&fleet_report_type, report, &packed);
	sum = crc32c(0, packed.data, packed.len);
	buf_free(&packed);
	return sum;
}

void hub_load_report(struct site *s, struct message_bin status)
{
	char text[RESOURCE_STATUS_BYTES_MAX];
	struct fleet_report report;
	struct buf packed = {0};
	struct unpack u;

	if (unpack_str(unpack_key(fleet_open(&u, status), "report"), text, sizeof text) &&
	    base64_decode(text, strlen(text), &packed) &&
	    fleet_decode(&fleet_report_type, fleet_view(&packed), &report) &&
	    unpack_u64(unpack_key(u.root, "seen"), &s->seen_wall)) {
		s->report = report;
		s->kept.sum = sum_of(&report);
		s->kept.at = s->added;
		s->kept.is_offline = unpack_key(u.root, "offline") != NULL;
	}
	unpack_free(&u);
	buf_free(&packed);
}

static void encode(const struct fleet_report *report, struct buf *ret)
{
	struct buf packed = {0};

	ret->len = 0;
	message_encode(&fleet_report_type, report, &packed);
	base64_append(packed.data, packed.len, ret);
	buf_append(ret, "", 1);
	buf_free(&packed);
}

static void add_kept(const struct site *s, struct buf *list)
{
	struct fleet_kept kept = {.uid = s->uid};
	struct fleet_report report = s->report;
	struct buf text = {0}, status = {0};
	struct pack p = {.out = &status};

	encode(&report, &text);
	if (text.len > RESOURCE_STATUS_BYTES_MAX - STATUS_KEY_BYTES) {
		report.alert[0] = report.months[0].vm[0] = report.months[1].vm[0] = '\0';
		encode(&report, &text);
	}
	pack_map(&p);
	pack_kv_u64(&p, "seen", s->seen_wall);
	if (s->kept.is_offline)
		pack_kv_bool(&p, "offline", true);
	pack_kv_str(&p, "report", (char *)text.data);
	pack_end(&p);
	memcpy(kept.site, s->spec.name, sizeof kept.site);
	kept.status = fleet_view(&status);
	message_encode(&fleet_kept_type, &kept, list);
	buf_free(&text);
	buf_free(&status);
}

/* A site whose report keeps changing is written once in as many seconds as there are sites. */
static bool is_due(const struct hub *h, const struct site *s, usec_t now)
{
	usec_t age = now - s->kept.at, every = h->n_sites * USEC_PER_SEC;

	if (!s->seen && !site_is_offline(s, now))
		return false;
	if (!s->kept.at || s->kept.is_offline != site_is_offline(s, now) || (site_is_online(s) && age > REFRESH_AFTER))
		return true;
	return age > (every > KEEP_EVERY_MIN && site_is_online(s) ? every : KEEP_EVERY_MIN) &&
	       s->kept.sum != sum_of(&s->report);
}

void hub_keep_reports(struct hub *h, usec_t now)
{
	struct buf list = {0};
	size_t n = 0;

	if (now < h->next_keep)
		return;
	for (size_t i = 0; i < h->n_sites && n < FLEET_KEPT_MAX; i++) {
		struct site *s = h->sites[i];

		if (!is_due(h, s, now))
			continue;
		s->kept.sum = sum_of(&s->report);
		s->kept.is_offline = site_is_offline(s, now);
		s->kept.at = now;
		add_kept(s, &list);
		n++;
	}
	if (n > 0)
		web_pipe_put(&h->kedged, &fleet_keep_type, &(struct fleet_keep){fleet_view(&list)});
	h->next_keep = n == FLEET_KEPT_MAX ? now : now + 2 * USEC_PER_SEC;
	buf_free(&list);
}

/* ---- alerts ---- */

const struct rollout *hub_find_drift(const struct hub *h, const struct site *s)
{
	for (size_t i = 0; i < FLEET_ROLLOUTS_MAX; i++)
		if (s->progress[i] && h->rollouts[i].uid == s->progress[i]->result.uid && s->progress[i]->wanted &&
		    s->progress[i]->result.drift[0])
			return &h->rollouts[i];
	return NULL;
}

/* The site that has stopped a rollout is named by the rollout's own alert. */
static const struct rollout *find_failure(const struct hub *h, const struct site *s)
{
	for (size_t i = 0; i < FLEET_ROLLOUTS_MAX; i++) {
		const struct progress *p = s->progress[i];

		if (p && p->wanted && h->rollouts[i].uid == p->result.uid && p->result.cause != FLEET_CAUSE_VALUE &&
		    (p->result.digest == p->wanted || p->result.digest == p->fallback) &&
		    (p->result.outcome >= FLEET_REFUSED ||
		     (p->result.is_stuck && (p->result.is_late || h->rollouts[i].spec.tolerate))) &&
		    strcmp(h->rollouts[i].stored.culprit, s->spec.name) != 0)
			return &h->rollouts[i];
	}
	return NULL;
}

/* A bit for each enum fleet_trouble_type. While the hub starts, the stored report counts. */
static unsigned troubles_of(const struct hub *h, const struct site *s, usec_t now)
{
	bool lacks_witness = s->lacks_witness_since && now > s->lacks_witness_since + HUB_GRACE;

	if (site_is_offline(s, now))
		return 1u << FLEET_SITE_OFFLINE;
	return (unsigned)(site_outdated(s) != nullptr) << FLEET_SITE_OFFLINE |
	       (unsigned)(s->report.critical > 0) << FLEET_SITE_CRITICAL |
	       (unsigned)(site_nodes_down(s) > 0) << FLEET_SITE_NODES_DOWN |
	       (unsigned)(find_failure(h, s) != NULL) << FLEET_SITE_FAILED |
	       (unsigned)(hub_find_drift(h, s) != NULL) << FLEET_SITE_DRIFTED |
	       (unsigned)lacks_witness << FLEET_SITE_NO_WITNESS |
	       (unsigned)(s->revocation.worst >= FLEET_REVOKED_REFUSED) << FLEET_SITE_UNREVOKED |
	       (unsigned)s->credential.is_replaced << FLEET_SITE_REPLACED;
}

static void add_trouble(const struct hub *h, const struct site *s, enum fleet_trouble_type type, struct buf *list)
{
	const struct rollout *r = type == FLEET_SITE_FAILED ? find_failure(h, s) : hub_find_drift(h, s);
	struct fleet_trouble t = {.type = type};
	const char *name = s->spec.name;

	memcpy(t.site, name, sizeof t.site);
	if (type == FLEET_SITE_OFFLINE && site_is_online(s) && site_outdated(s))
		(void)snprintf(t.text, sizeof t.text, "site %s is not managed: %s", name, site_outdated(s));
	else if (type == FLEET_SITE_OFFLINE)
		(void)snprintf(t.text, sizeof t.text, "site %s is offline", name);
	else if (type == FLEET_SITE_CRITICAL)
		(void)snprintf(t.text, sizeof t.text, "site %s has a critical alert: %s", name, s->report.alert);
	else if (type == FLEET_SITE_NODES_DOWN)
		(void)snprintf(t.text, sizeof t.text, "site %s: %u of %u nodes are down", name, site_nodes_down(s),
			       s->report.nodes);
	else if (type == FLEET_SITE_FAILED)
		(void)snprintf(t.text, sizeof t.text, "site %s has not passed rollout %s: %.230s", name, r->spec.name,
			       s->progress[r - h->rollouts]->result.text);
	else if (type == FLEET_SITE_DRIFTED)
		(void)snprintf(t.text, sizeof t.text, "site %s differs from rollout %s: %s", name, r->spec.name,
			       s->progress[r - h->rollouts]->result.drift);
	else if (type == FLEET_SITE_UNREVOKED)
		(void)snprintf(t.text, sizeof t.text, "a person's access has not ended at site %s, which %s", name,
			       fleet_revoked_reason(s->revocation.worst));
	else if (type == FLEET_SITE_REPLACED)
		(void)snprintf(t.text, sizeof t.text, "site %s: " FLEET_REPLACED_TEXT, name);
	else
		(void)snprintf(t.text, sizeof t.text, "site %s has asked for a witness, and has none", name);
	message_encode(&fleet_trouble_type, &t, list);
}

/* An alert that names its site keeps its place while others overflow. */
void hub_send_troubles(struct hub *h, usec_t now)
{
	unsigned others[FLEET_TROUBLE_TYPES] = {0}, n = 0;
	struct buf list = {0};

	for (size_t i = 0; i < h->n_sites; i++)
		n += (unsigned)__builtin_popcount(h->sites[i]->named);
	for (size_t i = 0; i < h->n_sites; i++) {
		struct site *s = h->sites[i];
		unsigned present = troubles_of(h, s, now);

		s->problems = present | hub_shared_problems(h, s);
		s->named &= (uint8_t)present;
		for (unsigned type = 0; present >> type; type++) {
			if ((present & ~s->named) >> type & 1 && n++ < FLEET_TROUBLES_MAX)
				s->named |= (uint8_t)(1u << type);
			if (s->named >> type & 1)
				add_trouble(h, s, type, &list);
			others[type] += (present & ~s->named) >> type & 1;
		}
	}
	for (unsigned type = 0; type < FLEET_TROUBLE_TYPES; type++) {
		struct fleet_trouble t = {.type = type};

		(void)snprintf(t.text, sizeof t.text, "further sites with this alert: %u", others[type]);
		if (others[type] > 0)
			message_encode(&fleet_trouble_type, &t, &list);
	}
	hub_add_shared_troubles(h, now, &list);
	if (!h->has_sent_troubles || list.len != h->troubles.len ||
	    (list.len > 0 && memcmp(list.data, h->troubles.data, list.len) != 0))
		web_pipe_put(&h->kedged, &fleet_troubles_type, &(struct fleet_troubles){fleet_view(&list)});
	buf_free(&h->troubles);
	h->troubles = list;
	h->has_sent_troubles = true;
}
