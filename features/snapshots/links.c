/* SPDX-License-Identifier: Apache-2.0
 * Connects kedge-backup to the copies of a repository on other nodes, and accepts such connections ("links"). kedged
 * does each handshake in a task's thread, and passes the socket and its session keys to kedge-backup, which thus never
 * sees the node's key. This file also tells kedge-backup how much space it must leave for volumes. */
#include "features/snapshots/builtin.h"
#include "proto/proto.h"
#include "agent/node/pools.h"

#include <errno.h>
#include <netinet/in.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/socket.h>
#include <unistd.h>

#define CONNECT_MS        5000
#define HANDSHAKE_TIMEOUT (8 * USEC_PER_SEC) /* short, because a stopping kedged waits for handshakes */
#define SERVED_MAX        64
#define HANDSHAKES_MAX    ((size_t)64)   /* incoming connections that are not authenticated yet */
#define MARGIN_BYTES      (512ULL << 20) /* the largest safety margin that a node withholds from volumes */

/* The connection to one copy, as it is passed to kedge-backup. */
struct link {
	int fd; /* the socket; -1: the copy is on this node */
	struct repository_copy copy;
	struct bulk_handover keys;
};

/* An accepted connection whose handshake has not ended. */
struct incoming_link {
	int fd;
	struct in6_addr source; /* the peer's address; an IPv4 address is padded with zeroes */
	bool is_displaced;      /* shut down in favor of a newer connection; its thread is about to exit */
	size_t n_first;
	uint8_t first[NET_BULK_FIRST_BYTES_MAX];
};

/* ---- space reserved for volumes ---- */

/* Returns the bytes that snapshots must leave free on this node (B14, step 6). Volumes are sparse, so this is the space
 * that they may still allocate in the default pool, plus the pool's safety margin. */
static uint64_t bytes_to_keep(const struct backups_config *config)
{
	const struct peer_node_info *info = node_own_info(config->node);
	struct node_pool pool;
	uint64_t promised = node_pool(config->node, config->self, "", &pool) ? pool.promised : 0;

	if (info->disk_room == 0) /* the space that the volumes have allocated is not known yet */
		return promised + (info->disk_free / 8 < MARGIN_BYTES ? info->disk_free / 8 : MARGIN_BYTES);
	return info->disk_free + promised > info->disk_room ? info->disk_free + promised - info->disk_room : 0;
}

void builtin_update_reserve(struct backups *b)
{
	struct builtin *builtin = b->builtin;
	uint64_t bytes = builtin->has_reserve ? bytes_to_keep(&b->config) : builtin->reserve_bytes;

	if (bytes != builtin->reserve_bytes && pwrite(builtin->reserve, &bytes, sizeof bytes, 0) == sizeof bytes)
		builtin->reserve_bytes = bytes;
}

/* [loop] Sets the int at @ret_fd to the memory file from which kedge-backup reads the bytes to leave free. Creates the
 * file on first use. The descriptor is shared, and must not be closed. */
static int reserve_cb(struct task *t, void *ret_fd)
{
	struct builtin *builtin = t->backups->builtin;

	if (!builtin->has_reserve) {
		builtin->reserve = memfd_create("reserve", MFD_CLOEXEC);
		builtin->reserve_bytes = UINT64_MAX;
		builtin->has_reserve = builtin->reserve >= 0;
	}
	if (!builtin->has_reserve)
		return err_set(&t->error, -EAGAIN, "create a memory file: %s", strerror(errno));
	builtin_update_reserve(t->backups);
	*(int *)ret_fd = builtin->reserve;
	return 0;
}

void builtin_free(struct backups *b)
{
	if (b->builtin->has_reserve)
		(void)close(b->builtin->reserve);
	free(b->builtin);
}

/* ---- starting kedge-backup ---- */

/* Starts kedge-backup for @op, and sends it the file with the reserved space and the @n @links. */
static int start_process(struct operation *op, const struct link *links, size_t n)
{
	struct task *t = op->task;
	struct repository_location location = {.target = REPOSITORY_COPIES, .copies = (uint32_t)n};
	int reserve = -1, rc = task_call(t, reserve_cb, &reserve);

	(void)snprintf(location.url, sizeof location.url, "%.900s/" BUILTIN_DIRECTORY, t->backups->config.dir);
	memcpy(location.path, t->spec.source.key.uuid, UUID_BYTES);
	if (links[0].fd < 0 || op->request.operation == REPOSITORY_SERVE) {
		struct err ignored; /* kedge-backup reports this failure, for the local copy alone */

		if (rc == 0 && file_make_folder(location.url, 0700, &ignored) == 0) {
			rc = builtin_claim_empty_directory(t);
			t->backups->builtin->was_opened = true;
		}
	}
	if (rc == 0 && op->request.operation != REPOSITORY_SERVE)
		rc = task_call(t, encrypted_password_cb, &location);
	if (rc == 0)
		rc = operation_start(op, &location);
	explicit_bzero(location.password, sizeof location.password);
	if (rc == 0)
		rc = operation_send(op, &repository_file_type, &(struct repository_file){.name = "reserve"}, reserve);
	for (size_t i = 0; rc == 0 && i < n; i++) {
		struct repository_copy copy = links[i].copy;

		if (links[i].fd >= 0)
			copy.keys = (struct message_bin){(const uint8_t *)&links[i].keys, sizeof links[i].keys};
		rc = operation_send(op, &repository_copy_type, &copy, links[i].fd);
	}
	return rc;
}

static void free_links(struct link *links, size_t n)
{
	for (size_t i = 0; i < n; i++)
		if (links[i].fd >= 0)
			(void)close(links[i].fd);
	explicit_bzero(links, n * sizeof *links);
	free(links);
}

/* Authenticates the connection in @h with this node's certificate, and stores the session keys in @ret. */
static int do_handshake(struct task *t, struct net_bulk_handshake *h, struct bulk_handover *ret)
{
	const struct builtin *config = t->backups->builtin;
	struct net_bulk_identity *id = NULL;
	int rc = net_bulk_identity_load(config->ca_cert, config->cert, config->key, &id, &t->error);

	h->is_snapshot = true;
	h->deadline = clock_boottime() + HANDSHAKE_TIMEOUT;
	if (rc == 0)
		rc = net_bulk_handshake(id, h, ret, &t->error);
	(void)net_bulk_identity_free(id);
	return rc;
}

/* ---- outgoing links ---- */

/* Connects to @node with the TCP segment size @mss, and does the handshake. Sets the socket and the keys in @ret. */
static int dial(struct task *t, const struct store_node *node, enum net_mss mss, struct link *ret)
{
	struct pollfd connected = {.fd = -1, .events = POLLOUT};
	int rc = net_bulk_dial(node->address, t->backups->builtin->listen, mss, &connected.fd, &t->error);
	uint32_t number = 0;
	struct net_bulk_handshake h = {
		.fd = connected.fd, .is_client = true, .probe = mss != NET_MSS_MIN, .ret_number = &number};
	int error = ETIMEDOUT;

	if (rc < 0)
		return rc;
	if (poll(&connected, 1, CONNECT_MS) > 0)
		(void)getsockopt(h.fd, SOL_SOCKET, SO_ERROR, &error, &(socklen_t){sizeof error});
	rc = error ? err_set(&t->error, -EAGAIN, "%s", strerror(error)) : do_handshake(t, &h, &ret->keys);
	if (rc == 0 && number != node->number)
		rc = err_set(&t->error, -EAGAIN, "another node has its address");
	if (rc == 0)
		ret->fd = h.fd;
	else
		(void)close(h.fd);
	return rc;
}

/* Prepares @ret for the copy on @node, and connects unless the copy is local. If the network path drops large packets,
 * retries with smaller TCP segments. */
static int open_link(struct task *t, const struct builtin_node *node, struct link *ret)
{
	static const enum net_mss sizes[] = {NET_MSS_PATH, NET_MSS_TUNNEL, NET_MSS_MIN};
	int rc = node->row.node == t->backups->config.self ? 0 : -EMSGSIZE;

	ret->fd = -1;
	ret->copy = (struct repository_copy){.is_new = node->is_new, .former = node->former};
	(void)snprintf(ret->copy.directory, sizeof ret->copy.directory, "%.39s.%llu", t->spec.source.key.uuid,
		       (unsigned long long)node->copy);
	memcpy(ret->copy.node, node->row.name, sizeof ret->copy.node);
	if (!node->is_up)
		return err_set(&t->error, -EAGAIN, "node %s, which holds the snapshots, is down", node->row.name);
	for (size_t i = 0; i < ARRAY_LEN(sizes) && rc == -EMSGSIZE; i++)
		rc = dial(t, &node->row, sizes[i], ret);
	return rc < 0 ? err_wrap(&t->error, -EAGAIN, "connect to node %s", node->row.name) : 0;
}

/* Fills @ret with the nodes whose copies the store lists. -EINVAL: there are none. */
static int listed_copies(struct task *t, struct copy_set *ret)
{
	struct builtin_view *view = xcalloc(1, sizeof *view);
	int rc = task_call(t, builtin_load_view_cb, view);

	for (size_t i = 0; i < view->n_nodes; i++)
		if (view->nodes[i].copy)
			ret->of[ret->n++] = view->nodes[i];
	free(view);
	if (rc == 0 && ret->n == 0)
		return err_set(&t->error, -EINVAL, "VM '%s' has no snapshots in the cluster", t->spec.source.vm);
	return rc;
}

/* Appends to the task's error the advice to adopt a former copy, if a node that is up has one. */
static void suggest_former(struct task *t)
{
	struct builtin_view *view = xcalloc(1, sizeof *view);
	struct err reason = t->error;
	int rc = task_call(t, builtin_load_view_cb, view);

	t->error = reason;
	if (rc == 0)
		(void)builtin_suggest_former(t, view);
	free(view);
}

/* The copy on this node is moved to the front, because kedge-backup prefers to read from the first copy. */
int builtin_start(struct operation *op, bool needs_all)
{
	struct task *t = op->task;
	struct copy_set set = op->copies ? *op->copies : (struct copy_set){0};
	struct link *links;
	int rc = op->copies ? 0 : listed_copies(t, &set);
	size_t n = 0;

	if (rc < 0)
		return rc;
	for (size_t i = 1; i < set.n; i++) {
		struct builtin_node own = set.of[i];

		if (own.row.node != t->backups->config.self)
			continue;
		set.of[i] = set.of[0];
		set.of[0] = own;
	}
	links = xcalloc(set.n + 1, sizeof *links);
	for (size_t i = 0; i < set.n && (rc == 0 || !needs_all); i++) {
		rc = open_link(t, &set.of[i], &links[n]);
		n += rc == 0;
	}
	if (n > 0 && (rc == 0 || !needs_all))
		rc = start_process(op, links, n);
	if (n == 0 && rc < 0 && !op->copies)
		suggest_former(t);
	free_links(links, n);
	return rc;
}

/* ---- incoming links ---- */

/* [loop] Decides whether to serve the node whose number is at @arg; the number is 0 if the handshake has failed. The
 * node must be a connected member, because its certificate alone does not prove that it is still admitted (P8). This
 * runs after every handshake, so that the loop forgets the socket before the socket is closed. */
static int admit_cb(struct task *t, void *arg)
{
	const struct backups_config *config = &t->backups->config;
	uint32_t number = *(const uint32_t *)arg;
	size_t served = 0;

	t->builtin->link = NULL;
	if (number == 0)
		return -EAGAIN;
	if (!store_node_is_member(config->store, number) || !net_peer_is_up(config->net, number_node(number)))
		return err_set(&t->error, -EAGAIN, "node %u is not a connected member", number);
	for (const struct task *other = t->backups->tasks; other; other = other->next)
		served += other->builtin->is_serving;
	CHECK(served <= SERVED_MAX); /* only this function admits links, so the limit always holds */
	t->builtin->is_serving = served < SERVED_MAX;
	return t->builtin->is_serving ? 0 : err_set(&t->error, -EAGAIN, "%d links are served already", SERVED_MAX);
}

/* Does the handshake of an incoming link, and runs a kedge-backup that serves a local copy until the link closes. This
 * is the `run` function of a task. */
static void serve(struct task *t)
{
	struct operation op = {.task = t, .request.operation = REPOSITORY_SERVE};
	struct incoming_link *in = t->builtin->link;
	struct link *link = xcalloc(1, sizeof *link);
	uint32_t number = 0;
	struct net_bulk_handshake h = {.fd = in->fd, .first = in->first, .n_first = in->n_first, .ret_number = &number};
	int rc;

	if (do_handshake(t, &h, &link->keys) < 0)
		number = 0;
	rc = task_call(t, admit_cb, &number);
	link->fd = in->fd;
	free(in);
	if (rc == 0)
		rc = start_process(&op, link, 1);
	free_links(link, 1);
	if (rc == 0)
		rc = operation_finish(&op);
	operation_close(&op);
	t->backups->builtin->was_opened = true; /* request a sweep: the copy may be obsolete by now */
	if (rc < 0)
		log_debug("incoming snapshot link: %s", t->error.text);
}

/* Stores the peer address of the socket @fd in the zeroed @ret. */
static void read_source(int fd, struct in6_addr *ret)
{
	union {
		struct sockaddr any;
		struct sockaddr_in v4;
		struct sockaddr_in6 v6;
	} peer = {.v6 = {0}};

	(void)getpeername(fd, &peer.any, &(socklen_t){sizeof peer});
	if (peer.any.sa_family == AF_INET6)
		*ret = peer.v6.sin6_addr;
	else
		memcpy(ret, &peer.v4.sin_addr, sizeof peer.v4.sin_addr);
}

/* Aborts the oldest handshake of the address that has the most handshakes, so that no host can lock another host out.
 * @links is sorted newest first. */
static void evict_handshake(struct incoming_link *const *links, size_t n)
{
	size_t chosen = 0, most = 0;

	for (size_t i = 0; i < n; i++) {
		size_t count = 0;

		for (size_t k = 0; k <= i; k++)
			count += memcmp(&links[k]->source, &links[i]->source, sizeof links[i]->source) == 0;
		if (count >= most) {
			most = count;
			chosen = i;
		}
	}
	links[chosen]->is_displaced = true;
	(void)shutdown(links[chosen]->fd, SHUT_RDWR);
}

/* Makes room for one more incoming handshake, by aborting another if necessary. Returns false if there is no room,
 * because the threads of too many aborted handshakes have not exited yet. */
static bool make_room(const struct backups *b)
{
	struct incoming_link *pending[HANDSHAKES_MAX];
	size_t n = 0, displaced = 0;

	for (const struct task *t = b->tasks; t; t = t->next)
		if (t->builtin->link && t->builtin->link->is_displaced)
			displaced++;
		else if (t->builtin->link && n < HANDSHAKES_MAX)
			pending[n++] = t->builtin->link;
	if (n == HANDSHAKES_MAX && displaced < HANDSHAKES_MAX)
		evict_handshake(pending, n);
	return n < HANDSHAKES_MAX || displaced < HANDSHAKES_MAX;
}

void builtin_accept(struct backups *b, int fd, const uint8_t *first, size_t n)
{
	struct task *t;

	if (!b || b->is_closing || n > NET_BULK_FIRST_BYTES_MAX || !make_room(b)) {
		(void)close(fd);
		return;
	}
	t = xcalloc(1, sizeof *t);
	t->run = serve;
	t->is_managed = true;
	t->builtin = xcalloc(1, sizeof *t->builtin);
	t->builtin->link = xcalloc(1, sizeof *t->builtin->link);
	t->builtin->link->fd = fd;
	read_source(fd, &t->builtin->link->source);
	t->builtin->link->n_first = n;
	memcpy(t->builtin->link->first, first, n);
	task_start(b, t);
}
