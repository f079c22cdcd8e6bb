/* SPDX-License-Identifier: Apache-2.0
 * Connects the encryption policy to the other modules. */
#include "features/encryption/api/feature.h"

#include "base/storage/storage.h"
#include "features/audit/api/feature.h"
#include "features/audit/audit.h"
#include "features/encryption/encryption.h"

#include <stdio.h>
#include <unistd.h>

struct keys_options agent_keys_options(const struct config *config)
{
	const struct worker_settings *jobs = &config->jobs;

	return (struct keys_options){.proxy = jobs->proxy, .no_proxy = jobs->no_proxy, .ca_file = jobs->ca_file};
}

static void reported_cb(void *ctx, const struct reply *reply)
{
	encryption_reported(ctx, reply->error.code == 0);
}

static void report_cb(void *ctx, const struct buf *report)
{
	static uint64_t session, num;
	struct api *api = ctx;

	session = session ? session : call_new_session();
	call_send(api_caller(api), "encryption.report",
		  ARGS(ARG_SESSION(session, ++num), ARG_BIN("report", report->data, report->len)), reported_cb,
		  encryption_state(api)->encryption);
}

static bool is_up_cb(void *ctx, node_id_t node)
{
	return net_peer_is_up(((struct api *)ctx)->net, node);
}

static int can_convert_cb(void *ctx, struct err *e)
{
	const struct api *api = ctx;

	return api->can_convert(api->ctx, e);
}

static void restart_cb(void *ctx)
{
	const struct api *api = ctx;

	api->restart(api->ctx);
}

static void audit_recovery(struct api *api)
{
	static const struct audit_event event = {{[AUDIT_USER] = "root",
						  [AUDIT_ROLE] = "admin",
						  [AUDIT_SOURCE] = "local",
						  [AUDIT_VIA] = "console",
						  [AUDIT_ACTION] = "encryption.unlock",
						  [AUDIT_DETAIL] = "with the recovery key",
						  [AUDIT_OUTCOME] = "ok"}};
	char private_dir[PATH_BYTES_MAX], path[PATH_BYTES_MAX + 32];

	if (!storage_is_encrypted(api->config->dir) || storage_private_dir(api->config->dir, private_dir, NULL) < 0)
		return;
	(void)snprintf(path, sizeof path, "%s/" ENCRYPTION_RECOVERED_FILE, private_dir);
	if (unlink(path) == 0)
		audit_record(audit_state(api)->audit, AUDIT_CHANGE, &event);
}

void agent_encryption_open(struct api *api)
{
	const struct encryption_config config = {.loop = api->loop,
						 .dir = api->config->dir,
						 .self = api->self,
						 .options = agent_keys_options(api->config),
						 .store = api->store,
						 .ctx = api,
						 .report = report_cb,
						 .is_up = is_up_cb,
						 .can_convert = can_convert_cb,
						 .restart = restart_cb};

	encryption_state(api)->encryption = encryption_open(&config);
	audit_recovery(api);
}

/* A node that replays the log passes old policies, which must not come back into effect. */
void agent_encryption_step(struct api *api)
{
	if (node_lease_valid(api->node) && node_knows(api->node))
		encryption_step(encryption_state(api)->encryption);
}
