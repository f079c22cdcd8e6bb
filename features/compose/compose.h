/* SPDX-License-Identifier: Apache-2.0
 * Converts a Compose file into resource documents (docs/guides/compose.md).
 *
 * Values and strings belong to the struct compose, so no function passes ownership. After an error, functions go on
 * with empty values, and only the first error is kept. Everything is [any]. */
#ifndef KEDGE_FEATURES_COMPOSE_COMPOSE_H
#define KEDGE_FEATURES_COMPOSE_COMPOSE_H

#include "base/base.h"
#include "features/compose/labels.h"

#include <jansson.h>

#define COMPOSE_FILE_BYTES_MAX (1u << 20)
#define COMPOSE_WORK_MAX       (16u << 20) /* bytes that aliases, variables and files expand to */
#define COMPOSE_STACK_LABEL    STACK_LABEL

/* Zero-initialize, apart from the options. Each of those may be NULL. */
struct compose {
	const char *directory; /* absolute; without it, no file is read */
	const char *name, *address;
	const char *profiles; /* separated by commas */
	json_t *data;         /* paths of existing data, by VOLUME or SERVICE:/PATH; those that are used are removed */
	json_t *overwrites;   /* likewise, the mounts whose source wins conflicts */

	const char *origin;      /* for the label that tells stacks of the same name apart */
	bool encrypts, decrypts; /* if neither, the cluster decides */
	bool is_for_rollout;     /* sites replace the placeholders in the documents */
	bool unmounts;           /* the documents consent to leaving data unmounted */

	/* What the stack has already, if that is known. */
	bool exists, has_only_documents;
	const char *project;
	const char *former_address; /* in those documents */
	json_t *vms;                /* the specs of the stack's VMs, by name */
	json_t *volumes;            /* its keys are the names of the stack's volumes */

	bool is_named_by_directory;
	json_t *documents;
	json_t *notes; /* its keys say what is left out */
	struct err error;

	json_t *pool, *variables, *model; /* private */
	json_t *sources, *ports, *passwords;
	json_t *hosts, *binds, *included_variables;
	size_t work;
	bool lacks_address;
};

/* Define a variable, unless it is defined already. */
void compose_define(struct compose *c, const char *name, const char *value);
/* The same for each variable in @text, which has the format of .env. */
void compose_define_all(struct compose *c, const char *file, const char *text);
/* Merge a file into the earlier ones. */
void compose_add(struct compose *c, const char *file, const char *text);
/* Make @name valid. compose_convert() does so too. */
void compose_choose_name(struct compose *c);
/* Convert against the @result of stack.inventory, or against the earlier documents or rollout in @text. */
struct msgpack_object;
void compose_use_inventory(struct compose *c, const struct msgpack_object *result);
void compose_use_documents(struct compose *c, const char *file, const char *text);
/* Fill @documents and @notes. 0, or -EINVAL with @error. */
[[nodiscard]] int compose_convert(struct compose *c);
/* The keys `name`, `documents` and `left_out`. */
json_t *compose_result(struct compose *c);
void compose_free(struct compose *c);

#endif
