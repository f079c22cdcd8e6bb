/* SPDX-License-Identifier: Apache-2.0
 * Connects the NICs of a standby to this site's networks. */
#include "features/backup/conflicts.h"
#include "features/backup/site/define.h"
#include "store/rename.h"

#include <string.h>

/* Its `to` is the network that the NIC gets now, or empty. */
static struct network_mapping mapping_of(const struct local *local, const struct msgpack_object *nic)
{
	char network[NAME_BYTES_MAX] = "";
	struct network_mapping m;

	(void)unpack_str(unpack_key(nic, "network"), network, sizeof network);
	m = recovery_plan_mapping(&local->pass->plan, network);
	if (local->is_test)
		memcpy(m.to, m.test, sizeof m.to);
	return m;
}

static bool shares(const struct msgpack_object *nic, const struct msgpack_object *nics, const char *key)
{
	char value[NAME_BYTES_MAX];

	for (size_t i = 0; i < unpack_count(nics); i++)
		if (unpack_str(unpack_key(nic, key), value, sizeof value) &&
		    definition_has_text(unpack_at(nics, i), key, value))
			return true;
	return false;
}

/* The standby @vm gives up all addresses that the new definition has. */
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

/* Of two standbys, the one with the later point has an address. Returns whether the NIC must do without it. */
static bool yields(struct store *store, struct local *local, const struct msgpack_object *nic, const char *key,
		   bool is_managed)
{
	char value[NAME_BYTES_MAX], user[NAME_BYTES_MAX];
	const struct pass *p = local->pass;
	struct store_resource resource;
	struct site_note note;
	struct buf edits = local->before;
	struct site_vm row;

	if (!unpack_str(unpack_key(nic, key), value, sizeof value) ||
	    !conflicts_find_user(store, p->row.vm, key, value, user))
		return false;
	if (!local->has_notes || !define_is_sibling(p, user, &row))
		return is_managed;
	if (!p->at[0] && !row.is_own && store_site_note(store, NOTE_POINT, row.uuid, &note) &&
	    note.time > p->newest.time)
		return true;
	(void)store_resource(store, "vm", user, &resource);
	local->before = (struct buf){0}; /* preconditions come first */
	message_encode(&command_resource_expect_type,
		       &(struct command_resource_expect){resource_key("vm", user), resource.revision}, &local->before);
	buf_append(&local->before, edits.data, edits.len);
	buf_free(&edits);
	take_addresses(store, local, user);
	return false;
}

/* A network that even a later configuration has not brought is one that the VM has left. */
void nics_choose(struct local *local)
{
	const struct msgpack_object *nics = unpack_key(local->document, "networks"), *nic;
	struct store *store = local->pass->task->backups->config.store;

	for (size_t i = 0; i < VM_CARDS_MAX && (nic = unpack_at(nics, i)); i++) {
		const struct network_mapping m = mapping_of(local, nic);
		char address[NAME_BYTES_MAX] = "";
		bool is_outside, is_managed;

		if (!m.to[0] ||
		    (local->is_outdated && strcmp(m.to, "lan") != 0 && !store_spec(store, "network", m.to, NULL))) {
			local->bits.absent_nics |= 1U << i;
			continue;
		}
		(void)unpack_str(unpack_key(nic, "address"), address, sizeof address);
		is_managed = conflicts_is_managed(store, m.to, address, &is_outside);
		if (!m.keep_addresses || is_outside || yields(store, local, nic, "address", is_managed))
			local->bits.taken_addresses |= 1U << i;
		if (yields(store, local, nic, "mac", false))
			local->bits.taken_macs |= 1U << i;
	}
}

/* The address that @nic has had in @network at this site. */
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
	}
}

bool nics_pack(const struct local *local, struct pack *p)
{
	const struct msgpack_object *nics = unpack_key(local->document, "networks"), *nic;

	pack_key(p, "networks");
	pack_array(p);
	for (size_t i = 0; i < VM_CARDS_MAX && (nic = unpack_at(nics, i)); i++) {
		const struct network_mapping m = mapping_of(local, nic);

		if (local->bits.absent_nics >> i & 1)
			continue;
		pack_map(p);
		definition_copy(nic,
				local->bits.taken_addresses >> i & 1 ? " network mac address prefix gateway "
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
