/* SPDX-License-Identifier: Apache-2.0
 * The rule by which every TLS protocol accepts a certificate. */
#include "net/tls.h"

#include <errno.h>
#include <pthread.h>
#include <string.h>

#define PUBLIC_KEY_BYTES_MAX 2048
#define BAD_DATES            ((uint32_t)(MBEDTLS_X509_BADCERT_FUTURE | MBEDTLS_X509_BADCERT_EXPIRED))

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static struct net_trust current;

void net_trust_set(const struct net_trust *trust)
{
	CHECK(trust->n_pins <= NODES_MAX);
	CHECK(pthread_mutex_lock(&lock) == 0);
	current = *trust;
	CHECK(pthread_mutex_unlock(&lock) == 0);
}

void net_trust_get(struct net_trust *ret)
{
	CHECK(pthread_mutex_lock(&lock) == 0);
	*ret = current;
	CHECK(pthread_mutex_unlock(&lock) == 0);
}

int trust_key_id(const mbedtls_pk_context *key, char ret[NET_KEY_ID_BYTES])
{
	unsigned char der[PUBLIC_KEY_BYTES_MAX];
	int n = mbedtls_pk_write_pubkey_der((mbedtls_pk_context *)key, der, sizeof der);
	char hex[DIGEST_BYTES_MAX];
	struct net_digest *digest;

	if (n <= 0)
		return -EINVAL;
	digest = net_digest_new();
	net_digest_add(digest, der + sizeof der - n, (size_t)n);
	net_digest_end(digest, hex);
	(void)net_digest_free(digest);
	memcpy(ret, hex, NET_KEY_ID_BYTES - 1);
	ret[NET_KEY_ID_BYTES - 1] = '\0';
	return 0;
}

enum standing { REFUSED, PINNED, NEEDS_CA };

/* C1, C2 */
static enum standing standing_of(const struct net_identity *id)
{
	enum standing ret = NEEDS_CA;

	CHECK(pthread_mutex_lock(&lock) == 0);
	if (current.is_set && (!current.ca_id[0] || strcmp(current.ca_id, id->proof.ca_id) != 0))
		ret = REFUSED;
	for (const struct net_pin *pin = current.pins; pin < current.pins + current.n_pins; pin++)
		if (id->number && pin->number == id->number)
			ret = pin->is_witness == (id->role == NET_ROLE_WITNESS) && strcmp(pin->key, id->proof.key) == 0
				      ? PINNED
				      : REFUSED;
	CHECK(pthread_mutex_unlock(&lock) == 0);
	return ret;
}

bool net_trust_holds(const struct net_identity *id)
{
	return standing_of(id) != REFUSED;
}

/* A node without a clock battery boots in 1970, so no certificate is refused for not being valid yet. */
int trust_dates_cb(void *unused, mbedtls_x509_crt *cert, int depth, uint32_t *flags)
{
	struct net_identity id;
	bool is_user = depth == 0 && tls_certificate_identity(cert, &id) == 0 && id.number == 0;

	(void)unused;
	*flags &= ~(is_user ? (uint32_t)MBEDTLS_X509_BADCERT_FUTURE : BAD_DATES);
	return 0;
}

static bool has_signed(mbedtls_x509_crt *ca, mbedtls_x509_crt *cert)
{
	uint32_t flags;

	return mbedtls_x509_crt_verify(cert, ca, NULL, NULL, &flags, trust_dates_cb, NULL) == 0;
}

/* Without the rest of its chain, which mbedTLS would trust as well. */
static bool copy_alone(const mbedtls_x509_crt *cert, mbedtls_x509_crt *ret)
{
	return cert && mbedtls_x509_crt_parse_der(ret, cert->raw.p, cert->raw.len) == 0;
}

/* C7. The links are verified separately, because a CA's certificate has a path length of zero. */
static bool descends_from(mbedtls_x509_crt *root, const mbedtls_x509_crt *chain)
{
	mbedtls_x509_crt leaf, cross;
	bool ret;

	mbedtls_x509_crt_init(&leaf);
	mbedtls_x509_crt_init(&cross);
	ret = copy_alone(chain, &leaf) &&
	      ((copy_alone(chain->next, &cross) && has_signed(root, &cross) && has_signed(&cross, &leaf)) ||
	       has_signed(root, &leaf));
	mbedtls_x509_crt_free(&leaf);
	mbedtls_x509_crt_free(&cross);
	return ret;
}

/* mbedTLS calls this for the issuers first, and the peer's own certificate decides for the whole chain. */
static int verify_cb(void *ctx, mbedtls_x509_crt *cert, int depth, uint32_t *flags)
{
	struct tls_trust *trust = ctx;
	struct net_identity id = {0};
	enum standing standing;

	(void)trust_dates_cb(NULL, cert, depth, flags);
	trust->flags_so_far |= *flags;
	*flags = depth > 0 ? 0 : trust->flags_so_far;
	if (depth > 0)
		return 0;
	(void)tls_certificate_identity(cert, &id); /* one without a role is refused after the handshake */
	memcpy(id.proof.ca_id, trust->ca_id, NET_KEY_ID_BYTES);
	standing = standing_of(&id);
	if (standing == REFUSED)
		*flags |= MBEDTLS_X509_BADCERT_NOT_TRUSTED;
	else if (standing == PINNED && *flags != 0 && descends_from(trust->root, cert))
		*flags = 0;
	return 0;
}

/* @own is empty; NULL: @pem is no certificate. */
static mbedtls_x509_crt *choose(const char *pem, mbedtls_x509_crt *own, mbedtls_x509_crt *from_file)
{
	if (!pem[0])
		return from_file;
	return mbedtls_x509_crt_parse(own, (const unsigned char *)pem, strlen(pem) + 1) == 0 ? own : NULL;
}

int trust_configure(struct tls *t, struct tls_identity *id)
{
	mbedtls_x509_crt *ca, *cert;
	struct net_trust trust;

	net_trust_get(&trust);
	memcpy(t->trust.ca_id, trust.ca_id, sizeof trust.ca_id);
	ca = choose(trust.ca, &t->trust.ca, &id->ca);
	cert = choose(trust.cert, &t->trust.cert, &id->cert);
	t->trust.root = choose(trust.first_ca, &t->trust.first_ca, ca);
	t->trust.flags_so_far = 0;
	if (!ca || !cert || !t->trust.root)
		return MBEDTLS_ERR_X509_INVALID_FORMAT;
	mbedtls_ssl_conf_verify(&t->conf, verify_cb, &t->trust);
	mbedtls_ssl_conf_ca_chain(&t->conf, ca, NULL);
	return cert->raw.p ? mbedtls_ssl_conf_own_cert(&t->conf, cert, &id->key) : 0;
}
