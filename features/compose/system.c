/* SPDX-License-Identifier: Apache-2.0
 * Converts what a service asks of the system around its program: names, kernel settings and file systems in memory. */
#include "features/compose/internal.h"

#include <ctype.h>
#include <stdlib.h>
#include <string.h>

uint64_t bytes_of(const char *text)
{
	static const char units[] = "kmg";
	char *unit;
	double number = strtod(text, &unit);
	const char *power =
		unit[strspn(unit, " ")] ? strchr(units, tolower((unsigned char)unit[strspn(unit, " ")])) : NULL;
	double bytes = number * (power ? 1 << 10 * (power - units + 1) : 1);

	return bytes >= 1 && bytes < 1e15 ? (uint64_t)bytes : 0;
}

static void add_once(json_t *container, const char *field, const char *text)
{
	if (!list_has(value_at(container, field), text))
		list_add(list_at(container, field), text);
}

static void copy_list(const struct service *s, const char *key, json_t *container, const char *field)
{
	json_t *entry;

	for (size_t i = 0; (entry = json_array_get(value_at(s->keys, key), i)) && compose_spend(s->c, i); i++)
		add_once(container, field, value_text(entry));
}

static void convert_tmpfs(const struct service *s)
{
	json_t *entry;

	copy_list(s, "tmpfs", s->container, "tmpfs");
	for (size_t i = 0; (entry = json_array_get(value_at(s->keys, "volumes"), i)); i++) {
		uint64_t size = bytes_of(text_at(entry, "tmpfs.size"));
		unsigned long mode =
			value_at(entry, "tmpfs.mode") ? strtoul(text_at(entry, "tmpfs.mode"), NULL, 0) : 01777;

		if (strcmp(text_at(entry, "type"), "tmpfs") == 0)
			add_once(s->container, "tmpfs",
				 compose_format(s->c, "%s:mode=%lo%s", mount_read(s, entry).target, mode & 07777,
						size ? compose_format(s->c, ",size=%llu", (unsigned long long)size)
						     : ""));
	}
}

/* A program such as RabbitMQ finds its data by its host name, so a service that has run under another keeps that. */
static void convert_hostname(const struct service *s)
{
	const char *name = text_at(s->keys, "hostname");

	if (!name[0])
		return;
	if (!name_is_valid(name))
		service_note(s, "hostname", "the host name is %s", s->vm_name);
	else if (s->old && !value_at(s->old, "container.hostname") && !value_at(s->old, "container.disk-limit"))
		service_note(s, "hostname",
			     "it keeps the host name %s, on which its data may depend; to change that: kedge vm set %s "
			     "container.hostname=%s",
			     s->vm_name, s->vm_name, name);
	else
		text_put(s->container, "hostname", name);
}

static void add_sysctl(const struct service *s, json_t *container, const char *name, const char *value)
{
	char dotted[4 * NAME_BYTES_MAX];
	const char *setting;
	json_t *entry;

	text_fit(dotted, sizeof dotted, name);
	for (char *slash = dotted; (slash = strchr(slash, '/'));)
		*slash = '.';
	setting = compose_format(s->c, "%s=%s", dotted, value);
	for (size_t i = 0; (entry = json_array_get(value_at(container, "sysctls"), i)); i++)
		if (strncmp(value_text(entry), setting, strlen(dotted) + 1) == 0) {
			if (strcmp(value_text(entry), setting) != 0)
				service_note(s, "sysctls", "it shares a VM, in which %s applies", value_text(entry));
			return;
		}
	list_add(list_at(container, "sysctls"), setting);
}

/* The kernel and the resolver belong to the whole VM. */
void service_convert_system(const struct service *s)
{
	json_t *whole = (s->host ? s->host : s)->container, *value;
	const char *name;

	convert_hostname(s);
	MEMBERS_FOREACH (value_at(s->keys, "sysctls"), name, value)
		if (compose_spend(s->c, json_array_size(value_at(whole, "sysctls"))))
			add_sysctl(s, whole, name, value_text(value));
	copy_list(s, "dns", whole, "dns");
	copy_list(s, "group_add", s->container, "groups");
	convert_tmpfs(s);
	if (strcmp(text_at(s->keys, "init"), "true") == 0)
		text_put(s->container, "init", "true");
	if (text_at(s->keys, "stop_signal")[0])
		text_put(s->container, "stop-signal", text_at(s->keys, "stop_signal"));
	if (bytes_of(text_at(s->keys, "shm_size")))
		text_put(s->container, "shm-size",
			 compose_format(s->c, "%llu", (unsigned long long)bytes_of(text_at(s->keys, "shm_size"))));
	else if (value_at(s->keys, "shm_size"))
		service_refuse(s, "shm_size", "expected a size such as 256m");
}
