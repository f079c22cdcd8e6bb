/* SPDX-License-Identifier: Apache-2.0
 * The protocol of kedge-files, which reads a guest's file systems in the throwaway VM of libguestfs.
 *
 * Its argument is the number of disks, and standard input is a SOCK_SEQPACKET socket. Its first reply comes with a
 * listening socket, on which kedged has the point served. The second follows the start of the VM. Then it replies to
 * each request, with a memory file that holds the packed result. It exits when the socket closes. */
#ifndef KEDGE_FEATURES_BACKUP_FILES_PROTOCOL_H
#define KEDGE_FEATURES_BACKUP_FILES_PROTOCOL_H

#include "base/err.h"

#define FILES_PROGRAM          "kedge-files"
#define FILES_PATH_BYTES_MAX   4096
#define FILES_CHUNK_BYTES      (512u << 10)
#define FILES_RESULT_BYTES_MAX (FILES_CHUNK_BYTES + (64u << 10))

struct files_request {
	char path[FILES_PATH_BYTES_MAX];
	uint64_t offset;
	bool is_fetch;
};

struct files_reply {
	struct err error; /* -ENOENT and -EINVAL concern only the request; others end the session */
};

#endif
