/* SPDX-License-Identifier: Apache-2.0
 * How a part of this node asks the cluster for a change, without knowing who leads. */
#ifndef KEDGE_HOST_SUBMIT_H
#define KEDGE_HOST_SUBMIT_H

#include "base/base.h"

/* [loop] @response: a whole msgpack-rpc response, valid during the call. */
typedef void (*submit_done)(void *ctx, const uint8_t *response, size_t n);

/* [loop] Send @method with @params, one packed map, to the leader. @done is called once, never from inside. */
typedef void (*submit_fn)(void *ctx, const char *method, const struct buf *params, submit_done done, void *done_ctx);

#endif
