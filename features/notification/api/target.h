/* SPDX-License-Identifier: Apache-2.0
 * One notification in the memory of a node, and the messages that it gets. Everything is [loop]. */
#ifndef KEDGE_NOTIFICATION_API_TARGET_H
#define KEDGE_NOTIFICATION_API_TARGET_H

#include "agent/api/alerts/silences.h"
#include "features/notification/api/feature.h"

enum channel_kind { CHANNEL_CLUSTER, CHANNEL_QUORUM, CHANNEL_HEARTBEAT, CHANNEL_INCIDENTS, CHANNEL_SUMMARY, CHANNELS };

/* A sequence of messages with at most one in progress. A digest of 0 stands for no alerts. For summaries, it is the
 * time up to which they have reported. */
struct channel {
	struct api *api;
	struct sending *delivery;
	node_id_t via; /* the relay of the last success, or the next to try; 0: none */
	uint64_t digest, pending_digest;
	struct notice_alerts delivered, pending;
	usec_t told_critical; /* when the critical alerts that are firing were last sent; 0: there are none */
	usec_t not_before, last_success;
	unsigned failures;
	char error[256];
};

struct target {
	struct target *next;
	struct notification_spec spec;
	uint64_t uid, revision;
	uint64_t term;      /* in which this node, as leader, read the durable status */
	usec_t leads_since; /* then */
	bool is_deleted;
	struct channel channels[CHANNELS];
	struct incident_progress incidents, pending_incidents;
	bool carries_alerts; /* the incident that is being delivered does */
	usec_t paid_until;   /* limits the rate of incidents */
};

/* What the leader looks at, for all targets. */
struct overview {
	struct api *api;
	struct store_alert *alerts;
	size_t n_alerts;
	struct silences silences;
	const struct store_alert **causes; /* for each alert: alert_find_cause() */
	bool has_recent;                   /* they are loaded on demand */
	struct interruption *recent;
	size_t n_recent;
};

/* The alerts that a receiver should know of. */
struct due {
	struct notice notice;
	uint64_t digest;
	bool awaits_incident; /* whose message is to carry them */
};

/* ---- channel.c ---- */

void channel_sent(void *channel, const char *error);
void channel_clear(struct channel *c);
/* Append @alert, or only count it beyond NOTICE_ALERTS_MAX. Returns it, or NULL. */
struct notice_alert *channel_add_alert(struct notice *notice, const struct store_alert *alert);
uint64_t channel_digest_of(const struct notification_spec *to, const struct store_alert *alert);
bool channel_has_delivered(const struct channel *c, const char *key);
void channel_forget(struct channel *c, const char *key);
/* Make @due the pending state of @c, which takes its list, and add what has ended to @due. */
void channel_prepare(struct channel *c, struct due *due);
/* Send what makes the receiver's knowledge match @due, if anything. It takes the list of @due. */
void channel_update(struct target *t, struct channel *c, struct due due);

/* ---- due.c ---- */

struct overview overview_open(struct api *api);
void overview_close(struct overview *s);
/* Those that are open or have ended within a day. */
size_t overview_recent(struct overview *s, const struct interruption **ret);
/* For a receiver that has been told of the incidents in @told. The caller frees the list. */
struct due due_alerts(struct overview *s, struct target *t, const struct incident_progress *told);

/* ---- summary.c ---- */

void summary_step(struct overview *s, struct target *t);

#endif
