/* SPDX-License-Identifier: Apache-2.0
 * A node leaves the cluster for good: what its rows were needed for is looked at first, then they go in one entry. */
#include "store/internal.h"

#include "store/volumes/absent.h"
#include "store/vms/failures.h"

#include <stdlib.h>
#include <string.h>

/* ---- VMs ---- */

static void refuse_until_fenced(const struct store_node *node, const char *vm, struct store_result *r)
{
	store_refuse(r, PROTO_E_CONFLICT,
		     "node '%s': VM '%s' may still be running there; if the node is permanently off", node->name, vm);
	store_suggest(r, "node.fence_ack", node->name, ", run `kedge node fence-ack %s`", node->name);
}

/* P2: what may still run there keeps it a member, until its end is known or an administrator vouches for it. */
static void check_vms(struct store *s, const struct store_node *node, struct store_result *r)
{
	struct store_vm *vms = xcalloc(VMS_MAX, sizeof *vms);
	size_t n = store_vms(s, vms, VMS_MAX);

	for (size_t i = 0; i < n && r->code == 0; i++) {
		const char *name = vms[i].spec.name;

		if (vms[i].is_export && vms[i].node == node->node)
			store_refuse(r, PROTO_E_CONFLICT, "node '%s' exports volume '%s'; unexport it first",
				     node->name, name + strlen(STORE_EXPORT));
		else if (vms[i].owner == node->node)
			refuse_until_fenced(node, name, r);
	}
	free(vms);
}

/* ---- volumes ---- */

/* V71: with @is_replaced, the volume can wait for the node's disk. */
static void check_volume(const struct store_volume *v, const struct store_replica *m, const struct store_node *node,
			 bool is_replaced, struct store_result *r)
{
	bool is_last = m->in_sync && !store_replica_is_spared(v, m);

	if (v->deleting || m->leaving || (is_last && is_replaced))
		return;
	if (is_last)
		store_refuse(r, PROTO_E_CONFLICT,
			     "node '%s' has the only in-sync replica of volume '%s'; wait for another replica to sync. "
			     "If the node is lost, keep its disk (kedge pool import --help). Only if that is lost too, "
			     "see kedge volume force --help",
			     node->name, v->name);
	else if (v->primary == node->node)
		store_refuse(r, PROTO_E_CONFLICT,
			     "node '%s' is the primary of volume '%s'; wait until another node takes over", node->name,
			     v->name);
	else if (store_replica_is_spared(v, m)) /* otherwise there is no primary that could decide */
		(void)store_volume_is_decided(v, r);
}

/* REMOVE where it is in sync, which nobody leads by, then MEMBER -x, and nobody waits for its files. */
static void leave(struct store *s, struct store_volume *v, size_t member)
{
	store_absent_record(s, v, &v->members[member]);
	v->epoch += v->members[member].in_sync && !v->members[member].leaving;
	v->members[member] = v->members[--v->n_members];
	if (v->deleting && v->n_members == 0)
		store_volume_delete(s, v);
	else
		store_volume_put(s, v);
}

static void check_volumes(struct store *s, const struct store_node *node, bool is_replaced, struct store_result *r)
{
	struct store_volume *rows = xcalloc(VOLUMES_MAX, sizeof *rows);
	size_t n = store_volumes(s, rows, VOLUMES_MAX);

	for (size_t i = 0; i < n && r->code == 0; i++) {
		const struct store_replica *m = store_volume_on(&rows[i], node->node);

		if (m)
			check_volume(&rows[i], m, node, is_replaced && s->level >= FEATURE_POOL_IMPORT, r);
	}
	free(rows);
}

static void leave_volumes(struct store *s, const struct store_node *node)
{
	struct store_volume *rows = xcalloc(VOLUMES_MAX, sizeof *rows);
	size_t n = store_volumes(s, rows, VOLUMES_MAX);

	for (size_t i = 0; i < n; i++) {
		const struct store_replica *m = store_volume_on(&rows[i], node->node);

		if (m)
			leave(s, &rows[i], (size_t)(m - rows[i].members));
	}
	free(rows);
}

/* ---- files ---- */

/* A file that something refers to and no other node has: what needs it would never start. */
static void check_files(struct store *s, const struct store_node *node, struct store_result *r)
{
	sqlite3_stmt *st =
		sql_query(&s->q,
			  "SELECT digest FROM holders WHERE node=? AND NOT EXISTS (SELECT 1 FROM holders AS others"
			  " WHERE others.digest = holders.digest AND others.node <> holders.node) ORDER BY digest",
			  "u", (uint64_t)node->node);
	char only[DIGEST_BYTES_MAX] = "", digest[DIGEST_BYTES_MAX];

	while (sql_row(&s->q, st)) {
		sql_str(st, 0, digest, sizeof digest);
		if (only[0] == '\0' && store_file_is_used(s, digest))
			memcpy(only, digest, sizeof only);
	}
	if (only[0])
		store_refuse(r, PROTO_E_CONFLICT,
			     "node '%s' has the only copy of file %.16s..., which an image or VM uses; wait until it "
			     "is replicated, remove the image (kedge image rm), or apply the VM again",
			     node->name, only);
}

/* ---- the node ---- */

void store_node_check_removal(struct store *s, const struct store_node *node, bool is_replaced, struct store_result *r)
{
	check_vms(s, node, r);
	if (r->code == 0)
		check_files(s, node, r);
	if (r->code == 0)
		check_volumes(s, node, is_replaced, r);
}

void store_node_delete(struct store *s, uint32_t node)
{
	static const char *const deletes[] = {
		"DELETE FROM wanted WHERE node=?",         "DELETE FROM holders WHERE node=?",
		"DELETE FROM node_numbers WHERE node=?",   "DELETE FROM leaving_nodes WHERE node=?",
		"DELETE FROM sleeping_nodes WHERE node=?", "DELETE FROM unreliable_nodes WHERE node=?",
		"DELETE FROM outages WHERE node=?",        "DELETE FROM removals WHERE node=?",
		"DELETE FROM nodes WHERE node=?"};

	store_snapshots_leave(s, node);
	store_failures_forget_node(s, node);
	for (size_t i = 0; i < ARRAY_LEN(deletes); i++)
		sql_write(&s->q, deletes[i], "u", (uint64_t)node);
}

void store_node_remove(struct store *s, const struct store_node *node, bool is_replaced, struct store_result *r)
{
	store_node_check_removal(s, node, is_replaced, r);
	if (r->code)
		return;
	leave_volumes(s, node);
	store_node_delete(s, node->node);
	store_event_add(s, "node", node->name, "removed by %s", s->actor);
}

void store_apply_node_remove(struct store *s, const struct command_node_remove *c, struct store_result *r)
{
	struct store_node node;

	if (store_node_named(s, c->name, &node))
		store_node_remove(s, &node, false, r);
	else
		store_refuse(r, PROTO_E_NOT_FOUND, "node '%s' not found", c->name);
}
