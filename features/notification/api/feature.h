/* SPDX-License-Identifier: Apache-2.0
 * The state and the tables of notifications in kedged. [loop] */
#ifndef KEDGE_FEATURES_NOTIFICATION_API_FEATURE_H
#define KEDGE_FEATURES_NOTIFICATION_API_FEATURE_H

#include "agent/api/feature.h"
#include "agent/api/standby/checks.h"
#include "features/notification/api/relay.h"

struct notification_feature_state {
	struct notifier *notifier;
	struct notifier_test *notifier_test; /* in progress, or NULL */
	struct relays relays;
};

/* Indexes into notification_alerts. */
enum { ALERT_NOTIFICATION_FAILING };

extern const struct feature notification_feature[];
extern const struct kind_ops notification_ops;
extern const struct alert_type notification_alerts[];
extern const struct standby_check notification_checks[];

static inline struct notification_feature_state *notification_state(struct api *api)
{
	return feature_state(api, notification_feature);
}

/* ---- checks.c ---- */

/* On the leader: the best result among the hosts' recent probes of a receiver. */
struct rehearsal notification_best_probe(struct api *api, const struct notification_spec *spec);

/* ---- notifier.c: sends alerts and heartbeats to the outside ---- */

struct notifier *notifier_new(struct api *api);
/* Once per turn. */
void notifier_step(struct notifier *n);
/* Cancel all deliveries. Call notifier_free() after the loop has ended; it accepts and returns NULL. */
void notifier_close(struct notifier *n);
struct notifier *notifier_free(struct notifier *n);

#endif
