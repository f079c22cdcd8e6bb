/* SPDX-License-Identifier: Apache-2.0
 * The part of apply that is about network cards. */
#include "agent/api/apply/apply_networks.h"

#include "agent/api/apply/nic_addresses.h"
#include "agent/api/apply/replaced_nics.h"
#include "agent/api/vms/firewall.h"
#include "agent/api/vms/networks.h"
#include "agent/api/vms/nic_options.h"
#include "agent/api/requests/scope.h"
#include "agent/api/apply/spec.h"
#include "agent/api/apply/static_address.h"
#include "base/codec.h"
#include "proto/resource/resource.h"

#include <arpa/inet.h>
#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

static int refuse(struct err *e, const char *where, const char *vm, const char *what)
{
	(void)err_set(e, PROTO_E_INVALID, "%s%svm '%s': networks: %s", where, where[0] ? ": " : "", vm, what);
	return err_field(e, PROTO_E_INVALID, "networks");
}

static int refuse_nic(struct err *e, const char *where, const char *vm, size_t i, const char *field, const char *what)
{
	return err_field(e, refuse(e, where, vm, what), "networks.%zu.%s", i, field);
}

/* As other programs show them: 52-54-00-AA-BB-CC, FD00::5. */
static void tidy(struct vm_spec *vm)
{
	for (size_t i = 0; i < vm->n_networks; i++) {
		struct vm_card *c = &vm->networks[i];
		struct lan_prefix extra;
		struct in6_addr ip;

		for (char *at = c->mac; *at; at++)
			*at = *at == '-' ? ':' : (char)tolower((unsigned char)*at);
		static_address_split(c);
		if (inet_pton(AF_INET6, c->address, &ip) == 1)
			CHECK(inet_ntop(AF_INET6, &ip, c->address, sizeof c->address) != NULL);
		for (size_t k = 0; k < c->n_extra_addresses; k++)
			if (lan_prefix_parse(c->extra_addresses[k].text, &extra))
				lan_prefix_format(&extra, c->extra_addresses[k].text);
	}
}

/* Six bytes, of one machine, in lower case. */
static bool is_mac(const char *text)
{
	if (strcmp(text, "00:00:00:00:00:00") == 0)
		return false;
	for (size_t i = 0; i < 17; i++)
		if (i % 3 == 2 ? text[i] != ':' : !isxdigit((unsigned char)text[i]) || isupper((unsigned char)text[i]))
			return false;
	return text[17] == '\0' && strchr("02468ace", text[1]);
}

static bool is_taken(const struct vm_spec *vm, uint32_t slot)
{
	for (size_t i = 0; i < vm->n_networks; i++)
		if (vm->networks[i].slot == slot)
			return true;
	return false;
}

/* A card that the VM had keeps its slot: the guest knows it by that. */
static void choose_slots(const struct vm_spec *old, struct vm_spec *new)
{
	for (size_t i = 0; i < new->n_networks; i++)
		for (size_t k = 0; k < old->n_networks && new->networks[i].slot == 0; k++)
			if (strcmp(old->networks[k].network, new->networks[i].network) == 0 &&
			    !is_taken(new, old->networks[k].slot))
				new->networks[i].slot = old->networks[k].slot;
	for (size_t i = 0; i < new->n_networks; i++)
		for (uint32_t slot = 1; new->networks[i].slot == 0; slot++)
			if (!is_taken(new, slot))
				new->networks[i].slot = slot;
}

/* It is there, or comes with the same request. */
static bool is_network(struct api *api, const struct msgpack_object *documents, const char *name)
{
	char kind[16], other[NAME_BYTES_MAX];

	if (strcmp(name, LAN) == 0 || store_spec(api->store, "network", name, NULL))
		return true;
	for (size_t i = 0; i < unpack_count(documents); i++) {
		const struct msgpack_object *doc = unpack_at(documents, i);

		if (unpack_str(unpack_key(doc, "kind"), kind, sizeof kind) && strcmp(kind, "network") == 0 &&
		    unpack_str(unpack_key(doc, "name"), other, sizeof other) && strcmp(other, name) == 0)
			return true;
	}
	return false;
}

/* What is wrong, or NULL. */
static const char *check_address(const char *text, bool may_be_subnet)
{
	struct lan_prefix p, subnet;

	if (!lan_prefix_parse(text, &p) || (!may_be_subnet && strchr(text, '/')))
		return "invalid IP address; expected a form such as 192.168.1.50";
	if (p.ip.bytes[0] == 0 || p.ip.bytes[0] == 0xff ||
	    (!p.ip.is_v6 && (p.ip.bytes[0] == 127 || p.ip.bytes[0] >= 224)))
		return "the address is not a valid host address";
	subnet = lan_prefix_subnet(p);
	return memcmp(&p, &subnet, sizeof p) == 0 ? NULL
						  : "the subnet has host bits; omit the prefix length for one address";
}

static int check_networks(struct api *api, const struct msgpack_object *documents, const struct vm_spec *new,
			  const char *where, const char *vm, struct err *e)
{
	char text[REASON_BYTES_MAX];

	for (size_t i = 0; i < new->n_networks; i++) {
		if (is_network(api, documents, new->networks[i].network))
			continue;
		(void)snprintf(text, sizeof text, "'%s': network not found (kedge network ls)",
			       new->networks[i].network);
		return err_detail(e, refuse_nic(e, where, vm, i, "network", text), DETAIL_REFERENCE);
	}
	return 0;
}

static const char *check(const struct vm_spec *new, size_t i, const char **ret_field)
{
	const struct vm_card *c = &new->networks[i];

	*ret_field = "address";
	if (c->address[0] && check_address(c->address, false))
		return check_address(c->address, false);
	*ret_field = "extra-addresses";
	for (size_t k = 0; k < c->n_extra_addresses; k++)
		if (check_address(c->extra_addresses[k].text, true))
			return check_address(c->extra_addresses[k].text, true);
	*ret_field = "mac";
	if (c->mac[0] && !is_mac(c->mac))
		return "invalid MAC address; expected a unicast address such as 52:54:00:12:34:56";
	for (size_t k = 0; k < i; k++)
		if (c->mac[0] && strcmp(c->mac, new->networks[k].mac) == 0)
			return "two NICs have the same MAC address";
	*ret_field = "slot";
	for (size_t k = 0; k < i; k++)
		if (c->slot == new->networks[k].slot)
			return "two NICs have the same slot";
	return NULL;
}

bool apply_network_is_managed(struct api *api, const struct apply_places *places, const char *name)
{
	return network_find_managed(api, places, name, &(struct apply_managed){0});
}

static int check_nics(struct api *api, const struct apply_places *places, const struct vm_spec *new, const char *where,
		      const char *vm, struct err *e)
{
	for (size_t i = 0; i < new->n_networks; i++) {
		const struct vm_card *nic = &new->networks[i];
		const char *field, *wrong = check(new, i, &field);
		struct apply_managed managed = {0};

		(void)network_find_managed(api, places, nic->network, &managed);
		if (!wrong)
			wrong = static_address_check(nic, managed.has_dhcp, &field);
		if (wrong)
			return refuse_nic(e, where, vm, i, field, wrong);
	}
	return 0;
}

static void copy_without(const struct msgpack_object *doc, struct pack *p)
{
	const struct msgpack_object *key, *value;
	char name[NAME_BYTES_MAX];

	for (size_t i = 0; unpack_pair(doc, i, &key, &value); i++) {
		struct buf pair = {0};

		if (unpack_str(key, name, sizeof name) && strcmp(name, "networks") == 0)
			continue;
		unpack_copy(key, &pair);
		pack_raw(p, pair.data, pair.len);
		buf_free(&pair);
		unpack_copy(value, &pair);
		pack_raw(p, pair.data, pair.len);
		buf_free(&pair);
	}
}

static void write_document(const struct msgpack_object *doc, const struct vm_spec *new, struct buf *ret)
{
	struct pack p = {.out = ret};

	pack_map(&p);
	copy_without(doc, &p);
	if (new->hardware && !unpack_key(doc, "hardware"))
		pack_kv_u64(&p, "hardware", new->hardware);
	pack_key(&p, "networks");
	pack_array(&p);
	for (size_t i = 0; i < new->n_networks; i++) {
		pack_map(&p);
		pack_kv_str(&p, "network", new->networks[i].network);
		if (new->networks[i].mac[0])
			pack_kv_str(&p, "mac", new->networks[i].mac);
		pack_kv_u64(&p, "slot", new->networks[i].slot);
		if (new->networks[i].address[0])
			pack_kv_str(&p, "address", new->networks[i].address);
		static_address_pack(&new->networks[i], &p);
		nic_options_pack(&new->networks[i], &p);
		pack_end(&p);
	}
	pack_end(&p);
	pack_end(&p);
}

/* Has this node, which leads, a network that guests could be in? */
bool apply_has_lan(struct api *api)
{
	struct lan_place place;

	return lan_find(api->listen, &place, NULL) == 0;
}

static uint64_t number_of(const char *mac)
{
	uint64_t ret = 0;

	for (; *mac; mac++)
		if (*mac != ':')
			ret = ret << 4 | (uint64_t)hex_digit(*mac);
	return ret;
}

static bool has_mac(struct api *api, const char *vm, const char *mac)
{
	struct hypervisor_cards *cards = xcalloc(1, sizeof *cards);
	bool ret = false;

	cards_on(api->store, vm, "", cards);
	for (size_t i = 0; i < cards->n; i++)
		ret |= strcmp(cards->v[i].mac, mac) == 0;
	free(cards);
	return ret;
}

/* The VM of the state whose card has this one, or "". It was said, or follows from the VM's own, of which it has all
 * but the first byte. */
static void find_mac(struct api *api, struct nic_index *index, const char *but, const char *mac,
		     char ret[NAME_BYTES_MAX])
{
	size_t n_all;
	const struct store_vm *all = node_vms(api->node, &n_all);

	ret[0] = '\0';
	nic_index_load_macs(index, api);
	for (size_t i = 0; i < index->n_macs && ret[0] == '\0'; i++)
		if (strcmp(index->macs[i].text, mac) == 0 && strcmp(index->macs[i].vm, but) != 0)
			memcpy(ret, index->macs[i].vm, NAME_BYTES_MAX);
	for (size_t i = 0; i < n_all && ret[0] == '\0'; i++)
		if (strcmp(all[i].mac + 2, mac + 2) == 0 && strcmp(all[i].spec.name, but) != 0 &&
		    has_mac(api, all[i].spec.name, mac))
			memcpy(ret, all[i].spec.name, NAME_BYTES_MAX);
}

/* Does another VM, of the state or of this request, have a hardware address of @new? Two would cut off each other. */
static bool is_mac_taken(struct api *api, struct apply_places *places, const char *vm, const struct vm_spec *new,
			 size_t *ret_nic, char ret[REASON_BYTES_MAX])
{
	for (size_t i = 0; i < new->n_networks; i++) {
		const char *mac = new->networks[i].mac;
		uint64_t number = number_of(mac);
		char other[NAME_BYTES_MAX], text[SCOPE_VM_TEXT_BYTES];
		bool found = false;

		if (mac[0] == '\0')
			continue;
		*ret_nic = i;
		for (size_t k = 0; k < places->n_macs; k++)
			found |= places->macs[k] == number;
		find_mac(api, &places->existing, vm, mac, other);
		if (found || other[0]) {
			(void)snprintf(
				ret, REASON_BYTES_MAX, "%s already has the MAC address %s",
				scope_name_vm(api, places->project, other[0] ? other : "(earlier in this file)", text),
				mac);
			return true;
		}
		if (places->n_macs < APPLY_ADDRESSES_MAX)
			places->macs[places->n_macs++] = number;
	}
	return false;
}

int apply_networks(struct api *api, const struct msgpack_object *doc, struct apply_places *places, const char *where,
		   const char *vm, bool has_lan, struct buf *ret, struct err *e)
{
	const struct msgpack_object *said = unpack_key(doc, "networks");
	struct vm_spec old = {0}, new = {0};
	char taken[REASON_BYTES_MAX];
	struct nic_refusal refusal;
	struct mistake m = {0};
	bool is_new = !store_vm(api->store, vm, &(struct store_vm){0});
	size_t nic = 0;

	if (!said && !has_lan && !is_new)
		return 0;
	if (kind_read_specs(&vm_kind, doc, false, &new, &m) < 0)
		return err_field(e, refuse(e, where, vm, m.text), "%s", mistake_keys(&m, doc).field);
	new.hardware = is_new ? VM_HARDWARE_LATEST : 0; /* chosen once, because it determines the NIC slots */
	if (!said && has_lan) {
		new.n_networks = 1;
		(void)snprintf(new.networks[0].network, sizeof new.networks[0].network, LAN);
	}
	tidy(&new);
	spec_of_vm(api->store, vm, &old);
	choose_slots(&old, &new);
	if (check_networks(api, places->documents, &new, where, vm, e) < 0 ||
	    check_nics(api, places, &new, where, vm, e) < 0)
		return PROTO_E_INVALID;
	if (!nic_addresses_assign(api, places, vm, &old, &new, &refusal))
		return refuse_nic(e, where, vm, refusal.nic, refusal.field, refusal.text);
	if (is_mac_taken(api, places, vm, &new, &nic, taken))
		return refuse_nic(e, where, vm, nic, "mac", taken);
	if (said)
		replaced_nics_of_vm(api, places, vm, &old, &new);
	write_document(doc, &new, ret);
	return nic_options_check(api, places->documents, &old, &new, where, e);
}
