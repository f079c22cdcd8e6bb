/* SPDX-License-Identifier: Apache-2.0
 * Examines existing certificates, and issues their successors. */
#include "net/x509.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

#define NAME_TEXT_BYTES 200

int net_pki_describe(const struct buf *pem, struct net_identity *ret, usec_t *ret_expires)
{
	struct net_identity id = {0};
	mbedtls_x509_crt cert;
	int rc = -EINVAL;

	tls_global_init();
	mbedtls_x509_crt_init(&cert);
	if (pem->len > 0 && x509_parse_cert(&cert, pem) == 0)
		rc = tls_certificate_identity(&cert, &id) == 0 ? 0 : trust_key_id(&cert.pk, id.proof.key);
	if (rc == 0) {
		*ret = id;
		*ret_expires = x509_expiry_of(&cert);
	}
	mbedtls_x509_crt_free(&cert);
	return rc;
}

int net_pki_key_id(const struct buf *pem, char ret[NET_KEY_ID_BYTES])
{
	mbedtls_pk_context key;
	int rc;

	tls_global_init();
	mbedtls_pk_init(&key);
	rc = pem->len > 0 && x509_parse_key(&key, pem) == 0 ? trust_key_id(&key, ret) : -EINVAL;
	mbedtls_pk_free(&key);
	return rc;
}

bool net_pki_is_issuer(const struct buf *ca_cert, const struct buf *cert_pem)
{
	mbedtls_x509_crt cert;
	bool is;

	mbedtls_x509_crt_init(&cert);
	is = x509_parse_cert(&cert, cert_pem) == 0 && x509_is_issued_by(&cert, ca_cert, MBEDTLS_X509_BADCERT_EXPIRED);
	mbedtls_x509_crt_free(&cert);
	return is;
}

int net_pki_reissue(const struct buf *ca_key, const struct buf *cert_pem, const char *common_name, const char *cluster,
		    unsigned days, struct buf *ret, struct err *e)
{
	char subject[NAME_TEXT_BYTES], issuer[NAME_TEXT_BYTES], found[NAME_TEXT_BYTES], not_after[16];
	mbedtls_pk_context key;
	mbedtls_x509_crt old;
	const struct statement s = {subject, issuer, not_after, &old.pk, &key, .is_ca = false};
	int rc = 0;

	(void)snprintf(subject, sizeof subject, "CN=%s, O=%s", common_name, cluster);
	(void)snprintf(issuer, sizeof issuer, "CN=ca,O=%s", cluster);
	x509_validity_end(days, not_after);
	mbedtls_pk_init(&key);
	mbedtls_x509_crt_init(&old);
	if (x509_parse_cert(&old, cert_pem) != 0 || mbedtls_x509_dn_gets(found, sizeof found, &old.subject) < 0 ||
	    strcmp(found, subject) != 0)
		rc = err_set(e, -EINVAL, "the certificate's subject is not '%s'", subject);
	else if (x509_parse_key(&key, ca_key) != 0 || x509_issue(&s, ret) != 0)
		rc = err_set(e, -EINVAL, "cannot sign a certificate for %s with the CA key", common_name);
	mbedtls_x509_crt_free(&old);
	mbedtls_pk_free(&key);
	return rc;
}

int net_pki_cross_sign(const struct buf *signer_key, const struct buf *ca_cert, const char *cluster, struct buf *ret,
		       struct err *e)
{
	char name[NAME_TEXT_BYTES];
	mbedtls_pk_context key;
	mbedtls_x509_crt ca;
	const struct statement s = {name, name, CA_NOT_AFTER, &ca.pk, &key, .is_ca = true};
	int rc = 0;

	(void)snprintf(name, sizeof name, "CN=ca,O=%s", cluster);
	mbedtls_pk_init(&key);
	mbedtls_x509_crt_init(&ca);
	if (x509_parse_cert(&ca, ca_cert) != 0 || x509_parse_key(&key, signer_key) != 0 || x509_issue(&s, ret) != 0)
		rc = err_set(e, -EINVAL, "cannot cross-sign the new CA");
	mbedtls_x509_crt_free(&ca);
	mbedtls_pk_free(&key);
	return rc;
}
