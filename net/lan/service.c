/* SPDX-License-Identifier: Apache-2.0
 * Probes a TCP port or an HTTP path. Only the status code is interpreted; redirects are not followed. */
#include "net/lan/service.h"

#include <ctype.h>
#include <errno.h>
#include <netdb.h>
#include <poll.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#define STATUS_BYTES    12 /* "HTTP/1.1 200" */
#define DRAIN_BYTES_MAX 65536

unsigned health_http_status(const char *response, size_t n)
{
	unsigned status = 0;

	if (n < STATUS_BYTES || memcmp(response, "HTTP/1.", 7) != 0 || response[8] != ' ')
		return 0;
	for (size_t i = 9; i < STATUS_BYTES; i++) {
		if (!isdigit((unsigned char)response[i]))
			return 0;
		status = status * 10 + (unsigned)(response[i] - '0');
	}
	return status;
}

static bool wait_for(int fd, short events, usec_t deadline)
{
	struct pollfd p = {.fd = fd, .events = events};

	for (usec_t now = clock_boottime(); now < deadline; now = clock_boottime())
		if (poll(&p, 1, (int)((deadline - now) / USEC_PER_MS) + 1) > 0)
			return true;
	return false;
}

/* Returns a socket whose connection is in progress. An error is this node's, not the guest's. */
static int start_connection(const char *interface, const char *address, uint16_t port, struct err *e)
{
	const struct addrinfo hints = {.ai_flags = AI_NUMERICHOST | AI_NUMERICSERV, .ai_socktype = SOCK_STREAM};
	struct addrinfo *to;
	char service[8];
	int fd, rc;

	(void)snprintf(service, sizeof service, "%u", port);
	if (getaddrinfo(address, service, &hints, &to) != 0)
		return err_set(e, -EINVAL, "invalid address");
	rc = fd = socket(to->ai_family, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
	if (fd < 0 || setsockopt(fd, SOL_SOCKET, SO_BINDTODEVICE, interface, (socklen_t)strlen(interface)) < 0 ||
	    (connect(fd, to->ai_addr, to->ai_addrlen) < 0 && errno != EINPROGRESS))
		rc = err_set(e, -EIO, "%s", strerror(errno));
	if (rc < 0 && fd >= 0)
		(void)close(fd);
	freeaddrinfo(to);
	return rc;
}

static int finish_connection(int fd, usec_t deadline, struct err *e)
{
	int error = ETIMEDOUT;
	socklen_t size = sizeof error;

	if (wait_for(fd, POLLOUT, deadline))
		(void)getsockopt(fd, SOL_SOCKET, SO_ERROR, &error, &size);
	return error ? err_set(e, -error, "%s", strerror(error)) : 0;
}

/* Returns the number of bytes that arrived before the end of the stream or the deadline. */
static size_t receive(int fd, usec_t deadline, char *ret, size_t size)
{
	size_t have = 0;

	while (have < size && wait_for(fd, POLLIN, deadline)) {
		ssize_t n = recv(fd, ret + have, size - have, 0);

		if (n <= 0)
			break;
		have += (size_t)n;
	}
	return have;
}

/* HTTP/1.0 rules out interim responses. */
int health_http_send(int fd, const char *address, uint16_t port, const char *path)
{
	bool is_v6 = strchr(address, ':') != NULL;
	struct buf request = {0};
	int rc;

	buf_printf(&request, "GET %s HTTP/1.0\r\nHost: %s%s%s:%u\r\nUser-Agent: kedge-check\r\n\r\n", path,
		   is_v6 ? "[" : "", address, is_v6 ? "]" : "", port);
	rc = send(fd, request.data, request.len, MSG_NOSIGNAL) < 0 ? -errno : 0;
	buf_free(&request);
	return rc;
}

bool health_http_passes(unsigned status)
{
	return status >= 200 && status < 400;
}

/* The body is read so that the server does not log a reset connection. */
static int get(int fd, const struct health_check *check, const char *address, usec_t deadline, struct err *e)
{
	int rc = health_http_send(fd, check->host[0] ? check->host : address, check->port, check->path);
	char response[DRAIN_BYTES_MAX];
	unsigned status;

	if (rc < 0)
		return err_set(e, -EIO, "%s", strerror(-rc));
	status = health_http_status(response, receive(fd, deadline, response, sizeof response));
	if (status == 0)
		return err_set(e, -EPROTO, "no HTTP response");
	return health_http_passes(status) ? 0 : err_set(e, -EPROTO, "HTTP status %u", status);
}

enum health_result health_probe_service(const struct health_check *check, const char *interface, const char *address,
					struct err *e)
{
	usec_t deadline = clock_boottime() + check->timeout;
	int fd = start_connection(interface, address, check->port, e), rc;

	if (fd < 0)
		return HEALTH_UNAVAILABLE;
	rc = finish_connection(fd, deadline, e);
	if (rc == 0 && check->type == HEALTH_HTTP)
		rc = get(fd, check, address, deadline, e);
	(void)close(fd);
	return rc == 0 ? HEALTH_PASSED : HEALTH_FAILED;
}
