/* SPDX-License-Identifier: Apache-2.0
 * The messages between kedged and kedge-web (docs/internals/wire.md, "Web protocol").
 *
 * Sockets and echoes travel as datagrams, so that they never wait behind a large response. Everything else travels on a
 * stream, each message preceded by its length. */
#ifndef KEDGE_PROTO_WEB_H
#define KEDGE_PROTO_WEB_H

#include "proto/message.h"

#define WEB_PROGRAM            "kedge-web"
#define WEB_DATAGRAM_BYTES_MAX (20u << 10) /* a ClientHello fits */
#define WEB_CALL_BYTES_MAX     (FRAME_BYTES_MAX + (32u << 10))
#define WEB_REPLY_BYTES_MAX    (64u << 20)
#define WEB_SECRET_BYTES_MAX   4096 /* a token, a session or a client certificate */
#define WEB_METHOD_BYTES_MAX   32

enum web_message {
	WEB_STREAM = 1, /* datagram from kedged, with the stream's descriptor */
	WEB_SOCKET,     /* datagram from kedged, with a client's socket */
	WEB_ECHO,       /* datagram; kedge-web returns it */
	WEB_SETUP,
	WEB_CALL,
	WEB_REPLY,
};

enum web_operation {
	WEB_INVOKE,       /* run the method */
	WEB_AUTHORIZE,    /* may the caller run the method, if one is named? Returns {user, role, cluster, node}. */
	WEB_LOGIN,        /* needs no credential */
	WEB_LOGOUT,       /* of the session in the credential */
	WEB_HEALTH,       /* needs no credential; returns {ready} */
	WEB_UPLOAD_ABORT, /* needs no credential */
};

enum web_credential { WEB_ANONYMOUS, WEB_TOKEN, WEB_COOKIE, WEB_CERTIFICATE };

struct web_stream {
	uint32_t node;
};

struct web_socket {
	char host[ADDRESS_BYTES_MAX];
	struct message_bin hello; /* what kedged has read */
};

/* kedge-web also sends one after each setup. */
struct web_echo {
	uint64_t number;
	uint64_t pid;
	uint64_t setup; /* the version in effect; 0: none */
	char problem[REASON_BYTES_MAX];
};

/* Certificates and keys are PEM. */
struct web_setup {
	uint64_t version;
	struct message_bin description;       /* packed {cookie, shared_cookie, api, kinds: {KIND: roles}} */
	struct message_bin ca;                /* verifies clients */
	struct message_bin cert, key;         /* issued by the cluster */
	struct message_bin own_cert, own_key; /* the administrator's; may be empty */
	struct message_bin management_cert, management_key; /* for the management address; may be empty */
};

struct web_call {
	uint64_t id;
	uint32_t operation;
	uint32_t credential;
	struct message_bin secret;
	char host[ADDRESS_BYTES_MAX];
	char method[WEB_METHOD_BYTES_MAX];
	struct message_bin params; /* one packed map */
	uint64_t upload;           /* ties the calls of one upload together; 0: none */
};

struct web_reply {
	uint64_t id;
	bool is_unauthenticated;
	struct message_bin response; /* msgpack-rpc */
};

extern const struct message_type web_stream_type, web_socket_type, web_echo_type, web_setup_type, web_call_type,
	web_reply_type;

/* One end of the stream: a non-blocking socket and its buffers. */
struct web_pipe {
	int fd;
	struct buf in, out;
	size_t in_used, out_used;
};

/* [any] Queue a message. */
void web_pipe_put(struct web_pipe *p, const struct message_type *type, const void *msg);
/* [any] Write or read once, without blocking. 0, or a negative errno if the stream has ended. */
[[nodiscard]] int web_pipe_flush(struct web_pipe *p);
[[nodiscard]] int web_pipe_fill(struct web_pipe *p);
/* [any] The next message, valid until web_pipe_fill(). -EAGAIN: it is incomplete. -EMSGSIZE: it exceeds @bytes_max. */
[[nodiscard]] int web_pipe_next(struct web_pipe *p, size_t bytes_max, struct message_bin *ret);
/* [any] Free the buffers; the socket stays open. */
void web_pipe_free(struct web_pipe *p);

#endif
