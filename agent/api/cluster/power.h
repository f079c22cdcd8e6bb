/* SPDX-License-Identifier: Apache-2.0
 * The methods, the view and the alerts of site shutdown and rolling reboots. Everything is [loop]. */
#ifndef KEDGE_API_POWER_H
#define KEDGE_API_POWER_H

#include "agent/api/requests/methods.h"

struct trouble_list;

extern const struct param params_site_shutdown[], params_site_reboot[], params_node_reboot[], params_node_shutdown[];

int method_site_show(struct api *api, const struct msgpack_object *params, struct pack *out, struct err *e);
int method_site_shutdown(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e);
int method_site_resume(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e);
int method_site_reboot(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e);
int method_node_reboot(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e);
int method_node_shutdown(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e);
int method_cancel_reboot(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e);

extern const struct result site_power_result /* its row is the struct api */, site_shutdown_result, reboot_result,
	power_cancelled_result;

/* The rows of the method table. */
/* clang-format off */
#define POWER_METHODS \
	{"site.show", METHOD_READ, VERB_READ, "cluster", .is_strict = true, .read = method_site_show, \
	 .result = &site_power_result, .summary = "Read the current or last site shutdown or reboot"}, \
	{"site.shutdown", METHOD_DERIVED, VERB_ADMINISTER, "cluster", params_site_shutdown, .is_strict = true, \
	 .change = method_site_shutdown, .on_core = true, .result = &site_shutdown_result, \
	 .summary = "Shut down all VMs and power off all nodes"}, \
	{"site.resume", METHOD_DERIVED, VERB_ADMINISTER, "cluster", .is_strict = true, .change = method_site_resume, \
	 .result = &power_cancelled_result, .summary = "Cancel the site shutdown"}, \
	{"site.reboot", METHOD_DERIVED, VERB_ADMINISTER, "cluster", params_site_reboot, .is_strict = true, \
	 .change = method_site_reboot, .on_core = true, .result = &reboot_result, \
	 .summary = "Drain and reboot all nodes in turn"}, \
	{"site.cancel_reboot", METHOD_DERIVED, VERB_ADMINISTER, "cluster", .is_strict = true, \
	 .change = method_cancel_reboot, .result = &power_cancelled_result, .summary = "Cancel the reboot"}, \
	{"node.reboot", METHOD_DERIVED, VERB_ADMINISTER, "node", params_node_reboot, .is_strict = true, \
	 .change = method_node_reboot, .on_core = true, .result = &reboot_result, \
	 .summary = "Drain and reboot the node"}, \
	{"node.shutdown", METHOD_DERIVED, VERB_ADMINISTER, "node", params_node_shutdown, .is_strict = true, \
	 .change = method_node_shutdown, .on_core = true, .result = &reboot_result, \
	 .summary = "Drain the node and power it off"}
/* clang-format on */

void site_find_alerts(struct trouble_list *l);

#endif
