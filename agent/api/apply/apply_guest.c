/* SPDX-License-Identifier: Apache-2.0
 * Validates the guest settings of a VM document that the field table cannot check. */
#include "agent/api/apply/apply_guest.h"

#include "agent/api/apply/apply.h"
#include "agent/api/apply/apply_networks.h"
#include "agent/api/apply/apply_warnings.h"
#include "agent/api/apply/apply_platform.h"
#include "agent/api/apply/apply_container.h"
#include "agent/api/vms/health_check.h"
#include "agent/api/vms/passthrough.h"
#include "agent/api/vms/qos.h"
#include "agent/api/apply/spec.h"
#include "agent/image/image.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

/* The spec that applying @doc results in. An invalid document yields the defaults; apply_spec() reports it. */
static void read_result(struct store *store, const struct msgpack_object *doc, const char *vm, struct vm_spec *ret)
{
	struct buf old = {0}, merged = {0};
	struct unpack u = {0};
	struct mistake m;

	(void)store_spec(store, "vm", vm, &old);
	if (spec_note(&vm_kind, &old, doc, &merged, &m) == 0 && merged.len > 0)
		CHECK(unpack_open(&u, merged.data, merged.len) == 0);
	note_read(&vm_kind, u.root, ret);
	unpack_free(&u);
	buf_free(&merged);
	buf_free(&old);
}

static int check_network_config(const struct vm_spec *spec, struct err *e)
{
	if (spec->cloud_init.network_config[0] && network_config_is_required(spec))
		return err_set_in(e, PROTO_E_INVALID, "cloud-init.network-config",
				  "cloud-init.network-config replaces the prefix, gateway, dns and search of all NICs; "
				  "remove one or the other");
	return 0;
}

static bool had_address(struct api *api, const char *vm, const struct vm_card *nic)
{
	struct lan_given given[VM_CARDS_MAX];

	for (size_t i = 0, n = networks_given_to(api->store, vm, given); i < n; i++)
		if (strcmp(given[i].address, nic->address) == 0 && strcmp(given[i].network, nic->network) == 0)
			return true;
	return false;
}

static int check_addresses(struct api *api, struct applying *a, const char *vm, const struct vm_spec *spec,
			   struct err *e)
{
	for (const struct vm_card *nic = spec->networks; nic < spec->networks + spec->n_networks; nic++)
		if (nic->address[0] && !apply_network_is_managed(api, &a->places, nic->network) &&
		    !had_address(api, vm, nic) && apply_check_address(api, &a->places, nic->address, e) < 0)
			return err_field(e, e->code, "networks.%td.address", nic - spec->networks);
	return 0;
}

static int check_container(struct api *api, struct applying *a, const struct msgpack_object *doc,
			   const struct vm_spec *spec, struct err *e)
{
	int rc = apply_check_container(api, a, doc, spec, e);

	return rc < 0 && !e->keys.field[0] ? err_field(e, rc, "container") : rc;
}

int apply_guest(struct api *api, struct applying *a, const struct msgpack_object *doc, const char *where,
		const char *vm, struct err *e)
{
	struct vm_spec *spec = xcalloc(1, sizeof *spec);
	const char *error;
	int rc;

	read_result(api->store, doc, vm, spec);
	apply_warn_of_internal(api, &a->places, vm, spec);
	node_resolve_rules(api->node, &spec->placement, spec->cpu, &a->places.vm.rules);
	a->places.is_protected = spec->protect;
	error = health_check_validate(spec);
	rc = error ? err_set_in(e, PROTO_E_INVALID, "ha.check", "ha.check: %s", error) : check_network_config(spec, e);
	if (rc == 0)
		rc = apply_check_platform(api, doc, spec, e);
	if (rc == 0)
		rc = passthrough_check(api, vm, spec, a->places.documents, e);
	rc = rc < 0 ? PROTO_E_INVALID : check_container(api, a, doc, spec, e);
	if (rc == 0)
		rc = check_addresses(api, a, vm, spec, e);
	free(spec);
	return rc < 0 ? err_wrap(e, rc, "%s%svm '%s'", where, where[0] ? ": " : "", vm) : 0;
}

int apply_guest_size(struct api *api, const struct msgpack_object *doc, struct command_vm_put *v, struct err *e)
{
	struct vm_spec *spec = xcalloc(1, sizeof *spec);
	int rc;

	read_result(api->store, doc, v->name, spec);
	rc = qos_plan_size(api, spec, v, e);
	free(spec);
	return rc;
}
