/* SPDX-License-Identifier: Apache-2.0
 * Complete reads and writes on blocking sockets. */
#include "hypervisor/firmware/firmware.h"

#include <errno.h>
#include <sys/socket.h>

int stream_read(int fd, void *ret, size_t n)
{
	for (size_t at = 0; at < n;) {
		ssize_t got = recv(fd, (uint8_t *)ret + at, n - at, 0);

		if (got == 0)
			return -ECONNRESET;
		if (got < 0 && errno != EINTR)
			return -errno;
		at += got > 0 ? (size_t)got : 0;
	}
	return 0;
}

int stream_write(int fd, const void *p, size_t n)
{
	for (size_t at = 0; at < n;) {
		ssize_t sent = send(fd, (const uint8_t *)p + at, n - at, MSG_NOSIGNAL);

		if (sent < 0 && errno != EINTR)
			return -errno;
		at += sent > 0 ? (size_t)sent : 0;
	}
	return 0;
}
