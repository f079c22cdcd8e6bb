/* SPDX-License-Identifier: Apache-2.0
 * NBD connections through the control API, for clients that cannot reach a node's sockets. [loop]
 *
 * A stream is one connection to an exported volume, or one view of each disk of a VM (agent/host/marks.h). No call
 * waits, and kedged buffers nothing between calls: the client polls. */
#ifndef KEDGE_API_DISK_STREAM_H
#define KEDGE_API_DISK_STREAM_H

#include "agent/api/requests/methods.h"

extern const struct param params_disk_open[], params_disk_stream[], params_disk_io[];
int method_disk_open(struct api *api, const struct msgpack_object *params, struct pack *out, struct err *e);
int method_disk_status(struct api *api, const struct msgpack_object *params, struct pack *out, struct err *e);
int method_disk_io(struct api *api, const struct msgpack_object *params, struct pack *out, struct err *e);
int method_disk_close(struct api *api, const struct msgpack_object *params, struct pack *out, struct err *e);

extern const struct result disk_opened_result, disk_status_result, disk_io_result;

/* clang-format off */
#define DISK_STREAM_METHOD(name, params, handler, table, text) \
	{name, METHOD_NODE, VERB_ADMINISTER, "cluster", params, .is_strict = true, .read = (handler), \
	 .result = (table), .summary = (text)}
#define DISK_STREAM_METHODS \
	DISK_STREAM_METHOD("disk.open", params_disk_open, method_disk_open, &disk_opened_result, "Open an NBD stream"), \
	DISK_STREAM_METHOD("disk.status", params_disk_stream, method_disk_status, &disk_status_result, \
			   "Read whether an NBD stream is ready"), \
	DISK_STREAM_METHOD("disk.io", params_disk_io, method_disk_io, &disk_io_result, \
			   "Exchange data with an NBD stream"), \
	DISK_STREAM_METHOD("disk.close", params_disk_stream, method_disk_close, nullptr, "Close an NBD stream")
/* clang-format on */

#endif
