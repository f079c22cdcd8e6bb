/* SPDX-License-Identifier: Apache-2.0
 * The client of volume/views/shadow_order.c: one line of request, and one line of response. */
#include "agent/host/shadows.h"

#include <errno.h>
#include <poll.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#define POLL_MS 100

static const char *after(const char *line, const char *prefix)
{
	return strncmp(line, prefix, strlen(prefix)) == 0 ? line + strlen(prefix) : NULL;
}

/* The response is one short write. */
int shadows_await(int fd, const _Atomic bool *cancel, char ret_file[DIGEST_BYTES_MAX], struct err *e)
{
	char line[2 * REASON_BYTES_MAX] = "";
	const char *rest;

	while (poll(&(struct pollfd){.fd = fd, .events = POLLIN}, 1, POLL_MS) <= 0)
		if (*cancel)
			return err_set(e, -ECANCELED, "cancelled");
	if (recv(fd, line, sizeof line - 1, 0) <= 0)
		return err_set(e, -EIO, "the volume engine closed the connection");
	line[strcspn(line, "\n")] = '\0';
	rest = after(line, "ok ");
	if (rest) {
		text_fit(ret_file, DIGEST_BYTES_MAX, rest);
		return 0;
	}
	rest = after(line, "failed: ");
	if (rest)
		return err_set(e, -EIO, "%s", rest);
	rest = after(line, "refused: ");
	return err_set(e, -ENOTSUP, "%s", rest ? rest : "the response of the volume engine is invalid");
}

static int ask(const char *verb, const struct shadow_request *r, struct err *e)
{
	struct sockaddr_un address = {.sun_family = AF_UNIX};
	int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0), rc;
	char file[DIGEST_BYTES_MAX];
	struct buf line = {0};

	(void)snprintf(address.sun_path, sizeof address.sun_path, "%s/run/volctl.sock", r->dir);
	buf_printf(&line, "%s %s %u %s %s\n", verb, r->volume, r->primary_since, r->file, r->places);
	if (fd < 0 || connect(fd, (const struct sockaddr *)&address, sizeof address) < 0 ||
	    send(fd, line.data, line.len, MSG_NOSIGNAL) != (ssize_t)line.len)
		rc = err_set(e, -ENOTSUP, "connect to the volume engine: %s", strerror(errno));
	else
		rc = shadows_await(fd, r->cancel, file, e);
	if (fd >= 0)
		(void)close(fd);
	buf_free(&line);
	return rc;
}

int shadows_take(const struct shadow_request *r, struct err *e)
{
	return ask("shadow", r, e);
}

int shadows_restore(const struct shadow_request *r, struct err *e)
{
	return ask("restore", r, e);
}
