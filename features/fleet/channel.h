/* SPDX-License-Identifier: Apache-2.0
 * A connection between a site and its hub: TLS 1.3 with a pre-shared key and an ephemeral key exchange. Nothing blocks.
 */
#ifndef KEDGE_FLEET_CHANNEL_H
#define KEDGE_FLEET_CHANNEL_H

#include "features/fleet/protocol.h"

#define CHANNEL_PING_EVERY      (15 * USEC_PER_SEC) /* also keeps NAT mappings alive */
#define CHANNEL_HANDSHAKE_TIME  (10 * USEC_PER_SEC)
#define CHANNEL_QUEUE_BYTES_MAX (2 * FLEET_FRAME_BYTES_MAX)

/* It must not move while it is open. */
struct channel {
	char site[NAME_BYTES_MAX], key[FLEET_KEY_BYTES]; /* proved only once @is_open */
	bool is_token;                                   /* @key is an enrolment token */
	bool is_open, wants_write;
	bool was_rejected;                                /* the handshake ended with a TLS alert */
	struct web_pipe pipe;                             /* the socket and the plain text */
	struct ssl_st *tls;                               /* NULL: closed */
	const char *(*find_key)(const struct channel *c); /* at the hub: for @site and @is_token; "": none */
};

/* Both take ownership of the non-blocking @fd. A site sets @site, @key and @is_token first, and the hub @find_key. */
void channel_connect(struct channel *c, int fd);
void channel_accept(struct channel *c, int fd, struct message_bin hello);
/* Continue the handshake, read a bounded amount and write. False: close it. */
bool channel_step(struct channel *c);
bool channel_flush(struct channel *c);
void channel_close(struct channel *c);

#endif
