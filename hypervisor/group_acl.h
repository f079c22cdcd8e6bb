/* SPDX-License-Identifier: Apache-2.0
 * Adds a group to the POSIX ACL of a device. */
#ifndef KEDGE_HYPERVISOR_GROUP_ACL_H
#define KEDGE_HYPERVISOR_GROUP_ACL_H

#include <sys/types.h>

/* [worker] Let @group read and write @path. Other entries stay. 0 or a negative errno. */
int group_acl_allow(const char *path, gid_t group);

#endif
