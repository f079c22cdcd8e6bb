/* SPDX-License-Identifier: Apache-2.0
 * The owner of a console log is the target of the link LOG.owner: "UUID/PROJECT". Without a link, it is the default
 * project. */
#include "hypervisor/health/health.h"

#include <stdio.h>
#include <string.h>
#include <unistd.h>

#define LINK_BYTES    (PATH_BYTES_MAX + NAME_BYTES_MAX + 16)
#define OWNER_BYTES   (2 * NAME_BYTES_MAX)
#define DEFAULT_OWNER "/default"

static void read_owner(const char *path, char ret_link[LINK_BYTES], char ret[OWNER_BYTES])
{
	memset(ret, 0, OWNER_BYTES);
	(void)snprintf(ret_link, LINK_BYTES, "%s.owner", path);
	if (readlink(ret_link, ret, OWNER_BYTES - 1) <= 0 || !strchr(ret, '/'))
		text_fit(ret, OWNER_BYTES, DEFAULT_OWNER);
}

static bool is_owner(const char *owner, const char *uuid, const char *project)
{
	return strncmp(owner, uuid, strlen(uuid)) == 0 || strcmp(strchr(owner, '/') + 1, project) == 0;
}

bool health_console_is_own(const char *path, const char *uuid, const char *project)
{
	char link[LINK_BYTES], owner[OWNER_BYTES];

	read_owner(path, link, owner);
	return is_owner(owner, uuid, project) || access(path, F_OK) < 0;
}

void health_console_claim(const char *path, const char *uuid, const char *project)
{
	char link[LINK_BYTES], owner[OWNER_BYTES], wanted[OWNER_BYTES];

	read_owner(path, link, owner);
	(void)snprintf(wanted, sizeof wanted, "%.40s/%.63s", uuid, project);
	if (!project[0] || strcmp(owner, wanted) == 0 || strcmp(owner, strchr(wanted, '/')) == 0)
		return;
	if (!is_owner(owner, uuid, project))
		(void)unlink(path);
	(void)unlink(link);
	(void)!symlink(wanted, link);
}
