/* SPDX-License-Identifier: Apache-2.0
 * The interface of the NFS and SMB clients: the few file operations that target_nas.c needs.
 *
 * One thread at a time uses a connection. Paths begin with '/', which is the directory of the target's URL. Unless
 * stated otherwise, functions return 0 or a negative errno. A client never reconnects while a file is open. */
#ifndef KEDGE_REPOSITORY_NAS_H
#define KEDGE_REPOSITORY_NAS_H

#include "features/backup/repository/target.h"

#include <limits.h>
#include <sys/types.h>

struct nas_address {
	const char *host; /* a host name or an IP address; IPv6 without brackets */
	const char *path; /* the export or share, and a directory in it; percent escapes are decoded */
	unsigned port;    /* 0: the protocol's default port */
	const struct repository_location *location;
	int timeout_ms; /* the timeout of each request */
};

struct nas_entry {
	char name[NAME_MAX + 1];
	uint64_t bytes;
	bool is_directory;
};

struct nas_connection;

struct nas_client {
	/* Connects to the server. Returns the error codes of target.h. @address must outlive the connection. */
	int (*connect)(const struct nas_address *address, struct nas_connection **ret, struct err *e);
	void (*disconnect)(struct nas_connection *c);

	/* create() opens a new file for writing, and open() an existing file for reading. A connection has at most one
	 * open file. */
	int (*create)(struct nas_connection *c, const char *path);
	int (*open)(struct nas_connection *c, const char *path, uint64_t *ret_bytes);
	/* write() and read() use the open file. They return the number of bytes transferred, which may be less than
	 * @n. */
	ssize_t (*write)(struct nas_connection *c, uint64_t offset, const void *data, size_t n);
	ssize_t (*read)(struct nas_connection *c, uint64_t offset, void *ret, size_t n);
	int (*close)(struct nas_connection *c); /* closes the open file; written data is durable afterwards */

	int (*rename)(struct nas_connection *c, const char *from, const char *to);
	int (*unlink)(struct nas_connection *c, const char *path);
	int (*mkdir)(struct nas_connection *c, const char *path);
	int (*rmdir)(struct nas_connection *c, const char *path);
	int (*list)(struct nas_connection *c, const char *path, struct buf *ret); /* appends struct nas_entry */
	int (*space)(struct nas_connection *c, struct target_space *ret);

	size_t step_bytes;        /* the most bytes to read or write in one call */
	const char *write_remedy; /* advice to append to the error message if a write is denied */
};

extern const struct nas_client nas_nfs_client, nas_smb_client;

/* Implements target_driver.find_bin, on a separate connection. @deleted is the path of a file that was just deleted, or
 * NULL. */
void nas_find_bin(const struct nas_client *client, const struct nas_address *address, const char *deleted,
		  struct repository_space *ret);

#endif
