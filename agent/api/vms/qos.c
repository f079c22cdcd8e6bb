/* SPDX-License-Identifier: Apache-2.0
 * The limits and the automatic resizing of VMs. */
#include "agent/api/vms/qos.h"

#include "agent/api/feature.h"
#include "agent/api/vms/holds.h"
#include "agent/api/vms/hotplug.h"
#include "agent/api/vms/restart.h"
#include "agent/api/alerts/troubles.h"
#include "agent/node/growth.h"
#include "proto/resource/resource.h"

#include <stdio.h>
#include <string.h>

#define NIC_QUEUES_MAX 8

struct hypervisor_qos qos_of(const struct vm_spec *spec)
{
	const struct vm_scaling *s = &spec->scaling;
	const struct vm_qos *q = &spec->qos;
	bool is_virtio = strcmp(spec->devices, "compatible") != 0 && strcmp(spec->devices, "legacy") != 0;
	struct hypervisor_qos ret = {.cpu_weight = q->cpu_weight == 100 ? 0 : q->cpu_weight,
				     .cpu_limit = q->cpu_limit % 100,
				     .disk_iops = q->disk_iops,
				     .disk_bandwidth = q->disk_bandwidth,
				     .reports_free_pages = q->free_page_reporting,
				     .has_parallel_io = q->parallel_io && is_virtio,
				     .has_io_thread =
					     (q->parallel_io || spec->hardware >= VM_HARDWARE_IO_THREAD) && is_virtio,
				     .min_vcpus = s->min_vcpus,
				     .max_vcpus = s->max_vcpus,
				     .min_memory = s->min_memory,
				     .max_memory = s->max_memory,
				     .period = s->automatic ? s->period : 0};

	(void)qos_parse_cpus(q->cpu_pins, &ret.pins);
	ret.is_used = ret.cpu_weight || ret.cpu_limit || q->cpu_pins[0] || q->disk_iops || q->disk_bandwidth ||
		      s->max_vcpus || s->max_memory;
	return ret;
}

static uint64_t clamp(uint64_t value, uint64_t min, uint64_t max)
{
	if (value < min)
		return min;
	return value > max ? max : value;
}

/* By the maximum, because a NIC keeps its queues through a resize. */
uint32_t qos_nic_queues(const struct vm_spec *spec, uint32_t vcpus)
{
	uint32_t most = spec->scaling.max_vcpus ? spec->scaling.max_vcpus : vcpus;

	return most > 1 && qos_of(spec).has_parallel_io ? (uint32_t)clamp(most, 2, NIC_QUEUES_MAX) : 0;
}

int qos_plan_size(struct api *api, const struct vm_spec *spec, struct command_vm_put *v, struct err *e)
{
	const struct vm_scaling *s = &spec->scaling;
	struct vm_spec before;
	struct store_vm old;
	struct mistake m;

	if (qos_check(spec, v->vcpus, v->memory_bytes, NULL, &m) < 0)
		return err_set_in(e, PROTO_E_INVALID, m.keys.field, "vm '%s': %s", v->name, m.text);
	if (!s->automatic || !store_vm(api->store, v->name, &old))
		return 0;
	spec_of_vm(api->store, v->name, &before);
	if (before.scaling.automatic && before.scaling.max_vcpus && s->max_vcpus)
		v->vcpus = (uint32_t)clamp(old.spec.vcpus, s->min_vcpus, s->max_vcpus);
	if (before.scaling.automatic && before.scaling.max_memory && s->max_memory)
		v->memory_bytes = clamp(old.spec.memory_bytes, s->min_memory, s->max_memory);
	return 0;
}

static int admit(struct api *api, const struct store_vm *vm, const struct command_vm_put *v, struct err *e)
{
	struct vm_proposal proposal = node_proposal_of(api->node, vm);

	if (v->vcpus <= vm->spec.vcpus && v->memory_bytes <= vm->spec.memory_bytes)
		return 0;
	if (node_failover_is_near(api->node))
		return err_set(e, PROTO_E_CONFLICT, "a failover may be due");
	proposal.vcpus = v->vcpus;
	proposal.memory_bytes = v->memory_bytes;
	return node_admit_growth(api->node, &proposal, 1, e);
}

int method_vm_resize(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e)
{
	char name[NAME_BYTES_MAX] = "", reason[REASON_BYTES_MAX] = "", text[3 * REASON_BYTES_MAX];
	struct command_node_event event = {0};
	uint64_t revision = 0, vcpus = 0;
	struct store_resource resource;
	const struct store_vm *vm;
	struct command_vm_put v;
	struct vm_spec spec;

	(void)unpack_str(unpack_key(params, "name"), name, sizeof name);
	(void)unpack_str(unpack_key(params, "reason"), reason, sizeof reason);
	(void)unpack_u64(unpack_key(params, "revision"), &revision);
	(void)unpack_u64(unpack_key(params, "vcpus"), &vcpus);
	vm = node_find_vm(api->node, name);
	if (!vm || !vm->owner || !vcpus || !store_resource(api->store, "vm", name, &resource) ||
	    resource.revision != revision)
		return err_set(e, PROTO_E_CONFLICT, "VM '%s' has changed meanwhile", name);
	if (holds_ask(api, ACTOR_RESIZE, vm, "", e) != HOLD_NONE)
		return e->code = PROTO_E_CONFLICT;
	v = vm->spec;
	v.vcpus = (uint32_t)vcpus;
	(void)unpack_u64(unpack_key(params, "memory"), &v.memory_bytes);
	(void)snprintf(text, sizeof text, "resizes VM %s to %u vCPUs and %llu MiB: %s", name, v.vcpus,
		       (unsigned long long)(v.memory_bytes >> 20), reason);
	text_fit(event.text, sizeof event.text, text);
	memcpy(event.name, node_profile(api->node, vm->owner)->name, sizeof event.name);
	change_add(c, &command_node_event_type, &event);
	change_add(c, &command_vm_put_type, &v);
	(void)kind_load(api, &vm_ops, name, &spec);
	spec.vcpus = v.vcpus;
	spec.memory = v.memory_bytes;
	return features_admit(api, c, &vm_ops, &spec, NULL, e) < 0 ? e->code : admit(api, vm, &v, e);
}

void qos_find_alerts(struct trouble_list *l)
{
	size_t n;
	const struct store_vm *vms = node_vms(l->api->node, &n);

	for (const struct store_vm *vm = vms; vm < vms + n; vm++) {
		struct peer_wait report;

		if (hotplug_is_pending(l->api->node, vm, &report) && report.qos_failure[0])
			(void)trouble_add(l, &core_alerts[ALERT_QOS_NOT_APPLIED], vm->spec.name, "vm %s: %s",
					  vm->spec.name, report.qos_failure);
	}
}
