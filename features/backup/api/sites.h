/* SPDX-License-Identifier: Apache-2.0
 * The methods and alerts of recovery plans. Everything is [loop]. */
#ifndef KEDGE_API_SITES_H
#define KEDGE_API_SITES_H

#include "agent/api/methods.h"

struct trouble_list;

extern const struct param params_site_plan[], params_site_failover[], params_site_test[];

int method_site_vms(struct api *api, const struct msgpack_object *params, struct pack *out, struct err *e);
int method_site_handover(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e);
int method_site_failover(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e);
int method_site_test(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e);
int method_site_end_test(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e);
int method_site_sync(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e);
int method_site_define(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e);

void sites_find_alerts(struct trouble_list *l);

/* The rows of the method table. */
/* clang-format off */
#define SITE_JOB_METHOD(name, params) \
	{"site." #name, METHOD_CHANGE, VERB_ADMINISTER, "recovery-plan", params, .is_strict = true, \
	 .change = method_site_##name}
#define SITE_METHODS \
	{"site.vms", METHOD_READ, VERB_READ, "recovery-plan", .is_strict = true, .read = method_site_vms}, \
	SITE_JOB_METHOD(handover, params_site_plan), \
	SITE_JOB_METHOD(failover, params_site_failover), \
	SITE_JOB_METHOD(test, params_site_test), \
	SITE_JOB_METHOD(end_test, params_site_plan), \
	SITE_JOB_METHOD(sync, params_site_plan), \
	{"site.define", METHOD_DERIVED, VERB_REPORT, "vm", .is_internal = true, .change = method_site_define, \
	 .applied = method_backup_applied}
/* clang-format on */

#endif
