/* SPDX-License-Identifier: Apache-2.0
 * The protocol between kedged and kedge-worker, the unprivileged process that runs one attempt of a job.
 *
 * Standard input is a SOCK_SEQPACKET socket: kedged sends one request, and the worker sends reports, of which the last
 * has an outcome. The job's data goes to standard output. Only ACME orders and builds use files. */
#ifndef KEDGE_WORKER_WORKER_H
#define KEDGE_WORKER_WORKER_H

#include "proto/proto.h"

#define WORKER_PROGRAM           "kedge-worker"
#define WORKER_MESSAGE_BYTES_MAX 16384
#define WORKER_URL_BYTES_MAX     4096
#define WORKER_IMAGE_DOWNLOAD    "image-download"
#define WORKER_DECOMPRESS        "decompress"
#define WORKER_INPUT_FD          3 /* for the kinds that have input */
#define WORKER_CHANNEL_FD        4 /* SOCK_SEQPACKET, for the kinds that send requests to kedged */

/* [jobs] in kedge.conf. Empty: not set. */
struct worker_settings {
	char proxy[PATH_BYTES_MAX], no_proxy[PATH_BYTES_MAX], ca_file[PATH_BYTES_MAX];
};

struct worker_request {
	char kind[NAME_BYTES_MAX];
	struct message_bin spec;
	struct worker_settings settings;
	uint64_t offset; /* bytes of the output that kedged already has */
};

enum worker_outcome { WORKER_BUSY, WORKER_SUCCEEDED, WORKER_RETRY, WORKER_FAILED };

struct worker_report {
	uint32_t outcome;
	uint64_t done, total; /* bytes; a total of 0 is unknown */
	char error[256];
};

/* The limits of a download. Zero: none. */
struct worker_pace {
	uint64_t rate; /* bytes per second */
	char window[128];
};

/* The spec of WORKER_IMAGE_DOWNLOAD. */
struct worker_download {
	char url[WORKER_URL_BYTES_MAX];
	char sha256[DIGEST_BYTES_MAX]; /* of the file as served, before decompression */
	uint32_t copies;
	struct worker_pace pace;
};

extern const struct message_type worker_request_type, worker_report_type, worker_download_type;

#endif
