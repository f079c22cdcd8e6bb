/* SPDX-License-Identifier: Apache-2.0
 * The entry points of the methods vm.screen and vm.console. */
#include "agent/api/vms/screen.h"

#include "agent/api/requests/ctl_internal.h"
#include "agent/api/requests/scope.h"
#include "hypervisor/health/health.h"

const struct param params_screen[] = {
	{"name", PARAM_STRING, .help = "the VM's name", .required = true},
	{"stream", PARAM_INTEGER, .help = "from the first response; absent or 0 opens a stream"},
	{"after", PARAM_INTEGER, .help = "the number of bytes received so far, to detect a lost response"},
	{"input", PARAM_BINARY, .help = "RFB data for the guest, at most 16 KiB"},
	{"wait_ms", PARAM_INTEGER, .help = "how long to wait for data; 0 does not read"},
	{"close", PARAM_BOOLEAN, .help = "end the stream"},
	{0},
};

void method_vm_screen(struct api *api, struct request *r)
{
	char name[NAME_BYTES_MAX];
	struct store_vm vm;

	/* The request has just been routed by this row. */
	CHECK(unpack_str(unpack_key(r->params, "name"), name, sizeof name) && store_vm(api->store, name, &vm));
	guests_ask_screen(api->guests, r, &vm, r->params);
}

void method_vm_console(struct api *api, struct request *r)
{
	char name[NAME_BYTES_MAX], project[NAME_BYTES_MAX], log[CONSOLE_PATH_BYTES];
	struct store_vm vm;

	CHECK(unpack_str(unpack_key(r->params, "name"), name, sizeof name) &&
	      console_find_vm(api->store, r->method->name, name, r->params, &vm));
	console_log_path(api->console, name, log);
	if (unpack_key(r->params, "log") && scope_check(api, &r->who, VERB_OPERATE, "vm", name, NULL) < 0)
		ctl_reject(r, PROTO_E_DENIED, "the role console does not include the log: open the console instead");
	else if (scope_is_member(&r->who) && store_project_of(api->store, "vm", name, project) &&
		 !health_console_is_own(log, vm.spec.uuid, project))
		ctl_answer(r, PROTO_E_NOT_FOUND, "this node has no console for the VM", NULL);
	else
		console_request(api->console, r, &vm, r->params);
}
