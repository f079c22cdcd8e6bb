/* SPDX-License-Identifier: Apache-2.0
 * Parses a browser's request to the local proxy and rewrites it for a node. Any web site can reach the proxy's port. */
#include "features/web/cli/ui.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#define BAD_REQUEST 400
#define FORBIDDEN   403

struct parser {
	const char *host, *cookie_name;
	struct ui_request request;
	struct buf *out;
	bool has_host, has_length;
};

/* Cut off the next line. NULL: it has a control character, or no end. */
static char *next_line(char **rest)
{
	char *line = *rest, *end = line;

	while ((unsigned char)*end >= ' ' || *end == '\t')
		end++;
	if (end[0] != '\r' || end[1] != '\n')
		return NULL;
	*end = '\0';
	*rest = end + 2;
	return line;
}

static bool is_file(const char *path)
{
	return path[1] == '\0' || (name_is_valid(path + 1) && strchr(path, '.'));
}

static int read_request_line(struct parser *p, char *line)
{
	const char *method = strsep(&line, " "), *path = strsep(&line, " ");
	bool is_read = strcmp(method, "GET") == 0 || strcmp(method, "HEAD") == 0;

	if (!line || strcmp(line, "HTTP/1.1") != 0 || path[0] != '/' || method[strspn(method, "ADEGHLOPSTU")])
		return BAD_REQUEST;
	p->request.is_forgeable = !is_read;
	p->request.target = is_read && is_file(path) ? UI_FILE : UI_API;
	if (strcmp(path, "/v1/session") == 0 && !is_read)
		p->request.target = strcmp(method, "POST") == 0 ? UI_LOGIN : UI_LOGOUT;
	buf_printf(p->out, "%s %s HTTP/1.1\r\nHost: " NET_WEB_NAME "\r\n", method, path);
	return 0;
}

static void read_cookie(struct parser *p, char *value)
{
	size_t n = strlen(p->cookie_name);

	for (char *pair; (pair = strsep(&value, "; "));)
		if (strncmp(pair, p->cookie_name, n) == 0 && pair[n] == '=' && strlen(pair + n + 1) < UI_SECRET_BYTES)
			(void)snprintf(p->request.cookie, sizeof p->request.cookie, "%s", pair + n + 1);
}

static int read_length(struct parser *p, const char *value)
{
	size_t n = strspn(value, "0123456789");

	if (p->has_length || n == 0 || n > 18 || value[n])
		return BAD_REQUEST;
	p->has_length = true;
	p->request.body_bytes = strtoull(value, NULL, 10);
	return 0;
}

static void forward(struct parser *p, const char *name, const char *value)
{
	static const char *const names[] = {"accept",
					    "accept-encoding",
					    "connection",
					    "content-length",
					    "content-type",
					    "expect",
					    "idempotency-key",
					    "if-match",
					    "if-none-match",
					    "last-event-id",
					    "upgrade",
					    "sec-websocket-key",
					    "sec-websocket-protocol",
					    "sec-websocket-version"};

	for (size_t i = 0; i < ARRAY_LEN(names); i++)
		if (strcasecmp(name, names[i]) == 0)
			buf_printf(p->out, "%s: %s\r\n", names[i], value);
}

/* Host defeats DNS rebinding. Origin separates the ports of one host, which cookies do not. */
static int read_header(struct parser *p, const char *name, char *value)
{
	static const char scheme[] = "http://";

	forward(p, name, value);
	if (strcasecmp(name, "host") == 0) {
		p->has_host = true;
		return strcmp(value, p->host) == 0 ? 0 : FORBIDDEN;
	}
	if (strcasecmp(name, "origin") == 0)
		return strncmp(value, scheme, strlen(scheme)) == 0 && strcmp(value + strlen(scheme), p->host) == 0
			       ? 0
			       : FORBIDDEN;
	if (strcasecmp(name, "content-length") == 0)
		return read_length(p, value);
	if (strcasecmp(name, "cookie") == 0)
		read_cookie(p, value);
	else if (strcasecmp(name, "upgrade") == 0)
		p->request.is_upgrade = true;
	else if (strcasecmp(name, "x-kedge-csrf") == 0)
		p->request.is_forgeable = false;
	return strcasecmp(name, "transfer-encoding") == 0 ? BAD_REQUEST : 0;
}

int ui_request_parse(char *head, const char *host, const char *cookie_name, struct ui_request *ret,
		     struct buf *ret_head)
{
	struct parser p = {.host = host, .cookie_name = cookie_name, .out = ret_head};
	char *line = next_line(&head);
	int status = line ? read_request_line(&p, line) : BAD_REQUEST;

	while (status == 0 && (line = next_line(&head)) && line[0]) {
		const char *name = strsep(&line, ":");

		status =
			line && !strpbrk(name, " \t") ? read_header(&p, name, line + strspn(line, " \t")) : BAD_REQUEST;
	}
	if (status == 0 && (!line || !p.has_host))
		status = BAD_REQUEST;
	if (status != 0)
		return status;
	if (p.request.target == UI_FILE && (p.has_length || p.request.is_upgrade))
		p.request.target = UI_API;
	buf_printf(ret_head, "\r\n");
	*ret = p.request;
	return 0;
}
