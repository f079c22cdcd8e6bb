/* SPDX-License-Identifier: Apache-2.0
 * Converts the life cycle of a service: what it waits for, its health check, and its restart policy. */
#include "features/compose/internal.h"

#include "proto/resource/spec.h"

#include <string.h>

#define CONDITION_TIMEOUT "1h" /* Compose would wait for ever, which P6 forbids */

static bool awaits_exit(json_t *dependency)
{
	return strcmp(text_at(dependency, "condition"), "service_completed_successfully") == 0;
}

/* Is @name one of several in its VM? */
static bool shares_vm(const struct service *s, const char *name)
{
	const char *guest;
	json_t *unused;

	MEMBERS_FOREACH (s->c->hosts, guest, unused)
		if (strcmp(compose_host(s->c, guest), compose_host(s->c, name)) == 0)
			return true;
	return false;
}

/* A VM with several services is healthy only once its jobs have completed. */
static void add_dependency(const struct service *s, const char *name, json_t *dependency, json_t *placement)
{
	const char *condition = text_at(dependency, "condition"), *vm = compose_vm_name(s->c, name);
	bool is_plain = !condition[0] || strcmp(condition, "service_started") == 0;
	const char *key = is_plain ? "after" : awaits_exit(dependency) ? "after-completed" : "after-healthy";
	json_t *list;

	if (!is_plain && !awaits_exit(dependency) && strcmp(condition, "service_healthy") != 0)
		service_refuse(
			s, "depends_on",
			"the condition must be service_started, service_healthy or service_completed_successfully");
	if (s->lines && strcmp(vm, s->vm_name) == 0) {
		service_add_line(s, key, compose_name(s->c, NAME_BYTES_MAX, name));
		return;
	}
	list = list_at(placement, !is_plain && shares_vm(s, name) ? "after-healthy" : key);
	if (list_has(list, vm))
		return;
	if (json_array_size(list) == VM_AFTER_MAX)
		service_note(s, "depends_on", "it does not wait for '%s'; each condition takes %d services", name,
			     VM_AFTER_MAX);
	else
		list_add(list, vm);
	if (!is_plain)
		text_put(placement, "after-timeout", CONDITION_TIMEOUT);
}

static void convert_order(const struct service *s, json_t *services)
{
	json_t *placement = compose_keep(s->c, json_object()), *dependency;
	const char *name;

	MEMBERS_FOREACH (value_at(s->keys, "depends_on"), name, dependency) {
		if (json_object_get(services, name))
			add_dependency(s, name, dependency, placement);
		else if (strcmp(text_at(dependency, "required"), "false") != 0)
			service_refuse(s, "depends_on", "'%s' is not a service, or its profile is not enabled", name);
	}
	if (json_object_size(placement) > 0)
		(void)json_object_set(s->vm, "placement", placement);
}

/* ---- the health check ---- */

/* Even a short password of the service's own counts. */
static bool has_password(const struct service *s, const char *word)
{
	const char *name;
	json_t *value;

	MEMBERS_FOREACH (value_at(s->keys, "environment"), name, value)
		if (compose_spend(s->c, 1) && password_is(name, value_text(value)) && strstr(word, value_text(value)))
			return true;
	return password_is("", word) || password_within(s->c, word);
}

static void convert_test(const struct service *s, json_t *test, json_t *words)
{
	const char *form = json_is_string(test) ? "CMD-SHELL" : value_text(json_array_get(test, 0));

	if (!is_one_of(form, " CMD CMD-SHELL ") || json_array_size(test) == 1)
		service_refuse(s, "healthcheck",
			       "`test` must be a text, or a list of CMD or CMD-SHELL and the command");
	if (strcmp(form, "CMD-SHELL") == 0) {
		list_add(words, "/bin/sh");
		list_add(words, "-c");
	}
	if (json_is_string(test))
		list_add(words, value_text(test));
	for (size_t i = 1; i < json_array_size(test); i++)
		list_add(words, value_text(json_array_get(test, i)));
	if (json_array_size(words) > ARRAY_LEN(((struct container_probe *)0)->command))
		service_refuse(s, "healthcheck", "`test` has too many arguments; use CMD-SHELL");
	for (size_t i = 0; i < json_array_size(words) && !s->c->error.code; i++) {
		bool is_secret = has_password(s, value_text(json_array_get(words, i)));

		service_fit_argument(s, "healthcheck", words, i,
				     is_secret ? 0 : sizeof((struct container_pair *)0)->text);
	}
}

static void convert_check(const struct service *s)
{
	static const struct {
		const char *key, *field;
	} periods[] = {{"interval", "interval"},
		       {"timeout", "timeout"},
		       {"start_period", "start-period"},
		       {"start_interval", "start-interval"}};
	json_t *keys = value_at(s->keys, "healthcheck"), *test = value_at(keys, "test");
	json_t *check = compose_keep(s->c, json_object());

	if (strcmp(text_at(keys, "disable"), "true") == 0 || strcmp(value_text(json_array_get(test, 0)), "NONE") == 0) {
		text_put(s->container, "healthcheck", "none");
		return;
	}
	if (json_is_string(test) || json_array_size(test) > 0)
		convert_test(s, test, list_at(check, "command"));
	for (size_t i = 0; i < ARRAY_LEN(periods); i++) {
		int seconds = seconds_of(text_at(keys, periods[i].key));

		if (seconds > 0)
			text_put(check, periods[i].field, compose_format(s->c, "%ds", seconds));
		else if (seconds < 0 && value_at(keys, periods[i].key))
			service_note(s, "healthcheck", "%s is left out; use a duration of at most 24h", periods[i].key);
	}
	if (value_at(keys, "retries"))
		text_put(check, "retries", text_at(keys, "retries"));
	if (json_object_size(check) > 0)
		(void)json_object_set(s->container, "check", check);
}

/* ---- exits ---- */

static bool is_job(const struct service *s, json_t *services)
{
	const char *name;
	json_t *other;

	MEMBERS_FOREACH (services, name, other)
		if (awaits_exit(json_object_get(value_at(other, "depends_on"), s->name)))
			return true;
	return false;
}

/* Unlike under Docker, a failure is retried by default, since a failover does not wait for dependencies. A job
 * that others wait for, such as a migration, is not. */
static void convert_restart(const struct service *s, json_t *services)
{
	json_t *deploy = value_at(s->keys, "deploy.restart_policy");
	const char *text = !deploy                         ? text_at(s->keys, "restart")
			   : value_at(deploy, "condition") ? text_at(deploy, "condition")
							   : "any";
	size_t n = strcspn(text, ":");
	const char *policy = n ? compose_format(s->c, "%.*s", (int)n, text) : is_job(s, services) ? "no" : "on-failure";
	const char *retries = text[n] ? text + n + 1 : text_at(deploy, "max_attempts");

	if (is_one_of(policy, " no false none ")) {
		text_put(s->vm, "on-shutdown", "stop");
	} else if (!is_one_of(policy, " always unless-stopped any on-failure ")) {
		service_refuse(s, "restart", "expected no, always, unless-stopped or on-failure[:RETRIES]");
	} else if (strcmp(policy, "on-failure") == 0 || is_job(s, services)) {
		text_put(s->container, "restart", "on-failure");
		if (retries[0])
			text_put(s->container, "max-retries", retries);
	}
	if (value_at(deploy, "delay") || value_at(deploy, "window"))
		service_note(s, "deploy.restart_policy", "`delay` and `window` are left out");
}

void service_convert_life(const struct service *s, json_t *services)
{
	const char *scale = value_at(s->keys, "scale") ? "scale" : "deploy.replicas";

	if (strcmp(text_at(s->keys, scale), "0") == 0) {
		(void)json_object_set(s->vm, "run", json_false());
		if (!s->lines)
			text_put(value_at(s->vm, "labels"), STACK_SCALE_LABEL, "0");
	} else if (value_at(s->keys, scale) && strcmp(text_at(s->keys, scale), "1") != 0) {
		service_note(s, scale, "one container runs");
	}
	convert_order(s, services);
	convert_check(s);
	convert_restart(s, services);
	if (s->lines && is_job(s, services))
		service_add_line(s, "job", "true");
}
