/* SPDX-License-Identifier: Apache-2.0
 * The state of the peer links, and its copy in a front. */
#include "net/internal.h"
#include "net/segments.h"

#include <errno.h>
#include <string.h>

static const struct net_link *link_of(const struct net *front, node_id_t node)
{
	return &front->links[node <= NODES_MAX ? node : 0];
}

size_t net_peer_queued(const struct net *net, node_id_t node)
{
	const struct net_peer *peer = peer_find(net, node);

	if (net->cb.relay)
		return link_of(net, node)->queued;
	return peer && peer->active ? peer->active->tls.out.len + peer->active->writing.len : 0;
}

bool net_peer_is_up(const struct net *net, node_id_t node)
{
	const struct net_peer *p = peer_find(net, node);

	if (net->cb.relay)
		return link_of(net, node)->is_up;
	return p && p->active && p->active->state == SESSION_OPEN;
}

unsigned net_peer_level(const struct net *net, node_id_t node)
{
	const struct net_peer *p = peer_find(net, node);

	if (net->cb.relay)
		return link_of(net, node)->level;
	return p ? p->level : 0;
}

uint32_t net_peer_number(const struct net *net, node_id_t node)
{
	const struct net_peer *p = peer_find(net, node);

	if (net->cb.relay)
		return link_of(net, node)->number;
	return p && p->active ? p->active->identity.number : 0;
}

const char *net_peer_problem(const struct net *net, node_id_t node)
{
	const struct net_peer *p = peer_find(net, node);

	if (net->cb.relay)
		return link_of(net, node)->problem[0] ? link_of(net, node)->problem : NULL;
	return p && !p->active && p->problem[0] ? p->problem : NULL;
}

bool net_peer_refuses(const struct net *net, node_id_t node)
{
	const struct net_peer *p = peer_find(net, node);

	if (net->cb.relay)
		return link_of(net, node)->refuses;
	return p && !p->active && p->refuses;
}

bool net_peer_segments(const struct net *net, node_id_t node, struct net_segments *ret)
{
	const struct net_peer *p = peer_find(net, node);
	int fd;

	if (!p || !p->active || p->active->state != SESSION_OPEN || uv_fileno(&p->active->handle, &fd) < 0)
		return false;
	ret->connection = p->active->since;
	return net_socket_segments(fd, ret);
}

bool net_peer_addresses(const struct net *net, node_id_t node, struct sockaddr_storage *ret_own,
			struct sockaddr_storage *ret_peer)
{
	const struct net_peer *p = peer_find(net, node);
	socklen_t own_bytes = sizeof *ret_own, peer_bytes = sizeof *ret_peer;
	int fd;

	return p && p->active && p->active->state == SESSION_OPEN && uv_fileno(&p->active->handle, &fd) == 0 &&
	       getsockname(fd, (struct sockaddr *)ret_own, &own_bytes) == 0 &&
	       getpeername(fd, (struct sockaddr *)ret_peer, &peer_bytes) == 0;
}

const struct net_route *net_peer_route(const struct net *net, node_id_t node)
{
	const struct net_peer *p = peer_find(net, node);

	return p && p->active && p->active->is_client ? &p->route : NULL;
}

void net_get_links(const struct net *net, struct buf *ret)
{
	for (const struct net_peer *p = net->peers; p; p = p->next) {
		struct net_link link = {.node = p->node,
					.is_up = net_peer_is_up(net, p->node),
					.refuses = net_peer_refuses(net, p->node),
					.level = p->level,
					.number = net_peer_number(net, p->node),
					.queued = net_peer_queued(net, p->node),
					.round_trip = p->is_witness ? net_peer_round_trip(net, p->node) : 0};

		if (!p->active)
			memcpy(link.problem, p->problem, sizeof link.problem);
		buf_append(ret, &link, sizeof link);
	}
}

void net_set_links(struct net *front, const uint8_t *p, size_t n)
{
	struct net_link link;

	memset(front->links, 0, sizeof front->links);
	for (size_t at = 0; at < n; at += sizeof link) {
		memcpy(&link, p + at, sizeof link);
		CHECK(link.node <= NODES_MAX);
		front->links[link.node] = link;
	}
}

int front_send(struct net *net, node_id_t node, const void *p, size_t n)
{
	if (!link_of(net, node)->is_up)
		return -ENOTCONN;
	if (net->links[node].queued + n > PEER_QUEUE_BYTES_MAX)
		return -EAGAIN;
	net->links[node].queued += n;
	net->cb.relay(net->cb.ctx, node, p, n);
	return 0;
}
