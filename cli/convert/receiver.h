/* SPDX-License-Identifier: Apache-2.0
 * An NBD server through which another host writes one volume, once. */
#ifndef KEDGE_CONVERT_RECEIVER_H
#define KEDGE_CONVERT_RECEIVER_H

#include "cli/convert/target.h"

#define RECEIVER_SECRET_BYTES 33

struct receiver;

struct receiver_setup {
	int listener;          /* becomes the receiver's */
	struct target *target; /* belongs to its thread until receiver_free() */
	uint64_t size;
	bool is_blank;                      /* the volume has never been written */
	char secret[RECEIVER_SECRET_BYTES]; /* the name of the export */
};

/* Starts a thread. */
struct receiver *receiver_start(const struct receiver_setup *setup);
/* NULL is allowed; returns NULL. */
struct receiver *receiver_free(struct receiver *r);

/* 0: it is running. 1: the client has disconnected, and all its writes are durable. */
int receiver_result(struct receiver *r, struct err *e);
/* The end of the last request. */
uint64_t receiver_position(struct receiver *r);

#endif
