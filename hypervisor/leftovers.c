/* SPDX-License-Identifier: Apache-2.0
 * Finds the private directories, console sockets and network interfaces that belong to no domain. */
#include "hypervisor/leftovers.h"

#include "net/lan/lan.h"

#include <dirent.h>
#include <ftw.h>
#include <libvirt/virterror.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#define OPEN_MAX_DIRS   8
#define HASH_BYTES      13 /* that name_derive() appends to a path */
#define FILE_PATH_BYTES (2 * PATH_BYTES_MAX)

typedef bool (*is_left_cb)(const struct hypervisor *h, const char *name, const struct stat *st);

/* Takes the result of a lookup. */
static bool is_gone(virDomainPtr dom)
{
	if (!dom)
		return virGetLastErrorCode() == VIR_ERR_NO_DOMAIN;
	(void)virDomainFree(dom);
	return false;
}

/* domain-ID-VM or ID-VM. In the directories of a libvirtd, only the user ID shows that the guest was ours. */
static bool is_left_directory(const struct hypervisor *h, const char *name, const struct stat *st)
{
	size_t prefix = strncmp(name, "domain-", strlen("domain-")) == 0 ? strlen("domain-") : 0;
	char *end;
	long id = strtol(name + prefix, &end, 10);

	return id > 0 && *end == '-' && (h->is_embedded || st->st_uid - h->config.uids.first < h->config.uids.count) &&
	       is_gone(virDomainLookupByID(h->conn, (int)id));
}

/* UUID.sock, and the guest agent's UUID.sock.ga.sock. name_derive() may have cut the latter and appended a hash. */
static bool is_left_socket(const struct hypervisor *h, const char *name, const struct stat *st)
{
	size_t kept = strlen(name) > HASH_BYTES ? strlen(name) - HASH_BYTES : 0;
	char uuid[VIR_UUID_STRING_BUFLEN];
	virDomainPtr *domains = NULL;
	int n = S_ISSOCK(st->st_mode) ? virConnectListAllDomains(h->conn, &domains, 0) : -1;
	bool is_left = n >= 0;

	for (int i = 0; i < n; i++) {
		is_left &= virDomainGetUUIDString(domains[i], uuid) == 0 &&
			   strncmp(uuid, name, kept < strlen(uuid) ? kept : strlen(uuid)) != 0;
		(void)virDomainFree(domains[i]);
	}
	free(domains);
	return is_left;
}

/* No rehearsal has begun yet. */
static bool is_of_rehearsal(const struct hypervisor *, const char *name, const struct stat *st)
{
	return S_ISREG(st->st_mode) && strncmp(name, HYPERVISOR_REHEARSAL, strlen(HYPERVISOR_REHEARSAL)) == 0;
}

/* The lock of its kedge-firmware is in the same directory, and is needed to stop that process. */
static bool is_left_seed(const struct hypervisor *h, const char *name, const struct stat *st)
{
	return is_of_rehearsal(h, name, st) && strstr(name, ".cidata");
}

static int remove_cb(const char *path, const struct stat *, int, struct FTW *)
{
	return remove(path);
}

static void sweep(const struct hypervisor *h, const char *directory, is_left_cb is_left)
{
	DIR *dir = opendir(directory);
	char path[FILE_PATH_BYTES];
	struct stat st;

	if (!dir)
		return;
	for (const struct dirent *entry; (entry = readdir(dir));) {
		(void)snprintf(path, sizeof path, "%.1100s/%s", directory, entry->d_name);
		if (lstat(path, &st) == 0 && is_left(h, entry->d_name, &st))
			(void)nftw(path, remove_cb, OPEN_MAX_DIRS, FTW_DEPTH | FTW_PHYS | FTW_MOUNT);
	}
	(void)closedir(dir);
}

/* One that is up may belong to a running guest that libvirt has lost. */
static void sweep_interfaces(const struct hypervisor *h)
{
	struct if_nameindex *all = if_nameindex();
	char vm[NAME_BYTES_MAX];

	if (!all)
		return;
	for (const struct if_nameindex *i = all; i->if_name; i++)
		if (lan_device_is_down(h->config.root, i->if_name, vm) && is_gone(virDomainLookupByName(h->conn, vm)))
			lan_device_remove(i->if_name);
	if_freenameindex(all);
}

void leftovers_remove(const struct hypervisor *h)
{
	static const struct {
		const char *embedded, *system;
	} places[] = {
		{"lib/qemu", "/var/lib/libvirt/qemu"},
		{"lib/qemu/channel/target", "/var/lib/libvirt/qemu/channel/target"}, /* in Debian 12 */
		{"run/qemu/channel", "/run/libvirt/qemu/channel"},
	};
	char path[FILE_PATH_BYTES];

	if (h->is_test)
		return;
	for (size_t i = 0; i < ARRAY_LEN(places); i++) {
		(void)snprintf(path, sizeof path, "%s/%s", h->config.root, places[i].embedded);
		sweep(h, h->is_embedded ? path : places[i].system, is_left_directory);
	}
	sweep(h, h->config.console_dir, is_left_socket);
	sweep_interfaces(h);
	sweep(h, h->config.console_dir, is_of_rehearsal);
	(void)snprintf(path, sizeof path, "%s/../run", h->config.console_dir);
	sweep(h, path, is_left_seed);
	(void)snprintf(path, sizeof path, "%s/log/qemu", h->config.root);
	sweep(h, path, is_of_rehearsal);
}
