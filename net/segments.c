/* SPDX-License-Identifier: Apache-2.0
 * Reads TCP_INFO. The C library's copy of that struct lacks the newer fields, so this file has the kernel's. */
#include "net/segments.h"

#include <linux/tcp.h>
#include <netinet/in.h>
#include <sys/socket.h>

/* A segment that the receiver reports as a duplicate was not lost. */
bool net_socket_segments(int fd, struct net_segments *ret)
{
	struct tcp_info t = {0};
	socklen_t n = sizeof t;

	if (getsockopt(fd, IPPROTO_TCP, TCP_INFO, &t, &n) < 0)
		return false;
	ret->sent = t.tcpi_data_segs_out;
	ret->lost = t.tcpi_total_retrans - t.tcpi_dsack_dups;
	ret->is_stalled = t.tcpi_retransmits > 0;
	return true;
}
