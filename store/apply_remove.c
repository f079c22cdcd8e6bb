/* SPDX-License-Identifier: Apache-2.0
 * A node leaves the cluster for good: what its rows were needed for is looked at first, then they go in one entry. */
#include "store/internal.h"

#include "store/failures.h"

#include <stdlib.h>
#include <string.h>

/* ---- VMs ---- */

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
			store_refuse(r, PROTO_E_CONFLICT,
				     "node '%s': VM '%s' may still be running there; if the node is permanently off, "
				     "run `kedge node fence-ack %s`",
				     node->name, name, node->name);
	}
	free(vms);
}

/* ---- volumes ---- */

/* Has another node what @gone has? One that lost power is as good as another that did. */
static bool is_spared(const struct store_volume *v, const struct store_replica *gone)
{
	for (size_t i = 0; i < v->n_members; i++) {
		const struct store_replica *m = &v->members[i];

		if (m->node == gone->node || m->leaving)
			continue;
		if (store_replica_is_good(m) || (!store_replica_is_good(gone) && store_replica_lost_power(m)))
			return true;
	}
	return false;
}

static void check_volume(const struct store_volume *v, const struct store_replica *m, const struct store_node *node,
			 struct store_result *r)
{
	if (v->deleting || m->leaving)
		return;
	if (m->in_sync && !is_spared(v, m))
		store_refuse(r, PROTO_E_CONFLICT,
			     "node '%s' has the only in-sync replica of volume '%s'; wait for another replica to sync. "
			     "If the node is lost, run `kedge delete volume %s` or use an older replica (kedge volume "
			     "force --help)",
			     node->name, v->name, v->name);
	else if (v->primary == node->node)
		store_refuse(r, PROTO_E_CONFLICT,
			     "node '%s' is the primary of volume '%s'; wait until another node takes over", node->name,
			     v->name);
	else if (is_spared(v, m)) /* otherwise there is no primary that could decide */
		(void)store_volume_is_decided(v, r);
}

/* REMOVE where it is in sync, which nobody leads by, then MEMBER -x, and nobody waits for its files. */
static void leave(struct store *s, struct store_volume *v, size_t member)
{
	v->epoch += v->members[member].in_sync && !v->members[member].leaving;
	v->members[member] = v->members[--v->n_members];
	if (v->deleting && v->n_members == 0)
		store_volume_delete(s, v);
	else
		store_volume_put(s, v);
}

static void check_volumes(struct store *s, const struct store_node *node, struct store_result *r)
{
	struct store_volume *rows = xcalloc(VOLUMES_MAX, sizeof *rows);
	size_t n = store_volumes(s, rows, VOLUMES_MAX);

	for (size_t i = 0; i < n && r->code == 0; i++) {
		const struct store_replica *m = store_volume_on(&rows[i], node->node);

		if (m)
			check_volume(&rows[i], m, node, r);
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

void store_node_check_removal(struct store *s, const struct store_node *node, struct store_result *r)
{
	check_vms(s, node, r);
	if (r->code == 0)
		check_files(s, node, r);
	if (r->code == 0)
		check_volumes(s, node, r);
}

void store_node_delete(struct store *s, uint32_t node)
{
	static const char *const deletes[] = {
		"DELETE FROM wanted WHERE node=?",         "DELETE FROM holders WHERE node=?",
		"DELETE FROM node_numbers WHERE node=?",   "DELETE FROM leaving_nodes WHERE node=?",
		"DELETE FROM sleeping_nodes WHERE node=?", "DELETE FROM nodes WHERE node=?"};

	store_snapshots_leave(s, node);
	store_failures_forget_node(s, node);
	for (size_t i = 0; i < ARRAY_LEN(deletes); i++)
		sql_write(&s->q, deletes[i], "u", (uint64_t)node);
}

void store_apply_node_remove(struct store *s, const struct command_node_remove *c, struct store_result *r)
{
	struct store_node node;

	if (!store_node_named(s, c->name, &node)) {
		store_refuse(r, PROTO_E_NOT_FOUND, "node '%s' not found", c->name);
		return;
	}
	store_node_check_removal(s, &node, r);
	if (r->code)
		return;
	leave_volumes(s, &node);
	store_node_delete(s, node.node);
	store_event_add(s, "node", node.name, "removed by %s", s->actor);
}
