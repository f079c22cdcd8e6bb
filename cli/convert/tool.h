/* SPDX-License-Identifier: Apache-2.0
 * Runs qemu-img or qemu-io so that it can reach only the descriptors that it is given. */
#ifndef KEDGE_CONVERT_TOOL_H
#define KEDGE_CONVERT_TOOL_H

#include "cli/convert/part.h"

#define TOOL_NAME_BYTES 256

struct tool {
	const char *const *argv;
	const int *inputs; /* data files that it may read, by the names of data_file_describe(), or sockets */
	size_t n_inputs;
	int output; /* a file that it may write, or a socket; -1: none */
	watch_fn watch;
	int tolerated; /* a further exit code that means success */
};

/* Append the start of its output and a terminator to @ret_text, which may be NULL. */
int tool_run(const struct tool *t, struct buf *ret_text, struct err *e);

/* The name by which a tool opens the file @fd, or the NBD export @export_name on the connected socket @fd. */
void tool_file_name(int fd, char ret[TOOL_NAME_BYTES]);
void tool_nbd_name(int fd, const char *export_name, char ret[TOOL_NAME_BYTES]);

#endif
