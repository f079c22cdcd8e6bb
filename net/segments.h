/* SPDX-License-Identifier: Apache-2.0
 * Reads the kernel's counts of a link between members. */
#ifndef KEDGE_NET_SEGMENTS_H
#define KEDGE_NET_SEGMENTS_H

#include "proto/segments.h"

struct net;
struct sockaddr_storage;

/* [loop] False: there is no link with @node. Not for a front. */
bool net_peer_segments(const struct net *net, node_id_t node, struct net_segments *ret);

/* [loop] The two ends of that link. False: there is none. */
bool net_peer_addresses(const struct net *net, node_id_t node, struct sockaddr_storage *ret_own,
			struct sockaddr_storage *ret_peer);

/* [any] The counts of a TCP socket, without the connection. */
bool net_socket_segments(int fd, struct net_segments *ret);

#endif
