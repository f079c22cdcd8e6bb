/* SPDX-License-Identifier: Apache-2.0
 * Names what the core's methods would stop or erase. */
#include "agent/api/requests/dry_run.h"

#include "agent/api/cluster/departure.h"
#include "agent/api/cluster/drain.h"
#include "agent/api/kinds.h"
#include "agent/api/cluster/members.h"
#include "agent/api/vms/migration.h"
#include "agent/api/cluster/witness.h"
#include "store/volumes/absent.h"
#include "store/backups/former_copies.h"

#include <stdlib.h>

struct call {
	struct api *api;
	const struct msgpack_object *params;
	char name[NAME_BYTES_MAX]; /* the parameter */
	struct buf *effects;
};

static bool has_flag(const struct msgpack_object *params, const char *key)
{
	bool value = false;

	(void)unpack_bool(unpack_key(params, key), &value);
	return value;
}

/* ---- VMs ---- */

static void add_stop(const struct store_vm *vm, const char *how, struct buf *effects)
{
	if (vm->is_export)
		effect_add(effects, EFFECT_STOP, "volume", vm->spec.name + strlen(STORE_EXPORT),
			   "disconnects the clients of its export");
	else
		effect_add(effects, EFFECT_STOP, "vm", vm->spec.name, "%s", how);
}

static void stop(const struct call *c, const char *how)
{
	struct store_vm vm;

	if (store_vm(c->api->store, c->name, &vm) && (vm.spec.run || vm.owner))
		add_stop(&vm, how, c->effects);
}

static void vm_stop(const struct call *c)
{
	stop(c, "is shut down");
}

static void vm_kill(const struct call *c)
{
	stop(c, "is forced off");
}

static void vm_restart(const struct call *c)
{
	effect_add(c->effects, EFFECT_RESTART, "vm", c->name, "is %s and started again",
		   has_flag(c->params, "hard") ? "forced off" : "shut down");
}

static void vm_boot(const struct call *c)
{
	const struct store_vm *vm = node_find_vm(c->api->node, c->name);

	if (vm && vm->owner)
		vm_restart(c);
}

static void vm_cancel_move(const struct call *c)
{
	effect_add(c->effects, EFFECT_STOP, "migration", c->name, "is cancelled");
}

/* ---- nodes ---- */

struct drain {
	struct buf *effects;
	bool is_blocked[VMS_MAX]; /* by the index in node_vms() */
	const struct node *node;
};

static void blocker_cb(void *ctx, const char *name, const char *reason)
{
	struct drain *d = ctx;
	const struct store_vm *vm = node_find_vm(d->node, name);
	size_t n, index = vm ? (size_t)(vm - node_vms(d->node, &n)) : VMS_MAX;

	if (index < VMS_MAX)
		d->is_blocked[index] = true;
	effect_add(d->effects, EFFECT_STOP, "vm", name, "is shut down, and no other node can run it: %s", reason);
}

void dry_run_drain(struct api *api, const struct store_node *node, struct buf *effects)
{
	struct drain d = {.effects = effects, .node = api->node};
	char reason[ANSWER_BYTES_MAX];
	size_t n;
	const struct store_vm *vms = node_vms(api->node, &n);

	if (!effects)
		return;
	node_drain_blockers(api->node, node->node, blocker_cb, &d);
	for (size_t i = 0; i < n; i++) {
		if (vms[i].owner != node->node || !vms[i].spec.run || (i < VMS_MAX && d.is_blocked[i]))
			continue;
		if (vms[i].is_export)
			add_stop(&vms[i], "", effects);
		else if (migration_can_evacuate(api, &vms[i], reason))
			effect_add(effects, EFFECT_WARNING, "vm", vms[i].spec.name,
				   "leaves %s live, and is restarted only if that fails", node->name);
		else
			effect_add(effects, EFFECT_RESTART, "vm", vms[i].spec.name, "is restarted to leave %s: %s",
				   node->name, reason);
	}
}

static void add_replicas(struct api *api, const struct store_node *node, const char *rest, struct buf *effects)
{
	size_t n;
	const struct store_volume *volumes = node_volumes(api->node, &n);

	for (size_t i = 0; i < n; i++)
		if (!volumes[i].deleting && store_volume_on(&volumes[i], node->node))
			effect_add(effects, EFFECT_ERASE, "volume", volumes[i].name, "loses its %sreplica on %s%s",
				   volumes[i].n_members == 1 ? "only " : "", node->name, rest);
}

static void warn_of_snapshots(struct api *api, const struct store_repository *row, const struct store_node *node,
			      struct buf *effects)
{
	struct former_copy former[FORMER_COPIES_MAX];
	char since[32] = "";

	for (size_t i = store_former_copies(api->store, row->key.uuid, former); i-- > 0;)
		if (former[i].copy.number != node->number)
			clock_format(former[i].since, since, sizeof since);
	effect_add(effects, EFFECT_WARNING, "vm", row->vm,
		   "loses its snapshots%s%s, whose last copy is on %s; to keep them, bring that node back",
		   since[0] ? " since " : "", since, node->name);
}

void dry_run_last_snapshots(struct api *api, const struct store_node *node, struct buf *effects)
{
	struct snapshot_copy copies[SNAPSHOT_COPIES_MAX];
	struct store_repository *rows;
	size_t n = store_repositories(api->store, &rows);

	for (size_t i = 0; i < n; i++)
		if (store_target_is_builtin(rows[i].key.target) && rows[i].points > 0 &&
		    store_snapshot_copies(api->store, rows[i].key.uuid, copies) == 1 &&
		    copies[0].number == node->number)
			warn_of_snapshots(api, &rows[i], node, effects);
	free(rows);
}

void dry_run_last_replicas(struct api *api, const struct store_node *node, struct buf *effects)
{
	size_t n;
	const struct store_volume *volumes = node_volumes(api->node, &n);

	for (size_t i = 0; i < n; i++) {
		const struct store_replica *r = store_volume_on(&volumes[i], node->node);

		if (!r || r->leaving || volumes[i].deleting)
			continue;
		if (store_replica_is_kept(r) || (r->in_sync && !store_replica_is_spared(&volumes[i], r)))
			effect_add(effects, EFFECT_WARNING, "volume", volumes[i].name,
				   "has %s on %s; keep that node's disks, and import them",
				   r->in_sync ? "its last in-sync replica" : "a replica that may be newer", node->name);
	}
	dry_run_last_snapshots(api, node, effects);
}

void dry_run_evacuate(struct api *api, const struct store_node *node, struct buf *effects)
{
	dry_run_drain(api, node, effects);
	add_replicas(api, node, ", after other nodes have the data", effects);
}

static void add_reboot(const struct call *c, const struct store_node *node)
{
	effect_add(c->effects, EFFECT_RESTART, "node", node->name, "is drained and rebooted");
	dry_run_drain(c->api, node, c->effects);
}

static void node_reboot(const struct call *c)
{
	struct store_node node;

	if (store_node_named(c->api->store, c->name, &node))
		add_reboot(c, &node);
}

static void node_shutdown(const struct call *c)
{
	struct store_node node;

	if (!store_node_named(c->api->store, c->name, &node))
		return;
	effect_add(c->effects, EFFECT_STOP, "node", node.name, "is drained and powered off");
	dry_run_drain(c->api, &node, c->effects);
}

static void site_reboot(const struct call *c)
{
	struct store_node nodes[NODES_MAX];
	size_t n = store_nodes(c->api->store, nodes, NODES_MAX);

	for (size_t i = 0; i < n; i++)
		if (!witness_is(c->api, nodes[i].node) && !store_node_is_off(&nodes[i]))
			add_reboot(c, &nodes[i]);
}

static void site_shutdown(const struct call *c)
{
	struct store_node nodes[NODES_MAX];
	size_t n_vms, n = has_flag(c->params, "keep_on") ? 0 : store_nodes(c->api->store, nodes, NODES_MAX);
	const struct store_vm *vms = node_vms(c->api->node, &n_vms);

	for (size_t i = 0; i < n_vms; i++)
		if (vms[i].spec.run || vms[i].owner)
			add_stop(&vms[i], "is shut down", c->effects);
	for (size_t i = 0; i < n; i++)
		if (!witness_is(c->api, nodes[i].node) && !store_node_is_off(&nodes[i]))
			effect_add(c->effects, EFFECT_STOP, "node", nodes[i].name, "is powered off");
}

static void fail_over(const struct call *c, const struct store_node *node)
{
	size_t n;
	const struct store_vm *vms = node_vms(c->api->node, &n);

	for (size_t i = 0; i < n; i++)
		if (vms[i].owner == node->node && !vms[i].is_export)
			effect_add(c->effects, EFFECT_RESTART, "vm", vms[i].spec.name,
				   "counts as stopped on %s, and may start elsewhere", node->name);
}

static void node_fence_ack(const struct call *c)
{
	struct store_node node;

	if (store_node_named(c->api->store, c->name, &node))
		fail_over(c, &node);
}

static void reference_cb(void *effects, const char *kind, const char *name, const char *text)
{
	effect_add(effects, EFFECT_WARNING, kind, name, "%s", text);
}

static void node_remove(const struct call *c)
{
	struct store_node node;

	if (!store_node_named(c->api->store, c->name, &node))
		return;
	effect_add(c->effects, EFFECT_REMOVE, "node", node.name, "is removed from the cluster");
	method_node_references(c->api, &node, reference_cb, c->effects);
	fail_over(c, &node);
	add_replicas(c->api, &node, "", c->effects);
	dry_run_last_snapshots(c->api, &node, c->effects);
}

static void token_create(const struct call *c)
{
	char name[NAME_BYTES_MAX];
	struct store_node node;

	if (!unpack_str(unpack_key(c->params, "replace"), name, sizeof name) ||
	    !store_node_named(c->api->store, name, &node))
		return;
	effect_add(c->effects, EFFECT_REMOVE, "node", name, "is removed when a machine joins with the token");
	dry_run_last_replicas(c->api, &node, c->effects);
	fail_over(c, &node);
	add_replicas(c->api, &node, ", until its disk is imported", c->effects);
}

static void node_evacuate(const struct call *c)
{
	struct store_node node;

	if (has_flag(c->params, "cancel") || !store_node_named(c->api->store, c->name, &node))
		return;
	effect_add(c->effects, EFFECT_REMOVE, "node", node.name, "is emptied for its removal from the cluster");
	method_node_warn_of_removal(c->api, &node, c->effects);
	method_node_references(c->api, &node, reference_cb, c->effects);
	dry_run_evacuate(c->api, &node, c->effects);
}

/* ---- other objects ---- */

static void deletion(const struct call *c)
{
	const struct kind_ops *ops = kind_ops_of(c->params, &(struct err){0});

	if (ops && ops->deletion_effects)
		ops->deletion_effects(c->api, c->name, c->effects);
}

static void image_rm(const struct call *c)
{
	effect_add(c->effects, EFFECT_ERASE, "image", c->name, "is erased");
}

static void job_cancel(const struct call *c)
{
	struct store_job job;

	if (store_job(c->api->store, c->name, &job) && job.state <= JOB_RUNNING)
		effect_add(c->effects, EFFECT_STOP, "job", job.id, "is cancelled: %s", job.summary);
}

static void volume_unexport(const struct call *c)
{
	struct store_volume v;
	struct store_vm row;

	if (store_volume(c->api->store, c->name, &v) && store_vm(c->api->store, v.vm, &row))
		add_stop(&row, "", c->effects);
}

static void volume_force(const struct call *c)
{
	node_id_t chosen = method_node(c->api, c->params);
	struct store_node node;
	struct store_volume v;

	if (!store_volume(c->api->store, c->name, &v))
		return;
	for (size_t i = 0; i < v.n_members; i++)
		if (v.members[i].node != chosen && store_node(c->api->store, v.members[i].node, &node))
			effect_add(c->effects, EFFECT_ERASE, "volume", v.name,
				   "loses the writes that only its replica on %s has", node.name);
}

static void cert_revoke(const struct call *c)
{
	char id[NAME_BYTES_MAX] = "in the file";

	(void)unpack_str(unpack_key(c->params, "id"), id, sizeof id);
	if (c->name[0])
		effect_add(c->effects, EFFECT_REMOVE, "user", c->name, "loses all certificates and their connections");
	else
		effect_add(c->effects, EFFECT_REMOVE, "certificate", id, "is revoked, and its connections are closed");
}

static void cert_rotate_ca(const struct call *c)
{
	effect_add(c->effects, EFFECT_REPLACE, "certificate", "ca",
		   "is replaced; all context files and join tokens stop working, so issue new ones on a node");
}

void dry_run_describe(struct api *api, const char *name, const struct msgpack_object *params, struct buf *effects)
{
	static const struct {
		const char *method;
		void (*describe)(const struct call *c);
	} rows[] = {
		{"cert.revoke", cert_revoke},
		{"cert.rotate_ca", cert_rotate_ca},
		{"delete", deletion},
		{"image.rm", image_rm},
		{"job.cancel", job_cancel},
		{"node.evacuate", node_evacuate},
		{"node.fence_ack", node_fence_ack},
		{"node.reboot", node_reboot},
		{"node.remove", node_remove},
		{"node.shutdown", node_shutdown},
		{"site.reboot", site_reboot},
		{"site.shutdown", site_shutdown},
		{"token.create", token_create},
		{"vm.cancel_move", vm_cancel_move},
		{"vm.kill", vm_kill},
		{"vm.boot", vm_boot},
		{"vm.restart", vm_restart},
		{"vm.stop", vm_stop},
		{"volume.force", volume_force},
		{"volume.unexport", volume_unexport},
	};
	struct call c = {.api = api, .params = params, .effects = effects};

	(void)unpack_str(unpack_key(params, "name"), c.name, sizeof c.name);
	for (size_t i = 0; i < ARRAY_LEN(rows); i++)
		if (strcmp(rows[i].method, name) == 0)
			rows[i].describe(&c);
}

struct dry_run_row {
	bool is_dry_run;
	const struct buf *effects;
	const struct msgpack_object *warnings, *manual;
	const char *retention; /* only in the results that features/backup/repository.c packs */
};

static void put_warnings(const void *row, struct result_out *out)
{
	result_put_copy(out, ((const struct dry_run_row *)row)->warnings);
}

static void put_manual(const void *row, struct result_out *out)
{
	result_put_copy(out, ((const struct dry_run_row *)row)->manual);
}

/* The rest of the real result is withheld: it names jobs that do not exist, and may hold a secret. */
#define S struct dry_run_row
static const struct result_key dry_run_keys[] = {
	{"dry_run", RESULT_BOOLEAN, FROM(is_dry_run)},
	{"retention", RESULT_STRING | OR_ABSENT, FROM(retention), .help = "confirms `shorten` of `backup.prune`"},
	{"", RESULT_KEYS, BEHIND(effects), .of = &effects_result},
	{"warnings", RESULT_STRING | AS_LIST, .put = put_warnings, WHEN(warnings), .help = "as in the real result"},
	{"manual", RESULT_STRING | AS_LIST, .put = put_manual, WHEN(manual), .help = "as in the real result"},
	{0},
};
#undef S
const struct result dry_run_result = {"DryRun", dry_run_keys};

void dry_run_pack(const struct buf *effects, const struct buf *planned, struct pack *out)
{
	struct unpack u = {0};

	if (planned && planned->len > 0)
		CHECK(unpack_open(&u, planned->data, planned->len) == 0);
	result_pack(out, &dry_run_result,
		    &(struct dry_run_row){true, effects, unpack_key(u.root, "warnings"),
					  .manual = unpack_key(u.root, "manual")});
	unpack_free(&u);
}

/* ---- methods that act without an entry ---- */

/* The real run asks the node itself, but only the leader knows where its VMs would go. */
int method_dry_run_drain(struct api *api, const struct msgpack_object *params, struct pack *out, struct err *e)
{
	struct buf effects = {0};
	struct store_node node;
	uint64_t seconds = 0;

	if (!store_node(api->store, method_node(api, params), &node))
		return err_set(e, PROTO_E_NOT_FOUND, "node not found (kedge node ls)");
	if (witness_is(api, node.node))
		return err_set(e, PROTO_E_CONFLICT, "the request does not apply to a witness, which only votes");
	if (!node_leads(api->node))
		return err_set(e, PROTO_E_NO_LEADER, "only the leader can tell where the VMs would run");
	if (!method_node_is_up(api, node.node) && !api->caller->is_relayed) /* by that node itself */
		return err_set(e, PROTO_E_TIMED_OUT, "node '%s' does not respond (kedge node ls)", node.name);
	if (method_drain_deadline(params, &seconds, e) < 0 || drain_check(api, &node, params, e) < 0)
		return e->code;
	dry_run_drain(api, &node, &effects);
	departure_add_effect(api, &node, &effects);
	dry_run_pack(&effects, NULL, out);
	buf_free(&effects);
	return 0;
}

int method_dry_run_verify(struct api *api, const struct msgpack_object *params, struct pack *out, struct err *e)
{
	char name[NAME_BYTES_MAX] = "";
	struct buf effects = {0};
	struct store_volume v;

	(void)unpack_str(unpack_key(params, "name"), name, sizeof name);
	if (!store_volume(api->store, name, &v))
		return err_set(e, PROTO_E_NOT_FOUND, "volume '%s' not found", name);
	if (has_flag(params, "primary_wins"))
		effect_add(&effects, EFFECT_ERASE, "volume", name,
			   "has blocks that are in conflict overwritten with those of its primary");
	if (has_flag(params, "accept_data_loss"))
		effect_add(&effects, EFFECT_ERASE, "volume", name,
			   "has sectors that no replica can read overwritten with zeroes");
	dry_run_pack(&effects, NULL, out);
	buf_free(&effects);
	return 0;
}
