/* SPDX-License-Identifier: Apache-2.0
 * The methods and alerts of recovery plans. All functions run on the event loop. */
#ifndef KEDGE_API_SITES_H
#define KEDGE_API_SITES_H

#include "agent/api/feature.h"
#include "agent/api/requests/methods.h"

/* The indexes of the alert types in site_alerts[]. */
enum { ALERT_SITE_CONFLICT, ALERT_SITE_NOT_READY, ALERT_SITE_UNCONFIRMED, ALERT_SITE_LAGGING };

extern const struct alert_type site_alerts[];
extern const struct metric site_metrics[];
extern const struct kind_ops recovery_plan_ops;

extern const struct param params_site_plan[], params_site_failover[], params_site_sync[], params_site_test[],
	params_site_handover[];
extern const struct result site_members_result;

/* site.vms: lists the members of all plans with their state, and the objects that the plans need. */
int method_site_vms(struct api *api, const struct msgpack_object *params, struct pack *out, struct err *e);
/* site.handover: creates the job that stops a plan's members, backs them up, and makes them standbys. */
int method_site_handover(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e);
/* site.failover: creates the job that makes a plan's standbys active and starts them. */
int method_site_failover(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e);
/* site.test: creates the job that starts a plan's standbys in their test networks. */
int method_site_test(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e);
/* site.end_test: creates the job that stops a test and resets the standbys' disks. */
int method_site_end_test(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e);
/* site.sync: creates the job that updates a plan's standbys now. */
int method_site_sync(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e);
/* site.define, which only nodes call: commits a standby's boot files, definition and row as one log entry. */
int method_site_define(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e);

/* Adds the alerts of all recovery plans and their members to @l. */
void sites_find_alerts(struct trouble_list *l);
/* Appends the metrics of all standbys and plans to @out. */
void sites_collect(struct api *api, struct buf *out);

#endif
