/* SPDX-License-Identifier: Apache-2.0
 * Converts an Azure Resource Manager template into resource documents (docs/guides/azure-templates.md). */
#ifndef KEDGE_FEATURES_AZURE_AZURE_H
#define KEDGE_FEATURES_AZURE_AZURE_H

#include "features/azure/arm/arm.h"

struct azure_options {
	const char *image; /* for all OS disks; may be NULL */
	uint32_t address;  /* of the first load balancer; 0: they are left out */
	bool has_files;    /* the documents may name files beside them */
};

/* They belong to the struct arm. */
struct azure_result {
	json_t *documents;
	json_t *needs; /* its keys are what the cluster must have, such as "image debian-12" */
	json_t *files; /* contents by name */
};

/* [any] 0, or -EINVAL with a->error. a->notes has what is left out. @parameters may be NULL. */
[[nodiscard]] int azure_convert(struct arm *a, json_t *template, json_t *parameters,
				const struct azure_options *options, struct azure_result *ret);

/* [any] Append the documents as YAML. */
void azure_write_yaml(json_t *documents, struct buf *ret);

#endif
