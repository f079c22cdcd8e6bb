/* SPDX-License-Identifier: Apache-2.0
 * kedge.conf: what this node is and where it listens. docs: the comments that `kedge init` writes into it. */
#ifndef KEDGE_AGENT_CONFIG_H
#define KEDGE_AGENT_CONFIG_H

#include "base/base.h"
#include "agent/worker/worker.h"

#define CONFIG_ENGINE_OPTIONS_MAX 7

struct config {
	char dir[PATH_BYTES_MAX]; /* the folder that kedge.conf lies in, absolute */
	node_id_t id;
	char name[NAME_BYTES_MAX];
	char cluster[40];
	char listen[ADDRESS_BYTES_MAX];
	char zone[NAME_BYTES_MAX];
	char ca[PATH_BYTES_MAX], cert[PATH_BYTES_MAX], key[PATH_BYTES_MAX];
	const struct timing *timing;
	char uri[PATH_BYTES_MAX]; /* "none": this node runs no VMs */
	char accel[8];
	bool has_quick_start;
	uint32_t first_guest_uid, n_guest_uids;             /* none: guests share a user */
	usec_t way_back;                                    /* after an upgrade, before the cluster's level rises */
	usec_t replace_after;                               /* 0: never */
	usec_t reset_port_after;                            /* without a peer; 0: never */
	uint32_t reconnect;                                 /* seconds */
	char engine_options[CONFIG_ENGINE_OPTIONS_MAX][32]; /* for kedge-vol's command line: what is not the default */
	size_t n_engine_options;
	uint32_t overcommit; /* percent of the room for volumes that they may be promised */
	usec_t keep_files;   /* that nothing refers to; 0: for ever */
	struct worker_settings jobs;
	bool has_no_history; /* of metrics */
	enum log_level level;
};

/* [any] Read and check @path. Every mistake is refused in one line with the file, the line and what is allowed.
 * -EINVAL, or the errno of reading the file. */
[[nodiscard]] int config_load(const char *path, struct config *ret, struct err *e);

/* [any] The node's folder, where @path lies: all that guests need so that they are watched (L18). */
[[nodiscard]] int config_folder(const char *path, char ret[PATH_BYTES_MAX], struct err *e);

struct config_key {
	const char *section;
	const char *name;
	const char *default_value; /* NULL: the key is required */
	const char *help;
};

/* [any] Describe key number @index for docs/reference/configuration.md; false past the last key. */
bool config_describe(size_t index, struct config_key *ret);

#endif
