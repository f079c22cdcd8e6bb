/* SPDX-License-Identifier: Apache-2.0
 * Compares the QEMUs of this node with the definitions of their VMs, for the report to the leader.
 *
 * The arguments of a process never change, so a comparison is repeated only when one of its other inputs has. */
#include "agent/agent.h"
#include "store/volumes/volume_tuning.h"

#include "base/codec.h"

#include <stdio.h>
#include <string.h>

/* All that a comparison reads, except the arguments. It has no padding, and is compared as bytes. */
struct inputs {
	uint64_t gen, pid;
	uint64_t store_changes, row_changes;
	uint64_t vcpus, memory_bytes; /* as measured */
	uint64_t uses_kvm;
	uint64_t problems; /* a digest */
};

struct comparison {
	struct inputs inputs; /* all zero: @report must not be reused */
	struct peer_wait report;
};

/* What could not be changed in the running guest. Each may be NULL. */
struct problems {
	const char *nics, *disks, *qos, *usb;
};

static uint64_t add_text(uint64_t digest, const char *text)
{
	return text ? fnv64(digest, text, strlen(text) + 1) : fnv64(digest, "\xff", 1);
}

static struct inputs inputs_of(const struct agent *agent, const struct store_vm *vm, uint64_t pid,
			       const struct problems *p)
{
	const struct vm_size measured = guests_live_size(agent->guests, vm->spec.name, vm->gen);

	return (struct inputs){
		.gen = vm->gen,
		.pid = pid,
		.store_changes = store_changes(agent->store),
		.row_changes = node_changes(agent->node),
		.vcpus = measured.vcpus,
		.memory_bytes = measured.memory_bytes,
		.uses_kvm = guests_use_kvm(agent->guests),
		.problems = add_text(add_text(add_text(add_text(FNV64_START, p->nics), p->disks), p->qos), p->usb)};
}

static void compare_serials(const struct agent *agent, const struct store_vm *vm, const struct buf *args,
			    struct peer_wait *ret)
{
	struct disk_name names[VM_DISKS_MAX];
	size_t n;
	const struct store_volume *disks = node_disks(agent->node, vm, &n);

	restart_explain_serials(args, names, store_guest_serials(agent->store, disks, n, names), ret->text);
}

/* Fills in @ret. Returns false if the comparison must be repeated anyway: reading the platform also checks the files of
 * the CD drives, and the stamp of an older release's guest is a file. */
static bool compare(const struct agent *agent, const struct store_vm *vm, const struct buf *args,
		    const struct inputs *in, const struct problems *p, struct peer_wait *ret)
{
	const struct vm_size measured = {(uint32_t)in->vcpus, in->memory_bytes};
	size_t n_disks = 0;
	const struct store_volume *disks = p->disks ? NULL : node_disks(agent->node, vm, &n_disks);
	struct hypervisor_platform platform;
	struct vm_spec spec;

	*ret = (struct peer_wait){0};
	spec_of_vm(agent->store, vm->spec.name, &spec);
	platform_of_spec(&spec, agent->images, &platform);
	restart_explain(args, vm, restart_live_size(vm, &platform.qos, measured), disks, n_disks, p->nics != NULL, ret);
	restart_add(ret->nic_failure, p->nics);
	restart_add(ret->qos_failure, p->qos);
	restart_add(ret->text, p->nics);
	restart_add(ret->text, p->disks);
	restart_add(ret->text, ret->qos_failure);
	restart_add(ret->text, p->usb);
	restart_explain_platform(args, &platform, ret);
	compare_serials(agent, vm, args, ret);
	if (in->uses_kvm)
		restart_explain_emulation(args, ret->text);
	restart_explain_container(args, &spec.container, ret->text);
	start_stamp_compare(agent->store, agent->guest_dir, vm, &spec, args, ret);
	return ret->started != 0 && platform.n_drives == 0;
}

/* Brings @c up to date. False: the process is gone. */
static bool refresh(const struct agent *agent, const struct store_vm *vm, uint64_t pid, struct comparison *c)
{
	const struct problems problems = {.nics = cards_failure(agent->cards, vm->spec.name, vm->gen),
					  .disks = guests_missing_disks(agent->guests, vm->spec.name, vm->gen),
					  .qos = guests_qos_problem(agent->guests, vm->spec.name, vm->gen),
					  .usb = guests_missing_usb(agent->guests, vm->spec.name, vm->gen)};
	const struct inputs inputs = inputs_of(agent, vm, pid, &problems);
	struct buf args = {0};
	char path[64];
	bool exists;

	if (memcmp(&inputs, &c->inputs, sizeof inputs) == 0)
		return true;
	c->inputs = (struct inputs){0};
	(void)snprintf(path, sizeof path, "/proc/%llu/cmdline", (unsigned long long)pid);
	exists = file_read(path, FRAME_BYTES_MAX, &args, NULL) == 0;
	if (exists && compare(agent, vm, &args, &inputs, &problems, &c->report))
		c->inputs = inputs;
	buf_free(&args);
	return exists;
}

/* Returns SLOTS_MAX if @vm has none. */
static size_t find_slot(const struct agent *agent, const struct store_vm *vm)
{
	for (size_t i = 0; i < SLOTS_MAX; i++) {
		const struct guard_slot *slot = guard_slot(agent->page, i);

		if (atomic_load(&slot->gen) == vm->gen && strcmp(slot->vm, vm->spec.name) == 0)
			return i;
	}
	return SLOTS_MAX;
}

void vm_waits_cb(void *ctx, const struct store_vm *vm, struct peer_wait *report)
{
	struct agent *agent = ctx;
	size_t slot = find_slot(agent, vm);
	uint64_t pid = slot < SLOTS_MAX ? atomic_load(&guard_slot(agent->page, slot)->pid) : 0;

	if (node_vm_hangs(agent->node, vm->spec.name)) {
		text_fit(report->text, sizeof report->text,
			 "QEMU cannot be killed because a disk of its node hangs; repair the disk or power off the "
			 "node");
		return;
	}
	if (pid == 0) {
		images_cdroms_describe(agent->images, vm, report->text);
		return;
	}
	if (!agent->comparisons)
		agent->comparisons = xcalloc(SLOTS_MAX, sizeof *agent->comparisons);
	if (!refresh(agent, vm, pid, &agent->comparisons[slot]))
		return;
	*report = agent->comparisons[slot].report;
	guests_report_disks(agent->guests, vm, report);
	report->gen = cards_are_changing(agent->cards, vm->spec.name, vm->gen) ? 0 : vm->gen;
	report->check = guests_health(agent->guests, vm->spec.name, vm->gen);
}
