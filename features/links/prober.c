/* SPDX-License-Identifier: Apache-2.0
 * Probes are UDP packets that name their interface, and each is answered through the one on which it arrived
 * (docs/internals/wire.md). An answer therefore proves both directions of that path. */
#include "features/links/prober.h"

#include "features/links/routes.h"
#include "net/lan/inspect.h"
#include "net/lan/links.h"
#include "net/lan/peer_route.h"

#include <errno.h>
#include <poll.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define UPKEEP_ROUNDS    25
#define SILENT_ROUNDS    8 /* between probes of a path that does not answer */
#define DEAD_ROUNDS      64
#define LAG_ROUNDS       (3600 * USEC_PER_SEC / PROBER_ROUND) /* a link shows its lag only while it is used */
#define HEADER_BYTES     28                                   /* of IPv4 and UDP */
#define PACKET_BYTES_MAX 9216

/* Only its sender interprets the numbers, so they are in its byte order. */
struct probe {
	char magic[4];
	uint8_t is_answer, path, has_lan, unused;
	uint64_t round, token;
};

union control {
	struct cmsghdr header;
	char bytes[CMSG_SPACE(sizeof(struct in_pktinfo))];
};

struct prober {
	pthread_t thread;
	pthread_mutex_t lock;
	struct {
		struct prober_config config;
		struct prober_view view;
		bool must_stop;
	} shared;
	/* The thread's own: */
	node_id_t self;
	const char *listen;
	struct prober_config config;
	struct prober_view view;
	int fd;
	unsigned indexes[PATHS], mtus[PATHS];
	uint64_t round, tokens[PATHS];
	uint64_t lan_round;     /* of the last answer to a probe of the LAN; 0: none */
	uint64_t lonely_rounds; /* in which the LAN has worked only for the others */
	bool is_crossed;        /* an answer came through the wrong interface */
};

static bool is_peer(const struct prober *p, node_id_t node)
{
	return node != p->self && p->config.nodes[node].sin_port && p->config.nodes[p->self].sin_port;
}

/* ---- packets ---- */

static void send_probe(struct prober *p, node_id_t to, unsigned index, struct probe probe, size_t bytes)
{
	static char padding[PACKET_BYTES_MAX];
	const struct in_pktinfo way = {.ipi_ifindex = (int)index, .ipi_spec_dst = p->config.nodes[p->self].sin_addr};
	struct iovec parts[] = {{&probe, sizeof probe}, {padding, bytes - sizeof probe}};
	union control control = {{.cmsg_len = CMSG_LEN(sizeof way), .cmsg_level = IPPROTO_IP, .cmsg_type = IP_PKTINFO}};
	const struct msghdr message = {
		&p->config.nodes[to], sizeof p->config.nodes[to], parts, 2, &control, sizeof control, 0};

	memcpy(CMSG_DATA(&control.header), &way, sizeof way);
	(void)sendmsg(p->fd, &message, 0);
}

static void take(struct prober *p, node_id_t from, unsigned index, struct probe probe)
{
	uint64_t age = p->round - probe.round;

	if (!probe.is_answer) {
		probe.is_answer = true;
		probe.has_lan = p->lan_round && p->round - p->lan_round < SILENT_ROUNDS;
		send_probe(p, from, index, probe, sizeof probe);
	} else if (probe.path < PATHS && probe.token == p->tokens[probe.path] && age < 64) {
		p->view.peers[from].silent_rounds = 0;
		p->view.peers[from].has_lan = probe.has_lan;
		if (probe.path == PATH_LAN)
			p->lan_round = p->round;
		if (index != p->indexes[probe.path]) {
			p->is_crossed = true;
			return;
		}
		p->view.peers[from].histories[probe.path] |= UINT64_C(1) << age;
		p->view.peers[from].prompt[probe.path] |= age == 0;
	}
}

static void receive(struct prober *p)
{
	struct sockaddr_in from = {0};
	union control control = {0};
	struct in_pktinfo way;
	struct probe probe;
	struct msghdr message = {&from, sizeof from, &(struct iovec){&probe, sizeof probe}, 1, &control, sizeof control,
				 0};

	if (recvmsg(p->fd, &message, 0) != sizeof probe || memcmp(probe.magic, "KLNK", sizeof probe.magic) != 0)
		return;
	memcpy(&way, CMSG_DATA(&control.header), sizeof way);
	for (node_id_t node = 1; node <= NODES_MAX; node++)
		if (is_peer(p, node) && memcmp(&from, &p->config.nodes[node], sizeof from) == 0)
			take(p, node, (unsigned)way.ipi_ifindex, probe);
}

/* A link proves itself with packets of its full size, so one with a wrong MTU is never used. */
static void probe_peer(struct prober *p, node_id_t node)
{
	for (uint8_t path = 0; path < PATHS; path++) {
		path_history_t *history = &p->view.peers[node].histories[path];
		const struct probe probe = {
			{'K', 'L', 'N', 'K'}, .path = path, .round = p->round, .token = p->tokens[path]};
		bool is_rare = p->round % SILENT_ROUNDS == 0;
		bool is_full = path != PATH_LAN && p->mtus[path] > HEADER_BYTES + sizeof probe &&
			       (is_rare || path_quality(*history) != PATH_CLEAN);

		if (p->indexes[path] && (*history || is_rare))
			send_probe(p, node, p->indexes[path], probe,
				   is_full ? p->mtus[path] - HEADER_BYTES : sizeof probe);
		*history <<= 1;
		p->view.peers[node].prompt[path] <<= 1;
	}
}

/* ---- the host ---- */

static void note(struct prober *p, int rc, const struct err *e)
{
	if (rc < 0)
		text_fit(p->view.problem, sizeof p->view.problem, e->text);
}

/* Probes that wait for ARP on a dead path must not use up the buffer. */
static int open_socket(struct prober *p, struct err *e)
{
	const struct sockaddr_in *own = &p->config.nodes[p->self];
	const int on = 1, buffer_bytes = 32 << 20;

	p->fd = socket(AF_INET, SOCK_DGRAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
	if (p->fd >= 0 && setsockopt(p->fd, IPPROTO_IP, IP_PKTINFO, &on, sizeof on) == 0 &&
	    bind(p->fd, (const void *)own, sizeof *own) == 0) {
		(void)setsockopt(p->fd, SOL_SOCKET, SO_SNDBUFFORCE, &buffer_bytes, sizeof buffer_bytes);
		return 0;
	}
	(void)err_set(e, -errno, "cannot open UDP port %u for probes: %s", ntohs(own->sin_port), strerror(errno));
	if (p->fd >= 0)
		(void)close(p->fd);
	p->fd = -1;
	return e->code;
}

/* A bridge claims the speed of its fastest port, which may be a guest's. */
static unsigned speed_of(const char *interface)
{
	char path[PATH_BYTES_MAX];
	struct buf text = {0};
	long speed = 0;

	(void)snprintf(path, sizeof path, "/sys/class/net/%s/bridge", interface);
	if (access(path, F_OK) == 0)
		return 0;
	(void)snprintf(path, sizeof path, "/sys/class/net/%s/speed", interface);
	if (file_read(path, 4096, &text, NULL) == 0) {
		buf_append(&text, "", 1);
		speed = strtol((char *)text.data, NULL, 10);
	}
	buf_free(&text);
	return speed > 0 ? (unsigned)speed : 0;
}

/* An interface is brought up only when it appears, so an administrator can still take it down. */
static int prepare(struct prober *p, int path, struct err *e)
{
	const char *name = p->view.interfaces[path];
	unsigned index = if_nametoindex(name), mtu = links_mtu(name);
	int rc = 0;

	if (path == PATH_LAN)
		rc = route_prepare_lan(name, e);
	else if (strcmp(name, p->view.interfaces[PATH_LAN]) == 0)
		rc = err_set(e, -EINVAL, "%s has the node's address, so it is not a second link", name);
	else
		rc = route_prepare_link(name, p->self, index != p->indexes[path], e);
	p->indexes[path] = rc == 0 ? index : 0;
	p->view.speeds[path] = speed_of(name);
	p->mtus[path] = mtu < PACKET_BYTES_MAX ? mtu : PACKET_BYTES_MAX;
	return rc;
}

static void upkeep(struct prober *p)
{
	struct lan_place lan = {0};
	struct err e = {0};

	text_fit(p->view.problem, sizeof p->view.problem,
		 p->is_crossed ? "two of its interfaces are in one network segment; separate them" : "");
	p->is_crossed = false;
	if (p->fd < 0)
		note(p, open_socket(p, &e), &e);
	note(p, lan_find(p->listen, &lan, &e), &e);
	memcpy(p->view.interfaces[PATH_LAN], lan.card, IFNAMSIZ);
	for (int path = 0; path < PATHS && lan.card[0]; path++)
		if (p->view.interfaces[path][0])
			note(p, prepare(p, path, &e), &e);
}

static void route(struct prober *p, node_id_t node, int path)
{
	struct err e = {0};

	note(p,
	     peer_route_set(p->config.nodes[p->self].sin_addr, p->config.nodes[node].sin_addr,
			    path == PATH_LAN ? 0 : p->indexes[path], &e),
	     &e);
}

/* A route stays as long as its peer and its link do: it may be the only way to that peer. */
static void reconfigure(struct prober *p, const struct prober_config *config)
{
	bool are_links_new = memcmp(config->links, p->config.links, sizeof config->links) != 0;

	for (node_id_t node = 1; node <= NODES_MAX; node++) {
		bool is_new = memcmp(&config->nodes[node], &p->config.nodes[node], sizeof config->nodes[node]) != 0;

		if (is_peer(p, node) && (is_new || !config->links[0][0]))
			route(p, node, PATH_LAN);
		if (is_new || are_links_new)
			p->view.peers[node] = (struct prober_peer){.current = PATH_NONE};
	}
	for (int path = 0; path < PATH_LAN && are_links_new; path++) {
		if (p->indexes[path] && !memmem(config->links, sizeof config->links, p->config.links[path], IFNAMSIZ))
			route_release_link(p->config.links[path], p->self);
		p->indexes[path] = 0;
	}
	p->config = *config;
	memcpy(p->view.interfaces, config->links, sizeof config->links);
}

/* ---- rounds ---- */

/* A link that has been down may have a new cable. */
static void judge_speeds(const struct prober *p, struct prober_peer *peer)
{
	peer->lagging = 0;
	for (int path = 0; path < PATH_LAN; path++) {
		if (!peer->histories[path])
			peer->lags_until[path] = 0;
		else if (path == peer->current && path_lags(peer->histories, peer->prompt, PATHS, path))
			peer->lags_until[path] = p->round + LAG_ROUNDS;
		peer->lagging |= (unsigned)(p->round < peer->lags_until[path]) << path;
	}
	peer->slow = paths_outpaced(peer->histories, p->view.speeds, PATHS) | peer->lagging;
	peer->slow &= ~(1U << PATH_LAN); /* it comes last anyway, but before a link that lags */
}

/* The kernel drops the routes of an interface that goes down, so upkeep sets them again. */
static void choose(struct prober *p, node_id_t node, bool is_upkeep)
{
	struct prober_peer *peer = &p->view.peers[node];
	int path = path_choose(peer->histories, PATHS, peer->slow, peer->current);

	if (++peer->silent_rounds == DEAD_ROUNDS) { /* its links may have been removed while this node was away */
		path = PATH_LAN;
		peer->has_lan = false;
	} else if (path == PATH_NONE || path_quality(peer->histories[path]) == PATH_DOWN) {
		return;
	}
	if (path != peer->current || is_upkeep)
		route(p, node, path);
	peer->current = path;
	peer->had_link |= path != PATH_LAN && path_quality(peer->histories[path]) == PATH_CLEAN;
}

/* The links keep this node's lease, so nothing else would move guests and addresses away from a dead switch port.
 * Probes that have never passed may only be blocked by a firewall. */
static void judge_lan(struct prober *p)
{
	bool works_for_others = false;

	for (node_id_t node = 1; node <= NODES_MAX; node++)
		works_for_others |= is_peer(p, node) && p->view.peers[node].has_lan;
	p->lonely_rounds =
		works_for_others && p->lan_round && p->round - p->lan_round >= SILENT_ROUNDS ? p->lonely_rounds + 1 : 0;
	inspect_set_dead(p->lonely_rounds >= DEAD_ROUNDS ? p->indexes[PATH_LAN] : 0);
}

static void run_round(struct prober *p, const struct prober_config *config)
{
	bool is_new = memcmp(config, &p->config, sizeof *config) != 0;
	bool is_upkeep = ++p->round % UPKEEP_ROUNDS == 0 || is_new;
	usec_t now, end;

	if (is_new)
		reconfigure(p, config);
	if (is_upkeep && config->nodes[p->self].sin_port)
		upkeep(p);
	for (node_id_t node = 1; node <= NODES_MAX; node++) {
		if (!is_peer(p, node))
			continue;
		judge_speeds(p, &p->view.peers[node]);
		choose(p, node, is_upkeep);
		probe_peer(p, node);
	}
	judge_lan(p);
	for (end = clock_boottime() + PROBER_ROUND; (now = clock_boottime()) < end;)
		if (poll(&(struct pollfd){p->fd, POLLIN, 0}, 1, (int)((end - now) / USEC_PER_MS) + 1) > 0)
			receive(p);
}

static void *thread_main(void *arg)
{
	struct prober *p = arg;

	for (bool must_stop = false; !must_stop;) {
		struct prober_config config;

		CHECK(pthread_mutex_lock(&p->lock) == 0);
		config = p->shared.config;
		p->shared.view = p->view;
		must_stop = p->shared.must_stop;
		CHECK(pthread_mutex_unlock(&p->lock) == 0);
		run_round(p, &config);
	}
	return NULL;
}

struct prober *prober_open(node_id_t self, const char *listen)
{
	struct prober *p = xcalloc(1, sizeof *p);

	*p = (struct prober){.lock = PTHREAD_MUTEX_INITIALIZER, .self = self, .listen = listen, .fd = -1};
	for (int path = 0; path < PATHS; path++)
		p->tokens[path] = random_u64();
	CHECK(pthread_create(&p->thread, NULL, thread_main, p) == 0);
	return p;
}

void prober_configure(struct prober *p, const struct prober_config *config)
{
	CHECK(pthread_mutex_lock(&p->lock) == 0);
	p->shared.config = *config;
	CHECK(pthread_mutex_unlock(&p->lock) == 0);
}

void prober_look(struct prober *p, struct prober_view *ret)
{
	CHECK(pthread_mutex_lock(&p->lock) == 0);
	*ret = p->shared.view;
	CHECK(pthread_mutex_unlock(&p->lock) == 0);
}

struct prober *prober_close(struct prober *p)
{
	if (!p)
		return NULL;
	CHECK(pthread_mutex_lock(&p->lock) == 0);
	p->shared.must_stop = true;
	CHECK(pthread_mutex_unlock(&p->lock) == 0);
	CHECK(pthread_join(p->thread, NULL) == 0);
	if (p->fd >= 0)
		(void)close(p->fd);
	free(p);
	return NULL;
}
