/* SPDX-License-Identifier: Apache-2.0
 * Asking an agent. */
#include "cli/client/rpc.h"

#include "cli/feature.h"
#include "cli/cluster/service.h"

#include <errno.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#define AGAIN_AFTER      (200 * USEC_PER_MS)
#define ADDRESS_PATIENCE (2 * USEC_PER_SEC)
#define KEEP_MAX         (500 * USEC_PER_MS) /* short, because a node without power closes nothing */
#define PATIENCE         (3 * USEC_PER_SEC)  /* then it is told what is waited for */
#define STATUS_TIMEOUT   (2 * USEC_PER_SEC)

void rpc_free(struct rpc_answer *a)
{
	unpack_free(&a->unpacked);
	buf_free(&a->bytes);
	*a = (struct rpc_answer){0};
}

/* One request to an agent that does not answer, or not yet. */
struct waiting {
	const struct rpc_target *to;
	usec_t deadline, tell_at; /* 0: it was told, or is nothing to tell */
};

static void tell_quorum(const struct rpc_target *to);

static int receive(struct net_client *client, struct waiting *w, struct buf *ret, struct err *e)
{
	struct unpack_progress seen = {0};
	size_t used;
	int rc;

	while ((rc = unpack_scan_on(&seen, ret->data, ret->len, &used)) == -EAGAIN) {
		usec_t until = w->tell_at && w->tell_at < w->deadline ? w->tell_at : w->deadline;
		long n = net_client_recv(client, until, ret, e);

		if (n == -ETIMEDOUT && until < w->deadline) {
			w->tell_at = 0;
			tell_quorum(w->to);
			continue;
		}
		if (n == -ETIMEDOUT)
			return err_set(e, PROTO_E_TIMED_OUT,
				       "timed out waiting for a response from kedged (see --timeout)");
		if (n <= 0)
			return err_set(e, PROTO_E_UNREACHABLE, "kedged closed the connection");
	}
	return rc == 0 ? 0 : err_set(e, PROTO_E_INTERNAL, "invalid response from kedged: not MessagePack");
}

/* kedged closes the connection on such a request, which would look like a failure worth retrying. */
static bool is_too_large(const struct buf *request)
{
	struct unpack_progress seen = {.values_max = REQUEST_VALUES_MAX};
	size_t used;

	return request->len > FRAME_BYTES_MAX || unpack_scan_on(&seen, request->data, request->len, &used) == -EMSGSIZE;
}

static const char *relay_site;

void rpc_relay_to(const char *site)
{
	relay_site = site;
}

int rpc_send(struct net_client *client, const char *method, const struct buf *params, struct err *e)
{
	struct buf request = {0}, relayed = {0};
	int rc;

	if (relay_site)
		call_params(ARGS(ARG_STR("name", relay_site), ARG_STR("method", method), ARG_PACKED("params", params)),
			    &relayed);
	call_request(1, relay_site ? "fleet-site.call" : method, relay_site ? &relayed : params, &request);
	buf_free(&relayed);
	if (is_too_large(&request)) {
		buf_free(&request);
		return err_set(e, PROTO_E_TOO_MANY, "%s: the request exceeds %u MiB or %u values: split the file",
			       method, FRAME_BYTES_MAX >> 20, REQUEST_VALUES_MAX);
	}
	rc = net_client_send(client, request.data, request.len, e);
	buf_free(&request);
	if (rc < 0)
		return err_set(e, PROTO_E_UNREACHABLE, "kedged closed the connection");
	return 0;
}

static int decode(struct rpc_answer *ret, struct err *e)
{
	struct reply reply;
	int rc = call_open(&ret->unpacked, ret->bytes.data, ret->bytes.len, &reply);

	ret->result = reply.result;
	if (rc == PROTO_E_UNKNOWN_METHOD)
		(void)err_set(e, rc, "%.200s: upgrade all nodes to release %s to use this command", reply.error.text,
			      version_own());
	else if (rc < 0 && e)
		*e = reply.error;
	return rc;
}

int rpc_receive(struct net_client *client, struct buf *unread, usec_t deadline, struct rpc_answer *ret, struct err *e)
{
	int rc = receive(client, &(struct waiting){.deadline = deadline}, unread, e);
	size_t used = 0;

	if (rc < 0)
		return rc;
	CHECK(unpack_scan_on(&(struct unpack_progress){0}, unread->data, unread->len, &used) == 0);
	buf_append(&ret->bytes, unread->data, used);
	buf_consume(unread, used);
	return decode(ret, e);
}

static int exchange(struct net_client *client, const char *method, const struct buf *params, struct waiting *w,
		    struct rpc_answer *ret, struct err *e)
{
	int rc = rpc_send(client, method, params, e);

	if (rc == 0)
		rc = receive(client, w, &ret->bytes, e);
	return rc < 0 ? rc : decode(ret, e);
}

int rpc_exchange(struct net_client *client, const char *method, const struct arg *params, usec_t deadline,
		 struct rpc_answer *ret, struct err *e)
{
	struct buf packed = {0};
	int rc;

	rpc_free(ret);
	call_params(params, &packed);
	rc = exchange(client, method, &packed, &(struct waiting){.deadline = deadline}, ret, e);
	buf_free(&packed);
	return rc;
}

static int connect_one(const struct rpc_target *to, const char *address, usec_t patience, struct net_client **ret,
		       struct err *e)
{
	int rc = to->is_bulk ? net_client_tls_bulk(address, to->ca, to->cert, to->key, patience, ret, e)
			     : net_client_tls(address, to->ca, to->cert, to->key, patience, ret, e);

	if (rc == -ENOKEY)
		(void)err_set(e, rc,
			      "the node is locked; restore its key providers, or run kedge encryption unlock there");
	if (rc < 0)
		(void)err_wrap(e, PROTO_E_UNREACHABLE, "cannot connect to kedged at %s", address);
	return rc;
}

/* The first node that answers. One that is off must not use up the time of the others. */
static int connect_any(const struct rpc_target *to, usec_t deadline, struct net_client **ret, struct err *e)
{
	int rc = PROTO_E_UNREACHABLE;
	struct err refusal = {0}; /* explains more than the error of a node that is down */
	bool was_refused = false;

	for (size_t i = 0; i < to->n_addresses && rc < 0; i++) {
		usec_t now = clock_boottime(), left = deadline > now ? deadline - now : 1;

		if (i + 1 < to->n_addresses && left > ADDRESS_PATIENCE)
			left = ADDRESS_PATIENCE;
		rc = connect_one(to, to->addresses[i], left, ret, e);
		if (e && (rc == -EPROTO || (rc == -ENOKEY && !was_refused)))
			refusal = *e;
		was_refused |= rc == -EPROTO && e;
	}
	if (rc < 0 && refusal.code)
		*e = refusal;
	return rc < 0 ? cli_explain_failure(to, was_refused, e) : 0;
}

int rpc_connect(const struct rpc_target *to, usec_t deadline, struct net_client **ret, struct err *e)
{
	char how[PATH_BYTES_MAX + 32];
	int rc;

	if (to->n_addresses)
		return connect_any(to, deadline, ret, e);
	rc = net_client_local(to->sock, ret, e);
	if (rc < 0)
		return err_set(e, PROTO_E_UNREACHABLE, "cannot connect to kedged at %s: %s (start it: %s)", to->sock,
			       strerror(-rc), service_how(to->dir, how));
	return 0;
}

/* The node itself answers this, whoever leads. */
static void tell_quorum(const struct rpc_target *to)
{
	usec_t deadline = clock_boottime() + STATUS_TIMEOUT;
	struct rpc_answer status = {0};
	struct net_client *client = NULL;
	bool quorum = true;
	int rc = rpc_connect(to, deadline, &client, NULL);

	if (rc == 0)
		rc = rpc_exchange(client, "status", ARGS(ARG_BOOL("stale", true)), deadline, &status, NULL);
	if (rc == 0 && unpack_bool(unpack_key(status.result, "quorum"), &quorum) && !quorum)
		(void)fprintf(stderr,
			      "kedge: no quorum, retrying (for this node's local state: kedge status --stale)\n");
	rpc_free(&status);
	client = net_client_close(client);
}

static void tell_site(usec_t *at, int rc)
{
	if (rc != PROTO_E_UNREACHABLE || !relay_site || clock_boottime() < *at)
		return;
	*at = USEC_INFINITY;
	(void)fprintf(stderr, "kedge: cannot reach site %s, retrying\n", relay_site);
}

static struct {
	bool is_wanted;
	struct net_client *client;
	usec_t until;
} kept;

void rpc_keep_connection(bool keeps)
{
	kept.is_wanted = keeps;
	kept.client = net_client_close(kept.client);
}

/* An idle connection is readable only if the node has closed it. */
static int connect_or_reuse(const struct rpc_target *to, usec_t deadline, struct net_client **ret, struct err *e)
{
	if (kept.client && (clock_boottime() >= kept.until ||
			    poll(&(struct pollfd){.fd = net_client_fd(kept.client), .events = POLLIN}, 1, 0) != 0))
		kept.client = net_client_close(kept.client);
	if (!kept.client)
		return rpc_connect(to, deadline, ret, e);
	*ret = kept.client;
	kept.client = NULL;
	return 0;
}

static void close_or_keep(struct net_client *client, int rc)
{
	if (kept.is_wanted && (rc == 0 || rc == PROTO_E_NOT_FOUND)) {
		kept.client = client;
		kept.until = clock_boottime() + KEEP_MAX;
	} else {
		(void)net_client_close(client);
	}
}

/* It explains a later timeout. */
static bool names_cause(int rc)
{
	if (rc == PROTO_E_UNREACHABLE)
		return relay_site != NULL;
	return rc == PROTO_E_NO_LEADER;
}

int rpc_call(const struct rpc_target *to, const char *method, const struct buf *params, usec_t timeout,
	     struct rpc_answer *ret, struct err *e)
{
	const struct timespec pause = {0, (long)(AGAIN_AFTER * 1000)};
	struct waiting w = {to, clock_boottime() + timeout, clock_boottime() + PATIENCE};
	struct err no_leader = {0}; /* what the agent said before it had no time left to say so again */
	usec_t tell_site_at = w.tell_at;
	bool was_connected = false;
	int rc;

	for (;;) {
		struct net_client *client = NULL;

		rpc_free(ret);
		rc = connect_or_reuse(to, w.deadline, &client, e);
		if (rc < 0 && !was_connected)
			return rc;
		if (rc == 0) {
			was_connected = true;
			rc = exchange(client, method, params, &w, ret, e);
		}
		close_or_keep(client, rc);
		if (names_cause(rc))
			no_leader = *e;
		if (rc == PROTO_E_TIMED_OUT && no_leader.code)
			*e = no_leader;
		if (!call_is_transient(rc) || clock_boottime() + AGAIN_AFTER >= w.deadline)
			return rc == PROTO_E_TIMED_OUT && no_leader.code ? no_leader.code : rc;
		tell_site(&tell_site_at, rc);
		(void)nanosleep(&pause, NULL);
	}
}
