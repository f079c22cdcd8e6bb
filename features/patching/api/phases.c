/* SPDX-License-Identifier: Apache-2.0
 * The phases of a run. Each returns the next one, PROTO_E_NOT_YET, or the error that stops the run. */
#include "features/patching/api/patching.h"

#include "agent/node/shutdown.h"
#include "base/codec.h"
#include "features/load_balancers/api/services.h"
#include "features/scans/api/guest.h"
#include "store/vms/protect.h"

#include <stdio.h>
#include <string.h>
#include <time.h>

#define AGENT_PATIENCE (120 * USEC_PER_SEC) /* for a guest that may have none */
#define REPORT_DELAY   (3 * USEC_PER_SEC)   /* from a probe to the leader */
#define WINDOW_CLOSED  "the window has closed"
#define NO_SPARE       "no other backend of its load balancer is up"

void patch_enter(struct patch_status *s, enum patch_phase phase)
{
	s->phase = phase;
	s->token = random_u64() | 1;
	if (s->error[0]) /* both would exceed RESOURCE_STATUS_BYTES_MAX */
		s->first_failure[0] = '\0';
	if (phase <= PATCH_CHOOSING || phase == PATCH_PRUNING || phase == PATCH_DISCARDING)
		s->is_drained = s->was_serving = false;
}

static void add_event(struct patch_step *s, const char *what, const char *detail)
{
	controller_add_event(&s->change, &s->key, "vm %s: %s%s", s->status->vm, what, detail);
}

static int wait_for(const struct patch_step *s, const char *text)
{
	return err_set(&s->run->delay, PROTO_E_NOT_YET, "%s", text);
}

/* ---- before the update ---- */

static bool is_open(const struct patch_step *s)
{
	return holds_ask(s->api, ACTOR_PATCH, NULL, s->spec->window, &(struct err){0}) != HOLD_WINDOW;
}

/* The VM starts over, but only once: it may never fit into the window. */
static int postpone(struct patch_step *s, const char *why, struct err *e)
{
	struct patch_status *t = s->status;
	uint64_t hash = fnv64(FNV64_START, t->vm, strlen(t->vm));

	if (t->postponed == hash)
		return err_set(e, PROTO_E_TIMED_OUT, "%s, and it was postponed before", why);
	add_event(s, "postponed, because ", why);
	t->postponed = hash;
	memcpy(t->vm, t->previous, sizeof t->vm);
	return PATCH_CHOOSING;
}

static int in_window(struct patch_step *s, enum patch_phase next, struct err *e)
{
	return is_open(s) ? (int)next : postpone(s, WINDOW_CLOSED, e);
}

static int conclude(struct patch_step *s, struct err *e)
{
	struct patch_status *t = s->status;

	if (t->failed > 0) {
		(void)snprintf(t->error, sizeof t->error, "%s (%u failed, %u patched, %u up to date, %u incomplete)",
			       t->first_failure, (unsigned)t->failed, (unsigned)t->patched, (unsigned)t->current,
			       (unsigned)t->incomplete);
		controller_add_event(&s->change, &s->key, "finished with failures: %s", t->error);
		return PATCH_FAILED;
	}
	if (patch_check_selection(s->api, s->spec, e) < 0)
		return e->code;
	if (t->patched + t->current + t->incomplete == 0)
		return err_set(e, PROTO_E_CONFLICT, "all its VMs were skipped (kedge events)");
	controller_add_event(&s->change, &s->key, "finished: %u patched, %u up to date, %u skipped, %u incomplete",
			     (unsigned)t->patched, (unsigned)t->current, (unsigned)t->skipped, (unsigned)t->incomplete);
	return PATCH_DONE;
}

static int choose(struct patch_step *s, struct err *e)
{
	const struct store_vm *vm = patch_next_vm(s->api, s->spec, s->status->vm);
	struct store_resource row;
	enum hold hold;

	if (!vm)
		return conclude(s, e);
	hold = holds_ask(s->api, ACTOR_PATCH, vm, s->spec->window, &s->run->delay);
	s->run->is_held = hold != HOLD_NONE;
	if (hold > HOLD_WINDOW && !s->status->postponed)
		s->status->postponed = PATCH_WAS_HELD;
	if (hold != HOLD_NONE)
		return PROTO_E_NOT_YET;
	(void)store_resource(s->api->store, "vm", vm->spec.name, &row);
	memcpy(s->status->previous, s->status->vm, sizeof s->status->previous);
	memcpy(s->status->vm, vm->spec.name, sizeof s->status->vm);
	s->status->uid = row.uid;
	s->status->snapshot[0] = '\0';
	if (!patch_obstacle(s->api, vm))
		return PATCH_CHECKING;
	add_event(s, "skipped, because it is ", patch_obstacle(s->api, vm));
	s->status->skipped++;
	return PATCH_CHOOSING;
}

static int check_health(const struct patch_step *s)
{
	const struct peer_wait report = node_report_of(s->api->node, s->vm->owner, s->status->vm);

	if (!s->vm->owner || s->vm->end_gen >= s->vm->gen || report.gen != s->vm->gen || report.check == HEALTH_SKIPPED)
		return wait_for(s, s->vm->fails ? s->vm->reason : "the guest is not running");
	return report.check == HEALTH_PASSED ? 0 : wait_for(s, "its health check fails");
}

static int check(struct patch_step *s, struct err *)
{
	return check_health(s) < 0 ? PROTO_E_NOT_YET : PATCH_PREPARING;
}

static void note_remaining(struct patch_step *s, int outcome, const char *text)
{
	struct patch_status *t = s->status;
	char line[PATCH_TEXT_BYTES];

	t->is_incomplete = outcome == PATCH_INCOMPLETE;
	(void)snprintf(line, sizeof line, "vm %s: %.200s", t->vm, text);
	if (t->is_incomplete && !t->remaining[0])
		text_fit(t->remaining, sizeof t->remaining, line);
}

static void count(struct patch_status *t, uint64_t *complete)
{
	(*(t->is_incomplete ? &t->incomplete : complete))++;
}

static int begin_update(struct patch_step *s, struct err *e)
{
	time_t now = (time_t)(clock_cluster() / USEC_PER_SEC);

	if (!s->spec->snapshot)
		return in_window(s, PATCH_INSTALLING, e);
	(void)strftime(s->status->snapshot, sizeof s->status->snapshot, PATCH_SNAPSHOT_PREFIX "%Y%m%dT%H%M%SZ",
		       gmtime_r(&now, &(struct tm){0}));
	return in_window(s, PATCH_SNAPSHOT, e);
}

static int prepare(struct patch_step *s, struct err *e)
{
	int rc = patch_run_script(s, "prepare", e);

	if (rc < 0)
		return rc;
	if (rc > 0) {
		add_event(s, "nothing to install: ", e->text);
		note_remaining(s, rc, e->text);
		count(s->status, &s->status->current);
		return PATCH_CHOOSING;
	}
	if (backend_verdict_if_shared(s->api, s->status->vm).is_selected)
		return in_window(s, PATCH_DRAINING, e);
	return begin_update(s, e);
}

/* The phase is entered twice: to wait for another backend, and to drain. So two plans never drain the last two. */
static int drain(struct patch_step *s, struct err *e)
{
	const struct backend_verdict verdict = backend_verdict_if_shared(s->api, s->status->vm);

	if (verdict.is_last || verdict.is_unknown) {
		s->run->drained_since = s->now;
		return wait_for(s, verdict.is_unknown ? "its load balancer has not checked it" : NO_SPARE);
	}
	s->run->delay.code = 0;
	if (!s->status->is_drained) {
		s->status->is_drained = true;
		s->status->was_serving = !verdict.is_down;
		return in_window(s, PATCH_DRAINING, e);
	}
	if (verdict.is_used || !s->run->drained_since)
		s->run->drained_since = s->now;
	return s->now - s->run->drained_since > verdict.drain ? begin_update(s, e) : PROTO_E_NOT_YET;
}

static int then(int rc, enum patch_phase next)
{
	return rc < 0 ? rc : (int)next;
}

static int snapshot(struct patch_step *s, struct err *e)
{
	int rc = patch_take_snapshot(s, e);

	if (rc < 0)
		return rc;
	if (!is_open(s) || (s->status->is_drained && backend_verdict_if_shared(s->api, s->status->vm).is_last))
		return PATCH_DISCARDING;
	return PATCH_INSTALLING;
}

static int discard(struct patch_step *s, struct err *e)
{
	int rc = patch_discard_snapshot(s, e);

	return rc < 0 ? rc : postpone(s, is_open(s) ? NO_SPARE : WINDOW_CLOSED, e);
}

/* ---- the update ---- */

static int install(struct patch_step *s, struct err *e)
{
	int rc = patch_run_script(s, "install", e);

	if (rc < 0)
		return rc;
	add_event(s, "", e->text);
	note_remaining(s, rc, e->text);
	return PATCH_REBOOTING;
}

static int reboot_guest(struct patch_step *s, struct err *e)
{
	return then(patch_run_script(s, "reboot", e), PATCH_VERIFYING);
}

/* A result from before the update must not count. */
static usec_t soak_of(const struct patch_step *s, struct health_check *ret_check)
{
	usec_t probes;

	health_check_of(s->api->store, s->status->vm, ret_check);
	probes = ret_check->type == HEALTH_NONE ? 0 : 2 * (ret_check->interval + ret_check->timeout) + REPORT_DELAY;
	return probes > s->spec->soak ? probes : s->spec->soak;
}

static int check_balancers(const struct patch_step *s)
{
	const struct backend_verdict verdict = backend_verdict_if_shared(s->api, s->status->vm);

	if (!s->status->was_serving || !(verdict.is_down || verdict.is_unknown))
		return 0;
	return wait_for(s, verdict.is_down ? "the check of its load balancer fails"
					   : "its load balancer has not checked it");
}

static int verify(struct patch_step *s, struct err *e)
{
	struct patch_run *r = s->run;
	struct health_check probe;
	int rc;

	if (check_health(s) < 0 || check_balancers(s) < 0 || r->gen != s->vm->gen) {
		r->healthy_since = s->now;
		r->gen = s->vm->gen;
		return PROTO_E_NOT_YET;
	}
	if (s->now - r->healthy_since < soak_of(s, &probe)) {
		r->delay.code = 0;
		return PROTO_E_NOT_YET;
	}
	rc = patch_run_script(s, probe.type == HEALTH_NONE ? "units" : "ping", e);
	if (rc < 0)
		return rc;
	add_event(s, "patched",
		  probe.type == HEALTH_NONE ? "; it has no ha.check, so its service was not tested" : " and healthy");
	count(s->status, &s->status->patched);
	return s->status->snapshot[0] ? PATCH_PRUNING : PATCH_CHOOSING;
}

static int prune(struct patch_step *s, struct err *e)
{
	int rc = patch_delete_old_snapshot(s, e);

	return then(rc, rc == PATCH_NOTHING ? PATCH_CHOOSING : PATCH_PRUNING);
}

/* ---- after a failure ---- */

static void add_to_error(struct patch_step *s, const char *what, const char *detail)
{
	size_t n = strlen(s->status->error);

	(void)snprintf(s->status->error + n, sizeof s->status->error - n, "; %s%s", what, detail);
	add_event(s, what, detail);
}

static int stop(struct patch_step *s, struct err *e)
{
	int rc = patch_find_snapshot(s, e);

	if (rc == 0)
		rc = patch_set_power(s, "vm.stop", e);
	return rc == 0 && s->vm->owner ? PROTO_E_NOT_YET : then(rc, PATCH_RESTORING);
}

static int restore(struct patch_step *s, struct err *e)
{
	int rc = patch_roll_back(s, e);

	if (rc == 0)
		add_to_error(s, "rolled back to ", s->status->snapshot);
	return then(rc, PATCH_STARTING);
}

static int start(struct patch_step *s, struct err *e)
{
	return then(patch_set_power(s, "vm.start", e), s->status->snapshot[0] ? PATCH_RECHECKING : PATCH_HALTED);
}

static int recheck(struct patch_step *s, struct err *e)
{
	int rc = check_health(s) < 0 ? PROTO_E_NOT_YET : patch_run_script(s, "ping", e);
	struct health_check probe;

	if (rc < 0)
		return rc;
	health_check_of(s->api->store, s->status->vm, &probe);
	add_to_error(s, probe.type == HEALTH_NONE ? "its agent responds again" : "it is healthy again", "");
	return PATCH_HALTED;
}

/* ---- the step ---- */

static const struct {
	const char *text;
	int (*run)(struct patch_step *s, struct err *e);
} phases[PATCH_PHASES] = {
	[PATCH_CHOOSING] = {"choosing the next VM", choose},
	[PATCH_CHECKING] = {"checking health before the update", check},
	[PATCH_PREPARING] = {"downloading updates", prepare},
	[PATCH_DRAINING] = {"draining its connections", drain},
	[PATCH_SNAPSHOT] = {"taking a snapshot", snapshot},
	[PATCH_DISCARDING] = {"deleting the unused snapshot", discard},
	[PATCH_INSTALLING] = {"installing updates", install},
	[PATCH_REBOOTING] = {"rebooting if needed", reboot_guest},
	[PATCH_VERIFYING] = {"checking health after the update", verify},
	[PATCH_PRUNING] = {"deleting earlier snapshots", prune},
	[PATCH_STOPPING] = {"stopping for the rollback", stop},
	[PATCH_RESTORING] = {"rolling back", restore},
	[PATCH_STARTING] = {"starting after the rollback", start},
	[PATCH_RECHECKING] = {"checking health after the rollback", recheck},
};

void patch_describe(const struct patch_status *s, const char *detail, char ret[PATCH_TEXT_BYTES])
{
	struct buf text = {0};

	if (s->phase > PATCH_CHOOSING)
		buf_printf(&text, "vm %s: ", s->vm);
	if (text.len > 0 && strncmp(detail, (char *)text.data, text.len) == 0)
		detail += text.len;
	buf_printf(&text, "%s%s%s%c", phases[s->phase].text, detail[0] ? ": " : "", detail, '\0');
	text_fit(ret, PATCH_TEXT_BYTES, guest_printable((char *)text.data));
	buf_free(&text);
}

/* No update has harmed the guest, so nothing speaks against patching the next one. */
static enum patch_phase pass_over(struct patch_step *s, const char *why)
{
	struct patch_status *t = s->status;
	char text[PATCH_TEXT_BYTES];

	patch_describe(t, why, text);
	controller_add_event(&s->change, &s->key, "failed: %s", text);
	if (t->phase == PATCH_CHOOSING) {
		text_fit(t->error, sizeof t->error, text);
		return PATCH_FAILED;
	}
	if (t->failed++ == 0)
		text_fit(t->first_failure, sizeof t->first_failure, text);
	return PATCH_CHOOSING;
}

/* Without s->vm, somebody has intervened, and the VM is left as it is. */
static enum patch_phase fail(struct patch_step *s, const char *why)
{
	struct patch_status *t = s->status;

	if (t->phase < PATCH_INSTALLING || t->phase == PATCH_DRAINING || t->phase == PATCH_DISCARDING ||
	    t->phase == PATCH_PRUNING)
		return pass_over(s, why);
	if (t->phase >= PATCH_STARTING) {
		add_to_error(s, t->phase == PATCH_STARTING ? "not started: " : "not recovered: ", why);
		return PATCH_HALTED;
	}
	if (t->phase >= PATCH_STOPPING) {
		add_to_error(s, "not rolled back: ", why);
		t->snapshot[0] = '\0';
		return s->vm ? PATCH_STARTING : PATCH_HALTED;
	}
	patch_describe(t, why, t->error);
	controller_add_event(&s->change, &s->key, "failed: %s", t->error);
	if (t->snapshot[0] && s->spec->rollback && s->vm)
		return PATCH_STOPPING;
	if (t->snapshot[0])
		add_to_error(s, "its snapshot is ", t->snapshot);
	return PATCH_HALTED;
}

static int find_vm(struct patch_step *s, struct err *e)
{
	const struct store_vm *vm = node_find_vm(s->api->node, s->status->vm);
	struct store_resource row;

	if (!vm || vm->deleting || !store_resource(s->api->store, "vm", s->status->vm, &row) ||
	    row.uid != s->status->uid)
		return err_set(e, PROTO_E_NOT_FOUND, "the VM was deleted");
	if (strcmp(row.project, s->spec->project) != 0)
		return err_set(e, PROTO_E_NOT_FOUND, "the VM has left the plan's project");
	if (store_is_isolated(s->api->store, s->status->vm))
		return err_set(e, PROTO_E_CONFLICT, "the VM was isolated");
	if (!vm->spec.run && (s->status->phase < PATCH_PRUNING || s->status->phase >= PATCH_RECHECKING))
		return err_set(e, PROTO_E_CONFLICT, "the VM was stopped");
	s->vm = vm;
	return 0;
}

static usec_t time_limit(const struct patch_step *s)
{
	usec_t health = s->spec->health_timeout;

	switch (s->status->phase) {
	case PATCH_CHOOSING:
		return USEC_INFINITY;
	case PATCH_PREPARING:
		return s->run->has_reached_guest || s->spec->step_timeout < AGENT_PATIENCE ? s->spec->step_timeout
											   : AGENT_PATIENCE;
	case PATCH_DRAINING:
		return s->spec->step_timeout + backend_verdict(s->api, s->status->vm).drain;
	case PATCH_STOPPING:
		return s->spec->step_timeout + node_shutdown_timeout(s->api->node, s->status->vm);
	case PATCH_REBOOTING:
		return health + node_shutdown_timeout(s->api->node, s->status->vm);
	case PATCH_CHECKING:
	case PATCH_RECHECKING:
		return health;
	case PATCH_VERIFYING:
		return health + soak_of(s, &(struct health_check){0});
	default:
		return s->spec->step_timeout;
	}
}

/* True: the phase must take no step. */
static bool follow_holds(struct patch_step *s)
{
	hold_set_t holds = holds_of(s->api, s->vm);
	struct patch_run *r = s->run;

	if (r->is_held)
		r->delay.code = 0;
	r->is_held = !hold_clock_runs(holds);
	if (r->is_held) {
		r->since = r->healthy_since = s->now;
		holds_explain_stop(holds, &r->delay);
	}
	return hold_interrupts(holds);
}

void patch_advance(struct patch_step *s)
{
	const struct patch_run *r = s->run;
	struct err e = {0};
	int rc = s->status->phase == PATCH_CHOOSING ? 0 : find_vm(s, &e);

	if (rc == 0 && s->vm && follow_holds(s))
		return;
	if (rc == 0)
		rc = phases[s->status->phase].run(s, &e);
	if (rc == PROTO_E_NOT_YET && s->now - r->since > time_limit(s))
		rc = err_set(&e, PROTO_E_TIMED_OUT, "%s", r->delay.code ? r->delay.text : "timed out");
	if (rc != PROTO_E_NOT_YET)
		patch_enter(s->status, rc < 0 ? fail(s, guest_printable(e.text)) : (enum patch_phase)rc);
}
