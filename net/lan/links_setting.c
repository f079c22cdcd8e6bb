/* SPDX-License-Identifier: Apache-2.0
 * Writes an interface's settings below /proc/sys/net. */
#include "net/lan/links.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

int links_setting(const char *name, const char *family, const char *setting, const char *value, struct err *e)
{
	char path[128];
	int fd, rc = 0;

	(void)snprintf(path, sizeof path, "/proc/sys/net/%s/conf/%s/%s", family, name, setting);
	fd = open(path, O_WRONLY | O_CLOEXEC);
	if (fd < 0 && errno == ENOENT && strcmp(family, "ipv6") == 0)
		return 0; /* a kernel without IPv6 */
	if (fd < 0 || write(fd, value, strlen(value)) < 0)
		rc = err_set(e, -errno, "cannot write %s: %s", path, strerror(errno));
	if (fd >= 0)
		(void)close(fd);
	return rc;
}
