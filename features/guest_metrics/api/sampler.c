/* SPDX-License-Identifier: Apache-2.0
 * Decides when the guests of this node are sampled, and answers vm.inside.
 *
 * A guest is sampled every minute, and more often just after its boot or while a file system fills quickly. A request
 * brings the next sample forward, and waits for it.
 *
 * qemu-guest-agent has no command for memory, and logs each program that it runs and each file that it opens, which
 * would make an idle guest write to its disk. So /proc/meminfo is opened once and read again. Handles are numbered
 * again at each boot, and a stale one could be that of a user's copy, so a handle is used only during the boot that has
 * it. */
#include "features/guest_metrics/api/internal.h"

#include "agent/api/requests/ctl_internal.h"
#include "agent/api/objects/observations.h"
#include "agent/api/requests/scope.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define STEP_EVERY   (20 * USEC_PER_MS) /* the exchange with the core wakes both loops */
#define LOOK_EVERY   USEC_PER_SEC
#define USUAL_PAUSE  (60 * USEC_PER_SEC)
#define SHORT_PAUSE  (10 * USEC_PER_SEC)
#define YOUNG_FOR    (120 * USEC_PER_SEC)
#define FILLS_WITHIN (600 * USEC_PER_SEC)
#define OPEN_EVERY   (86400 * USEC_PER_SEC) /* while that fails, as on Windows */
#define REQUEST_GAP  (500 * USEC_PER_MS)    /* viewers cannot keep an agent busy */
#define REQUEST_WAIT (7 * USEC_PER_SEC)     /* longer than an agent may take for one command */

enum { OS, FILE_SYSTEMS, OPEN_OR_SEEK };

/* ---- asking ---- */

static bool is_container(struct api *api, const struct store_vm *vm)
{
	struct buf spec = {0};
	struct unpack u;
	bool has_image;

	(void)store_spec(api->store, "vm", vm->spec.name, &spec);
	has_image = unpack_is_str(unpack_key(unpack_key(kind_open(&u, &spec), "container"), "image"));
	unpack_free(&u);
	buf_free(&spec);
	return has_image;
}

KEDGE_PRINTF(2, 3) static void add_command(struct probe *p, const char *fmt, ...)
{
	va_list ap;

	CHECK(p->n_commands < PROBE_COMMANDS_MAX);
	va_start(ap, fmt);
	(void)vsnprintf(p->commands[p->n_commands++], sizeof *p->commands, fmt, ap);
	va_end(ap);
}

static void add_commands(struct api *api, const struct store_vm *vm, const struct subject *s, struct probe *p)
{
	long long handle = s->meminfo;

	add_command(p, "{\"execute\":\"guest-get-osinfo\"}");
	add_command(p, "{\"execute\":\"guest-get-fsinfo\"}");
	if (is_container(api, vm)) {
		add_command(p, "{\"execute\":\"kedge-get-memory\"}");
	} else if (handle >= 0) {
		add_command(
			p,
			"{\"execute\":\"guest-file-seek\",\"arguments\":{\"handle\":%lld,\"offset\":0,\"whence\":0}}",
			handle);
		add_command(p, "{\"execute\":\"guest-file-read\",\"arguments\":{\"handle\":%lld,\"count\":16384}}",
			    handle);
	} else if (s->booted && clock_boottime() >= s->next_open) {
		add_command(p, "{\"execute\":\"guest-file-open\",\"arguments\":{\"path\":\"/proc/meminfo\"}}");
	}
}

static void follow_boot(struct api *api, const struct store_vm *vm, struct subject *s, usec_t now)
{
	struct guest_record guest = {0};

	(void)store_guest(api->store, vm->spec.uuid, &guest);
	if (s->gen == vm->gen && s->booted == guest.booted)
		return;
	s->gen = vm->gen;
	s->booted = guest.booted;
	s->first_seen = now;
	s->meminfo = -1;
	s->next_open = 0;
}

static bool is_awaited(const struct guest_metrics *all, const struct store_vm *vm, const struct subject *s)
{
	for (const struct waiter *w = all->waiters; w; w = w->next)
		if (w->asked > s->last_probe && strcmp(w->vm, vm->spec.name) == 0)
			return true;
	return false;
}

/* The guest of an isolated VM is evidence, and is left alone. */
static void consider(struct api *api, const struct store_vm *vm, struct probe *p, usec_t now)
{
	struct subject *s = samples_find(api, vm->spec.uuid, true);
	bool is_silent = observations_judge(api, vm).state == GUEST_NOT_RESPONDING;
	bool is_urgent = is_silent != s->has_console || is_awaited(guest_metrics_of(api), vm, s);

	if (!s->next_probe)
		s->next_probe = now + SHORT_PAUSE;
	if (s->is_probed || now < (is_urgent ? s->last_probe + REQUEST_GAP : s->next_probe))
		return;
	follow_boot(api, vm, s, now);
	*p = (struct probe){.state = PROBE_NEW, .gen = vm->gen, .wants_console = is_silent};
	memcpy(p->vm, vm->spec.name, sizeof p->vm);
	text_fit(p->uuid, sizeof p->uuid, vm->spec.uuid);
	if (!store_is_isolated(api->store, vm->spec.name) && !migration_is_active(&vm->migration))
		add_commands(api, vm, s, p);
	s->is_probed = true;
	s->has_console = is_silent;
	s->last_probe = now;
}

/* False: some guests were not considered, because all probes are in use. */
static bool start_probes(struct api *api, usec_t now)
{
	struct guest_metrics *all = guest_metrics_of(api);
	size_t n, at = 0;
	const struct store_vm *vms = node_vms(api->node, &n);

	for (const struct store_vm *vm = vms; vm < vms + n; vm++) {
		if (vm->owner != api->self || !vm->spec.run || vm->is_export)
			continue;
		if (!all->probes)
			all->probes = xcalloc(PROBES_MAX, sizeof *all->probes);
		while (at < PROBES_MAX && all->probes[at].state != PROBE_FREE)
			at++;
		if (at == PROBES_MAX)
			return false;
		consider(api, vm, &all->probes[at], now);
	}
	return true;
}

/* ---- the responses ---- */

static bool fills_quickly(const struct guest_sample *before, const struct guest_sample *after, usec_t elapsed)
{
	for (size_t i = 0; i < after->n_file_systems; i++) {
		const struct file_system *fs = &after->file_systems[i], *old = sample_file_system(before, fs->mount);

		if (old && fs->used_bytes > old->used_bytes &&
		    (double)(fs->used_bytes - old->used_bytes) * (double)FILLS_WITHIN >
			    (double)(fs->total_bytes - fs->used_bytes) * (double)elapsed)
			return true;
	}
	return false;
}

/* True: the file has just been opened. */
static bool follow_handle(const struct probe *p, struct subject *s, usec_t now)
{
	bool has_opened = strstr(p->commands[OPEN_OR_SEEK], "guest-file-open") != NULL;

	if (p->n_answered <= OPEN_OR_SEEK || !p->responses[FILE_SYSTEMS]) /* its file systems may be frozen */
		return false;
	if (has_opened) {
		s->meminfo = sample_read_handle(p->responses[OPEN_OR_SEEK]);
		s->next_open = s->meminfo < 0 ? now + OPEN_EVERY : now + USUAL_PAUSE;
	} else if (!p->responses[OPEN_OR_SEEK]) {
		s->meminfo = -1; /* the agent was restarted */
	}
	return has_opened && s->meminfo >= 0;
}

static void finish(struct api *api, const struct probe *p, usec_t now)
{
	struct subject *s = samples_find(api, p->uuid, true);
	struct guest_sample sample = {0};
	bool is_hurried = now < s->first_seen + YOUNG_FOR, had_console = s->sample && s->sample->console[0];

	sample_read_os(p->responses[OS], &sample);
	sample_read_file_systems(p->responses[FILE_SYSTEMS], s->sample, &sample);
	if (p->n_answered > OPEN_OR_SEEK)
		sample_read_memory(p->responses[p->n_answered - 1], &sample);
	sample_read_console(p->tail, p->tail_bytes, &sample);
	is_hurried |= fills_quickly(s->sample, &sample, now - s->sampled);
	s->is_probed = false;
	s->next_probe = now + (is_hurried ? SHORT_PAUSE : USUAL_PAUSE);
	if (follow_handle(p, s, now))
		s->next_probe = s->last_probe = 1; /* requests wait for the memory too */
	if (sample.os[0] || sample.console[0] || had_console)
		samples_publish(api, p->uuid, &sample);
}

/* ---- requests ---- */

struct inside_row {
	usec_t time;
	struct guest_sample sample;
};

#define S struct inside_row
static const struct result_key vm_inside_keys[] = {
	{"time", RESULT_TIME | OR_NULL, FROM(time), .help = "of the sample"},
	{"", RESULT_KEYS, FROM(sample), .of = &sample_result},
	{0},
};
#undef S
const struct result vm_inside_result = {"VmInside", vm_inside_keys};

static void respond(struct api *api, struct request *r, const struct store_vm *vm)
{
	const struct guest_sample *sample = vm ? guest_metrics_sample(api, vm) : NULL;
	bool may_see_console =
		vm && scope_check(api, &r->who, VERB_OPERATE, "vm", vm->spec.name, &(struct err){0}) == 0;
	struct buf result = {0};
	struct inside_row row = {0};

	if (sample)
		row = (struct inside_row){clock_cluster() -
						  (clock_boottime() - samples_find(api, vm->spec.uuid, true)->sampled),
					  *sample};
	if (!may_see_console)
		row.sample.console[0] = '\0';
	result_encode(&vm_inside_result, &row, &result);
	ctl_answer(r, 0, NULL, &result);
	buf_free(&result);
}

static void answer_waiters(struct api *api, usec_t now)
{
	for (struct waiter **at = &guest_metrics_of(api)->waiters, *w; (w = *at);) {
		const struct store_vm *vm = node_find_vm(api->node, w->vm);
		const struct subject *s = vm && vm->spec.run ? samples_find(api, vm->spec.uuid, true) : NULL;

		if (s && now < w->asked + REQUEST_WAIT && (s->is_probed || s->last_probe < w->asked)) {
			at = &w->next;
			continue;
		}
		*at = w->next;
		respond(api, w->request, vm);
		free(w);
	}
}

void method_vm_inside(struct api *api, struct request *r)
{
	struct guest_metrics *all = guest_metrics_of(api);
	struct waiter *w = xcalloc(1, sizeof *w);
	bool is_fresh = false;

	(void)unpack_str(unpack_key(r->params, "name"), w->vm, sizeof w->vm);
	(void)unpack_bool(unpack_key(r->params, "fresh"), &is_fresh);
	if (!is_fresh || all->is_closed || !node_lease_valid(api->node)) {
		respond(api, r, node_find_vm(api->node, w->vm));
		free(w);
		return;
	}
	w->request = r;
	w->asked = clock_boottime();
	w->next = all->waiters;
	all->waiters = w;
}

/* ---- the step ---- */

static void run_probes(struct api *api)
{
	struct probe *probes = guest_metrics_of(api)->probes;
	bool is_busy = false;

	for (size_t i = 0; i < PROBES_MAX && probes; i++)
		is_busy |= probes[i].state != PROBE_FREE;
	if (!is_busy)
		return;
	probes_exchange(api);
	for (size_t i = 0; i < PROBES_MAX; i++)
		if (probes[i].state == PROBE_DONE) {
			finish(api, &probes[i], clock_boottime());
			probe_release(&probes[i]);
		}
}

/* Without a lease, the record may not show a guest's latest boot. */
bool guest_metrics_step(struct api *api)
{
	struct guest_metrics *all = guest_metrics_of(api);
	usec_t now = clock_boottime();

	if (all->is_closed || now < all->next_step)
		return false;
	all->next_step = now + STEP_EVERY;
	if (now >= all->next_look || all->waiters) {
		samples_expire(api, now);
		if (!node_lease_valid(api->node) || start_probes(api, now))
			all->next_look = now + LOOK_EVERY;
	}
	run_probes(api);
	answer_waiters(api, now);
	return false;
}

void guest_metrics_close(struct api *api)
{
	guest_metrics_of(api)->is_closed = true;
	answer_waiters(api, USEC_INFINITY);
}
