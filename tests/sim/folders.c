/* SPDX-License-Identifier: Apache-2.0
 * Folders of nodes that are put back from a backup, moved to another disk, or restored as an image, in some seeds: of
 * one node after the other, of a majority, of all. What a node is and may do then is decided by consensus/self.c; here
 * are its disk, its greetings and the leader's answer (agent/self.c). */
#include "tests/sim/world.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define ACT_EVERY   (8 * USEC_PER_SEC)
#define GREET_EVERY (200 * USEC_PER_MS)

enum act { ACT_ONE_BY_ONE, ACT_MOVE, ACT_IMAGE, ACT_MANY, ACTS };

static enum act act_of(const struct world *w)
{
	return (enum act)(w->seed / 64 % ACTS);
}

/* ---- the disk ---- */

static void save(struct host *h)
{
	h->folder.file.len = 0;
	self_encode(h->folder.self, &h->folder.file);
	h->folder.saved = h->folder.self->changes;
}

static void *copy(const void *p, size_t n)
{
	void *c = p ? xcalloc(1, n + 1) : NULL;

	if (c)
		memcpy(c, p, n);
	return c;
}

static void disk_copy(const struct sim_disk *from, struct sim_disk *to)
{
	sim_disk_wipe(to);
	*to = *from;
	to->cap = from->n;
	to->entries = xcalloc(from->n + 1, sizeof *to->entries);
	for (size_t i = 0; i < from->n; i++) {
		to->entries[i] = from->entries[i];
		to->entries[i].data = copy(from->entries[i].data, from->entries[i].n);
	}
	to->snap = copy(from->snap, from->snap_n);
	to->snap_conf = copy(from->snap_conf, from->snap_conf_n);
	to->image = copy(from->image, from->image_n);
}

static uint64_t start_of(const struct host *h)
{
	struct peer_hello hello;

	self_hello(h->folder.self, &hello);
	return hello.start;
}

static void backup(struct host *h)
{
	disk_copy(&h->disk, &h->folder.backup);
	h->folder.backup_file.len = 0;
	buf_append(&h->folder.backup_file, h->folder.file.data, h->folder.file.len);
	h->folder.backup_start = start_of(h);
}

static void put_back(struct host *h)
{
	disk_copy(&h->folder.backup, &h->disk);
	h->folder.file.len = 0;
	buf_append(&h->folder.file, h->folder.backup_file.data, h->folder.backup_file.len);
}

/* ---- a start ---- */

uint64_t sim_folders_server(void *ctx, node_id_t node)
{
	const struct host *h = ctx;
	const struct folder *f = &(h - h->id + node)->folder;

	return f->self ? f->self->server : node;
}

static void begin_new_server(struct host *h)
{
	struct sim_disk old = h->disk;

	h->disk = (struct sim_disk){.start = 1};
	memcpy(h->disk.started, old.started, sizeof old.started);
	h->disk.n_started = old.n_started;
	sim_disk_wipe(&old);
}

static void held_event(struct world *w, struct event *e);

static void greet_later(struct world *w, const struct host *h)
{
	struct event *e = sim_after(w, GREET_EVERY, held_event, OWNER_WORLD, 0);

	e->a = h->id;
	e->b = h->folder.life;
}

bool sim_folders_begin(struct world *w, unsigned node)
{
	struct host *h = &w->hosts[node];
	struct folder *f = &h->folder;

	if (!w->folders)
		return true;
	f->self = f->self ? f->self : xcalloc(1, sizeof *f->self);
	self_init(f->self, node);
	if (f->file.len)
		CHECK(self_decode(f->self, f->file.data, f->file.len) == 0);
	for (unsigned n = 1; n <= SIM_NODES; n++)
		if (n != node)
			self_member(f->self, n, "there");
	if (f->self->is_new)
		begin_new_server(h);
	self_begin(f->self, !f->is_moved, sim_random(w, UINT64_MAX) | 1);
	f->is_moved = false;
	f->since = w->now;
	f->life++;
	f->is_held = self_is_held(f->self);
	save(h);
	if (f->is_held) {
		sim_log(w, "node %u is held: %s", node, f->self->state == SELF_BACK ? "gone back" : "copied");
		f->self->log_index = h->disk.n ? h->disk.start + h->disk.n - 1 : h->disk.snap_index;
		f->self->log_term = h->disk.n ? h->disk.entries[h->disk.n - 1].term : h->disk.snap_term;
		greet_later(w, h);
	}
	return !f->is_held;
}

/* What the log has of this node's server is over: it is its only member now. */
void sim_folders_found(struct world *w, struct host *h)
{
	struct err e = {0};

	if (!w->folders || !h->folder.self->founds)
		return;
	sim_log(w, "node %u founds the cluster anew", h->id);
	CHECK(consensus_found_anew(h->consensus, &e) == 0);
	memset(w->hashes, 0, sizeof w->hashes); /* what only others had is lost */
}

static void again(struct world *w, unsigned node)
{
	struct host *h = &w->hosts[node];

	save(h);
	sim_agent_crash(w, node);
	sim_agent_start(w, node);
}

/* Its process, unless another one has begun meanwhile. */
static void again_event(struct world *w, struct event *e)
{
	if (w->hosts[e->a].up && w->hosts[e->a].folder.life == e->b)
		again(w, (unsigned)e->a);
}

static void begin_again(struct world *w, const struct host *h)
{
	struct event *e = sim_after(w, 0, again_event, OWNER_WORLD, 0);

	e->a = h->id;
	e->b = h->folder.life;
}

/* ---- greetings ---- */

static bool runs_guests(const struct host *h)
{
	for (size_t i = 0; i < SIM_PROCESSES; i++)
		if (h->processes[i].exists)
			return true;
	return false;
}

static void end_guests(struct world *w, struct host *h)
{
	for (size_t i = 0; i < SIM_PROCESSES; i++)
		if (h->processes[i].exists)
			sim_process_end(w, h->id, &h->processes[i], "its node has gone back");
}

static bool can_renew(const struct host *h)
{
	return h->agent_up && node_leads(h->node) && !store_awaits_level(h->store);
}

static uint64_t server_known(const struct host *h, node_id_t node)
{
	struct store_node row;

	return h->agent_up && store_node(h->store, node, &row) ? row.server : 0;
}

static void hello_of(const struct host *h, unsigned to, struct peer_hello *ret)
{
	self_hello(h->folder.self, ret);
	ret->runs = runs_guests(h);
	ret->renews = can_renew(h);
	ret->yours = server_known(h, to);
}

static void renew(struct world *w, struct host *h, node_id_t node, uint64_t start, bool keeps)
{
	struct command_node_renew c = {.node = node, .start = start, .keeps = keeps};
	const struct command_head head = {.wall = 1700000000 * USEC_PER_SEC + w->now, .actor = "leader", .bodies = 1};
	struct buf entry = {0};

	c.server = server_known(h, node);
	command_begin(&head, &entry);
	message_encode(&command_node_renew_type, &c, &entry);
	(void)!consensus_propose(h->consensus, entry.data, entry.len, sim_ignore, NULL);
	buf_free(&entry);
}

static enum net_refusal judge(struct world *w, struct host *h, unsigned from, const struct peer_hello *hello)
{
	const struct self_facts facts = {.server = server_known(h, from)};
	enum net_refusal why = self_judge(h->folder.self, from, hello, &facts);

	if (why == NET_REFUSED_BACK && can_renew(h) && hello->state == SELF_BACK && !hello->runs && facts.server &&
	    !server_is_for(facts.server, hello->start) && node_is_over(h->node, from))
		renew(w, h, from, hello->start, false);
	save(h);
	return why;
}

static void told(struct world *w, struct host *h, unsigned from, enum net_refusal why, const struct peer_hello *hello)
{
	bool is_over = self_told(h->folder.self, from, why, hello);

	if (h->folder.self->state == SELF_BACK && hello->renews)
		end_guests(w, h);
	save(h);
	if (is_over)
		begin_again(w, h);
}

bool sim_folders_greet(struct world *w, unsigned a, unsigned b)
{
	struct host *dials = &w->hosts[a], *answers = &w->hosts[b];
	struct peer_hello ha, hb;
	enum net_refusal why;

	if (!w->folders)
		return true;
	hello_of(dials, b, &ha);
	hello_of(answers, a, &hb);
	why = judge(w, answers, a, &ha);
	hello_of(answers, a, &hb);
	if (why != NET_WELCOME) {
		told(w, dials, b, why, &hb);
		return false;
	}
	why = judge(w, dials, b, &hb);
	if (why != NET_WELCOME)
		told(w, answers, a, why, &ha);
	return why == NET_WELCOME;
}

/* ---- turns ---- */

static void step(struct world *w, struct host *h, node_id_t leader, bool knows)
{
	struct self *s = h->folder.self;

	s->runs = runs_guests(h);
	for (unsigned n = 1; n <= SIM_NODES; n++)
		s->peers[n].is_linked = w->link[h->id][n];
	if (self_step(s, w->now - h->folder.since, self_follows(s, leader), knows))
		begin_again(w, h);
	if (self_must_end(s))
		end_guests(w, h);
	if (s->changes != h->folder.saved)
		save(h);
}

void sim_folders_turn(struct world *w, struct host *h)
{
	struct consensus_view raft;
	struct self *s = h->folder.self;

	if (!w->folders)
		return;
	consensus_view(h->consensus, &raft);
	s->changes += s->level != store_level(h->store) && raft.leader;
	s->level = raft.leader ? store_level(h->store) : s->level;
	step(w, h, raft.leader, node_knows(h->node));
	if (can_renew(h) && server_known(h, h->id) && server_known(h, h->id) != s->server &&
	    consensus_is_idle(h->consensus))
		renew(w, h, h->id, server_key(s->server), true);
}

/* It takes no part, and greets everybody. */
static void held_event(struct world *w, struct event *e)
{
	unsigned node = (unsigned)e->a;
	struct host *h = &w->hosts[node];

	if (!h->up || !h->folder.is_held || e->b != h->folder.life)
		return;
	for (unsigned n = 1; n <= SIM_NODES; n++) {
		const struct host *other = &w->hosts[n];

		if (n != node && other->up && !other->hung && (other->agent_up || other->folder.is_held) &&
		    !w->cut[n][node] && !w->cut[node][n])
			(void)sim_folders_greet(w, node, n);
	}
	step(w, h, 0, false);
	greet_later(w, h);
}

/* ---- what people do ---- */

static void boot_event(struct world *w, struct event *e)
{
	sim_machine_boot(w, e->node);
}

static void restart(struct world *w, unsigned node)
{
	sim_after(w, USEC_PER_SEC + sim_random(w, 4 * USEC_PER_SEC), boot_event, OWNER_WORLD, 0)->node = node;
}

/* All of them remember everything, so one may forget. */
static bool are_all_whole(const struct world *w)
{
	for (unsigned n = 1; n <= SIM_NODES; n++)
		if (!w->hosts[n].folder.self || w->hosts[n].folder.self->state != SELF_OWN)
			return false;
	return true;
}

/* Nobody can tell an image from a power cut but by a later start. */
static bool did_all_hear(const struct world *w, unsigned node)
{
	for (unsigned n = 1; n <= SIM_NODES; n++)
		if (n != node && w->hosts[n].folder.self->peers[node].start != start_of(&w->hosts[node]))
			return false;
	return start_of(&w->hosts[node]) != w->hosts[node].folder.backup_start;
}

static void forget(struct world *w, unsigned node, bool is_image)
{
	struct host *h = &w->hosts[node];

	sim_log(w, "node %u gets its backup back%s", node, is_image ? ", as an image" : "");
	sim_machine_crash(w, node);
	put_back(h);
	h->folder.is_moved = !is_image;
	restart(w, node);
}

static void move(struct world *w, unsigned node)
{
	struct host *h = &w->hosts[node];

	sim_log(w, "node %u gets another disk", node);
	if (h->folder.self) {
		h->folder.self->closed = true;
		save(h);
	}
	sim_machine_crash(w, node);
	h->folder.is_moved = true;
	restart(w, node);
}

static void act(struct world *w, unsigned node)
{
	struct host *h = &w->hosts[node];
	unsigned many = 2 + (unsigned)sim_random(w, 2);

	if (!h->up || !h->folder.self || h->folder.is_held || !are_all_whole(w))
		return;
	if (act_of(w) == ACT_MOVE) {
		for (unsigned n = 1; n <= SIM_NODES; n++)
			if (n == node || many == SIM_NODES)
				move(w, n);
	} else if (!h->folder.backup_file.len) {
		for (unsigned n = 1; n <= SIM_NODES; n++)
			backup(&w->hosts[n]);
	} else if (act_of(w) == ACT_MANY) {
		w->forgets = true;
		for (unsigned n = 1; n <= SIM_NODES; n++)
			if (n != node || many == SIM_NODES)
				forget(w, n, false);
	} else if (act_of(w) != ACT_IMAGE || did_all_hear(w, node)) {
		forget(w, node, act_of(w) == ACT_IMAGE);
		h->folder.backup_file.len = 0; /* all make another one */
	}
}

static void act_event(struct world *w, struct event *e)
{
	(void)e;
	if (w->healing)
		return;
	act(w, 1 + (unsigned)sim_random(w, SIM_NODES));
	sim_after(w, ACT_EVERY / 2 + sim_random(w, ACT_EVERY), act_event, OWNER_WORLD, 0);
}

void sim_folders_start(struct world *w)
{
	if (!w->folders)
		return;
	for (unsigned a = 1; a <= SIM_NODES; a++)
		for (unsigned b = a + 1; b <= SIM_NODES; b++)
			CHECK(sim_folders_greet(w, a, b));
	sim_after(w, ACT_EVERY, act_event, OWNER_WORLD, 0);
}

void sim_folders_end(struct world *w)
{
	for (unsigned n = 1; n <= SIM_NODES; n++) {
		struct folder *f = &w->hosts[n].folder;

		free(f->self);
		buf_free(&f->file);
		buf_free(&f->backup_file);
		sim_disk_wipe(&f->backup);
	}
}
