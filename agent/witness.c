/* SPDX-License-Identifier: Apache-2.0
 * kedged as a witness: it votes, confirms leases and stores the encrypted log. It has no guard, no volume engine, no
 * hypervisor and no control API, and its store stays empty. The nodes dial it. */
#include "agent/agent.h"
#include "agent/link_counts.h"
#include "proto/result.h"

#include <stdio.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define WORKERS           "3"
#define ADDRESS_WAIT_S    5
#define REPORT_EVERY      USEC_PER_SEC
#define REQUEST_BYTES_MAX 4096

/* ---- links ---- */

bool witness_read_hello(const struct agent *agent, node_id_t from, const uint8_t *p, size_t n, struct peer_hello *ret)
{
	struct peer_hello all;

	if (message_decode(&peer_hello_type, p, n, &all, NULL) < 0)
		return false;
	/* Raft takes the sender of a message from the greeting, and only the certificate proves who that is (L44). */
	if (all.server && server_node(all.server) != from)
		return false;
	*ret = all;
	if (net_greeter_is_witness(agent->net))
		*ret = (struct peer_hello){.server = all.server,
					   .start = all.start,
					   .state = all.state,
					   .starts = all.starts,
					   .machine = all.machine,
					   .damaged = all.damaged,
					   .your_start = all.your_start};
	return true;
}

static usec_t now_cb(void *ctx)
{
	(void)ctx;
	return clock_steady();
}

static usec_t wall_cb(void *ctx)
{
	(void)ctx;
	return clock_wall();
}

static void send_cb(void *ctx, node_id_t to, const void *p, size_t n)
{
	(void)net_peer_send(((struct agent *)ctx)->net, to, p, n); /* lease frames may be lost */
}

static void peer_frame_cb(void *ctx, node_id_t from, const uint8_t *p, size_t n)
{
	struct agent *agent = ctx;
	uint32_t id;

	if (!peer_frame_suits_witness(p, n, false) || message_id(p, n, &id) < 0)
		return;
	if (pki_frame(agent->pki, from, p, n))
		return;
	if (id < PEER_RAFT_FIRST)
		(void)node_receive(agent->node, from, p, n);
	else if (consensus_receive(agent->consensus, from, p, n) < 0)
		net_peer_drop(agent->net, from, "invalid Raft message");
}

static void peer_down_cb(void *ctx, node_id_t node, const char *reason)
{
	log_info("node %u: connection lost: %s", node, reason);
	consensus_link_down(((struct agent *)ctx)->consensus, node);
	pki_link_down(((struct agent *)ctx)->pki, node);
}

/* ---- `kedge status` ---- */

static size_t count_links(const struct agent *agent)
{
	size_t n = 0;

	for (node_id_t node = 1; node <= NODES_MAX; node++)
		n += net_peer_is_up(agent->net, node);
	return n;
}

struct status_row {
	const char *cluster, *node, *role, *code, *severity, *problem;
	struct consensus_view raft;
	uint64_t links;
	bool is_led;
};

#define S struct status_row
static const struct result_key alert_keys[] = {
	{"code", RESULT_STRING, FROM(code)},
	{"severity", RESULT_STRING, FROM(severity)},
	{"text", RESULT_STRING, FROM(problem)},
	{0},
};
#undef S
static const struct result alert_result = {"WitnessAlert", alert_keys};

static void put_problem(const void *row, struct result_out *out)
{
	const struct status_row *r = row;

	result_put_text(out, r->problem);
}

static void put_alert(const void *row, struct result_out *out)
{
	const struct status_row *r = row;

	result_put_row(out, r->problem ? r : nullptr);
}

#define S struct status_row
static const struct result_key status_keys[] = {
	{"id", RESULT_STRING, FROM(cluster)},
	{"node", RESULT_STRING, FROM(node)},
	{"role", RESULT_STRING, FROM(role)},
	{"quorum", RESULT_BOOLEAN, FROM(is_led)},
	{"term", RESULT_INTEGER, FROM(raft.term)},
	{"applied", RESULT_INTEGER, FROM(raft.applied)},
	{"links", RESULT_INTEGER, FROM(links)},
	{"problems", RESULT_STRING | AS_LIST, .put = put_problem},
	{"alerts", RESULT_OBJECT | AS_LIST, .put = put_alert, .of = &alert_result},
	{0},
};
#undef S
static const struct result status_result = {"WitnessStatus", status_keys};

static void pack_status(struct agent *agent, struct pack *p)
{
	struct status_row r = {
		agent->config.cluster, agent->config.name,         "witness", "node-rejected", "critical",
		out_problem(agent),    .links = count_links(agent)};

	consensus_view(agent->consensus, &r.raft);
	r.is_led = r.raft.leader && net_peer_is_up(agent->net, r.raft.leader);
	if (!r.problem && !r.is_led) {
		r.code = "no-quorum";
		r.problem = "no leader is connected to this witness";
	}
	result_pack(p, &status_result, &r);
}

static void answer(struct agent *agent, struct net_conn *conn, const struct msgpack_object *request)
{
	struct buf response = {0};
	struct pack p = {.out = &response};
	char method[16] = "";
	uint64_t msgid = 0;

	(void)unpack_u64(unpack_at(request, 1), &msgid);
	(void)unpack_str(unpack_at(request, 2), method, sizeof method);
	if (strcmp(method, "status") == 0) {
		pack_array(&p);
		pack_u64(&p, 1);
		pack_u64(&p, msgid);
		pack_nil(&p);
		pack_status(agent, &p);
		pack_end(&p);
	} else {
		ctl_pack_error(&response, msgid, PROTO_E_CONFLICT,
			       "this machine is a witness and has no cluster state; run the command on a node");
	}
	(void)net_conn_send(conn, response.data, response.len); /* the client notices the close */
	buf_free(&response);
}

static void conn_open_cb(void *ctx, struct net_conn *conn, enum net_protocol protocol)
{
	(void)ctx;
	(void)protocol;
	net_conn_set_data(conn, xcalloc(1, sizeof(struct buf)));
}

/* One request per connection. */
static void conn_data_cb(void *ctx, struct net_conn *conn, const uint8_t *p, size_t n)
{
	struct buf *in = net_conn_data(conn);
	struct unpack request;
	size_t used;

	buf_append(in, p, n);
	if (unpack_scan(in->data, in->len, &used) == 0) {
		if (unpack_open(&request, in->data, used) == 0)
			answer(ctx, conn, request.root);
		unpack_free(&request);
	} else if (in->len <= REQUEST_BYTES_MAX) {
		return;
	}
	net_conn_close(conn);
}

static void conn_closed_cb(void *ctx, struct net_conn *conn)
{
	(void)ctx;
	buf_free(net_conn_data(conn));
	free(net_conn_data(conn));
}

/* ---- each turn ---- */

static void report_step(struct agent *agent, usec_t now)
{
	struct peer_node_info info = {0};
	char line[REFUSAL_LINE_MAX];
	struct consensus_view raft;

	if (now < agent->next_info)
		return;
	agent->next_info = now + REPORT_EVERY;
	consensus_view(agent->consensus, &raft);
	info.applied = raft.applied;
	info.slow_sync_ms = consensus_slow_sync_ms(agent->consensus);
	text_fit(info.version, sizeof info.version, version_own());
	text_fit(info.agent_version, sizeof info.agent_version, version_own());
	address_check_step(agent, now, &info);
	machine_check_clock(&agent->machine_check, now, &info);
	info.lacks_inodes = disk_room_lacks_inodes(agent->config.dir) ? FILE_SYSTEM_HOME : 0;
	node_set_info(agent->node, &info);
	while (refusals_due(&agent->refusals, now, line))
		log_warning("%s", line);
	for (node_id_t node = 1; node <= NODES_MAX && !self_is_out(agent); node++)
		if (node != agent->config.id)
			self_set_member(agent, node, consensus_address(agent->consensus, node));
}

static void turn_cb(uv_check_t *check)
{
	struct agent *agent = check->data;
	usec_t now = clock_boottime();

	notify_alive(now);
	consensus_begin(agent->consensus);
	consensus_step(agent->consensus);
	report_step(agent, now);
	link_counts_step(agent);
	node_step(agent->node);
	pki_step(agent->pki);
	net_set_silent_max(agent->net, node_timing(agent->node)->silent_max);
	net_set_quiet(agent->net, consensus_is_quiet(agent->consensus));
	self_turn(agent);
	memory_step(agent, now);
}

/* ---- as a whole ---- */

static bool is_up_cb(void *agent, node_id_t node)
{
	return net_peer_is_up(((struct agent *)agent)->net, node);
}

static void open_node(struct agent *agent)
{
	const struct node_env env = {.ctx = agent, .now = now_cb, .wall = wall_cb, .send = send_cb, .is_up = is_up_cb};
	const struct node_config config = {.self = agent->config.id,
					   .timing = agent->config.timing,
					   .is_witness = true,
					   .store = agent->store,
					   .consensus = agent->consensus,
					   .page = agent->page,
					   .session = random_u64() | 1};

	agent->node = node_new(&config, &env);
}

static int start(struct agent *agent, struct err *e)
{
	const struct net_callbacks cb = {.peer_frame = peer_frame_cb,
					 .peer_down = peer_down_cb,
					 .conn_open = conn_open_cb,
					 .conn_data = conn_data_cb,
					 .conn_closed = conn_closed_cb};
	int rc = folder_make(agent, e);

	if (rc == 0)
		rc = folder_lock(agent, e);
	if (rc == 0)
		reserve_open_inodes(agent);
	if (rc == 0)
		rc = agent_open_pki(agent, e);
	if (rc == 0)
		rc = self_open(agent, e);
	if (rc == 0)
		rc = store_open(":memory:", &agent->store, e);
	if (rc == 0)
		rc = agent_open_consensus(agent, e);
	if (rc == 0)
		rc = port_open_with(agent, cb, e);
	if (rc < 0)
		return rc;
	open_node(agent);
	agent_attach_pki(agent);
	return net_listen(agent->net, e);
}

int witness_run(struct agent *agent)
{
	static struct guard_page no_guests;
	struct err e = {0};

	agent->is_witness = true;
	agent->page = &no_guests;
	(void)setenv("UV_THREADPOOL_SIZE", WORKERS, 0);
	CHECK(uv_loop_init(&agent->loop) == 0);
	if (start(agent, &e) < 0) {
		log_error("%s", e.text);
		if (e.code ==
		    -EADDRNOTAVAIL) /* systemd restarts it immediately, for as long as the address is missing */
			(void)sleep(ADDRESS_WAIT_S);
		return 1;
	}
	agent_open_handles(agent, turn_cb);
	notify_say("READY=1");
	log_info("kedged %s: witness %s (%u) of cluster %s, listening on %s", version_own(), agent->config.name,
		 agent->config.id, agent->config.cluster, agent->config.listen);
	(void)uv_run(&agent->loop, UV_RUN_DEFAULT);
	CHECK(agent->closing == 0 && uv_loop_close(&agent->loop) == 0);
	agent->node = node_free(agent->node);
	agent->store = store_close(agent->store);
	agent->pki = pki_free(agent->pki);
	self_close(agent);
	return 0;
}
