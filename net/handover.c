/* SPDX-License-Identifier: Apache-2.0
 * Passes an accepted socket, with its ClientHello, to whatever serves its protocol. */
#include "net/internal.h"

#include <errno.h>
#include <fcntl.h>

/* A bulk link is no stream of ours: its socket goes on by a descriptor of its own, which closing ours does not end. */
static void hand_to(struct session *s, void (*take)(void *, int, const uint8_t *, size_t))
{
	const struct net_callbacks *cb = &s->net->cb;
	uv_os_fd_t fd;
	int own;

	if (!take) {
		session_refuse(s, ALERT_NO_PROTOCOL, "no supported ALPN protocol was offered");
		return;
	}
	own = uv_fileno(&s->handle, &fd) < 0 ? -1 : fcntl(fd, F_DUPFD_CLOEXEC, 0);
	session_close(s, own < 0 ? -EMFILE : -ESHUTDOWN, own < 0 ? "out of file descriptors" : "handed over");
	if (own >= 0)
		take(cb->ctx, own, s->tls.in.data, s->tls.in.len);
}

void session_hand_on(struct session *s)
{
	const struct net_callbacks *cb = &s->net->cb;

	hand_to(s, s->protocol == TLS_BULK ? cb->bulk : s->protocol == TLS_MIGRATE ? cb->migration : cb->snapshot);
}

void session_hand_to_front(struct session *s)
{
	hand_to(s, s->net->cb.client);
}

/* HTTP clients may offer no ALPN at all. The callee passes on a duplicate of the socket. */
void session_hand_to_web(struct session *s)
{
	const struct net_callbacks *cb = &s->net->cb;
	uv_os_fd_t fd;

	if (cb->http && uv_fileno(&s->handle, &fd) == 0 &&
	    cb->http(cb->ctx, fd, s->host, s->tls.in.data, s->tls.in.len))
		session_close(s, -ESHUTDOWN, "handed over");
	else
		session_refuse(s, ALERT_NO_PROTOCOL, "no supported ALPN protocol was offered, or HTTP is off or busy");
}

/* Sites try every node to find the leader, so a connection that nothing takes is not logged as a refusal. */
void session_hand_to_fleet(struct session *s)
{
	const struct net_callbacks *cb = &s->net->cb;
	uv_os_fd_t fd;

	if (cb->fleet && uv_fileno(&s->handle, &fd) == 0)
		cb->fleet(cb->ctx, fd, s->tls.in.data, s->tls.in.len);
	session_close(s, -ESHUTDOWN, "handed over");
}
