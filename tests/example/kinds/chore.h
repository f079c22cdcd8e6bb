/* SPDX-License-Identifier: Apache-2.0
 * The spec of a chore, the kind of the example feature. */
#ifndef KEDGE_TESTS_EXAMPLE_KINDS_CHORE_H
#define KEDGE_TESTS_EXAMPLE_KINDS_CHORE_H

#include "proto/resource/kinds.h"

struct chore_spec {
	uint64_t said;
	char name[NAME_BYTES_MAX];
	bool done;
};

extern const struct kind chore_kind;

#endif
