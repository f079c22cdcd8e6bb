/* SPDX-License-Identifier: Apache-2.0
 * The methods of a hub, and the join tokens of seed files. */
#include "features/fleet/api/fleet.h"

#include "agent/api/requests/ctl_internal.h"
#include "features/fleet/api/feature.h"
#include "base/mask.h"
#include "features/fleet/results.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define DAY_SEC          86400u
#define TOKEN_DAYS_USUAL 7
#define TOKEN_DAYS_MAX   365
#define SEED_DAYS        7

const struct param params_fleet_status[] = {
	{"name", PARAM_STRING, .help = "only this site"},
	{"after", PARAM_STRING, .help = "the value of `next` in the previous page"},
	{"problem", PARAM_STRING, .help = "only the sites whose `problems` have this one, or `any`"},
	{0},
};

const struct param params_fleet_call[] = {
	{"name", PARAM_STRING, .help = "the site's name", .required = true},
	{"method", PARAM_STRING, .help = "the method to call at the site", .required = true},
	{"params", PARAM_OBJECT, .help = "its parameters; a change requires a random `session` and `num`: 1",
	 .required = true},
	{0},
};

const struct param params_fleet_token[] = {
	{"name", PARAM_STRING, .help = "the site's name", .required = true},
	{"address", PARAM_STRING,
	 .help = "HOST:PORT,... at which the site reaches the hub; by default its hub-addresses, or the hub's nodes"},
	{"expires_sec", PARAM_INTEGER, .help = "the lifetime in seconds"},
	{0},
};

const struct param params_fleet_resume[] = {
	{"name", PARAM_STRING, .help = "the site's name", .required = true},
	{0},
};

const struct param params_token_seed[] = {
	{"id", PARAM_STRING, .help = "the token's ID, beginning with seed-", .required = true},
	{"secret", PARAM_STRING, .help = "64 hexadecimal digits", .required = true},
	{0},
};

/* IDs are random, because a response can outlast the leader that has asked. */
uint64_t fleet_await(struct fleet *f, const struct fleet_side *side, struct request *r)
{
	size_t i = 0;

	while (i < FLEET_CALLS_MAX && f->waiters[i].request)
		i++;
	if (i == FLEET_CALLS_MAX || side->process.pipe.out.len > CTL_QUEUE_BYTES_MAX) {
		ctl_answer(r, PROTO_E_TOO_MANY,
			   side->is_hub ? "too many concurrent requests to sites: retry later" : FLEET_BUSY_TEXT, NULL);
		return 0;
	}
	f->waiters[i] = (struct fleet_waiter){r, (random_u64() % (1ULL << 40) + 1) * FLEET_CALLS_MAX + i,
					      clock_boottime() + FLEET_CALL_TIME, side};
	return f->waiters[i].id;
}

struct request *fleet_take_waiter(struct fleet *f, const struct fleet_side *side, uint64_t id)
{
	struct fleet_waiter *w = &f->waiters[id % FLEET_CALLS_MAX];
	struct request *r = w->request;

	if (w->id != id || w->side != side)
		return NULL;
	w->request = NULL;
	return r;
}

static void relay(struct fleet *f, struct request *r, struct fleet_call *call, const struct msgpack_object *params)
{
	struct buf packed = {0};

	if (!f || !f->hub.process.is_running) {
		ctl_answer(r, PROTO_E_UNREACHABLE, FLEET_PROGRAM " is not running: see the log of the hub's leader",
			   NULL);
		return;
	}
	call->id = fleet_await(f, &f->hub, r);
	if (!call->id)
		return;
	unpack_copy(params, &packed);
	call->params = fleet_view(&packed);
	call->role = r->who.role;
	call->is_auditor = r->who.is_auditor;
	memcpy(call->user, r->who.name, sizeof call->user);
	web_pipe_put(&f->hub.process.pipe, &fleet_call_type, call);
	buf_free(&packed);
}

void fleet_answer(struct fleet *f, struct fleet_reply *reply)
{
	const struct buf result = {.data = (uint8_t *)reply->result.p, .len = reply->result.n};
	struct request *r = fleet_take_waiter(f, &f->hub, reply->id);
	int code = -(int)(reply->error & INT32_MAX);

	if (!r)
		return;
	if (reply->error && proto_error_exit(code) <= 1)
		code = PROTO_E_INTERNAL;
	mask_text(reply->text, "");
	mask_text(reply->keys.detail, "");
	mask_text(reply->keys.field, "");
	mask_text(reply->keys.remedy.method, "");
	mask_text(reply->keys.remedy.name, "");
	mask_text(reply->keys.remedy.param, "");
	mask_text(reply->keys.remedy.value, "");
	if (code < 0)
		ctl_fail_with(r, code, reply->text, &reply->keys);
	else
		ctl_answer(r, 0, "", &result);
}

void fleet_expire(struct fleet *f, usec_t now)
{
	for (struct fleet_waiter *w = f->waiters; w < f->waiters + FLEET_CALLS_MAX; w++)
		if (w->request && (w->deadline < now || !w->side->process.is_running)) {
			ctl_answer(w->request, PROTO_E_TIMED_OUT,
				   w->side->is_hub
					   ? "the site did not respond; a change may have been applied"
					   : "the hub did not respond: check its link (kedge fleet-link show hub)",
				   NULL);
			w->request = NULL;
		}
}

void method_fleet_status(struct api *api, struct request *r)
{
	struct buf empty = {0};
	struct pack p = {.out = &empty};
	char problem[NAME_BYTES_MAX] = "";
	unsigned position = 0;

	(void)unpack_str(unpack_key(r->params, "problem"), problem, sizeof problem);
	if (unpack_is_str(unpack_key(r->params, "problem")) && !fleet_problems_named(problem)) {
		ctl_answer(r, PROTO_E_INVALID, "unknown problem: use any|" FLEET_PROBLEMS, NULL);
		return;
	}
	if (!node_leads(api->node)) {
		ctl_answer(r, PROTO_E_INVALID, "only the leader has the reports of sites: omit 'stale'", NULL);
		return;
	}
	if (fleet_state(api)->fleet && fleet_state(api)->fleet->hub.is_wanted) {
		relay(fleet_state(api)->fleet, r, &(struct fleet_call){0}, r->params);
		return;
	}
	while (!result_pack_until(&p, &fleet_page_result, &(struct fleet_page){0}, &position))
		continue;
	ctl_answer(r, 0, "", &empty);
	buf_free(&empty);
}

/* It has whatever keys the method has returned at the site. */
static const struct result_key fleet_call_keys[] = {{"", .type = RESULT_KEYS | AS_STREAM}, {0}};
const struct result fleet_call_result = {"FleetSiteResponse", fleet_call_keys};

void method_fleet_call(struct api *api, struct request *r)
{
	struct fleet_call call = {0};
	struct store_resource row;
	char text[REASON_BYTES_MAX];

	(void)unpack_str(unpack_key(r->params, "name"), call.site, sizeof call.site);
	(void)unpack_str(unpack_key(r->params, "method"), call.method, sizeof call.method);
	(void)snprintf(text, sizeof text, "site '%s' not found (kedge fleet status)", call.site);
	if (store_resource(api->store, FLEET_SITE_KIND, call.site, &row))
		relay(fleet_state(api)->fleet, r, &call, unpack_key(r->params, "params"));
	else
		ctl_answer(r, PROTO_E_NOT_FOUND, text, NULL);
}

void fleet_list_addresses(struct api *api, char ret[FLEET_ADDRESSES_BYTES_MAX])
{
	struct fleet_address parsed[FLEET_ADDRESSES_MAX];
	struct store_node nodes[NODES_MAX];
	size_t n = store_nodes(api->store, nodes, NODES_MAX);

	ret[0] = '\0';
	for (size_t i = 0, at = 0; i < n && at < FLEET_ADDRESSES_BYTES_MAX; i++)
		if (!store_node_is_witness(&nodes[i]))
			at += (size_t)snprintf(ret + at, FLEET_ADDRESSES_BYTES_MAX - at, "%s%s", at ? "," : "",
					       nodes[i].address);
	if (fleet_addresses_parse(ret, parsed) == 0)
		ret[0] = '\0';
}

static bool find_addresses(struct api *api, const char *site, const struct msgpack_object *params,
			   char ret[FLEET_ADDRESSES_BYTES_MAX])
{
	struct fleet_address parsed[FLEET_ADDRESSES_MAX];
	struct fleet_site_spec *spec = xcalloc(1, sizeof *spec);

	ret[0] = '\0';
	if (unpack_key(params, "address"))
		(void)unpack_str(unpack_key(params, "address"), ret, FLEET_ADDRESSES_BYTES_MAX);
	else if (kind_load(api, &fleet_site_ops, site, spec) && spec->hub_addresses[0])
		memcpy(ret, spec->hub_addresses, FLEET_ADDRESSES_BYTES_MAX);
	else
		fleet_list_addresses(api, ret);
	free(spec);
	return fleet_addresses_parse(ret, parsed) > 0;
}

static void put_credential(struct api *api, const char *site, const struct fleet_credential *credential,
			   struct change *c)
{
	struct buf state = {0};

	message_encode(&fleet_credential_type, credential, &state);
	fleet_put_state(api, &fleet_site_ops, site, fleet_view(&state), c);
	buf_free(&state);
}

int method_fleet_resume(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e)
{
	char name[NAME_BYTES_MAX] = "";
	struct fleet_credential credential;
	struct store_resource row;

	(void)unpack_str(unpack_key(params, "name"), name, sizeof name);
	if (!store_resource(api->store, FLEET_SITE_KIND, name, &row))
		return err_set(e, PROTO_E_NOT_FOUND, "site '%s' not found (kedge fleet status)", text_line(name));
	credential = fleet_credential_load(api, name);
	if (!credential.is_replaced)
		return 0;
	credential.is_replaced = false;
	change_add(c, &command_resource_expect_type,
		   &(struct command_resource_expect){resource_key(FLEET_SITE_KIND, name), row.revision});
	put_credential(api, name, &credential, c);
	return 0;
}

/* An enrolled site keeps its key until the new token is used. */
int method_fleet_token(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e)
{
	char name[NAME_BYTES_MAX], addresses[FLEET_ADDRESSES_BYTES_MAX];
	uint64_t seconds = TOKEN_DAYS_USUAL * DAY_SEC;
	struct fleet_credential credential;

	(void)unpack_u64(unpack_key(params, "expires_sec"), &seconds);
	if (!unpack_str(unpack_key(params, "name"), name, sizeof name) || !name_is_valid(name))
		return err_set(e, PROTO_E_INVALID,
			       "invalid site name: use at most 63 letters, digits, '.', '_' and '-'");
	if (seconds < 1 || seconds > TOKEN_DAYS_MAX * DAY_SEC)
		return err_set(e, PROTO_E_INVALID, "the lifetime must be from 1 s to %d days", TOKEN_DAYS_MAX);
	if (!find_addresses(api, name, params, addresses))
		return err_set(e, PROTO_E_INVALID, "specify --address as 1 to %d times HOST:PORT, separated by commas",
			       FLEET_ADDRESSES_MAX);
	credential = fleet_credential_load(api, name);
	fleet_key_new(credential.token);
	credential.expires = clock_cluster() + seconds * USEC_PER_SEC;
	put_credential(api, name, &credential, c);
	return 0;
}

struct enrolment {
	char token[PATH_BYTES_MAX];
	usec_t expires;
};

#define S struct enrolment
static const struct result_key fleet_token_keys[] = {
	{"token", RESULT_STRING, FROM(token)},
	{"expires", RESULT_TIME, FROM(expires)},
	{0},
};
#undef S
const struct result fleet_token_result = {"FleetToken", fleet_token_keys};

int method_fleet_token_created(struct api *api, const struct msgpack_object *params, struct pack *out, struct err *e)
{
	char name[NAME_BYTES_MAX] = "", addresses[FLEET_ADDRESSES_BYTES_MAX];
	struct fleet_credential credential;
	struct enrolment row;

	(void)unpack_str(unpack_key(params, "name"), name, sizeof name);
	credential = fleet_credential_load(api, name);
	if (!credential.token[0] || !find_addresses(api, name, params, addresses))
		return err_set(e, PROTO_E_NOT_FOUND, "the token was already used");
	(void)snprintf(row.token, sizeof row.token, "kedge-fleet:%s:%s:%s", name, credential.token, addresses);
	row.expires = credential.expires;
	result_pack(out, &fleet_token_result, &row);
	return 0;
}

int method_token_seed(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e)
{
	struct command_token_add token = {.role = "node",
					  .expires = clock_cluster() + SEED_DAYS * DAY_SEC * USEC_PER_SEC},
				 existing;

	if (!unpack_str(unpack_key(params, "id"), token.id, sizeof token.id) || !net_token_is_seed(token.id) ||
	    !unpack_str(unpack_key(params, "secret"), token.secret, sizeof token.secret) || !fleet_is_key(token.secret))
		return err_set(e, PROTO_E_INVALID, "invalid seed token: use kedge seed FILE");
	if (!store_token(api->store, token.id, clock_cluster(), &existing))
		change_add(c, &command_token_add_type, &token);
	return 0;
}
