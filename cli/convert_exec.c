/* SPDX-License-Identifier: Apache-2.0
 * Passes some commands on to kedge-convert, so that the others do not wait for its libraries to load. */
#include "cli/convert.h"

#include <errno.h>
#include <limits.h>
#include <string.h>
#include <unistd.h>

static int run_helper(const struct args *args, struct err *e)
{
	static const char *const places[] = {".", KEDGE_HELPER_DIRECTORY};
	char directory[PATH_MAX] = "", path[2 * PATH_MAX], *slash;

	if (readlink("/proc/self/exe", directory, sizeof directory - 1) < 0 || !(slash = strrchr(directory, '/')))
		return err_set(e, -ENOENT, "cannot find this program's directory: is /proc mounted?");
	*slash = '\0';
	for (size_t i = 0; i < ARRAY_LEN(places); i++) {
		(void)snprintf(path, sizeof path, "%s/%s/kedge-convert", directory, places[i]);
		(void)execv(path, args->argv);
	}
	return err_set(e, -ENOENT, "run %.300s: %s; use the package kedge or kedge-client", path, strerror(errno));
}

int command_import(const struct args *args, struct err *e)
{
	return run_helper(args, e);
}

int command_export(const struct args *args, struct err *e)
{
	return run_helper(args, e);
}

int command_support_bundle(const struct args *args, struct err *e)
{
	return run_helper(args, e);
}
