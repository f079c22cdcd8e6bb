/* SPDX-License-Identifier: Apache-2.0
 * Two real nodes' ends on loopback, blocking clients on threads: who is let in, what arrives, what closes a link. */
#include "tests/unit/net/net_fixture.h"

#include <arpa/inet.h>
#include <errno.h>
#include <pthread.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include <cmocka.h>

/* ---- links ---- */

static bool second_has_frame(void *ctx)
{
	return ((struct end *)ctx)[1].frames > 0;
}

static bool second_has_50(void *ctx)
{
	return ((struct end *)ctx)[1].frames == 50;
}

/* Only one dials: where both do, the link of the lower takes the other's place, and what is on its way is lost. */
static void pair_once(struct end ends[2])
{
	fresh(ends);
	start(&ends[0], 1, place(1), "n1");
	start(&ends[1], 2, place(2), "n2");
	assert_int_equal(net_peer_add(ends[0].net, 2, place(2), NULL), 0);
}

static void frames_arrive_whole(void **state)
{
	static uint8_t big[200000];
	struct end ends[2];

	(void)state;
	pair_once(ends);
	assert_int_equal(net_peer_send(ends[0].net, 2, "x", 1), -ENOTCONN);
	turn_until(both_up, ends);
	assert_int_equal(net_peer_send(ends[0].net, 2, "hello", 5), 0);
	turn_until(second_has_frame, ends);
	assert_int_equal(ends[1].got.len, 5);
	assert_memory_equal(ends[1].got.data, "hello", 5);
	random_bytes(big, sizeof big);
	big[0] = 0x90; /* like every message; a frame that begins with a small number is a refusal */
	for (int i = 1; i < 50; i++) {
		while (net_peer_send(ends[0].net, 2, big, sizeof big) == -EAGAIN)
			(void)uv_run(&loop, UV_RUN_ONCE);
	}
	turn_until(second_has_50, ends);
	assert_int_equal(ends[1].bytes, 5 + 49 * sizeof big);
	assert_memory_equal(ends[1].got.data, big, sizeof big);
	stop(&ends[0], &ends[1]);
}

static void full_queue_is_backpressure(void **state)
{
	static uint8_t big[FRAME_BYTES_MAX + 1];
	struct end ends[2];
	int rc = 0, n = 0;

	(void)state;
	pair_once(ends);
	turn_until(both_up, ends);
	assert_int_equal(net_peer_send(ends[0].net, 2, big, sizeof big), -EMSGSIZE);
	while (rc == 0 && n++ < 100)
		rc = net_peer_send(ends[0].net, 2, big, FRAME_BYTES_MAX);
	assert_int_equal(rc, -EAGAIN);
	stop(&ends[0], &ends[1]);
}

static bool came_back(void *ctx)
{
	struct end *ends = ctx;

	return ends[0].up >= 2 && ends[1].up >= 2;
}

static void broken_link_comes_back(void **state)
{
	struct end ends[2];

	(void)state;
	pair_once(ends);
	turn_until(both_up, ends);
	net_peer_drop(ends[1].net, 1, "test");
	turn_until(came_back, ends);
	assert_int_equal(ends[0].down, 1);
	assert_string_equal(ends[1].down_reason, "test");
	stop(&ends[0], &ends[1]);
}

static bool second_is_told(void *ctx)
{
	struct end *ends = ctx;

	return ends[1].down > 0 && ends[1].up > 1 && ends[1].frames > 0;
}

/* Another process with the same certificate: who is there stays, and the other one is told. */
static void a_copy_takes_no_link(void **state)
{
	struct end ends[2], copy = {0};

	(void)state;
	pair_once(ends);
	turn_until(both_up, ends);
	start(&copy, 1, place(3), "n1");
	assert_int_equal(net_peer_add(copy.net, 2, place(2), NULL), 0);
	while (copy.refused == NET_WELCOME)
		(void)uv_run(&loop, UV_RUN_ONCE);
	assert_int_equal(copy.refused, NET_REFUSED_TWIN);
	assert_int_equal(copy.up, 0);
	assert_int_equal(ends[0].down, 0);
	assert_int_equal(ends[1].down, 0);
	net_close(copy.net, on_net_closed, NULL);
	stop(&ends[0], &ends[1]);
}

static void stand_still(struct end *end)
{
	struct session *s = peer_find(end->net, 2)->active;

	assert_int_equal(uv_read_stop(&s->stream), 0);
	assert_int_equal(uv_timer_stop(&end->net->timer), 0);
}

/* A node's new process comes while its old link still looks whole, but nothing is heard there any more: that one ends
 * before a byte of the new one is read, or an answer of the past could overtake one of the present. */
static void newer_link_ends_the_older(void **state)
{
	struct end ends[2], again = {0};

	(void)state;
	pair_once(ends);
	turn_until(both_up, ends);
	stand_still(&ends[0]);
	assert_int_equal(uv_timer_stop(&ends[1].net->timer), 0); /* or silence may end it before the handshake does */
	start(&again, 1, place(3), "n1");
	assert_int_equal(net_peer_add(again.net, 2, place(2), NULL), 0);
	while (net_peer_send(again.net, 2, "new", 3) != 0)
		(void)uv_run(&loop, UV_RUN_ONCE);
	turn_until(second_is_told, ends);
	assert_string_equal(ends[1].down_reason, "replaced by a newer link");
	assert_int_equal(ends[1].up, ends[1].down + 1);
	net_close(again.net, on_net_closed, NULL);
	stop(&ends[0], &ends[1]);
}

static void an_address_that_is_none(void **)
{
	static const char *const all[] = {"0.0.0.0:7443", "[::]:7443", "[0::0]:1", ":::7443"};
	static const char *const one[] = {"10.0.0.0:7443", "127.0.0.1:7443", "[::1]:7443", "0.0.0.0", ""};

	for (size_t i = 0; i < ARRAY_LEN(all); i++)
		assert_true(net_address_is_all(all[i]));
	for (size_t i = 0; i < ARRAY_LEN(one); i++)
		assert_false(net_address_is_all(one[i]));
}

/* The lower one does not get through (a firewall, an address that has changed). */
static void the_higher_dials_too(void **state)
{
	struct end ends[2];

	(void)state;
	fresh(ends);
	start(&ends[0], 1, place(1), "n1");
	start(&ends[1], 2, place(2), "n2");
	assert_int_equal(net_peer_add(ends[1].net, 1, place(1), NULL), 0);
	turn_until(both_up, ends);
	stop(&ends[0], &ends[1]);
}

/* Frames whose length is beyond the limit: written past the API, as a hostile peer would. */
static bool second_down(void *ctx)
{
	return ((struct end *)ctx)[1].down > 0;
}

static void oversized_frame_closes(void **state)
{
	static const uint8_t head[] = {0xff, 0xff, 0xff, 0xff};
	struct net_counters counters;
	struct end ends[2];

	(void)state;
	pair_once(ends);
	turn_until(both_up, ends);
	assert_int_equal(session_send(peer_find(ends[0].net, 2)->active, head, sizeof head, 100), 0);
	turn_until(second_down, ends);
	net_counters(ends[1].net, &counters);
	assert_int_equal(counters.closed_oversize, 1);
	stop(&ends[0], &ends[1]);
}

/* A peer that says nothing more (its process hangs): found without its help. */
static void silent_link_closes(void **state)
{
	struct net_counters counters;
	struct end ends[2];

	(void)state;
	pair_once(ends);
	turn_until(both_up, ends);
	(void)uv_timer_stop(&ends[0].net->timer);
	turn_until(second_down, ends);
	net_counters(ends[1].net, &counters);
	assert_int_equal(counters.closed_silent, 1);
	stop(&ends[0], &ends[1]);
}

static bool three_failures(void *ctx)
{
	struct end *ends = ctx;

	return ends[0].net->counters.handshakes_failed + ends[1].net->counters.handshakes_failed >= 3;
}

static void refused_link(const char *identity, bool stranger)
{
	struct end ends[2];

	pair(ends, identity);
	ends[1].stranger = stranger;
	turn_until(three_failures, ends);
	assert_int_equal(ends[1].up, 0);
	stop(&ends[0], &ends[1]);
}

static void foreign_ca_is_no_peer(void **state)
{
	(void)state;
	refused_link("n1b", false);
}

static void other_cluster_is_no_peer(void **state)
{
	(void)state;
	refused_link("n1c", false);
}

static void admin_is_no_peer(void **state)
{
	(void)state;
	refused_link("admin", false);
}

static void stranger_is_no_peer(void **state)
{
	(void)state;
	refused_link("n1", true);
}

/* ---- clients ---- */

enum how { HOW_LOCAL, HOW_TLS, HOW_FOREIGN, HOW_JOIN, HOW_WRONG_SECRET, HOW_WRONG_TOKEN, HOW_WRONG_CA };

struct visit {
	enum how how;
	struct end *ends;
	int rc;
	struct err e;
	struct buf got;
	_Atomic bool done;
};

static int visit_connect(struct visit *v, struct net_client **ret)
{
	const char *to = place(2);
	uint8_t wrong[32] = {1};

	switch (v->how) {
	case HOW_LOCAL:
		return net_client_local(at("ctl.sock"), ret, &v->e);
	case HOW_TLS:
		return net_client_tls(to, at("ca.crt"), at("admin.crt"), at("admin.key"), 10 * USEC_PER_SEC, ret,
				      &v->e);
	case HOW_FOREIGN:
		return net_client_tls(to, at("ca.crt"), at("admin2.crt"), at("admin2.key"), 10 * USEC_PER_SEC, ret,
				      &v->e);
	case HOW_WRONG_CA:
		return net_client_tls(to, at("ca2.crt"), at("admin.crt"), at("admin.key"), 10 * USEC_PER_SEC, ret,
				      &v->e);
	case HOW_JOIN:
		return net_client_join(to, "127.0.0.3", "token-1", secret, 10 * USEC_PER_SEC, ret, &v->e);
	case HOW_WRONG_SECRET:
		return net_client_join(to, NULL, "token-1", wrong, 10 * USEC_PER_SEC, ret, &v->e);
	default:
		return net_client_join(to, NULL, "token-2", secret, 10 * USEC_PER_SEC, ret, &v->e);
	}
}

static void *visit_thread(void *ctx)
{
	struct visit *v = ctx;
	struct net_client *c = NULL;

	v->rc = visit_connect(v, &c);
	if (v->rc == 0)
		v->rc = net_client_send(c, "ping", 4, &v->e);
	while (v->rc == 0 && v->got.len < 4) {
		long n = net_client_recv(c, clock_boottime() + 10 * USEC_PER_SEC, &v->got, &v->e);

		if (n <= 0)
			v->rc = n < 0 ? (int)n : -ECONNRESET;
	}
	(void)net_client_close(c);
	v->done = true;
	return NULL;
}

static bool visit_done(void *ctx)
{
	struct visit *v = ctx;

	return v->done && v->ends[1].closed == v->ends[1].opened;
}

static void visit_beside(struct end ends[2], enum how how)
{
	struct visit v = {.how = how, .ends = ends};
	pthread_t thread;

	assert_int_equal(pthread_create(&thread, NULL, visit_thread, &v), 0);
	turn_until(visit_done, &v);
	assert_int_equal(pthread_join(thread, NULL), 0);
	assert_int_equal(v.rc, 0);
	buf_free(&v.got);
}

/* Connections without a byte, as of a scanner, more than there are places of every kind. */
static void silent_strangers_shut_nobody_out(void **state)
{
	struct sockaddr_in to;
	int fds[CTL_CLIENTS_MAX + 2 * NODES_MAX];
	struct end ends[2];

	(void)state;
	fresh(ends);
	assert_int_equal(uv_ip4_addr(place_host(2), PLACE_PORT, &to), 0);
	start(&ends[1], 2, place(2), "n2");
	for (size_t i = 0; i < ARRAY_LEN(fds); i++) {
		fds[i] = socket(AF_INET, SOCK_STREAM, 0);
		assert_int_equal(connect(fds[i], (const struct sockaddr *)&to, sizeof to), 0);
		while (ends[1].net->counters.accepted <= i)
			(void)uv_run(&loop, UV_RUN_ONCE);
	}
	assert_int_equal(ends[1].shut_out, ARRAY_LEN(fds) - STRANGERS_MAX);
	assert_string_equal(ends[1].shut_out_host, "127.0.0.1");
	visit_beside(ends, HOW_LOCAL);
	visit_beside(ends, HOW_TLS);
	start(&ends[0], 1, place(1), "n1");
	assert_int_equal(net_peer_add(ends[0].net, 2, place(2), NULL), 0);
	turn_until(both_up, ends);
	for (size_t i = 0; i < ARRAY_LEN(fds); i++)
		(void)close(fds[i]);
	stop(&ends[0], &ends[1]);
}

static bool is_shut_out(void *ctx)
{
	return ((const struct end *)ctx)->shut_out > 0;
}

static void visit(enum how how, bool is_welcome)
{
	struct end ends[2];
	struct visit v = {.how = how, .ends = ends};
	pthread_t thread;

	pair(ends, "n1");
	assert_int_equal(pthread_create(&thread, NULL, visit_thread, &v), 0);
	turn_until(visit_done, &v);
	assert_int_equal(pthread_join(thread, NULL), 0);
	if (!is_welcome) /* the visitor may know before the node does */
		turn_until(is_shut_out, &ends[1]);
	if (is_welcome) {
		assert_int_equal(v.rc, 0);
		assert_memory_equal(v.got.data, "ping", 4);
		assert_int_equal(ends[1].opened, 1);
		assert_int_equal(ends[1].protocol, how == HOW_JOIN ? NET_JOIN : NET_CTL);
		assert_string_equal(how == HOW_JOIN ? ends[1].token : ends[1].identity.name,
				    how == HOW_JOIN ? "token-1" : "root");
	} else {
		assert_true(v.rc < 0);
		assert_int_equal(v.got.len, 0);
		assert_int_equal(ends[1].opened, 0);
		assert_int_equal(ends[1].shut_out, 1);
		assert_true(ends[1].shut_out_why[0] != '\0');
		assert_true(v.e.text[0] != '\0' || v.rc == -ECONNRESET);
	}
	buf_free(&v.got);
	stop(&ends[0], &ends[1]);
}

static void clients(void **state)
{
	(void)state;
	visit(HOW_LOCAL, true);
	visit(HOW_TLS, true);
	visit(HOW_JOIN, true);
	visit(HOW_FOREIGN, false);
	visit(HOW_WRONG_CA, false);
	visit(HOW_WRONG_SECRET, false);
	visit(HOW_WRONG_TOKEN, false);
}

/* ---- the clear part of the handshake ---- */

static void hello_survives_garbage(void **state)
{
	enum tls_protocol protocol;
	char identity[40];
	uint8_t bytes[300];

	(void)state;
	for (int i = 0; i < 20000; i++) {
		size_t n;

		random_bytes(bytes, sizeof bytes);
		n = bytes[0];
		bytes[0] = 22;
		bytes[1] = 3;
		bytes[3] = 0;
		bytes[4] = (uint8_t)(n > 5 ? n - 5 : 0);
		bytes[5] = i % 2 ? 1 : 16;
		bytes[6] = bytes[7] = 0;
		bytes[8] = (uint8_t)(n > 9 ? n - 9 : 0);
		assert_int_not_equal(hello_protocol(bytes, n, &protocol), 0);
		if (hello_psk_identity(bytes, n, identity, sizeof identity) == 0)
			assert_true(strlen(identity) < sizeof identity);
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(frames_arrive_whole),
		cmocka_unit_test(full_queue_is_backpressure),
		cmocka_unit_test(a_copy_takes_no_link),
		cmocka_unit_test(an_address_that_is_none),
		cmocka_unit_test(newer_link_ends_the_older),
		cmocka_unit_test(the_higher_dials_too),
		cmocka_unit_test(broken_link_comes_back),
		cmocka_unit_test(oversized_frame_closes),
		cmocka_unit_test(silent_link_closes),
		cmocka_unit_test(foreign_ca_is_no_peer),
		cmocka_unit_test(other_cluster_is_no_peer),
		cmocka_unit_test(admin_is_no_peer),
		cmocka_unit_test(stranger_is_no_peer),
		cmocka_unit_test(clients),
		cmocka_unit_test(silent_strangers_shut_nobody_out),
		cmocka_unit_test(hello_survives_garbage),
	};

	return cmocka_run_group_tests(tests, set_up, tear_down);
}
