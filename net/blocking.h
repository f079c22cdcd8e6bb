/* SPDX-License-Identifier: Apache-2.0
 * Non-blocking sockets used as if they blocked, until a deadline: for threads that may wait. */
#ifndef KEDGE_NET_BLOCKING_H
#define KEDGE_NET_BLOCKING_H

#include "base/base.h"

/* [worker] Wait until boottime @deadline for one of poll(2)'s @events. 0, -ETIMEDOUT or another negative errno. */
[[nodiscard]] int blocking_wait(int fd, short events, usec_t deadline);

/* [worker] Send all of @p. 0, -ETIMEDOUT or another negative errno. */
[[nodiscard]] int blocking_send(int fd, const uint8_t *p, size_t n, usec_t deadline);

/* [worker] Bytes that are there within the time: the count, 0 at the end, -ETIMEDOUT or another negative errno. */
[[nodiscard]] long blocking_recv(int fd, uint8_t *p, size_t n, usec_t deadline);

/* [worker] Check that the path delivers full-size segments. The @n bytes just sent are the connection's first.
 * -EMSGSIZE: the peer's kernel acknowledged none of them in time; closing @fd then resets the connection. A peer
 * process that is slow does not cause this. 0 in every other case. */
[[nodiscard]] int blocking_probe(int fd, size_t n, usec_t deadline);

#endif
