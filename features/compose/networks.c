/* SPDX-License-Identifier: Apache-2.0
 * Converts the networks of a service, its names in them, and its extra hosts. */
#include "features/compose/internal.h"

#include "proto/resource/spec.h"

#include <string.h>

/* ---- names ---- */

static void add_alias(const struct service *s, const char *key, const char *name, json_t *aliases)
{
	if (!name[0] || list_has(aliases, name))
		return;
	if (!name_is_valid(name) || strchr(name, '.') || json_array_size(aliases) == NIC_ALIASES_MAX)
		service_note(s, key, "the name %s does not resolve; a service has up to %d names, without dots", name,
			     NIC_ALIASES_MAX);
	else
		list_add(aliases, name);
}

static json_t *aliases_of(const struct service *s, json_t *services)
{
	json_t *aliases = json_array(), *value, *entry;
	size_t n = strlen(s->name);
	const char *key;

	add_alias(s, "name", s->name, aliases);
	add_alias(s, "container_name", text_at(s->keys, "container_name"), aliases);
	add_alias(s, "hostname", text_at(s->keys, "hostname"), aliases);
	MEMBERS_FOREACH (value_at(s->keys, "networks"), key, value)
		for (size_t i = 0; (entry = json_array_get(value_at(value, "aliases"), i)); i++)
			add_alias(s, "networks", value_text(entry), aliases);
	MEMBERS_FOREACH (services, key, value)
		for (size_t i = 0; (entry = json_array_get(value_at(value, "links"), i)) && compose_spend(s->c, 1); i++)
			if (strncmp(value_text(entry), s->name, n) == 0 && value_text(entry)[n] == ':')
				add_alias(s, "links", value_text(entry) + n + 1, aliases);
	return aliases;
}

/* NAME=ADDRESS or NAME:ADDRESS. The address may be in brackets. */
static void convert_hosts(const struct service *s)
{
	json_t *entry;

	for (size_t i = 0; (entry = json_array_get(value_at(s->keys, "extra_hosts"), i)); i++) {
		const char *text = value_text(entry);
		int n = (int)strcspn(text, "=:");
		const char *address = text[n] ? text + n + 1 + (text[n + 1] == '[') : "";

		if (strcmp(address, "host-gateway") == 0)
			service_note(s, "extra_hosts",
				     "%.*s is left out, because there is no Docker host; give it an address", n, text);
		else
			list_add(list_at(s->container, "hosts"),
				 compose_format(s->c, "%.*s=%.*s", n, text, (int)strcspn(address, "]"), address));
	}
}

/* ---- NICs ---- */

static bool has_flag(json_t *network, const char *key)
{
	return value_at(network, key) && !is_one_of(text_at(network, key), " false no off ");
}

static json_t *add_nic(const struct service *s, const char *network, json_t *aliases)
{
	json_t *nic = compose_keep(s->c, json_object());

	text_put(nic, "network", network);
	if (aliases)
		(void)json_object_set(nic, "aliases", aliases);
	(void)json_array_append(list_at(s->vm, "networks"), nic);
	return nic;
}

/* A parent such as eth0.10 is a VLAN, which must not end up in lan. */
static void join_physical(const struct service *s, const char *key, json_t *declared, const char *address)
{
	const char *name = strchr(text_at(declared, "driver_opts.parent"), '.') ? key : "lan";
	json_t *nic = add_nic(s, name, NULL), *range = json_array_get(value_at(declared, "ipam.config"), 0);
	const char *prefix = strchr(text_at(range, "subnet"), '/');

	service_note(s, "networks", "%s becomes a NIC in the existing network %s, with %s", key, name,
		     address[0] ? address : "DHCP");
	if (!address[0])
		return;
	if (!prefix) {
		service_refuse(s, "networks", "its fixed address needs a subnet in the `ipam` of '%s'", key);
		return;
	}
	text_put(nic, "address", compose_format(s->c, "%s%s", address, prefix));
	if (value_at(range, "gateway"))
		text_put(nic, "gateway", text_at(range, "gateway"));
}

/* Another stack's network is STACK_default under Docker. */
static void join_external(const struct service *s, const char *key, json_t *declared, json_t *aliases)
{
	const char *given = text_at(declared, value_at(declared, "name") ? "name" : "external.name");
	const char *name = given[0] ? given : key, *suffix = strrchr(name, '_');

	if (suffix && strcmp(suffix, "_default") == 0)
		name = compose_format(s->c, "%.*s", (int)(suffix - name), name);
	if (strcmp(name, s->c->name) == 0)
		return;
	(void)add_nic(s, name, aliases);
	compose_note(s->c,
		     compose_format(s->c,
				    "networks: %s is external, and must exist: kedge network create %s managed=true",
				    key, name));
}

/* Adds a NIC for each network outside the stack. Returns whether all networks of the service are internal. */
static bool join_networks(const struct service *s, json_t *aliases)
{
	json_t *networks = value_at(s->keys, "networks"), *use;
	bool is_internal = true;
	const char *key;

	if (json_object_size(networks) == 0)
		networks = compose_keep(s->c, json_pack("{sn}", "default"));
	MEMBERS_FOREACH (networks, key, use) {
		json_t *declared = json_object_get(value_at(s->c->model, "networks"), key);
		bool is_physical =
			is_one_of(text_at(declared, "driver"), " macvlan ipvlan ") && !has_flag(declared, "internal");

		is_internal &= has_flag(declared, "internal");
		if (is_physical)
			join_physical(s, key, declared, text_at(use, "ipv4_address"));
		else if (has_flag(declared, "external"))
			join_external(s, key, declared, aliases);
		else if (value_at(declared, "name"))
			compose_note(
				s->c,
				compose_format(s->c, "networks: to share %s with other stacks, make it external", key));
		if ((!is_physical && value_at(use, "ipv4_address")) || value_at(use, "ipv6_address"))
			service_note(s, "networks", "its fixed address is left out; use its name");
	}
	return is_internal;
}

/* The stack's own network comes last, because the first NIC has the default route. */
void service_convert_networks(const struct service *s, json_t *services)
{
	const char *mode = text_at(s->keys, "network_mode");
	json_t *nics = list_at(s->vm, "networks"), *aliases, *own;

	convert_hosts(s);
	if (s->lines && strchr(mode, ':'))
		return;
	if (mode[0] && !is_one_of(mode, " host bridge default none "))
		service_refuse(s, "network_mode",
			       "each service has its own address; remove the key, and use service names");
	if (strcmp(mode, "none") == 0)
		return;
	if (strcmp(mode, "host") == 0) {
		service_note(s, "network_mode", "it gets an address of its own in the network lan");
		list_add(nics, "lan");
	}
	aliases = compose_keep(s->c, aliases_of(s, services));
	if (!mode[0] && join_networks(s, aliases))
		(void)json_object_set(s->vm, "internal", json_true());
	own = add_nic(s, s->c->name, aliases);
	if (!mode[0] && json_array_size(nics) > 1) /* only this resolver knows the names in all networks */
		list_add(list_at(own, "dns"), CONTAINER_RESOLVER);
}
