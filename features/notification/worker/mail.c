/* SPDX-License-Identifier: Apache-2.0
 * Encodes the body of a mail, and finds the name with which to greet the server. */
#include "features/notification/worker/mail.h"

#include "base/base.h"

#include <ctype.h>
#include <limits.h>
#include <netdb.h>
#include <string.h>
#include <unistd.h>

#define LINE_CHARS_MAX 76

void mail_encode(const struct buf *text, struct buf *ret)
{
	size_t column = 0;

	for (size_t i = 0; i < text->len; i++) {
		uint8_t c = text->data[i];
		bool ends_line = i + 1 == text->len || text->data[i + 1] == '\n';
		bool is_literal = c == ' ' ? !ends_line : c > ' ' && c <= '~' && c != '=';
		size_t width = is_literal ? 1 : strlen("=00");

		if (c == '\n') {
			buf_printf(ret, "\r\n");
			column = 0;
			continue;
		}
		if (column + width + strlen("=") > LINE_CHARS_MAX) {
			buf_printf(ret, "=\r\n");
			column = 0;
		}
		if (is_literal)
			buf_append(ret, &c, 1);
		else
			buf_printf(ret, "=%02X", c);
		column += width;
	}
}

/* Appends @name, with a hyphen for each character that a domain cannot have. */
static void append_domain(const char *name, struct buf *ret)
{
	for (; *name; name++)
		buf_append(ret, isalnum((unsigned char)*name) || *name == '.' ? name : "-", 1);
}

/* Appends the full name that /etc/hosts has for @host. DNS is not queried, because its failure would delay the mail
 * that reports the failure. False: there is none. */
static bool append_listed_name(const char *host, struct buf *ret)
{
	size_t n = strlen(host);
	const struct hostent *entry;

	while ((entry = gethostent()) && (strncmp(entry->h_name, host, n) != 0 || entry->h_name[n] != '.'))
		;
	if (entry)
		append_domain(entry->h_name, ret);
	endhostent();
	return entry != NULL;
}

void mail_url_with_greeting(const char *url, const char *from, struct buf *ret)
{
	const char *scheme_end = strstr(url, "://"), *at = strchr(from, '@');
	const char *server = scheme_end ? scheme_end + strlen("://") : url, *path = server + strcspn(server, "/?#");
	char host[HOST_NAME_MAX + 1] = "";

	if (path[0] == '/' && path[1]) {
		buf_append(ret, url, strlen(url) + 1);
		return;
	}
	if (gethostname(host, sizeof host) < 0 || !host[0])
		text_fit(host, sizeof host, "kedge");
	buf_printf(ret, "%.*s/", (int)(path - url), url);
	if (strchr(host, '.')) {
		append_domain(host, ret);
	} else if (!append_listed_name(host, ret)) {
		append_domain(host, ret);
		buf_append(ret, ".", 1);
		append_domain(at ? at + 1 : "localdomain", ret);
	}
	buf_append(ret, "", 1);
}
