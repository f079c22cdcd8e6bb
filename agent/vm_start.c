/* SPDX-License-Identifier: Apache-2.0
 * Collects what a QEMU is created from: the VM's row and definition, its files and its cloud-init disk. */
#include "agent/vm_start.h"

#include "agent/agent.h"
#include "agent/node/evidence.h"
#include "base/blank_export.h"
#include "proto/resource/resource.h"
#include "store/volumes/rewinds.h"

#include <stdio.h>
#include <string.h>

struct inputs {
	struct store_vm row;
	struct vm_spec spec;
	struct guests_start how;
};

/* A guest takes a new ID for a restore, so later releases must derive the same one. */
static void derive_generation(struct store *store, const struct store_vm *vm, char ret[40])
{
	struct net_digest *digest = net_digest_new();
	char hex[DIGEST_BYTES_MAX];
	struct buf history = {0};

	store_vm_history(store, vm, &history);
	net_digest_add(digest, history.data, history.len);
	net_digest_end(digest, hex);
	(void)snprintf(ret, 40, "%.8s-%.4s-%.4s-%.4s-%.12s", hex, hex + 8, hex + 12, hex + 16, hex + 20);
	(void)net_digest_free(digest);
	buf_free(&history);
}

static void collect(const struct agent *agent, const struct store_vm *vm, struct inputs *ret)
{
	struct hypervisor_cards cards;

	ret->row = *vm;
	ret->how = (struct guests_start){.seed = ""};
	if (vm->kernel_digest[0])
		images_path(agent->images, vm->kernel_digest, ret->row.spec.kernel);
	if (vm->initrd_digest[0])
		images_path(agent->images, vm->initrd_digest, ret->row.spec.initrd);
	spec_of_vm(agent->store, vm->spec.name, &ret->spec);
	start_stamp_write(agent->store, vm->spec.name, &ret->spec, ret->how.stamp);
	restart_stamp_container(&ret->spec.container, ret->row.spec.cmdline);
	cards_of(agent->cards, vm->spec.name, &cards);
	for (size_t i = 0; i < cards.n; i++)
		memcpy(ret->spec.networks[i].mac, cards.v[i].mac, sizeof ret->spec.networks[i].mac);
	ret->how.has_fixed_layout = ret->spec.hardware >= VM_HARDWARE_FIXED_LAYOUT;
	ret->how.cpu_level = vm_cpu_level(ret->spec.cpu);
	text_fit(ret->row.spec.machine, sizeof ret->row.spec.machine,
		 vm_machine(ret->spec.hardware, ret->spec.devices, vm->spec.machine));
	if (ret->spec.hardware >= VM_HARDWARE_GENERATION)
		derive_generation(agent->store, vm, ret->how.generation);
}

void vm_start_cb(void *ctx, const struct store_vm *vm)
{
	struct agent *agent = ctx;
	char seed[PATH_BYTES_MAX];
	struct err e = {0};
	struct inputs in;
	int rc;

	collect(agent, vm, &in);
	if (vm->owner != agent->config.id && vm->gen != GEN_PREPARED) {
		in.how.incoming = migrations_description(agent->api.migrations, vm->gen);
		CHECK(in.how.incoming != NULL); /* it asked for this instance, and follows the same state */
		/* Its switch to virtio may be pending. A blank disk that the guest lacks is ignored. */
		text_fit(in.spec.devices, sizeof in.spec.devices, "compatible");
	}
	rc = seed_file_make(agent->guest_dir, agent->store, vm, &in.spec, seed, &e);
	in.how.seed = seed;
	if (rc < 0 && vm->gen == GEN_PREPARED) { /* the start after the takeover tries again */
		log_warning("vm %s: cannot prepare its failover: %s", vm->spec.name, e.text);
		in.how.seed = NULL;
	} else if (rc < 0) {
		log_error("vm %s: %s; starting without cloud-init data", vm->spec.name, e.text);
	}
	guests_start(agent->guests, &in.row, &in.how, agent->volumes);
}

bool vm_describe_cb(void *ctx, const struct store_vm *vm, struct buf *ret)
{
	const struct agent *agent = ctx;
	struct inputs in;

	collect(agent, vm, &in);
	seed_file_content(agent->store, vm, &in.spec, ret);
	return guests_describe(agent->guests, &in.row, &in.how, agent->volumes, ret);
}

int vm_verify_cb(void *ctx, const struct store_vm *vm)
{
	struct agent *agent = ctx;

	return guests_verify(agent->guests, vm, agent->volumes);
}

void vm_promote_cb(void *ctx, const struct store_vm *vm)
{
	struct agent *agent = ctx;

	guests_promote(agent->guests, vm, agent->volumes);
}

bool vm_rehearse_cb(void *ctx, const struct store_vm *vm)
{
	struct agent *agent = ctx;
	char cause[REASON_BYTES_MAX];
	struct buf seed = {0};
	struct inputs in;
	size_t n_disks;

	(void)node_guest_disks(agent->node, vm, &n_disks);
	if (agent->stop_by || (n_disks > 0 && !node_own_info(agent->node)->has_engine))
		return false;
	if (!images_ready(agent->images, vm)) {
		if (!images_are_lost(agent->images, vm, cause))
			return false;
		node_vm_rehearsed(agent->node, cause);
		return true;
	}
	collect(agent, vm, &in);
	seed_file_content(agent->store, vm, &in.spec, &seed);
	guests_rehearse(agent->guests, &in.row, &in.how, agent->volumes, seed.len > 0);
	buf_free(&seed);
	return true;
}

void rehearsal_cancel_cb(void *ctx)
{
	guests_cancel_rehearsal(((struct agent *)ctx)->guests);
}
