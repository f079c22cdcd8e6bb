/* SPDX-License-Identifier: Apache-2.0
 * What `kedge apply` leaves to the feature that provides containers. */
#ifndef KEDGE_CLI_CONTAINER_H
#define KEDGE_CLI_CONTAINER_H

#include "cli/command.h"
#include "proto/resource/resource.h"

struct cli_containers {
	/* Upload what the containers among @docs need, and complete their documents. */
	int (*complete)(const struct args *args, struct document *docs, size_t n, struct err *e);
	/* Remove the uploaded files again, unless the documents were applied. */
	void (*finish)(const struct args *args, bool is_applied);
};

const struct cli_containers *cli_containers(void);

#endif
