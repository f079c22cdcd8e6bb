/* SPDX-License-Identifier: Apache-2.0
 * The status of a secret whose value a feature fetches from outside. */
#ifndef KEDGE_API_KINDS_SECRET_H
#define KEDGE_API_KINDS_SECRET_H

#include "proto/result.h"

struct secret_fetch {
	bool has_value;
	usec_t last_success;
	uint64_t failures;
	const char *error;
};
extern const struct result secret_fetch_result;

#endif
