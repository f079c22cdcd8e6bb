/* SPDX-License-Identifier: Apache-2.0
 * Opens a tunnel through an HTTP proxy (RFC 9110, section 9.3.6). TLS still runs between the site and its hub. */
#include "features/fleet/uplink.h"

#include "base/codec.h"

#include <errno.h>
#include <poll.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>

#define HEAD_BYTES_MAX 8192
#define POLL_MS        200

static bool await(struct uplink *u, struct pollfd fd, usec_t end)
{
	for (; clock_boottime() < end; uplink_pump(u))
		if (poll(&fd, 1, POLL_MS) > 0)
			return true;
	return false;
}

static bool send_request(int fd, const struct fleet_address *hub, const char *login)
{
	char target[sizeof *hub + 4];
	struct buf request = {0};
	bool is_sent;

	(void)snprintf(target, sizeof target, strchr(hub->host, ':') ? "[%s]:%s" : "%s:%s", hub->host, hub->port);
	buf_printf(&request, "CONNECT %s HTTP/1.1\r\nHost: %s", target, target);
	if (login[0]) {
		buf_printf(&request, "\r\nProxy-Authorization: Basic ");
		base64_append(login, strlen(login), &request);
	}
	buf_printf(&request, "\r\n\r\n");
	is_sent = send(fd, request.data, request.len, MSG_NOSIGNAL) == (ssize_t)request.len;
	buf_free(&request);
	return is_sent;
}

/* The hub sends nothing before the ClientHello, so this cannot read past the proxy's response. */
int uplink_open_tunnel(struct uplink *u, int fd, const struct fleet_address *hub, struct err *e)
{
	usec_t end = clock_boottime() + CHANNEL_HANDSHAKE_TIME;
	char head[HEAD_BYTES_MAX + 1] = "", status[4];
	size_t length = 0;
	ssize_t n;

	if (!await(u, (struct pollfd){fd, POLLOUT, 0}, end) || !send_request(fd, hub, u->link.proxy_login))
		return err_set(e, -ENOTCONN, "the proxy %.80s is unreachable: check its address and the firewall",
			       u->link.proxy);
	while (!strstr(head, "\r\n\r\n") && await(u, (struct pollfd){fd, POLLIN, 0}, end) &&
	       (n = recv(fd, head + length, HEAD_BYTES_MAX - length, 0)) > 0)
		length += (size_t)n;
	if (!strstr(head, "\r\n\r\n") || sscanf(head, "HTTP/1.%*1[01] %3[0-9]", status) != 1)
		return err_set(e, -EPROTO, "the proxy %.80s sent no HTTP response: check that it can reach the hub",
			       u->link.proxy);
	if (status[0] == '2')
		return 0;
	return err_set(e, -EACCES, "the proxy refuses %.60s:%s with status %s: %s", hub->host, hub->port, status,
		       strcmp(status, "407") == 0 ? "check proxy-login" : "allow CONNECT to that address");
}
