/* SPDX-License-Identifier: Apache-2.0
 * Checks the health of a started VM. For a container, it asks the guest's kedge-init how the programs are doing. */
#include "features/backup/liveness.h"

#include "agent/node/placement.h"
#include "base/mask.h"

#include <errno.h>
#include <jansson.h>
#include <stdio.h>
#include <string.h>

#define STAYS_UP (5 * USEC_PER_SEC) /* a program that cannot read its data usually exits within this time */

static int refresh_cb(struct task *t, void *arg)
{
	struct store *store = t->backups->config.store;
	struct liveness *v = arg;
	struct buf stored = {0};
	struct unpack u = {0};
	struct store_vm vm;

	if (!store_vm(store, v->vm, &vm))
		return err_set(&t->error, -EINVAL, "VM '%s' was deleted", v->vm);
	if (vm.gen != v->gen)
		v->up_since = 0;
	v->gen = vm.gen;
	v->owner = vm.owner;
	v->is_wanted = vm.spec.run;
	v->has_completed = !vm.spec.run && strcmp(vm.reason, REASON_COMPLETED) == 0;
	v->is_container = unpack_key(definition_open_spec(store, "vm", v->vm, &stored, &u), "container") != NULL;
	if (!vm.spec.run || !v->problem[0])
		text_fit(v->problem, sizeof v->problem, vm.reason[0] ? vm.reason : "it has not started");
	unpack_free(&u);
	buf_free(&stored);
	return 0;
}

int liveness_refresh(struct task *t, struct liveness *v)
{
	return task_call(t, refresh_cb, v);
}

/* Sends @command to the guest's kedge-init. Returns the parsed response, which the caller releases, or NULL on
 * failure. */
static json_t *ask_init(struct task *t, const struct liveness *v, const char *command)
{
	const struct msgpack_object *result = NULL;
	char request[NAME_BYTES_MAX], answer[32 << 10];

	(void)snprintf(request, sizeof request, "{\"execute\":\"%s\"}", command);
	if (task_request(t, t->backups->config.drill_caller, "vm.agent",
			 ARGS(ARG_STR("name", v->vm), ARG_STR("command", request)), &result) < 0 ||
	    !unpack_str(unpack_key(result, "answer"), answer, sizeof answer))
		return NULL;
	return json_loads(answer, 0, NULL);
}

static const char *text_at(const json_t *object, const char *key)
{
	const char *text = json_string_value(json_object_get(object, key));

	return text ? text : "";
}

/* Writes to v->problem which of the container's services is unhealthy, and why. */
static void explain(struct task *t, struct liveness *v, const char *health)
{
	json_t *response = ask_init(t, v, "kedge-services"), *service;
	size_t i;

	(void)snprintf(v->problem, sizeof v->problem, "its health is %.20s", health);
	json_array_foreach(json_object_get(response, "return"), i, service)
	{
		const char *name = text_at(service, "name"), *output = text_at(service, "check-output");

		if (strcmp(text_at(service, "health"), "healthy") == 0)
			continue;
		(void)snprintf(v->problem, sizeof v->problem, "%.30s is %.12s and %.12s%s%.60s", name[0] ? name : "it",
			       text_at(service, "state"), text_at(service, "health"), output[0] ? ": " : "", output);
		break;
	}
	mask_text(v->problem, "");
	json_decref(response);
}

/* kedge-health fails if the container has no health check, which looks like an unresponsive guest. After such a
 * failure, kedge-ping tells the two cases apart. */
bool liveness_is_healthy(struct task *t, struct liveness *v)
{
	bool runs = v->owner && v->is_wanted;
	json_t *verdict = runs ? ask_init(t, v, "kedge-health") : NULL;
	json_t *response = verdict || !runs ? verdict : ask_init(t, v, "kedge-ping");
	const char *health = text_at(verdict, "return");
	bool is_healthy = verdict ? strcmp(health, "healthy") == 0 : !v->has_check;

	if (!response) {
		if (v->up_since && v->is_wanted)
			text_fit(v->problem, sizeof v->problem, "its program keeps ending");
		v->up_since = 0;
		return v->has_completed;
	}
	v->has_responded = true;
	v->has_check |= verdict != NULL;
	if (!v->up_since)
		v->up_since = clock_boottime();
	if (verdict && !is_healthy)
		explain(t, v, health);
	json_decref(response);
	return is_healthy && clock_boottime() >= v->up_since + STAYS_UP;
}

bool liveness_dependency(const struct msgpack_object *spec, size_t i, struct dependency *ret)
{
	static const char *const conditions[] = {"after", "after-healthy", "after-completed"};

	for (size_t k = 0; k < ARRAY_LEN(conditions); k++) {
		const struct msgpack_object *names = unpack_key(unpack_key(spec, "placement"), conditions[k]);

		ret->needs_health = k > 0;
		if (i < unpack_count(names))
			return unpack_str(unpack_at(names, i), ret->vm, sizeof ret->vm);
		i -= unpack_count(names);
	}
	return false;
}
