/* SPDX-License-Identifier: Apache-2.0
 * Asking an agent: one request, one answer, again and again until it is there or the time is over. */
#ifndef KEDGE_CLI_RPC_H
#define KEDGE_CLI_RPC_H

#include "net/net.h"
#include "proto/call.h"

#define RPC_ADDRESSES_MAX 8

/* Whom to ask: a local socket, or addresses of nodes with a certificate. */
struct rpc_target {
	char sock[PATH_BYTES_MAX + 16];
	char dir[PATH_BYTES_MAX]; /* for the remedy in messages */
	char addresses[RPC_ADDRESSES_MAX][ADDRESS_BYTES_MAX];
	size_t n_addresses;
	char ca[PATH_BYTES_MAX], cert[PATH_BYTES_MAX], key[PATH_BYTES_MAX]; /* with addresses */
	bool is_bulk; /* use full-size segments where the path delivers them */
};

struct rpc_answer {
	struct unpack unpacked;
	struct buf bytes;
	const struct msgpack_object *result;
};

/* [worker] Call @method with @params (one packed map) until @timeout is over. A connection that cannot be made at all
 * is an error at once; one that is lost, and the errors that pass (no leader, unknown outcome), are tried again:
 * changes carry session and number in @params, so they are applied once. Returns 0 or a PROTO_E_*. rpc_free() in any
 * case. */
[[nodiscard]] int rpc_call(const struct rpc_target *to, const char *method, const struct buf *params, usec_t timeout,
			   struct rpc_answer *ret, struct err *e);
void rpc_free(struct rpc_answer *a);

/* While @keeps, calls in quick succession share a connection. They must have the same target and thread. */
void rpc_keep_connection(bool keeps);

/* From now on, the contacted cluster relays every request to its fleet site @site, which must stay. */
void rpc_relay_to(const char *site);

/* [worker] A connection for rpc_exchange(). */
[[nodiscard]] int rpc_connect(const struct rpc_target *to, usec_t deadline, struct net_client **ret, struct err *e);

/* [worker] The same once, on a connection that is there. @params is ARGS(...), or NULL. */
[[nodiscard]] int rpc_exchange(struct net_client *client, const char *method, const struct arg *params, usec_t deadline,
			       struct rpc_answer *ret, struct err *e);

/* [worker] Its two halves, for several requests in flight. @unread keeps what follows a response for the next call. */
[[nodiscard]] int rpc_send(struct net_client *client, const char *method, const struct buf *params, struct err *e);
[[nodiscard]] int rpc_receive(struct net_client *client, struct buf *unread, usec_t deadline, struct rpc_answer *ret,
			      struct err *e);

#endif
