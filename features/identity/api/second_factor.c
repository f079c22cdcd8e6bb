/* SPDX-License-Identifier: Apache-2.0
 * Checks one-time passwords, limits guesses, and remembers the steps that were used. */
#include "features/identity/api/second_factor.h"

#include "agent/api/requests/ctl_internal.h"
#include "agent/api/kinds.h"
#include "features/identity/api/accounts.h"
#include "features/identity/api/feature.h"
#include "features/identity/auth/auth.h"

#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define WINDOW_STEPS 1          /* RFC 6238, section 5.2 */
#define SEARCH_STEPS (15 * 120) /* for the log only; more than any time zone's offset */
#define PATIENCE     (5 * USEC_PER_SEC)
#define USED_MAX     256 /* far more than log in within the 90 s of a code */
#define USED_FILE    "%s/run/totp-steps"
#define USED_TEXT    "this code was already used: wait for the next one"

/* Three codes in a million are valid, so a day of guessing succeeds with a probability below 0.1%. */
static const struct throttle_rate guesses = {300 * USEC_PER_SEC, 10};

struct used_step {
	uint64_t key; /* stands for a user and a secret, so that a new secret starts afresh */
	uint64_t step;
};

/* A valid code that the leader has been asked to record. */
struct spending {
	struct spending *next;
	usec_t deadline;
	bool is_answered;
	struct err refusal;
	second_factor_done done; /* NULL: it has been called */
	void *ctx;
};

struct second_factor {
	struct used_step used[USED_MAX];
	struct throttle guesses;
	struct spending *spendings;
};

void second_factor_load(struct api *api, struct resource_key account, struct second_factor_claim *ret)
{
	ret->account = account;
	kind_load_secret(api, account.kind, account.name, USER_TOTP_FIELD, ret->secret, sizeof ret->secret);
}

void second_factor_read(const struct msgpack_object *params, struct second_factor_claim *ret)
{
	const struct msgpack_object *value = unpack_key(params, SECOND_FACTOR_PARAM);

	if (!unpack_str(value, ret->code, sizeof ret->code))
		text_fit(ret->code, sizeof ret->code, value ? "malformed" : "");
}

/* ---- what this node has accepted ---- */

/* The file only has to outlast a restart of kedged, for the 90 s of a code, so it is not synced. */
static int open_used(const struct api *api, int flags)
{
	char path[PATH_BYTES_MAX];

	(void)snprintf(path, sizeof path, USED_FILE, api->dir);
	return open(path, flags | O_CLOEXEC | O_NOFOLLOW, 0600);
}

static struct second_factor *state_of(struct api *api)
{
	struct second_factor *s = identity_state(api)->second_factor;
	int fd;

	if (s)
		return s;
	s = identity_state(api)->second_factor = xcalloc(1, sizeof *s);
	s->guesses.seed = random_u64();
	fd = open_used(api, O_RDONLY);
	if (fd < 0)
		return s;
	if (read(fd, s->used, sizeof s->used) != (ssize_t)sizeof s->used)
		memset(s->used, 0, sizeof s->used);
	(void)close(fd);
	return s;
}

/* The entry of @key, or else the oldest. */
static struct used_step *find_used(struct second_factor *s, uint64_t key)
{
	struct used_step *oldest = s->used;

	for (struct used_step *u = s->used; u < s->used + USED_MAX; u++) {
		if (u->key == key)
			return u;
		if (u->step < oldest->step)
			oldest = u;
	}
	return oldest;
}

static void remember(struct api *api, struct used_step used)
{
	struct second_factor *s = state_of(api);
	int fd = open_used(api, O_WRONLY | O_CREAT);

	*find_used(s, used.key) = used;
	if (fd < 0 || write(fd, s->used, sizeof s->used) != (ssize_t)sizeof s->used)
		log_warning("cannot save the used two-factor codes in " USED_FILE ", ignoring", api->dir);
	if (fd >= 0)
		(void)close(fd);
}

/* ---- what the cluster has accepted ---- */

/* @attempt tells the repetition of a request from a second use. */
static bool is_recorded(const struct account *a, struct used_step used, uint64_t attempt)
{
	return a->totp_key == used.key && a->totp_step >= used.step && a->totp_attempt != attempt;
}

int method_user_spend_totp(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e)
{
	struct command_resource_status body = {.key = {.kind = "user"}};
	struct store_resource row;
	struct buf status = {0};
	struct used_step used;
	struct account a;
	uint64_t attempt;

	(void)unpack_str(unpack_key(params, "kind"), body.key.kind, sizeof body.key.kind);
	if (!unpack_str(unpack_key(params, "name"), body.key.name, sizeof body.key.name) ||
	    !unpack_u64(unpack_key(params, "key"), &used.key) || !unpack_u64(unpack_key(params, "step"), &used.step) ||
	    !unpack_u64(unpack_key(params, "attempt"), &attempt))
		return err_set(e, PROTO_E_INVALID, "the request requires name, key, step and attempt");
	if (!store_resource(api->store, body.key.kind, body.key.name, &row))
		return err_set(e, PROTO_E_NOT_FOUND, "user '%s' not found", body.key.name);
	(void)accounts_load(api, body.key, &a);
	if (is_recorded(&a, used, attempt))
		return err_set(e, PROTO_E_EXISTS, USED_TEXT);
	a.totp_key = used.key;
	a.totp_step = used.step;
	a.totp_attempt = attempt;
	account_pack(&a, &status);
	body.uid = row.uid;
	body.status = (struct message_bin){status.data, status.len};
	change_add(c, &command_resource_status_type, &body);
	buf_free(&status);
	return 0;
}

static void notify(struct spending *s, const struct err *e)
{
	second_factor_done done = s->done;

	s->done = NULL;
	if (done)
		done(s->ctx, e);
}

/* Any other failure means that the cluster cannot record the step, which must not prevent a login. */
static void spent_cb(void *ctx, const struct reply *reply)
{
	struct spending *s = ctx;

	if (reply->error.code == PROTO_E_EXISTS)
		(void)err_set_in(&s->refusal, PROTO_E_INVALID, SECOND_FACTOR_PARAM, USED_TEXT);
	notify(s, &s->refusal);
	s->is_answered = true;
}

/* Without a lease, the request is still sent: the quorum may return while the code is valid. */
static void spend(struct api *api, struct resource_key account, struct used_step used, second_factor_done done,
		  void *ctx)
{
	struct spending *s = xcalloc(1, sizeof *s);

	remember(api, used);
	*s = (struct spending){
		.next = state_of(api)->spendings, .deadline = clock_boottime() + PATIENCE, .done = done, .ctx = ctx};
	state_of(api)->spendings = s;
	call_change(api_caller(api), "user.spend_totp",
		    ARGS(ARG_STR("kind", account.kind), ARG_STR("name", account.name), ARG_U64("key", used.key),
			 ARG_U64("step", used.step), ARG_U64("attempt", random_u64() | 1)),
		    spent_cb, s);
	if (!node_lease_valid(api->node))
		notify(s, &s->refusal);
}

void second_factor_step(struct api *api, usec_t now)
{
	struct second_factor *all = identity_state(api)->second_factor;

	if (!all)
		return;
	for (struct spending **at = &all->spendings, *s; (s = *at);) {
		if (now == UINT64_MAX)
			(void)err_set(&s->refusal, PROTO_E_UNREACHABLE, "this node is stopping: try again");
		if (now >= s->deadline)
			notify(s, &s->refusal);
		if (s->is_answered) {
			*at = s->next;
			free(s);
		} else {
			at = &s->next;
		}
	}
}

void second_factor_free(struct api *api)
{
	struct second_factor *all = identity_state(api)->second_factor;

	while (all && all->spendings) {
		struct spending *s = all->spendings;

		all->spendings = s->next;
		free(s);
	}
	free(all);
	identity_state(api)->second_factor = NULL;
}

/* ---- checking ---- */

/* Only the log gets the offset: it would tell a guesser about codes at other times. */
static int refuse_wrong(const char *user, const struct second_factor_claim *claim, usec_t now, struct err *e)
{
	uint64_t step, current = now / TOTP_STEP;
	char time[32];

	clock_format(now, time, sizeof time);
	if (totp_find(claim->secret, claim->code, current, SEARCH_STEPS, &step))
		log_warning(
			"user %s: the two-factor code fits a clock that is %llu s %s the cluster's (%.19sZ): correct "
			"the clock of the nodes or of the user's device",
			user, (unsigned long long)((step > current ? step - current : current - step) * 30),
			step > current ? "ahead of" : "behind", time);
	else
		log_warning("user %s: wrong two-factor code; the cluster's clock shows %.19sZ", user, time);
	return err_set_in(e, PROTO_E_INVALID, SECOND_FACTOR_PARAM,
			  "wrong code: enter the current one, and check that your device agrees with the cluster's "
			  "clock (%.10s %.8s UTC)",
			  time, time + strlen("2030-01-01T"));
}

static int verify(struct api *api, const char *user, const struct second_factor_claim *claim, struct used_step *ret,
		  struct err *e)
{
	char text[NAME_BYTES_MAX + TOTP_SECRET_BYTES_MAX], id[DIGEST_BYTES_MAX];
	struct second_factor *s = state_of(api);
	usec_t now = clock_cluster(), delay;
	const struct used_step *last;
	struct account a;

	if (!claim->code[0])
		return err_set_in(e, PROTO_E_INVALID, SECOND_FACTOR_PARAM,
				  "user '%s' has two-factor login: also send the authenticator's code as totp", user);
	(void)snprintf(text, sizeof text, "%.63s %s", claim->account.name, claim->secret);
	auth_digest(text, id);
	explicit_bzero(text, sizeof text);
	id[2 * sizeof ret->key] = '\0';
	ret->key = strtoull(id, NULL, 16);
	delay = throttle_delay(&s->guesses, guesses, id, clock_boottime());
	if (delay > 0)
		return err_set_in(e, PROTO_E_TOO_MANY, SECOND_FACTOR_PARAM, "too many wrong codes: try again in %u s",
				  (unsigned)(delay / USEC_PER_SEC) + 1);
	if (!totp_find(claim->secret, claim->code, now / TOTP_STEP, WINDOW_STEPS, &ret->step)) {
		throttle_charge(&s->guesses, guesses, id, clock_boottime());
		return refuse_wrong(user, claim, now, e);
	}
	last = find_used(s, ret->key);
	(void)accounts_load(api, claim->account, &a);
	if ((last->key == ret->key && last->step >= ret->step) || is_recorded(&a, *ret, 0))
		return err_set_in(e, PROTO_E_INVALID, SECOND_FACTOR_PARAM, USED_TEXT);
	return 0;
}

void second_factor_check(struct api *api, const char *user, struct second_factor_claim *claim, second_factor_done done,
			 void *ctx)
{
	struct used_step used = {0};
	struct err e = {0};

	if (claim->secret[0] && verify(api, user, claim, &used, &e) == 0) {
		claim->key = used.key;
		claim->step = used.step;
		spend(api, claim->account, used, done, ctx);
	} else {
		done(ctx, &e);
	}
}

const char *second_factor_refuse(struct api *api, const struct second_factor_claim *claim, const char *from,
				 struct err *e)
{
	log_info("user %s gave the right password from %s, but no valid two-factor code", claim->account.name, from);
	if (e->code != PROTO_E_INVALID)
		return "two-factor code";
	e->code = PROTO_E_DENIED;
	return claim->code[0] && accounts_fail(api, claim->account, from) ? "two-factor code; " ACCOUNT_LOCKED
									  : "two-factor code";
}

bool second_factor_is_wanted(const struct err *e)
{
	return strcmp(e->keys.field, SECOND_FACTOR_PARAM) == 0 ||
	       strcmp(e->keys.field, SECOND_FACTOR_SECRET_PARAM) == 0;
}
