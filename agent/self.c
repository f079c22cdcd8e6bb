/* SPDX-License-Identifier: Apache-2.0
 * The file `self`: who this node is, and what it heard of the others (docs/internals/members.md). Each version of it is
 * a new file, and names the machine, its own inode and its birth time, which no copy can have. Written by a worker, one
 * at a time; what was noted of a peer is on the disk before the peer is answered. */
#include "agent/agent.h"
#include "agent/raft_log.h"
#include "base/codec.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#define FILE_BYTES_MAX (1u << 20)
#define MARK_BYTES     64

struct waiting {
	struct waiting *next;
	node_id_t node;
	uint64_t process;
	enum net_refusal answer;
	uint64_t changes; /* that must be saved before */
};

struct own {
	struct agent *agent;
	struct self self;
	uint64_t servers[NODES_MAX + 1]; /* at the other ends of the links */
	enum self_state peers[NODES_MAX + 1];
	char blocked[400];              /* what was said last of such a node */
	bool is_blocked[NODES_MAX + 1]; /* no new server before an administrator says that its VMs are off */
	uint64_t machine;
	enum self_state state_saved, state_saving;
	struct waiting *waiting;
	uint64_t saved, saving;
	bool is_saving;
	bool again; /* what was decided is being saved; then this process begins anew */
	usec_t since;
	bool renewing; /* an entry is in flight */
	uv_work_t work;
	struct buf content;
	int rc;
	struct err error;
};

/* ---- the file ---- */

/* Of a PC, a VM or a board: FNV-1a of what its firmware calls it. 0: it has no name; then @or_boot is one for now. */
static uint64_t machine(bool or_boot)
{
	static const char *const files[] = {"/sys/class/dmi/id/product_uuid", "/proc/device-tree/serial-number",
					    "/proc/sys/kernel/random/boot_id"};
	uint64_t hash = FNV64_START;
	struct buf name = {0};

	for (size_t i = 0; i < ARRAY_LEN(files) - !or_boot && name.len == 0; i++)
		if (file_read(files[i], MARK_BYTES, &name, NULL) < 0)
			name.len = 0; /* there is none, or it is no name */
	hash = fnv64(hash, name.data, name.len);
	hash = name.len ? hash : 0;
	buf_free(&name);
	return hash;
}

static void mark_of(const char *path, char ret[MARK_BYTES])
{
	struct statx x = {0};

	memset(ret, 0, MARK_BYTES);
	if (statx(AT_FDCWD, path, 0, STATX_INO | STATX_BTIME, &x) == 0)
		(void)snprintf(ret, MARK_BYTES, "%llu %lld.%09u %llx", (unsigned long long)x.stx_ino,
			       (long long)x.stx_btime.tv_sec, x.stx_btime.tv_nsec, (unsigned long long)machine(false));
}

/* file_replace_vital() writes into the file that is made here. */
static int write_file(const struct agent *agent, const struct buf *content, struct err *e)
{
	char path[PATH_BYTES_MAX + 32], aside[PATH_BYTES_MAX + 40], mark[MARK_BYTES];
	struct buf all = {0};
	int fd, rc;

	folder_path(agent, "self", path);
	(void)snprintf(aside, sizeof aside, "%s.new", path);
	(void)unlink(aside);
	reserve_release_inodes(agent, 1);
	fd = open(aside, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
	if (fd < 0)
		return err_set(e, -errno, "write '%s': %s", aside, strerror(errno));
	(void)close(fd);
	mark_of(aside, mark);
	buf_append(&all, mark, sizeof mark);
	buf_append(&all, content->data, content->len);
	rc = file_replace_vital(path, all.data, all.len, 0600, e);
	buf_free(&all);
	return rc;
}

static int save_now(struct own *s, struct err *e)
{
	int rc;

	s->content.len = 0;
	self_encode(&s->self, &s->content);
	rc = write_file(s->agent, &s->content, e);
	s->saved = s->self.changes;
	s->state_saved = s->self.state;
	return rc;
}

/* False: there is none. */
static bool read_file(struct own *s, bool *ret_fits)
{
	char path[PATH_BYTES_MAX + 32], mark[MARK_BYTES];
	struct buf all = {0};
	int rc;

	folder_path(s->agent, "self", path);
	rc = file_read(path, FILE_BYTES_MAX, &all, NULL);
	if (rc == -ENOENT)
		return false;
	mark_of(path, mark);
	*ret_fits = rc == 0 && all.len > MARK_BYTES && memcmp(all.data, mark, MARK_BYTES) == 0;
	if (rc < 0 || all.len < MARK_BYTES || self_decode(&s->self, all.data + MARK_BYTES, all.len - MARK_BYTES) < 0) {
		log_warning("%s is damaged; treating this node as restored from a backup", path);
		self_init(&s->self, s->agent->number);
		*ret_fits = false;
	}
	buf_free(&all);
	return true;
}

int self_open(struct agent *agent, struct err *e)
{
	const struct config *c = &agent->config;
	int rc = net_own_number(c->ca, c->cert, c->key, &agent->number, e);
	bool fits = true;
	struct own *s;

	if (rc < 0)
		return rc;
	if (number_node(agent->number) != c->id)
		return err_set(e, -EACCES, "certificate '%s' does not belong to node %u", c->cert, c->id);
	s = agent->self = xcalloc(1, sizeof *s);
	s->agent = agent;
	s->since = clock_boottime();
	s->machine = machine(true);
	self_init(&s->self, agent->number);
	if (read_file(s, &fits) && s->self.is_new)
		raft_log_remove(agent);
	if (!fits && !s->self.closed)
		raft_log_remove_watermark(agent);
	if (s->self.n_starts > 0 && !s->self.closed)
		notify_relax();
	self_begin(&s->self, fits, random_u64());
	if (self_is_held(&s->self))
		log_warning("%s", out_problem(agent));
	return save_now(s, e);
}

static void save_cb(uv_work_t *work)
{
	struct own *s = work->data;

	s->rc = write_file(s->agent, &s->content, &s->error);
}

static void answer_waiting(struct own *s)
{
	struct waiting **at = &s->waiting;

	while (*at) {
		struct waiting *w = *at;

		if (w->changes > s->saved) {
			at = &w->next;
			continue;
		}
		*at = w->next;
		net_peer_answer(s->agent->net, w->node, w->process, w->answer);
		free(w);
	}
}

static void saved_cb(uv_work_t *work, int status)
{
	struct own *s = work->data;

	(void)status;
	if (s->rc < 0)
		agent_fatal(s->agent, s->error.text);
	s->is_saving = false;
	s->saved = s->saving;
	s->state_saved = s->state_saving;
	if (!s->agent->stopping)
		answer_waiting(s);
}

static void save_step(struct own *s)
{
	if (s->is_saving || s->saved == s->self.changes)
		return;
	s->content.len = 0;
	self_encode(&s->self, &s->content);
	s->saving = s->self.changes;
	s->state_saving = s->self.state;
	s->is_saving = true;
	s->work.data = s;
	CHECK(uv_queue_work(&s->agent->loop, &s->work, save_cb, saved_cb) == 0);
}

void self_close(struct agent *agent)
{
	struct own *s = agent->self;
	struct err e = {0};

	s->self.closed = true;
	if (save_now(s, &e) < 0)
		log_warning("%s; a copy of this data directory will be treated as restored from a backup", e.text);
	while (s->waiting) {
		struct waiting *next = s->waiting->next;

		free(s->waiting);
		s->waiting = next;
	}
	buf_free(&s->content);
	free(s);
	agent->self = NULL;
}

/* ---- links ---- */

static uint64_t server_known(const struct agent *agent, const struct consensus_view *raft, node_id_t node)
{
	uint32_t number = agent->self->self.peers[node].number;
	struct store_node row;

	if (store_node(agent->store, node, &row)) /* which may still be that of an earlier node with this ID */
		return row.number >= number ? row.server : 0;
	for (size_t i = 0; i < raft->n_members && number <= NODES_MAX; i++)
		if (raft->members[i].node == node)
			return raft->members[i].server;
	return 0;
}

/* Could this leader give another node a new server? */
static bool can_renew(const struct agent *agent)
{
	const struct self *self = &agent->self->self;

	return !self_is_held(self) && !self->recovery.survivors && node_leads(agent->node) &&
	       !store_awaits_level(agent->store);
}

void self_hello_cb(void *ctx, node_id_t node, struct buf *ret)
{
	struct agent *agent = ctx;
	struct consensus_view raft;
	struct peer_hello hello;
	uint64_t survivors = agent->self->self.recovery.survivors;

	if (agent->self->self.removed || (survivors && !(survivors & node_set_of(node)))) /* M20 */
		return;
	consensus_view(agent->consensus, &raft);
	self_hello(&agent->self->self, &hello);
	hello.runs = node_instances(agent->node) > 0;
	hello.renews = can_renew(agent);
	hello.yours = server_known(agent, &raft, node);
	hello.your_start = agent->self->self.peers[node].start;
	hello.machine = agent->self->machine;
	if (agent->self->saved != agent->self->self.changes) /* what is not on the disk yet may be forgotten */
		hello.state = agent->self->state_saved;
	(void)snprintf(hello.address, sizeof hello.address, "%s", address_own(agent));
	message_encode(&peer_hello_type, &hello, ret);
}

static bool are_only_two(const struct agent *agent, const struct consensus_view *raft, node_id_t node)
{
	size_t voters = 0, known = 0;

	for (size_t i = 0; i < raft->n_members; i++) {
		const struct consensus_member *m = &raft->members[i];
		bool votes = m->role == CONSENSUS_VOTER || m->was_voter;

		voters += votes || m->role == CONSENSUS_STANDBY; /* which may be a voter in the restored log */
		known += votes && (m->node == node || m->node == agent->config.id);
	}
	return voters == 2 && known == 2;
}

static void renewed_cb(void *ctx, int status, const struct store_result *result)
{
	(void)status;
	(void)result;
	((struct own *)ctx)->renewing = false;
}

/* P1: a VM that only this node can run is not frozen without a lease. It may run on the machine from which the folder
 * was copied. */
static bool may_run_elsewhere(const struct agent *agent, node_id_t node, const struct peer_hello *hello)
{
	struct store_vm *vms;
	bool may = false;
	size_t n;

	if (agent->self->self.peers[node].machine == hello->machine)
		return false;
	vms = xcalloc(VMS_MAX, sizeof *vms);
	n = store_vms(agent->store, vms, VMS_MAX);
	for (size_t i = 0; i < n; i++)
		may |= vms[i].owner == node && !vms[i].movable;
	free(vms);
	return may;
}

static bool has_other(const struct agent *agent, const struct store_volume *v, node_id_t node)
{
	for (size_t i = 0; i < v->n_members; i++) {
		const struct store_replica *m = &v->members[i];
		struct engine_status s = {0};

		if (m->node != node && m->in_sync && !m->lost && !m->leaving &&
		    node_replica_status(agent->node, v, m->node, &s) && s.incarnation)
			return true;
	}
	return false;
}

/* Its replicas may have gone back, too. After a power cut of all nodes nobody could tell them from the others that were
 * in sync, so they count as lost (V25) where another one is open. Returns how many. */
static uint32_t give_up_replicas(const struct agent *agent, node_id_t node, struct buf *ret)
{
	struct store_volume *rows = xcalloc(VOLUMES_MAX, sizeof *rows);
	size_t n = store_volumes(agent->store, rows, VOLUMES_MAX);
	uint32_t given_up = 0;

	for (size_t i = 0; i < n; i++) {
		struct command_volume_report c = {.node = node, .incarnation = random_u64() | 2};
		const struct store_replica *own = store_volume_on(&rows[i], node);

		if (!own || !own->in_sync || own->leaving || !has_other(agent, &rows[i], node))
			continue;
		memcpy(c.id, rows[i].id, sizeof c.id);
		message_encode(&command_volume_report_type, &c, ret);
		given_up++;
	}
	free(rows);
	return given_up;
}

static void propose_renewal(struct agent *agent, node_id_t node, uint64_t server, uint64_t start, bool keeps_replicas)
{
	bool is_self = node == agent->config.id;
	const struct command_node_renew c = {.node = node, .server = server, .start = start, .keeps = is_self};
	struct command_head head = {.wall = clock_cluster(), .actor = "leader", .bodies = 1};
	struct buf entry = {0}, replicas = {0};

	if (!keeps_replicas)
		head.bodies += give_up_replicas(agent, node, &replicas);
	command_begin(&head, &entry);
	if (agent->self->self.peers[node].survivors)
		message_encode(&command_node_readmit_type, &(struct command_node_readmit){node, server, start}, &entry);
	else
		message_encode(&command_node_renew_type, &c, &entry);
	buf_append(&entry, replicas.data, replicas.len);
	buf_free(&replicas);
	agent->self->renewing =
		consensus_propose(agent->consensus, entry.data, entry.len, renewed_cb, agent->self) == 0;
	buf_free(&entry);
}

/* M6. L8 comes first: what its old server was granted is over, and its guests are ended. */
static void renew(struct agent *agent, node_id_t node, const struct peer_hello *hello)
{
	struct own *s = agent->self;
	struct store_node row;

	if (!can_renew(agent) || s->renewing || hello->state != SELF_BACK || hello->runs ||
	    !store_node(agent->store, node, &row) || server_is_for(row.server, hello->start) ||
	    !node_is_over(agent->node, node))
		return;
	s->is_blocked[node] = may_run_elsewhere(agent, node, hello);
	if (!s->is_blocked[node])
		propose_renewal(agent, node, row.server, hello->start, self_trusts_replicas(&s->self, node, hello));
}

/* M7: who founded the cluster anew says so in the state. */
static void renew_self(struct agent *agent)
{
	struct store_node row;

	if (can_renew(agent) && !agent->self->renewing && store_node(agent->store, agent->config.id, &row) &&
	    row.server != self_server(agent))
		propose_renewal(agent, agent->config.id, row.server, server_key(self_server(agent)), true);
}

enum net_refusal self_judge_cb(void *ctx, node_id_t node, uint64_t process, const uint8_t *p, size_t n)
{
	struct agent *agent = ctx;
	struct own *s = agent->self;
	struct consensus_view raft;
	struct self_facts facts;
	struct peer_hello hello;
	enum net_refusal why;
	struct waiting *w;

	if (s->again || !witness_read_hello(agent, node, p, n, &hello))
		return NET_REFUSED_HELD;
	consensus_view(agent->consensus, &raft);
	facts = (struct self_facts){server_known(agent, &raft, node), are_only_two(agent, &raft, node)};
	why = self_judge(&s->self, node, &hello, &facts);
	s->peers[node] = (enum self_state)hello.state;
	if (why == NET_WELCOME)
		s->servers[node] = hello.server;
	if (why == NET_REFUSED_BACK)
		renew(agent, node, &hello);
	if (s->saved == s->self.changes)
		return why;
	w = xcalloc(1, sizeof *w);
	*w = (struct waiting){s->waiting, node, process, why, s->self.changes};
	s->waiting = w;
	save_step(s);
	return NET_LATER;
}

void self_refused_cb(void *ctx, node_id_t node, enum net_refusal why, const uint8_t *p, size_t n)
{
	struct agent *agent = ctx;
	struct own *s = agent->self;
	struct peer_hello hello;

	if (s->again || !witness_read_hello(agent, node, p, n, &hello))
		return;
	s->peers[node] = (enum self_state)hello.state;
	s->again = self_told(&s->self, node, why, &hello);
	if (s->self.state == SELF_BACK && hello.renews) /* its VMs get new generations */
		out_end_guests(agent);
}

uint64_t self_server_of(const struct agent *agent, node_id_t node)
{
	uint64_t server = agent->self->servers[node];

	return server ? server : node; /* no link yet */
}

/* ---- each turn ---- */

void self_turn(struct agent *agent)
{
	struct own *s = agent->self;
	uint32_t level = store_level(agent->store);
	struct consensus_view raft;

	consensus_view(agent->consensus, &raft);
	if (agent->is_witness && raft.applied > 0)
		level = CLUSTER_LEVEL_LOWEST;
	if (!self_is_held(&s->self) && s->self.level != level && raft.leader) {
		s->self.level = level;
		s->self.changes++;
	}
	s->self.runs = node_instances(agent->node) > 0;
	for (node_id_t node = 1; node <= NODES_MAX; node++)
		s->self.peers[node].is_linked = net_peer_is_up(agent->net, node);
	if (!s->again)
		s->again = self_step(&s->self, clock_boottime() - s->since, self_follows(&s->self, raft.leader),
				     node_knows(agent->node));
	renew_self(agent);
	if (self_must_end(&s->self))
		out_end_guests(agent);
	save_step(s);
	if (s->again && !s->is_saving && s->saved == s->self.changes)
		agent_again(agent);
}

struct self *self_of(const struct agent *agent)
{
	return &agent->self->self;
}

bool self_is_out(const struct agent *agent)
{
	return self_is_held(&agent->self->self) || agent->self->again || crashes_halt(agent);
}

int self_check_log(struct agent *agent, const struct consensus_config *config, struct err *e)
{
	struct integrity found;
	int rc = raft_log_check(agent, config, &agent->self->self, &found, e);

	if (agent->is_witness) /* L47: it cannot read its log, so it must never restart the cluster */
		agent->self->self.log_term = agent->self->self.log_index = 0;
	if (rc < 0 || found.verdict == INTEGRITY_OK)
		return rc;
	rc = save_now(agent->self, e); /* before the repair removes the evidence */
	return rc == 0 && found.verdict == INTEGRITY_VOTE_LOST ? integrity_reset_term(config, &found, e) : rc;
}

int self_open_log(struct agent *agent, struct err *e)
{
	const struct self *self = &agent->self->self;

	return !self_is_held(self) && self->founds ? consensus_found_anew(agent->consensus, e) : 0;
}

uint64_t self_history(const struct agent *agent)
{
	return agent->self->self.history;
}

uint64_t self_server(const struct agent *agent)
{
	return agent->self->self.server;
}

const char *self_address(const struct agent *agent, node_id_t node)
{
	const char *address = agent->self->self.peers[node].address;

	return address[0] ? address : NULL;
}

const char *self_said(const struct agent *agent, node_id_t node)
{
	return agent->self->self.peers[node].said;
}

void self_say(struct agent *agent, node_id_t node, const char *address)
{
	self_hint(&agent->self->self, node, address);
}

void self_set_member(struct agent *agent, node_id_t node, const char *address)
{
	self_member(&agent->self->self, node, address);
}

bool self_has_heard(const struct agent *agent, node_id_t node)
{
	return agent->self->self.peers[node].start != 0;
}

/* ---- for administrators ---- */

const char *self_problem(const struct agent *agent)
{
	if (raft_log_problem(&agent->self->self))
		return raft_log_problem(&agent->self->self);
	switch (agent->self->self.state) {
	case SELF_COPIED:
		return "this node's data directory was copied; the node rejoins once all other nodes are up and "
		       "confirm that the copy is current";
	case SELF_BACK:
		return "this node was restored from a backup or copied while running; it is missing changes and is "
		       "quarantined until the other nodes readmit it";
	default:
		return NULL;
	}
}

/* Nobody but an administrator can tell whether the VMs of @node run on another machine. */
static const char *blocked_problem(const struct agent *agent, node_id_t node)
{
	struct own *s = agent->self;
	struct store_node row = {0};

	(void)store_node(agent->store, node, &row);
	(void)snprintf(s->blocked, sizeof s->blocked,
		       "restored from a backup or copied while running. VMs that cannot fail over may still run on the "
		       "original machine; once that machine is off, run `kedge node fence-ack %s`",
		       row.name);
	return s->blocked;
}

const char *self_peer_problem(const struct agent *agent, node_id_t node)
{
	if (net_peer_is_up(agent->net, node))
		return NULL;
	if (agent->self->is_blocked[node])
		return blocked_problem(agent, node);
	if (agent->self->self.peers[node].survivors && !agent->self->self.peers[node].blocks)
		return "it takes part in a recovery from a lost majority";
	if (raft_log_peer_problem(&agent->self->self, node))
		return raft_log_peer_problem(&agent->self->self, node);
	switch (agent->self->peers[node]) {
	case SELF_COPIED:
		return "its data directory was copied; it rejoins once all other nodes are up and confirm that the "
		       "copy is current";
	case SELF_BACK:
		return "restored from a backup or copied while running; waiting to be readmitted";
	default:
		return NULL;
	}
}
