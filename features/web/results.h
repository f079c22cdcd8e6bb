/* SPDX-License-Identifier: Apache-2.0
 * The keys and types of the results of methods. The OpenAPI document and docs/reference/results.md derive from them.
 * tests/features/web/test_results.py compares them with the source of the encoders, and with real responses. */
#ifndef KEDGE_WEB_RESULTS_H
#define KEDGE_WEB_RESULTS_H

#include <jansson.h>

/* A @name that ends in "?" may be absent. So must be each new key, because the previous release may be responding.
 *
 * @type is string, time, integer, uint64, boolean, map (of strings), object (of anything), the name of a result, or the
 * values of an enumeration, as in "up|down". It may be followed by "[]" for a list, or by "|null". */
struct result_key {
	const char *name, *type, *help;
};

struct result {
	const char *name;              /* KINDStatus is the `status` of that kind */
	const struct result_key *keys; /* ends with {0} */
	const char *methods;           /* those that return it, separated by spaces; may be NULL */
	const char *kind;              /* it also has the fields of this kind that note_show() packs; may be NULL */
};

/* Any read can have this key. */
#define RESULT_OUTDATED "outdated?", "boolean", "read from a node that has no lease, or is catching up"

/* Each ends with {0}. */
extern const struct result results_cluster[], results_vms[];

/* openapi_results.c */
void results_add_schemas(json_t *schemas);
/* NULL: the result of @method is not described. */
const char *results_name_of(const char *method);

#endif
