/* SPDX-License-Identifier: Apache-2.0
 * The passthrough devices of VMs. A device belongs to one VM, and the list cannot change while the VM is placed, so the
 * definition always describes the running guest. */
#include "agent/api/vms/passthrough.h"

#include "agent/api/apply/apply.h"
#include "agent/api/cluster/members.h"
#include "agent/api/requests/scope.h"
#include "agent/api/alerts/troubles.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

static const struct store_device *find_device(struct api *api, const char *name)
{
	size_t n;
	const struct store_device *all = node_devices(api->node, &n);

	for (size_t i = 0; i < n; i++)
		if (strcmp(all[i].name, name) == 0)
			return &all[i];
	return NULL;
}

static size_t count_mentions(const struct msgpack_object *documents, const char *device)
{
	char name[NAME_BYTES_MAX];
	size_t n = 0;

	for (size_t i = 0; i < unpack_count(documents); i++) {
		const struct msgpack_object *list = unpack_key(unpack_at(documents, i), "passthrough");

		for (size_t k = 0; k < unpack_count(list); k++)
			n += unpack_str(unpack_at(list, k), name, sizeof name) && strcmp(name, device) == 0;
	}
	return n;
}

static int check_device(struct api *api, const char *vm, const char *name, const struct msgpack_object *documents,
			struct err *e)
{
	const struct store_device *d = find_device(api, name);

	if (!d && apply_count(documents, device_kind.name, name) == 0)
		return proto_error_reference(
			e, err_set(e, PROTO_E_INVALID, "passthrough: device '%s' not found (kedge device ls)", name),
			"passthrough");
	if (d && d->vm[0] && !scope_shows(api, api->caller, "vm", d->vm))
		return err_set_in(e, PROTO_E_CONFLICT, "passthrough",
				  "passthrough: device '%s' belongs to a VM of another project", name);
	if (d && d->vm[0] && strcmp(d->vm, vm) != 0)
		return err_set_in(e, PROTO_E_CONFLICT, "passthrough",
				  "passthrough: device '%s' belongs to VM '%s'; remove it there first", name, d->vm);
	if (count_mentions(documents, name) > 1)
		return err_set_in(e, PROTO_E_INVALID, "passthrough",
				  "passthrough: device '%s' is listed twice; only one VM can use it", name);
	return 0;
}

static bool is_unchanged(struct api *api, const char *vm, const struct vm_spec *spec)
{
	size_t n, has = 0, keeps = 0;
	const struct store_device *all = node_devices(api->node, &n);

	for (size_t i = 0; i < n; i++)
		has += strcmp(all[i].vm, vm) == 0;
	for (size_t i = 0; i < spec->n_passthrough; i++) {
		const struct store_device *d = find_device(api, spec->passthrough[i]);

		keeps += d && strcmp(d->vm, vm) == 0;
	}
	return keeps == has && keeps == spec->n_passthrough;
}

int passthrough_check(struct api *api, const char *vm, const struct vm_spec *spec,
		      const struct msgpack_object *documents, struct err *e)
{
	const struct store_vm *row = node_find_vm(api->node, vm);
	int rc = 0;

	for (size_t i = 0; i < spec->n_passthrough && rc == 0; i++)
		rc = check_device(api, vm, spec->passthrough[i], documents, e);
	if (rc == 0 && row && row->owner && !is_unchanged(api, vm, spec))
		return err_suggest(e,
				   err_set_in(e, PROTO_E_CONFLICT, "passthrough",
					      "passthrough cannot change while the VM is running"),
				   "vm.stop", vm, "; run `kedge vm stop %s` first", vm);
	return rc;
}

void method_node_devices(struct api *api, struct request *r)
{
	devices_list(api->devices, r);
}

bool passthrough_belongs_to(struct api *api, const char *device, const char *vm)
{
	const struct store_device *d = find_device(api, device);

	return d && strcmp(d->vm, vm) == 0;
}

/* Returns the first of @nodes if all of them report that they lack @d, and otherwise 0. The last report of a node that
 * is down says nothing about the present. */
static node_id_t lacking_on_all(struct api *api, const struct store_device *d, node_set_t nodes,
				char ret_problem[REASON_BYTES_MAX])
{
	node_id_t first = 0;

	for (node_id_t node = NODES_MAX; node >= 1; node--) {
		if (!(nodes & node_set_of(node)))
			continue;
		if (node_has_device(api->node, node, d->name, ret_problem) || !ret_problem[0] ||
		    method_node_is_down(api, node))
			return 0;
		first = node;
	}
	return first;
}

/* A placed VM needs the device on its node, and any other VM on one of the listed nodes. The remaining nodes are
 * spares, which concern only the failover verdict. */
static void find_of_device(struct trouble_list *l, const struct store_device *d)
{
	const struct store_vm *vm = node_find_vm(l->api->node, d->vm);
	node_set_t needed = !vm ? 0 : vm->owner ? d->nodes & node_set_of(vm->owner) : d->nodes;
	char problem[REASON_BYTES_MAX];
	node_id_t first = lacking_on_all(l->api, d, needed, problem);
	struct store_node named;
	struct trouble *t;

	if (!vm || !first || !store_node(l->api->store, first, &named))
		return;
	t = trouble_add(l, &core_alerts[ALERT_DEVICE_UNAVAILABLE], d->name,
			"device %s of vm %s is not available on %snode %s: %s", d->name, d->vm,
			needed == node_set_of(first) ? "" : "any of its nodes; on ", named.name, problem);
	if (!vm->spec.run)
		t->severity = ALERT_WARNING;
}

void passthrough_find_alerts(struct trouble_list *l)
{
	size_t n;
	const struct store_device *all = node_devices(l->api->node, &n);

	for (size_t i = 0; i < n; i++)
		find_of_device(l, &all[i]);
}
