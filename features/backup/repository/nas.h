/* SPDX-License-Identifier: Apache-2.0
 * The clients of NFS and SMB, behind the few file operations that target_nas.c needs.
 *
 * One thread at a time uses a connection. Paths begin with '/', which is the directory of the target's URL. Unless it
 * is stated otherwise, functions return 0 or a negative errno. A client never reconnects while a file is open. */
#ifndef KEDGE_REPOSITORY_NAS_H
#define KEDGE_REPOSITORY_NAS_H

#include "features/backup/repository/target.h"

#include <limits.h>
#include <sys/types.h>

struct nas_address {
	const char *host; /* an IPv6 address has no brackets */
	const char *path; /* not escaped */
	unsigned port;    /* 0: the usual one */
	const struct repository_location *location;
	int timeout_ms; /* of one request */
};

struct nas_entry {
	char name[NAME_MAX + 1];
	uint64_t bytes;
	bool is_directory;
};

struct nas_connection;

struct nas_client {
	/* Has the errors of target.h. @address outlives the connection. */
	int (*connect)(const struct nas_address *address, struct nas_connection **ret, struct err *e);
	void (*disconnect)(struct nas_connection *c);

	/* A connection has one open file at most. */
	int (*create)(struct nas_connection *c, const char *path);
	int (*open)(struct nas_connection *c, const char *path, uint64_t *ret_bytes);
	/* Both return the number of bytes, which may be less than @n. */
	ssize_t (*write)(struct nas_connection *c, uint64_t offset, const void *data, size_t n);
	ssize_t (*read)(struct nas_connection *c, uint64_t offset, void *ret, size_t n);
	int (*close)(struct nas_connection *c); /* what was written is then durable */

	int (*rename)(struct nas_connection *c, const char *from, const char *to);
	int (*unlink)(struct nas_connection *c, const char *path);
	int (*mkdir)(struct nas_connection *c, const char *path);
	int (*rmdir)(struct nas_connection *c, const char *path);
	int (*list)(struct nas_connection *c, const char *path, struct buf *ret); /* appends struct nas_entry */
	int (*space)(struct nas_connection *c, struct target_space *ret);

	size_t step_bytes;        /* the most to read or write in one call */
	const char *write_remedy; /* for a denied change */
};

extern const struct nas_client nas_nfs_client, nas_smb_client;

/* nas_bin.c: target_driver.find_bin, on a connection of its own. @deleted is a path, or NULL. */
void nas_find_bin(const struct nas_client *client, const struct nas_address *address, const char *deleted,
		  struct repository_space *ret);

#endif
