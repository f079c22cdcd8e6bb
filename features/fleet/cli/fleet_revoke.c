/* SPDX-License-Identifier: Apache-2.0
 * kedge fleet revoke and kedge fleet revocations. */
#include "cli/client/follow.h"
#include "cli/cluster/placement.h"
#include "cli/output/result_table.h"
#include "features/fleet/cli/fleet.h"

#include <stdio.h>
#include <string.h>

#define POLL_EVERY  (300 * USEC_PER_MS)
#define REVOKE_TIME (60 * USEC_PER_SEC)

static const struct msgpack_object *first_of(const struct msgpack_object *result)
{
	return unpack_at(unpack_key(result, "revocations"), 0);
}

static unsigned count_of(const struct msgpack_object *revocation, const char *state)
{
	return (unsigned)number_of(unpack_key(revocation, "counts"), state);
}

static unsigned count_stuck(const struct msgpack_object *r)
{
	return count_of(r, "refused") + count_of(r, "outdated") + count_of(r, "failed");
}

static unsigned count_queued(const struct msgpack_object *r)
{
	return count_of(r, "pending") + count_of(r, "offline");
}

static bool is_starting(const struct msgpack_object *revocation)
{
	char state[NAME_BYTES_MAX];

	return strcmp(text_of(revocation, "state", state, sizeof state), "starting") == 0;
}

static void add_site_cell(struct table *t, const char *key, const struct msgpack_object *site)
{
	char text[REASON_BYTES_MAX];

	if (text_of(site, key, text, sizeof text)[0])
		table_cell(t, "%s", text);
	else if (strcmp(key, "name") == 0)
		table_cell(t, "(hub)");
	else
		table_text_cell(t, site, "id");
}

static void print_sites(const struct msgpack_object *revocation)
{
	if (unpack_count(unpack_key(revocation, "sites")) > 0)
		(void)result_view_print(
			&(struct result_view){"sites", "FleetRevocationSite", .add_own_cell = add_site_cell},
			revocation);
	if (count_of(revocation, "unmatched") > 0)
		(void)printf("Sites at which the name matches nothing: %u\n", count_of(revocation, "unmatched"));
}

static void print_all(const struct msgpack_object *revocations)
{
	static const char *const titles[] = {"USER", "STATE", "ENDED", "QUEUED", "BLOCKED", "CREATED", "BY"};
	const struct msgpack_object *r;
	char text[PRINCIPAL_BYTES_MAX];
	struct table t;

	if (unpack_count(revocations) == 0) {
		(void)printf("no revocations; end a person's access with kedge fleet revoke USER\n");
		return;
	}
	table_begin(&t, ARRAY_LEN(titles), titles);
	for (size_t i = 0; (r = unpack_at(revocations, i)); i++) {
		table_cell(&t, "%s", text_of(r, "user", text, sizeof text));
		table_cell(&t, "%s", text_of(r, "state", text, sizeof text));
		table_cell(&t, "%u", count_of(r, "ended"));
		table_cell(&t, "%u", count_queued(r));
		table_cell(&t, "%u", count_stuck(r));
		table_cell(&t, "%s", text_of(r, "created", text, sizeof text));
		table_cell(&t, "%s", text_of(r, "by", text, sizeof text));
	}
	table_print(&t, "");
}

static void print_result(const struct args *args, const struct msgpack_object *result)
{
	if (args->json)
		print_json(result, 0);
	else if (args->n_words)
		print_sites(first_of(result));
	else
		print_all(unpack_key(result, "revocations"));
}

int command_fleet_revocations(const struct args *args, struct err *e)
{
	struct rpc_answer answer = {0};
	int rc = ask_call(args, ASK_READ, "fleet.revocations",
			  ARGS(ARG_IF(args->n_words, ARG_STR("user", args->words[0]))), &answer, e);

	if (rc == 0)
		print_result(args, answer.result);
	rpc_free(&answer);
	return rc;
}

static int look(struct follow *f, struct err *e)
{
	const struct msgpack_object *r = first_of(f->result);

	return is_starting(r) || count_of(r, "pending") > 0 ? err_set(e, PROTO_E_NOT_YET, "waiting for the sites") : 0;
}

/* A stable ID that only a site knows is not sent to the others, which could otherwise be made to log out anyone. */
static void suggest_id(const struct msgpack_object *r)
{
	const struct msgpack_object *site;
	char id[PRINCIPAL_BYTES_MAX];

	for (size_t i = 0; !unpack_is_str(unpack_key(r, "id")) && (site = unpack_at(unpack_key(r, "sites"), i)); i++)
		if (text_of(site, "id", id, sizeof id)[0]) {
			(void)printf("If the account was renamed, repeat the command with its ID, %s\n", id);
			return;
		}
}

/* A site that is offline needs nobody's help. Without a match, the name is more likely wrong than known only there. */
static int judge(const char *user, const struct msgpack_object *r, struct err *e)
{
	if (is_starting(r))
		return err_set(e, PROTO_E_NOT_YET,
			       "the revocation is stored, but the hub has not sent it yet (kedge fleet revocations)");
	if (count_stuck(r) > 0)
		return err_set(
			e, PROTO_E_CONFLICT,
			"'%s' may still have access at sites that have not applied this (%u): follow their notes; the "
			"hub keeps trying until you repeat the command with --cancel",
			user, count_stuck(r));
	if (!flag_of(r, "matched"))
		return err_set(e, PROTO_E_NOT_FOUND,
			       "'%s' matches no session, login or token at the hub or at any site%s: check the name "
			       "(kedge --site SITE access ls)",
			       user, count_queued(r) > 0 ? " that responded, and stays queued for the others" : "");
	if (count_queued(r) > 0)
		print_warning("sites that get it when they return: %u (kedge fleet revocations)", count_queued(r));
	return 0;
}

static int cancel(const struct args *args, struct err *e)
{
	struct rpc_answer answer = {0};
	int rc = ask_call(args, ASK_CHANGE, "fleet.cancel_revocation", ARGS(ARG_STR("user", args->words[0])), &answer,
			  e);

	if (rc == 0 && args->json)
		print_json(answer.result, 0);
	else if (rc == 0)
		(void)printf("the revocation of %s is sent to no further site\n", args->words[0]);
	rpc_free(&answer);
	return rc;
}

int command_fleet_revoke(const struct args *args, struct err *e)
{
	const struct arg *user = ARGS(ARG_STR("user", args->words[0]));
	struct rpc_answer answer = {0};
	struct follow f = FOLLOW(args, look, .method = "fleet.revocations", .params = user, .answer = &answer,
				 .every = POLL_EVERY, .pauses_first = true, .end = wait_end(args, REVOKE_TIME));
	int rc;

	if (args->cancel)
		return cancel(args, e);
	rc = ask_call(args, ASK_CHANGE, "fleet.revoke", user, &answer, e);
	rpc_free(&answer);
	if (rc == 0)
		rc = cli_follow(&f, e);
	if ((rc == 0 || rc == PROTO_E_NOT_YET) && first_of(answer.result)) {
		print_result(args, answer.result);
		if (!args->json)
			suggest_id(first_of(answer.result));
		(void)fflush(stdout);
		rc = judge(args->words[0], first_of(answer.result), e);
	}
	rpc_free(&answer);
	return rc;
}
