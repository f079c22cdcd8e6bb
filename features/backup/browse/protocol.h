/* SPDX-License-Identifier: Apache-2.0
 * The protocol between kedged and kedge-files, which reads a guest's file systems in a temporary VM of libguestfs.
 *
 * The program's argument is the number of disks, and its standard input is a SOCK_SEQPACKET socket. Its first reply
 * carries a listening socket, on which kedged arranges for the restore point to be served over NBD. The second reply
 * follows when the VM has started. Each request then gets a reply with a memory file that holds the packed result. The
 * program exits when the socket closes. */
#ifndef KEDGE_FEATURES_BACKUP_FILES_PROTOCOL_H
#define KEDGE_FEATURES_BACKUP_FILES_PROTOCOL_H

#include "base/err.h"

#define FILES_PROGRAM          "kedge-files"
#define FILES_PATH_BYTES_MAX   4096
#define FILES_CHUNK_BYTES      (512u << 10)
#define FILES_RESULT_BYTES_MAX (FILES_CHUNK_BYTES + (64u << 10))

/* A request to list a directory or, with @is_fetch, to read a file. @offset is the first entry or the first byte. */
struct files_request {
	char path[FILES_PATH_BYTES_MAX];
	uint64_t offset;
	bool is_fetch;
};

struct files_reply {
	struct err error; /* -ENOENT and -EINVAL fail only this request; other errors end the session */
};

#endif
