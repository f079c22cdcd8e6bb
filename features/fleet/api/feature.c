/* SPDX-License-Identifier: Apache-2.0
 * Registers fleets with kedged. */
#include "features/fleet/api/feature.h"
#include "features/fleet/api/fleet.h"
#include "features/fleet/results.h"
#include "features/identity/api/logins.h"

static const struct kind_ops *const kinds[] = {&fleet_site_ops, &fleet_rollout_ops, &fleet_link_ops, NULL};

/* clang-format off */
static const struct method methods[] = {
	{"fleet.status", METHOD_READ, VERB_READ, FLEET_SITE_KIND, params_fleet_status, .is_strict = true,
	 .local = method_fleet_status, .result = &fleet_page_result,
	 .after = "encryption.report", .route = "GET /v1/fleet",
	 .summary = "Read the reports of the sites and the state of rollouts"},
	{"fleet-site.call", METHOD_READ, VERB_USE, FLEET_SITE_KIND, params_fleet_call, .is_strict = true,
	 .local = method_fleet_call, .result = &fleet_call_result, .summary = "Call a method at the site"},
	{"fleet-site.token", METHOD_DERIVED, VERB_WRITE, FLEET_SITE_KIND, params_fleet_token, .is_strict = true,
	 .change = method_fleet_token, .applied = method_fleet_token_created, .result = &fleet_token_result,
	 .summary = "Create an enrolment token"},
	{"fleet-site.resume", METHOD_CHANGE, VERB_WRITE, FLEET_SITE_KIND, params_fleet_resume, .is_strict = true,
	 .change = method_fleet_resume, .summary = "Send a replaced site its rollouts without restoring its data"},
	{"fleet-rollout.approve", METHOD_CHANGE, VERB_WRITE, FLEET_ROLLOUT_KIND, params_fleet_approve, .is_strict = true,
	 .change = method_fleet_approve, .summary = "Open the ring that awaits approval"},
	{"fleet-rollout.retry", METHOD_CHANGE, VERB_WRITE, FLEET_ROLLOUT_KIND, params_fleet_retry, .is_strict = true,
	 .change = method_fleet_retry, .summary = "Apply the rollout again at one site"},
	{"fleet.revoke", METHOD_DERIVED, VERB_DELETE, LOGIN_KIND, params_fleet_revoke, .is_strict = true,
	 .change = method_fleet_revoke, .summary = "End a person's access at the hub and at every site"},
	{"fleet.cancel_revocation", METHOD_DERIVED, VERB_DELETE, LOGIN_KIND, params_fleet_revoke, .is_strict = true,
	 .change = method_fleet_cancel_revocation, .summary = "Send a revocation to no further site"},
	{"fleet.revocations", METHOD_READ, VERB_READ, LOGIN_KIND, params_fleet_revocations, .is_strict = true,
	 .read = method_fleet_revocations, .result = &fleet_revocations_result,
	 .summary = "List the revocations, or the sites of one"},
	{"fleet-link.read", METHOD_READ, VERB_ADMINISTER, FLEET_LINK_KIND, params_fleet_read, .is_strict = true,
	 .local = method_fleet_read, .result = &fleet_piece_result,
	 .summary = "Read a piece of the update that the hub offers"},
	{"job.read_hub", METHOD_READ, VERB_REPORT, "job", .is_internal = true, .local = method_fleet_read,
	 .result = &fleet_piece_result},
	{"token.seed", METHOD_DERIVED, VERB_WRITE, "token", params_token_seed, .is_strict = true,
	 .change = method_token_seed, .summary = "Create the seed of a new node"},
	{0},
};
/* clang-format on */

static bool step(struct api *api)
{
	return fleet_step(api, api->ctl);
}

/* Sites try every node to find the leader, so a connection that nothing takes is not a refusal. */
static bool on_client(struct api *api, const struct feature_client *client)
{
	if (client->protocol == CLIENT_FLEET)
		fleet_accept(api, client->fd, client->hello.p, client->hello.n);
	return client->protocol == CLIENT_FLEET;
}

const struct feature fleet_feature[] = {{
	.state_bytes = sizeof(struct fleet_feature_state),
	.kinds = kinds,
	.methods = methods,
	.alerts = fleet_alerts,
	.find_alerts = fleet_find_alerts,
	.metrics = fleet_metrics,
	.collect = fleet_collect,
	.step = step,
	.free = fleet_free,
	.on.client = on_client,
}};
