/* SPDX-License-Identifier: Apache-2.0
 * Selects the backends of a load balancer. */
#include "features/load_balancers/api/services.h"
#include "agent/api/objects/member_status.h"
#include "agent/api/vms/networks.h"
#include "features/load_balancers/api/feature.h"
#include "features/load_balancers/kinds/load_balancer.h"
#include "net/lan/next_hop.h"

#include <arpa/inet.h>
#include <stdlib.h>
#include <string.h>

struct selection {
	struct api *api;
	struct balancer_spec spec;
	const char *network;
	uint32_t nodes[NODES_MAX]; /* their addresses */
	char names[VMS_MAX][NAME_BYTES_MAX];
};

static bool has_text(const struct msgpack_object *map, const char *key, const char *wanted)
{
	char text[NAME_BYTES_MAX];

	return unpack_str(unpack_key(map, key), text, sizeof text) && strcmp(text, wanted) == 0;
}

static bool has_labels(const struct msgpack_object *labels, const struct named_text *wanted, size_t n)
{
	while (n > 0 && has_text(labels, wanted[n - 1].name, wanted[n - 1].text))
		n--;
	return n == 0;
}

static uint32_t skipped_ports(const struct balancer_spec *spec, const struct msgpack_object *labels)
{
	uint32_t skipped = 0;

	for (size_t i = 0; i < spec->n_ports; i++)
		if (!has_labels(labels, spec->ports[i].match_labels, spec->ports[i].n_match_labels))
			skipped |= 1u << i;
	return skipped;
}

static void assign_ports(const struct balancer_spec *spec, const struct lan_balancer *b,
			 const struct msgpack_object *labels, struct lan_backend *ret)
{
	ret->skipped_ports = skipped_ports(spec, labels);
	ret->check_port = b->check.port ? (uint16_t)spec->check.port : 0;
	for (size_t i = 0; b->check.port && !ret->check_port && i < b->n_ports; i++)
		if (!(ret->skipped_ports >> i & 1) && !b->ports[i].is_udp)
			ret->check_port = b->ports[i].target;
}

/* Whether @other serves every port of @backend. */
static bool can_replace(const struct lan_backend *other, const struct lan_backend *backend)
{
	return other != backend && !(other->skipped_ports & ~backend->skipped_ports);
}

static bool is_replaceable(const struct lan_balancer *b, const struct lan_backend *backend)
{
	for (size_t i = 0; i < b->n_backends; i++)
		if (can_replace(&b->backends[i], backend))
			return true;
	return false;
}

static bool matches(const struct selection *s, const char *vm, const struct msgpack_object *labels)
{
	char project[NAME_BYTES_MAX];

	if (!has_labels(labels, s->spec.match_labels, s->spec.n_match_labels) ||
	    skipped_ports(&s->spec, labels) == (1u << s->spec.n_ports) - 1)
		return false;
	return store_project_of(s->api->store, "vm", vm, project) && strcmp(project, s->spec.project) == 0;
}

/* A guest can claim any address, but must not make the balancer publish a node. */
static void add_addresses(const struct selection *s, char *list, struct lan_backend *ret)
{
	struct in_addr in;

	for (size_t n = 0; list && n < ARRAY_LEN(ret->addresses);) {
		bool is_usable = inet_pton(AF_INET, strsep(&list, ", "), &in) == 1;

		for (size_t i = 0; is_usable && i < NODES_MAX; i++)
			is_usable = s->nodes[i] != in.s_addr;
		if (is_usable)
			ret->addresses[n++] = ntohl(in.s_addr);
	}
}

/* A NIC that may use any MAC address cannot be told from another host. */
static void add_macs(const struct selection *s, const char *vm, struct lan_backend *ret)
{
	struct hypervisor_cards nics;
	size_t n = 0;

	cards_on(s->api->store, vm, s->api->name, &nics);
	for (const struct hypervisor_card *nic = nics.v; nic < nics.v + nics.n; nic++) {
		if (strcmp(nic->network.name, s->network) != 0)
			continue;
		if (nic->options.allows_any_mac || n == ARRAY_LEN(ret->macs)) {
			memset(ret->macs, 0, sizeof ret->macs);
			return;
		}
		ret->macs[n++] = lan_mac_number(nic->mac);
	}
}

static void describe(const struct selection *s, const struct store_vm *vm, const struct msgpack_object *nics,
		     struct lan_backend *ret)
{
	const struct member_status member = member_status_of(s->api, vm->spec.name);
	char addresses[REASON_BYTES_MAX] = "";

	text_fit(ret->vm, sizeof ret->vm, vm->spec.name);
	ret->is_withheld = (member.number && member.phase != SET_PROVEN) || (vm->owner && vm->end_gen >= vm->gen) ||
			   store_is_isolated(s->api->store, vm->spec.name);
	for (size_t i = 0; vm->owner && i < unpack_count(nics) && !addresses[0]; i++)
		if (has_text(unpack_at(nics, i), "network", s->network) &&
		    !unpack_str(unpack_key(unpack_at(nics, i), "address"), addresses, sizeof addresses))
			store_vm_answers(s->api->store, vm, addresses);
	add_addresses(s, addresses, ret);
	add_macs(s, vm->spec.name, ret);
}

static void find_nodes(struct selection *s)
{
	struct store_node nodes[NODES_MAX];
	char host[LAN_ADDRESS_BYTES_MAX];

	for (size_t i = 0, n = store_nodes(s->api->store, nodes, NODES_MAX); i < n; i++) {
		lan_host(nodes[i].address, host);
		(void)inet_pton(AF_INET, host, &s->nodes[i]);
	}
}

static bool is_among(char patched[PATCH_PLANS_MAX][NAME_BYTES_MAX], const char *vm)
{
	for (size_t i = 0; i < PATCH_PLANS_MAX && patched[i][0]; i++)
		if (strcmp(patched[i], vm) == 0)
			return true;
	return false;
}

static bool needs_patched(struct services *all, const struct lan_service_state *state)
{
	for (const struct lan_target *t = state->targets; t < state->targets + state->n; t++)
		if (strcmp(t->state, "up") == 0 && !is_among(all->patched, t->name))
			return false;
	return state->n > 0;
}

void backends_follow_probes(struct services *all)
{
	struct lan_service_state state;

	for (size_t k = 0; all->patched[0][0] && lan_services_state(all->lan, k, &state); k++)
		for (size_t i = 0; i < all->n && !state.is_vpn; i++) {
			struct service_entry *entry = &all->entries[i];

			if (!all->plans[i].is_vpn && strcmp(all->plans[i].name, state.name) == 0 &&
			    entry->needs_patched != needs_patched(all, &state)) {
				entry->needs_patched = !entry->needs_patched;
				entry->selected_at = 0;
			}
		}
}

void backends_select(struct api *api, struct service_entry *entry, struct lan_balancer *b)
{
	struct selection *s = xcalloc(1, sizeof *s);
	size_t n;

	s->api = api;
	s->network = b->backend_network.name;
	CHECK(kind_load(api, &load_balancer_ops, entry->key.name, &s->spec));
	(void)store_project_of(api->store, BALANCER_KIND, entry->key.name, s->spec.project);
	find_nodes(s);
	n = store_vms_saying(api->store, s->spec.match_labels[0].text, s->names, VMS_MAX);
	memset(b->backends, 0, sizeof b->backends);
	b->n_backends = entry->n_selected = 0;
	for (size_t i = 0; i < n && entry->n_selected <= BACKENDS_MAX; i++) {
		struct buf stored = {0};
		const struct store_vm *vm = node_find_vm(api->node, s->names[i]);
		struct unpack u;

		if (!vm || !vm->spec.run)
			continue;
		(void)store_spec(api->store, "vm", s->names[i], &stored);
		if (matches(s, s->names[i], unpack_key(kind_open(&u, &stored), "labels")) &&
		    entry->n_selected++ < BACKENDS_MAX) {
			assign_ports(&s->spec, b, unpack_key(u.root, "labels"), &b->backends[b->n_backends]);
			describe(s, vm, unpack_key(u.root, "networks"), &b->backends[b->n_backends++]);
		}
		unpack_free(&u);
		buf_free(&stored);
	}
	for (size_t i = 0; i < b->n_backends && !entry->needs_patched; i++)
		b->backends[i].is_withheld |= is_among(balancer_state(api)->services->patched, b->backends[i].vm) &&
					      is_replaceable(b, &b->backends[i]);
	free(s);
}

static const struct lan_backend *find_backend(const struct lan_service *plan, const char *vm)
{
	for (size_t i = 0; !plan->is_vpn && i < plan->balancer.n_backends; i++)
		if (strcmp(plan->balancer.backends[i].vm, vm) == 0)
			return &plan->balancer.backends[i];
	return NULL;
}

/* The @report may predate a drain that another plan has just begun. */
static bool has_spare(struct api *api, const struct lan_balancer *b, const struct lan_backend *backend,
		      const struct msgpack_object *report)
{
	char patched[PATCH_PLANS_MAX][NAME_BYTES_MAX];

	store_drained_for_patching(api->store, patched);
	for (const struct lan_backend *other = b->backends; other < b->backends + b->n_backends; other++)
		if (can_replace(other, backend) && !other->is_withheld && !is_among(patched, other->vm) &&
		    service_target_is(report, other->vm, "up"))
			return true;
	return false;
}

static struct backend_verdict judge(struct api *api, const char *vm, bool needs_other)
{
	const struct services *all = balancer_state(api)->services;
	struct backend_verdict verdict = {0};

	for (size_t i = 0; all && i < all->n; i++) {
		const struct service_entry *entry = &all->entries[i];
		const struct lan_backend *backend = find_backend(&all->plans[i], vm);
		const struct msgpack_object *report;

		if (!backend || (needs_other && !is_replaceable(&all->plans[i].balancer, backend)))
			continue;
		report = service_report(api, &entry->key, &entry->status);
		verdict.is_selected = true;
		verdict.is_last |= needs_other && !service_target_is(report, vm, "down") &&
				   !has_spare(api, &all->plans[i].balancer, backend, report);
		if (service_target_is(report, vm, "up"))
			verdict.is_used = true;
		else if (service_target_is(report, vm, "down"))
			verdict.is_down |= !entry->has_partial_check;
		else if (!service_target_is(report, vm, "withheld"))
			verdict.is_unknown = true;
		if (entry->drain > verdict.drain)
			verdict.drain = entry->drain;
	}
	return verdict;
}

struct backend_verdict backend_verdict(struct api *api, const char *vm)
{
	return judge(api, vm, false);
}

struct backend_verdict backend_verdict_if_shared(struct api *api, const char *vm)
{
	return judge(api, vm, true);
}
