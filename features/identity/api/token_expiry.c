/* SPDX-License-Identifier: Apache-2.0
 * A token's stored status is {used, refused}. A use is recorded about once an hour, and a refusal once a day, so that
 * requests cost no log entries. */
#include "features/identity/api/token_expiry.h"

#include "agent/api/kinds.h"
#include "agent/api/objects/controller.h"
#include "base/date.h"
#include "features/identity/api/feature.h"
#include "store/objects/counts.h"

#include <stdlib.h>

#define DAY            (USEC_PER_SEC * 86400)
#define HOUR           (USEC_PER_SEC * 3600)
#define NOTICE         (21 * DAY)                    /* or a quarter of the lifetime */
#define SHORT_LIFETIME (7 * DAY - 60 * USEC_PER_SEC) /* its two times are not taken together */
#define REFUSAL_MEMORY (8 * DAY)                     /* for a weekly client */
#define RENEWALS_MIN   20                            /* in a lifetime */
#define REPORTS_MAX    4                             /* in flight */
#define SHOWN_MAX      16
#define TOKENS_KEPT    (USER_TOKENS_MAX * 3 / 4) /* below the level of the alert state-nearly-full */
#define DELETIONS_MAX  64                        /* in one entry */
#define SWEEP_EVERY    (2 * USEC_PER_SEC)
#define IDLE_SWEEP     (30 * USEC_PER_SEC) /* after one that read all tokens, and found none that has expired */

struct token_times {
	usec_t used, refused, expiry;
};

static struct token_times times_of(struct api *api, const struct user_token_spec *token)
{
	struct token_times t = {0};
	const struct msgpack_object *status;
	struct buf stored = {0};
	struct unpack u;

	if (!date_parse_rfc3339(token->expires,
				&t.expiry)) /* unlike date_parse(), it accepts February 30, as the kind does */
		return t;
	(void)store_resource_part(api->store, user_token_kind.name, token->name, RESOURCE_STATUS, &stored);
	status = kind_open(&u, &stored);
	(void)unpack_u64(unpack_key(status, "used"), &t.used);
	(void)unpack_u64(unpack_key(status, "refused"), &t.refused);
	unpack_free(&u);
	buf_free(&stored);
	if (token->renew && t.used && t.used + token->renew > t.expiry)
		t.expiry = t.used + token->renew;
	return t;
}

usec_t token_expiry(struct api *api, const struct user_token_spec *token)
{
	return times_of(api, token).expiry;
}

usec_t token_last_use(struct api *api, const struct user_token_spec *token)
{
	return times_of(api, token).used;
}

/* 0: the token is meant to expire soon. */
static usec_t notice_of(const struct user_token_spec *token)
{
	usec_t issued = date_parse(token->issued, DATE_UTC), expires = date_parse(token->expires, DATE_UTC);
	usec_t lifetime = token->renew ? token->renew : expires > issued ? expires - issued : USEC_INFINITY;

	return lifetime < SHORT_LIFETIME ? 0 : lifetime / 4 < NOTICE ? lifetime / 4 : NOTICE;
}

static bool is_worth_recording(const struct user_token_spec *token, const struct token_times *t, usec_t now)
{
	if (now >= t->expiry)
		return notice_of(token) && now >= t->refused + DAY;
	return now >= t->used + HOUR || (token->renew && now >= t->used + token->renew / RENEWALS_MIN);
}

static void recorded_cb(void *api, const struct reply *)
{
	identity_state(api)->n_token_reports--;
}

bool token_expiry_admits(struct api *api, const struct user_token_spec *token)
{
	struct token_times t = times_of(api, token);
	usec_t now = clock_cluster();

	if (is_worth_recording(token, &t, now) && identity_state(api)->n_token_reports < REPORTS_MAX) {
		identity_state(api)->n_token_reports++;
		call_change(api_caller(api), "user.token_seen", ARGS(ARG_STR("name", token->name)), recorded_cb, api);
	}
	return now < t.expiry;
}

/* The leader judges again, so a node with an old state cannot revive a token. */
int method_user_token_seen(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e)
{
	struct command_resource_status body = {.key = resource_key(user_token_kind.name, "")};
	usec_t now = clock_cluster();
	struct user_token_spec token;
	struct store_resource row;
	struct buf status = {0};
	struct token_times t;

	if (!unpack_str(unpack_key(params, "name"), body.key.name, sizeof body.key.name) ||
	    !store_resource(api->store, body.key.kind, body.key.name, &row) ||
	    !kind_load(api, &user_token_ops, body.key.name, &token))
		return err_set(e, PROTO_E_NOT_FOUND, "token '%s' not found", body.key.name);
	t = times_of(api, &token);
	if (!is_worth_recording(&token, &t, now))
		return 0;
	*(now < t.expiry ? &t.used : &t.refused) = now;
	call_params(ARGS(ARG_U64("used", t.used), ARG_U64("refused", t.refused)), &status);
	body.uid = row.uid;
	body.status = (struct message_bin){status.data, status.len};
	change_add(c, &command_resource_status_type, &body);
	buf_free(&status);
	return 0;
}

struct token_view {
	char valid_until[32];
};

#define S struct token_view
static const struct result_key token_status_keys[] = {
	{"valid_until", RESULT_TIME, FROM(valid_until), .help = "the expiry, as renewals have extended it"},
	{0},
};
#undef S
const struct result token_status_result = {"UserTokenStatus", token_status_keys};

void token_expiry_status(struct api *api, const char *name, struct pack *p)
{
	struct user_token_spec token;
	struct token_view v = {0};

	if (kind_load(api, &user_token_ops, name, &token))
		(void)date_format(token_expiry(api, &token), DATE_UTC, v.valid_until, sizeof v.valid_until);
	result_pack(p, &token_status_result, &v);
}

static void find_alert(struct trouble_list *l, const struct user_token_spec *token, usec_t now)
{
	struct token_times t = times_of(l->api, token);
	struct user_spec user;
	char day[32];

	if (now < t.expiry ? now + notice_of(token) < t.expiry : now >= t.refused + REFUSAL_MEMORY)
		return;
	if (!kind_load(l->api, &user_ops, token->user, &user) || user.disabled)
		return;
	clock_format(t.expiry, day, sizeof day);
	(void)trouble_add(l, &identity_alerts[ALERT_TOKEN_EXPIRES], token->name, "token %s of user %s %s on %.10s",
			  token->name, token->user, now < t.expiry ? "expires" : "is still in use, but expired", day);
}

void token_expiry_find_alerts(struct trouble_list *l)
{
	struct user_token_spec token;
	char names[64][NAME_BYTES_MAX], after[NAME_BYTES_MAX] = "";
	size_t n, end = l->n + SHOWN_MAX;

	while ((n = store_resource_names(l->api->store, user_token_kind.name, after, names, ARRAY_LEN(names))) > 0) {
		for (size_t i = 0; i < n && l->n < end; i++)
			if (kind_load(l->api, &user_token_ops, names[i], &token))
				find_alert(l, &token, clock_cluster());
		text_fit(after, sizeof after, names[n - 1]);
	}
}

struct expired_token {
	struct resource_key key;
	usec_t last_needed;
};

static int compare_last_needed(const void *left, const void *right)
{
	const struct expired_token *a = left, *b = right;

	return (a->last_needed > b->last_needed) - (a->last_needed < b->last_needed);
}

/* Lists the expired tokens, beginning with the one that expired or was refused longest ago. Returns their number. */
static size_t list_expired(struct api *api, struct expired_token ret[USER_TOKENS_MAX])
{
	char (*names)[NAME_BYTES_MAX] = xcalloc(USER_TOKENS_MAX, sizeof *names);
	size_t n_names = store_resource_names(api->store, user_token_kind.name, "", names, USER_TOKENS_MAX), n = 0;
	struct user_token_spec token;

	for (size_t i = 0; i < n_names; i++) {
		struct token_times t;

		if (!kind_load(api, &user_token_ops, names[i], &token))
			continue;
		t = times_of(api, &token);
		if (clock_cluster() >= t.expiry)
			ret[n++] = (struct expired_token){resource_key(user_token_kind.name, names[i]),
							  t.refused > t.expiry ? t.refused : t.expiry};
	}
	free(names);
	qsort(ret, n, sizeof *ret, compare_last_needed);
	return n;
}

static void swept_cb(void *api, int status, const struct store_result *result)
{
	if (status == 0 && result->code == 0)
		identity_state(api)->next_token_sweep = 0;
}

/* Age alone deletes no token, because one start with a wrong clock would then delete all of them. */
void token_expiry_step(struct api *api, usec_t now)
{
	usec_t *next = &identity_state(api)->next_token_sweep;
	struct expired_token *expired;
	struct change c = {0};
	size_t total, n;

	if (now < *next || !node_is_settled(api->node))
		return;
	*next = now + SWEEP_EVERY;
	total = store_count_resources(api->store, user_token_kind.name);
	if (total <= TOKENS_KEPT || store_level(api->store) < FEATURE_EXPIRED_TOKENS)
		return;
	expired = xcalloc(USER_TOKENS_MAX, sizeof *expired);
	n = list_expired(api, expired);
	for (size_t i = 0; i < n && i < total - TOKENS_KEPT && i < DELETIONS_MAX; i++)
		change_add(&c, &command_resource_delete_type, &(struct command_resource_delete){expired[i].key});
	if (n == 0)
		*next = now + IDLE_SWEEP;
	else
		(void)controller_propose(api, &expired[0].key, &c, swept_cb, api);
	free(expired);
}
