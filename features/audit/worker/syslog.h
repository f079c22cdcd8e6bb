/* SPDX-License-Identifier: Apache-2.0
 * The input of WORKER_SYSLOG, which delivers framed messages to a syslog server. */
#ifndef KEDGE_WORKER_SYSLOG_H
#define KEDGE_WORKER_SYSLOG_H

#include "proto/proto.h"

#define WORKER_SYSLOG "syslog"

/* The content of WORKER_INPUT_FD. */
struct syslog_input {
	struct message_bin url; /* tcp://HOST[:PORT] or tls://HOST[:PORT] */
	struct message_bin ca;  /* PEM that is trusted in addition */
	struct message_bin messages;
};

extern const struct message_type syslog_input_type;

#endif
