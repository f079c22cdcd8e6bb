/* SPDX-License-Identifier: Apache-2.0
 * Moves the site's objects to another subnet.
 *
 * It walks every field of every object by the tables of the kinds, so a new kind needs nothing here. An address in a
 * setting is replaced, and the changed documents are applied as one entry, with all the checks of an apply. An address
 * in free text, in an object that something else manages, or outside the cluster's state is only listed. The list shows
 * an address and its field, never the text around it, which may be secret. */
#include "features/subnets/api/readdress.h"

#include "agent/api/apply/apply.h"
#include "agent/api/kinds.h"
#include "agent/api/objects/effects.h"
#include "agent/api/requests/scope.h"
#include "agent/api/vms/networks.h"
#include "agent/api/vms/subnets.h"
#include "base/subnet_move.h"
#include "store/backups/site.h"
#include "store/backups/site_notes.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

constexpr size_t FIELD_PATH_BYTES = 200;
static const char own_request[] = "readdress"; /* the parameter that marks its apply */

struct walk {
	struct api *api;
	struct subnet_move move;
	struct buf effects;
	struct pack documents;
	size_t n_documents;

	/* The current object. */
	const char *kind;
	char name[NAME_BYTES_MAX];
	struct resource_key owner;
	char path[FIELD_PATH_BYTES];
	bool has_changed;
};

static struct lan_prefix prefix_of(struct ipv4_subnet subnet)
{
	return lan_prefix_of_ipv4(subnet.address, subnet.bits);
}

/* ---- fields ---- */

/* Whether Kedge itself interprets the field @f as an address. */
static bool is_setting(const struct field *f)
{
	static const char free_texts[] = " description cmdline image ";
	char word[NAME_BYTES_MAX + 2];

	(void)snprintf(word, sizeof word, " %s ", f->name);
	return (f->type == FIELD_TEXT || f->type == FIELD_URL) && !f->is_exact && !strstr(free_texts, word) &&
	       (f->counts != COUNTS_NEVER || strcmp(f->name, "address") == 0);
}

static void list_matches(struct walk *w, const char *text, const char *remedy)
{
	for (struct subnet_match m = {0}; subnet_move_next(&w->move, text, &m);)
		effect_add(&w->effects, EFFECT_WARNING, w->kind, w->name, "has %.*s in %s; %s%s%s", (int)m.length,
			   text + m.at, w->path, remedy, m.moved[0] ? " to " : "", m.moved);
}

static void list_unchanged(struct walk *w, const char *text)
{
	char remedy[3 * NAME_BYTES_MAX] = "change it yourself";

	if (w->owner.kind[0])
		(void)snprintf(remedy, sizeof remedy, "%s %s manages it, so change it there", w->owner.kind,
			       w->owner.name);
	list_matches(w, text, remedy);
}

/* Replaces the addresses in @text, which has @size bytes, if all of them have a counterpart. */
static bool rewrite(struct walk *w, char *text, size_t size)
{
	struct subnet_match m = {0};
	struct buf moved = {0};
	bool is_possible = true;
	size_t done = 0;

	for (; subnet_move_next(&w->move, text, &m); done = m.at + m.length) {
		buf_printf(&moved, "%.*s%s", (int)(m.at - done), text + done, m.moved);
		is_possible &= m.moved[0] != '\0';
	}
	buf_append(&moved, text + done, strlen(text + done) + 1);
	is_possible &= done > 0 && moved.len <= size;
	for (m = (struct subnet_match){0}; is_possible && subnet_move_next(&w->move, text, &m);)
		effect_add(&w->effects, EFFECT_MOVE, w->kind, w->name, "%s: %.*s -> %s", w->path, (int)m.length,
			   text + m.at, m.moved);
	if (is_possible)
		memcpy(text, moved.data, moved.len);
	w->has_changed |= is_possible;
	buf_free(&moved);
	return is_possible;
}

/* A NIC has the length of its prefix in a field of its own. Call this before its address moves. */
static void move_prefix(struct walk *w, struct vm_card *nic)
{
	struct subnet_match m = {0};
	struct lan_prefix address, from = prefix_of(w->move.from);

	if (w->owner.kind[0] || nic->prefix != w->move.from.bits || nic->prefix == w->move.to.bits ||
	    !lan_prefix_parse(nic->address, &address) || !lan_prefix_contains(&from, &address) ||
	    (subnet_move_next(&w->move, nic->address, &m) && !m.moved[0]))
		return;
	effect_add(&w->effects, EFFECT_MOVE, w->kind, w->name, "%s.prefix: %u -> %u", w->path, nic->prefix,
		   w->move.to.bits);
	nic->prefix = w->move.to.bits;
	w->has_changed = true;
}

/* Its address and its gateway must stay in one subnet, so neither moves without the other. */
static bool is_stuck(const struct walk *w, const struct vm_card *nic)
{
	struct subnet_match address = {0}, gateway = {0};

	return (subnet_move_next(&w->move, nic->address, &address) && !address.moved[0]) ||
	       (subnet_move_next(&w->move, nic->gateway, &gateway) && !gateway.moved[0]);
}

static void walk_fields(struct walk *w, const struct kind *k, char *spec, bool may_change);

static void walk_items(struct walk *w, const struct field *f, char *spec, bool may_change)
{
	size_t length = strlen(w->path), item_bytes = f->size / f->max;
	uint32_t n;

	memcpy(&n, spec + f->count, sizeof n);
	for (uint32_t i = 0; i < n; i++) {
		char *item = spec + f->offset + i * item_bytes;
		bool is_nic = f->of == kind_field(&vm_kind, "networks")->of;
		bool moves = may_change && !(is_nic && is_stuck(w, (const void *)item));

		if (f->type == FIELD_MAP) {
			(void)snprintf(w->path + length, sizeof w->path - length, ".%s", item);
			list_unchanged(w, item + offsetof(struct named_text, text));
			continue;
		}
		(void)snprintf(w->path + length, sizeof w->path - length, ".%u", i);
		if (is_nic && moves)
			move_prefix(w, (void *)item);
		walk_fields(w, f->of, item, moves);
	}
}

static bool is_text(const struct field *f)
{
	return f->type == FIELD_TEXT || f->type == FIELD_URL || f->type == FIELD_LINES || f->type == FIELD_NAME;
}

static void walk_fields(struct walk *w, const struct kind *k, char *spec, bool may_change)
{
	size_t length = strlen(w->path);

	for (const struct field *f = k->fields; f < k->fields + k->n; f++) {
		if (length == 0 || k->n > 1) /* an item with one field is written as its value */
			(void)snprintf(w->path + length, sizeof w->path - length, "%s%s", length ? "." : "", f->name);
		if (f->type == FIELD_GROUP)
			walk_fields(w, f->of, spec + f->offset, may_change);
		else if (f->type == FIELD_LIST || f->type == FIELD_MAP)
			walk_items(w, f, spec, may_change);
		else if (is_text(f) && !f->is_secret &&
			 !(may_change && is_setting(f) && rewrite(w, spec + f->offset, f->size)))
			list_unchanged(w, spec + f->offset);
		w->path[length] = '\0';
	}
}

/* ---- objects ---- */

static bool configures_address(const struct vm_spec *vm, const char *address, size_t length)
{
	for (const struct vm_card *nic = vm->networks; nic < vm->networks + vm->n_networks; nic++)
		if (nic->prefix && strlen(nic->address) == length && memcmp(nic->address, address, length) == 0)
			return true;
	return false;
}

/* Lists the addresses that only the guest can change. Call this before the spec's addresses move. */
static void list_guest(struct walk *w, const struct vm_spec *spec)
{
	struct buf user_data = {0}, meta_data = {0};
	char seen[REASON_BYTES_MAX];
	struct store_vm vm;

	CHECK(store_vm(w->api->store, w->name, &vm));
	store_vm_answers(w->api->store, &vm, seen);
	for (struct subnet_match m = {0}; subnet_move_next(&w->move, seen, &m);)
		if (!configures_address(spec, seen + m.at, m.length))
			effect_add(&w->effects, EFFECT_WARNING, w->kind, w->name,
				   "uses %.*s; change that in the guest, unless it comes from DHCP", (int)m.length,
				   seen + m.at);
	(void)store_vm_seed(w->api->store, w->name, &user_data, &meta_data);
	buf_append(&user_data, "\n", 1);
	buf_append(&user_data, meta_data.data, meta_data.len);
	buf_append(&user_data, "", 1);
	text_fit(w->path, sizeof w->path, "its cloud-init data");
	list_matches(w, (const char *)user_data.data, "in the guest, change it");
	w->path[0] = '\0';
	buf_free(&user_data);
	buf_free(&meta_data);
}

/* A network's addresses are its own, a disk is part of its VM, and a standby has those of the other site. A member of a
 * set follows its template. */
static bool is_skipped(const struct walk *w, const struct kind_ops *ops)
{
	return ops == &network_ops || (ops->is_embedded && ops->is_embedded(w->api, w->name)) ||
	       (ops == &vm_ops && store_site_role(w->api->store, w->name) != SITE_ACTIVE) ||
	       store_site_is_dormant(w->api->store, w->kind, w->name) || strcmp(w->owner.kind, "vm-set") == 0;
}

static void walk_object(struct walk *w, const struct kind_ops *ops, const char *name, void *spec)
{
	struct store_resource row = {0};

	(void)store_resource(w->api->store, ops->kind->name, name, &row);
	w->kind = ops->kind->name;
	text_fit(w->name, sizeof w->name, name);
	w->owner = row.owner;
	w->has_changed = false;
	if (is_skipped(w, ops) || !kind_load(w->api, ops, name, memset(spec, 0, ops->kind->size)))
		return;
	if (ops == &vm_ops)
		list_guest(w, spec);
	walk_fields(w, ops->kind, spec, !row.owner.kind[0]);
	if (!w->has_changed)
		return;
	if (kind_spec_project(ops->kind, spec))
		text_fit(kind_spec_project(ops->kind, spec), NAME_BYTES_MAX, row.project);
	pack_map(&w->documents);
	shape_pack(ops->kind, spec, false, &w->documents);
	pack_end(&w->documents);
	w->n_documents++;
}

static void walk_kind(struct walk *w, const struct kind_ops *ops)
{
	char names[32][NAME_BYTES_MAX], after[NAME_BYTES_MAX] = "";
	void *spec = xcalloc(1, ops->kind->size);

	for (size_t n;
	     (n = store_resource_names(w->api->store, ops->kind->name, after, names, ARRAY_LEN(names))) > 0;) {
		for (size_t i = 0; i < n; i++)
			walk_object(w, ops, names[i], spec);
		memcpy(after, names[n - 1], sizeof after);
	}
	free(spec);
}

static void list_nodes(struct walk *w)
{
	struct store_node nodes[NODES_MAX];

	w->kind = "node";
	text_fit(w->path, sizeof w->path, "its kedge.conf");
	for (size_t i = 0, n = store_nodes(w->api->store, nodes, NODES_MAX); i < n; i++) {
		text_fit(w->name, sizeof w->name, nodes[i].name);
		list_matches(w, nodes[i].address, "on that machine, change its address and `listen`");
	}
	w->path[0] = '\0';
}

/* ---- the method ---- */

static int read_move(struct api *api, const struct msgpack_object *params, struct subnet_move *ret, struct err *e)
{
	char from[LAN_PREFIX_BYTES_MAX] = "", to[LAN_PREFIX_BYTES_MAX] = "";
	const struct apply_managed *all;
	struct buf managed = {0};
	struct lan_prefix subnet, old, new;
	int rc = 0;

	(void)unpack_str(unpack_key(params, "from"), from, sizeof from);
	(void)unpack_str(unpack_key(params, "to"), to, sizeof to);
	if (subnet_move_parse(from, to, ret, e) < 0)
		return e->code = PROTO_E_INVALID;
	old = prefix_of(ret->from);
	new = prefix_of(ret->to);
	subnets_list_managed(api, nullptr, &managed);
	all = (const void *)managed.data;
	for (size_t i = 0; rc == 0 && i < managed.len / sizeof *all; i++)
		if (all[i].has_gateway && subnets_parse(all[i].subnet, &subnet) &&
		    (lan_prefix_overlaps(&subnet, &old) || lan_prefix_overlaps(&subnet, &new)))
			rc = err_set(e, PROTO_E_CONFLICT,
				     "the managed network %s has the subnet %s, which cannot change; move its VMs to a "
				     "new network, and delete it first",
				     all[i].name, all[i].subnet);
	buf_free(&managed);
	return rc;
}

int readdress_amend(struct api *api, struct change *c, const struct msgpack_object *doc, struct buf *, struct err *e)
{
	const struct kind_ops *ops = unpack_key(c->applying->params, own_request) ? kind_ops_of(doc, e) : nullptr;
	const struct field *f = ops ? kind_field(ops->kind, "address") : nullptr;
	char name[NAME_BYTES_MAX] = "", address[LAN_PREFIX_BYTES_MAX] = "";
	void *old;

	if (!f || f->counts != COUNTS_NEVER)
		return 0;
	(void)unpack_str(unpack_key(doc, "name"), name, sizeof name);
	(void)unpack_str(unpack_key(doc, "address"), address, sizeof address);
	old = xcalloc(1, ops->kind->size);
	c->applying->recreates = scope_check(api, api->caller, VERB_DELETE, ops->kind->name, name, nullptr) == 0 &&
				 kind_load(api, ops, name, old) && strcmp((char *)old + f->offset, address) != 0;
	free(old);
	return c->applying->recreates ? resource_delete(api, doc, c, e) : 0;
}

/* Plans the documents in @request, and adds the effects of that to the others. */
static int apply_moved(struct walk *w, const struct buf *request, struct change *c, struct err *e)
{
	const struct msgpack_object *change;
	char name[NAME_BYTES_MAX];
	struct unpack u;
	bool restarts;
	int rc;

	c->until = USEC_INFINITY;
	rc = apply_resources(w->api, kind_open(&u, request), c, e);
	unpack_free(&u);
	if (rc < 0)
		return err_wrap(e, rc, "nothing was changed");
	buf_append(&w->effects, c->applying->effects.data, c->applying->effects.len);
	c->applying = applying_free(c->applying);
	(void)kind_open(&u, &c->result);
	for (size_t i = 0; (change = unpack_at(unpack_key(u.root, "changes"), i)); i++)
		if (unpack_bool(unpack_key(change, "restart"), &restarts) && restarts &&
		    unpack_str(unpack_key(change, "name"), name, sizeof name))
			effect_add(&w->effects, EFFECT_WARNING, "vm", name,
				   "gets its new settings at its next start: kedge vm restart %s", name);
	unpack_free(&u);
	c->result.len = 0;
	return 0;
}

static int readdress(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e)
{
	struct buf request = {0};
	struct walk w = {.api = api, .documents.out = &request};
	int rc = read_move(api, params, &w.move, e);

	if (rc < 0)
		return rc;
	list_nodes(&w);
	pack_map(&w.documents);
	pack_kv_bool(&w.documents, own_request, true);
	pack_key(&w.documents, "documents");
	pack_array(&w.documents);
	for (size_t i = 0; kind_ops_at(i); i++)
		walk_kind(&w, kind_ops_at(i));
	pack_end(&w.documents);
	pack_end(&w.documents);
	if (w.n_documents > 0)
		rc = apply_moved(&w, &request, c, e);
	if (rc == 0)
		result_encode(&effects_result, &w.effects, &c->result);
	if (rc == 0 && c->effects)
		buf_append(c->effects, w.effects.data, w.effects.len);
	buf_free(&w.effects);
	buf_free(&request);
	return rc;
}

static const struct param params_readdress[] = {
	{"from", PARAM_STRING, "the old IPv4 subnet, such as 192.168.1.0/24", .required = true},
	{"to", PARAM_STRING, "the new one; each address keeps its host number", .required = true},
	{0},
};

const struct method readdress_methods[] = {
	{"site.readdress", METHOD_DERIVED, VERB_ADMINISTER, "cluster", params_readdress, .is_strict = true,
	 .change = readdress, .result = &effects_result,
	 .summary = "Move the addresses in all objects to another subnet"},
	{0},
};
