/* SPDX-License-Identifier: Apache-2.0
 * The user ID of each guest's QEMU (docs/guides/access.md, "Guest isolation"). Everything is [worker].
 *
 * The symbolic link run/uids/UID names the VM that has UID, which is how the volume engine identifies its clients. An
 * ID is in use while a process has it or a start is in progress, so nothing needs to survive a restart of kedged. */
#ifndef KEDGE_HYPERVISOR_ACCOUNT_H
#define KEDGE_HYPERVISOR_ACCOUNT_H

#include "hypervisor/internal.h"

#include <sys/types.h>

struct account {
	uid_t uid;            /* 0: QEMU runs as the user in libvirt's configuration */
	gid_t gid;            /* of all guests: the group that may open the engine's socket */
	struct account *next; /* private */
	bool uses_kvm;        /* decided once for each start */
};

/* Choose the account for a start of @vm. False: @ev says why there is none. On success, a text in @ev is a warning.
 * @ret must stay in place until account_started(). */
bool account_claim(struct hypervisor *h, const struct hypervisor_vm *vm, struct account *ret,
		   struct hypervisor_event *ev);

/* The start has succeeded or failed. From now on, only a process keeps the ID in use. */
void account_started(struct hypervisor *h, struct account *account);

/* The account of the running guest @vm. */
struct account account_of(const struct hypervisor *h, const char *vm);

/* Give the USB or VFIO device at @path to @account alone, or to the guests' group if it has no ID of its own. @mode
 * has the owner's permissions. 0 or a negative errno. */
int account_give(struct hypervisor *h, const struct account *account, const char *path, mode_t mode);

/* The same for the cloud-init disk, once per start. */
int account_give_seed(struct hypervisor *h, const struct account *account, const char *path);

/* Free the IDs that are no longer in use, and return their files to root. */
void account_collect(struct hypervisor *h);

#endif
