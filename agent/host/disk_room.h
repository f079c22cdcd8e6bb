/* SPDX-License-Identifier: Apache-2.0
 * How much room this node has, for volumes and for itself. */
#ifndef KEDGE_HOST_DISK_ROOM_H
#define KEDGE_HOST_DISK_ROOM_H

#include "proto/proto.h"

/* [loop] Of the node's folder @dir, where volumes take up @held bytes already; NULL: that is not known. */
void disk_room_info(const char *dir, const uint64_t *held, struct peer_node_info *ret);

/* [loop] Can the file system with @path create almost no more files? */
bool disk_room_lacks_inodes(const char *path);

#endif
