/* SPDX-License-Identifier: Apache-2.0
 * Messages: msgpack with versions, the table of error codes, and the types that several folders exchange. */
#ifndef KEDGE_PROTO_PROTO_H
#define KEDGE_PROTO_PROTO_H

#include "proto/bulk.h"
#include "proto/engine.h"
#include "proto/error.h"
#include "proto/fetch.h"
#include "proto/member.h"
#include "proto/message.h"
#include "proto/pack.h"
#include "proto/peer.h"
#include "proto/server.h"
#include "proto/unpack.h"
#include "proto/web.h"

/* The beginnings of reasons that are stored with a VM and decide something, so they must stay. */
#define REASON_FAILOVER    "failover: "
#define REASON_PROGRAM     "the program " /* of a container has ended */
#define REASON_POWERED_OFF "QEMU exited after the guest powered off"
#define REASON_UNHEALTHY   "health check failed: "

#endif
