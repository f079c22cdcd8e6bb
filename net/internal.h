/* SPDX-License-Identifier: Apache-2.0
 * What the files of a node's end share: sessions (one stream each, with or without TLS), peers, connections. */
#ifndef KEDGE_NET_INTERNAL_H
#define KEDGE_NET_INTERNAL_H

#include "net/names.h"
#include "net/tls.h"

#include <pthread.h>
#include <uv.h>

#define TICK_MS         100
#define KEEPALIVE       (500 * USEC_PER_MS)
#define KEEPALIVE_QUIET (3500 * USEC_PER_MS) /* with KEEPALIVE, below TWIN_FOR */
#define TICK_LATE       (USEC_PER_SEC)       /* our own loop stalled: silence proves nothing then */
#define HANDSHAKE_MAX   (10 * USEC_PER_SEC)
#define CONNECT_MAX     (2 * USEC_PER_SEC) /* then anew: the kernel repeats a lost SYN after 1 s, then ever later */
#define DRAIN_MAX       (5 * USEC_PER_SEC)
#define REDIAL_MIN      (100 * USEC_PER_MS)
#define REDIAL_MAX      (500 * USEC_PER_MS) /* and a second: how long after a cut is healed; cf. LAN_HEAR_MS */
#define READ_BYTES      (64u << 10)
#define ALIVE_MAX       (USEC_PER_SEC)     /* twice KEEPALIVE: who was heard within it lives */
#define DIAL_BACK       (3 * USEC_PER_SEC) /* without a link for so long, the higher id dials too */
#define SURPLUS_MAX     32                 /* above CTL_CLIENTS_MAX */
#define STRANGERS_MAX   32                 /* that have not shown a certificate or a token yet */
#define HOST_BYTES_MAX  46                 /* an address in words, without a port */

enum session_state {
	SESSION_DIALLING,  /* connect is under way */
	SESSION_HELLO,     /* accepted; the ClientHello is not whole yet */
	SESSION_HANDSHAKE, /* on a worker, or between two visits there */
	SESSION_OPEN,
	SESSION_DRAINING, /* nothing is read any more; what is queued goes out, then it closes */
	SESSION_CLOSING,
};

struct net_peer;

/* One stream. Freed when its handle is closed and no worker has it. */
struct session {
	struct net *net;
	struct session *next;
	enum session_state state;
	union {
		uv_handle_t handle;
		uv_stream_t stream;
		uv_tcp_t tcp;
		uv_pipe_t pipe;
	};
	bool plain;                /* the local socket */
	bool proved;               /* the peer has shown a certificate or a token that lets it in */
	char host[HOST_BYTES_MAX]; /* accepted by TCP: where it comes from */
	bool from_node;            /* that is the address of another node */
	bool is_client;
	bool handle_closed;
	usec_t since; /* of the state */

	enum tls_protocol protocol;
	bool tls_ready;
	struct tls tls;
	struct buf arrived; /* while a worker has tls */
	uv_work_t work;
	bool working;
	int work_rc;
	struct err error;      /* why it closes */
	struct err work_error; /* the worker's, while it works */
	int ended;             /* meanwhile the peer's end came: of uv_read */

	struct buf out; /* plain sessions: to be written */
	struct buf writing;
	uv_write_t write;
	bool is_writing;
	uv_connect_t connect;

	usec_t received_at, sent_at;
	struct net_identity identity;
	struct buf frame; /* peer: what has come of the next frames */
	struct net_peer *peer;
	uint64_t instance;  /* of the peer's process, as its greeting said; 0: not known */
	int64_t runs_since; /* our boottime when that process began; it may have been before ours did */
	bool greeted;       /* peer: its greeting came */
	bool waits;         /* peer: its greeting is looked at; no frame is read meanwhile */
	bool refused;       /* peer: it wants no link */
	bool is_outdated;   /* the peer was refused for its release */
	bool asks;          /* peer: accepted, but this end waits to be judged as if it had dialled */
	struct net_conn *conn;
};

/* A link with another node. */
struct net_peer {
	struct net *net;
	struct net_peer *next;
	node_id_t node;
	char address[ADDRESS_BYTES_MAX];      /* "": only ever accepted */
	char other[ADDRESS_BYTES_MAX];        /* where it may be as well; "": nobody knows */
	bool tries_other;                     /* the next time */
	char problem[ADDRESS_BYTES_MAX + 64]; /* of the last attempt to dial it */
	bool refuses;                         /* that was an answer */
	struct net_name names[2];             /* of @address and @other, where these are names */
	struct net_route route;               /* of the last attempt */
	struct session *active;
	struct session *dialling;
	usec_t backoff, next_dial;
	usec_t alone_since; /* without a link */
	unsigned level;     /* of the last link */
	bool is_witness;    /* likewise */
};

/* A stream for the agent. */
struct net_conn {
	struct session *session;
	enum net_protocol protocol;
	bool is_surplus;
	void *data;
};

/* What a front knows of a peer. */
struct net_link {
	node_id_t node;
	bool is_up, refuses;
	unsigned level;
	uint32_t number;
	size_t queued;
	usec_t round_trip;
	char problem[sizeof((struct net_peer){0}.problem)];
};

struct net {
	uv_loop_t *loop;
	struct net_config config;
	struct net_callbacks cb;
	struct net_counters counters;
	char self_host[ADDRESS_BYTES_MAX];
	uint64_t instance; /* names this process among those with the same certificate */
	usec_t since;      /* when it began */
	struct sockaddr_storage listen_at;
	struct tls_identity identity;
	pthread_mutex_t identity_lock; /* mbedTLS caches inside keys: one handshake at a time */
	char *strings[6];              /* own copies of the configuration's */
	uv_tcp_t listener;
	uv_pipe_t local;
	uv_timer_t timer;
	usec_t ticked_at, silent_max;
	bool is_quiet;
	bool is_witness, greeter_is_witness;
	struct session *sessions;
	struct net_peer *peers;
	struct net_link links[NODES_MAX + 1]; /* of a front */
	uint8_t read_buffer[READ_BYTES];
	bool closing;
	unsigned handles; /* listener, local, timer */
	void (*closed)(void *ctx);
	void *closed_ctx;
};

/* admission.c */
/* Is there a place for @s, which has just proved who it is, or came by the local socket? A few more administrators are
 * let in only to be told that there is none. */
enum admission { ADMISSION_FREE, ADMISSION_SURPLUS, ADMISSION_FULL };
enum admission admission_of(const struct session *s);
/* @s was just accepted and has proved nothing: where such are too many, one of them is closed, maybe @s. */
void admission_stranger(struct session *s);
void admission_host(const struct sockaddr_storage *a, char ret[HOST_BYTES_MAX]);

/* session.c */
struct session *session_new(struct net *net, bool plain);
void session_accept(struct net *net, uv_stream_t *listener, bool plain);
int session_dial(struct net_peer *peer, const struct sockaddr *to);
int session_send(struct session *s, const void *p, size_t n, size_t queue_max);
void session_drain(struct session *s);
/* Count that @s is not let in, and tell the agent why. The caller closes it. */
void session_refused(struct session *s, const char *why);
enum { ALERT_HANDSHAKE_FAILURE = 40, ALERT_USER_CANCELED = 90, ALERT_NO_PROTOCOL = 120 };
void session_refuse(struct session *s, uint8_t alert, const char *why);
/* handover.c: each closes the session. */
void session_hand_on(struct session *s);
void session_hand_to_front(struct session *s);
void session_hand_to_web(struct session *s);
void session_hand_to_fleet(struct session *s);
void session_close(struct session *s, int code, const char *fmt, ...) KEDGE_PRINTF(3, 4);
void session_tick(struct session *s, usec_t now);

/* peer.c */
struct net_peer *peer_find(const struct net *net, node_id_t node);
void peer_session_open(struct session *s);
void peer_session_data(struct session *s, const uint8_t *p, size_t n);
void peer_session_closed(struct session *s);
void peer_tick(struct net_peer *peer, usec_t now, bool was_late);
void peer_free(struct net_peer *peer);

/* links.c */
int front_send(struct net *net, node_id_t node, const void *p, size_t n);

/* conn.c */
void conn_session_open(struct session *s, bool is_surplus);
void conn_session_data(struct session *s, const uint8_t *p, size_t n);
void conn_session_closed(struct session *s);

/* client.c: a listening socket, or a negative errno. */
[[nodiscard]] int net_listen_at(const char *address, struct err *e);

/* locked.c: whether @received begins with the response of a locked node. */
bool net_is_locked_alert(const struct buf *received);

/* net.c */
[[nodiscard]] int net_parse_address(const char *address, struct sockaddr_storage *ret, struct err *e);
void net_try_free(struct net *net);

/* [any] Packets of this TCP socket have at most @bytes of data: a VPN or a switch that loses larger ones without
 * a word would break the links between nodes again and again. Before it connects; the other end heeds it. */
void net_small_packets(int fd, int bytes);

/* [worker] Send the padded ClientHello of @t, a client that has not begun its handshake. -EMSGSIZE: the path drops
 * segments of this socket's size. */
[[nodiscard]] int net_probe_path(struct tls *t, int fd, usec_t deadline, struct err *e);

#endif
