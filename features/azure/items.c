/* SPDX-License-Identifier: Apache-2.0
 * The resources of a template as items, their values, and their names in Kedge. */
#include "features/azure/internal.h"

#include <ctype.h>
#include <stdarg.h>
#include <string.h>

#define NAME_LENGTH     50 /* leaves room for a number and the name of a disk */
#define SET_NAME_LENGTH 27

#define COMPUTE "Microsoft.Compute/"
#define NETWORK "Microsoft.Network/"
static const char *const types[AZ_TYPES] = {
	[AZ_VM] = COMPUTE "virtualMachines",
	[AZ_SET] = COMPUTE "virtualMachineScaleSets",
	[AZ_DISK] = COMPUTE "disks",
	[AZ_AVAILABILITY_SET] = COMPUTE "availabilitySets",
	[AZ_NIC] = NETWORK "networkInterfaces",
	[AZ_NETWORK] = NETWORK "virtualNetworks",
	[AZ_SUBNET] = NETWORK "virtualNetworks/subnets",
	[AZ_GROUP] = NETWORK "networkSecurityGroups",
	[AZ_RULE] = NETWORK "networkSecurityGroups/securityRules",
	[AZ_BALANCER] = NETWORK "loadBalancers",
	[AZ_POOL] = NETWORK "loadBalancers/backendAddressPools",
	[AZ_FRONTEND] = NETWORK "loadBalancers/frontendIPConfigurations",
	[AZ_BALANCER_RULE] = NETWORK "loadBalancers/loadBalancingRules",
	[AZ_PROBE] = NETWORK "loadBalancers/probes",
};

enum azure_type azure_type_of(const char *type)
{
	for (enum azure_type i = AZ_VM; i < AZ_TYPES; i++) {
		size_t n = strlen(types[i]);

		if (strncasecmp(types[i], type, n) == 0 && !type[n + (type[n] == '/')])
			return i;
	}
	return AZ_OTHER;
}

static struct item *item_with_id(struct conversion *c, const char *id)
{
	json_t *index = json_object_get(c->index, arm_lower(c->a, id));

	return index ? &c->items[json_integer_value(index)] : NULL;
}

static void adopt(struct conversion *c, struct item *item)
{
	const char *id = arm_text(arm_at(item->body, "id")), *end = id + strlen(id);

	for (int i = 0; i < 2 && end; i++)
		end = memrchr(id, '/', (size_t)(end - id));
	item->parent = end ? item_with_id(c, arm_format(c->a, "%.*s", (int)(end - id), id)) : NULL;
	if (item->parent) {
		item->next = item->parent->children;
		item->parent->children = item;
	}
}

static void report_skipped(struct arm *a)
{
	json_t *entry;

	for (size_t i = 0; (entry = json_array_get(a->skipped, i)); i++) {
		const char *name = arm_text(arm_at(entry, "type")), *why = arm_text(arm_at(entry, "why"));
		enum azure_type type = azure_type_of(name);

		if (type == AZ_VM || type == AZ_SET)
			arm_fail(a, "%s", why);
		else if (type == AZ_OTHER)
			arm_note(a, "%s", name);
		else
			arm_note(a, "%s, because of %s", basename(name), why);
	}
}

/* A part of every ID that a skipped resource may define or restrict. NULL: a VM can do without it. */
static const char *reach_of(struct arm *a, json_t *skipped)
{
	enum azure_type type = azure_type_of(arm_text(arm_at(skipped, "type")));
	enum azure_type top = type == AZ_RULE ? AZ_GROUP : type == AZ_SUBNET ? AZ_NETWORK : type;
	const char *name = arm_text(arm_at(skipped, "name"));
	int n = (int)strcspn(name, "/");

	if (type == AZ_OTHER || type == AZ_AVAILABILITY_SET || type >= AZ_BALANCER)
		return NULL;
	if (n == 0)
		return types[top];
	if (type == AZ_SUBNET && name[n] && name[n + 1])
		return arm_format(a, "%s/%.*s/subnets%s/", types[top], n, name, name + n);
	return arm_format(a, "%s/%.*s/", types[top], n, name);
}

static void check_skipped(struct arm *a, const char *id)
{
	json_t *entry;

	id = arm_format(a, "%s/", id);
	for (size_t i = 0; (entry = json_array_get(a->skipped, i)) && arm_spend(a, strlen(id)); i++) {
		const char *reach = reach_of(a, entry);

		if (reach && strcasestr(id, reach))
			arm_fail(a, "%s", arm_text(arm_at(entry, "why")));
	}
}

void azure_load_items(struct conversion *c)
{
	json_t *all = c->a->resources;

	report_skipped(c->a);
	c->stated = arm_keep(c->a, json_object());
	c->index = arm_keep(c->a, json_object());
	c->items = c->end = xcalloc(json_object_size(all) + 1, sizeof *c->items);
	for (void *at = json_object_iter(all); at; at = json_object_iter_next(all, at), c->end++) {
		json_t *body = json_object_iter_value(at);
		const char *type = arm_text(arm_at(body, "type"));

		*c->end = (struct item){
			azure_type_of(type), body,
			.label = arm_format(c->a, "%.60s %.100s", basename(type), arm_text(arm_at(body, "name")))};
		arm_put(c->index, json_object_iter_key(at), arm_keep(c->a, json_integer(c->end - c->items)));
	}
	for (struct item *item = c->end; item > c->items; item--)
		adopt(c, item - 1);
}

struct item *azure_find(struct conversion *c, const struct item *user, json_t *reference, enum azure_type type)
{
	json_t *id = arm_at(reference, "id");
	struct item *item = item_with_id(c, arm_text(id));

	if (arm_why(id))
		arm_fail(c->a, "%s: its reference to %s: %s", user->label, basename(types[type]), arm_why(id));
	check_skipped(c->a, arm_text(id));
	if (!item || item->type != type)
		return NULL;
	item->is_used = true;
	return item;
}

json_t *azure_value(struct conversion *c, const struct item *item, json_t *object, const char *path)
{
	json_t *value = arm_at(object, path);

	if (!arm_why(value))
		return value;
	arm_fail(c->a, "%s: %s: %s", item->label, path, arm_why(value));
	return NULL;
}

json_t *azure_list(struct conversion *c, const struct item *item, json_t *object, const char *path)
{
	json_t *value = azure_value(c, item, object, path);

	if (value && !json_is_array(value))
		arm_fail(c->a, "%s: %s must be a list", item->label, path);
	return arm_spend(c->a, json_array_size(value)) ? value : NULL;
}

json_int_t azure_number(struct conversion *c, const struct item *item, json_t *object, const char *path,
			json_int_t preset)
{
	json_t *value = azure_value(c, item, object, path);
	json_int_t n;

	if (arm_integer(value, &n) && n >= 0 && n <= UINT16_MAX)
		return n;
	if (value)
		arm_fail(c->a, "%s: %s must be a number from 0 to %d", item->label, path, UINT16_MAX);
	return preset;
}

bool azure_flag(struct conversion *c, const struct item *item, json_t *object, const char *path)
{
	bool is_set;

	return arm_boolean(azure_value(c, item, object, path), &is_set) && is_set;
}

const char *azure_name(struct conversion *c, const char *kind, const char *text)
{
	size_t n = 0, most = kind && strcmp(kind, "vm-set") == 0 ? SET_NAME_LENGTH : NAME_LENGTH;
	char stem[NAME_LENGTH + 1] = "x";
	const char *name;

	for (; *text && n < most; text++) {
		if (isalnum((unsigned char)*text))
			stem[n++] = (char)tolower((unsigned char)*text);
		else if (n > 0 && isalnum((unsigned char)text[1]))
			stem[n++] = '-';
	}
	name = arm_format(c->a, "%s", stem);
	for (unsigned i = 2; kind && arm_spend(c->a, 0); i++) {
		const char *key = arm_format(c->a, "%s %s", kind, name);

		if (!json_object_get(c->names, key)) {
			arm_put(c->names, key, json_true());
			break;
		}
		name = arm_format(c->a, "%s-%u", stem, i);
	}
	return name;
}

void azure_set(json_t *object, const char *key, const char *fmt, ...)
{
	va_list ap;

	va_start(ap, fmt);
	(void)json_object_set_new(object, key, json_vpack_ex(NULL, 0, fmt, ap));
	va_end(ap);
}

json_t *azure_document(struct conversion *c, const char *kind, const char *name)
{
	json_t *document = json_pack("{ss ss}", "kind", kind, "name", name);

	CHECK(json_array_append_new(c->result.documents, document) == 0);
	return document;
}

void azure_need(struct conversion *c, const char *kind, const char *name)
{
	arm_put(c->result.needs, arm_format(c->a, "%s %s", kind, name), json_true());
}
