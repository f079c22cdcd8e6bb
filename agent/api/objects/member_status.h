/* SPDX-License-Identifier: Apache-2.0
 * The stored status of a VM that another object owns. */
#ifndef KEDGE_AGENT_API_MEMBER_STATUS_H
#define KEDGE_AGENT_API_MEMBER_STATUS_H

#include "proto/proto.h"

struct api;

/* Stored in the log.  NEW -> PROVEN -> DRAINING; either of the first two -> HALTED or DRAINING; HALTED -> DRAINING. */
enum set_phase { SET_NEW, SET_PROVEN, SET_HALTED, SET_DRAINING };

struct member_status {
	uint64_t number, version, phase;
	uint64_t drain_since; /* the cluster's time; 0: nobody was asked to drain its guest, or that is done */
};

/* [any] Append the stored form to @ret. */
void member_status_pack(const struct member_status *status, struct buf *ret);

/* [loop] Zero for any other VM. */
struct member_status member_status_of(struct api *api, const char *vm);

#endif
