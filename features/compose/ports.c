/* SPDX-License-Identifier: Apache-2.0
 * Converts the published ports of a service. */
#include "features/compose/internal.h"

#include <stdlib.h>
#include <string.h>

struct range {
	unsigned first, last; /* 0: none */
};

struct mapping {
	const char *host, *published, *target, *protocol;
};

/* [[HOST:]PUBLISHED:]TARGET[/PROTOCOL], or the long form. */
static struct mapping read_mapping(struct compose *c, json_t *entry)
{
	struct mapping m = {text_at(entry, "host_ip"), text_at(entry, "published"), text_at(entry, "target"),
			    text_at(entry, "protocol")};
	const char **parts[] = {&m.target, &m.published, &m.host}, *text = value_text(entry);
	size_t n = strcspn(text, "/");

	if (text[n])
		m.protocol = text + n + 1;
	for (size_t i = 0; i < ARRAY_LEN(parts) && n > 0; i++) {
		const char *colon = parts[i] == &m.host ? NULL : memrchr(text, ':', n),
			   *start = colon ? colon + 1 : text;

		*parts[i] = compose_format(c, "%.*s", (int)(text + n - start), start);
		n = colon ? (size_t)(colon - text) : 0;
	}
	return m;
}

static struct range read_range(const struct service *s, const char *text)
{
	char *end;
	unsigned long first = strtoul(text, &end, 10), last = *end == '-' ? strtoul(end + 1, &end, 10) : first;

	if (!*end && first <= last && last <= UINT16_MAX)
		return (struct range){(unsigned)first, (unsigned)last};
	service_refuse(s, "ports", "invalid port '%s'", text);
	return (struct range){0};
}

/* Otherwise one port would silently serve the other service. */
static void claim_target(const struct service *s, unsigned target, bool is_udp)
{
	const char *key = compose_format(s->c, "port %s %u %d", s->vm_name, target, is_udp);
	const char *other = json_string_value(json_object_get(s->c->sources, key));

	if (other && strcmp(other, s->name) != 0)
		service_refuse(s, "ports", "it shares a VM with service '%s', which listens on %u too; change one port",
			       other, target);
	text_put(s->c->sources, key, s->name);
}

static void publish(const struct service *s, unsigned port, unsigned target, bool is_udp)
{
	const char *name = compose_format(s->c, "%u%s", port, is_udp ? "/udp" : "");
	json_t *old = json_object_get(s->c->ports, name);
	json_t *entry =
		compose_keep(s->c, json_pack("{ss si s{ss}}", "port", name, "target", (int)target, "match-labels",
					     SERVICE_LABEL, text_at(s->vm, "labels." SERVICE_LABEL)));

	if (s->lines)
		claim_target(s, target, is_udp);
	if (old && !json_equal(old, entry))
		service_refuse(s, "ports", "%s is published twice, but a stack has one address", name);
	else if (!old && json_object_size(s->c->ports) == BALANCER_PORTS_MAX)
		service_refuse(s, "ports", "a stack can publish %d ports; remove some, or use network_mode: host",
			       BALANCER_PORTS_MAX);
	else
		(void)json_object_set(s->c->ports, name, entry);
}

static void note_missing_address(const struct service *s, const struct mapping *m)
{
	s->c->lacks_address = true;
	service_note(s, "ports", "%s is not published, because the stack has no address (--address)", m->published);
}

static void convert_port(const struct service *s, const struct mapping *m)
{
	const struct range from = read_range(s, m->published), to = read_range(s, m->target);
	bool is_udp = strcasecmp(m->protocol, "udp") == 0;

	if (!to.first || (!is_udp && m->protocol[0] && strcasecmp(m->protocol, "tcp") != 0))
		service_refuse(s, "ports", "each needs a target, and the protocol tcp or udp");
	else if (from.first && to.last > to.first && from.last - from.first != to.last - to.first)
		service_refuse(s, "ports", "the ranges %s and %s differ in length", m->published, m->target);
	else if (!from.first)
		service_note(s, "ports", "%s is not published, because it has no fixed port", m->target);
	else if (strncmp(m->host, "127.", 4) == 0 || is_one_of(m->host, " ::1 [::1] "))
		service_note(s, "ports", "%s is not published, because it is only for the host itself", m->published);
	else if (value_at(s->vm, "internal"))
		service_note(s, "ports", "%s is not published, because its networks are internal", m->published);
	else if (!s->c->address)
		note_missing_address(s, m);
	else
		for (unsigned i = 0; i <= to.last - to.first && !s->c->error.code; i++)
			publish(s, from.first + i, to.first + i, is_udp);
}

void service_convert_ports(const struct service *s)
{
	json_t *entry;
	bool is_on_lan = strcmp(text_at(s->keys, "network_mode"), "host") == 0;

	for (size_t i = 0; !is_on_lan && (entry = json_array_get(value_at(s->keys, "ports"), i)); i++) {
		const struct mapping m = read_mapping(s->c, entry);

		convert_port(s, &m);
	}
}
