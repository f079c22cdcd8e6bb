/* SPDX-License-Identifier: Apache-2.0
 * TLS between sites and hubs, by OpenSSL. Neither end has or trusts a certificate, and there is no resumption, so only
 * the pre-shared key can complete a handshake. */
#include "features/fleet/channel.h"

#include <openssl/err.h>
#include <openssl/ssl.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#define ALPN   \
	"\x0d" \
	"kedge-fleet/1"
#define RECORD_BYTES     16384
#define RECORDS_PER_STEP 4

static unsigned copy_key(const struct channel *c, unsigned char *ret, unsigned size)
{
	size_t n = 0;

	return fleet_is_key(c->key) && OPENSSL_hexstr2buf_ex(ret, size, &n, c->key, '\0') ? (unsigned)n : 0;
}

static unsigned client_cb(SSL *tls, const char *, char *identity, unsigned identity_size, unsigned char *key,
			  unsigned size)
{
	const struct channel *c = SSL_get_app_data(tls);

	(void)snprintf(identity, identity_size, "%s:%s", c->is_token ? "token" : "site", c->site);
	return copy_key(c, key, size);
}

/* A ClientHello can list several identities. Only the first counts, so the name is the one whose key was proved. */
static unsigned server_cb(SSL *tls, const char *identity, unsigned char *key, unsigned size)
{
	struct channel *c = SSL_get_app_data(tls);
	const char *colon = identity ? strchr(identity, ':') : NULL;
	bool is_token = colon && strncmp(identity, "token:", strlen("token:")) == 0;

	if (!colon || !name_is_valid(colon + 1))
		return 0;
	if (c->site[0]) /* also after a HelloRetryRequest */
		return is_token == c->is_token && strcmp(c->site, colon + 1) == 0 ? copy_key(c, key, size) : 0;
	c->is_token = is_token;
	text_fit(c->site, sizeof c->site, colon + 1);
	text_fit(c->key, sizeof c->key, c->find_key(c));
	return copy_key(c, key, size);
}

static void begin(struct channel *c, int fd)
{
	static SSL_CTX *context;

	if (!context) {
		context = SSL_CTX_new(TLS_method());
		CHECK(context && SSL_CTX_set_min_proto_version(context, TLS1_3_VERSION));
		CHECK(SSL_CTX_set_ciphersuites(context, "TLS_AES_128_GCM_SHA256") &&
		      SSL_CTX_set_num_tickets(context, 0));
		CHECK(SSL_CTX_set1_groups_list(context, "X25519"));
		(void)SSL_CTX_set_session_cache_mode(context, SSL_SESS_CACHE_OFF);
		(void)SSL_CTX_set_options(context, SSL_OP_NO_TICKET);
		(void)SSL_CTX_set_mode(context, SSL_MODE_RELEASE_BUFFERS | SSL_MODE_ENABLE_PARTIAL_WRITE |
							SSL_MODE_ACCEPT_MOVING_WRITE_BUFFER);
	}
	c->pipe = (struct web_pipe){.fd = fd};
	c->tls = SSL_new(context);
	CHECK(c->tls && SSL_set_fd(c->tls, fd) && SSL_set_app_data(c->tls, c));
}

void channel_connect(struct channel *c, int fd)
{
	begin(c, fd);
	CHECK(SSL_set_alpn_protos(c->tls, (const unsigned char *)ALPN, sizeof ALPN - 1) == 0);
	SSL_set_verify(c->tls, SSL_VERIFY_PEER, NULL);
	SSL_set_psk_client_callback(c->tls, client_cb);
	SSL_set_connect_state(c->tls);
	c->wants_write = true;
}

void channel_accept(struct channel *c, int fd, struct message_bin hello)
{
	BIO *first = BIO_new(BIO_s_mem());

	begin(c, fd);
	CHECK(first && BIO_write(first, hello.p, (int)hello.n) == (int)hello.n);
	SSL_set_psk_server_callback(c->tls, server_cb);
	SSL_set0_rbio(c->tls, first);
	c->was_rejected = SSL_get_error(c->tls, SSL_accept(c->tls)) == SSL_ERROR_SSL;
	ERR_clear_error();
	CHECK(SSL_set_rfd(c->tls, fd));
}

static bool must_wait(struct channel *c, int rc)
{
	int error = SSL_get_error(c->tls, rc);

	c->wants_write |= error == SSL_ERROR_WANT_WRITE;
	c->was_rejected =
		!c->is_open && error == SSL_ERROR_SSL && ERR_GET_REASON(ERR_peek_error()) / SSL_AD_REASON_OFFSET == 1;
	ERR_clear_error();
	return error == SSL_ERROR_WANT_READ || error == SSL_ERROR_WANT_WRITE;
}

static void drop_used(struct buf *b, size_t *used)
{
	if (*used == b->len)
		buf_free(b);
	else if (*used > 0)
		buf_consume(b, *used);
	*used = 0;
}

bool channel_flush(struct channel *c)
{
	struct web_pipe *p = &c->pipe;
	int n = 1;

	while (c->is_open && p->out_used < p->out.len &&
	       (n = SSL_write(c->tls, p->out.data + p->out_used, (int)(p->out.len - p->out_used))) > 0)
		p->out_used += (size_t)n;
	drop_used(&p->out, &p->out_used);
	return n > 0 || (must_wait(c, n) && p->out.len <= CHANNEL_QUEUE_BYTES_MAX);
}

bool channel_step(struct channel *c)
{
	uint8_t bytes[RECORD_BYTES];
	int n;

	if (c->was_rejected)
		return false;
	c->wants_write = false;
	n = c->is_open ? 1 : SSL_do_handshake(c->tls);
	if (n <= 0)
		return must_wait(c, n);
	if (!SSL_session_reused(c->tls))
		return false;
	c->is_open = true;
	drop_used(&c->pipe.in, &c->pipe.in_used);
	for (unsigned i = 0; i < RECORDS_PER_STEP && (n = SSL_read(c->tls, bytes, sizeof bytes)) > 0; i++)
		buf_append(&c->pipe.in, bytes, (size_t)n);
	return (n > 0 || must_wait(c, n)) && channel_flush(c);
}

void channel_close(struct channel *c)
{
	if (!c->tls)
		return;
	SSL_free(c->tls);
	(void)close(c->pipe.fd);
	web_pipe_free(&c->pipe);
	c->tls = NULL;
	c->is_open = false;
}
