/* SPDX-License-Identifier: Apache-2.0
 * Who came with a token: the leader logs the new node, this node signs its certificate. */
#include "agent/api/requests/ctl_internal.h"
#include "base/codec.h"
#include "proto/resource/resource.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define CERT_DAYS      3650
#define JOIN_BYTES_MAX (32u << 10)

/* One joining machine: a request comes in, is logged, signed on a worker, answered. */
enum join_state { JOIN_READING, JOIN_ADDING, JOIN_SIGNING, JOIN_OVER };

struct join {
	struct ctl *ctl;
	struct net_conn *conn; /* NULL: it went away */
	enum join_state state;
	struct buf in;
	struct unpack_progress seen;
	uint64_t msgid;
	char token[40];
	struct buf request;        /* for the certificate, PEM */
	uint64_t node;             /* its number */
	char name[NAME_BYTES_MAX];
	char role[16];
	char cluster_name[NAME_BYTES_MAX];
	char recovery_public_key[REASON_BYTES_MAX]; /* "": the cluster is not encrypted */
	uv_work_t work;
	struct buf ca_cert, ca_key, cross; /* copies, because a rotation may replace them during the signing */
	struct buf cert;
	struct err error;
	int rc;
};

static void join_free(struct join *j)
{
	if (j->conn || j->state == JOIN_ADDING || j->state == JOIN_SIGNING)
		return; /* somebody still has it */
	buf_free(&j->in);
	buf_free(&j->request);
	buf_free(&j->cert);
	buf_free(&j->ca_cert);
	buf_free(&j->cross);
	if (j->ca_key.data)
		explicit_bzero(j->ca_key.data, j->ca_key.len);
	buf_free(&j->ca_key);
	free(j);
}

/* The last answer on the connection. */
static void answer(struct join *j, const struct buf *response)
{
	j->state = JOIN_OVER;
	if (j->conn) {
		(void)!net_conn_send(j->conn, response->data, response->len);
		net_conn_close(j->conn);
	}
	join_free(j);
}

static void refuse(struct join *j, int code, const char *text)
{
	struct buf response = {0};

	log_warning("join refused: %s", text);
	ctl_pack_error(&response, j->msgid, code, text);
	answer(j, &response);
	buf_free(&response);
}

/* ---- signing ---- */

static void sign_cb(uv_work_t *work)
{
	struct join *j = work->data;
	struct api *api = j->ctl->api;
	char name[32];

	(void)snprintf(name, sizeof name, "%s:%llu", j->role, (unsigned long long)j->node);
	j->rc = net_pki_sign(&j->ca_key, &j->ca_cert, &j->request, name, api->cluster, CERT_DAYS, &j->cert, &j->error);
	buf_append(&j->cert, j->cross.data, j->cross.len);
}

static void welcome(struct join *j)
{
	const struct api *api = j->ctl->api;
	struct buf response = {0};
	struct pack p = {.out = &response};

	pack_array(&p);
	pack_u64(&p, 1);
	pack_u64(&p, j->msgid);
	pack_nil(&p);
	pack_map(&p);
	pack_kv_u64(&p, "node", number_node((uint32_t)j->node));
	pack_kv_str(&p, "name", j->name);
	pack_kv_str(&p, "cluster", api->cluster);
	pack_kv_str(&p, "cluster_name", j->cluster_name);
	pack_kv_str(&p, "role", j->role);
	pack_key(&p, "ca_cert");
	pack_bin(&p, j->ca_cert.data, j->ca_cert.len);
	pack_key(&p, "cert");
	pack_bin(&p, j->cert.data, j->cert.len);
	if (strcmp(j->role, "witness") != 0) {
		pack_key(&p, "ca_key");
		pack_bin(&p, j->ca_key.data, j->ca_key.len);
		pack_kv_str(&p, "recovery_public_key", j->recovery_public_key);
	}
	pack_end(&p);
	pack_end(&p);
	log_info("node %llu joined", (unsigned long long)j->node);
	answer(j, &response);
	explicit_bzero(response.data, response.len);
	buf_free(&response);
}

static void signed_cb(uv_work_t *work, int status)
{
	struct join *j = work->data;

	(void)status;
	CHECK(j->state == JOIN_SIGNING);
	if (j->rc < 0)
		refuse(j, PROTO_E_INVALID, j->error.text);
	else
		welcome(j);
}

/* ---- adding ---- */

static void added(void *ctx, const struct reply *reply)
{
	const struct msgpack_object *result = reply->result;
	struct join *j = ctx;

	CHECK(j->state == JOIN_ADDING);
	if (unpack_u64(unpack_key(result, "node"), &j->node) &&
	    unpack_str(unpack_key(result, "role"), j->role, sizeof j->role) &&
	    unpack_str(unpack_key(result, "cluster_name"), j->cluster_name, sizeof j->cluster_name)) {
		(void)unpack_str(unpack_key(result, "name"), j->name, sizeof j->name);
		(void)unpack_str(unpack_key(result, "recovery_public_key"), j->recovery_public_key,
				 sizeof j->recovery_public_key);
		j->state = JOIN_SIGNING;
		j->work.data = j;
		CHECK(service_queue_work(j->ctl->api->loop, &j->work, sign_cb, signed_cb) == 0);
	} else if (result) {
		refuse(j, PROTO_E_INTERNAL, "the node could not be added");
	} else {
		refuse(j, reply->error.code, reply->error.text);
	}
}

static void add_node(struct join *j, const struct msgpack_object *asked)
{
	struct principal holder = {.role = NET_ROLE_NONE, .name = "join token", .is_relayed = true};
	char name[ADDRESS_BYTES_MAX] = "", address[ADDRESS_BYTES_MAX] = "", zone[ADDRESS_BYTES_MAX] = "";

	(void)unpack_str(unpack_key(asked, "name"), name, sizeof name);
	(void)unpack_str(unpack_key(asked, "address"), address, sizeof address);
	(void)unpack_str(unpack_key(asked, "zone"), zone, sizeof zone);
	j->state = JOIN_ADDING;
	text_fit(holder.source, sizeof holder.source, net_conn_host(j->conn));
	call_change(ctl_caller_as(j->ctl, &holder), "node.add",
		    ARGS(ARG_STR("name", name), ARG_STR("address", address), ARG_STR("zone", zone),
			 ARG_STR("token", j->token)),
		    added, j);
}

static bool knows_level(const struct join *j, const struct msgpack_object *asked)
{
	uint64_t level = 0;

	(void)unpack_u64(unpack_key(asked, "level"), &level);
	return level >= CLUSTER_LEVEL_LOWEST && level >= store_level(j->ctl->api->store);
}

static void refuse_release(struct join *j)
{
	char text[ANSWER_BYTES_MAX];

	(void)snprintf(text, sizeof text,
		       "the cluster runs a newer release; install release %s or newer on this machine, then join",
		       store_level(j->ctl->api->store) > CLUSTER_LEVEL_LOWEST ? version_own() : RELEASE_LOWEST);
	refuse(j, PROTO_E_CONFLICT, text);
}

static void take_request(struct join *j, size_t n)
{
	const struct msgpack_object *asked;
	struct unpack u;
	const uint8_t *pem;
	size_t pem_n;
	char method[16], ca[65];

	if (unpack_open(&u, j->in.data, n) < 0) {
		unpack_free(&u);
		refuse(j, PROTO_E_INVALID, "the request is not msgpack");
		return;
	}
	asked = unpack_at(unpack_at(u.root, 3), 0);
	(void)unpack_u64(unpack_at(u.root, 1), &j->msgid);
	if (!unpack_str(unpack_at(u.root, 2), method, sizeof method) || strcmp(method, "join") != 0 ||
	    !unpack_bin(unpack_key(asked, "request"), &pem, &pem_n)) {
		refuse(j, PROTO_E_INVALID, "a join token only permits the join request");
	} else if (!unpack_str(unpack_key(asked, "ca"), ca, sizeof ca) ||
		   (strcmp(ca, j->ctl->api->ca_fingerprint) != 0 && !net_token_is_seed(j->token))) {
		refuse(j, PROTO_E_DENIED, "the token was issued for a different cluster CA");
	} else if (!knows_level(j, asked)) {
		refuse_release(j);
	} else if (j->ctl->api->ca_key->len == 0) {
		refuse(j, PROTO_E_CONFLICT, "this node has no CA key; join through another node");
	} else {
		const struct buf *cross = &j->ctl->api->ca->cross;

		buf_append(&j->request, pem, pem_n);
		buf_append(&j->cross, cross->data, cross->len);
		buf_append(&j->ca_cert, j->ctl->api->ca_cert->data, j->ctl->api->ca_cert->len);
		buf_append(&j->ca_key, j->ctl->api->ca_key->data, j->ctl->api->ca_key->len);
		add_node(j, asked);
	}
	unpack_free(&u);
}

/* ---- the connection ---- */

void join_open(struct ctl *ctl, struct net_conn *conn)
{
	struct join *j = xcalloc(1, sizeof *j);

	j->ctl = ctl;
	j->conn = conn;
	(void)snprintf(j->token, sizeof j->token, "%s", net_conn_token(conn));
	net_conn_set_data(conn, j);
}

void join_data(struct net_conn *conn, const uint8_t *p, size_t n)
{
	struct join *j = net_conn_data(conn);
	size_t used;
	int rc;

	if (j->state != JOIN_READING)
		return;
	buf_append(&j->in, p, n);
	rc = unpack_scan_on(&j->seen, j->in.data, j->in.len, &used);
	if (rc == 0)
		take_request(j, used);
	else if (rc == -EBADMSG || j->in.len > JOIN_BYTES_MAX)
		refuse(j, PROTO_E_INVALID, "the request is not msgpack");
}

void join_closed(struct net_conn *conn)
{
	struct join *j = net_conn_data(conn);

	j->conn = NULL;
	join_free(j);
}

bool join_secret(struct store *store, const char *id, uint8_t ret[32])
{
	struct command_token_add token;

	return store_token(store, id, clock_cluster(), &token) && hex_decode(token.secret, 32, ret);
}
