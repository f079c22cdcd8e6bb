/* SPDX-License-Identifier: Apache-2.0
 * The authorization code flow with a loopback redirect (RFC 8252). The node derives the state, the nonce and the PKCE
 * verifier from a ticket that only this process has, so an intercepted code is useless. */
#include "features/identity/cli/login.h"

#include "base/codec.h"
#include "base/spawn.h"
#include "features/identity/ticket.h"

#include <errno.h>
#include <jansson.h>
#include <netinet/in.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define USUAL_PORT     7444 /* some providers compare the port with the registered one */
#define HEAD_BYTES_MAX (64u << 10)
#define HEAD_TIME_MS   1000 /* browsers open connections that they never use */

static int listen_locally(char *ret_uri, size_t size, struct err *e)
{
	struct sockaddr_in at = {
		.sin_family = AF_INET, .sin_port = htons(USUAL_PORT), .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
	int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0), rc;

	(void)setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &(int){1}, sizeof(int));
	rc = bind(fd, (struct sockaddr *)&at, sizeof at);
	at.sin_port = 0;
	if ((rc < 0 && bind(fd, (struct sockaddr *)&at, sizeof at) < 0) || listen(fd, SOMAXCONN) < 0 ||
	    getsockname(fd, (struct sockaddr *)&at, &(socklen_t){sizeof at}) < 0) {
		rc = err_set(e, PROTO_E_INTERNAL, "listen on 127.0.0.1: %s", strerror(errno));
		(void)close(fd);
		return rc;
	}
	(void)snprintf(ret_uri, size, IDENTITY_LOOPBACK "%u/", ntohs(at.sin_port));
	return fd;
}

/* NULL: @url lacks the parameter, or it is not UTF-8. */
static json_t *parameter(const char *url, const char *name)
{
	struct buf value = {0};
	json_t *ret = url_parameter(url, name, &value) ? json_string((const char *)value.data) : NULL;

	buf_free(&value);
	return ret;
}

static void open_browser(const char *url)
{
	const char *browser = getenv("BROWSER");
	char *shown = xstrdup(url);

	(void)fprintf(stderr, "In a browser on this computer, open %s\n", text_plain(shown));
	if (browser || getenv("DISPLAY") || getenv("WAYLAND_DISPLAY"))
		(void)spawn_orphan(&(struct spawn){.argv = (const char *[]){browser ? browser : "xdg-open", url, NULL},
						   .fds = {SPAWN_NULL, SPAWN_NULL, SPAWN_NULL},
						   .has_own_session = true});
	free(shown);
}

/* The request line, terminated. The rest is read too, because closing with unread input resets the connection. */
static void read_request(int fd, char ret[HEAD_BYTES_MAX])
{
	usec_t until = clock_boottime() + HEAD_TIME_MS * USEC_PER_MS;
	size_t used = 0;
	ssize_t n;

	ret[0] = '\0';
	while (!strstr(ret, "\r\n\r\n") && clock_boottime() < until &&
	       poll(&(struct pollfd){.fd = fd, .events = POLLIN}, 1, HEAD_TIME_MS) > 0 &&
	       (n = read(fd, ret + used, HEAD_BYTES_MAX - 1 - used)) > 0) {
		used += (size_t)n;
		ret[used] = '\0';
	}
	ret[strcspn(ret, "\r\n")] = '\0';
}

static void respond(int fd, const char *status, const char *text)
{
	struct buf response = {0};

	buf_printf(&response,
		   "HTTP/1.1 %s\r\nContent-Type: text/plain; charset=utf-8\r\nX-Content-Type-Options: nosniff\r\n"
		   "Cache-Control: no-store\r\nConnection: close\r\nContent-Length: %zu\r\n\r\n%s",
		   status, strlen(text), text);
	(void)send(fd, response.data, response.len, MSG_NOSIGNAL);
	(void)close(fd);
	buf_free(&response);
}

/* Returns the browser's connection. */
static int await_redirect(int listener, const json_t *state, char ret_line[HEAD_BYTES_MAX], struct err *e)
{
	for (usec_t end = clock_boottime() + IDENTITY_TICKET_LIFETIME; clock_boottime() < end && !deadline_passed();) {
		int fd = poll(&(struct pollfd){.fd = listener, .events = POLLIN}, 1, HEAD_TIME_MS) > 0
				 ? accept4(listener, NULL, NULL, SOCK_CLOEXEC)
				 : -1;
		json_auto_t *returned = NULL;

		if (fd < 0)
			continue;
		read_request(fd, ret_line);
		returned = parameter(ret_line, "state");
		if (json_equal(returned, state))
			return fd;
		respond(fd, "404 Not Found", "This page does not belong to the current login.");
	}
	return err_set(
		e, PROTO_E_TIMED_OUT,
		"timed out waiting for the browser: check that the provider accepts the redirect URI " IDENTITY_LOOPBACK
		"%d/",
		USUAL_PORT);
}

static int explain_refusal(const char *line, struct err *e)
{
	struct buf reason = {0};
	bool has_reason = url_parameter(line, "error_description", &reason) || url_parameter(line, "error", &reason);

	(void)err_set(e, PROTO_E_DENIED, "the login was denied at the identity provider: %.300s",
		      has_reason ? text_plain((char *)reason.data) : "no reason");
	buf_free(&reason);
	return PROTO_E_DENIED;
}

static int finish(const struct login_server *s, int listener, json_t *request, json_t **ret, struct err *e)
{
	static char line[HEAD_BYTES_MAX];
	int fd = await_redirect(listener, json_object_get(request, "state"), line, e), rc;

	if (fd < 0)
		return fd;
	(void)json_object_set_new(request, "iss", parameter(line, "iss"));
	rc = json_object_set_new(request, "authorization_code", parameter(line, "code")) == 0
		     ? login_server_call(s, request, ret, e)
		     : explain_refusal(line, e);
	respond(fd, rc == 0 ? "200 OK" : "403 Forbidden",
		rc == 0 ? "You are logged in to Kedge. You can close this page." : e->text);
	return rc;
}

int login_with_browser(const struct login_server *s, json_t *request, json_t **ret, struct err *e)
{
	char uri[IDENTITY_REDIRECT_BYTES_MAX];
	int listener = listen_locally(uri, sizeof uri, e), rc;
	json_auto_t *flow = NULL;

	if (listener < 0)
		return listener;
	CHECK(json_object_set_new(request, "redirect_uri", json_string(uri)) == 0);
	rc = login_server_call(s, request, &flow, e);
	if (rc == 0 && strncmp(login_text(flow, "url"), "https://", strlen("https://")) != 0)
		rc = err_set(e, PROTO_E_INVALID, "the login page of the identity provider is not an https:// URL");
	if (rc == 0) {
		(void)json_object_set(request, "ticket", json_object_get(flow, "ticket"));
		(void)json_object_set_new(request, "state", parameter(login_text(flow, "url"), "state"));
		open_browser(login_text(flow, "url"));
		rc = finish(s, listener, request, ret, e);
	}
	(void)close(listener);
	return rc;
}
