/* SPDX-License-Identifier: Apache-2.0
 * The input and output of WORKER_REMOTE_WRITE, which sends samples by Prometheus remote write 1.0. */
#ifndef KEDGE_WORKER_PUSH_H
#define KEDGE_WORKER_PUSH_H

#include "proto/proto.h"

#define WORKER_REMOTE_WRITE  "remote-write"
#define PUSH_LABELS_MAX      3 /* of a sample's own */
#define PUSH_EXTERNAL_MAX    32
#define PUSH_TOKEN_BYTES_MAX 16384
#define PUSH_TEXT_BYTES_MAX  1024

struct push_label {
	char name[NAME_BYTES_MAX], value[NAME_BYTES_MAX];
};

struct push_sample {
	char name[NAME_BYTES_MAX];
	uint64_t bits;                             /* of the value, a double */
	struct push_label labels[PUSH_LABELS_MAX]; /* unused ones have no name */
};

/* The content of WORKER_INPUT_FD. */
struct push_input {
	char url[PUSH_TEXT_BYTES_MAX];
	char token_url[PUSH_TEXT_BYTES_MAX]; /* "": no OAuth 2.0 */
	char scope[PUSH_TEXT_BYTES_MAX];
	char user[PUSH_TEXT_BYTES_MAX]; /* the client ID, or the user for basic authentication; "": neither */
	struct message_bin secret;      /* without a user, a bearer token */
	struct message_bin token;       /* from an earlier run, still valid */
	uint64_t wall_ms;
	struct message_bin labels;   /* struct push_label each, for every sample; the first of a name is used */
	struct message_bin samples;  /* struct push_sample each */
	struct message_bin previous; /* likewise: those that are no longer among @samples are marked as stale */
};

/* The output, if a new access token was obtained. */
struct push_token {
	struct message_bin token;
	uint64_t lifetime_sec;
};

extern const struct message_type push_label_type, push_sample_type, push_input_type, push_token_type;

#endif
