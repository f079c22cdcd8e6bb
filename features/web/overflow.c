/* SPDX-License-Identifier: Apache-2.0
 * Responds to headers that are too long. libwebsockets closes such a connection without a callback; only its log tells.
 */
#include "features/web/internal.h"

#include <string.h>

static SSL *reading; /* lws parses headers right after it has read them */

static long socket_cb(BIO *bio, int operation, const char *p KEDGE_UNUSED, size_t n KEDGE_UNUSED, int i KEDGE_UNUSED,
		      long l KEDGE_UNUSED, int rc, size_t *done KEDGE_UNUSED)
{
	if (operation == BIO_CB_READ)
		reading = (void *)BIO_get_callback_arg(bio);
	else if (operation == BIO_CB_FREE)
		reading = NULL;
	return rc;
}

static void state_cb(const SSL *ssl, int where, int rc KEDGE_UNUSED)
{
	if (where & SSL_CB_HANDSHAKE_DONE) {
		BIO_set_callback_arg(SSL_get_rbio(ssl), (char *)(uintptr_t)ssl);
		BIO_set_callback_ex(SSL_get_rbio(ssl), socket_cb);
	}
}

static void log_cb(int level KEDGE_UNUSED, const char *line)
{
	static const char response[] = "HTTP/1.1 431 Request Header Fields Too Large\r\nConnection: close\r\n"
				       "Content-Type: text/plain\r\nContent-Length: 64\r\n\r\n"
				       "the request headers exceed 32 KiB: delete the browser's cookies\n";

	if (reading && strstr(line, "Ran out of header data space"))
		(void)SSL_write(reading, response, (int)strlen(response));
}

void overflow_watch(SSL_CTX *context)
{
	SSL_CTX_set_info_callback(context, state_cb);
	lws_set_log_level(LLL_ERR, log_cb);
}
