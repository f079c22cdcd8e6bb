/* SPDX-License-Identifier: Apache-2.0
 * Connects the audit trail to the other modules. */
#include "agent/agent.h"

static void submit_cb(void *ctx, const char *method, const struct buf *params, submit_done done, void *done_ctx)
{
	ctl_submit(((struct agent *)ctx)->ctl, method, params, done, done_ctx);
}

void agent_audit_open(struct agent *agent)
{
	const struct audit_config config = {.loop = &agent->loop,
					    .dir = agent->config.dir,
					    .self = agent->config.id,
					    .number = agent->number,
					    .name = agent->config.name,
					    .settings = &agent->config.jobs,
					    .store = agent->store,
					    .net = agent->net,
					    .answer = ctl_answer,
					    .open_response = ctl_open_response,
					    .ctx = agent,
					    .submit = submit_cb};

	agent->api.audit = audit_open(&config);
}

void agent_audit_refused(struct agent *agent, const char *host, const char *why)
{
	const struct audit_event event = {{[AUDIT_SOURCE] = host[0] ? host : "local socket",
					   [AUDIT_VIA] = host[0] ? "tls" : "socket",
					   [AUDIT_ACTION] = "connect",
					   [AUDIT_DETAIL] = why,
					   [AUDIT_OUTCOME] = "denied"}};

	audit_record(agent->api.audit, AUDIT_CONNECTION, &event);
}
