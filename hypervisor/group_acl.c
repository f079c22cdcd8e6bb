/* SPDX-License-Identifier: Apache-2.0
 * Adds a group to the POSIX ACL of a device, in the kernel's format. logind removes the entries of users from /dev/kvm
 * whenever the active session changes, but keeps those of groups. */
#include "hypervisor/group_acl.h"

#include <endian.h>
#include <errno.h>
#include <linux/posix_acl.h>
#include <linux/posix_acl_xattr.h>
#include <stdbool.h>
#include <stdint.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/xattr.h>

#define ATTRIBUTE   "system.posix_acl_access"
#define ENTRIES_MAX 64
#define READ_WRITE  (ACL_READ | ACL_WRITE)
#define NO_ID       ((uint32_t)ACL_UNDEFINED_ID)

struct acl {
	struct posix_acl_xattr_header header;
	struct posix_acl_xattr_entry entries[ENTRIES_MAX + 4]; /* ordered by tag, then by ID */
	size_t n;
};

static void allow(struct acl *acl, uint16_t tag, uint32_t id, unsigned permissions)
{
	struct posix_acl_xattr_entry *at = acl->entries, *end = at + acl->n;

	while (at < end && (le16toh(at->e_tag) < tag || (le16toh(at->e_tag) == tag && le32toh(at->e_id) < id)))
		at++;
	if (at == end || le16toh(at->e_tag) != tag || le32toh(at->e_id) != id) {
		memmove(at + 1, at, (size_t)(end - at) * sizeof *at);
		*at = (struct posix_acl_xattr_entry){.e_tag = htole16(tag), .e_id = htole32(id)};
		acl->n++;
	}
	at->e_perm |= htole16((uint16_t)permissions);
}

static bool has_access(const struct stat *st, gid_t group)
{
	mode_t needed = st->st_gid == group ? S_IRGRP | S_IWGRP : S_IROTH | S_IWOTH;

	return (st->st_mode & needed) == needed;
}

int group_acl_allow(const char *path, gid_t group)
{
	struct acl acl = {.header.a_version = htole32(POSIX_ACL_XATTR_VERSION)};
	struct stat st;
	ssize_t n;

	if (stat(path, &st) < 0)
		return -errno;
	if (has_access(&st, group))
		return 0;
	n = getxattr(path, ATTRIBUTE, &acl, sizeof acl.header + ENTRIES_MAX * sizeof acl.entries[0]);
	if (n < 0 && errno != ENODATA)
		return -errno;
	if (n > (ssize_t)sizeof acl.header) {
		acl.n = ((size_t)n - sizeof acl.header) / sizeof acl.entries[0];
	} else {
		allow(&acl, ACL_USER_OBJ, NO_ID, st.st_mode >> 6 & 7);
		allow(&acl, ACL_GROUP_OBJ, NO_ID, st.st_mode >> 3 & 7);
		allow(&acl, ACL_OTHER, NO_ID, st.st_mode & 7);
	}
	allow(&acl, ACL_GROUP, group, READ_WRITE);
	allow(&acl, ACL_MASK, NO_ID, READ_WRITE);
	return setxattr(path, ATTRIBUTE, &acl, sizeof acl.header + acl.n * sizeof acl.entries[0], 0) == 0 ? 0 : -errno;
}
