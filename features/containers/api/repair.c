/* SPDX-License-Identifier: Apache-2.0
 * Boots a container without its program, so that commands and copies reach its files.
 *
 * container.repair says that it boots so, and to which state it returns. Each client holds the repair by repeating its
 * request. The holders are only in the leader's memory: when the last one has left or fallen silent, the leader ends
 * the repair, and a new leader first waits for them to repeat. */
#include "features/containers/api/internal.h"

#include "agent/node/placement.h"

#include "agent/api/objects/controller.h"
#include "agent/api/objects/effects.h"
#include "agent/api/vms/placement.h"

#include <string.h>

#define HOLD_FOR   (90 * USEC_PER_SEC)
#define LOOK_EVERY (10 * USEC_PER_SEC)

struct holder {
	char vm[NAME_BYTES_MAX];
	uint64_t token;
	usec_t until;
};

const struct param params_repair[] = {
	{"name", PARAM_STRING, "a container", .required = true},
	{"holder", PARAM_INTEGER, "a number that the client has chosen; it repeats the request every 30 s",
	 .required = true},
	{"renew", PARAM_BOOLEAN, .help = "only keep a repair that has begun"},
	{"end", PARAM_BOOLEAN, .help = "the client is done; after the last one, the container returns to its state"},
	{0},
};

/* Drops @leaving, which may be NULL, and those that have expired. Returns whether @vm has another. */
static bool is_held(struct containers_state *s, const char *vm, const struct holder *leaving)
{
	struct holder *all = (struct holder *)s->holders.data;
	bool has_any = false;
	size_t kept = 0;

	for (size_t i = 0; i < s->holders.len / sizeof *all; i++) {
		bool is_its = strcmp(all[i].vm, vm) == 0;

		if (clock_boottime() >= all[i].until || (leaving && is_its && all[i].token == leaving->token))
			continue;
		has_any |= is_its;
		all[kept++] = all[i];
	}
	s->holders.len = kept * sizeof *all;
	return has_any;
}

/* ---- the definition ---- */

/* False: it is no container. @ret is "" outside a repair. */
static bool read_repair(struct store *store, const char *vm, char ret[NAME_BYTES_MAX])
{
	struct buf spec = {0};
	struct unpack u = {0};
	const struct msgpack_object *container =
		store_spec(store, "vm", vm, &spec) && unpack_open(&u, spec.data, spec.len) == 0
			? unpack_key(u.root, "container")
			: NULL;
	bool is_container = unpack_is_str(unpack_key(container, "image"));

	if (!unpack_str(unpack_key(container, "repair"), ret, NAME_BYTES_MAX) || strcmp(ret, "no") == 0)
		ret[0] = '\0';
	unpack_free(&u);
	buf_free(&spec);
	return is_container;
}

static void copy_except(const struct msgpack_object *map, const char *skipped, struct pack *p)
{
	const struct msgpack_object *key, *value;
	char name[NAME_BYTES_MAX];

	for (size_t i = 0; unpack_pair(map, i, &key, &value); i++)
		if (!unpack_str(key, name, sizeof name) || strcmp(name, skipped) != 0) {
			pack_copy(p, key);
			pack_copy(p, value);
		}
}

/* The keys keep their order, and `repair` is the last field, so that an apply finds the definition unchanged. */
static void write_repair(struct store *store, const char *vm, const char *repair, struct change *c)
{
	struct command_spec command = {.kind = "vm"};
	const struct msgpack_object *key, *value;
	struct buf stored = {0}, spec = {0};
	struct pack p = {.out = &spec};
	struct unpack u = {0};

	CHECK(store_spec(store, "vm", vm, &stored) && unpack_open(&u, stored.data, stored.len) == 0);
	pack_map(&p);
	for (size_t i = 0; unpack_pair(u.root, i, &key, &value); i++) {
		pack_copy(&p, key);
		if (value != unpack_key(u.root, "container")) {
			pack_copy(&p, value);
			continue;
		}
		pack_map(&p);
		copy_except(value, "repair", &p);
		if (repair)
			pack_kv_str(&p, "repair", repair);
		pack_end(&p);
	}
	pack_end(&p);
	text_fit(command.name, sizeof command.name, vm);
	command.spec = (struct message_bin){spec.data, spec.len};
	change_add(c, &command_spec_type, &command);
	unpack_free(&u);
	buf_free(&stored);
	buf_free(&spec);
}

static void add_boot(const struct store_vm *vm, bool run, struct change *c)
{
	struct command_vm_restart restart = {0};
	struct command_vm_want want = {.run = run};

	memcpy(restart.name, vm->spec.name, sizeof restart.name);
	memcpy(want.name, vm->spec.name, sizeof want.name);
	if (run && vm->spec.run)
		change_add(c, &command_vm_restart_type, &restart);
	else if (run != vm->spec.run)
		change_add(c, &command_vm_want_type, &want);
}

/* One that was stopped meanwhile stays so. */
static void add_end(struct api *api, const struct store_vm *vm, const char *repair, struct change *c)
{
	write_repair(api->store, vm->spec.name, NULL, c);
	add_boot(vm, vm->spec.run && strcmp(repair, "running") == 0, c);
}

static bool awaits_completion(struct store *store, const char *vm, const char *job)
{
	const struct msgpack_object *jobs = NULL;
	char name[NAME_BYTES_MAX];
	struct buf spec = {0};
	struct unpack u = {0};
	bool awaits = false;

	if (store_spec(store, "vm", vm, &spec) && unpack_open(&u, spec.data, spec.len) == 0)
		jobs = unpack_key(unpack_key(u.root, "placement"), "after-completed");
	for (size_t i = 0; unpack_str(unpack_at(jobs, i), name, sizeof name); i++)
		awaits |= strcmp(name, job) == 0;
	unpack_free(&u);
	buf_free(&spec);
	return awaits;
}

/* The end of a repair is an ordinary stop, which they would take for the job's success. */
static void stop_waiting_dependents(struct api *api, const struct store_vm *job, struct change *c)
{
	size_t n;
	const struct store_vm *vms = node_vms(api->node, &n);

	for (size_t i = 0; !job->spec.run && i < n; i++)
		if (vms[i].spec.run && !vms[i].owner && strcmp(job->reason, REASON_COMPLETED) != 0 &&
		    awaits_completion(api->store, vms[i].spec.name, job->spec.name))
			add_boot(&vms[i], false, c);
}

/* ---- the method ---- */

static bool flag_in(const struct msgpack_object *params, const char *key)
{
	bool value = false;

	return unpack_bool(unpack_key(params, key), &value) && value;
}

static int begin(struct api *api, const struct msgpack_object *params, const struct store_vm *vm, struct change *c,
		 struct err *e)
{
	if (store_site_role(api->store, vm->spec.name) >= SITE_LEAVING &&
	    store_site_role(api->store, vm->spec.name) != SITE_TESTING)
		return err_set(e, PROTO_E_CONFLICT, "VM '%s' is a standby; repair it at its active site",
			       vm->spec.name);
	if (!vm->spec.run && vm->owner)
		return err_set(e, PROTO_E_NOT_YET, "VM '%s' is still stopping", vm->spec.name);
	if (placement_admit_start(api, params, c, e) < 0)
		return e->code;
	write_repair(api->store, vm->spec.name, vm->spec.run ? "running" : "stopped", c);
	stop_waiting_dependents(api, vm, c);
	add_boot(vm, true, c);
	effect_add(c->effects, vm->spec.run ? EFFECT_RESTART : EFFECT_START, "vm", vm->spec.name,
		   "boots without its program");
	return 0;
}

int method_vm_repair(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e)
{
	struct holder holder = {.until = clock_boottime() + HOLD_FOR};
	struct containers_state *s = containers_state(api);
	const struct store_vm *vm;
	char repair[NAME_BYTES_MAX];
	bool has_others;

	(void)unpack_str(unpack_key(params, "name"), holder.vm, sizeof holder.vm);
	(void)unpack_u64(unpack_key(params, "holder"), &holder.token);
	vm = node_find_vm(api->node, holder.vm);
	if (!vm || vm->deleting)
		return err_set(e, PROTO_E_NOT_FOUND, "VM '%s' not found (kedge vm ls)", holder.vm);
	if (!read_repair(api->store, holder.vm, repair))
		return err_set(e, PROTO_E_INVALID, "VM '%s' is not a container", holder.vm);
	has_others = is_held(s, holder.vm, c->effects ? NULL : &holder);
	if (flag_in(params, "end")) {
		if (repair[0] && !has_others)
			add_end(api, vm, repair, c);
		return 0;
	}
	if (!c->effects && s->holders.len < VMS_MAX * sizeof holder)
		buf_append(&s->holders, &holder, sizeof holder);
	return (repair[0] && vm->spec.run) || flag_in(params, "renew") ? 0 : begin(api, params, vm, c, e);
}

/* ---- abandoned repairs ---- */

static void ended_cb(void *, int, const struct store_result *)
{
}

/* Returns whether any container is in repair. One is ended at a time. */
static bool end_abandoned(struct api *api, struct containers_state *s)
{
	size_t n;
	const struct store_vm *vms = node_vms(api->node, &n);
	bool has_any = false;

	for (const struct store_vm *vm = vms; vm < vms + n; vm++) {
		const struct resource_key key = resource_key("vm", vm->spec.name);
		char repair[NAME_BYTES_MAX];
		struct change c = {0};

		if (!vm->spec.kernel[0] || vm->deleting || !read_repair(api->store, key.name, repair) || !repair[0] ||
		    store_site_role(api->store, key.name) == SITE_STANDBY)
			continue;
		has_any = true;
		if (is_held(s, key.name, NULL))
			continue;
		add_end(api, vm, repair, &c);
		controller_add_event(&c, &key, "the repair has ended, because its client is gone");
		(void)controller_propose(api, &key, &c, ended_cb, NULL);
		break;
	}
	return has_any;
}

void repair_step(struct api *api)
{
	struct containers_state *s = containers_state(api);
	usec_t now = clock_boottime();

	if (!node_leads(api->node) || !s->leads_since)
		s->leads_since = now;
	if (now < s->leads_since + HOLD_FOR || now < s->next_repairs || s->unrepaired_at == store_changes(api->store))
		return;
	s->next_repairs = now + LOOK_EVERY;
	if (!end_abandoned(api, s))
		s->unrepaired_at = store_changes(api->store);
}
