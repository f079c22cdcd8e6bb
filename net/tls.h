/* SPDX-License-Identifier: Apache-2.0
 * TLS 1.2 over memory: bytes of the wire go in and come out, mbedTLS sees no socket.
 */
#ifndef KEDGE_NET_TLS_H
#define KEDGE_NET_TLS_H

#include "net/net.h"
#include "net/tls_library.h"

/* What a session speaks; each has its own rule about who is let in. */
enum tls_protocol {
	TLS_PEER,
	TLS_CTL,
	TLS_JOIN,
	TLS_BULK,
	TLS_HTTP,
	TLS_MIGRATE,
	TLS_SNAPSHOT,
	TLS_FLEET,
	TLS_PROTOCOLS
};

/* Another process does the records of these, with the keys of the handshake. */
static inline bool tls_is_bulk(enum tls_protocol protocol)
{
	return protocol == TLS_BULK || protocol == TLS_MIGRATE || protocol == TLS_SNAPSHOT;
}

/* Is this name in a ClientHello one of @protocol's, of whatever level? */
bool tls_is_protocol(enum tls_protocol protocol, const char *name, size_t n);

/* Certificates and key of this end. Not shared between threads without the caller's lock: mbedTLS caches inside keys.
 */
struct tls_identity {
	mbedtls_x509_crt ca;
	mbedtls_x509_crt cert;
	mbedtls_pk_context key;
};

/* What the keys of a session are derived from, and how (RFC 5246, section 6.3). A secret. */
struct tls_secrets {
	bool known;
	mbedtls_tls_prf_types prf;
	uint8_t master[48];
	uint8_t randoms[64]; /* the server's, the client's */
};

/* What a session has taken from struct net_trust. */
struct tls_trust {
	mbedtls_x509_crt ca, cert, first_ca; /* may be empty */
	mbedtls_x509_crt *root;              /* the cluster's first CA, here or in the identity */
	char ca_id[NET_KEY_ID_BYTES];
	uint32_t flags_so_far; /* of the verification of the peer's chain */
};

#define TLS_PADDING_NAMES 37 /* of 256 bytes each: more than a jumbo frame of 9216 bytes */

struct tls {
	mbedtls_ssl_context ssl;
	mbedtls_ssl_config conf;
	enum tls_protocol protocol;
	bool is_client;
	struct tls_records *records; /* NULL: mbedTLS does them */
	unsigned level;              /* TLS_PEER, after the handshake: the highest cluster level that both ends know */
	struct buf in;               /* from the wire */
	size_t in_used; /* of that, what mbedTLS has read; 0 after each tls_handshake(), or when it has read all */
	struct buf out; /* for the wire */
	char psk_id[40];
	uint8_t psk[32];
	bool psk_known; /* psk belongs to psk_id */
	struct tls_trust trust;
	struct tls_secrets secrets; /* TLS_BULK: from the handshake on; TLS_CTL: during it */
	const char *padded_alpn[1 + TLS_PADDING_NAMES + 1];
};

/* [any] Call once per process before anything else here. */
void tls_global_init(void);

/* [worker] Read the three PEM files. */
[[nodiscard]] int tls_identity_load(struct tls_identity *id, const char *ca, const char *cert, const char *key,
				    struct err *e);
void tls_identity_free(struct tls_identity *id);

/* [any] Who this end is. -EACCES when its own certificate names no role. */
[[nodiscard]] int tls_identity_self(const struct tls_identity *id, struct net_identity *ret);

/* [any] The same for any certificate, which the caller has verified. */
[[nodiscard]] int tls_certificate_identity(const mbedtls_x509_crt *cert, struct net_identity *ret);

/* [any] One end of a session. @id is NULL for TLS_JOIN, whose client sets psk_id, psk and psk_known before; the server
 * sets them once it has seen the client's identity. @id must outlive @t. */
[[nodiscard]] int tls_init(struct tls *t, enum tls_protocol protocol, bool is_client, struct tls_identity *id,
			   struct err *e);
void tls_free(struct tls *t);

/* [any] Make the ClientHello longer than a full-size segment, so that it probes the path (blocking_probe()). The
 * padding consists of ALPN names, which every server ignores. For TLS_CTL and TLS_BULK clients, before the handshake.
 */
void tls_pad_hello(struct tls *t);

/* [any] One at a time per session, and per identity. 0: done. -EAGAIN: more bytes are needed. Else it failed: what is
 * in out (an alert) is for the peer. */
[[nodiscard]] int tls_handshake(struct tls *t, struct err *e);

/* [any] Plain bytes: the count, -EAGAIN, 0 at the end, -EPROTO. */
[[nodiscard]] long tls_read(struct tls *t, uint8_t *p, size_t n);

/* [any] Encrypt all of @p into out. -EPROTO. */
[[nodiscard]] int tls_write(struct tls *t, const void *p, size_t n);
void tls_close_notify(struct tls *t);

/* [any] Who is at the other end, after the handshake. -EACCES when its certificate names no role. */
[[nodiscard]] int tls_peer_identity(const struct tls *t, struct net_identity *ret);

/* [any] The first @n bytes of the key block of a TLS_BULK session, after the handshake. -EPROTO. */
[[nodiscard]] int tls_key_block(const struct tls *t, uint8_t *ret, size_t n);

/* [any] mbedTLS's words for @code. */
void tls_error(int code, char *ret, size_t size);

/* [any] bulk.c: the keys of an AES-GCM session that has sent and read nothing since its handshake. -EPROTO. */
[[nodiscard]] int tls_export_keys(const struct tls *t, node_id_t peer, struct bulk_handover *ret, struct err *e);

/* ---- the faster record layer (records.c) ---- */

/* [any] A TLS_CTL client asks for it before the handshake, if this program has it. */
void tls_records_request(struct tls *t);

/* [any] Set t->records at the end of the handshake, if possible. The others then replace mbedTLS's functions. */
void tls_records_begin(struct tls *t);
long tls_records_read(struct tls *t, uint8_t *p, size_t n);
int tls_records_write(struct tls *t, const void *p, size_t n);
void tls_records_close_notify(struct tls *t);
void tls_records_free(struct tls *t);

/* ---- whom to accept (trust.c) ---- */

/* [any] Give @t its CA, its own certificate and the rule. Returns a code of mbedTLS. */
[[nodiscard]] int trust_configure(struct tls *t, struct tls_identity *id);

/* [any] A verification callback that clears the flags of the dates that do not matter. */
int trust_dates_cb(void *unused, mbedtls_x509_crt *cert, int depth, uint32_t *flags);

/* [any] -EINVAL. */
[[nodiscard]] int trust_key_id(const mbedtls_pk_context *key, char ret[NET_KEY_ID_BYTES]);

/* ---- reading what is sent in the clear (hello.c) ---- */

/* [any] Which protocol does the ClientHello at @p ask for? -EAGAIN: more bytes are needed. -EBADMSG: no ClientHello.
 * -ENOPROTOOPT: none of ours. RFC 5246, 7.4.1.2; RFC 7301. */
[[nodiscard]] int hello_protocol(const uint8_t *p, size_t n, enum tls_protocol *ret);

/* [any] The PSK identity in the ClientKeyExchange at @p. Errors as above. RFC 4279, section 2. */
[[nodiscard]] int hello_psk_identity(const uint8_t *p, size_t n, char *ret, size_t size);

#endif
