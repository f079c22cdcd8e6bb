/* SPDX-License-Identifier: Apache-2.0
 * Passes some commands on to kedge-convert, so that the others do not wait for its libraries to load. */
#include "cli/convert.h"

#include "base/helper.h"
#include "cli/convert/convert.h"
#include "cli/feature.h"

#include <errno.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

static int run_helper(const struct args *args, struct err *e)
{
	char path[PATH_BYTES_MAX] = "";

	if (helper_find("kedge-convert", KEDGE_HELPER_DIRECTORY "/kedge-convert", path, NULL) == 0)
		(void)execv(path, args->argv);
	if (!path[0])
		return err_set(e, -ENOENT, "cannot find this program's directory: is /proc mounted?");
	return err_set(e, -ENOENT, "run %.300s: %s; use the package kedge or kedge-client", path, strerror(errno));
}

static bool is_stack(const char *path)
{
	const char *extension = strrchr(path, '.');
	struct stat st;
	char disks[PATH_BYTES_MAX + sizeof HYPERV_DISKS];

	(void)snprintf(disks, sizeof disks, "%s/" HYPERV_DISKS, path);
	if (strstr(path, "://") || access(disks, F_OK) == 0)
		return false;
	return (extension && (strcasecmp(extension, ".yaml") == 0 || strcasecmp(extension, ".yml") == 0)) ||
	       (stat(path, &st) == 0 && S_ISDIR(st.st_mode));
}

static bool is_of_azure(const char *path)
{
	static const char *const extensions[] = {".json", ".jsonc", ".bicep", ".bicepparam", ".zip"};
	const char *extension = strrchr(path, '.');

	for (size_t i = 0; extension && !strstr(path, "://") && i < ARRAY_LEN(extensions); i++)
		if (strcasecmp(extension, extensions[i]) == 0)
			return true;
	return false;
}

int command_import(const struct args *args, struct err *e)
{
	bool is_template = is_of_azure(args->words[0]);

	if ((is_template || is_stack(args->words[0])) &&
	    (args->n_words > 1 || option_value(args, "--pool") || option_value(args, "--replicas")))
		return err_set(e, PROTO_E_INVALID,
			       "further files, --pool and --replicas apply only to the import of a VM");
	if (is_stack(args->words[0]))
		return cli_import_stack(args, e);
	if (option_value(args, "--override") || option_value(args, "--env-file") || option_value(args, "--profile"))
		return err_set(e, PROTO_E_INVALID,
			       "--override, --env-file and --profile need a Compose file, FILE.yaml");
	if (is_template)
		return cli_import_template(args, e);
	if (option_value(args, "--parameters") || args->image || args->address)
		return err_set(e, PROTO_E_INVALID,
			       "--parameters, --image and --address need an Azure template, FILE.json");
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
