/* SPDX-License-Identifier: Apache-2.0
 * kedged's end of kedge-web: starts it while it is wanted, passes it sockets, and replaces it if it hangs.
 *
 * kedge-web is untrusted. Nothing here waits for it, and its messages get a bounded share of each turn. It exits when
 * the link closes. Everything is [loop]. */
#ifndef KEDGE_HOST_WEB_LINK_H
#define KEDGE_HOST_WEB_LINK_H

#include "proto/proto.h"

struct uv_loop_s;
struct web_link;

struct web_link_callbacks {
	void *ctx;
	void (*opened)(void *ctx); /* a new process needs its setup */
	void (*closed)(void *ctx);
	void (*call)(void *ctx, const struct web_call *call);
};

/* @dir must stay. */
struct web_link *web_link_new(struct uv_loop_s *loop, const char *dir, node_id_t self,
			      const struct web_link_callbacks *cb);

/* Once per turn. True: calls are waiting for the next turn. */
bool web_link_step(struct web_link *l, bool is_wanted);

/* Queue a message, or drop it if there is no link. web_link_flush() sends what is queued. */
void web_link_send(struct web_link *l, const struct message_type *type, const void *msg);
void web_link_flush(struct web_link *l);

/* Pass on a duplicate of a client's socket. False: kedge-web is not ready, or is not keeping up. */
bool web_link_accept(struct web_link *l, int fd, const char *host, const uint8_t *hello, size_t n);

/* The version of the setup in effect, or 0. */
uint64_t web_link_setup(const struct web_link *l);
/* The last failure, or "". */
const char *web_link_problem(const struct web_link *l);

/* Close the link; free it after the loop has ended. NULL is allowed; returns NULL. */
void web_link_close(struct web_link *l);
struct web_link *web_link_free(struct web_link *l);

#endif
