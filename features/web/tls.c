/* SPDX-License-Identifier: Apache-2.0
 * TLS settings and certificates, applied to the OpenSSL context that lws has created. */
#include "features/web/internal.h"

#include "net/net.h"

#include <linux/netfilter_ipv4.h>
#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/x509v3.h>
#include <string.h>

#define CIPHERS "ECDHE+AESGCM:ECDHE+CHACHA20"

struct identity {
	X509 *cert; /* NULL: none */
	STACK_OF(X509) * chain;
	EVP_PKEY *key;
};

static SSL_CTX *context;
static struct identity issued, own, management;

static void identity_free(struct identity *id)
{
	X509_free(id->cert);
	sk_X509_pop_free(id->chain, X509_free);
	EVP_PKEY_free(id->key);
	*id = (struct identity){0};
}

static BIO *open_bytes(struct message_bin bytes)
{
	BIO *bio = BIO_new_mem_buf(bytes.n ? bytes.p : (const uint8_t *)"", (int)bytes.n);

	CHECK(bio != NULL);
	return bio;
}

static bool use_identity(SSL *ssl, const struct identity *id)
{
	return id->cert && SSL_use_cert_and_key(ssl, id->cert, id->key, id->chain, 1) == 1;
}

static bool identity_load(struct identity *id, struct message_bin cert, struct message_bin key)
{
	BIO *certs = open_bytes(cert), *keys = open_bytes(key);
	SSL *trial = SSL_new(context);
	char no_passphrase[] = "";
	X509 *next;

	identity_free(id);
	id->cert = PEM_read_bio_X509(certs, NULL, NULL, no_passphrase);
	id->chain = sk_X509_new_null();
	while ((next = PEM_read_bio_X509(certs, NULL, NULL, no_passphrase)))
		CHECK(sk_X509_push(id->chain, next) > 0);
	id->key = PEM_read_bio_PrivateKey(keys, NULL, NULL, no_passphrase);
	if (!trial || !id->key || !use_identity(trial, id))
		identity_free(id);
	SSL_free(trial);
	BIO_free(certs);
	BIO_free(keys);
	ERR_clear_error();
	return id->cert != NULL;
}

/* The kernel has translated the management address to the node's own. */
static bool is_for_management(SSL *ssl)
{
	struct sockaddr_in to;

	return management.cert &&
	       getsockopt(SSL_get_wfd(ssl), SOL_IP, SO_ORIGINAL_DST, &to, &(socklen_t){sizeof to}) == 0 &&
	       X509_check_ip(management.cert, (const unsigned char *)&to.sin_addr, sizeof to.sin_addr, 0) == 1;
}

static int certificate_cb(SSL *ssl, void *arg)
{
	const char *name = SSL_get_servername(ssl, TLSEXT_NAMETYPE_host_name);

	(void)arg;
	if (name && strcmp(name, NET_WEB_NAME) == 0)
		return use_identity(ssl, &issued);
	return use_identity(ssl, own.cert ? &own : is_for_management(ssl) ? &management : &issued);
}

/* Unlike the callback of lws, this refuses a client that offers only other protocols. */
static int alpn_cb(SSL *ssl, const unsigned char **out, unsigned char *out_n, const unsigned char *in, unsigned in_n,
		   void *arg)
{
	static const unsigned char offered[] = "\x08http/1.1\x08http/1.0";

	(void)ssl;
	(void)arg;
	return SSL_select_next_proto((unsigned char **)out, out_n, offered, sizeof offered - 1, in, in_n) ==
			       OPENSSL_NPN_NEGOTIATED
		       ? SSL_TLSEXT_ERR_OK
		       : SSL_TLSEXT_ERR_ALERT_FATAL;
}

void tls_configure(SSL_CTX *lws_context)
{
	context = lws_context;
	overflow_watch(context);
}

/* The CA in the request keeps browsers from offering unrelated certificates. kedged checks the certificate again. */
static void trust_ca(struct message_bin ca_pem)
{
	BIO *bio = open_bytes(ca_pem);
	X509 *ca = PEM_read_bio_X509(bio, NULL, NULL, NULL);
	X509_STORE *store = X509_STORE_new();

	CHECK(ca && store && X509_STORE_add_cert(store, ca) == 1);
	SSL_CTX_set_cert_store(context, store);
	SSL_CTX_set_client_CA_list(context, NULL);
	CHECK(SSL_CTX_add_client_CA(context, ca) == 1);
	X509_free(ca);
	BIO_free(bio);
}

/* As on the other protocols, the CA does not expire. */
static int verify_cb(int is_valid, X509_STORE_CTX *chain)
{
	if (is_valid || X509_STORE_CTX_get_error(chain) != X509_V_ERR_CERT_HAS_EXPIRED ||
	    X509_STORE_CTX_get_error_depth(chain) == 0)
		return is_valid;
	X509_STORE_CTX_set_error(chain, X509_V_OK);
	return 1;
}

static void configure(void)
{
	static const unsigned char session_context[] = WEB_PROGRAM;

	CHECK(SSL_CTX_set_min_proto_version(context, TLS1_2_VERSION) == 1);
	CHECK(SSL_CTX_set_cipher_list(context, CIPHERS) == 1);
	CHECK(SSL_CTX_set_session_id_context(context, session_context, sizeof session_context) == 1);
	(void)SSL_CTX_set_options(context, SSL_OP_NO_RENEGOTIATION);
	(void)SSL_CTX_set_session_cache_mode(context, SSL_SESS_CACHE_OFF); /* tickets need no memory */
	(void)SSL_CTX_set_tlsext_servername_callback(context, NULL);
	SSL_CTX_set_verify(context, SSL_VERIFY_PEER, verify_cb);
	SSL_CTX_set_cert_cb(context, certificate_cb, NULL);
	SSL_CTX_set_alpn_select_cb(context, alpn_cb, NULL);
}

const char *tls_setup(const struct web_setup *setup)
{
	bool has_own;

	if (!SSL_CTX_get_verify_mode(context))
		configure();
	trust_ca(setup->ca);
	(void)identity_load(&management, setup->management_cert, setup->management_key);
	has_own = identity_load(&own, setup->own_cert, setup->own_key);
	if (!identity_load(&issued, setup->cert, setup->key))
		return "OpenSSL rejects the certificate that the cluster issued";
	if (setup->own_cert.n > 0 && !has_own)
		return "OpenSSL rejects the web-server's certificate, so the cluster's is used: check its key size";
	return NULL;
}

/* The client now waits for the response, so the socket has nothing that could overtake these bytes. */
bool tls_replay_hello(SSL *ssl, struct message_bin hello)
{
	BIO *socket = SSL_get_rbio(ssl), *bytes = open_bytes(hello);
	bool is_waiting;

	CHECK(BIO_up_ref(socket) == 1);
	(void)BIO_set_mem_eof_return(bytes, -1);
	SSL_set0_rbio(ssl, bytes);
	ERR_clear_error();
	is_waiting = SSL_get_error(ssl, SSL_accept(ssl)) == SSL_ERROR_WANT_READ && BIO_pending(bytes) == 0;
	SSL_set0_rbio(ssl, socket);
	ERR_clear_error();
	return is_waiting;
}

bool tls_client_certificate(SSL *ssl, struct buf *ret)
{
	X509 *cert = SSL_get0_peer_certificate(ssl);
	int n = cert && SSL_get_verify_result(ssl) == X509_V_OK ? i2d_X509(cert, NULL) : 0;
	unsigned char *der;

	if (n <= 0 || n > WEB_SECRET_BYTES_MAX)
		return false;
	der = buf_reserve(ret, (size_t)n);
	ret->len += (size_t)i2d_X509(cert, &der);
	return true;
}
