/* SPDX-License-Identifier: Apache-2.0
 * Turns the model of a stack into a network, a VM for each service, and a load balancer. */
#include "features/compose/internal.h"

#include "features/azure/azure.h"
#include "proto/resource/document.h"

#include <ctype.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#define KERNEL_MIB  128 /* added to a memory limit or reservation */
#define DEFAULT_MIB 512

static const char converted_keys[] =
	" image build platform command entrypoint environment env_file user working_dir volumes configs secrets ports"
	" expose healthcheck networks network_mode container_name hostname links depends_on restart profiles mem_limit"
	" mem_reservation cpus deploy scale stop_grace_period devices extra_hosts"
	" sysctls tmpfs init stop_signal shm_size dns group_add ";

json_t *compose_document(struct compose *c, const char *kind, const char *name)
{
	json_t *document = json_pack(
		"{ss ss s{ss ss}}", "kind", kind, "name", name, "labels", COMPOSE_STACK_LABEL, c->name,
		STACK_IMPORT_LABEL, c->unmounts && strcmp(kind, "vm") == 0 ? STACK_IMPORT_UNMOUNT : STACK_IMPORT_USUAL);

	CHECK(json_array_append_new(c->documents, document) == 0);
	if (json_array_size(c->documents) > DOCUMENTS_MAX)
		compose_fail(c, "the result exceeds %d documents: split the stack", DOCUMENTS_MAX);
	return document;
}

/* A later value for the same use replaces the earlier one. */
void service_add_secret(const struct service *s, const char *use, const char *value)
{
	const char *base = use[0] == '/' ? compose_format(s->c, "%s %s", strrchr(use, '/') + 1, use) : use;
	const char *name = compose_name(s->c, NAME_BYTES_MAX, compose_format(s->c, "%s.%s", s->vm_name, base));
	const char *entry = compose_format(s->c, "%s=%s", use, name);
	json_t *document;

	if (s->c->error.code)
		return;
	if (s->host) {
		text_put(value_at(s->container, "secrets"), use, service_share_secret(s, use, value));
		return;
	}
	for (size_t i = 0; (document = json_array_get(s->c->documents, i)); i++)
		if (strcmp(text_at(document, "name"), name) == 0 && strcmp(text_at(document, "kind"), "secret") == 0)
			break;
	if (!document) {
		document = compose_document(s->c, "secret", name);
		list_add(list_at(s->container, "secrets"), entry);
	} else if (!list_has(value_at(s->container, "secrets"), entry)) {
		service_refuse(s, use, "another service also needs the secret '%s'; rename one of the services", name);
	}
	text_put(document, "value", value);
}

const char *service_setting(const struct service *s, const char *key, const char *otherwise)
{
	const char *path = compose_format(s->c, "x-kedge.%s", key), *own = text_at(s->keys, path);

	return own[0] ? own : text_at(s->c->model, path)[0] ? text_at(s->c->model, path) : otherwise;
}

/* ---- the keys of a service ---- */

static void check_settings(struct compose *c, json_t *settings)
{
	const char *key;
	json_t *value;

	MEMBERS_FOREACH (settings, key, value)
		if (!is_one_of(key, " memory vcpus disk-size disk-limit replicas root ") &&
		    (strcmp(key, "literal") != 0 || settings != value_at(c->model, "x-kedge") || !json_is_array(value)))
			compose_fail(c,
				     "x-kedge: unknown key '%s': use memory, vcpus, disk-size, disk-limit, replicas or "
				     "root, or the list `literal` at the top level",
				     key);
}

static void check_devices(const struct service *s)
{
	json_t *entry;

	for (size_t i = 0; (entry = json_array_get(value_at(s->keys, "devices"), i)); i++) {
		const char *text = json_is_string(entry) ? value_text(entry) : text_at(entry, "source");

		if (!is_one_of(compose_format(s->c, "%.*s", (int)strcspn(text, ":"), text), " /dev/net/tun /dev/fuse "))
			service_refuse(s, "devices",
				       "remove %s, and attach the device to the VM afterwards (kedge device ls)", text);
	}
	if (value_at(s->keys, "deploy.resources.reservations.devices"))
		service_refuse(s, "deploy", "a container cannot use the host's GPU; remove the reservation");
}

static const char *replacement_for(const char *image)
{
	static const struct {
		const char *image, *advice;
	} rows[] = {{"watchtower", "`kedge vm pull` updates images"},
		    {"traefik", "to keep Traefik, remove the mount and use its file provider"},
		    {"proxy", "a proxy can name the services in its configuration"},
		    {"autoheal", "container.healthcheck=restart restarts unhealthy services"}};

	for (size_t i = 0; i < ARRAY_LEN(rows); i++)
		if (strstr(image, rows[i].image))
			return rows[i].advice;
	return "Kedge's web UI and API manage containers, and show their logs and metrics";
}

static void check_socket(const struct service *s)
{
	const char *key = strcmp(text_at(s->keys, "use_api_socket"), "true") == 0 ? "use_api_socket" : NULL;
	json_t *entry;

	for (size_t i = 0; (entry = json_array_get(value_at(s->keys, "volumes"), i)); i++)
		if (strstr(json_is_string(entry) ? value_text(entry) : text_at(entry, "source"), "docker.sock"))
			key = "volumes";
	if (key)
		service_refuse(s, key,
			       "there is no Docker socket; add `profiles: [docker]` to leave the service out; %s",
			       replacement_for(text_at(s->keys, "image")));
}

static void check_keys(const struct service *s)
{
	const char *key;
	json_t *value;

	MEMBERS_FOREACH (s->keys, key, value) {
		if (is_one_of(key, " volumes_from pid gpus provider ") && !json_is_null(value))
			service_refuse(s, key,
				       "a service shares nothing with the host or with other services; remove the key");
		else if (!is_one_of(key, converted_keys) && strncmp(key, "x-", 2) != 0)
			service_note(s, key, "left out");
	}
	MEMBERS_FOREACH (value_at(s->keys, "deploy"), key, value)
		if (!is_one_of(key, " replicas restart_policy "))
			service_note(s, compose_format(s->c, "deploy.%s", key), "%s",
				     strcmp(key, "resources") == 0 ? "only memory and CPUs apply" : "left out");
	check_devices(s);
	check_settings(s->c, value_at(s->keys, "x-kedge"));
}

static const char *resource_of(const struct service *s, const char *key, const char *in_deploy)
{
	return text_at(s->keys, value_at(s->keys, key) ? key : compose_format(s->c, "deploy.resources.%s", in_deploy));
}

/* The MiB of a VM whose program has the memory @text, or 0. */
static unsigned mib_for(const char *text)
{
	return bytes_of(text) ? (unsigned)(bytes_of(text) >> 20) + KERNEL_MIB : 0;
}

static unsigned vcpus_for(const char *text)
{
	double cpus = strtod(text, NULL);

	return cpus > 1 && cpus < 1e4 ? (unsigned)(cpus + 0.999) : 1;
}

static unsigned larger(unsigned a, unsigned b)
{
	return a > b ? a : b;
}

static void convert_size(const struct service *s)
{
	unsigned limit = mib_for(resource_of(s, "mem_limit", "limits.memory"));
	unsigned mib =
		larger(limit ? limit : DEFAULT_MIB, mib_for(resource_of(s, "mem_reservation", "reservations.memory")));
	unsigned vcpus = larger(vcpus_for(resource_of(s, "cpus", "limits.cpus")),
				vcpus_for(text_at(s->keys, "deploy.resources.reservations.cpus")));

	text_put(s->vm, "vcpus", service_setting(s, "vcpus", compose_format(s->c, "%u", vcpus)));
	text_put(s->vm, "memory", service_setting(s, "memory", compose_format(s->c, "%uMiB", mib)));
}

static void convert_grace_period(const struct service *s)
{
	int seconds = seconds_of(text_at(s->keys, "stop_grace_period"));

	if (seconds >= 0)
		text_put(s->vm, "shutdown-timeout", compose_format(s->c, "%ds", seconds ? seconds : 1));
	else if (value_at(s->keys, "stop_grace_period"))
		service_refuse(s, "stop_grace_period", "expected a duration of at most 24h, such as 1m30s");
}

/* ---- the stack ---- */

static void convert_service(const struct service *s, json_t *services)
{
	service_check_placeholders(s);
	check_socket(s);
	service_convert_program(s);
	check_keys(s);
	convert_size(s);
	convert_grace_period(s);
	service_convert_networks(s, services);
	service_convert_life(s, services);
	(void)json_object_set(s->vm, "container", s->container);
	if (!s->host)
		service_convert_disks(s);
	service_convert_mounts(s);
	service_convert_system(s);
	service_convert_ports(s);
	if (s->lines)
		service_join(s);
}

static void convert_guest(const struct service *host, json_t *services, const char *name)
{
	struct compose *c = host->c;
	const struct service s = {.c = c,
				  .name = name,
				  .vm_name = host->vm_name,
				  .keys = json_object_get(services, name),
				  .vm = compose_keep(c, json_pack("{sO}", "labels", value_at(host->vm, "labels"))),
				  .container = compose_keep(c, json_pack("{s{}}", "secrets")),
				  .host = host,
				  .lines = compose_keep(c, json_array())};

	convert_service(&s, services);
}

static void convert_vm(struct compose *c, json_t *services, const char *name)
{
	struct service s = {
		.c = c, .name = name, .vm_name = compose_vm_name(c, name), .keys = json_object_get(services, name)};
	json_t *guests = compose_keep(c, json_array()), *value;
	const char *other;

	MEMBERS_FOREACH (services, other, value)
		if (strcmp(other, name) != 0 && strcmp(compose_host(c, other), name) == 0)
			list_add(guests, other);
	s.vm = compose_document(c, "vm", s.vm_name);
	s.container = compose_keep(c, json_object());
	s.old = c->has_only_documents ? NULL : json_object_get(c->vms, s.vm_name); /* a new site has no VM yet */
	if (!s.old && c->project) /* the command line uploads its image there */
		text_put(s.vm, "project", c->project);
	s.lines = json_array_size(guests) > 0 ? compose_keep(c, json_array()) : NULL;
	s.has_fixed_disks = s.old && !s.lines && !value_at(s.old, "container.disk-limit") &&
			    json_array_size(value_at(s.old, "container.volumes")) == 0 &&
			    !service_setting(&s, "disk-limit", NULL);
	text_put(value_at(s.vm, "labels"), SERVICE_LABEL, compose_name(c, NAME_BYTES_MAX, name));
	convert_service(&s, services);
	for (size_t i = 0; !c->error.code && (value = json_array_get(guests, i)); i++)
		convert_guest(&s, services, value_text(value));
	if (s.lines)
		service_close_vm(&s);
}

/* Each port has one VM, which a check could only cut off. */
static void add_balancer(struct compose *c)
{
	json_t *balancer = compose_document(c, "load-balancer", c->name), *port;
	const char *name;

	text_put(balancer, "address", c->address);
	(void)json_object_set(balancer, "shares-address", json_true());
	text_put(balancer, "backend-network", c->name);
	(void)json_object_set_new(balancer, "match-labels", json_pack("{ss}", COMPOSE_STACK_LABEL, c->name));
	(void)json_object_set_new(balancer, "check", json_pack("{ss}", "type", "none"));
	MEMBERS_FOREACH (c->ports, name, port)
		(void)json_array_append(list_at(balancer, "ports"), port);
}

static void check_top_level(struct compose *c)
{
	const char *key;
	json_t *value;

	MEMBERS_FOREACH (c->model, key, value) {
		if (strcmp(key, "networks") == 0 && json_object_size(value) > 1)
			compose_note(c, "networks: all services share one new network, and can reach each other");
		else if (!is_one_of(key, " name version services networks volumes configs secrets ") &&
			 strncmp(key, "x-", 2) != 0)
			compose_note(c, compose_format(c, "%s: left out", key));
	}
	check_settings(c, value_at(c->model, "x-kedge"));
	compose_check_placeholders(c);
}

/* The name is part of a DNS domain. */
void compose_choose_name(struct compose *c)
{
	char *name = xstrdup(c->name ? c->name : "");

	for (char *at = name; *at; at++)
		*at = strchr(LETTERS DIGITS, *at) ? (char)tolower((unsigned char)*at) : '-';
	c->name = compose_name(c, VM_NAME_BYTES, name + strspn(name, "-"));
	if (!name[strspn(name, "-")] || strcmp(c->name, "lan") == 0)
		compose_fail(c, "the stack needs a name other than lan: set `name` in the file, or use --name");
	free(name);
}

/* Each document alone, so that an error can name its service. */
static void validate(struct compose *c, json_t *document)
{
	const char *service = text_at(document, "labels." SERVICE_LABEL);
	struct document *parsed = NULL;
	struct buf text = {0};
	struct err e = {0};
	size_t n;

	azure_write_yaml(compose_keep(c, json_pack("[O]", document)), &text);
	if (documents_read("", "/", &text, NULL, &parsed, &n, &e) < 0)
		compose_fail(c, "%s '%s': %s", service[0] ? "service" : text_at(document, "kind"),
			     service[0] ? service : text_at(document, "name"), e.text + strspn(e.text, ": " DIGITS));
	free(parsed);
	buf_free(&text);
}

int compose_convert(struct compose *c)
{
	json_t *services = compose_services(c), *value, *network;
	const char *name;

	c->documents = compose_keep(c, json_array());
	c->sources = compose_keep(c, json_object());
	c->ports = compose_keep(c, json_object());
	check_top_level(c);
	if (json_object_size(services) == 0)
		compose_fail(c, "no service is enabled: give a Compose file, or use --profile; for resource documents, "
				"use kedge apply");
	compose_choose_name(c);
	network = compose_document(c, "network", c->name);
	(void)json_object_set(network, "managed", json_true());
	if (c->origin)
		text_put(value_at(network, "labels"), STACK_DIRECTORY_LABEL, c->origin);
	compose_group(c, services);
	MEMBERS_FOREACH (services, name, value)
		if (compose_spend(c, json_object_size(services)) && strcmp(compose_host(c, name), name) == 0)
			convert_vm(c, services, name);
	compose_break_cycles(c);
	if (json_object_size(c->ports) > 0)
		add_balancer(c);
	else if (!c->lacks_address)
		text_put(value_at(network, "labels"), STACK_IMPORT_LABEL, STACK_IMPORT_UNPUBLISHED);
	for (size_t i = 0; !c->error.code && (value = json_array_get(c->documents, i)); i++)
		if (!compose_has_placeholder(c, value)) /* the hub and the sites check those */
			validate(c, value);
	return c->error.code ? -EINVAL : 0;
}

json_t *compose_result(struct compose *c)
{
	json_t *notes = json_array(), *unused;
	const char *note;

	MEMBERS_FOREACH (c->notes, note, unused)
		list_add(notes, note);
	return compose_keep(c, json_pack("{ss sO so}", "name", c->name, "documents", c->documents, "left_out", notes));
}
