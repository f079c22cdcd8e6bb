/* SPDX-License-Identifier: Apache-2.0
 * Reads the mounts of a service, and gives its volumes a place on the disks of its VM. */
#include "features/compose/internal.h"

#include "base/derive.h"

#include <string.h>

#define FIXED_SIZE  "10GiB"
#define FIRST_SIZE  "1GiB"
#define USUAL_LIMIT "100GiB"

/* ---- reading ---- */

bool path_is_of_host(const char *path)
{
	static const char *const directories[] = {"/proc", "/sys", "/dev", "/run", "/var/run", "/var/lib/docker"};

	for (size_t i = 0; i < ARRAY_LEN(directories); i++)
		if (path_is_below(path, directories[i]))
			return true;
	return strcmp(path, "/") == 0 || strstr(path, "docker.sock");
}

bool path_looks_like_file(const char *path)
{
	const char *base = strrchr(path, '/') + 1, *dot = strrchr(base, '.');

	return strcmp(base, "Caddyfile") == 0 || (dot && (dot > base || strcmp(dot, ".env") == 0) &&
						  strcmp(dot, ".d") != 0 && strspn(dot + 1, LETTERS) > 0);
}

bool mount_is_directory(struct compose *c, const struct mount *m)
{
	enum source_type type = source_type_of(c, m->source);

	if (path_is_of_host(m->source) || is_one_of(m->source, " /etc/localtime /etc/timezone /lib/modules "))
		return false;
	return type == SOURCE_DIRECTORY || (type == SOURCE_MISSING && !path_looks_like_file(m->target));
}

struct mount mount_read(const struct service *s, json_t *entry)
{
	struct mount m = {text_at(entry, "source"), text_at(entry, "target"), "",
			  strcmp(text_at(entry, "type"), "bind") == 0,
			  strcmp(text_at(entry, "read_only"), "true") == 0};
	const char *text = value_text(entry), *colon = strchr(text, ':');

	if (colon) {
		size_t n = strcspn(colon + 1, ":");

		m.source = compose_format(s->c, "%.*s", (int)(colon - text), text);
		m.target = compose_format(s->c, "%.*s", (int)n, colon + 1);
		m.is_bind = strchr("./~", text[0]) != NULL;
		m.is_read_only = strstr(colon + 1 + n, "ro") != NULL;
	} else if (text[0]) {
		m.target = text;
	}
	if (m.target[0] != '/')
		service_refuse(s, "volumes", "the target '%s' must be an absolute path", m.target);
	if (value_at(entry, "volume.subpath") && (s->has_fixed_disks || strchr(text_at(entry, "volume.subpath"), ':')))
		service_refuse(s, "volumes", "`subpath` is not supported here; use separate volumes");
	if (value_at(entry, "volume.subpath"))
		m.part = source_normalize(s->c, compose_format(s->c, "//%s", text_at(entry, "volume.subpath")));
	m.target = source_normalize(s->c, compose_format(s->c, "//%s", m.target));
	if (m.is_bind)
		m.source = source_normalize(s->c, m.source);
	return m;
}

/* ---- volumes ---- */

const char *service_path(const struct service *s, const char *target)
{
	return s->host ? compose_format(s->c, "%s:%s", compose_name(s->c, NAME_BYTES_MAX, s->name), target) : target;
}

/* @identity must not depend on the other mounts or on this machine, or a later import would lose the data. */
static const char *volume_name(struct compose *c, const char *identity, bool is_named)
{
	const char *base = is_named || !strrchr(identity, '/') ? identity : strrchr(identity, '/') + 1;
	char name[CONTAINER_SERIAL_BYTES + 1] = "v";
	size_t n = strncmp(base, "image", strlen("image")) == 0 || is_one_of(base, " cidata firmware ");

	for (const char *at = base + strcspn(base, LETTERS DIGITS); *at && n + 1 < sizeof name; at++)
		name[n++] = strchr(LETTERS DIGITS "_", *at) ? *at : '-';
	if (!is_named || strcmp(name, base) != 0)
		name_add_hash(name, sizeof name, identity);
	return compose_format(c, "%s", name);
}

/* @entry is NAME[/PART]:TARGET[:ro]. */
static void record_volume(struct compose *c, const char *service, const char *entry, json_t *ret)
{
	const char *target = entry + strcspn(entry, ":\n");

	if (*target == ':')
		text_put(ret, compose_format(c, "%s:%.*s", service, (int)strcspn(target + 1, ":\n"), target + 1),
			 compose_format(c, "%.*s", (int)(target - entry), entry));
}

json_t *compose_volumes_of(struct compose *c, json_t *vm)
{
	static const char *const lists[] = {"container.volumes", "container.mounts"};
	json_t *all = compose_keep(c, json_object()), *entry;

	for (size_t k = 0; k < ARRAY_LEN(lists); k++)
		for (size_t i = 0; (entry = json_array_get(value_at(vm, lists[k]), i)); i++)
			record_volume(c, text_at(vm, "labels." SERVICE_LABEL),
				      value_text(json_is_object(entry) ? json_object_iter_value(json_object_iter(entry))
								       : entry),
				      all);
	for (size_t i = 0; (entry = json_array_get(value_at(vm, "container.services"), i)); i++)
		for (const char *line = compose_format(c, "\n%s", text_at(entry, "settings"));
		     (line = strstr(line, "\nvolume="));) {
			line += strlen("\nvolume=");
			record_volume(c, text_at(entry, "name"), line, all);
		}
	return all;
}

/* The name that the directory @source has in the cluster, whichever service has mounted it first; or NULL. */
static const char *former_name(const struct service *s, const char *source)
{
	json_t *old = compose_volumes_of(s->c, json_object_get(s->c->vms, s->vm_name)), *bind;

	for (size_t i = 0; (bind = json_array_get(s->c->binds, i)); i++) {
		const char *service = compose_name(s->c, NAME_BYTES_MAX, text_at(bind, "service"));
		const char *name = json_string_value(
			json_object_get(old, compose_format(s->c, "%s:%s", service, text_at(bind, "target"))));

		if (name && !strchr(name, '/') && strcmp(text_at(bind, "source"), source) == 0 &&
		    !json_object_get(value_at(s->c->model, "volumes"), name))
			return name;
	}
	return NULL;
}

/* A directory that the host mounts is named by its path there, as it was while the host ran alone. */
static const char *name_of(const struct service *s, const struct mount *m, const char **ret_part)
{
	json_t *bind = m->is_bind && !s->has_fixed_disks ? service_find_bind(s, m) : NULL;
	const char *source = text_at(bind, "source");

	*ret_part = bind ? m->source + strlen(source) : m->part;
	if (!m->is_bind && m->source[0])
		return volume_name(s->c, m->source, true);
	if (!bind)
		return volume_name(s->c, service_path(s, m->target), false);
	if (former_name(s, source))
		return former_name(s, source);
	if (strcmp(text_at(bind, "service"), compose_host(s->c, s->name)) == 0)
		return volume_name(s->c, text_at(bind, "target"), false);
	return volume_name(s->c, compose_format(s->c, "source %s", source), false);
}

static json_t *add_disk(const struct service *s, const char *name, const char *size)
{
	json_t *disks = list_at(s->vm, "disks"), *disk;

	for (size_t i = 0; (disk = json_array_get(disks, i)); i++)
		if (strcmp(text_at(disk, "name"), name) == 0)
			return disk;
	disk = json_pack("{ss ss ss* s{ss}}", "name", name, "size", size, "replicas",
			 service_setting(s, "replicas", NULL), "labels", COMPOSE_STACK_LABEL, s->c->name);
	(void)json_array_append_new(disks, disk);
	return disk;
}

static const char *size_of(const struct service *s)
{
	return service_setting(s, "disk-size", s->has_fixed_disks ? FIXED_SIZE : FIRST_SIZE);
}

/* A volume that has had a disk of its own keeps it. */
void service_add_volume(const struct service *s, const struct mount *m, bool needs_disk)
{
	const char *part, *name = name_of(s, m, &part);
	bool exists = json_object_get(s->c->volumes, compose_format(s->c, "%s.%s", s->vm_name, name)) != NULL;

	if (s->has_fixed_disks)
		list_add(list_at(s->container, "mounts"), compose_format(s->c, "%s:%s", name, m->target));
	else
		list_add(list_at(s->container, "volumes"),
			 compose_format(s->c, "%s%s:%s%s", name, part, m->target, m->is_read_only ? ":ro" : ""));
	if (s->has_fixed_disks || needs_disk || exists) {
		json_t *disk = add_disk(s->host ? s->host : s, name, size_of(s));

		if ((s->c->encrypts || s->c->decrypts) && !exists)
			(void)json_object_set(disk, "encrypted", json_boolean(s->c->encrypts));
	}
}

/* ---- the disks of a VM ---- */

static void choose_root(const struct service *s)
{
	const char *root = service_setting(s, "root", NULL), *old = text_at(s->old, "container.root");
	bool is_replaced = strcmp(text_at(s->old, "container.image"), text_at(s->container, "image")) != 0;

	if (root && s->lines && strcmp(root, "fresh") != 0)
		service_refuse(s, "x-kedge", "services that share a VM need root: fresh");
	if (s->old && !root && (s->lines || is_replaced) && strcmp(old, "fresh") != 0)
		service_note(s, "volumes",
			     "it restarts with a fresh root; its present one stays as a volume, and returns with the "
			     "present image and "
			     "`x-kedge: {root: keep}`");
	if (root || is_replaced || s->lines)
		text_put(s->container, "root", root ? root : "fresh");
	else if (old[0]) /* the command line needs these two for the name and the size of the root */
		text_put(s->container, "root", old);
	(void)json_object_set(s->container, "space", value_at(s->old, "container.space"));
}

/* The disks that Kedge adds follow the first one, which gets its real name and size when it is applied. */
static void describe_root(const struct service *s)
{
	const char *replicas = service_setting(s, "replicas", NULL);
	const char *prefix = compose_format(s->c, "%s." CONTAINER_ROOT_PREFIX, s->vm_name), *name;
	bool is_chosen = (s->c->encrypts || s->c->decrypts) && !s->old;
	json_t *unused;

	MEMBERS_FOREACH (s->c->volumes, name, unused)
		is_chosen &= strncmp(name, prefix, strlen(prefix)) != 0;
	if (replicas || is_chosen)
		(void)json_array_append_new(list_at(s->vm, "disks"),
					    json_pack("{ss ss ss* so*}", "name", CONTAINER_ROOT_PREFIX "root", "size",
						      "4KiB", "replicas", replicas, "encrypted",
						      is_chosen ? json_boolean(s->c->encrypts) : NULL));
}

void service_convert_disks(const struct service *s)
{
	text_put(s->container, "volume-size", size_of(s));
	choose_root(s);
	if (s->has_fixed_disks)
		return;
	text_put(s->container, "disk-limit", service_setting(s, "disk-limit", USUAL_LIMIT));
	describe_root(s);
}
