/* SPDX-License-Identifier: Apache-2.0
 * Listening Unix sockets. */
#include "base/listen.h"

#include <errno.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

int listen_unix(const char *path, int type, unsigned mode, int backlog, struct err *e)
{
	struct sockaddr_un at = {.sun_family = AF_UNIX};
	size_t n = strlen(path);
	int fd, rc;

	if (n >= sizeof at.sun_path)
		return err_set(e, -ENAMETOOLONG, "%s: the path is too long for a Unix socket (at most %zu bytes)", path,
			       sizeof at.sun_path - 1);
	memcpy(at.sun_path, path, n);
	(void)unlink(path);
	fd = socket(AF_UNIX, type | SOCK_CLOEXEC, 0);
	/* bind() gives the file the mode of the socket. */
	if (fd >= 0 && fchmod(fd, mode) == 0 && bind(fd, (struct sockaddr *)&at, sizeof at) == 0 &&
	    listen(fd, backlog) == 0)
		return fd;
	rc = err_set(e, -errno, "listen on %s: %s", path, strerror(errno));
	if (fd >= 0)
		(void)close(fd);
	return rc;
}
