/* SPDX-License-Identifier: Apache-2.0
 * A copy of a node for another thread. It derives from its own store what the original derives from the store, and is
 * given the rest. Its clock stands at the moment of the copy, so that a late reader sees no lease as expired. */
#include "agent/node/evidence_internal.h"

#include <string.h>

/* Saving and loading walk the same list of fields. One of the two is set. */
struct transfer {
	struct buf *out;
	const uint8_t *in;
};

#define TRANSFER(t, field) transfer(t, &(field), sizeof(field))

static void transfer(struct transfer *t, void *p, size_t n)
{
	if (t->out) {
		buf_append(t->out, p, n);
	} else if (n > 0) {
		memcpy(p, t->in, n);
		t->in += n;
	}
}

/* Returns whether @b has changed. */
static bool transfer_buf(struct transfer *t, struct buf *b)
{
	size_t n = b->len;
	bool differs;

	TRANSFER(t, n);
	if (t->out) {
		buf_append(t->out, b->data, n);
		return false;
	}
	differs = n != b->len || (n > 0 && memcmp(b->data, t->in, n) != 0);
	if (differs) {
		b->len = 0;
		buf_append(b, t->in, n);
	}
	t->in += n;
	return differs;
}

static void transfer_reports(struct transfer *t, struct node *n, node_id_t from, struct buf *const *reports)
{
	for (; *reports; reports++)
		if (transfer_buf(t, *reports))
			node_told_changed(n, from);
}

static void transfer_evidence(struct transfer *t, struct node *n, node_id_t id)
{
	const struct buf *packed = &n->evidence->of[id].packed;
	size_t len = packed->len;

	TRANSFER(t, len);
	if (t->out) {
		buf_append(t->out, packed->data, len);
		return;
	}
	node_evidence_receive(n, id, (struct message_bin){t->in, len});
	t->in += len;
}

static void transfer_peer(struct transfer *t, struct node *n, node_id_t id)
{
	struct leader_node *l = &n->leader_nodes[id], kept = *l;

	TRANSFER(t, *l);
	l->volumes = kept.volumes;
	l->waits = kept.waits;
	l->networks = kept.networks;
	l->doubts = kept.doubts;
	l->devices = kept.devices;
	node_rules_follow_cpu(n, id);
	transfer_evidence(t, n, id);
	transfer_reports(t, n, id,
			 (struct buf *[]){&l->volumes, &l->waits, &l->networks, &l->doubts, &l->devices, NULL});
}

static void transfer_own(struct transfer *t, struct node *n)
{
	TRANSFER(t, n->lease);
	TRANSFER(t, n->draining);
	TRANSFER(t, n->in_maintenance);
	TRANSFER(t, n->evidence->software_changes);
	TRANSFER(t, n->evidence->round);
	TRANSFER(t, n->info);
	transfer_reports(t, n, n->config.self,
			 (struct buf *[]){&n->volumes_told, &n->waits_told, &n->networks_told, &n->doubts_told,
					  &n->devices_told, NULL});
	TRANSFER(t, n->n_instances);
	if (n->n_instances > n->cap_instances) {
		n->cap_instances = 2 * n->n_instances;
		n->instances = xrealloc(n->instances, n->cap_instances * sizeof *n->instances);
	}
	transfer(t, n->instances, n->n_instances * sizeof *n->instances);
}

static void transfer_all(struct transfer *t, struct node *n)
{
	TRANSFER(t, n->mirror.now);
	TRANSFER(t, n->mirror.lease_deadline);
	TRANSFER(t, n->leader);
	transfer_own(t, n);
	n->lease.timing = n->leader.timing = n->config.timing;
	for (size_t i = 0; i < n->n_nodes; i++)
		transfer_peer(t, n, n->nodes[i].node);
	if (n->leader.leading) {
		transfer(t, n->leader_vms, n->n_vms * sizeof *n->leader_vms);
		transfer(t, n->leader_volumes, n->n_volumes * sizeof *n->leader_volumes);
	}
}

void node_mirror_save(struct node *n, struct buf *ret)
{
	node_explained(n);
	node_refresh(n);
	n->mirror.now = n->env.now(n->env.ctx);
	n->mirror.lease_deadline = node_lease_deadline(n);
	transfer_all(&(struct transfer){.out = ret}, n);
}

void node_mirror_load(struct node *mirror, const struct buf *saved)
{
	struct transfer t = {.in = saved->data};

	node_explained(mirror);
	node_refresh(mirror);
	transfer_all(&t, mirror);
	CHECK(t.in == saved->data + saved->len);
}

static usec_t now_cb(void *ctx)
{
	return ((const struct node_mirror *)ctx)->now;
}

static usec_t page_now_cb(void *ctx)
{
	const struct node_env *original = &((const struct node_mirror *)ctx)->original;

	return original->page_now(original->ctx);
}

static usec_t wall_cb(void *ctx)
{
	const struct node_env *original = &((const struct node_mirror *)ctx)->original;

	return original->wall(original->ctx);
}

struct node *node_mirror_new(const struct node *original, struct store *store, struct consensus *consensus,
			     struct node_mirror_reads *reads)
{
	struct node_config config = original->config;
	struct node *n;

	config.timing = original->timing.lan;
	config.store = store;
	config.consensus = consensus;
	n = node_new(&config, &original->env);
	n->mirror = (struct node_mirror){.reads = reads, .original = original->env};
	n->env = (struct node_env){.ctx = &n->mirror, .now = now_cb, .page_now = page_now_cb, .wall = wall_cb};
	return n;
}

uint64_t node_absences(const struct node *n)
{
	uint64_t digest = 0;

	for (size_t i = 0; i < n->n_nodes; i++) {
		node_id_t node = n->nodes[i].node;

		if (!node_lease_is_fresh(n, node))
			digest = (digest + node) * 0x9e3779b97f4a7c15ULL + n->leader.holders[node].wait_from;
	}
	return digest;
}
