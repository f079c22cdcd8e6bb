/* SPDX-License-Identifier: Apache-2.0
 * Responds to headers that are too long or cannot be parsed. libwebsockets closes such a connection without a callback;
 * only its log tells. */
#include "features/web/internal.h"

#include <stdio.h>
#include <string.h>

static SSL *reading; /* lws parses headers right after it has read them */

static long socket_cb(BIO *bio, int operation, const char *, size_t, int, long, int rc, size_t *)
{
	if (operation == BIO_CB_READ)
		reading = (void *)BIO_get_callback_arg(bio);
	else if (operation == BIO_CB_FREE)
		reading = NULL;
	return rc;
}

static void state_cb(const SSL *ssl, int where, int)
{
	if (where & SSL_CB_HANDSHAKE_DONE) {
		BIO_set_callback_arg(SSL_get_rbio(ssl), (char *)(uintptr_t)ssl);
		BIO_set_callback_ex(SSL_get_rbio(ssl), socket_cb);
	}
}

static void refuse(const char *status, const char *text)
{
	char body[256], response[512];
	int n = snprintf(
		body, sizeof body,
		"{\"error\":{\"code\":%d,\"symbol\":\"invalid\",\"text\":\"%s\",\"detail\":null,\"field\":null}}\n",
		PROTO_E_INVALID, text);

	n = snprintf(response, sizeof response,
		     "HTTP/1.1 %s\r\nConnection: close\r\nContent-Type: " TYPE_JSON "\r\nContent-Length: %d\r\n\r\n%s",
		     status, n, body);
	(void)SSL_write(reading, response, n);
	reading = NULL; /* one failure logs several lines */
}

static void log_cb(int, const char *line)
{
	if (!reading)
		return;
	if (strstr(line, "Ran out of header data space"))
		refuse("431 Request Header Fields Too Large",
		       "the request headers exceed 32 KiB: delete the browser's cookies");
	else if (strstr(line, "forbidding on uri sanitation")) /* lws responds itself */
		reading = NULL;
	else if (strstr(line, "lws_parse failed"))
		refuse("400 Bad Request", "malformed request, or a URL with %00 or too many parameters");
}

void overflow_watch(SSL_CTX *context)
{
	SSL_CTX_set_info_callback(context, state_cb);
	lws_set_log_level(LLL_ERR | LLL_NOTICE | LLL_INFO, log_cb);
}
