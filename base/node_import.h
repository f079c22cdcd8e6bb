/* SPDX-License-Identifier: Apache-2.0
 * How a job runs kedge import without access to the cluster; see docs/internals/builds.md. The command runs twice, with
 * a step in its environment. */
#ifndef KEDGE_BASE_NODE_IMPORT_H
#define KEDGE_BASE_NODE_IMPORT_H

#include "base/limits.h"
#include "base/types.h"

#define NODE_IMPORT_STEP  "KEDGE_IMPORT_STEP"
#define NODE_IMPORT_PLAN  "plan"  /* check the files, and write vms.yaml into the current directory */
#define NODE_IMPORT_WRITE "write" /* fill the volumes; standard input is a SOCK_SEQPACKET socket to kedged */

/* A request on that socket. The response is one byte, with a socket for one NBD session with that disk's volume. */
struct node_import_request {
	uint8_t machine;           /* its position in vms.yaml */
	char disk[NAME_BYTES_MAX]; /* its name there, or FIRMWARE_DISK */
};

#endif
