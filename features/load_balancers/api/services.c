/* SPDX-License-Identifier: Apache-2.0
 * Hands the services of the applied state to this node's thread, together with the lease. */
#include "features/load_balancers/api/services.h"

#include "agent/api/vms/networks.h"
#include "base/shorten.h"
#include "features/load_balancers/api/feature.h"
#include "features/load_balancers/kinds/load_balancer.h"
#include "features/load_balancers/kinds/management.h"
#include "features/load_balancers/kinds/vpn.h"
#include "store/backups/site_notes.h"
#include "store/database/unreadable.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define FAULTS_EVERY USEC_PER_SEC
#define FAULT_LAG    (8 * USEC_PER_SEC) /* its network may be starting */

bool services_exist(struct api *api)
{
	char name[1][NAME_BYTES_MAX];

	return balancers_exist(api->store) || store_resource_names(api->store, VPN_KIND, "", name, 1) > 0 ||
	       store_resource_names(api->store, MANAGEMENT_KIND, "", name, 1) > 0;
}

struct services *services_open(struct api *api)
{
	struct services *all = xcalloc(1, sizeof *all);

	if (api->side == BRIDGE_CORE)
		all->lan = lan_services_open(api->dir, api->listen, api->self);
	return all;
}

static void load_balancer(struct api *api, struct service_entry *entry, struct lan_service *plan)
{
	struct lan_balancer *b = &plan->balancer;
	struct balancer_spec spec;

	CHECK(kind_load(api, &load_balancer_ops, plan->name, &spec));
	entry->drain = spec.drain;
	entry->has_partial_check = spec.check.partial;
	memcpy(entry->network, spec.network, NAME_BYTES_MAX);
	memcpy(entry->backend_network, spec.backend_network[0] ? spec.backend_network : spec.network, NAME_BYTES_MAX);
	memcpy(b->address, spec.address, sizeof b->address);
	b->tries_failed = !spec.check.partial; /* a standby database fails its check on purpose */
	b->hashes_source = strcmp(spec.algorithm, "source-hash") == 0;
	b->check = (struct lan_check){(uint16_t)spec.check.port, "", spec.check.interval, spec.check.timeout,
				      spec.check.failures,       ""};
	memcpy(b->check.host, spec.check.host, sizeof b->check.host);
	b->n_ports = spec.n_ports;
	for (size_t i = 0; i < b->n_ports; i++) {
		struct lan_port *p = &b->ports[i];

		p->port = balancer_port_parse(spec.ports[i].port, &p->is_udp);
		p->target = spec.ports[i].target ? (uint16_t)spec.ports[i].target : p->port;
		if (!b->check.port && !p->is_udp)
			b->check.port = p->target;
	}
	if (strcmp(spec.check.type, "http") == 0)
		text_fit(b->check.path, sizeof b->check.path, spec.check.path[0] ? spec.check.path : "/");
	if (strcmp(spec.check.type, "none") == 0)
		b->check.port = 0;
}

static void plan_balancer(struct api *api, struct service_entry *entry, struct lan_service *plan)
{
	if (!entry->network[0])
		load_balancer(api, entry, plan);
	(void)network_on(api->store, entry->network, api->name, &plan->network);
	(void)network_on(api->store, entry->backend_network, api->name, &plan->balancer.backend_network);
}

static void plan_vpn(struct api *api, struct lan_service *plan)
{
	struct lan_vpn *vpn = memset(&plan->vpn, 0, sizeof plan->vpn);
	struct vpn_spec spec;

	CHECK(kind_load(api, &vpn_ops, plan->name, &spec));
	(void)network_on(api->store, spec.network, api->name, &plan->network);
	kind_load_secret(api, secret_kind.name, spec.secret, "value", vpn->key, sizeof vpn->key);
	vpn->key[strcspn(vpn->key, "\r\n")] = '\0';
	if (!vpn_key_is_valid(vpn->key))
		vpn->key[0] = '\0';
	vpn->port = (uint16_t)spec.port;
	vpn->n_peers = spec.n_peers;
	for (size_t i = 0; i < spec.n_peers; i++) {
		struct lan_peer *p = &vpn->peers[i];

		memcpy(p->name, spec.peers[i].name, sizeof p->name);
		memcpy(p->key, spec.peers[i].public_key, sizeof p->key);
		memcpy(p->endpoint, spec.peers[i].endpoint, sizeof p->endpoint);
		for (size_t k = 0; k < spec.peers[i].n_subnets; k++)
			memcpy(p->subnets[k], spec.peers[i].subnets[k].subnet, sizeof p->subnets[k]);
	}
}

static void add_missing(struct api *api, struct services *all, const char *kind, size_t max)
{
	char names[HELD_MAX][NAME_BYTES_MAX];
	struct store_resource row;

	for (size_t i = 0, n = store_resource_names(api->store, kind, "", names, max); i < n; i++) {
		const struct resource_key key = resource_key(kind, names[i]);
		size_t at = 0;

		while (at < all->n && memcmp(&all->entries[at].key, &key, sizeof key) != 0)
			at++;
		if (at < all->n)
			continue;
		CHECK(all->n < HELD_MAX && store_resource(api->store, kind, key.name, &row));
		all->entries[all->n++] = (struct service_entry){
			.key = key, .uid = row.uid, .revision = row.revision, .revised_at = clock_boottime()};
		all->entries[at].is_management = strcmp(kind, MANAGEMENT_KIND) == 0;
		memset(&all->plans[at], 0, sizeof all->plans[at]);
		memcpy(all->plans[at].name, key.name, sizeof key.name);
		all->plans[at].is_vpn = strcmp(kind, VPN_KIND) == 0;
	}
}

static void follow_patching(struct api *api, struct services *all)
{
	char patched[PATCH_PLANS_MAX][NAME_BYTES_MAX];

	store_drained_for_patching(api->store, patched);
	if (memcmp(patched, all->patched, sizeof patched) == 0)
		return;
	memcpy(all->patched, patched, sizeof patched);
	for (size_t i = 0; i < all->n; i++)
		all->entries[i].selected_at = 0;
}

/* Both sites may be on one LAN. Only an address that the recovery plan has chosen must be vacant before a failover. */
static bool shares_address(struct store *store, const struct resource_key *key)
{
	const struct msgpack_object *mapping;
	char name[NAME_BYTES_MAX];
	struct site_note note;
	struct buf stored = {0};
	struct unpack u = {0};
	bool is_mapped = false;

	if (store_site_note(store, key->kind, key->name, &note) &&
	    store_spec(store, SITE_PLAN_KIND, note.plan, &stored))
		(void)store_unpack(&u, &stored);
	for (size_t i = 0; (mapping = unpack_at(unpack_key(u.root, "load-balancers"), i)); i++)
		is_mapped |= unpack_str(unpack_key(mapping, "name"), name, sizeof name) && strcmp(name, key->name) == 0;
	unpack_free(&u);
	buf_free(&stored);
	return !is_mapped;
}

static void reload(struct api *api, struct services *all)
{
	struct store_resource row;

	for (size_t i = all->n; i-- > 0;) {
		(void)store_resource(api->store, all->entries[i].key.kind, all->entries[i].key.name, &row);
		if (row.uid != all->entries[i].uid) {
			all->entries[i] = all->entries[--all->n];
			all->plans[i] = all->plans[all->n];
			all->is_sent = false;
		} else if (row.revision != all->entries[i].revision) {
			all->entries[i].revision = row.revision;
			all->entries[i].selected_at = 0;
			all->entries[i].revised_at = clock_boottime();
			all->entries[i].network[0] = '\0';
		}
	}
	add_missing(api, all, BALANCER_KIND, BALANCERS_MAX);
	add_missing(api, all, VPN_KIND, VPNS_MAX);
	add_missing(api, all, MANAGEMENT_KIND, 1);
	follow_patching(api, all);
	for (size_t i = 0; i < all->n; i++) {
		struct service_entry *entry = &all->entries[i];
		struct lan_service *plan = &all->plans[i];

		store_status_load(api->store, entry->key.kind, entry->key.name, &service_status_type, &entry->status);
		entry->is_dormant = store_site_is_dormant(api->store, entry->key.kind, entry->key.name);
		plan->is_shared = entry->is_dormant && shares_address(api->store, &entry->key);
		plan->holder = (node_id_t)entry->status.holder;
		plan->epoch = entry->status.epoch;
		if (plan->is_vpn)
			plan_vpn(api, plan);
		else if (entry->is_management)
			management_plan(api, entry, plan);
		else
			plan_balancer(api, entry, plan);
		all->is_sent = false;
	}
	all->changes = store_changes(api->store);
}

/* A selection searches all VMs, so each event loop iteration makes at most one. */
static void select_next(struct api *api, struct services *all)
{
	for (size_t tried = 0; tried < all->n; tried++) {
		size_t i = all->cursor++ % all->n;
		struct lan_service *plan = &all->plans[i];

		if (!plan->is_vpn && !all->entries[i].is_management &&
		    all->entries[i].selected_at != store_any_vm_stamp(api->store) &&
		    (plan->holder == api->self || node_leads(api->node))) {
			backends_select(api, &all->entries[i], &plan->balancer);
			all->entries[i].selected_at = store_any_vm_stamp(api->store);
			all->is_sent = false;
			return;
		}
	}
}

static void find_vpn_error(struct services *all, const char *name, char ret[REASON_BYTES_MAX])
{
	struct lan_service_state state;

	ret[0] = '\0';
	for (size_t i = 0; lan_services_state(all->lan, i, &state); i++)
		if (state.is_vpn && strcmp(state.name, name) == 0)
			memcpy(ret, state.error, sizeof state.error);
}

/* Every node routes its own guests to a VPN, whichever node holds it. If none does, it works nowhere. */
static void report_vpn_faults(struct api *api, struct services *all, usec_t now)
{
	struct network_fault faults[VPNS_MAX] = {0};
	char error[REASON_BYTES_MAX], text[2 * REASON_BYTES_MAX];
	size_t n = 0;

	all->next_faults = now + FAULTS_EVERY;
	for (size_t i = 0; i < all->n && n < ARRAY_LEN(faults); i++) {
		struct service_entry *entry = &all->entries[i];
		const struct lan_service *plan = &all->plans[i];

		if (!plan->is_vpn || entry->is_dormant || lan_is_loopback(api->listen))
			continue;
		find_vpn_error(all, plan->name, error);
		entry->failing_since = !error[0] ? 0 : entry->failing_since ? entry->failing_since : now;
		if (!error[0] || now < entry->failing_since + FAULT_LAG)
			continue;
		(void)snprintf(text, sizeof text, "no route to vpn %s: %s", plan->name, error);
		text_shorten(faults[n].text, sizeof faults[n].text, text);
		memcpy(faults[n].network, plan->network.name, sizeof faults[n].network);
		faults[n++].is_everywhere = !plan->holder;
	}
	cards_set_faults(api->cards, faults, n);
}

void services_step(struct api *api)
{
	struct services *all = balancer_state(api)->services;

	if (all->changes != store_changes(api->store))
		reload(api, all);
	if (api->side == BRIDGE_CORE)
		backends_follow_probes(all);
	if (node_changes(api->node) == all->changes)
		select_next(api, all);
	if (api->side != BRIDGE_CORE)
		return;
	if (clock_boottime() >= all->next_faults)
		report_vpn_faults(api, all, clock_boottime());
	if (node_knows(api->node)) { /* L50 */
		lan_services_set(all->lan, all->is_sent ? NULL : all->plans, all->n, node_lease_deadline(api->node));
		all->is_sent = true;
	}
	for (size_t i = 0; i < all->n && node_is_settled(api->node); i++)
		if (service_lead(api, &all->entries[i], &all->plans[i]))
			break;
}

static bool is_management(const struct lan_service_state *state)
{
	return strcmp(state->name, MANAGEMENT_PLAN) == 0;
}

static void pack_state(const struct lan_service_state *state, struct pack *p)
{
	pack_key(p, is_management(state) ? MANAGEMENT_NAME : state->name);
	pack_map(p);
	pack_kv_u64(p, "epoch", state->epoch);
	pack_kv_str(p, "error", state->error[0] ? state->error : NULL);
	if (state->is_address_taken)
		pack_kv_bool(p, "taken", true);
	pack_kv_str(p, "public_key", state->public_key[0] ? state->public_key : NULL);
	pack_key(p, "targets");
	pack_map(p);
	for (size_t i = 0; i < state->n; i++) {
		pack_key(p, state->targets[i].name);
		pack_map(p);
		pack_kv_str(p, "state", state->targets[i].state);
		pack_kv_str(p, "reason", state->targets[i].reason);
		pack_end(p);
	}
	pack_end(p);
	pack_end(p);
}

static void pack_states(struct api *api, const char *kind, struct pack *p)
{
	struct lan_service_state state;

	pack_key(p, kind);
	pack_map(p);
	for (size_t i = 0; lan_services_state(balancer_state(api)->services->lan, i, &state); i++)
		if (strcmp(kind, state.is_vpn            ? VPN_KIND
				 : is_management(&state) ? MANAGEMENT_KIND
							 : BALANCER_KIND) == 0)
			pack_state(&state, p);
	pack_end(p);
}

void services_pack_report(struct api *api, struct pack *p)
{
	pack_states(api, BALANCER_KIND, p);
	pack_states(api, VPN_KIND, p);
	pack_states(api, MANAGEMENT_KIND, p);
}
