/* SPDX-License-Identifier: Apache-2.0
 * Tells a conversion which VMs the stack already has, because their data stays with their names. */
#include "features/compose/internal.h"

#include "proto/proto.h"

#include <string.h>

static void add_vm(struct compose *c, json_t *vm)
{
	if (!c->vms)
		c->vms = compose_keep(c, json_object());
	(void)json_object_set(c->vms, text_at(vm, "name"), vm);
}

void compose_use_inventory(struct compose *c, const struct msgpack_object *result)
{
	struct buf text = {0};
	json_t *inventory, *item;

	unpack_json(result, -1, &text);
	inventory = json_loadb((const char *)text.data, text.len, 0, nullptr);
	inventory = compose_keep(c, inventory ? inventory : json_object());
	buf_free(&text);
	c->exists = json_is_true(value_at(inventory, "exists"));
	if (!c->address)
		c->address = json_string_value(value_at(inventory, "address"));
	c->project = json_string_value(value_at(inventory, "project"));
	c->volumes = compose_keep(c, json_object());
	for (size_t i = 0; (item = json_array_get(value_at(inventory, "volumes"), i)); i++)
		(void)json_object_set(c->volumes, value_text(item), json_true());
	for (size_t i = 0; (item = json_array_get(value_at(inventory, "vms"), i)); i++) {
		add_vm(c, item);
		if (!c->directory && json_array_size(value_at(item, "container.files")) > 0)
			compose_fail(
				c, "vm '%s' has mounted files, which a pasted file lacks; update it with kedge import",
				text_at(item, "name"));
	}
}

void compose_use_documents(struct compose *c, const char *file, const char *text)
{
	json_t *documents = compose_parse(c, file, text), *document;

	c->has_only_documents = true;
	compose_choose_name(c);
	if (value_at(json_array_get(documents, 0), "documents")) /* a rollout */
		documents = compose_parse(c, file, text_at(json_array_get(documents, 0), "documents"));
	for (size_t i = 0; (document = json_array_get(documents, i)); i++) {
		if (strcmp(text_at(document, "labels." COMPOSE_STACK_LABEL), c->name) != 0)
			continue;
		if (strcmp(text_at(document, "kind"), "vm") == 0)
			add_vm(c, document);
		else if (!c->address && strcmp(text_at(document, "kind"), "load-balancer") == 0)
			c->former_address = text_at(document, "address");
	}
}
