/* SPDX-License-Identifier: Apache-2.0
 * Makes the QEMU of a running source keep one volume equal to one of its disks. [worker] */
#ifndef KEDGE_CONVERT_MIRROR_H
#define KEDGE_CONVERT_MIRROR_H

#include "cli/convert/qemu_host.h"
#include "cli/convert/receiver.h"

/* Zero-initialize. */
struct mirror {
	char name[24];   /* of its job and its block node in QEMU */
	char source[64]; /* the disk's block node */
	uint64_t size, copied;
	bool is_synchronous; /* the guest's writes wait for the volume */
	bool was_synchronous_at_start;
	bool is_copied;  /* every part has been sent once */
	bool is_in_step; /* the volume has every write that the guest has seen completed */
	struct receiver *receiver;
};

/* Refuse a QEMU that a mirror could crash. */
int mirror_check_host(const struct qemu_host *h, struct err *e);
/* Find the disk with the device ID @id, which is number @i of the move, among the @blocks of query-block. */
int mirror_find(struct mirror *m, const json_t *blocks, const char *id, size_t i, struct err *e);
/* The blank @target belongs to the mirror until mirror_end(). */
int mirror_start(struct mirror *m, const struct qemu_host *h, struct target *target, struct err *e);
/* Update @m from the @jobs of query-block-jobs. Fails if the job or the volume has. */
int mirror_follow(struct mirror *m, const json_t *jobs, struct err *e);
int mirror_make_synchronous(struct mirror *m, const struct qemu_host *h, struct err *e);
/* @h is NULL if its QEMU has exited. */
void mirror_end(struct mirror *m, const struct qemu_host *h);

#endif
