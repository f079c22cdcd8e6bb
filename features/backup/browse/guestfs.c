/* SPDX-License-Identifier: Apache-2.0
 * Loads libguestfs at run time, because it is optional, and starts its appliance, the VM that mounts the disks. */
#include "features/backup/browse/files.h"

#include <dlfcn.h>
#include <errno.h>
#include <stdio.h>
#include <string.h>

#define MEMORY_MIB   512
#define SYMBOL(name) "guestfs_" #name, offsetof(struct guestfs, name)

static const struct {
	const char *name;
	size_t offset;
} symbols[] = {
	{SYMBOL(create)},
	{SYMBOL(set_error_handler)},
	{SYMBOL(last_error)},
	{SYMBOL(last_errno)},
	{SYMBOL(set_backend)},
	{SYMBOL(set_tmpdir)},
	{SYMBOL(set_memsize)},
	{SYMBOL(add_drive_opts)},
	{SYMBOL(launch)},
	{SYMBOL(list_filesystems)},
	{SYMBOL(mount_ro)},
	{SYMBOL(umount_all)},
	{SYMBOL(ls)},
	{SYMBOL(statns)},
	{SYMBOL(lstatnslist)},
	{SYMBOL(free_statns)},
	{SYMBOL(free_statns_list)},
	{SYMBOL(pread)},
};

int appliance_load(struct guestfs *g, struct err *e)
{
	void *library = dlopen("libguestfs.so.0", RTLD_NOW);

	for (size_t i = 0; i < ARRAY_LEN(symbols); i++) {
		void *function = library ? dlsym(library, symbols[i].name) : NULL;

		if (!function)
			return err_set(
				e, -ENOTSUP,
				"this node cannot read single files; install libguestfs0 and libguestfs-xfs on it");
		memcpy((char *)g + symbols[i].offset, &function, sizeof function);
	}
	g->h = g->create();
	if (!g->h)
		return err_set(e, -EIO, "cannot initialize libguestfs: %s", strerror(errno));
	g->set_error_handler(g->h, NULL, NULL);
	return 0;
}

int appliance_start(const struct guestfs *g, const char *directory, const char *socket, unsigned disks, struct err *e)
{
	char server[PATH_BYTES_MAX], *servers[] = {server, NULL};
	bool is_ready = g->set_backend(g->h, "direct") == 0 && g->set_tmpdir(g->h, directory) == 0 &&
			g->set_memsize(g->h, MEMORY_MIB) == 0;

	(void)snprintf(server, sizeof server, "unix:%s", socket);
	for (unsigned i = 0; is_ready && i < disks; i++) {
		const char name[] = {'v', 'd', (char)('a' + i), '\0'};

		is_ready = g->add_drive_opts(g->h, name, DRIVE_READONLY, 1, DRIVE_FORMAT, "raw", DRIVE_PROTOCOL, "nbd",
					     DRIVE_SERVER, servers, DRIVE_END) == 0;
	}
	if (is_ready && g->launch(g->h) == 0)
		return 0;
	return err_set(e, -EIO, "cannot start libguestfs (try libguestfs-test-tool on the node): %s",
		       g->last_error(g->h));
}
