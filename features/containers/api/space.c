/* SPDX-License-Identifier: Apache-2.0
 * Asks the containers on this node which of their disks are short of space, and tells the leader.
 *
 * Guests belong to the core loop, so a probe passes between the loops: the service loop owns it while it is IDLE or
 * ANSWERED, and the core loop while it is ASKED. A guest names only its own disks, and the leader chooses their size.
 */
#include "features/containers/api/internal.h"

#include "agent/host/guests.h"
#include "base/derive.h"

#include <jansson.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define PROBE_EVERY    (3 * USEC_PER_SEC)
#define RESPONSE_BYTES 2048

enum { IDLE, ASKED, ANSWERED };

struct space_probe {
	struct space_probe *next;
	char vm[NAME_BYTES_MAX];
	uint64_t gen, stamp, limit;
	bool is_here;
	_Atomic int state;
	char response[RESPONSE_BYTES];
	uint32_t reported; /* the checksum of the last response that was passed on */
	usec_t reported_at;
};

uint64_t space_limit(struct store *store, const char *vm)
{
	struct buf spec = {0};
	struct unpack u = {0};
	uint64_t limit = 0;

	if (store_spec(store, "vm", vm, &spec) && unpack_open(&u, spec.data, spec.len) == 0)
		(void)unpack_u64(unpack_key(unpack_key(u.root, "container"), "disk-limit"), &limit);
	unpack_free(&u);
	buf_free(&spec);
	return limit;
}

/* ---- on the core loop ---- */

static void response_cb(void *probe, const char *response, int, const char *)
{
	struct space_probe *p = probe;

	CHECK(p->state == ASKED);
	text_fit(p->response, sizeof p->response, response ? response : "");
	p->state = ANSWERED;
}

static void ask_cb(void *core_api, void *first)
{
	struct guests *guests = ((struct api *)core_api)->guests;

	for (struct space_probe *p = first; p && guests; p = p->next) {
		char command[96];

		if (p->state != IDLE || !p->limit || !p->is_here)
			continue;
		(void)snprintf(command, sizeof command, "{\"execute\":\"kedge-space\",\"arguments\":{\"limit\":%llu}}",
			       (unsigned long long)p->limit);
		p->state = ASKED;
		if (!guests_call_agent(guests, p->vm, p->gen, command, response_cb, p))
			p->state = IDLE;
	}
}

/* ---- on the service loop ---- */

static void report(struct api *api, struct space_probe *p)
{
	uint32_t sum = crc32c(0, p->response, strlen(p->response));
	json_t *response, *disks;

	if (sum == p->reported && clock_boottime() < p->reported_at + SHORTAGE_REPORT_EVERY)
		return;
	p->reported = sum;
	p->reported_at = clock_boottime();
	response = json_loads(p->response, 0, NULL);
	disks = json_object_get(response, "return");
	for (size_t i = 0; i < json_array_size(disks) && i < VM_DISKS_MAX; i++) {
		const char *serial = json_string_value(json_object_get(json_array_get(disks, i), "serial"));
		json_int_t size = json_integer_value(json_object_get(json_array_get(disks, i), "size"));
		char volume[NAME_BYTES_MAX];

		if (serial && name_is_valid(serial) && name_of_disk(p->vm, serial, volume))
			call_change(
				api_caller(api), "volume.short",
				ARGS(ARG_STR("name", volume), ARG_STR("vm", p->vm), ARG_U64("size", (uint64_t)size)),
				NULL, NULL);
	}
	json_decref(response);
}

static struct space_probe *probe_of(struct containers_state *s, const char *vm)
{
	struct space_probe *p = s->probes;

	while (p && strcmp(p->vm, vm) != 0)
		p = p->next;
	if (p)
		return p;
	p = xcalloc(1, sizeof *p);
	text_fit(p->vm, sizeof p->vm, vm);
	p->stamp = UINT64_MAX;
	p->next = s->probes;
	return s->probes = p;
}

/* Returns whether any has disks that grow. */
static bool list_guests(struct api *api, struct containers_state *s)
{
	size_t n;
	const struct store_vm *vms = node_vms(api->node, &n);
	bool has_any = false;

	for (const struct store_vm *vm = vms; vm < vms + n; vm++) {
		struct space_probe *p =
			vm->owner == api->self && vm->spec.kernel[0] ? probe_of(s, vm->spec.name) : NULL;

		if (!p)
			continue;
		if (p->stamp != store_vm_stamp(api->store, p->vm))
			p->limit = space_limit(api->store, p->vm);
		p->stamp = store_vm_stamp(api->store, p->vm);
		p->gen = vm->gen;
		p->is_here = true;
		has_any |= p->limit > 0;
	}
	return has_any;
}

static void forget_others(struct containers_state *s)
{
	for (struct space_probe **at = &s->probes, *p; (p = *at);)
		if (p->is_here || p->state == ASKED) {
			at = &p->next;
		} else {
			*at = p->next;
			free(p);
		}
}

void space_step(struct api *api)
{
	struct containers_state *s = containers_state(api);

	for (struct space_probe *p = s->probes; p; p = p->next)
		if (p->state == ANSWERED) {
			report(api, p);
			p->state = IDLE;
		}
	if (clock_boottime() < s->next_probes)
		return;
	s->next_probes = clock_boottime() + PROBE_EVERY;
	for (struct space_probe *p = s->probes; p; p = p->next)
		p->is_here = false;
	if (list_guests(api, s))
		api_call_core(api, ask_cb, s->probes);
	forget_others(s);
}

static void cancel_cb(void *core_api, void *first)
{
	struct guests *guests = ((struct api *)core_api)->guests;

	for (const struct space_probe *p = first; p && guests; p = p->next)
		guests_cancel_calls(guests, p);
}

void space_free(struct api *api)
{
	struct containers_state *s = containers_state(api);

	if (s->probes)
		api_call_core(api, cancel_cb, s->probes);
	for (struct space_probe *p; (p = s->probes); free(p))
		s->probes = p->next;
	s->next_probes = USEC_INFINITY;
}
