/* SPDX-License-Identifier: Apache-2.0
 * Validates a VM's ha.check and converts it for the node that runs the VM. */
#include "agent/api/vms/health_check.h"

#include "agent/api/apply/declared_volumes.h"
#include "agent/api/apply/spec.h"
#include "agent/node/node.h"
#include "store/vms/boot_once.h"

#include <stdio.h>
#include <string.h>

#define HTTP_PORT         80
#define IMAGE_QUERY_EVERY (5 * USEC_PER_SEC)
#define IMAGE_BOOT_MAX    (120 * USEC_PER_SEC) /* until kedge-init responds */
#define IMAGE_FAILURES    3

static_assert(NODE_CHECK_PASSED == HEALTH_PASSED, "the start order reads this result");
static_assert(CHECK_PATH_BYTES_MAX == HEALTH_PATH_BYTES_MAX, "a path is never truncated");

static enum health_type type_of(const struct vm_check *check)
{
	static const char *const names[] = {[HEALTH_AGENT] = "agent", [HEALTH_TCP] = "tcp", [HEALTH_HTTP] = "http"};

	for (size_t i = HEALTH_AGENT; i < ARRAY_LEN(names); i++)
		if (strcmp(check->type, names[i]) == 0)
			return (enum health_type)i;
	return HEALTH_NONE;
}

static bool is_request_path(const char *path)
{
	for (const unsigned char *c = (const unsigned char *)path; *c; c++)
		if (*c <= ' ' || *c > '~')
			return false;
	return path[0] == '/';
}

const char *health_check_validate(const struct vm_spec *vm)
{
	const struct vm_check *check = &vm->ha.check;
	enum health_type type = type_of(check);

	if (check->path[0] && type != HEALTH_HTTP)
		return "path requires type: http";
	if (check->host[0] && type != HEALTH_HTTP)
		return "host requires type: http";
	if (check->path[0] && !is_request_path(check->path))
		return "path must start with / and be percent-encoded; the host is always the guest";
	if (type == HEALTH_NONE || type == HEALTH_AGENT)
		return check->port ? "port requires type: tcp or http" : NULL;
	if (type == HEALTH_TCP && check->port == 0)
		return "type: tcp requires a port";
	return vm->n_networks == 0 ? "the VM has no NIC; add one or use type: agent" : NULL;
}

/* The guest applies the image's own intervals and retries. What a restored disk declares is not known. */
static void use_image_check(struct store *store, const char *vm, const struct vm_container *c, struct health_check *ret)
{
	struct command_image_declaration declaration = {.has_check = true};
	bool is_known = c->check.n_command > 0 || declared_by_root(store, vm, c, &declaration);

	if (container_is_layered(c)) /* its kedge-init also reports on a program without a check */
		is_known = declaration.has_check = true;
	if ((strcmp(c->healthcheck, "none") == 0 && c->n_services == 0) || (is_known && !declaration.has_check))
		return;
	ret->type = HEALTH_IMAGE;
	ret->is_optional = !is_known;
	ret->interval = is_known ? IMAGE_QUERY_EVERY : ret->interval;
	ret->start_period = is_known ? IMAGE_BOOT_MAX : 0;
	ret->failures = strcmp(c->healthcheck, "restart") == 0 ? IMAGE_FAILURES : 0;
}

/* An isolated guest would fail its check, and a restart would destroy the evidence in its memory. A
 * rescue system would fail it too. */
void health_check_of(struct store *store, const char *vm, struct health_check *ret)
{
	struct vm_spec spec;
	const struct vm_check *check = &spec.ha.check;
	bool is_exempt = store_is_isolated(store, vm) || store_boot_once(store, vm).has_begun;

	spec_of_vm(store, vm, &spec);
	*ret = (struct health_check){.type = is_exempt ? HEALTH_NONE : type_of(check),
				     .port = check->port ? (uint16_t)check->port : HTTP_PORT,
				     .interval = check->interval,
				     .timeout = check->timeout,
				     .start_period = check->start_period,
				     .failures = check->failures};
	memcpy(ret->host, check->host, sizeof ret->host);
	(void)snprintf(ret->path, sizeof ret->path, "%s", check->path[0] ? check->path : "/");
	if (spec.container.image[0] && !check->type[0] && !is_exempt)
		use_image_check(store, vm, &spec.container, ret);
	if (container_is_in_repair(&spec.container)) { /* nothing serves, and nothing must restart it */
		ret->type = HEALTH_IMAGE;
		ret->start_period = IMAGE_BOOT_MAX;
		ret->failures = 0;
	}
}
