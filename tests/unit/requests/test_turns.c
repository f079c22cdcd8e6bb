/* SPDX-License-Identifier: Apache-2.0
 * However much is asked for, a turn of the loop works for a few milliseconds on it. The clock here moves by the work
 * alone. */
#include "agent/api/apply/apply.h"
#include "agent/api/apply/apply_place.h"
#include "agent/api/requests/ctl_internal.h"
#include "agent/api/feature.h"
#include "agent/api/objects/list_cache.h"
#include "agent/api/objects/views.h"
#include "agent/api/cluster/witness.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#define ROW  (USEC_PER_MS / 2) /* of a list, or one document of a change */
#define TURN (4 * USEC_PER_MS)
#define ROWS 50

static usec_t now;
static uint64_t changes;
static bool is_follower, is_log_claimed, awaits_level;
static struct err last_error;
static unsigned n_overtaken;    /* proposals that the core refuses */
static size_t queued, n_frames; /* on the link to node 2 */
static unsigned n_documents;
static unsigned n_answers, n_of_nodes, n_errors, n_proposed, n_begun, rows_told;
static const struct core core;
static struct api api = {.side = BRIDGE_SERVICE, .core = &core};
const struct feature *const registered_feature[] = {NULL};
static struct ctl *ctl;
static consensus_done proposed;
static void *proposed_ctx;

/* ---- what surrounds it ---- */

usec_t __wrap_clock_boottime(void);
usec_t __wrap_clock_boottime(void)
{
	return now;
}

bool place_awaits_node(struct api *, usec_t *)
{
	return false;
}

uint64_t store_changes(const struct store *)
{
	return changes;
}

uint64_t store_applied(const struct store *s) __attribute__((alias("store_changes")));

bool store_vm(struct store *, const char *, struct store_vm *)
{
	return false;
}

bool node_leads(const struct node *)
{
	return !is_follower;
}

bool node_is_settled(const struct node *)
{
	return true;
}

bool node_read_begin(struct node *, struct node_read *)
{
	return true;
}

enum node_read_state node_read_poll(struct node *, const struct node_read *)
{
	return NODE_READ_READY;
}

void consensus_view(struct consensus *, struct consensus_view *ret)
{
	*ret = (struct consensus_view){.leader = is_follower ? 2 : 0};
}

int consensus_propose(struct consensus *, const void *, size_t, consensus_done done, void *ctx)
{
	n_proposed++;
	proposed = done;
	proposed_ctx = ctx;
	return 0;
}

int consensus_propose_derived(struct consensus *c, const void *entry, size_t n, consensus_done done, void *ctx)
{
	return consensus_propose(c, entry, n, done, ctx);
}

bool node_failover_is_near(const struct node *)
{
	return false;
}

bool node_lease_valid(const struct node *)
{
	return false;
}

bool node_knows(const struct node *)
{
	return true;
}

usec_t node_lease_deadline(const struct node *)
{
	return 0;
}

void bridge_claim_log(struct bridge *, enum bridge_side, bool claims)
{
	is_log_claimed = claims;
}

bool bridge_must_yield(const struct bridge *, enum bridge_side)
{
	return false;
}

void ctl_hand_over(struct request *)
{
	fail();
}

bool ctl_leave_to_core(struct request *)
{
	return false;
}

int ctl_files_check(struct api *, const struct msgpack_object *, struct err *)
{
	return 0;
}

size_t net_peer_queued(const struct net *, node_id_t node)
{
	assert_int_equal(node, 2);
	return queued;
}

void *net_conn_data(const struct net_conn *c)
{
	return (void *)c;
}

void net_conn_close(struct net_conn *)
{
}

bool net_conn_is_surplus(const struct net_conn *)
{
	return false;
}

const char *net_conn_host(const struct net_conn *)
{
	return "";
}

int net_conn_send(struct net_conn *, const void *, size_t)
{
	return 0;
}

int net_peer_send(struct net *, node_id_t, const void *, size_t)
{
	queued += 200 << 10; /* as if each frame were large */
	n_frames++;
	return 0;
}

bool view_status(struct api *, struct listing *, bool, bool, bool)
{
	return true;
}

/* ---- methods that take their time ---- */

struct applying *applying_free(struct applying *a)
{
	free(a);
	return NULL;
}

static int list(struct api *, const struct msgpack_object *, struct listing *l, struct err *)
{
	if (l->next == 0) {
		n_begun++;
		pack_array(&l->p);
	}
	while (l->next < ROWS) {
		pack_u64(&l->p, changes);
		l->next++;
		now += ROW;
		if (now >= l->until)
			return METHOD_GOES_ON;
	}
	pack_end(&l->p);
	return 0;
}

static int change(struct api *, const struct msgpack_object *, struct change *c, struct err *)
{
	if (!c->applying) {
		n_begun++;
		c->applying = xcalloc(1, sizeof *c->applying);
	}
	while (c->applying->next < n_documents) {
		c->applying->next++;
		c->n_bodies++;
		now += ROW;
		if (now >= c->until)
			return METHOD_GOES_ON;
	}
	return 0;
}

static int look(struct api *, const struct msgpack_object *, struct pack *out, struct err *)
{
	now += ROW;
	pack_nil(out);
	return 0;
}

static void answer_at_once(struct api *, struct request *r)
{
	struct buf result = {0};

	pack_nil(&(struct pack){.out = &result});
	ctl_answer(r, 0, "", &result);
	buf_free(&result);
}

static const struct method methods[] = {
	{"list", METHOD_READ, .list = list},          {"change", METHOD_DERIVED, .change = change},
	{"look", METHOD_READ, .read = look},          {"status", METHOD_STATUS, .read = look},
	{"recovery.plan", METHOD_NODE, .read = look}, {"upload.begin", METHOD_LOCAL, .local = answer_at_once},
};

const struct method *method_find(const char *name)
{
	for (size_t i = 0; i < ARRAY_LEN(methods); i++)
		if (strcmp(methods[i].name, name) == 0)
			return &methods[i];
	return NULL;
}

int method_check(struct api *, const struct method *, const struct principal *, const struct msgpack_object *,
		 struct err *)
{
	return 0;
}

int method_check_object(struct api *, const struct method *, const struct principal *, const struct msgpack_object *,
			struct err *)
{
	return 0;
}

void principal_pack_grants(const struct principal *, struct buf *)
{
}

void principal_read_grants(struct principal *, const struct message_bin *)
{
}

const char *principal_role_name(const struct principal *)
{
	return "";
}

const struct message_type command_principal_type;

bool store_node(struct store *, node_id_t, struct store_node *)
{
	return true;
}

bool store_awaits_level(const struct store *)
{
	return awaits_level;
}

uint32_t store_level(const struct store *)
{
	return 1;
}

node_id_t method_node(struct api *, const struct msgpack_object *)
{
	return 0;
}

bool witness_is(struct api *, node_id_t)
{
	return false;
}

bool method_session(const struct msgpack_object *, uint64_t *ret_session, uint64_t *ret_num)
{
	*ret_session = *ret_num = 1;
	return true;
}

/* ---- the cases ---- */

/* All rows of a list must tell of one state. */
static void answered(void *ctx, const struct reply *reply)
{
	const struct msgpack_object *rows = reply->result;
	uint64_t first, row;

	n_answers++;
	n_of_nodes += ctx != NULL;
	n_errors += reply->error.code != 0;
	last_error = reply->error;
	rows_told = (unsigned)unpack_count(rows);
	for (size_t i = 0; i < rows_told && unpack_is_array(rows); i++) {
		assert_true(unpack_u64(unpack_at(rows, 0), &first) && unpack_u64(unpack_at(rows, i), &row));
		assert_int_equal(row, first);
	}
}

static void ask_on(struct net_conn *conn, enum net_role role, const char *method)
{
	struct request *r = ctl_request_new(ctl, &(struct principal){.role = role}, "somebody");
	struct pack p = {.out = &r->raw};

	r->conn = conn;
	r->done = answered;
	r->ctx = role == NET_ROLE_NODE ? r : NULL;
	pack_array(&p);
	pack_u64(&p, 0);
	pack_u64(&p, 1);
	pack_str(&p, method);
	pack_array(&p);
	pack_map(&p);
	pack_end(&p);
	pack_end(&p);
	pack_end(&p);
	ctl_request_begin(r);
}

static void ask(enum net_role role, const char *method)
{
	ask_on(NULL, role, method);
}

/* Returns how long it took. What was proposed is applied behind it. */
static usec_t turn(bool *ret_goes_on)
{
	const struct store_result ok = {0};
	usec_t began = now;

	*ret_goes_on = ctl_step(ctl) || proposed;
	if (proposed)
		proposed(proposed_ctx, n_proposed <= n_overtaken ? PROTO_E_NO_LEADER : 0, &ok);
	proposed = NULL;
	return now - began;
}

/* Returns the number of turns, each of them short. */
static unsigned finish(void)
{
	unsigned turns = 0;
	bool goes_on = true;

	for (; goes_on; turns++) {
		assert_in_range(turn(&goes_on), 0, TURN);
		assert_in_range(turns, 0, 1000);
	}
	return turns;
}

static bool is_founding(void *)
{
	return false;
}

static int set_up(void **)
{
	now = USEC_PER_SEC;
	n_documents = ROWS;
	n_answers = n_of_nodes = n_errors = n_proposed = n_begun = n_overtaken = rows_told = 0;
	is_follower = awaits_level = false;
	queued = n_frames = 0;
	api.is_founding = is_founding;
	ctl = ctl_new(&api);
	return 0;
}

static int tear_down(void **)
{
	ctl = ctl_free(ctl);
	return 0;
}

static void a_long_list_takes_several_turns(void **)
{
	ask(NET_ROLE_VIEWER, "list");
	assert_in_range(finish(), ROWS * ROW / TURN, ROWS);
	assert_int_equal(n_answers, 1);
	assert_int_equal(rows_told, ROWS);
	assert_int_equal(n_begun, 1);
}

static void a_long_change_becomes_one_entry(void **)
{
	ask(NET_ROLE_OPERATOR, "change");
	assert_in_range(finish(), ROWS * ROW / TURN, ROWS);
	assert_int_equal(n_proposed, 1);
	assert_int_equal(n_begun, 1);
}

static void an_overtaken_change_is_planned_again(void **)
{
	n_overtaken = 1;
	ask(NET_ROLE_OPERATOR, "change");
	while (n_begun < 2 && n_answers == 0)
		(void)turn(&(bool){false});
	assert_true(is_log_claimed);
	(void)finish();
	assert_false(is_log_claimed);
	assert_int_equal(n_proposed, 2);
	assert_int_equal(n_answers - n_errors, 1);
}

static void a_change_waits_for_the_barrier_of_a_new_leader(void **)
{
	is_follower = true;
	api.self = 2;
	ask(NET_ROLE_OPERATOR, "change");
	(void)finish();
	is_follower = false;
	api.self = 0;
	(void)finish();
	assert_int_equal(n_errors, 0);
	assert_int_equal(n_proposed, 1);
}

/* In the end it takes one long turn, or it would never be done. */
static void a_new_state_is_told_from_its_beginning(void **)
{
	static const char *const both[] = {"list", "change"};

	for (size_t i = 0; i < ARRAY_LEN(both); i++) {
		bool goes_on = true;

		n_begun = n_answers = 0;
		ask(NET_ROLE_OPERATOR, both[i]);
		for (unsigned turns = 0; goes_on; turns++) {
			changes++;
			(void)turn(&goes_on);
			assert_in_range(turns, 0, 5);
		}
		assert_int_equal(n_answers, 1);
		assert_int_equal(n_errors, 0);
		assert_in_range(n_begun, 3, 5);
	}
}

static void a_change_that_cannot_finish_is_refused(void **)
{
	bool goes_on = true;

	n_documents = 5 * USEC_PER_SEC / ROW;
	ask(NET_ROLE_OPERATOR, "change");
	while (goes_on) {
		changes++;
		assert_in_range(turn(&goes_on), 0, USEC_PER_SEC / 2 + ROW);
		assert_in_range(now, 0, 12 * USEC_PER_SEC);
	}
	assert_int_equal(n_errors, 1);
	assert_int_equal(n_proposed, 0);
}

static void many_requests_share_a_turn(void **)
{
	bool goes_on;

	for (unsigned i = 0; i < 500; i++)
		ask(NET_ROLE_VIEWER, "look");
	assert_int_equal(n_answers, 0); /* nothing is done where it comes in */
	assert_in_range(turn(&goes_on), 0, TURN);
	assert_in_range(n_answers, 1, TURN / ROW);
	ask(NET_ROLE_NODE, "look"); /* a guest may wait for that */
	assert_in_range(turn(&goes_on), 0, TURN + ROW);
	assert_int_equal(n_of_nodes, 1);
	(void)finish();
	assert_int_equal(n_errors, 0);
}

static void nobody_takes_all_places(void **)
{
	struct client clients[2] = {0};
	struct net_conn *greedy = (struct net_conn *)&clients[0], *other = (struct net_conn *)&clients[1];

	for (unsigned i = 0; i < 2000; i++)
		ask_on(greedy, NET_ROLE_VIEWER, "look");
	for (unsigned i = 0; i < 2000; i++)
		ask(NET_ROLE_NODE, "look");
	ask_on(other, NET_ROLE_VIEWER, "look");
	(void)turn(&(bool){false});
	assert_int_equal(n_of_nodes, 2000);
	(void)finish();
	assert_int_equal(n_answers - n_errors, 2000 + 256 + 1);
}

/* Of a follower's forwarded requests and of the leader's responses, each turn sends what the link has drained. */
static void clients_leave_the_link_to_leases(void **)
{
	for (int side = 0; side < 2; side++) {
		is_follower = side == 1;
		queued = n_frames = 0;
		for (unsigned i = 0; i < 11; i++) {
			struct request **added = ctl->end;

			if (i == 10) {
				(void)finish();
				assert_int_equal(n_frames, 2);
				added = ctl->end;
			}
			ask(i == 10 ? NET_ROLE_NODE : NET_ROLE_VIEWER, "look");
			(*added)->from = is_follower ? 0 : 2;
		}
		(void)finish();
		assert_int_equal(n_frames, 3); /* the node's own did not wait */
		for (size_t sent = 5; sent <= 11; sent += 2) {
			queued = 0;
			(void)finish();
			assert_int_equal(n_frames, sent);
		}
	}
	assert_int_equal(n_errors, 0);
}

static void an_old_state_serves_only_status_and_recovery(void **)
{
	static const char *const asked[] = {"look", "change", "upload.begin", "status", "recovery.plan"};

	awaits_level = true;
	for (size_t i = 0; i < ARRAY_LEN(asked); i++)
		ask(NET_ROLE_ADMIN, asked[i]);
	(void)finish();
	assert_int_equal(n_answers, 2);
	assert_int_equal(n_begun, 0);
	awaits_level = false;
	(void)finish();
	assert_int_equal(n_answers, ARRAY_LEN(asked));
	assert_int_equal(n_errors, 0);
}

static void a_request_that_awaits_the_level_in_vain_can_be_retried(void **)
{
	awaits_level = true;
	ask(NET_ROLE_NODE, "change");
	now += 60 * USEC_PER_SEC;
	(void)finish();
	assert_int_equal(last_error.code, PROTO_E_NO_LEADER);
	assert_non_null(strstr(last_error.text, "release " RELEASE_LOWEST " or newer"));
	assert_int_equal(n_proposed, 0);
}

int main(void)
{
#define TEST(t) cmocka_unit_test_setup_teardown(t, set_up, tear_down)
	const struct CMUnitTest tests[] = {
		TEST(an_old_state_serves_only_status_and_recovery),
		TEST(a_request_that_awaits_the_level_in_vain_can_be_retried),
		TEST(a_long_list_takes_several_turns),
		TEST(a_long_change_becomes_one_entry),
		TEST(an_overtaken_change_is_planned_again),
		TEST(a_change_waits_for_the_barrier_of_a_new_leader),
		TEST(a_new_state_is_told_from_its_beginning),
		TEST(a_change_that_cannot_finish_is_refused),
		TEST(many_requests_share_a_turn),
		TEST(nobody_takes_all_places),
		TEST(clients_leave_the_link_to_leases),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
