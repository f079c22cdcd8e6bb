/* SPDX-License-Identifier: Apache-2.0
 * Starting the node's other processes, unless a service manager does. */
#include "agent/host/spawn.h"

#include "base/helper.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define WORDS_MAX (3 + SPAWN_OPTIONS_MAX + 1) /* of a command line, with its end */

/* The command line: in @ret, which has room for it, with the program's path in @path. */
static int prepare(const char *program, const char *dir, const char *const *options, char path[PATH_BYTES_MAX],
		   const char **ret, struct err *e)
{
	int rc = helper_path(program, path, e);
	size_t n = 0;

	if (rc < 0)
		return rc;
	if (access(path, X_OK) < 0)
		return err_set(e, -errno, "start %s: %s", path, strerror(errno));
	ret[n++] = path;
	ret[n++] = "--dir";
	ret[n++] = dir;
	for (; options && *options; options++) {
		CHECK(n < WORDS_MAX - 1);
		ret[n++] = *options;
	}
	return 0;
}

int spawn_detached(const char *program, const char *dir, const char *const *options, struct err *e)
{
	const char *argv[WORDS_MAX] = {NULL};
	char path[PATH_BYTES_MAX];
	int rc;

	if (getenv("KEDGE_MANAGED"))
		return 0;
	rc = prepare(program, dir, options, path, argv, e);
	if (rc < 0)
		return rc;
	rc = spawn_orphan(&(struct spawn){
		.argv = argv, .fds = {SPAWN_NULL, SPAWN_NULL}, .has_own_session = true, .is_vital = true});
	return rc < 0 ? err_set(e, rc, "start %s: %s", path, strerror(-rc)) : 0;
}

int spawn_instead(const char *program, const char *dir, const char *const *options, struct err *e)
{
	const char *argv[WORDS_MAX] = {NULL};
	char path[PATH_BYTES_MAX];
	int rc = prepare(program, dir, options, path, argv, e);

	if (rc < 0)
		return rc;
	(void)execv(path, (char *const *)argv);
	return err_set(e, -errno, "start %s: %s", path, strerror(errno));
}
