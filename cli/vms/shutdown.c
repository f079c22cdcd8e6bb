/* SPDX-License-Identifier: Apache-2.0
 * The shutdown timeout on the command line. */
#include "cli/vms/shutdown.h"

#include "cli/feature.h"
#include "cli/arguments/size.h"
#include "cli/client/release.h"

int shutdown_parse_timeout(const struct args *args, struct arg *ret, struct err *e)
{
	const char *text = option_value(args, "--shutdown-timeout");
	uint64_t seconds;

	if (!text)
		return 0;
	if (args->hard)
		return err_set(e, PROTO_E_INVALID, "--hard skips the shutdown; remove it or --shutdown-timeout");
	if (!duration_parse(text, &seconds))
		return err_set(e, PROTO_E_INVALID,
			       "--shutdown-timeout: invalid duration '%.40s': use a value such as 30s or 20m", text);
	*ret = ARG_U64("shutdown_timeout_sec", seconds);
	return release_check(args, e) < 0 ? e->code : 0; /* an old cluster would ignore the parameter */
}

void shutdown_allow_for(const struct args *args, const struct msgpack_object *status, usec_t *allowance)
{
	usec_t timeout = number_of(status, "shutdown_timeout_sec") * USEC_PER_SEC;

	if (!args->timeout && timeout > *allowance)
		*allowance = timeout;
}

void shutdown_allow_for_object(const struct args *args, const struct msgpack_object *object, usec_t *allowance)
{
	const struct msgpack_object *template = unpack_key(unpack_key(object, "spec"), "template");
	uint64_t seconds, members = number_of(unpack_key(object, "status"), "desired") + 1;
	char text[NAME_BYTES_MAX];

	shutdown_allow_for(args, unpack_key(object, "status"), allowance);
	if (!args->timeout && duration_parse(text_of(template, "shutdown-timeout", text, sizeof text), &seconds))
		*allowance = members * seconds * USEC_PER_SEC;
}

void shutdown_warn_if_forced(const struct msgpack_object *vm)
{
	char name[NAME_BYTES_MAX];

	if (flag_of(vm, "forced_off"))
		print_warning("vm %s did not shut down, and was forced off; check its data, and its shutdown-timeout",
			      text_of(vm, "name", name, sizeof name));
}
