/* SPDX-License-Identifier: Apache-2.0
 * Tables of rtnetlink as the kernel's own messages, which keep the attributes that libnl's objects drop. [worker] */
#ifndef KEDGE_LAN_DUMP_H
#define KEDGE_LAN_DUMP_H

#include "base/base.h"

#include <linux/rtnetlink.h>

/* Append all messages of the table @request, such as RTM_GETLINK. False: the table is incomplete. */
bool dump_read(int request, struct buf *ret);
/* The message after @previous, which is NULL at first. NULL: there is none. */
struct nlmsghdr *dump_next(const struct buf *dump, struct nlmsghdr *previous);
/* The attribute @type of a message whose fixed part has @header_bytes, or 0. */
uint32_t dump_u32(struct nlmsghdr *m, size_t header_bytes, int type);

/* For a dump of RTM_GETLINK. The message of the device @index, or NULL. */
struct nlmsghdr *dump_link(const struct buf *links, int index);
/* The device that a VLAN or the like is on, or 0. */
int dump_link_parent(struct nlmsghdr *link);
/* Such as "bridge"; "" for hardware. */
const char *dump_link_kind(struct nlmsghdr *link);

#endif
