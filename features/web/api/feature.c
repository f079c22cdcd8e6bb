/* SPDX-License-Identifier: Apache-2.0
 * Registers the web server with kedged. */
#include "features/web/api/feature.h"
#include "features/web/api/web.h"

static const struct kind_ops *const kinds[] = {&web_server_ops, NULL};

/* clang-format off */
static const struct method methods[] = {
	{"web.show", METHOD_NODE, VERB_READ, "web-server", params_node, .is_strict = true, .read = method_web_show,
	 .after = "upload.end"},
	{0},
};
/* clang-format on */

static void open_feature(struct api *api)
{
	web_state(api)->web = web_new(api, api->ctl, api->dir);
}

static bool step(struct api *api)
{
	web_flush(web_state(api)->web);
	return false;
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
	.find_alerts = web_server_find_alerts,
	.open = open_feature,
	.step = step,
	.close = close_feature,
	.free = release,
	.prepare = prepare,
	.on.client = on_client,
}};
