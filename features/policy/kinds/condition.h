/* SPDX-License-Identifier: Apache-2.0
 * Conditions on the spec or the status of an object of any kind. Everything is [any]. */
#ifndef KEDGE_RESOURCE_CONDITION_H
#define KEDGE_RESOURCE_CONDITION_H

#include "proto/resource/kind.h"

#define CONDITION_VALUES_MAX     32
#define CONDITION_TEXT_BYTES     128
#define CONDITION_EVIDENCE_BYTES 2048 /* beyond this, values that pass get no line */

struct condition_value {
	uint64_t said;
	char value[CONDITION_TEXT_BYTES];
};

/* Every test that is not empty must pass. */
struct condition {
	uint64_t said;
	char field[CONDITION_TEXT_BYTES]; /* "spec.disks.replicas" */
	char equals[CONDITION_TEXT_BYTES], at_least[32], at_most[32], is[8];
	uint32_t n_one_of, n_none_of;
	struct condition_value one_of[CONDITION_VALUES_MAX], none_of[CONDITION_VALUES_MAX];
};

extern const struct kind condition_kind;

/* The path of @c below "spec."; NULL: it is about the status. */
const char *condition_spec_path(const struct condition *c);

/* Is its field a list of names? */
bool condition_is_list(const struct condition *c, const struct kind *k);

/* Does @c suit the objects of @k? 0 or mistake_set() at @at. */
int condition_check(const struct condition *c, const struct kind *k, const struct msgpack_object *at,
		    struct mistake *m);

/* Append a line for each value to @ret_passed or to @ret_failed. @spec belongs to @k. @status and
 * @ret_passed may be NULL. */
void condition_test(const struct condition *c, const struct kind *k, const void *spec,
		    const struct msgpack_object *status, struct buf *ret_passed, struct buf *ret_failed);

/* Pack the value of `equals` with the type of its field. */
void condition_pack_value(const struct condition *c, const struct kind *k, struct pack *p);

#endif
