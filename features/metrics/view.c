/* SPDX-License-Identifier: Apache-2.0
 * Copies the cluster's state on the loop, and joins it with the nodes' reports on a worker thread. */
#include "features/metrics/internal.h"
#include "agent/api/alerts/silences.h"
#include "agent/service/service.h"
#include "base/cluster_name.h"
#include "features/metrics/waits.h"

#include <math.h>
#include <stdlib.h>
#include <string.h>

static void take_nodes(struct metrics *m, const struct consensus_view *raft, struct view *v)
{
	struct store_node *rows = xcalloc(NODES_MAX, sizeof *rows);
	size_t n = store_nodes(m->config.store, rows, NODES_MAX);

	v->n_nodes = n > 0 && rows[n - 1].node > v->self ? rows[n - 1].node : v->self;
	v->nodes = xcalloc(v->n_nodes + 1, sizeof *v->nodes);
	for (size_t i = 0; i < n; i++) {
		struct view_node *node = &v->nodes[rows[i].node];
		const struct peer *peer = &m->peers[rows[i].node];

		memcpy(node->name, rows[i].name, sizeof node->name);
		node->is_witness = store_node_is_witness(&rows[i]);
		node->is_up = rows[i].node == v->self || net_peer_is_up(m->config.net, rows[i].node);
		node->is_asleep = !node->is_up && store_node_is_off(&rows[i]);
		node->is_out = !node->is_up && clock_boottime() - peer->lost > m->config.timing->takeover;
		if (node->is_up && peer->report.len > 0 && clock_boottime() - peer->heard < REPORT_VALID)
			buf_append(&node->encoded, peer->report.data, peer->report.len);
	}
	for (size_t i = 0; i < raft->n_members; i++)
		if (raft->members[i].node <= v->n_nodes && raft->members[i].role == CONSENSUS_VOTER)
			v->nodes[raft->members[i].node].is_voter = true;
	free(rows);
}

static void take_shortfalls(struct metrics *m, struct view *v)
{
	const struct node_losses *losses;

	if (!node_leads(m->config.node) || !node_has_rules(m->config.node))
		return;
	losses = node_losses(m->config.node);
	for (node_id_t id = 1; id <= v->n_nodes; id++) {
		v->nodes[id].has_shortfall = !v->nodes[id].is_witness;
		v->nodes[id].shortfall_bytes = losses->of[id].shortfall_bytes;
	}
}

static void take_migration(const struct store_vm *row, usec_t wall, struct view_vm *ret)
{
	const struct store_migration *m = &row->migration;

	if (migration_is_active(m))
		ret->migration = VIEW_MOVING;
	else if (m->state != MIGRATION_NONE)
		ret->migration = m->state == MIGRATION_DONE ? VIEW_MOVED : VIEW_NOT_MOVED;
	ret->migration_pause = m->pause;
	ret->has_just_moved = m->id == row->gen && wall < row->since + REPORT_VALID;
}

static void take_vms(struct metrics *m, struct view *v)
{
	size_t n;
	const struct store_vm *rows = node_vms(m->config.node, &n);

	v->vms = xcalloc(n + 1, sizeof *v->vms);
	for (const struct store_vm *row = rows; row < rows + n; row++) {
		if (row->is_export)
			continue;
		v->vms[v->n_vms] = (struct view_vm){.key = history_key("vm", row->spec.uuid),
						    .owner = row->owner,
						    .gen = row->gen,
						    .is_wanted = row->spec.run,
						    .can_fail_over = row->owner && row->movable && row->want_movable,
						    .vcpus = row->spec.vcpus,
						    .failures = row->fails,
						    .memory_bytes = row->spec.memory_bytes};
		take_migration(row, v->wall, &v->vms[v->n_vms]);
		memcpy(v->vms[v->n_vms++].name, row->spec.name, NAME_BYTES_MAX);
	}
}

static void take_volumes(struct metrics *m, struct view *v)
{
	const struct store_volume *rows = node_volumes(m->config.node, &v->n_volumes);

	v->volumes = xcalloc(v->n_volumes + 1, sizeof *v->volumes);
	for (size_t i = 0; i < v->n_volumes; i++) {
		struct view_volume *volume = &v->volumes[i];

		*volume = (struct view_volume){
			.size = rows[i].size, .primary = rows[i].primary, .wanted = rows[i].replicas};
		volume->degraded_wall = rows[i].degraded;
		volume->findings = rows[i].findings;
		volume->is_deleted = rows[i].deleting;
		memcpy(volume->id, rows[i].id, sizeof volume->id);
		memcpy(volume->name, rows[i].name, sizeof volume->name);
		memcpy(volume->vm, rows[i].vm, sizeof volume->vm);
		for (size_t k = 0; k < rows[i].n_members; k++)
			volume->in_sync += store_replica_is_good(&rows[i].members[k]);
	}
}

void view_take(struct metrics *m, struct view *ret)
{
	struct store_cluster cluster = {0};
	struct consensus_view raft;
	struct store_power power;

	consensus_view(m->config.consensus, &raft);
	store_cluster(m->config.store, &cluster);
	store_power(m->config.store, &power);
	*ret = (struct view){.self = m->config.self,
			     .is_shut_down = store_power_holds_vms(&power),
			     .is_rebooting = store_power_is_active(&power) && power.is_reboot,
			     .has_quorum = metrics_has_quorum(m),
			     .term = raft.term,
			     .level = store_level(m->config.store),
			     .wall = clock_cluster()};
	ret->leader = ret->has_quorum ? raft.leader : 0;
	cluster_name_outside(cluster.name, cluster.cluster, ret->cluster);
	text_fit(ret->cluster_id, sizeof ret->cluster_id, cluster.cluster);
	take_nodes(m, &raft, ret);
	take_shortfalls(m, ret);
	take_vms(m, ret);
	take_volumes(m, ret);
	failovers_add_to_view(m, ret);
}

/* Nodes report their devices only to the leader. */
static void take_devices(struct metrics *m, struct view *v)
{
	size_t n;
	const struct store_device *all = node_devices(m->config.node, &n);

	v->devices = xcalloc(n * v->n_nodes + 1, sizeof *v->devices);
	for (const struct store_device *d = all; d < all + n; d++) {
		for (node_id_t id = 1; id <= v->n_nodes; id++) {
			struct view_device *row = &v->devices[v->n_devices];
			char problem[REASON_BYTES_MAX];

			if (!(d->nodes & 1ULL << (id - 1)) || !v->nodes[id].is_up ||
			    (id != v->self && v->leader != v->self))
				continue;
			row->node = id;
			row->is_available = node_has_device(m->config.node, id, d->name, problem);
			memcpy(row->name, d->name, sizeof row->name);
			memcpy(row->vm, d->vm, sizeof row->vm);
			v->n_devices += row->is_available || problem[0];
		}
	}
}

/* The state has no alert for the missing quorum: nothing can be committed then. */
static void add_certificate(struct view *v, const char *kind, const char *name, usec_t expires)
{
	struct view_certificate *c = &v->certificates[v->n_certificates];

	*c = (struct view_certificate){.kind = kind, .expires = expires};
	text_fit(c->name, sizeof c->name, name);
	v->n_certificates += expires != 0;
}

static void take_orders(struct metrics *m, struct view *v)
{
	char names[NODES_MAX + 1][NAME_BYTES_MAX];
	size_t n = store_resource_names(m->config.store, STORE_ACME_KIND, "", names, ARRAY_LEN(names));
	struct store_acme order;
	struct buf bytes = {0};

	for (size_t i = 0; i < n; i++) {
		store_acme(m->config.store, names[i], &order, &bytes);
		add_certificate(v, "acme", names[i], order.expires);
	}
	buf_free(&bytes);
}

static void take_certificates(struct metrics *m, struct view *v)
{
	struct store_pki record;
	struct store_node node;
	size_t n;
	struct store_certificate *rows = store_certificates(m->config.store, &n);

	store_pki(m->config.store, &record);
	v->is_rotating_ca = record.phase != PKI_STABLE;
	v->certificates = xcalloc(1 + 2 * record.n_members + n + NODES_MAX + 1, sizeof *v->certificates);
	add_certificate(v, "ca", "", record.ca_expires);
	for (const struct store_pki_member *at = record.members; at < record.members + record.n_members; at++) {
		if (!store_node(m->config.store, number_node(at->number), &node) || node.number != at->number)
			continue;
		add_certificate(v, at->is_witness ? "witness" : "node", node.name, at->expires);
		add_certificate(v, "admin", node.name, at->admin_key[0] ? at->admin_expires : 0);
	}
	for (size_t i = 0; i < n; i++)
		if (store_certificate_is_newest(rows, n, i))
			add_certificate(v, "user", rows[i].cert.name, rows[i].cert.expires);
	free(rows);
	take_orders(m, v);
}

static const char *alert_code_name(const char *key)
{
	const struct alert_type *code = alert_code_of_key(key);

	return code ? code->code : "unknown";
}

/* The copy of the store has no current sessions. */
static void measure_state_cb(void *core, void *ret)
{
	*(uint64_t *)ret = store_bytes(((struct api *)core)->store);
}

void view_take_alerts(struct metrics *m, struct view *v)
{
	struct store_alert *rows = xrealloc(NULL, ALERTS_MAX * sizeof *rows); /* mostly untouched */
	struct silences silences;

	v->n_alerts = store_alerts(m->config.store, rows, ALERTS_MAX);
	silences = silences_in_effect(m->config.api, rows, v->n_alerts);
	v->alerts = xcalloc(v->n_alerts + 1, sizeof *v->alerts);
	for (size_t i = 0; i < v->n_alerts; i++) {
		v->alerts[i].code = alert_code_name(rows[i].key);
		v->alerts[i].is_critical = rows[i].severity == ALERT_CRITICAL;
		v->alerts[i].is_silenced = store_silence_of(&silences, rows[i].key, rows[i].severity) != NULL;
		v->alerts[i].is_consequence = alert_find_cause(m->config.api, &rows[i], rows, v->n_alerts) != NULL;
		memcpy(v->alerts[i].object, rows[i].object, NAME_BYTES_MAX);
		memcpy(v->alerts[i].key, rows[i].key, ALERT_KEY_BYTES_MAX);
	}
	if (!v->has_quorum)
		v->alerts[v->n_alerts++] = (struct view_alert){.code = "no-quorum", .is_critical = true};
	free(silences.v);
	free(rows);
	take_devices(m, v);
	view_take_projects(m, v);
	core_call(m->config.api->core, measure_state_cb, &v->state_bytes);
	take_certificates(m, v);
	FEATURES_WITH (collect)
		(*f)->collect(m->config.api, &v->samples);
}

/* VMs begin with their name, and volumes with their ID. */
static int compare_keys(const void *a, const void *b)
{
	return strcmp(a, b);
}

static_assert(offsetof(struct view_vm, name) == 0 && offsetof(struct view_volume, id) == 0, "see compare_keys()");

struct view_vm *view_find_vm(const struct view *v, const char *name)
{
	return bsearch(name, v->vms, v->n_vms, sizeof *v->vms, compare_keys);
}

struct view_volume *view_find_volume(const struct view *v, const char *id)
{
	return bsearch(id, v->volumes, v->n_volumes, sizeof *v->volumes, compare_keys);
}

const struct view_node *view_node_by_id(const struct view *v, node_id_t id)
{
	return &v->nodes[id <= v->n_nodes ? id : 0];
}

/* A node that was cut off may still report what is no longer its own. */
static void decode_node(struct view *v, node_id_t id)
{
	struct view_node *node = &v->nodes[id];
	struct message_bin rest = messages_in(&node->encoded);
	struct report_volume of_volume;
	struct report_vm of_vm;

	if (!messages_next(&report_type, &rest, &node->report)) {
		node->report = (struct report){0};
		return;
	}
	for (rest = node->report.vms; messages_next(&report_vm_type, &rest, &of_vm);) {
		struct view_vm *vm = view_find_vm(v, of_vm.name);

		if (vm && vm->owner == id && vm->gen == of_vm.gen)
			vm->report = of_vm;
	}
	for (rest = node->report.volumes; messages_next(&report_volume_type, &rest, &of_volume);) {
		struct view_volume *volume = view_find_volume(v, of_volume.id);

		if (volume && volume->primary == id)
			volume->report = of_volume;
	}
}

static void find_busiest_disks(struct view *v)
{
	for (size_t i = 0; i < v->n_vms; i++)
		v->vms[i].disk = NULL;
	for (size_t i = 0; i < v->n_volumes; i++) {
		const struct report_volume *disk = &v->volumes[i].report;
		struct view_vm *vm = view_find_vm(v, v->volumes[i].vm);

		if (vm && waits_load(disk) >= (vm->disk ? waits_load(vm->disk) : 0))
			vm->disk = disk;
	}
}

void view_decode(struct view *v)
{
	qsort(v->volumes, v->n_volumes, sizeof *v->volumes, compare_keys);
	for (size_t i = 0; i < v->n_vms; i++)
		v->vms[i].report = (struct report_vm){0};
	for (size_t i = 0; i < v->n_volumes; i++)
		v->volumes[i].report = (struct report_volume){0};
	for (node_id_t id = 1; id <= v->n_nodes; id++)
		decode_node(v, id);
	find_busiest_disks(v);
}

float view_vm_up(const struct view *v, const struct view_vm *vm)
{
	const struct view_node *owner = view_node_by_id(v, vm->owner);

	if (vm->has_just_moved && !vm->report.is_running)
		return NAN;
	if (owner->report.measured)
		return vm->report.is_running ? 1 : 0;
	return v->has_quorum && (!vm->owner || owner->is_out) ? 0 : NAN;
}

void view_free(struct view *v)
{
	for (size_t i = 0; v->nodes && i <= v->n_nodes; i++)
		buf_free(&v->nodes[i].encoded);
	free(v->nodes);
	free(v->vms);
	free(v->volumes);
	free(v->alerts);
	free(v->devices);
	free(v->projects);
	free(v->certificates);
	buf_free(&v->samples);
	*v = (struct view){0};
}
