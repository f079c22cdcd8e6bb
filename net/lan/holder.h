/* SPDX-License-Identifier: Apache-2.0
 * kedge-firewall, the process that keeps the locked nftables tables alive while kedged is down.
 *
 * It holds a duplicate of the netlink socket that owns them and sends it to the next kedged, which stays connected.
 * Any byte from kedged makes it exit. @root identifies the node and is a subdirectory of its data directory. */
#ifndef KEDGE_LAN_HOLDER_H
#define KEDGE_LAN_HOLDER_H

#include "base/base.h"

#include <sys/un.h>

#define HOLDER_PROGRAM   "kedge-firewall"
#define HOLDER_SOCKET_FD 0 /* at its start: the netlink socket */
#define HOLDER_CLIENT_FD 1 /* and the connection to kedged */

/* [any] A hash of @root. */
uint32_t holder_id(const char *root);
/* [any] Its abstract address, which like the tables belongs to the network namespace. */
struct sockaddr_un holder_address(const char *root);
/* [any] Whether the other end of @connection runs as the same user. */
bool holder_trusts(int connection);

/* [worker] Returns the socket of a running holder, or -1. A holder that does not respond is killed. */
[[nodiscard]] int holder_fetch(const char *root, int *ret_connection);
/* [worker] Start a holder for the socket @fd, unless @connection (-1: none) is still open. */
[[nodiscard]] int holder_keep(const char *root, int fd, int *connection, struct err *e);
/* [any] Make the holder exit, if there is one. */
void holder_stop(int *connection);

#endif
