/* SPDX-License-Identifier: Apache-2.0
 * What pki.c shares with reissue.c. Functions that return an int return a code of mbedTLS. [any] */
#ifndef KEDGE_NET_X509_H
#define KEDGE_NET_X509_H

#include "net/tls.h"

#define CA_NOT_AFTER "99991231235959" /* RFC 5280, 4.1.2.5: no expiry */

/* What a certificate says; names are in the form "CN=...,O=...". */
struct statement {
	const char *subject;
	const char *issuer;
	const char *not_after;
	mbedtls_pk_context *subject_key;
	mbedtls_pk_context *issuer_key;
	bool is_ca;
	const char *not_before;      /* NULL: NOT_BEFORE */
	const struct buf *alt_names; /* DER; only for an HTTPS server */
};

int x509_parse_key(mbedtls_pk_context *key, const struct buf *pem);
int x509_parse_cert(mbedtls_x509_crt *cert, const struct buf *pem);
/* Append the certificate in PEM form. */
int x509_issue(const struct statement *s, struct buf *ret);
void x509_validity_end(unsigned days, char ret[16]);
usec_t x509_expiry_of(const mbedtls_x509_crt *cert);
/* Dates matter as in a handshake. @ignored are further verification flags that do not. */
bool x509_is_issued_by(mbedtls_x509_crt *cert, const struct buf *ca_cert, uint32_t ignored);

#endif
