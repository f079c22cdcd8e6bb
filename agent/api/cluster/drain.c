/* SPDX-License-Identifier: Apache-2.0
 * Checks a drain before it begins. Only the leader can tell where the VMs would run, so the node asks it for a dry run.
 * A forced drain asks nothing, and so works without a quorum, as the shutdown of a host requires. */
#include "agent/api/cluster/drain.h"

#include "agent/api/cluster/departure.h"
#include "agent/api/requests/ctl_internal.h"
#include "agent/api/requests/dry_run.h"
#include "agent/power/power.h"

constexpr int NAMES_SHOWN_BYTES = 150;

struct blockers {
	struct buf names;
	char first_reason[REASON_BYTES_MAX];
};

static void blocker_cb(void *ctx, const char *vm, const char *reason)
{
	struct blockers *b = ctx;

	if (b->names.len == 0)
		text_fit(b->first_reason, sizeof b->first_reason, reason);
	buf_printf(&b->names, "%s%s", b->names.len ? ", " : "", vm);
}

int drain_check_vms(struct api *api, const struct store_node *node, struct err *e)
{
	struct blockers b = {};
	int rc = 0;

	node_drain_blockers(api->node, node->node, blocker_cb, &b);
	if (b.names.len > 0) {
		bool is_cut = b.names.len > NAMES_SHOWN_BYTES;

		rc = err_set(e, PROTO_E_CONFLICT,
			     "node %s not drained: no other node can run %.*s%s: %s. Move or stop these VMs first",
			     node->name, is_cut ? NAMES_SHOWN_BYTES : (int)b.names.len, (char *)b.names.data,
			     is_cut ? "..." : "", b.first_reason);
	}
	buf_free(&b.names);
	return rc;
}

static bool needs_check(struct api *api, const struct msgpack_object *params)
{
	bool force = false;

	(void)unpack_bool(unpack_key(params, "force"), &force);
	return !force && store_level(api->store) >= FEATURE_SERVER_RULES;
}

int drain_check(struct api *api, const struct store_node *node, const struct msgpack_object *params, struct err *e)
{
	char reason[ANSWER_BYTES_MAX];
	int rc = needs_check(api, params) ? drain_check_vms(api, node, e) : 0;

	if (rc == 0 && needs_check(api, params) && departure_is_blocked(api, node, reason))
		rc = err_set(e, PROTO_E_CONFLICT, "node %s not drained: it %s. Resolve that first", node->name, reason);
	return err_needs_consent(e, rc, "force", ", or use --force");
}

static void begin(struct request *r)
{
	struct buf result = {};
	struct err e = {};

	if (method_node_drain(r->ctl->api, r->params, &(struct pack){.out = &result}, &e) < 0)
		ctl_refuse(r, e.code, &e);
	else
		ctl_succeed(r, &result);
	buf_free(&result);
}

static void checked_cb(void *ctx, const struct reply *reply)
{
	struct request *r = ctx;
	struct err e = reply->error;

	if (e.code == 0) {
		begin(r);
		return;
	}
	if (e.code != PROTO_E_CONFLICT) {
		(void)err_wrap(&e, e.code, "node %s not drained: cannot check where its VMs would run",
			       r->ctl->api->name);
		(void)err_needs_consent(&e, e.code, "force", " (--force skips this)");
	}
	ctl_refuse(r, e.code, &e);
}

/* A client repeats the request until the drain has ended. The drain of a reboot stops no guest, whereas this one may.
 */
void drain_request(struct api *api, struct request *r)
{
	bool has_begun = node_is_draining(api->node) && !power_spares_guests(api->power);

	if (has_begun || !needs_check(api, r->params))
		begin(r);
	else
		call_send(ctl_caller_for(r), DRY_RUN "node.drain", ARGS(ARG_STR("node", api->name)), checked_cb, r);
}
