/* SPDX-License-Identifier: Apache-2.0
 * What the kernel has counted on a link between members. */
#ifndef KEDGE_PROTO_SEGMENTS_H
#define KEDGE_PROTO_SEGMENTS_H

#include "base/base.h"

struct net_segments {
	uint64_t connection; /* differs for the next one, whose counts begin anew */
	uint32_t sent, lost; /* TCP segments with data; they wrap around */
	bool is_stalled;     /* a repetition is unanswered */
};

#endif
