/* SPDX-License-Identifier: Apache-2.0
 * Registers the web server with kedged. */
#include "features/web/api/feature.h"
#include "agent/api/objects/controller.h"
#include "agent/service/service.h"
#include "features/web/api/web.h"

#include <string.h>

static const struct kind_ops *const kinds[] = {&web_server_ops, NULL};

/* clang-format off */
static const struct method methods[] = {
	{"web.show", METHOD_NODE, VERB_READ, "web-server", params_node, .is_strict = true, .read = method_web_show,
	 .after = "upload.end", .summary = "Read the state of a node's web server",
	 .result = &web_show_result},
	{0},
};
/* clang-format on */

static void open_feature(struct api *api)
{
	web_state(api)->web = web_new(api, api->ctl, api->dir);
}

static void set_outage(void *api, void *text)
{
	text_fit(web_state(api)->outage, sizeof web_state(api)->outage, text);
}

static bool step(struct api *api)
{
	struct web_feature_state *s = web_state(api);

	web_flush(s->web);
	if (strcmp(s->outage, web_outage(s->web)) != 0) {
		text_fit(s->outage, sizeof s->outage, web_outage(s->web));
		core_call(api->core, set_outage, s->outage);
	}
	return false;
}

static bool core_report(struct api *api, struct pack *p)
{
	if (!web_state(api)->outage[0])
		return false;
	pack_key(p, "http");
	pack_map(p);
	pack_kv_str(p, "outage", web_state(api)->outage);
	pack_end(p);
	return true;
}

static void find_alerts(struct trouble_list *l)
{
	char outage[REASON_BYTES_MAX];
	struct store_node row;

	web_server_find_alerts(l);
	for (node_id_t node = 1; node <= NODES_MAX; node++)
		if (unpack_str(controller_report(l->api, node, "http", "outage"), outage, sizeof outage) &&
		    store_node(l->api->store, node, &row))
			trouble_add(l, &web_alerts[ALERT_WEB_SERVER_DOWN], row.name, "node %s serves no HTTP: %s",
				    row.name, outage);
}

static void close_feature(struct api *api)
{
	web_close(web_state(api)->web);
}

static void release(struct api *api)
{
	(void)web_free(web_state(api)->web);
}

static bool prepare(struct api *api)
{
	return web_step(web_state(api)->web);
}

static bool on_client(struct api *api, const struct feature_client *client)
{
	return client->protocol == CLIENT_HTTP &&
	       web_accept(web_state(api)->web, client->fd, client->host, client->hello.p, client->hello.n);
}

const struct feature web_feature[] = {{
	.state_bytes = sizeof(struct web_feature_state),
	.kinds = kinds,
	.methods = methods,
	.alerts = web_alerts,
	.find_alerts = find_alerts,
	.open = open_feature,
	.step = step,
	.close = close_feature,
	.free = release,
	.prepare = prepare,
	.on.client = on_client,
	.core.report = core_report,
}};
