/* SPDX-License-Identifier: Apache-2.0
 * An ACME order, which kedge-worker has the client lego carry out. Its output is the PEM chain, a zero byte, and the
 * PEM key. */
#ifndef KEDGE_WORKER_ACME_H
#define KEDGE_WORKER_ACME_H

#include "proto/proto.h"

#define WORKER_ACME                "acme"
#define ACME_TEXT_BYTES_MAX        512
#define ACME_NAMES_MAX             16
#define ACME_ENVIRONMENT_BYTES_MAX 8192
#define ACME_PEM_BYTES_MAX         (16u << 10)

struct worker_acme {
	char directory[ACME_TEXT_BYTES_MAX], email[ACME_TEXT_BYTES_MAX], resolver[ACME_TEXT_BYTES_MAX];
	char provider[NAME_BYTES_MAX];
	char names[ACME_NAMES_MAX * NAME_BYTES_MAX + 1]; /* each followed by a space */
	char environment[ACME_ENVIRONMENT_BYTES_MAX];    /* lines of NAME=VALUE */
	struct message_bin account_key;                  /* PEM */
};

extern const struct message_type worker_acme_type;

#endif
