/* SPDX-License-Identifier: Apache-2.0
 * What a VM or a volume currently is. Code that treats conditions differently switches on these without a default, so
 * that a new condition breaks the build wherever it needs a decision. Neither enum is stored. Everything is [loop]. */
#ifndef KEDGE_STORE_CONDITION_H
#define KEDGE_STORE_CONDITION_H

#include "store/store.h"

/* The first that applies. Whether it runs or is protected is independent of this. */
enum vm_condition {
	VM_IS_EXPORT,           /* the placement of an exported volume, which users do not see as a VM */
	VM_IS_DELETING,         /* its guest has not ended yet */
	VM_IS_ISOLATED_STANDBY, /* isolated, and one of the next two */
	VM_IS_TEST_COPY,        /* a standby that may run for a test failover */
	VM_IS_STANDBY,          /* another site has its original, or it is being handed over */
	VM_IS_ISOLATED,
	VM_IS_RESTORING, /* it can run, but a disk is still being fetched from a backup target */
	VM_IS_ORDINARY,
};

/* Likewise. Whether it is being filled or fetched, and its role in a recovery plan, are independent of this. */
enum volume_condition {
	VOLUME_IS_DELETING, /* its replicas are being erased */
	VOLUME_IS_EXPORTED,
	VOLUME_IS_DETACHING,        /* its attachment has ended, but the guest has not released it */
	VOLUME_IS_REMOVED_DISK,     /* it has left its VM's document, but the guest has not released it */
	VOLUME_IS_ATTACHED,         /* by an owner, outside the VM's document */
	VOLUME_IS_DISK,             /* in its VM's document, or the VM's firmware */
	VOLUME_IS_AWAITING_ERASURE, /* with its deleted VM; any use cancels that */
	VOLUME_IS_FREE,
};

enum vm_condition store_vm_condition(struct store *s, const struct store_vm *vm);
enum volume_condition store_volume_condition(struct store *s, const struct store_volume *v);

/* Returns whether @disk was created with its VM, as from the template of a VM set, and is not protected. */
bool store_disk_is_from_template(struct store *s, const struct store_volume *disk);

#endif
