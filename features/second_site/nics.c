/* SPDX-License-Identifier: Apache-2.0
 * Connects the NICs of a standby to this site's networks. */
#include "features/backup/conflicts.h"
#include "features/second_site/define.h"
#include "store/vms/rename.h"

#include <stdlib.h>
#include <string.h>

/* Returns the plan's mapping for the NIC number @i. Its `to` is the network to connect now, which is the test network
 * during a test. An empty `to` means that the NIC is left out. */
static struct network_mapping mapping_of(const struct local *local, size_t i)
{
	const struct msgpack_object *nic = unpack_at(unpack_key(local->document, "networks"), i);
	char network[NAME_BYTES_MAX] = "";
	struct network_mapping m;

	(void)unpack_str(unpack_key(nic, "network"), network, sizeof network);
	m = recovery_plan_mapping(&local->pass->plan, network);
	if (local->is_test && !(local->bits.confined_nics >> i & 1))
		memcpy(m.to, m.test, sizeof m.to);
	return m;
}

/* ---- networks during a test (S7) ---- */

static bool is_managed_network(struct store *store, const char *network)
{
	bool is_outside;

	return conflicts_is_managed(store, network, "", &is_outside);
}

/* Returns true if @network is a managed network that nothing active at this site uses. Only such a network is safe for
 * a test, which must not reach this site's own VMs. */
static bool is_private(struct store *store, const char *network)
{
	struct resource_key *users;
	bool has_active = false;

	if (!is_managed_network(store, network))
		return false;
	users = xcalloc(VMS_MAX, sizeof *users);
	for (size_t i = 0, n = store_resource_users(store, "network", network, users, VMS_MAX); i < n; i++)
		has_active |= strcmp(users[i].kind, "vm") == 0
				      ? store_site_role(store, users[i].name) < SITE_STANDBY
				      : !store_site_is_dormant(store, users[i].kind, users[i].name) &&
						strcmp(users[i].kind, SITE_PLAN_KIND) != 0 &&
						strcmp(users[i].kind, PROJECT_KIND) != 0;
	free(users);
	return !has_active;
}

/* Returns a bit for each of the @n NICs that has no test network and can safely stay in its usual network. Returns 0 if
 * any test network is unmanaged, because blocking the VM's outbound traffic would cut it off from that network. */
static uint32_t find_confined(struct store *store, const struct network_mapping *nics, size_t n)
{
	uint32_t bits = 0;

	for (size_t i = 0; i < n; i++) {
		if (nics[i].test[0] && !is_managed_network(store, nics[i].test))
			return 0;
		if (!nics[i].test[0] && is_private(store, nics[i].to))
			bits |= 1U << i;
	}
	return bits;
}

/* Stores the plan's mapping for each NIC of @vm in @ret, and returns the number of NICs. With @is_standby, the NICs
 * already name this site's networks or test networks, so the mappings are looked up in reverse. */
static size_t read_mappings(const struct recovery_plan_spec *plan, const struct msgpack_object *vm, bool is_standby,
			    struct network_mapping ret[VM_CARDS_MAX])
{
	const struct msgpack_object *nic;
	size_t n = 0;

	for (; n < VM_CARDS_MAX && (nic = unpack_at(unpack_key(vm, "networks"), n)); n++) {
		char network[NAME_BYTES_MAX] = "";

		(void)unpack_str(unpack_key(nic, "network"), network, sizeof network);
		ret[n] = recovery_plan_mapping(plan, network);
		for (size_t k = 0; is_standby && k < plan->n_networks; k++)
			if (strcmp(plan->networks[k].to, network) == 0 || strcmp(plan->networks[k].test, network) == 0)
				ret[n] = recovery_plan_mapping(plan, plan->networks[k].from);
	}
	return n;
}

bool nics_find_removed_in_test(struct store *store, const struct recovery_plan_spec *plan, const char *vm,
			       char ret[NAME_BYTES_MAX])
{
	struct network_mapping nics[VM_CARDS_MAX];
	struct buf stored = {0};
	struct unpack u = {0};
	size_t n = read_mappings(plan, definition_open_spec(store, "vm", vm, &stored, &u), true, nics);
	uint32_t confined = find_confined(store, nics, n);

	unpack_free(&u);
	buf_free(&stored);
	for (size_t i = 0; i < n; i++)
		if (!nics[i].test[0] && !(confined >> i & 1)) {
			memcpy(ret, nics[i].to, NAME_BYTES_MAX);
			return true;
		}
	return false;
}

void nics_confine(const struct local *local, struct pack *p)
{
	const struct msgpack_object *rule;

	pack_kv_bool(p, "internal", true);
	pack_key(p, "firewall");
	pack_array(p);
	for (size_t i = 0; (rule = unpack_at(unpack_key(local->document, "firewall"), i)); i++)
		if (!unpack_is_str(unpack_key(rule, "to")))
			pack_copy(p, rule);
	pack_end(p);
}

/* ---- address conflicts ---- */

/* Returns true if one of @nics has the same value for @key as @nic. */
static bool shares(const struct msgpack_object *nic, const struct msgpack_object *nics, const char *key)
{
	char value[NAME_BYTES_MAX];

	for (size_t i = 0; i < unpack_count(nics); i++)
		if (unpack_str(unpack_key(nic, key), value, sizeof value) &&
		    definition_has_text(unpack_at(nics, i), key, value))
			return true;
	return false;
}

/* Appends to local->before the command that removes from the standby @vm all IP and MAC addresses that the new
 * definition uses. */
static void take_addresses(struct store *store, struct local *local, const char *vm)
{
	const struct msgpack_object *wanted = unpack_key(local->document, "networks"), *nic;
	struct buf stored = {0}, spec = {0};
	struct pack p = {.out = &spec};
	struct unpack u = {0};

	pack_map(&p);
	definition_copy(definition_open_spec(store, "vm", vm, &stored, &u), " networks ", &p);
	pack_key(&p, "networks");
	pack_array(&p);
	for (size_t i = 0; (nic = unpack_at(unpack_key(u.root, "networks"), i)); i++) {
		pack_map(&p);
		definition_copy(nic, shares(nic, wanted, "address") ? " mac address prefix gateway " : " mac ", &p);
		if (!shares(nic, wanted, "mac"))
			definition_copy_key(nic, "mac", &p);
		pack_end(&p);
	}
	pack_end(&p);
	pack_end(&p);
	message_encode(&command_resource_edit_type,
		       &(struct command_resource_edit){resource_key("vm", vm), {spec.data, spec.len}}, &local->before);
	unpack_free(&u);
	buf_free(&stored);
	buf_free(&spec);
}

/* Returns true if @nic must give up its IP or MAC address (@key) because another VM has it. If that VM is a standby of
 * the same peer, the one with the later backup keeps the address (S14). Otherwise the result is @is_managed. */
static bool must_give_up_address(struct store *store, struct local *local, const struct msgpack_object *nic,
				 const char *network, const char *key, bool is_managed)
{
	char value[NAME_BYTES_MAX], user[NAME_BYTES_MAX];
	const struct standby_sync *p = local->pass;
	struct store_resource resource;
	struct site_note note;
	struct buf edits = local->before;
	struct site_vm row;

	if (!unpack_str(unpack_key(nic, key), value, sizeof value) ||
	    !conflicts_find_user(store, p->row.vm, network, key, value, user))
		return false;
	if (!define_is_sibling(p, user, &row))
		return is_managed;
	if (!p->at[0] && !row.is_own && store_site_note(store, NOTE_POINT, row.uuid, &note) &&
	    note.time > p->newest.time)
		return true;
	(void)store_resource(store, "vm", user, &resource);
	local->before = (struct buf){0}; /* the store requires preconditions before the other commands */
	message_encode(&command_resource_expect_type,
		       &(struct command_resource_expect){resource_key("vm", user), resource.revision}, &local->before);
	buf_append(&local->before, edits.data, edits.len);
	buf_free(&edits);
	take_addresses(store, local, user);
	return false;
}

void nics_choose(struct local *local)
{
	const struct msgpack_object *nics = unpack_key(local->document, "networks"), *nic;
	struct store *store = local->pass->task->backups->config.store;
	struct network_mapping all[VM_CARDS_MAX];

	if (local->is_test)
		local->bits.confined_nics =
			find_confined(store, all, read_mappings(&local->pass->plan, local->document, false, all));
	for (size_t i = 0; i < VM_CARDS_MAX && (nic = unpack_at(nics, i)); i++) {
		const struct network_mapping m = mapping_of(local, i);
		char address[NAME_BYTES_MAX] = "";
		bool is_outside, is_managed;

		/* If a configuration newer than the backup has not brought the network, the VM has since left it. */
		if (!m.to[0] ||
		    (local->is_outdated && strcmp(m.to, "lan") != 0 && !store_spec(store, "network", m.to, NULL))) {
			local->bits.absent_nics |= 1U << i;
			continue;
		}
		(void)unpack_str(unpack_key(nic, "address"), address, sizeof address);
		is_managed = conflicts_is_managed(store, m.to, address, &is_outside);
		if (!m.keep_addresses || is_outside ||
		    must_give_up_address(store, local, nic, m.to, "address", is_managed))
			local->bits.taken_addresses |= 1U << i;
		if (must_give_up_address(store, local, nic, NULL, "mac", false))
			local->bits.taken_macs |= 1U << i;
	}
}

/* Packs the addresses that @nic already has in @network at this site, if any. */
static void pack_own_address(const struct local *local, const struct msgpack_object *nic, const char *network,
			     struct pack *p)
{
	const struct msgpack_object *nics = unpack_key(local->spec.root, "networks");

	for (size_t i = 0; i < unpack_count(nics); i++) {
		const struct msgpack_object *own = unpack_at(nics, i);
		uint64_t slot, own_slot;

		if (!unpack_u64(unpack_key(nic, "slot"), &slot) || !unpack_u64(unpack_key(own, "slot"), &own_slot) ||
		    slot != own_slot || !definition_has_text(own, "network", network))
			continue;
		definition_copy_key(own, "address", p);
		definition_copy_key(own, "prefix", p);
		definition_copy_key(own, "gateway", p);
		definition_copy_key(own, "extra-addresses", p);
	}
}

bool nics_pack(const struct local *local, struct pack *p)
{
	const struct msgpack_object *nics = unpack_key(local->document, "networks"), *nic;

	pack_key(p, "networks");
	pack_array(p);
	for (size_t i = 0; i < VM_CARDS_MAX && (nic = unpack_at(nics, i)); i++) {
		const struct network_mapping m = mapping_of(local, i);

		if (local->bits.absent_nics >> i & 1)
			continue;
		pack_map(p);
		definition_copy(nic,
				local->bits.taken_addresses >> i & 1
					? " network mac address prefix gateway extra-addresses "
					: " network mac ",
				p);
		pack_kv_str(p, "network", m.to);
		if (!(local->bits.taken_macs >> i & 1))
			definition_copy_key(nic, "mac", p);
		if (!m.keep_addresses && local->was_active)
			pack_own_address(local, nic, m.to, p);
		pack_end(p);
	}
	pack_end(p);
	return !local->bits.absent_nics;
}
