/* SPDX-License-Identifier: Apache-2.0
 * What kedge-fleet asks of kedged. The role that a site has granted is enforced here, not in that process. */
#include "features/fleet/api/fleet.h"

#include "features/audit/api/feature.h"
#include "features/audit/audit.h"
#include "features/fleet/api/feature.h"
#include "features/identity/api/users.h"
#include "base/mask.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define BUSY_MAX          (2 * FLEET_SITE_CALLS_MAX)
#define WITNESS_TOKEN_SEC 120

struct ticket {
	struct fleet_side *side;
	uint64_t start, id;
	char enrols[NAME_BYTES_MAX];
};

static struct ticket *ticket_new(struct fleet_side *side, uint64_t id)
{
	struct ticket *t = xcalloc(1, sizeof *t);

	*t = (struct ticket){.side = side, .start = side->starts, .id = id};
	side->busy++;
	return t;
}

static void send_reply(struct ticket *t, const struct fleet_reply *reply)
{
	if (t->side->process.is_running && t->side->starts == t->start)
		web_pipe_put(&t->side->process.pipe, &fleet_reply_type, reply);
	t->side->busy--;
	free(t);
}

static void finish(struct ticket *t, int code, const char *text)
{
	const struct fleet_reply reply = fleet_failure(t->id, code, text);

	send_reply(t, &reply);
}

static void called_cb(void *ctx, const struct reply *response)
{
	struct ticket *t = ctx;
	struct fleet_reply reply;
	struct buf packed = {0};

	if (response->raw.n + 2 * sizeof(struct fleet_reply) > FLEET_FRAME_BYTES_MAX) {
		finish(t, PROTO_E_TOO_MANY, "the response is too large for the hub: run the command at the site");
		return;
	}
	if (response->result)
		unpack_copy(response->result, &packed);
	reply = fleet_failure(t->id, response->error.code, response->error.text);
	reply.result = fleet_view(&packed);
	reply.keys = response->error.keys;
	send_reply(t, &reply);
	buf_free(&packed);
}

static bool is_valid(const struct fleet_call *call)
{
	struct unpack_progress seen = {.values_max = REQUEST_VALUES_MAX};
	size_t used = 0;

	return call->role >= NET_ROLE_ADMIN && call->role <= NET_ROLE_VIEWER && call->params.n <= FRAME_BYTES_MAX &&
	       unpack_scan_on(&seen, call->params.p, call->params.n, &used) == 0 && used == call->params.n;
}

/* A login link would outlast the grant, and the sites of a site have granted the hub nothing. */
static bool is_direct_only(const char *method)
{
	return strcmp(method, "user.link") == 0 || strcmp(method, "fleet-site.call") == 0 ||
	       strcmp(method, "fleet.revoke") == 0 || strcmp(method, "fleet.cancel_revocation") == 0 ||
	       strncmp(method, "upload.", strlen("upload.")) == 0;
}

/* Only the hub's admins get what the site has delegated. A refusal blames the link unless the caller's role is the
 * limit. */
static struct principal principal_of_call(const struct fleet_call *call, const struct fleet_link_spec *link)
{
	struct principal who = {.role = (enum net_role)call->role, .source = "hub", .is_temporary = true};
	bool is_admin = call->role == NET_ROLE_ADMIN;

	(void)snprintf(who.name, sizeof who.name, "hub:%.250s", call->user);
	mask_text(who.name, "");
	who.is_auditor = call->is_auditor;
	principal_restrict(&who, "", users_role_named(link->role));
	who.delegation =
		(struct delegation){.is_hub = is_admin || who.role != call->role || who.is_auditor != call->is_auditor,
				    .identity = is_admin && link->delegate_identity,
				    .secrets = is_admin && link->delegate_secrets && who.role <= NET_ROLE_OPERATOR};
	return who;
}

void fleet_serve_call(struct fleet_side *side, const struct fleet_call *call)
{
	const struct buf params = {.data = (uint8_t *)call->params.p, .len = call->params.n};
	struct ticket *t = ticket_new(side, call->id);
	struct fleet_link_spec link;

	if (!is_valid(call) || !kind_load(side->api, &fleet_link_ops, FLEET_LINK_NAME, &link)) {
		finish(t, PROTO_E_INVALID, "invalid request from the hub");
	} else if (is_direct_only(call->method)) {
		finish(t, PROTO_E_DENIED,
		       "uploads, logins and relays do not pass through the hub: connect to the site");
	} else if (side->busy > BUSY_MAX || side->process.pipe.out.len > CTL_QUEUE_BYTES_MAX) {
		finish(t, PROTO_E_TIMED_OUT, "the site is busy with other requests from the hub");
	} else {
		const struct principal who = principal_of_call(call, &link);

		call_packed(ctl_caller_as(side->ctl, &who), call->method, &params, called_cb, t);
	}
}

static bool lacks_witness(struct store *store)
{
	struct store_node nodes[NODES_MAX];

	return store_nodes(store, nodes, NODES_MAX) == 2 && !store_node_is_witness(&nodes[0]) &&
	       !store_node_is_witness(&nodes[1]);
}

/* The site's own link allows this one token, whatever the role of the hub. */
void fleet_serve_witness(struct fleet_side *side)
{
	const struct principal who = {.name = "fleet-link", .role = NET_ROLE_ADMIN, .source = "hub"};
	struct ticket *t = ticket_new(side, 0);
	struct fleet_link_spec link;
	struct buf params = {0};
	struct pack p = {.out = &params};

	if (side->busy > BUSY_MAX || !kind_load(side->api, &fleet_link_ops, FLEET_LINK_NAME, &link) || !link.witness ||
	    !lacks_witness(side->api->store)) {
		finish(t, PROTO_E_DENIED, "the site needs no witness");
		return;
	}
	pack_map(&p);
	call_pack(&p, ARGS(ARG_STR("role", "witness"), ARG_U64("expires_sec", WITNESS_TOKEN_SEC), ARG_NEW_SESSION));
	pack_end(&p);
	call_packed(ctl_caller_as(side->ctl, &who), "token.create", &params, called_cb, t);
	buf_free(&params);
}

/* An apply keeps the write-only values that are not fields, and deleting the object deletes them. */
void fleet_put_state(struct api *api, const struct kind_ops *ops, const char *name, struct message_bin state,
		     struct change *c)
{
	struct command_resource_put put = {
		.key = resource_key(ops->kind->name, name), .project = PROJECT_DEFAULT, .limit = ops->limit};
	struct buf spec = {0}, secret = {0};
	struct pack p = {.out = &secret};
	char value[FLEET_SITE_SECRETS_BYTES_MAX];

	(void)store_resource_part(api->store, put.key.kind, name, RESOURCE_SPEC, &spec);
	pack_map(&p);
	for (const struct field *f = ops->kind->fields; f < ops->kind->fields + ops->kind->n; f++) {
		if (!f->is_secret)
			continue;
		kind_load_secret(api, put.key.kind, name, f->name, value, sizeof value);
		if (value[0])
			pack_kv_str(&p, f->name, value);
	}
	pack_key(&p, FLEET_STATE_KEY);
	pack_bin(&p, state.p, state.n);
	pack_end(&p);
	put.spec = fleet_view(&spec);
	put.secret = fleet_view(&secret);
	change_add(c, &command_resource_put_type, &put);
	buf_free(&spec);
	buf_free(&secret);
}

static void saved_cb(void *ctx, int status, const struct store_result *result)
{
	struct ticket *t = ctx;
	int code = status ? status : result->code;
	char object[2 * NAME_BYTES_MAX];
	const struct audit_event event = {{[AUDIT_USER] = "fleet token",
					   [AUDIT_VIA] = "internal",
					   [AUDIT_ACTION] = "fleet-site.enrol",
					   [AUDIT_OBJECT] = object,
					   [AUDIT_OUTCOME] = "ok"}};

	(void)snprintf(object, sizeof object, FLEET_SITE_KIND "/%s", t->enrols);
	if (code == 0 && t->enrols[0])
		audit_record(audit_state(t->side->api)->audit, AUDIT_CHANGE, &event);
	finish(t, code, "");
}

static bool is_status(struct message_bin value)
{
	struct unpack u;
	size_t used = 0;
	bool is_map = unpack_is_map(fleet_open(&u, value)) && unpack_is_text(u.root);

	unpack_free(&u);
	return is_map && unpack_scan(value.p, value.n, &used) == 0 && used == value.n;
}

/* The entry is never forwarded, so the process of a deposed leader changes nothing. */
void fleet_serve_save(struct fleet_side *side, const struct fleet_save *save)
{
	const struct kind_ops *ops = !side->is_hub      ? &fleet_link_ops
				     : save->is_rollout ? &fleet_rollout_ops
							: &fleet_site_ops;
	const struct command_head head = {.wall = clock_cluster(), .actor = FLEET_PROGRAM, .bodies = 2};
	struct resource_key key = resource_key(ops->kind->name, save->name);
	struct ticket *t = ticket_new(side, save->id);
	struct store_resource row;
	struct change c = {0};

	if (side->busy > BUSY_MAX || save->value.n > RESOURCE_LARGE_BYTES_MAX ||
	    !store_resource(side->api->store, key.kind, key.name, &row) ||
	    (save->revision && save->revision != row.revision) || (save->is_rollout && !is_status(save->value))) {
		finish(t, PROTO_E_CONFLICT, "");
		return;
	}
	command_begin(&head, &c.bodies);
	change_add(&c, &command_resource_expect_type, &(struct command_resource_expect){key, row.revision});
	if (ops == &fleet_rollout_ops)
		change_add(&c, &command_resource_status_type,
			   &(struct command_resource_status){key, row.uid, save->value});
	else
		fleet_put_state(side->api, ops, key.name, save->value, &c);
	if (ops == &fleet_site_ops && save->is_enrolment)
		memcpy(t->enrols, key.name, sizeof t->enrols);
	if (consensus_propose(side->api->consensus, c.bodies.data, c.bodies.len, saved_cb, t) != 0)
		finish(t, PROTO_E_NO_LEADER, "");
	change_free(&c);
}

void fleet_serve_revocation(struct fleet_side *side, const struct fleet_save *save)
{
	const struct command_head head = {.wall = clock_cluster(), .actor = FLEET_PROGRAM, .bodies = 2};
	struct resource_key key = resource_key(fleet_revocation_kind, save->name);
	struct ticket *t = ticket_new(side, save->id);
	struct store_resource row;
	struct change c = {0};

	if (side->busy > BUSY_MAX || save->value.n > RESOURCE_LARGE_BYTES_MAX ||
	    !store_resource(side->api->store, key.kind, key.name, &row) || save->revision != row.revision) {
		finish(t, PROTO_E_CONFLICT, "");
		return;
	}
	command_begin(&head, &c.bodies);
	change_add(&c, &command_resource_expect_type, &(struct command_resource_expect){key, row.revision});
	fleet_put_revocation(key.name, save->value, &c);
	if (consensus_propose(side->api->consensus, c.bodies.data, c.bodies.len, saved_cb, t) != 0)
		finish(t, PROTO_E_NO_LEADER, "");
	change_free(&c);
}

void fleet_serve_keep(struct fleet_side *side, const struct fleet_keep *keep)
{
	struct command_head head = {.wall = clock_cluster(), .actor = FLEET_PROGRAM};
	struct ticket *t = ticket_new(side, 0);
	struct buf entry = {0};
	struct store_resource row;
	struct fleet_kept kept;
	struct change c = {0};

	for (size_t at = 0, used;
	     at < keep->list.n && head.bodies < FLEET_KEPT_MAX &&
	     message_decode(&fleet_kept_type, keep->list.p + at, keep->list.n - at, &kept, &used) == 0;
	     at += used)
		if (store_resource(side->api->store, FLEET_SITE_KIND, kept.site, &row) && row.uid == kept.uid &&
		    kept.status.n <= RESOURCE_STATUS_BYTES_MAX && is_status(kept.status)) {
			change_add(&c, &command_resource_status_type,
				   &(struct command_resource_status){resource_key(FLEET_SITE_KIND, kept.site), row.uid,
								     kept.status});
			head.bodies++;
		}
	command_begin(&head, &entry);
	buf_append(&entry, c.bodies.data, c.bodies.len);
	if (head.bodies == 0 || side->busy > BUSY_MAX ||
	    consensus_propose(side->api->consensus, entry.data, entry.len, saved_cb, t) != 0)
		finish(t, PROTO_E_NO_LEADER, "");
	buf_free(&entry);
	change_free(&c);
}
