/* SPDX-License-Identifier: Apache-2.0
 * Puts several services into the VM of their host.
 *
 * Each service is first converted as if it were alone, a guest into a draft. What belongs to a program then becomes the
 * lines of its entry in container.services, and what belongs to a VM is merged into the host's: memory is added, and
 * networks and dependencies are united. */
#include "features/compose/internal.h"

#include "proto/resource/size.h"
#include "proto/resource/spec.h"

#include <stdlib.h>
#include <string.h>

#define VALUE_BYTES_MAX  200                /* a longer one becomes a secret, so that the lines fit */
#define IMAGES_MAX_IN_VM (VM_DISKS_MAX - 2) /* besides the data disk and that of the files */

static const char *const conditions[] = {"after", "after-healthy", "after-completed"};

/* ---- lines ---- */

/* Guests often have the same variables, and a VM has few secrets. */
const char *service_share_secret(const struct service *s, const char *use, const char *value)
{
	const char *key = compose_format(s->c, "secret %s %s=%s", s->vm_name, use, value), *name, *placeholder;
	const char *base = use[0] == '/' ? compose_format(s->c, "%s %s", strrchr(use, '/') + 1, use) : use;
	json_t *known = json_object_get(s->c->sources, key);

	if (known)
		return text_at(known, "placeholder");
	name = compose_name(s->c, NAME_BYTES_MAX, compose_format(s->c, "%s-%s.%s", s->c->name, s->name, base));
	placeholder = compose_format(s->c, CONTAINER_PLACEHOLDER "%s)", name);
	text_put(compose_document(s->c, "secret", name), "value", value);
	list_add(list_at(s->host->container, "secrets"), compose_format(s->c, "%s=%s", placeholder, name));
	(void)json_object_set_new(s->c->sources, key, json_pack("{ss}", "placeholder", placeholder));
	return placeholder;
}

void service_add_line(const struct service *s, const char *key, const char *value)
{
	list_add(s->lines, compose_format(s->c, "%s=%s", key, value));
}

static const char *fit(const struct service *s, const char *use, const char *value)
{
	json_t *secret = json_object_get(value_at(s->container, "secrets"), value);

	if (secret && strncmp(value, CONTAINER_PLACEHOLDER, strlen(CONTAINER_PLACEHOLDER)) == 0)
		return value_text(secret);
	return strlen(value) < VALUE_BYTES_MAX && !strpbrk(value, "\t\n") && !text_mistake(value)
		       ? value
		       : service_share_secret(s, use, value);
}

static void add_words(const struct service *s, const char *key, const char *field)
{
	size_t leading =
		strcmp(field, "command") == 0 ? strtoul(text_at(s->container, "entrypoint-words"), NULL, 10) : 0;
	json_t *word;

	for (size_t i = 0; (word = json_array_get(value_at(s->container, field), i)); i++)
		service_add_line(s, i < leading ? "entrypoint" : key,
				 fit(s, compose_format(s->c, "%s-%zu", key, i + 1), value_text(word)));
}

static void add_environment(const struct service *s)
{
	const char *use;
	json_t *entry;

	for (size_t i = 0; (entry = json_array_get(value_at(s->container, "env"), i)); i++) {
		const char *equals = strchr(value_text(entry), '=');
		const char *name = compose_format(s->c, "%.*s", (int)(equals - value_text(entry)), value_text(entry));

		service_add_line(s, "env", compose_format(s->c, "%s=%s", name, fit(s, name, equals + 1)));
	}
	MEMBERS_FOREACH (value_at(s->container, "secrets"), use, entry)
		if (strncmp(use, CONTAINER_PLACEHOLDER, strlen(CONTAINER_PLACEHOLDER)) != 0)
			service_add_line(s, use[0] == '/' ? "file" : "env",
					 compose_format(s->c, "%s=%s", use, value_text(entry)));
}

static void add_program(const struct service *s)
{
	static const char *const plain[] = {"user",        "workdir",  "hostname",   "init",
					    "stop-signal", "shm-size", "healthcheck"};
	const char *entrypoint = text_at(s->container, "entrypoint"), *key;
	json_t *value;

	if (entrypoint[0])
		service_add_line(s, "entrypoint", fit(s, "entrypoint", entrypoint));
	add_words(s, !entrypoint[0] && value_at(s->container, "entrypoint") ? "entrypoint" : "command", "command");
	add_environment(s);
	for (size_t i = 0; i < ARRAY_LEN(plain); i++)
		if (value_at(s->container, plain[i]))
			service_add_line(s, plain[i], fit(s, plain[i], text_at(s->container, plain[i])));
	add_words(s, "volume", "volumes");
	add_words(s, "tmpfs", "tmpfs");
	add_words(s, "group", "groups");
	add_words(s, "check", "check.command");
	MEMBERS_FOREACH (value_at(s->container, "check"), key, value)
		if (json_is_string(value))
			service_add_line(s, compose_format(s->c, "check-%s", key),
					 compose_format(s->c, "%ld", strtol(value_text(value), NULL, 10)));
}

static const char *policy_of(const struct service *s)
{
	if (value_at(s->vm, "on-shutdown"))
		return "no";
	return value_at(s->container, "restart") ? "on-failure" : "always";
}

/* The VM ends only after all its services have, and is restarted if one of them has failed. */
static void add_life(const struct service *s)
{
	service_add_line(s, "restart", policy_of(s));
	if (value_at(s->container, "max-retries"))
		service_add_line(s, "max-retries", text_at(s->container, "max-retries"));
	if (json_is_false(value_at(s->vm, "run")))
		service_add_line(s, "disabled", "true");
	if (s->host)
		return;
	(void)json_object_del(s->vm, "run");
	(void)json_object_del(s->vm, "on-shutdown");
	(void)json_object_del(s->container, "max-retries");
	text_put(s->container, "restart", "on-failure");
}

/* ---- the VM ---- */

static void unite(json_t *object, const char *key, json_t *more, size_t max)
{
	json_t *entry;

	for (size_t i = 0; (entry = json_array_get(more, i)); i++)
		if (!list_has(value_at(object, key), value_text(entry)) && json_array_size(value_at(object, key)) < max)
			list_add(list_at(object, key), value_text(entry));
}

static json_t *find_nic(json_t *nics, const char *network)
{
	json_t *nic;

	for (size_t i = 0; (nic = json_array_get(nics, i)); i++)
		if (strcmp(json_is_string(nic) ? value_text(nic) : text_at(nic, "network"), network) == 0)
			break;
	return nic;
}

/* The stack's own network stays last. */
static void merge_networks(const struct service *s)
{
	json_t *nics = list_at(s->host->vm, "networks"), *nic;

	if (json_array_size(nics) == 0 && value_at(s->vm, "internal"))
		(void)json_object_set(s->host->vm, "internal", json_true());
	else if (json_array_size(value_at(s->vm, "networks")) > 0 && !value_at(s->vm, "internal"))
		(void)json_object_del(s->host->vm, "internal");
	for (size_t i = 0; (nic = json_array_get(value_at(s->vm, "networks"), i)); i++) {
		const char *network = json_is_string(nic) ? value_text(nic) : text_at(nic, "network");
		json_t *own = find_nic(nics, network);

		if (!own)
			(void)json_array_insert(nics, strcmp(network, s->c->name) == 0 ? json_array_size(nics) : 0,
						nic);
		if (!json_is_object(own))
			continue;
		unite(own, "aliases", value_at(nic, "aliases"), NIC_ALIASES_MAX);
		unite(own, "dns", value_at(nic, "dns"), DNS_ENTRIES_MAX);
		if (json_array_size(value_at(nic, "aliases")) > 0 &&
		    !list_has(value_at(own, "aliases"), value_text(json_array_get(value_at(nic, "aliases"), 0))))
			service_note(s, "name", "it resolves only inside vm '%s', which has %d other names", s->vm_name,
				     NIC_ALIASES_MAX);
	}
}

static void merge_order(const struct service *s)
{
	json_t *placement = value_at(s->vm, "placement"), *own;

	if (!placement)
		return;
	if (!value_at(s->host->vm, "placement"))
		(void)json_object_set_new(s->host->vm, "placement", json_object());
	own = value_at(s->host->vm, "placement");
	for (size_t i = 0; i < ARRAY_LEN(conditions); i++)
		unite(own, conditions[i], value_at(placement, conditions[i]), VM_AFTER_MAX);
	if (value_at(placement, "after-timeout"))
		text_put(own, "after-timeout", text_at(placement, "after-timeout"));
}

static void merge_sizes(const struct service *s)
{
	json_t *vm = s->host->vm;
	uint64_t own, more;

	if (size_parse(text_at(vm, "memory"), &own) && size_parse(text_at(s->vm, "memory"), &more))
		text_put(vm, "memory", compose_format(s->c, "%lluMiB", (unsigned long long)((own + more) >> 20)));
	else
		service_refuse(s, "x-kedge", "memory must be a size such as 512MiB");
	if (strtol(text_at(s->vm, "vcpus"), NULL, 10) > strtol(text_at(vm, "vcpus"), NULL, 10))
		text_put(vm, "vcpus", text_at(s->vm, "vcpus"));
	if (seconds_of(text_at(s->vm, "shutdown-timeout")) > seconds_of(text_at(vm, "shutdown-timeout")))
		text_put(vm, "shutdown-timeout", text_at(s->vm, "shutdown-timeout"));
	if (value_at(s->keys, "x-kedge.disk-size") || value_at(s->keys, "x-kedge.disk-limit") ||
	    value_at(s->keys, "x-kedge.replicas"))
		service_note(s, "x-kedge", "the disks follow the settings of service '%s'", s->host->name);
}

static void add_aliases(const struct service *s)
{
	json_t *nics = value_at(s->vm, "networks"), *alias;
	json_t *aliases = value_at(json_array_get(nics, json_array_size(nics) - 1), "aliases");

	for (size_t i = 0; (alias = json_array_get(aliases, i)); i++)
		if (strcmp(value_text(alias), s->name) != 0 &&
		    strcmp(value_text(alias), text_at(s->container, "hostname")) != 0)
			service_add_line(s, "alias", value_text(alias));
}

void service_join(const struct service *s)
{
	json_t *container = (s->host ? s->host : s)->container;
	json_t *entry = compose_keep(s->c, json_pack("{ss}", "name", compose_name(s->c, NAME_BYTES_MAX, s->name)));
	const char *settings = "";

	add_aliases(s);
	if (s->host) {
		add_program(s);
		merge_sizes(s);
		merge_networks(s);
		merge_order(s);
		unite(container, "hosts", value_at(s->container, "hosts"), SIZE_MAX);
		text_put(entry, "image", text_at(s->container, "image"));
		(void)json_object_set(entry, "digest", value_at(s->container, "digest"));
	}
	add_life(s);
	for (size_t i = 0; i < json_array_size(s->lines); i++)
		settings = compose_format(s->c, "%s%s\n", settings, value_text(json_array_get(s->lines, i)));
	if (strlen(settings) >= sizeof((struct container_service *)0)->settings)
		service_refuse(s, "environment",
			       "a service that shares a VM has 4 KiB of settings; move some to a file");
	text_put(entry, "settings", settings);
	(void)json_array_append(list_at(container, "services"), entry);
}

void service_close_vm(const struct service *host)
{
	json_t *images = compose_keep(host->c, json_object()), *entry;
	const char *names = "";
	bool retries = false;

	(void)json_object_set(images, text_at(host->container, "image"), json_true());
	for (size_t i = 0; (entry = json_array_get(value_at(host->container, "services"), i)); i++) {
		names = compose_format(host->c, "%s%s%s", names, i ? ", " : "", text_at(entry, "name"));
		retries |= !strstr(text_at(entry, "settings"), "restart=no\n");
		if (value_at(entry, "image"))
			(void)json_object_set(images, text_at(entry, "image"), json_true());
	}
	if (value_at(host->vm, "shutdown-timeout")) /* one may wait for its dependents first */
		text_put(host->vm, "shutdown-timeout",
			 compose_format(host->c, "%llus",
					(unsigned long long)seconds_of(text_at(host->vm, "shutdown-timeout")) + 15));
	if (!retries)
		text_put(host->vm, "on-shutdown", "stop");
	compose_note(
		host->c,
		compose_format(
			host->c,
			"vm '%s' runs %s, which share volumes or a network; each port can be used by only one of them",
			host->vm_name, names));
	if (json_object_size(images) > IMAGES_MAX_IN_VM)
		compose_note(host->c, compose_format(host->c,
						     "vm '%s' cannot be created: it needs %zu images, and a VM has "
						     "disks for %d; leave services out with profiles",
						     host->vm_name, json_object_size(images), IMAGES_MAX_IN_VM));
}

/* ---- cycles ---- */

json_t *compose_find_vm(const struct compose *c, const char *name)
{
	json_t *document;

	for (size_t i = 0; (document = json_array_get(c->documents, i)); i++)
		if (strcmp(text_at(document, "kind"), "vm") == 0 && strcmp(text_at(document, "name"), name) == 0)
			break;
	return document;
}

static bool waits_for(struct compose *c, const char *vm, const char *wanted, json_t *seen)
{
	json_t *placement = value_at(compose_find_vm(c, vm), "placement"), *name;

	if (json_object_get(seen, vm) || !compose_spend(c, json_array_size(c->documents)))
		return false;
	(void)json_object_set(seen, vm, json_true());
	for (size_t i = 0; i < ARRAY_LEN(conditions); i++)
		for (size_t k = 0; (name = json_array_get(value_at(placement, conditions[i]), k)); k++)
			if (strcmp(value_text(name), wanted) == 0 || waits_for(c, value_text(name), wanted, seen))
				return true;
	return false;
}

void compose_break_cycles(struct compose *c)
{
	json_t *vm;

	for (size_t d = 0; (vm = json_array_get(c->documents, d)); d++)
		for (size_t i = 0; value_at(vm, "container.services") && i < ARRAY_LEN(conditions); i++) {
			json_t *list = value_at(value_at(vm, "placement"), conditions[i]);

			for (size_t k = json_array_size(list); k-- > 0;) {
				const char *other = value_text(json_array_get(list, k));

				if (!waits_for(c, other, text_at(vm, "name"), compose_keep(c, json_object())))
					continue;
				compose_note(c,
					     compose_format(c, "vm '%s' does not wait for vm '%s', which waits for it",
							    text_at(vm, "name"), other));
				(void)json_array_remove(list, k);
			}
		}
}
