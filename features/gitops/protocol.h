/* SPDX-License-Identifier: Apache-2.0
 * The protocol of kedge-git. Its standard input is a stream socket, on which it reads a request up to the end of file,
 * and writes a response followed by the bundle. */
#ifndef KEDGE_GITOPS_PROTOCOL_H
#define KEDGE_GITOPS_PROTOCOL_H

#include "features/gitops/gitops.h"

#define GITOPS_PROGRAM "kedge-git"
#define GITOPS_TIMEOUT (300 * USEC_PER_SEC)

extern const struct message_type gitops_request_type, gitops_response_type;

/* [worker] */
bool gitops_send(int fd, const struct buf *message);
/* [worker] Read up to the end of file. False: cancelled, too late or too long. @cancel may be NULL. */
bool gitops_receive(int fd, usec_t timeout, const _Atomic bool *cancel, struct buf *ret);

#endif
