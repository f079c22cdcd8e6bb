/* SPDX-License-Identifier: Apache-2.0
 * TLS 1.2 over memory, by mbedTLS. */
#include "net/tls.h"

#include "net/internal.h"

#include "proto/proto.h"
#include "base/storage/storage.h"

#include <errno.h>
#include <mbedtls/oid.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define CREDENTIAL_BYTES_MAX (4u << 20)

/* The best first. Between nodes the number is the highest cluster level that an end knows, and what is chosen is the
 * highest that both know. Levels below the lowest are named so that such a peer can be told why it gets no link. */
static const char *alpn_lists[TLS_PROTOCOLS][CLUSTER_LEVEL + 1] = {
	{"kedge-peer/23", "kedge-peer/22", "kedge-peer/21", "kedge-peer/20", "kedge-peer/19", "kedge-peer/18",
	 "kedge-peer/17", "kedge-peer/16", "kedge-peer/15", "kedge-peer/14", "kedge-peer/13", "kedge-peer/12",
	 "kedge-peer/11", "kedge-peer/10", "kedge-peer/9",  "kedge-peer/8",  "kedge-peer/7",  "kedge-peer/6",
	 "kedge-peer/5",  "kedge-peer/4",  "kedge-peer/3",  "kedge-peer/2",  "kedge-peer/1"},
	{"kedge-ctl/1"},
	{"kedge-join/1"},
	{"kedge-bulk/1"},
	{"http/1.1"},
	{"kedge-migrate/1"},
	{"kedge-snapshot/1"},
	{"kedge-fleet/1"}};

_Static_assert(CLUSTER_LEVEL == 23, "each level has its name above");

/* "kedge-peer/" and the like. */
static size_t family(const char *name)
{
	return strcspn(name, "/") + 1;
}

bool tls_is_protocol(enum tls_protocol protocol, const char *name, size_t n)
{
	const char *best = alpn_lists[protocol][0];

	if (protocol != TLS_PEER)
		return n == strlen(best) && memcmp(name, best, n) == 0;
	return n > family(best) && memcmp(name, best, family(best)) == 0;
}

/* Those that volume/link/record.c knows; the cheaper one first. */
static const int suites_bulk[] = {MBEDTLS_TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256,
				  MBEDTLS_TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384, 0};
static const int suites_psk[] = {MBEDTLS_TLS_ECDHE_PSK_WITH_CHACHA20_POLY1305_SHA256, 0};

/* ---- identities ---- */

static int load_failed(struct err *e, int rc, const char *what, const char *path)
{
	char text[128];

	tls_error(rc, text, sizeof text);
	return err_set(e, -EINVAL, "read the %s '%s': %s", what, path, text);
}

/* mbedTLS expects PEM text with its terminator, and DER without one. */
static int read_credential(const char *path, const char *what, struct buf *ret, struct err *e)
{
	static const char begin[] = "-----BEGIN ";
	struct err failure = {0};
	int rc = storage_file_read(NULL, path, CREDENTIAL_BYTES_MAX, ret, &failure);

	if (rc == -ENOKEY || rc == -EBADMSG)
		return err_set(e, -EINVAL, "read the %s: %s", what, failure.text);
	if (rc < 0)
		return err_set(e, -EINVAL, "read the %s '%s': %s", what, path, strerror(-rc));
	if (ret->len == 0 || memmem(ret->data, ret->len, begin, strlen(begin)))
		buf_append(ret, "", 1);
	return 0;
}

/* A certificate may share a protected file with its key. */
static int load_certificates(mbedtls_x509_crt *chain, const char *path, const char *what, struct err *e)
{
	struct buf file = {0};
	int rc = read_credential(path, what, &file, e);

	if (rc < 0)
		return rc;
	rc = mbedtls_x509_crt_parse(chain, file.data, file.len);
	storage_wipe(&file);
	return rc == 0 ? 0 : load_failed(e, rc, what, path);
}

static int load_key(mbedtls_pk_context *key, const char *path, struct err *e)
{
	struct buf file = {0};
	int rc = read_credential(path, "private key", &file, e);

	if (rc < 0)
		return rc;
	rc = mbedtls_pk_parse_key(key, file.data, file.len, NULL, 0);
	storage_wipe(&file);
	return rc == 0 ? 0 : load_failed(e, rc, "private key", path);
}

int tls_identity_load(struct tls_identity *id, const char *ca, const char *cert, const char *key, struct err *e)
{
	int rc;

	mbedtls_x509_crt_init(&id->ca);
	mbedtls_x509_crt_init(&id->cert);
	mbedtls_pk_init(&id->key);
	rc = load_certificates(&id->ca, ca, "CA certificate", e);
	if (rc == 0)
		rc = load_certificates(&id->cert, cert, "certificate", e);
	return rc < 0 ? rc : load_key(&id->key, key, e);
}

void tls_identity_free(struct tls_identity *id)
{
	mbedtls_x509_crt_free(&id->ca);
	mbedtls_x509_crt_free(&id->cert);
	mbedtls_pk_free(&id->key);
}

/* ---- sessions ---- */

static int bio_send(void *ctx, const unsigned char *p, size_t n)
{
	struct tls *t = ctx;

	buf_append(&t->out, p, n);
	return (int)n;
}

static int bio_recv(void *ctx, unsigned char *p, size_t n)
{
	struct tls *t = ctx;

	if (t->in.len == 0)
		return MBEDTLS_ERR_SSL_WANT_READ;
	if (n > t->in.len - t->in_used)
		n = t->in.len - t->in_used;
	memcpy(p, t->in.data + t->in_used, n);
	t->in_used += n;
	if (t->in_used == t->in.len) /* many small records, which the rest is not moved for each time */
		t->in.len = t->in_used = 0;
	return (int)n;
}

static int psk_cb(void *ctx, mbedtls_ssl_context *ssl, const unsigned char *id, size_t n)
{
	struct tls *t = ctx;

	if (!t->psk_known || n != strlen(t->psk_id) || memcmp(id, t->psk_id, n) != 0)
		return MBEDTLS_ERR_SSL_UNKNOWN_IDENTITY;
	return mbedtls_ssl_set_hs_psk(ssl, t->psk, sizeof t->psk);
}

/* ---- secrets, for whoever does the records himself ---- */

int tls_key_block(const struct tls *t, uint8_t *ret, size_t n)
{
	const struct tls_secrets *s = &t->secrets;

	if (!s->known)
		return -EPROTO;
	return mbedtls_ssl_tls_prf(s->prf, s->master, sizeof s->master, "key expansion", s->randoms, sizeof s->randoms,
				   ret, n) == 0
		       ? 0
		       : -EPROTO;
}

/* ---- setting up ---- */

static int configure_psk(struct tls *t, bool is_client)
{
	mbedtls_ssl_conf_ciphersuites(&t->conf, suites_psk);
	mbedtls_ssl_conf_authmode(&t->conf, MBEDTLS_SSL_VERIFY_NONE); /* the PSK is the proof of both ends */
	if (is_client)
		return mbedtls_ssl_conf_psk(&t->conf, t->psk, sizeof t->psk, (const unsigned char *)t->psk_id,
					    strlen(t->psk_id));
	mbedtls_ssl_conf_psk_cb(&t->conf, psk_cb, t);
	return 0;
}

static int configure_certificates(struct tls *t, struct tls_identity *id)
{
	mbedtls_ssl_conf_ciphersuites(&t->conf, tls_is_bulk(t->protocol) ? suites_bulk : tls_library_suites);
	mbedtls_ssl_conf_authmode(&t->conf, MBEDTLS_SSL_VERIFY_REQUIRED);
	return trust_configure(t, id);
}

static int configure(struct tls *t, bool is_client, struct tls_identity *id)
{
	int rc = mbedtls_ssl_config_defaults(&t->conf, is_client ? MBEDTLS_SSL_IS_CLIENT : MBEDTLS_SSL_IS_SERVER,
					     MBEDTLS_SSL_TRANSPORT_STREAM, MBEDTLS_SSL_PRESET_DEFAULT);

	if (rc != 0)
		return rc;
	tls_library_configure(&t->conf);
	rc = t->protocol == TLS_JOIN ? configure_psk(t, is_client) : configure_certificates(t, id);
	if (rc == 0)
		rc = mbedtls_ssl_conf_alpn_protocols(&t->conf, alpn_lists[t->protocol]);
	if (rc == 0)
		rc = mbedtls_ssl_setup(&t->ssl, &t->conf);
	if (rc == 0) /* other names are checked by tls_peer_identity() */
		rc = mbedtls_ssl_set_hostname(&t->ssl, t->protocol == TLS_HTTP ? NET_WEB_NAME : NULL);
	return rc;
}

int tls_init(struct tls *t, enum tls_protocol protocol, bool is_client, struct tls_identity *id, struct err *e)
{
	char text[128];
	int rc;

	CHECK((id == NULL) == (protocol == TLS_JOIN));
	t->protocol = protocol;
	t->is_client = is_client;
	mbedtls_ssl_init(&t->ssl);
	mbedtls_ssl_config_init(&t->conf);
	mbedtls_x509_crt_init(&t->trust.ca);
	mbedtls_x509_crt_init(&t->trust.cert);
	mbedtls_x509_crt_init(&t->trust.first_ca);
	rc = configure(t, is_client, id);
	if (rc != 0) {
		tls_error(rc, text, sizeof text);
		return err_set(e, -ENOMEM, "set up TLS: %s", text);
	}
	if (tls_is_bulk(protocol) || protocol == TLS_CTL)
		tls_library_export_secrets(t);
	mbedtls_ssl_set_bio(&t->ssl, t, bio_send, bio_recv, NULL);
	return 0;
}

void tls_pad_hello(struct tls *t)
{
#define PAD "padding-padding-padding-padding-padding-padding-pad"
	static const char name[] = PAD PAD PAD PAD PAD;

	_Static_assert(sizeof name - 1 == MBEDTLS_SSL_MAX_ALPN_NAME_LEN, "the longest name");
	CHECK(t->protocol == TLS_CTL || tls_is_bulk(t->protocol));
	t->padded_alpn[0] = alpn_lists[t->protocol][0];
	for (size_t i = 1; i <= TLS_PADDING_NAMES; i++)
		t->padded_alpn[i] = name;
	t->padded_alpn[1 + TLS_PADDING_NAMES] = NULL;
	CHECK(mbedtls_ssl_conf_alpn_protocols(&t->conf, t->padded_alpn) == 0);
}

void tls_free(struct tls *t)
{
	tls_records_free(t);
	mbedtls_ssl_free(&t->ssl);
	mbedtls_ssl_config_free(&t->conf);
	mbedtls_x509_crt_free(&t->trust.ca);
	mbedtls_x509_crt_free(&t->trust.cert);
	mbedtls_x509_crt_free(&t->trust.first_ca);
	buf_free(&t->in);
	buf_free(&t->out);
	explicit_bzero(t->psk, sizeof t->psk);
	explicit_bzero(&t->secrets, sizeof t->secrets);
}

/* The peer must have chosen one that we offered. */
static int check_alpn(struct tls *t, struct err *e)
{
	const char *const *offered = alpn_lists[t->protocol], *chosen = mbedtls_ssl_get_alpn_protocol(&t->ssl);

	for (size_t i = 0; chosen && offered[i]; i++)
		if (strcmp(chosen, offered[i]) == 0) {
			t->level = (unsigned)strtoul(chosen + family(chosen), NULL, 10);
			return 0;
		}
	return err_set(e, -EPROTO, "TLS handshake: the peer does not support %s", offered[0]);
}

int tls_handshake(struct tls *t, struct err *e)
{
	char text[128];
	bool is_locked = t->is_client && net_is_locked_alert(&t->in);
	int rc = mbedtls_ssl_handshake(&t->ssl);

	buf_consume(&t->in, t->in_used);
	t->in_used = 0;
	if (rc == 0 && t->protocol == TLS_CTL) {
		tls_records_begin(t);
		explicit_bzero(&t->secrets, sizeof t->secrets);
	}
	if (rc == 0)
		return check_alpn(t, e);
	if (rc == MBEDTLS_ERR_SSL_WANT_READ || rc == MBEDTLS_ERR_SSL_WANT_WRITE)
		return -EAGAIN;
	if (is_locked)
		return err_set(e, -ENOKEY, "the node is locked, and waits for its key providers");
	tls_error(rc, text, sizeof text);
	return err_set(e, -EPROTO, "TLS handshake: %s", text);
}

long tls_read(struct tls *t, uint8_t *p, size_t n)
{
	int rc;

	if (t->records)
		return tls_records_read(t, p, n);
	rc = mbedtls_ssl_read(&t->ssl, p, n);
	if (rc >= 0)
		return rc;
	if (rc == MBEDTLS_ERR_SSL_WANT_READ || rc == MBEDTLS_ERR_SSL_WANT_WRITE)
		return -EAGAIN;
	return rc == MBEDTLS_ERR_SSL_PEER_CLOSE_NOTIFY ? 0 : -EPROTO;
}

int tls_write(struct tls *t, const void *p, size_t n)
{
	const uint8_t *at = p;

	if (t->records)
		return tls_records_write(t, p, n);
	while (n > 0) {
		int rc = mbedtls_ssl_write(&t->ssl, at, n);

		if (rc <= 0)
			return -EPROTO;
		at += rc;
		n -= (size_t)rc;
	}
	return 0;
}

void tls_close_notify(struct tls *t)
{
	if (t->records)
		tls_records_close_notify(t);
	else
		(void)mbedtls_ssl_close_notify(&t->ssl);
}

/* ---- who is there ---- */

static bool name_part(const mbedtls_x509_name *name, const char *oid, size_t oid_n, char *ret, size_t size)
{
	for (; name; name = name->next) {
		if (name->oid.len != oid_n || memcmp(name->oid.p, oid, oid_n) != 0)
			continue;
		if (name->val.len >= size || memchr(name->val.p, 0, name->val.len))
			return false;
		memcpy(ret, name->val.p, name->val.len);
		ret[name->val.len] = '\0';
		return true;
	}
	return false;
}

static enum net_role role_of(const char *cn, const char **ret_rest)
{
	static const struct {
		const char *prefix;
		enum net_role role;
	} roles[] = {{"node:", NET_ROLE_NODE},         {"witness:", NET_ROLE_WITNESS},     {"admin:", NET_ROLE_ADMIN},
		     {"operator:", NET_ROLE_OPERATOR}, {"viewer:", NET_ROLE_VIEWER},       {"member:", NET_ROLE_MEMBER},
		     {"auditor:", NET_ROLE_AUDITOR},   {NET_LOGIN_PREFIX, NET_ROLE_MEMBER}};

	for (size_t i = 0; i < ARRAY_LEN(roles); i++)
		if (strncmp(cn, roles[i].prefix, strlen(roles[i].prefix)) == 0) {
			*ret_rest = cn + strlen(roles[i].prefix);
			return roles[i].role;
		}
	return NET_ROLE_NONE;
}

static bool parse_node(const char *text, struct net_identity *ret)
{
	char *end;
	unsigned long v;

	if (text[0] < '1' || text[0] > '9')
		return false;
	errno = 0;
	v = strtoul(text, &end, 10);
	if (errno || *end || v > UINT32_MAX)
		return false;
	ret->number = (uint32_t)v;
	ret->node = number_node(ret->number);
	return true;
}

/* Consume "ROLE:PROJECT:". */
static bool parse_grant(const char **text, struct net_grant *ret)
{
	size_t n;

	ret->role = role_of(*text, text);
	n = strcspn(*text, ":");
	if (ret->role < NET_ROLE_ADMIN || ret->role > NET_ROLE_VIEWER || n >= sizeof ret->project || !(*text)[n])
		return false;
	memcpy(ret->project, *text, n);
	*text += n + 1;
	return name_is_valid(ret->project);
}

static int identity_of(const mbedtls_x509_crt *cert, struct net_identity *ret)
{
	struct net_identity id = {0};
	char cn[NET_COMMON_NAME_BYTES_MAX];
	const char *rest;

	if (!cert ||
	    !name_part(&cert->subject, MBEDTLS_OID_AT_CN, MBEDTLS_OID_SIZE(MBEDTLS_OID_AT_CN), cn, sizeof cn) ||
	    !name_part(&cert->subject, MBEDTLS_OID_AT_ORGANIZATION, MBEDTLS_OID_SIZE(MBEDTLS_OID_AT_ORGANIZATION),
		       id.cluster, sizeof id.cluster))
		return -EACCES;
	id.role = role_of(cn, &rest);
	if (id.role == NET_ROLE_MEMBER && strncmp(cn, NET_LOGIN_PREFIX, strlen(NET_LOGIN_PREFIX)) != 0 &&
	    !parse_grant(&rest, &id.grant))
		return -EACCES;
	if (id.role == NET_ROLE_NONE || strlen(rest) >= sizeof id.name)
		return -EACCES;
	if ((id.role == NET_ROLE_NODE || id.role == NET_ROLE_WITNESS) && !parse_node(rest, &id))
		return -EACCES;
	memcpy(id.name, rest, strlen(rest) + 1);
	if (trust_key_id(&cert->pk, id.proof.key) < 0)
		return -EACCES;
	*ret = id;
	return 0;
}

bool net_identity_is_login(const struct net_identity *id)
{
	return id->role == NET_ROLE_MEMBER && id->grant.role == NET_ROLE_NONE;
}

int tls_peer_identity(const struct tls *t, struct net_identity *ret)
{
	int rc = identity_of(mbedtls_ssl_get_peer_cert(&t->ssl), ret);

	if (rc < 0)
		return rc;
	memcpy(ret->proof.ca_id, t->trust.ca_id, sizeof t->trust.ca_id);
	return net_trust_holds(ret) ? 0 : -EACCES; /* it may have changed during the handshake */
}

int tls_certificate_identity(const mbedtls_x509_crt *cert, struct net_identity *ret)
{
	return identity_of(cert, ret);
}

int tls_identity_self(const struct tls_identity *id, struct net_identity *ret)
{
	return identity_of(&id->cert, ret);
}

bool net_pki_is_witness(const char *cert)
{
	struct net_identity id = {0};
	mbedtls_x509_crt parsed;

	mbedtls_x509_crt_init(&parsed);
	if (mbedtls_x509_crt_parse_file(&parsed, cert) == 0)
		(void)identity_of(&parsed, &id);
	mbedtls_x509_crt_free(&parsed);
	return id.role == NET_ROLE_WITNESS;
}
