/* SPDX-License-Identifier: Apache-2.0
 * Decides which services run in one VM.
 *
 * A disk and an address belong to one VM. So two services are joined if they mount one volume, if one writes to a
 * directory that the other mounts, or if one uses the network of the other. Joins are transitive: a union-find forest
 * over the services. The root of each tree, the *host*, names the VM. Data stays with that name, so services that the
 * cluster already runs together stay together, and a service that has a VM or volumes is preferred as the host. */
#include "features/compose/internal.h"

#include <dirent.h>
#include <string.h>

bool path_is_below(const char *path, const char *directory)
{
	size_t n = strlen(directory);

	return strncmp(path, directory, n) == 0 && (!path[n] || path[n] == '/');
}

const char *compose_host(const struct compose *c, const char *service)
{
	while (json_object_get(c->hosts, service))
		service = value_text(json_object_get(c->hosts, service));
	return service;
}

static const char *own_vm_name(struct compose *c, const char *service)
{
	return compose_name(c, VM_NAME_BYTES, compose_format(c, "%s-%s", c->name, service));
}

const char *compose_vm_name(struct compose *c, const char *service)
{
	return own_vm_name(c, compose_host(c, service));
}

/* ---- joining ---- */

static bool has_volumes(struct compose *c, const char *service)
{
	const char *prefix = compose_format(c, "%s.", own_vm_name(c, service)), *name;
	json_t *unused;

	MEMBERS_FOREACH (c->volumes, name, unused)
		if (strncmp(name, prefix, strlen(prefix)) == 0 && !strchr(name + strlen(prefix), '.'))
			return true;
	return false;
}

static bool has_vm(struct compose *c, const char *service)
{
	return json_object_get(c->vms, own_vm_name(c, service)) != NULL;
}

/* The higher, the better it suits as the host. A job or a helper is more likely to leave the file. */
static int rank_of(struct compose *c, json_t *services, const char *name)
{
	json_t *keys = json_object_get(services, name);

	return 8 * has_vm(c, name) + 4 * has_volumes(c, name) + 2 * !strchr(text_at(keys, "network_mode"), ':') +
	       (value_at(keys, "ports") != NULL);
}

static void join(struct compose *c, json_t *services, const char *first, const char *second, const char *why)
{
	const char *a = compose_host(c, first), *b = compose_host(c, second);
	int preference;

	if (strcmp(a, b) == 0)
		return;
	if (has_vm(c, a) && has_vm(c, b))
		compose_fail(c,
			     "service '%s': it now shares %s with service '%s', but each has a VM with its own data; "
			     "save what one has with kedge vm cp, and delete that VM",
			     second, why, first);
	if (has_volumes(c, a) && has_volumes(c, b))
		compose_note(c, compose_format(c,
					       "services '%s' and '%s' now share a VM, which uses the existing volumes "
					       "of only one of them (kedge volume ls)",
					       a, b));
	preference = rank_of(c, services, a) - rank_of(c, services, b);
	if (preference > 0 || (preference == 0 && strcmp(a, b) < 0))
		text_put(c->hosts, b, a);
	else
		text_put(c->hosts, a, b);
	CHECK(strcmp(compose_host(c, first), compose_host(c, second)) == 0);
}

static const char *service_named(struct compose *c, json_t *services, const char *entry)
{
	const char *name;
	json_t *keys;

	MEMBERS_FOREACH (services, name, keys)
		if (strcmp(compose_name(c, NAME_BYTES_MAX, name), entry) == 0)
			return name;
	return NULL;
}

static void keep_together(struct compose *c, json_t *services, const char *vm, json_t *spec)
{
	json_t *entries = value_at(spec, "container.services");
	const char *own = text_at(spec, "labels." SERVICE_LABEL), *host = service_named(c, services, own);

	for (size_t i = 0; i < json_array_size(entries); i++) {
		const char *guest = service_named(c, services, text_at(json_array_get(entries, i), "name"));

		if (guest && host)
			join(c, services, host, guest, "a VM");
		else if (guest)
			compose_fail(
				c,
				"service '%s': its data is in vm '%s', whose service '%s' has left the file; keep that "
				"with `scale: 0`",
				guest, vm, own);
	}
}

static void join_by_network(struct compose *c, json_t *services, const char *name)
{
	const char *mode = text_at(json_object_get(services, name), "network_mode"), *colon = strchr(mode, ':'), *other;
	json_t *keys;

	if (!colon)
		return;
	MEMBERS_FOREACH (services, other, keys)
		if (strcmp(strncmp(mode, "service:", strlen("service:")) == 0 ? other : text_at(keys, "container_name"),
			   colon + 1) == 0) {
			join(c, services, other, name, "its network");
			return;
		}
	compose_fail(c, "service '%s': network_mode: '%s' is not a service, or its profile is not enabled", name,
		     colon + 1);
}

/* ---- mounts ---- */

static bool has_files(struct compose *c, const char *source)
{
	DIR *directory = source_type_of(c, source) == SOURCE_DIRECTORY
				 ? opendir(compose_format(c, "%s/%s", c->directory, source))
				 : NULL;
	const struct dirent *entry = NULL;

	while (directory && (entry = readdir(directory)) && entry->d_name[0] == '.')
		continue;
	if (directory)
		(void)closedir(directory);
	return entry != NULL;
}

/* Files below /etc are configuration, even without :ro, unless only some of their mounts have that. */
static void list_mounts(struct compose *c, json_t *services, const char *name)
{
	const struct service s = {.c = c, .name = name, .keys = json_object_get(services, name)};
	json_t *entry;

	for (size_t i = 0; (entry = json_array_get(value_at(s.keys, "volumes"), i)); i++) {
		const struct mount m = mount_read(&s, entry);

		if (!m.source[0] || (m.is_bind && !mount_is_directory(c, &m)))
			continue;
		(void)json_array_append_new(
			c->binds,
			json_pack("{ss ss ss sb sb sb}", "service", name, "source", m.source, "target", m.target,
				  "is_bind", m.is_bind, "writes", !m.is_read_only, "is_configuration",
				  m.is_bind && path_is_below(m.target, "/etc") && has_files(c, m.source)));
	}
}

static bool has(json_t *mount, const char *flag)
{
	return json_is_true(json_object_get(mount, flag));
}

/* A directory that the import copies, such as the project's own, does not share what lies below it. */
static bool covers(struct compose *c, json_t *outer, const char *source)
{
	const char *own = text_at(outer, "source");

	return strcmp(own, source) == 0 || (path_is_below(source, own) && source_type_of(c, own) == SOURCE_MISSING);
}

static bool is_shared(struct compose *c, json_t *a, json_t *b)
{
	const char *first = text_at(a, "source"), *second = text_at(b, "source");

	if (!has(a, "is_bind") || !has(b, "is_bind"))
		return strcmp(first, second) == 0;
	if (has(a, "writes") == has(b, "writes") && !(has(a, "writes") && !has(a, "is_configuration")) &&
	    !(has(b, "writes") && !has(b, "is_configuration")))
		return false;
	if (strcmp(first, second) != 0 && has_vm(c, text_at(a, "service")) && has_vm(c, text_at(b, "service")))
		return false; /* existing VMs keep their nested directories apart */
	return covers(c, a, second) || covers(c, b, first);
}

/* Of equal ones, that of the host counts. */
static bool is_wider(json_t *bind, json_t *other, const char *host)
{
	size_t n = strlen(text_at(bind, "source")), known = other ? strlen(text_at(other, "source")) : SIZE_MAX;

	return n < known || (n == known && strcmp(text_at(bind, "service"), host) == 0 &&
			     strcmp(text_at(other, "service"), host) != 0);
}

json_t *service_find_bind(const struct service *s, const struct mount *m)
{
	const char *host = compose_host(s->c, s->name);
	json_t *widest = NULL, *other;
	bool is_written = false;

	for (size_t i = 0; (other = json_array_get(s->c->binds, i)) && compose_spend(s->c, 1); i++) {
		const char *source = text_at(other, "source");

		if (!has(other, "is_bind") || strcmp(compose_host(s->c, text_at(other, "service")), host) != 0)
			continue;
		is_written |= s->lines && has(other, "writes") && path_is_below(source, m->source) &&
			      source_type_of(s->c, m->source) == SOURCE_MISSING;
		if (s->lines ? !covers(s->c, other, m->source) : strcmp(source, m->source) != 0)
			continue;
		is_written |= has(other, "writes");
		if (is_wider(other, widest, host))
			widest = other;
	}
	return is_written ? widest : NULL;
}

void compose_group(struct compose *c, json_t *services)
{
	json_t *value, *other;
	const char *name;

	c->hosts = compose_keep(c, json_object());
	c->binds = compose_keep(c, json_array());
	MEMBERS_FOREACH (c->vms, name, value)
		keep_together(c, services, name, value);
	MEMBERS_FOREACH (services, name, value) {
		if (compose_spend(c, json_object_size(services)))
			join_by_network(c, services, name);
		list_mounts(c, services, name);
	}
	for (size_t i = 0; (value = json_array_get(c->binds, i)) && compose_spend(c, i); i++)
		for (size_t k = 0; k < i && (other = json_array_get(c->binds, k)); k++)
			if (is_shared(c, other, value))
				join(c, services, text_at(other, "service"), text_at(value, "service"),
				     text_at(value, "source"));
}
