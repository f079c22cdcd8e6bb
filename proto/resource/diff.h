/* SPDX-License-Identifier: Apache-2.0
 * Specs as people write them, and what differs between two. */
#ifndef KEDGE_RESOURCE_DIFF_H
#define KEDGE_RESOURCE_DIFF_H

#include "proto/resource/kind.h"

struct changed_field {
	const char *field, *from, *to, *counts;
};
extern const struct result changed_field_result;

/* [any] Into a list that has begun, pack a changed_field_result for all that differs; what is long is cut.
 * @from or @to is nil where there is none. Returns how many there are; @ret_next_start: does one count only when the VM
 * starts next? */
size_t kind_diff(const struct kind *k, const void *from, const void *to, struct pack *p, bool *ret_next_start);

#endif
