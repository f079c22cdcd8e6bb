/* SPDX-License-Identifier: Apache-2.0
 * Evaluates an Azure Resource Manager template without Azure.
 *
 * What cannot be evaluated becomes an *unknown* value that carries the reason, and is an error only where it is needed.
 * All values are immutable and belong to the struct arm, so no function passes ownership. */
#ifndef KEDGE_FEATURES_AZURE_ARM_ARM_H
#define KEDGE_FEATURES_AZURE_ARM_ARM_H

#include "base/base.h"

#include <jansson.h>

#define ARM_FILE_BYTES_MAX (4u << 20)   /* as in Azure */
#define ARM_COPIES_MAX     800          /* likewise */
#define ARM_RESOURCES_MAX  8000         /* including subnets and rules */
#define ARM_DEPTH_MAX      200          /* of values, calls and templates together */
#define ARM_WORK_MAX       (256u << 20) /* bytes that are created or compared */
#define ARM_VALUE_BYTES    64           /* the work for one value */

/* Zero-initialize, apart from the hooks. */
struct arm {
	/* Append a linked template. @path is relative to the main one, and stays below its directory. May be NULL. */
	int (*read)(const char *directory, const char *path, struct buf *ret, struct err *e);
	const char *directory;
	bool (*is_needed)(const char *type); /* such a child is entered even if it is inline */

	json_t *resources; /* by lower-case ID; each has its `id`, full `type` and full `name` */
	json_t *skipped;   /* those that may exist: `type`, as much of the `name` as is known, and `why` */
	json_t *notes;     /* its keys say what is left out */
	struct err error;  /* the first */

	json_t *pool, *names, *earlier; /* private */
	json_t *guids;
	json_t *copies; /* the URL that each local file stands for */
	size_t n_guids;
	usec_t now;
	size_t work;
	unsigned depth;
	bool has_references;
};

/* ---- value.c ---- */

void arm_free(struct arm *a);
json_t *arm_keep(struct arm *a, json_t *value);
json_t *arm_string(struct arm *a, const char *text, size_t n);
const char *arm_format(struct arm *a, const char *fmt, ...) KEDGE_PRINTF(2, 3);
const char *arm_lower(struct arm *a, const char *text);
void arm_put(json_t *object, const char *key, json_t *value);

json_t *arm_unknown(struct arm *a, const char *fmt, ...) KEDGE_PRINTF(2, 3);
/* Why @value is unknown, or NULL. */
const char *arm_why(const json_t *value);
/* The first unknown value within @value, or NULL. It counts as work. */
json_t *arm_weigh(struct arm *a, json_t *value);
/* False: the limit is exceeded, which is an error. */
bool arm_spend(struct arm *a, size_t bytes);

void arm_fail(struct arm *a, const char *fmt, ...) KEDGE_PRINTF(2, 3);
void arm_note(struct arm *a, const char *fmt, ...) KEDGE_PRINTF(2, 3);

/* Keys ignore case. The member of an unknown value is that value; a missing one is NULL. */
json_t *arm_member(json_t *object, const char *key);
/* The same for keys that are separated by dots. A null counts as missing. */
json_t *arm_at(json_t *object, const char *path);
/* "" unless it is a string. */
const char *arm_text(const json_t *value);
bool arm_is(const json_t *value, const char *text); /* ignoring case */
/* Azure also accepts numbers and booleans as strings. */
bool arm_integer(const json_t *value, json_int_t *ret);
bool arm_boolean(const json_t *value, bool *ret);

/* ---- syntax.c ---- */

/* JSON with comments, trailing commas, single quotes and line ends in strings, in UTF-8 or UTF-16. */
json_t *arm_parse(struct arm *a, const void *text, size_t n);

/* ---- template.c ---- */

/* Fill @resources, or @error. @parameters has the objects with `value`, and may be NULL. */
void arm_deploy(struct arm *a, json_t *template, json_t *parameters);

#endif
