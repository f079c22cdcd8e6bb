/* SPDX-License-Identifier: Apache-2.0
 * How host updates join kedged. */
#include "features/updates/api/updates.h"

#include <stdlib.h>
#include <unistd.h>

static int method_refresh(struct api *api, const struct msgpack_object *, struct pack *out, struct err *e)
{
	struct updates *u = updates_of(api);

	if (!updates_report(api, api->self))
		return err_set(e, PROTO_E_CONFLICT,
			       "node %s cannot check for updates without kedge-host.socket of the kedge package",
			       api->name);
	u->own.wants_refresh = true;
	u->own.next_look = u->own.next_report = 0;
	updates_helper_step(api, clock_boottime());
	pack_map(out);
	pack_end(out);
	return 0;
}

static const struct method methods[] = {
	{"site.versions", METHOD_READ, VERB_READ, "node", .is_strict = true, .read = updates_list_versions,
	 .result = &updates_versions_result, .summary = "List the software and the pending updates of the nodes"},
	{"node.check_updates", METHOD_NODE, VERB_OPERATE, "node", params_node, .is_strict = true,
	 .read = method_refresh, .summary = "Fetch the node's list of updates"},
	{"node.logs", METHOD_NODE, VERB_ADMINISTER, "node", params_node_logs, .is_strict = true,
	 .local = updates_serve_logs, .result = &updates_log_result, .summary = "Read the end of the node's journal"},
	{0},
};

static const struct kind_ops *const kinds[] = {&host_update_ops, NULL};

static void open_updates(struct api *api)
{
	updates_of(api)->own.dir = getenv("KEDGE_HOST_DIR");
	updates_of(api)->own.fd = -1;
}

static bool step(struct api *api)
{
	usec_t now = clock_boottime();

	updates_helper_step(api, now);
	updates_lead(api, now);
	return false;
}

static void close_updates(struct api *api)
{
	struct updates *u = updates_of(api);

	if (u->own.dir && u->own.fd >= 0)
		(void)close(u->own.fd);
	u->own.dir = NULL;
}

const struct feature updates_feature[] = {{
	.state_bytes = sizeof(struct updates),
	.kinds = kinds,
	.methods = methods,
	.alerts = updates_alerts,
	.metrics = updates_metrics,
	.find_alerts = updates_find_alerts,
	.collect = updates_collect,
	.open = open_updates,
	.step = step,
	.close = close_updates,
	.on.frame = updates_frame,
}};
