/* SPDX-License-Identifier: Apache-2.0
 * TLS between nodes and from administrators: identities, the one listener, peer links, the blocking client.
 *
 * Everything marked [loop] runs on the libuv loop given to net_new() and calls back on it, never from inside the call
 * that caused it. Handshakes run on libuv's worker threads. Nothing here logs.
 */
#ifndef KEDGE_NET_NET_H
#define KEDGE_NET_NET_H

#include "base/base.h"
#include "net/bulk.h"
#include "net/cipher.h"
#include "net/digest.h"
#include "net/login.h"
#include "net/trust.h"

struct uv_loop_s;
struct uv_work_s;
struct net;
struct net_conn;

/* ---- identities and certificates (pki) ---- */

/* The numbers go over the wire. From ADMIN to VIEWER, a higher one is a weaker role. */
enum net_role {
	NET_ROLE_NONE,
	NET_ROLE_NODE,
	NET_ROLE_ADMIN,
	NET_ROLE_OPERATOR,
	NET_ROLE_VIEWER,
	NET_ROLE_WITNESS,
	NET_ROLE_MEMBER,  /* a user without a cluster-wide role, whom releases without projects deny everything */
	NET_ROLE_AUDITOR, /* a viewer who also reads the audit trail and who has access; never in a project */
};

/* A role in one project. The common name "member:ROLE:PROJECT:NAME" gives it. */
struct net_grant {
	char project[NAME_BYTES_MAX];
	enum net_role role; /* ADMIN, OPERATOR or VIEWER; NONE: there is no grant */
};

#define NET_COMMON_NAME_BYTES_MAX (2 * NAME_BYTES_MAX + 16)

/* Who is at the other end. From the verified certificate only (CN "node:3" or "admin:NAME", O = cluster id). For the
 * local socket: root is ADMIN "root", by SO_PEERCRED; everyone else is refused. */
struct net_identity {
	enum net_role role;
	node_id_t node;  /* of a node or a witness */
	uint32_t number; /* likewise: as in the certificate; @node follows from it */
	char name[NAME_BYTES_MAX];
	char cluster[40];
	struct net_grant grant; /* of a MEMBER */
	struct net_proof proof;
};

/* [worker] Make a P-256 CA for @cluster: PEM key and self-signed certificate, valid from 2020 on without an end. */
[[nodiscard]] int net_pki_make_ca(const char *cluster, struct buf *ret_key, struct buf *ret_cert, struct err *e);

/* [worker] Make a P-256 key and a PEM certificate request for CN @common_name. */
[[nodiscard]] int net_pki_make_request(const char *common_name, struct buf *ret_key, struct buf *ret_csr,
				       struct err *e);

/* [worker] Sign @csr_pem as CN @common_name, O @cluster (what the request itself names is ignored; its self-signature
 * is checked), for @days. */
[[nodiscard]] int net_pki_sign(const struct buf *ca_key, const struct buf *ca_cert, const struct buf *csr_pem,
			       const char *common_name, const char *cluster, unsigned days, struct buf *ret_cert,
			       struct err *e);

/* [any] SHA-256 of the certificate's DER form, as 64 hexadecimal digits and a zero. */
[[nodiscard]] int net_pki_fingerprint(const struct buf *cert_pem, char ret[65], struct err *e);

/* Every web certificate that the cluster issues has this name. A client that asks for it gets that certificate, even if
 * the administrator has set another. */
#define NET_WEB_NAME "kedge.invalid"

struct net_web_subject {
	node_id_t node;
	const char *cluster;
	const char *const *names; /* DNS names and IP addresses, NULL-terminated */
};

/* [worker] Keep the PEM @key and @cert if they are an HTTPS server's for @subject and valid for another 30 days. Else
 * replace them and return 1. The subject names no role, so the key is useless on every other protocol. With an empty
 * @ca_key the certificate is self-signed. */
[[nodiscard]] int net_pki_renew_web(const struct buf *ca_key, const struct buf *ca_cert,
				    const struct net_web_subject *subject, struct buf *key, struct buf *cert,
				    struct err *e);

/* [any] When the first certificate in @cert_pem expires, on the wall clock. With @key_pem, also check that it is the
 * certificate's key. -EINVAL with the reason. */
[[nodiscard]] int net_pki_inspect(const struct buf *cert_pem, const struct buf *key_pem, usec_t *ret_expires,
				  struct err *e);

/* [any] Verify a DER certificate against the CA, which takes milliseconds. -EACCES: it is foreign, has expired or names
 * no role. */
[[nodiscard]] int net_pki_identify(const struct buf *ca_cert, const uint8_t *der, size_t n, struct net_identity *ret,
				   usec_t *ret_expires);

/* [worker] The number in this node's own certificate. The arguments are paths of PEM files. */
[[nodiscard]] int net_own_number(const char *ca, const char *cert, const char *key, uint32_t *ret, struct err *e);

/* [worker] Is the PEM file @cert a witness's certificate? It is not verified. */
bool net_pki_is_witness(const char *cert);

/* [any] Is @address "HOST:PORT" with a numeric host ([...] around IPv6) and a port? -EINVAL with the reason. */
[[nodiscard]] int net_address_check(const char *address, struct err *e);

/* [any] Does it mean all addresses of a machine, as 0.0.0.0:7443? One can listen there, and nobody finds anybody. */
bool net_address_is_all(const char *address);

/* ---- the node's end: listener, links, connections ---- */

/* Two protocols deliver byte streams to the agent: the control port, and a join (after a PSK handshake). */
enum net_protocol { NET_CTL, NET_JOIN };

/* Why a link between nodes is refused. The numbers go over the wire. */
enum net_refusal {
	NET_WELCOME = 0,
	NET_REFUSED_REMOVED = 1,  /* the node was removed from the cluster */
	NET_REFUSED_OUTDATED = 2, /* its release does not know the cluster's level */
	NET_REFUSED_TWIN = 3,     /* another process with the same certificate is linked, and lives */
	NET_REFUSED_BACK = 4,     /* it has gone back in time */
	NET_REFUSED_HELD = 5,     /* who refuses takes no part itself */
	NET_REFUSED_AGREED = 6,   /* no refusal but an answer: the copied folder may go on */
	NET_REFUSED_VOUCHED = 7, /* the same for one that has gone back: nothing is lost that this node does not have */
	NET_REFUSALS,
	NET_LATER,           /* never sent: net_peer_answer() follows */
	NET_OUTDATED_UNTOLD, /* never sent: the peer's release is too old, and the link closes without an answer */
};

struct net_callbacks {
	void *ctx;
	/* A whole frame came in on the link from @from; valid during the call. */
	void (*peer_frame)(void *ctx, node_id_t from, const uint8_t *p, size_t n);
	/* The link is usable / is no more (and every frame not yet sent is lost). @reason for the human. */
	void (*peer_up)(void *ctx, node_id_t node);
	void (*peer_down)(void *ctx, node_id_t node, const char *reason);
	/* May the node whose valid certificate has @number have a link, if @level is the highest that both ends know?
	 */
	enum net_refusal (*peer_refusal)(void *ctx, uint32_t number, unsigned level);
	/* Append what this node says of itself to @node. NULL: nothing. */
	void (*peer_hello)(void *ctx, node_id_t node, struct buf *ret);
	/* @node says @p of itself: is there to be a link? @process names the one there. NULL: there is. */
	enum net_refusal (*peer_judge)(void *ctx, node_id_t node, uint64_t process, const uint8_t *p, size_t n);
	/* @node has told why it wants no link with this one, and @p of itself. Again with each attempt. */
	void (*peer_refused)(void *ctx, node_id_t node, enum net_refusal why, const uint8_t *p, size_t n);
	/* Who came from @host was not let in. As often as it tries. NULL: nobody wants to know. */
	void (*refused)(void *ctx, const char *host, const char *why);
	/* A connection was accepted and has proved who it is. Set its user pointer by net_conn_set_data(). */
	void (*conn_open)(void *ctx, struct net_conn *conn, enum net_protocol protocol);
	void (*conn_data)(void *ctx, struct net_conn *conn, const uint8_t *p, size_t n);
	/* Last call for @conn, for whatever reason it ended; it is freed afterwards. */
	void (*conn_closed)(void *ctx, struct net_conn *conn);
	/* The 256-bit secret of join token @id. Returns false when it is unknown, used or expired. */
	bool (*join_secret)(void *ctx, const char *id, uint8_t ret[32]);
	/* A connection whose ClientHello asks for kedge-bulk/1, of which @n bytes were read: @first, valid during the
	 * call. Nobody has proved anything yet. @fd is the callee's. NULL: such are refused. */
	void (*bulk)(void *ctx, int fd, const uint8_t *first, size_t n);
	/* The same for kedge-migrate/1. */
	void (*migration)(void *ctx, int fd, const uint8_t *first, size_t n);
	/* The same for kedge-snapshot/1. */
	void (*snapshot)(void *ctx, int fd, const uint8_t *first, size_t n);
	/* The same for a ClientHello that asks for none of Kedge's protocols, but @fd is only borrowed. False, or NULL:
	 * the client is refused. */
	bool (*http)(void *ctx, int fd, const char *host, const uint8_t *first, size_t n);
	/* The same for kedge-fleet/1; @fd is only borrowed. May be NULL. */
	void (*fleet)(void *ctx, int fd, const uint8_t *first, size_t n);
	/* If set, it gets every connection except peer links, bulk links and migrations, for net_adopt(). @fd is the
	 * callee's. */
	void (*client)(void *ctx, int fd, const uint8_t *first, size_t n);
	/* If set, this is a front: it serves the clients of another struct net on another loop. It has no TCP listener
	 * and no links. net_peer_send() calls this, and the queries of peers answer from net_set_links(). */
	void (*relay)(void *ctx, node_id_t to, const void *p, size_t n);
	/* Runs handshakes. NULL: uv_queue_work(). */
	int (*queue_work)(struct uv_loop_s *loop, struct uv_work_s *work, void (*run)(struct uv_work_s *work),
			  void (*done)(struct uv_work_s *work, int status));
};

struct net_config {
	node_id_t self;
	const char *listen;  /* "host:port", numeric; outgoing links are bound to its host */
	const char *cluster; /* cluster id: certificates of another are refused */
	const char *ca_cert; /* paths of PEM files */
	const char *cert;
	const char *key;
	const char *ctl_sock; /* path of the local control socket, or NULL */
	bool eager;           /* dial whoever has the lower id at once, too */
};

/* What was counted since the start, by reason. */
struct net_counters {
	uint64_t accepted, handshakes_ok, handshakes_failed, frames_in, frames_out, bytes_in, bytes_out;
	uint64_t closed_oversize, closed_malformed, closed_silent, closed_full, dropped_full;
};

/* [loop] Load the certificates. Nothing is opened yet. */
[[nodiscard]] int net_new(struct uv_loop_s *loop, const struct net_config *config, const struct net_callbacks *cb,
			  struct net **ret, struct err *e);

/* [loop] Bind and listen (TCP, and the local socket, whose stale file is replaced). */
[[nodiscard]] int net_listen(struct net *net, struct err *e);

/* [loop] Serve the accepted socket @fd, from which @first has been read. */
void net_adopt(struct net *front, int fd, const uint8_t *first, size_t n);
/* [loop] Append the state of all links, for a front. */
void net_get_links(const struct net *net, struct buf *ret);
void net_set_links(struct net *front, const uint8_t *p, size_t n);

/* [loop] Keep a link with @node at @address ("host:port"). Of a pair the lower id dials, with back-off; the higher one
 * does so too where no link comes (a firewall may let only it out). Calling it again with another address re-dials. */
[[nodiscard]] int net_peer_add(struct net *net, node_id_t node, const char *address, struct err *e);

/* [loop] It may be at @address as well: each is tried in turn. */
void net_peer_hint(struct net *net, node_id_t node, const char *address);

/* [loop] What became of the last attempt to dial it, for a human; NULL: it is linked, or was not dialled. */
const char *net_peer_problem(const struct net *net, node_id_t node);

/* [loop] Did it answer that attempt, and want no link with this node? */
bool net_peer_refuses(const struct net *net, node_id_t node);

/* [loop] Close and forget the link; no callback for it afterwards. */
void net_peer_remove(struct net *net, node_id_t node);

/* [loop] Queue a copy of one frame of @n <= FRAME_BYTES_MAX bytes. FIFO per link.
 * -EAGAIN: the queue holds PEER_QUEUE_BYTES_MAX, drop or retry later. -ENOTCONN: no link. -EMSGSIZE: too big. */
[[nodiscard]] int net_peer_send(struct net *net, node_id_t node, const void *p, size_t n);

/* [loop] The bytes that wait for the link with @node, and so delay the next frame. */
size_t net_peer_queued(const struct net *net, node_id_t node);

/* [loop] What became of NET_LATER; @process as peer_judge() got it. */
void net_peer_answer(struct net *net, node_id_t node, uint64_t process, enum net_refusal why);

/* [loop] What came over the link makes no sense: count it and close; peer_down() follows, then it is dialled anew. */
void net_peer_drop(struct net *net, node_id_t node, const char *reason);

/* [loop] */
bool net_peer_is_up(const struct net *net, node_id_t node);

/* [loop] The number in the certificate of the link with @node; 0 without a link. */
uint32_t net_peer_number(const struct net *net, node_id_t node);

/* [loop] What the link with @node has proved; NULL without a link. */
const struct net_identity *net_peer_identity(const struct net *net, node_id_t node);

/* [loop] Close every connection whose certificate is no longer trusted, or is a user's that @is_revoked, which may be
 * NULL. */
void net_recheck(struct net *net, bool (*is_revoked)(void *ctx, const struct net_identity *id), void *ctx);

/* [loop] Did @node show a witness's certificate on its last link? A witness never dials, and only the frames of
 * peer_frame_suits_witness() pass its links: sending another one fails with -ENOTCONN. */
bool net_peer_is_witness(const struct net *net, node_id_t node);

/* [loop] During peer_judge() and peer_refused(): does the greeting come from a witness? */
bool net_greeter_is_witness(const struct net *net);

/* [loop] Close links that were silent for @silent_max. */
void net_set_silent_max(struct net *net, usec_t silent_max);
/* [loop] L58: send fewer keep-alives to and from a witness. */
void net_set_quiet(struct net *net, bool is_quiet);

/* [loop] How long the link with @node takes for a round trip, as the kernel measures it, smoothed; 0: not known. */
usec_t net_peer_round_trip(const struct net *net, node_id_t node);

/* [loop] The highest level that both ends of the link with @node know; without a link that of the last one, or 0. */
unsigned net_peer_level(const struct net *net, node_id_t node);

/* [loop] Queue a copy of @n bytes. -EAGAIN above CTL_QUEUE_BYTES_MAX, -ENOTCONN when closing. */
[[nodiscard]] int net_conn_send(struct net_conn *conn, const void *p, size_t n);

/* [loop] Send what is queued, then close; conn_closed() follows. Any number of calls. */
void net_conn_close(struct net_conn *conn);

/* [loop] Has the client closed its end, possibly behind data that is still unread? */
bool net_conn_has_hung_up(const struct net_conn *conn);

void net_conn_set_data(struct net_conn *conn, void *data);
void *net_conn_data(const struct net_conn *conn);
enum net_protocol net_conn_protocol(const struct net_conn *conn);
/* There are CTL_CLIENTS_MAX already: it is to be told so, and closed. */
bool net_conn_is_surplus(const struct net_conn *conn);
const struct net_identity *net_conn_identity(const struct net_conn *conn);
/* Where it comes from, without a port, in words for the log. */
const char *net_conn_host(const struct net_conn *conn);
/* NET_JOIN: the token id that the PSK identity named. */
const char *net_conn_token(const struct net_conn *conn);

/* [any] The join token of a seed file predates the cluster's CA, so its secret alone authenticates the cluster. */
#define NET_SEED_PREFIX "seed-"
bool net_token_is_seed(const char *id);

/* [loop] */
void net_counters(const struct net *net, struct net_counters *ret);

/* [loop] Close everything; @cb(ctx) once the last handle is closed and @net is freed. */
void net_close(struct net *net, void (*cb)(void *ctx), void *ctx);

/* ---- a node that is locked, and therefore has no identity ---- */

/* [any] A non-blocking listening socket, or a negative errno. */
[[nodiscard]] int net_locked_listen(const char *address, struct err *e);

/* [any] Refuse one waiting connection, without blocking. The client's handshake fails with -ENOKEY. */
void net_locked_refuse(int listener);

/* ---- the blocking client, for the CLI ---- */

struct net_client;

/* [worker] Connect to the local control socket. */
[[nodiscard]] int net_client_local(const char *path, struct net_client **ret, struct err *e);

/* [worker] Connect to @address by TLS with ALPN kedge-ctl/1, verifying the server against @ca_cert (paths of PEM files)
 * and that it is a node. Gives up @timeout after the call. */
[[nodiscard]] int net_client_tls(const char *address, const char *ca_cert, const char *cert, const char *key,
				 usec_t timeout, struct net_client **ret, struct err *e);

/* [worker] The same for bulk data: with the largest enum net_mss that the path delivers, instead of NET_MSS_MIN. */
[[nodiscard]] int net_client_tls_bulk(const char *address, const char *ca_cert, const char *cert, const char *key,
				      usec_t timeout, struct net_client **ret, struct err *e);

/* [worker] The same as net_client_tls() for HTTP, verifying that the server is a kedge-web of this CA. */
[[nodiscard]] int net_client_https(const char *address, const char *ca_cert, const char *cert, const char *key,
				   usec_t timeout, struct net_client **ret, struct err *e);

/* [worker] The socket, for poll(). Bytes may be buffered until net_client_recv() has timed out. */
int net_client_fd(const struct net_client *c);

/* [worker] Connect to @address by TLS-PSK with ALPN kedge-join/1 as token @id. @bind_host: local address, or NULL. */
[[nodiscard]] int net_client_join(const char *address, const char *bind_host, const char *id, const uint8_t secret[32],
				  usec_t timeout, struct net_client **ret, struct err *e);

/* [worker] Listen at @address until boottime @deadline, for a relay that leads to a node which accepts the token. */
[[nodiscard]] int net_client_join_relayed(const char *address, const char *id, const uint8_t secret[32],
					  usec_t deadline, struct net_client **ret, struct err *e);

/* [worker] Connect to @first, then to @second, and copy bytes between them until one closes or @timeout has passed. */
[[nodiscard]] int net_client_relay(const char *first, const char *second, usec_t timeout, struct err *e);

/* [worker] Send all of @p. 0 or a negative errno. */
[[nodiscard]] int net_client_send(struct net_client *c, const void *p, size_t n, struct err *e);

/* [worker] Wait until boottime @deadline for bytes; append them to @ret. Returns the count, 0 at the end of the stream,
 * -ETIMEDOUT, or another negative errno. */
[[nodiscard]] long net_client_recv(struct net_client *c, usec_t deadline, struct buf *ret, struct err *e);

/* NULL is allowed; returns NULL. */
struct net_client *net_client_close(struct net_client *c);

#endif
