/* SPDX-License-Identifier: Apache-2.0
 * Converts the volumes, configs and secrets of a service into disks and files. */
#include "features/compose/internal.h"

#include <string.h>

static void add_file(const struct service *s, const char *key, const char *target, const char *text)
{
	if (target[0] != '/' || strchr(target, '='))
		service_refuse(s, key, "the path %s must be absolute, and contain no '='", target);
	service_add_secret(s, target, text[0] ? text : "\n");
}

/* A later one for the same path replaces the earlier one. */
static void add_source(const struct service *s, const char *target, const char *source, const char *mode)
{
	json_t *files = list_at((s->host ? s->host : s)->container, "files");

	target = service_path(s, target);
	for (size_t i = json_array_size(files); i-- > 0 && compose_spend(s->c, 1);)
		if (strcmp(text_at(json_array_get(files, i), "path"), target) == 0)
			(void)json_array_remove(files, i);
	if (source[0] == '.')
		source = compose_format(s->c, "%s%s", s->c->directory, source + 1);
	if (json_array_append_new(files, json_pack("{ss ss ss}", "path", target, "source", source, "mode", mode)) < 0)
		service_refuse(s, "volumes", "the source of %s has a path that is not UTF-8; rename it", target);
}

/* Returns whether --data names the mount. */
static bool add_data(const struct service *s, const struct mount *m)
{
	const char *key =
		json_object_get(s->c->data, m->source) ? m->source : compose_format(s->c, "%s:%s", s->name, m->target);

	if (json_object_get(s->c->data, key))
		add_source(s, m->target, value_text(json_object_get(s->c->data, key)), "initial");
	return json_object_del(s->c->data, key) == 0;
}

/* ---- volumes ---- */

static void note_separation(const struct service *s, const struct mount *m, bool writes)
{
	const char *path;
	json_t *other;

	MEMBERS_FOREACH (s->c->sources, path, other)
		if (compose_spend(s->c, 1) && m->is_bind && (writes || json_is_true(value_at(other, "writes"))) &&
		    strcmp(compose_host(s->c, text_at(other, "service")), compose_host(s->c, s->name)) != 0 &&
		    (path_is_below(path, m->source) || path_is_below(m->source, path)))
			service_note(s, "volumes", "%s shares no files with %s of service '%s'", m->source, path,
				     text_at(other, "service"));
}

/* A disk belongs to one VM. Services that have to share @source are in one already. */
static void claim(const struct service *s, const struct mount *m, bool writes)
{
	json_t *first = json_object_get(s->c->sources, m->source);

	note_separation(s, m, writes);
	if (first && (writes || json_is_true(value_at(first, "writes"))) && s->has_fixed_disks &&
	    strcmp(text_at(first, "service"), s->name) == 0)
		service_refuse(s, "volumes",
			       "%s is also mounted by service '%s', but a disk has one mount; add :ro to all, or set "
			       "x-kedge.disk-limit",
			       m->source, text_at(first, "service"));
	if (!first && m->source[0])
		(void)json_object_set_new(s->c->sources, m->source,
					  json_pack("{ss sb}", "service", s->name, "writes", writes));
}

static void add_disk(const struct service *s, const struct mount *m, bool has_data)
{
	claim(s, m, !m->is_bind || !m->is_read_only);
	service_add_volume(s, m, has_data);
}

static void add_volume(const struct service *s, const struct mount *m)
{
	json_t *declared = json_object_get(value_at(s->c->model, "volumes"), m->source);
	bool has_data = add_data(s, m);

	if (m->source[0] && !declared)
		service_refuse(s, "volumes", "declare the volume '%s' under the top-level `volumes`", m->source);
	if (!has_data && (value_at(declared, "external") || value_at(declared, "driver_opts")))
		service_note(s, "volumes", "%s becomes a new disk; --data %s=SOURCE brings in its data", m->source,
			     m->source);
	if (m->is_read_only && s->has_fixed_disks)
		service_note(s, "volumes", "%s is writable", m->target);
	add_disk(s, m, has_data);
}

/* ---- bind mounts ---- */

static void note_shared_file(const struct service *s, const struct mount *m)
{
	const char *key = compose_format(s->c, "file %s", m->source);
	json_t *first = json_object_get(s->c->sources, key);

	if (!first)
		(void)json_object_set_new(s->c->sources, key,
					  json_pack("{ss sb}", "service", s->name, "writes", !m->is_read_only));
	else if (!m->is_read_only || json_is_true(value_at(first, "writes")))
		service_note(s, "volumes", "it has its own copy of %s, and shares no writes with service '%s'",
			     m->source, text_at(first, "service"));
}

/* Of the mounts of one directory in a VM, the first brings its files. */
static bool is_first_mount(const struct service *s, const struct mount *m)
{
	const char *key = compose_format(s->c, "filled %s %s", s->vm_name, m->source);
	bool is_first = !json_object_get(s->c->sources, key);

	(void)json_object_set_new(s->c->sources, key, json_object());
	return is_first;
}

static void add_writable(const struct service *s, const struct mount *m)
{
	const char *key = compose_format(s->c, "%s:%s", s->name, m->target);

	add_source(s, m->target, m->source, json_object_del(s->c->overwrites, key) == 0 ? "overwrite" : "writable");
}

static void add_directory(const struct service *s, const struct mount *m, bool is_present)
{
	bool has_data = add_data(s, m);

	if (is_first_mount(s, m) && !has_data && is_present)
		add_writable(s, m);
	if (!has_data && !is_present && (m->source[0] != '.' || !s->c->directory))
		service_note(s, "volumes", "the data in %s is not copied to its disk without --data", m->source);
	add_disk(s, m, has_data);
}

static void add_read_only(const struct service *s, const struct mount *m, enum source_type type)
{
	if (type == SOURCE_MISSING)
		service_note(s, "volumes", "%s is not mounted, because %s is not beside the Compose file", m->target,
			     m->source);
	else
		add_source(s, m->target, m->source, "read-only");
	if (type == SOURCE_FILE)
		note_shared_file(s, m);
	else
		claim(s, m, false);
}

static void add_bind(const struct service *s, const struct mount *m)
{
	enum source_type type = source_type_of(s->c, m->source);

	if (is_one_of(m->source, " /etc/localtime /etc/timezone ")) {
		service_note(s, "volumes",
			     "%s of the host is not mounted, so its time zone is UTC; set the variable TZ", m->source);
	} else if (is_one_of(m->source, " /lib/modules /dev/net/tun /dev/fuse /dev/shm ")) {
		service_note(s, "volumes", "%s of the host is not mounted", m->source);
	} else if (path_is_of_host(m->source)) {
		service_refuse(s, "volumes", "a container cannot reach the host's %s; remove the mount or the service",
			       m->source);
	} else if (mount_is_directory(s->c, m) && (!m->is_read_only || service_find_bind(s, m))) {
		add_directory(s, m, type == SOURCE_DIRECTORY);
	} else if (m->is_read_only || type == SOURCE_MISSING) {
		add_read_only(s, m, type);
	} else {
		add_writable(s, m);
		note_shared_file(s, m);
	}
}

static void convert_volumes(const struct service *s)
{
	json_t *list = value_at(s->keys, "volumes"), *by_target = compose_keep(s->c, json_object()), *entry;
	const char *target;

	for (size_t i = 0; (entry = json_array_get(list, i)); i++)
		(void)json_object_set(by_target, mount_read(s, entry).target, entry);
	MEMBERS_FOREACH (by_target, target, entry) {
		const struct mount m = mount_read(s, entry);

		if (strcmp(text_at(entry, "type"), "tmpfs") == 0)
			continue; /* system.c has it */
		if (value_at(entry, "type") && !is_one_of(text_at(entry, "type"), " bind volume "))
			service_note(s, "volumes", "%s of the type %s is not mounted", target, text_at(entry, "type"));
		else if (m.is_bind)
			add_bind(s, &m);
		else
			add_volume(s, &m);
	}
}

/* ---- configs and secrets ---- */

static const char *content_of(const struct service *s, json_t *declared)
{
	if (value_at(declared, "file"))
		return source_read(s->c, source_normalize(s->c, text_at(declared, "file")), FIELD_LINES_BYTES_MAX);
	if (value_at(declared, "environment"))
		return json_string_value(json_object_get(s->c->variables, text_at(declared, "environment")));
	return json_string_value(value_at(declared, "content"));
}

/* A config from a file is mounted like any other, so that backups have it. */
static void convert_grant(const struct service *s, const char *key, const char *directory, json_t *entry)
{
	const char *source = json_is_string(entry) ? value_text(entry) : text_at(entry, "source");
	const char *target = value_at(entry, "target") ? text_at(entry, "target") : source;
	json_t *declared = json_object_get(value_at(s->c->model, key), source);
	const char *text = content_of(s, declared), *file = source_normalize(s->c, text_at(declared, "file"));

	target = compose_format(s->c, "%s%s", target[0] == '/' ? "" : directory, target);
	if (value_at(entry, "mode") || value_at(entry, "uid") || value_at(entry, "gid"))
		service_note(s, key, "the owner and the mode of '%s' are left out", source);
	if (source_type_of(s->c, file) == SOURCE_FILE && (!text || strcmp(key, "configs") == 0))
		add_source(s, target, file, "read-only");
	else if (text)
		add_file(s, key, target, text);
	else
		service_refuse(s, key, "'%s' needs `content`, a variable that is set, or a relative `file`", source);
}

void service_convert_mounts(const struct service *s)
{
	json_t *entry;

	convert_volumes(s);
	for (size_t i = 0; (entry = json_array_get(value_at(s->keys, "configs"), i)); i++)
		convert_grant(s, "configs", "/", entry);
	for (size_t i = 0; (entry = json_array_get(value_at(s->keys, "secrets"), i)); i++)
		convert_grant(s, "secrets", "/run/secrets/", entry);
}
