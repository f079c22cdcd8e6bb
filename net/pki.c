/* SPDX-License-Identifier: Apache-2.0
 * The cluster's own certificates: P-256 keys, requests, and a CA that any full node can sign with. */
#include "net/x509.h"

#include "base/codec.h"
#include "base/crypto.h"

#include <arpa/inet.h>
#include <errno.h>
#include <mbedtls/oid.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#define PEM_BYTES_MAX   8192
#define NOT_BEFORE      "20200101000000" /* nodes without a clock battery boot in 1970, others a little behind */
#define BUILD_TIME_MIN  1767225600       /* 2026-01-01: no certificate is signed before */
#define SECONDS_PER_DAY 86400
#define SERIAL_BYTES    16
#define WEB_DAYS        800 /* Apple's clients refuse more than 825 */
#define WEB_RENEW       (USEC_PER_SEC * 30 * SECONDS_PER_DAY)

static int failed(struct err *e, int rc, const char *what)
{
	char text[128];

	tls_error(rc, text, sizeof text);
	return err_set(e, -EINVAL, "%s: %s", what, text);
}

/* PEM parsers count the terminating zero. */
static void terminated(const struct buf *pem, struct buf *ret)
{
	buf_append(ret, pem->data, pem->len);
	buf_append(ret, "", 1);
}

int x509_parse_key(mbedtls_pk_context *key, const struct buf *pem)
{
	struct buf text = {0};
	int rc;

	terminated(pem, &text);
	rc = mbedtls_pk_parse_key(key, text.data, text.len, NULL, 0);
	explicit_bzero(text.data, text.len);
	buf_free(&text);
	return rc;
}

int x509_parse_cert(mbedtls_x509_crt *cert, const struct buf *pem)
{
	struct buf text = {0};
	int rc;

	terminated(pem, &text);
	rc = mbedtls_x509_crt_parse(cert, text.data, text.len);
	buf_free(&text);
	return rc;
}

static int parse_request(mbedtls_x509_csr *csr, const struct buf *pem)
{
	struct buf text = {0};
	int rc;

	terminated(pem, &text);
	rc = mbedtls_x509_csr_parse(csr, text.data, text.len);
	buf_free(&text);
	return rc;
}

static int write_key(mbedtls_pk_context *key, struct buf *ret)
{
	unsigned char pem[PEM_BYTES_MAX];
	int rc = mbedtls_pk_write_key_pem(key, pem, sizeof pem);

	if (rc == 0)
		buf_append(ret, pem, strlen((char *)pem));
	explicit_bzero(pem, sizeof pem);
	return rc;
}

/* A positive random number, as X.509 wants serials. */
static int set_serial(mbedtls_x509write_cert *w)
{
	unsigned char serial[SERIAL_BYTES];

	random_bytes(serial, sizeof serial);
	serial[0] = (unsigned char)((serial[0] & 0x7f) | 0x40);
	return tls_library_set_serial(w, serial, sizeof serial);
}

static int add_server_extensions(mbedtls_x509write_cert *w, const struct buf *alt_names)
{
	static const unsigned char server_auth[] = "\x30\x0a\x06\x08" MBEDTLS_OID_SERVER_AUTH;
	int rc = mbedtls_x509write_crt_set_extension(w, MBEDTLS_OID_SUBJECT_ALT_NAME,
						     MBEDTLS_OID_SIZE(MBEDTLS_OID_SUBJECT_ALT_NAME), 0, alt_names->data,
						     alt_names->len);

	if (rc != 0)
		return rc;
	return mbedtls_x509write_crt_set_extension(w, MBEDTLS_OID_EXTENDED_KEY_USAGE,
						   MBEDTLS_OID_SIZE(MBEDTLS_OID_EXTENDED_KEY_USAGE), 0, server_auth,
						   sizeof server_auth - 1);
}

static int fill_in(mbedtls_x509write_cert *w, const struct statement *s)
{
	int rc;

	mbedtls_x509write_crt_set_version(w, MBEDTLS_X509_CRT_VERSION_3);
	mbedtls_x509write_crt_set_md_alg(w, MBEDTLS_MD_SHA256);
	mbedtls_x509write_crt_set_subject_key(w, s->subject_key);
	mbedtls_x509write_crt_set_issuer_key(w, s->issuer_key);
	rc = mbedtls_x509write_crt_set_subject_name(w, s->subject);
	if (rc == 0)
		rc = mbedtls_x509write_crt_set_issuer_name(w, s->issuer);
	if (rc == 0)
		rc = mbedtls_x509write_crt_set_validity(w, s->not_before ? s->not_before : NOT_BEFORE, s->not_after);
	if (rc == 0)
		rc = set_serial(w);
	if (rc == 0)
		rc = mbedtls_x509write_crt_set_basic_constraints(w, s->is_ca, s->is_ca ? 0 : -1);
	if (rc == 0)
		rc = mbedtls_x509write_crt_set_subject_key_identifier(w);
	if (rc == 0)
		rc = mbedtls_x509write_crt_set_authority_key_identifier(w);
	if (rc == 0)
		rc = mbedtls_x509write_crt_set_key_usage(w, s->is_ca ? MBEDTLS_X509_KU_KEY_CERT_SIGN
								     : MBEDTLS_X509_KU_DIGITAL_SIGNATURE);
	return rc;
}

int x509_issue(const struct statement *s, struct buf *ret)
{
	unsigned char pem[PEM_BYTES_MAX];
	mbedtls_x509write_cert w;
	int rc;

	mbedtls_x509write_crt_init(&w);
	rc = fill_in(&w, s);
	if (rc == 0 && s->alt_names)
		rc = add_server_extensions(&w, s->alt_names);
	if (rc == 0)
		rc = mbedtls_x509write_crt_pem(&w, pem, sizeof pem);
	if (rc == 0)
		buf_append(ret, pem, strlen((char *)pem));
	mbedtls_x509write_crt_free(&w);
	return rc;
}

int net_pki_make_ca(const char *cluster, struct buf *ret_key, struct buf *ret_cert, struct err *e)
{
	struct buf key_pem = {0}, cert_pem = {0};
	char name[96];
	mbedtls_pk_context key;
	struct statement s = {name, name, CA_NOT_AFTER, &key, &key, .is_ca = true};
	int rc;

	tls_global_init();
	(void)snprintf(name, sizeof name, "CN=ca,O=%s", cluster);
	mbedtls_pk_init(&key);
	rc = tls_library_new_key(&key);
	if (rc == 0)
		rc = write_key(&key, &key_pem);
	if (rc == 0)
		rc = x509_issue(&s, &cert_pem);
	mbedtls_pk_free(&key);
	if (rc != 0) {
		buf_free(&key_pem);
		buf_free(&cert_pem);
		return failed(e, rc, "create the CA");
	}
	*ret_key = key_pem;
	*ret_cert = cert_pem;
	return 0;
}

static int write_request(mbedtls_pk_context *key, const char *name, struct buf *ret)
{
	unsigned char pem[PEM_BYTES_MAX];
	mbedtls_x509write_csr w;
	int rc;

	mbedtls_x509write_csr_init(&w);
	mbedtls_x509write_csr_set_md_alg(&w, MBEDTLS_MD_SHA256);
	mbedtls_x509write_csr_set_key(&w, key);
	rc = mbedtls_x509write_csr_set_subject_name(&w, name);
	if (rc == 0)
		rc = mbedtls_x509write_csr_pem(&w, pem, sizeof pem);
	if (rc == 0)
		buf_append(ret, pem, strlen((char *)pem));
	mbedtls_x509write_csr_free(&w);
	return rc;
}

int net_pki_make_request(const char *common_name, struct buf *ret_key, struct buf *ret_csr, struct err *e)
{
	struct buf key_pem = {0}, csr_pem = {0};
	mbedtls_pk_context key;
	char name[NET_COMMON_NAME_BYTES_MAX + 4];
	int rc;

	tls_global_init();
	(void)snprintf(name, sizeof name, "CN=%s", common_name);
	mbedtls_pk_init(&key);
	rc = tls_library_new_key(&key);
	if (rc == 0)
		rc = write_key(&key, &key_pem);
	if (rc == 0)
		rc = write_request(&key, name, &csr_pem);
	mbedtls_pk_free(&key);
	if (rc != 0) {
		buf_free(&key_pem);
		buf_free(&csr_pem);
		return failed(e, rc, "create a certificate request");
	}
	*ret_key = key_pem;
	*ret_csr = csr_pem;
	return 0;
}

/* The request proves that its maker holds the key. */
static int check_request(mbedtls_x509_csr *csr, struct err *e)
{
	const mbedtls_x509_buf *signature = tls_library_signature(csr);
	unsigned char hash[32];
	int rc;

	if (!tls_library_is_elliptic(&csr->pk) || mbedtls_pk_get_bitlen(&csr->pk) != 256)
		return err_set(e, -EINVAL, "certificate request: the key is not a P-256 key");
	crypto_sha256(csr->cri.p, csr->cri.len, hash);
	rc = mbedtls_pk_verify(&csr->pk, MBEDTLS_MD_SHA256, hash, sizeof hash, signature->p, signature->len);
	return rc == 0 ? 0 : failed(e, rc, "certificate request: verify the signature");
}

static void format_time(time_t seconds, char ret[16])
{
	struct tm tm;

	CHECK(gmtime_r(&seconds, &tm) != NULL);
	CHECK(strftime(ret, 16, "%Y%m%d%H%M%S", &tm) == 14);
}

void x509_validity_end(unsigned days, char ret[16])
{
	time_t now = (time_t)(clock_wall() / USEC_PER_SEC);

	if (now < BUILD_TIME_MIN)
		now = BUILD_TIME_MIN;
	format_time(now + (time_t)days * SECONDS_PER_DAY, ret);
}

struct signing {
	mbedtls_pk_context key;
	mbedtls_x509_crt ca;
	mbedtls_x509_csr csr;
};

static int sign(struct signing *g, const char *common_name, const char *cluster, const char *not_after, struct buf *ret,
		struct err *e)
{
	char subject[200], issuer[200];
	struct statement s = {subject, issuer, not_after, &g->csr.pk, &g->key, .is_ca = false};
	int rc = check_request(&g->csr, e);

	if (rc < 0)
		return rc;
	(void)snprintf(subject, sizeof subject, "CN=%s,O=%s", common_name, cluster);
	(void)snprintf(issuer, sizeof issuer, "CN=ca,O=%s", cluster);
	rc = x509_issue(&s, ret);
	return rc == 0 ? 0 : failed(e, rc, "sign the certificate");
}

static int sign_until(const struct buf *ca_key, const struct buf *ca_cert, const struct buf *csr_pem,
		      const char *common_name, const char *cluster, const char *not_after, struct buf *ret_cert,
		      struct err *e)
{
	struct signing g;
	int rc;

	tls_global_init();
	mbedtls_pk_init(&g.key);
	mbedtls_x509_crt_init(&g.ca);
	mbedtls_x509_csr_init(&g.csr);
	rc = x509_parse_key(&g.key, ca_key);
	if (rc == 0)
		rc = x509_parse_cert(&g.ca, ca_cert);
	if (rc != 0)
		rc = failed(e, rc, "read the CA");
	else if ((rc = parse_request(&g.csr, csr_pem)) != 0)
		rc = failed(e, rc, "read the certificate request");
	else
		rc = sign(&g, common_name, cluster, not_after, ret_cert, e);
	mbedtls_x509_csr_free(&g.csr);
	mbedtls_x509_crt_free(&g.ca);
	mbedtls_pk_free(&g.key);
	return rc;
}

int net_pki_sign(const struct buf *ca_key, const struct buf *ca_cert, const struct buf *csr_pem,
		 const char *common_name, const char *cluster, unsigned days, struct buf *ret_cert, struct err *e)
{
	char not_after[16];

	x509_validity_end(days, not_after);
	return sign_until(ca_key, ca_cert, csr_pem, common_name, cluster, not_after, ret_cert, e);
}

int net_pki_sign_login(const struct buf *ca_key, const struct buf *ca_cert, const struct buf *csr_pem, const char *name,
		       const char *cluster, usec_t expires, struct buf *ret_cert, struct err *e)
{
	char common_name[NET_COMMON_NAME_BYTES_MAX], not_after[16];

	(void)snprintf(common_name, sizeof common_name, NET_LOGIN_PREFIX "%s", name);
	format_time((time_t)(expires / USEC_PER_SEC), not_after);
	return sign_until(ca_key, ca_cert, csr_pem, common_name, cluster, not_after, ret_cert, e);
}

int net_pki_fingerprint(const struct buf *cert_pem, char ret[65], struct err *e)
{
	mbedtls_x509_crt cert;
	unsigned char hash[32];
	int rc;

	mbedtls_x509_crt_init(&cert);
	rc = x509_parse_cert(&cert, cert_pem);
	if (rc == 0)
		crypto_sha256(cert.raw.p, cert.raw.len, hash);
	mbedtls_x509_crt_free(&cert);
	if (rc != 0)
		return failed(e, rc, "read the certificate");
	hex_encode(hash, sizeof hash, ret);
	return 0;
}

/* ---- HTTPS ---- */

static usec_t time_of(const mbedtls_x509_time *t)
{
	struct tm tm = {.tm_year = t->year - 1900,
			.tm_mon = t->mon - 1,
			.tm_mday = t->day,
			.tm_hour = t->hour,
			.tm_min = t->min,
			.tm_sec = t->sec};
	time_t seconds = timegm(&tm);

	return seconds > 0 ? (usec_t)seconds * USEC_PER_SEC : 0;
}

usec_t x509_expiry_of(const mbedtls_x509_crt *cert)
{
	return time_of(&cert->valid_to);
}

static bool has_same_public_key(const mbedtls_pk_context *a, const mbedtls_pk_context *b)
{
	char ids[2][NET_KEY_ID_BYTES];

	return trust_key_id(a, ids[0]) == 0 && trust_key_id(b, ids[1]) == 0 && strcmp(ids[0], ids[1]) == 0;
}

/* mbedtls_pk_check_pair() of 4.1.0 refuses every RSA pair. */
static bool is_pair(mbedtls_x509_crt *cert, const struct buf *key_pem)
{
	mbedtls_pk_context key;
	bool is;

	mbedtls_pk_init(&key);
	is = x509_parse_key(&key, key_pem) == 0 && has_same_public_key(&cert->pk, &key) &&
	     (!tls_library_is_elliptic(&key) || mbedtls_pk_check_pair(&cert->pk, &key) == 0);
	mbedtls_pk_free(&key);
	return is;
}

int net_pki_inspect(const struct buf *cert_pem, const struct buf *key_pem, usec_t *ret_expires, struct err *e)
{
	mbedtls_x509_crt cert;
	int rc = 0;

	tls_global_init();
	mbedtls_x509_crt_init(&cert);
	if (x509_parse_cert(&cert, cert_pem) != 0)
		rc = err_set(e, -EINVAL, "the certificate must be a PEM chain with RSA or ECDSA keys");
	else if (key_pem && !is_pair(&cert, key_pem))
		rc = err_set(e, -EINVAL, "the private key must be the certificate's own, as unencrypted PEM");
	else
		*ret_expires = x509_expiry_of(&cert);
	mbedtls_x509_crt_free(&cert);
	return rc;
}

bool x509_is_issued_by(mbedtls_x509_crt *cert, const struct buf *ca_cert, uint32_t ignored)
{
	mbedtls_x509_crt ca;
	uint32_t flags = UINT32_MAX;

	mbedtls_x509_crt_init(&ca);
	if (x509_parse_cert(&ca, ca_cert) == 0)
		(void)mbedtls_x509_crt_verify(cert, &ca, NULL, NULL, &flags, trust_dates_cb, NULL);
	mbedtls_x509_crt_free(&ca);
	return (flags & ~ignored) == 0;
}

int net_pki_identify(const struct buf *ca_cert, const uint8_t *der, size_t n, struct net_identity *ret,
		     usec_t *ret_expires)
{
	mbedtls_x509_crt cert;
	int rc = -EACCES;

	mbedtls_x509_crt_init(&cert);
	if (n > 0 && mbedtls_x509_crt_parse_der(&cert, der, n) == 0 && x509_is_issued_by(&cert, ca_cert, 0))
		rc = tls_certificate_identity(&cert, ret);
	if (rc == 0)
		*ret_expires = x509_expiry_of(&cert);
	mbedtls_x509_crt_free(&cert);
	return rc;
}

static void der_append(struct buf *b, uint8_t tag, const void *p, size_t n)
{
	const uint8_t length[] = {n > 0xff ? 0x82 : 0x81, (uint8_t)(n >> 8), (uint8_t)n};

	buf_append(b, &tag, 1);
	if (n > 0x7f)
		buf_append(b, length, n > 0xff ? 2 : 1);
	buf_append(b, &length[2], 1);
	buf_append(b, p, n);
}

/* RFC 5280, 4.2.1.6. mbedTLS 2.28 cannot write this extension itself. */
static void encode_alt_names(const char *const *names, struct buf *ret)
{
	enum { DNS_NAME = 0x82, IP_ADDRESS = 0x87, SEQUENCE = 0x30 };
	struct buf list = {0};
	uint8_t ip[16];

	der_append(&list, DNS_NAME, NET_WEB_NAME, strlen(NET_WEB_NAME));
	for (; *names; names++) {
		if (inet_pton(AF_INET, *names, ip) == 1)
			der_append(&list, IP_ADDRESS, ip, 4);
		else if (inet_pton(AF_INET6, *names, ip) == 1)
			der_append(&list, IP_ADDRESS, ip, 16);
		else
			der_append(&list, DNS_NAME, *names, strlen(*names));
	}
	der_append(ret, SEQUENCE, list.data, list.len);
	buf_free(&list);
}

/* Returns whether @cert was issued by a clock that was ahead. A clock that is obviously behind proves nothing. */
static bool is_from_the_future(const mbedtls_x509_crt *cert)
{
	return clock_wall() >= BUILD_TIME_MIN * USEC_PER_SEC && time_of(&cert->valid_from) > clock_wall();
}

static bool is_current(const struct buf *ca_cert, const struct buf *alt_names, const struct buf *key_pem,
		       const struct buf *cert_pem)
{
	mbedtls_x509_crt cert;
	bool is;

	mbedtls_x509_crt_init(&cert);
	is = x509_parse_cert(&cert, cert_pem) == 0 &&
	     memmem(cert.raw.p, cert.raw.len, alt_names->data, alt_names->len) &&
	     x509_expiry_of(&cert) > clock_wall() + WEB_RENEW && !is_from_the_future(&cert) &&
	     is_pair(&cert, key_pem) && (!ca_cert || x509_is_issued_by(&cert, ca_cert, 0));
	mbedtls_x509_crt_free(&cert);
	return is;
}

/* Valid from the day before, for clients whose clocks are behind. */
static void validity_start(char ret[16])
{
	time_t now = (time_t)(clock_wall() / USEC_PER_SEC);
	struct tm tm;

	now = (now < BUILD_TIME_MIN ? BUILD_TIME_MIN : now) - SECONDS_PER_DAY;
	CHECK(gmtime_r(&now, &tm) != NULL);
	CHECK(strftime(ret, 16, "%Y%m%d%H%M%S", &tm) == 14);
}

static int issue_web(const struct buf *ca_key, const struct net_web_subject *who, const struct buf *alt_names,
		     struct buf *ret_key, struct buf *ret_cert)
{
	char subject[96], issuer[96], not_before[16], not_after[16];
	mbedtls_pk_context key, signer;
	struct statement s = {subject, subject, not_after, &key, &key, false, not_before, alt_names};
	int rc;

	(void)snprintf(subject, sizeof subject, "CN=web:%u,O=%s", who->node, who->cluster);
	(void)snprintf(issuer, sizeof issuer, "CN=ca,O=%s", who->cluster);
	validity_start(not_before);
	x509_validity_end(WEB_DAYS, not_after);
	mbedtls_pk_init(&key);
	mbedtls_pk_init(&signer);
	rc = tls_library_new_key(&key);
	if (rc == 0 && ca_key->len > 0) {
		rc = x509_parse_key(&signer, ca_key);
		s.issuer = issuer;
		s.issuer_key = &signer;
	}
	if (rc == 0)
		rc = write_key(&key, ret_key);
	if (rc == 0)
		rc = x509_issue(&s, ret_cert);
	mbedtls_pk_free(&key);
	mbedtls_pk_free(&signer);
	return rc;
}

int net_pki_renew_web(const struct buf *ca_key, const struct buf *ca_cert, const struct net_web_subject *subject,
		      struct buf *key, struct buf *cert, struct err *e)
{
	struct buf alt_names = {0};
	int rc = 0;

	encode_alt_names(subject->names, &alt_names);
	if (!is_current(ca_key->len > 0 ? ca_cert : NULL, &alt_names, key, cert)) {
		key->len = cert->len = 0;
		rc = issue_web(ca_key, subject, &alt_names, key, cert);
		rc = rc == 0 ? 1 : failed(e, rc, "create the web certificate");
	}
	buf_free(&alt_names);
	return rc;
}
