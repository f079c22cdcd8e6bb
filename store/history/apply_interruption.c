/* SPDX-License-Identifier: Apache-2.0
 * Turns observations, requests and placements into the records of interruptions (I1 to I5). */
#include "store/history/interruptions.h"

#include "store/internal.h"
#include "store/vms/patching.h"
#include "store/cluster/unreliable.h"

#include <stdio.h>
#include <string.h>

#define SAME_MOMENT      (5 * USEC_PER_SEC)
#define SAME_FAULT       (60 * USEC_PER_SEC)
#define SAME_MAINTENANCE (600 * USEC_PER_SEC)
#define PAUSE_MIN        USEC_PER_SEC

#define F(kind, field) MESSAGE_FIELD(struct command_vm_observed, kind, field)
static const struct message_field fields[] = {F(STR, vm),         F(U64, gen),   F(U32, type),
					      F(U64, at),         F(U32, cause), F(U64, uncertainty),
					      F(U64, start_time), F(U32, end),   F(STR, detail)};
const struct message_type command_vm_observed_type = {COMMAND_VM_OBSERVED, "command_vm_observed",
						      sizeof(struct command_vm_observed), ARRAY_LEN(fields), fields};

/* One VM's records while a command changes them. */
struct subject {
	struct store *s;
	const struct store_vm *vm;
	struct guest_record guest;
	struct interruption open; /* its ID is 0 if there is none */
};

static usec_t clamp(usec_t time, usec_t earliest, usec_t latest)
{
	time = time > earliest ? time : earliest;
	return time < latest ? time : latest;
}

static uint64_t count(struct store *s, const char *counter)
{
	uint64_t n = sql_number(
		&s->q, sql_query(&s->q, "SELECT value FROM interruption_counts WHERE counter=?", "s", counter));

	sql_write(&s->q, "INSERT OR REPLACE INTO interruption_counts VALUES(?,?)", "su", counter, n + 1);
	return n + 1;
}

static void name_node(struct store *s, uint32_t id, char ret[NAME_BYTES_MAX])
{
	struct store_node node;

	text_fit(ret, NAME_BYTES_MAX, id && store_node(s, id, &node) ? node.name : "");
}

/* ---- rows ---- */

/* A VM without records gets them from @since on. False: it has none, and @since is 0. */
static bool load(struct store *s, const struct store_vm *vm, usec_t since, struct subject *ret)
{
	char addresses[REASON_BYTES_MAX];

	*ret = (struct subject){.s = s, .vm = vm, .guest = {.since = since, .up_since = since}};
	if (store_guest(s, vm->spec.uuid, &ret->guest)) {
		(void)store_interruption(s, ret->guest.open, &ret->open);
		return true;
	}
	if (since == 0 || !store_guest_is_recorded(s, vm))
		return false;
	store_vm_answers(s, vm, addresses);
	ret->guest.uses_network = addresses[0] != '\0';
	return true;
}

static void save_record(struct store *s, const struct interruption *i)
{
	sql_write(&s->q, "INSERT OR REPLACE INTO interruptions VALUES(?,?,?,?,?,?,?,?,?,?,?,?,?,?,?,?,?)",
		  "uuusuusssuuuuuuuu", i->id, i->incident, i->entry, i->uuid, (uint64_t)i->cause, (uint64_t)i->end,
		  i->detail, i->from, i->to, i->began, i->uncertainty, i->recorded, i->placed, i->starting, i->booted,
		  i->ended, (uint64_t)i->is_failover);
}

static void save(const struct subject *x)
{
	const struct guest_record *g = &x->guest;

	if (x->open.id)
		save_record(x->s, &x->open);
	sql_write(&x->s->q, "INSERT OR REPLACE INTO guests VALUES(?,?,?,?,?,?,?,?,?,?,?,?)", "sssuuuuuuuuu",
		  x->vm->spec.uuid, g->deleted ? g->vm : "", g->deleted ? g->project : "", g->since, g->deleted,
		  g->booted, (uint64_t)g->boot_cause, (uint64_t)g->last_cause, (uint64_t)g->short_boots, x->open.id,
		  g->up_since, (uint64_t)(g->uses_network ? SIGN_NETWORK : 0) | (g->has_passed_check ? SIGN_CHECK : 0));
}

/* Neither a VM in a boot loop nor daily stops push out the records of other failures. */
static void trim(struct store *s, const struct interruption *last)
{
	sql_write(&s->q,
		  "DELETE FROM interruptions WHERE id IN (SELECT id FROM interruptions WHERE uuid=? AND (cause<?)=?"
		  " ORDER BY id DESC LIMIT -1 OFFSET ?)",
		  "suuu", last->uuid, (uint64_t)CAUSE_NO_NODE, (uint64_t)cause_is_planned(last->cause),
		  (uint64_t)INTERRUPTIONS_PER_VM_MAX);
	if (count(s, "ends") % INTERRUPTIONS_TRIM_EVERY != 0)
		return;
	for (uint64_t is_planned = 0; is_planned <= 1; is_planned++)
		sql_write(&s->q,
			  "DELETE FROM interruptions WHERE id IN (SELECT id FROM interruptions WHERE ending<>0"
			  " AND (cause<?)=? ORDER BY id DESC LIMIT -1 OFFSET ?)",
			  "uuu", (uint64_t)CAUSE_NO_NODE, is_planned, (uint64_t)INTERRUPTIONS_MAX);
}

/* ---- the end ---- */

/* A boot loop has an alert instead of further events. */
static void add_event(const struct subject *x)
{
	const struct interruption *i = &x->open;
	unsigned long long incident = i->incident;
	char span[SPAN_TEXT_BYTES];

	if (interruption_is_planned(i) || i->end == END_SUPERSEDED ||
	    (i->cause < CAUSE_EVICTED && x->guest.short_boots > BOOT_LOOP_BOOTS))
		return;
	(void)span_text(i->ended - i->began, span);
	if (i->cause == CAUSE_RESET && i->end == END_RUNNING)
		store_event_add(x->s, "vm", x->vm->spec.name, "restarted: %s (incident %llu)", cause_text(i->cause),
				incident);
	else
		store_event_add(x->s, "vm", x->vm->spec.name, "%s %s: %s (incident %llu)",
				i->booted || i->placed ? "restarted after an outage of" : "was frozen for", span,
				cause_text(i->cause), incident);
}

static void withdraw(struct subject *x)
{
	sql_write(&x->s->q, "DELETE FROM interruptions WHERE id=?", "u", x->open.id);
	x->open = (struct interruption){0};
}

/* The times come from several clocks, which may have been set meanwhile. */
static void order_times(struct interruption *i, usec_t ended, usec_t now)
{
	usec_t *const times[] = {&i->began, &i->placed, &i->starting, &i->booted};
	usec_t previous = 0;

	for (size_t k = 0; k < ARRAY_LEN(times); k++)
		if (*times[k])
			previous = *times[k] = clamp(*times[k], previous, now);
	i->ended = clamp(ended, previous, now);
}

static void finish(struct subject *x, usec_t at, enum interruption_end end)
{
	struct interruption *i = &x->open;

	order_times(i, at, x->s->wall);
	i->uncertainty = clamp(i->uncertainty, 0, i->ended - i->began);
	i->end = end;
	if (end == END_SUPERSEDED && i->ended == i->began && !i->placed) {
		withdraw(x);
		return;
	}
	x->guest.up_since = i->ended;
	save_record(x->s, i);
	store_downtime_add(x->s, i);
	add_event(x);
	trim(x->s, i);
	*i = (struct interruption){0};
}

/* ---- the beginning ---- */

/* I4. Only the latest records are searched, so that a failover's cost does not grow with the table. */
static uint64_t find_incident(const struct subject *x, const struct interruption *i)
{
	struct sql *q = &x->s->q;
	uint64_t oldest = time_between(INTERRUPTIONS_PER_VM_MAX, i->id);

	if (i->cause >= CAUSE_EVICTED)
		return sql_number(&x->s->q,
				  sql_query(q,
					    "SELECT incident FROM interruptions WHERE id>?1 AND cause>=?2"
					    " AND (ended=0 OR ended>?3) "
					    " AND (?3 BETWEEN began-?4-?5 AND began+uncertainty+?5"
					    " OR (cause=?6 AND detail=?7 AND ?7<>'' AND NOT placed))"
					    " ORDER BY id DESC LIMIT 1",
					    "uuuuuus", oldest, (uint64_t)CAUSE_EVICTED, i->began, i->uncertainty,
					    SAME_MOMENT, (uint64_t)CAUSE_SITE_POWER, i->detail));
	if (!cause_is_planned(i->cause))
		return sql_number(&x->s->q,
				  sql_query(q,
					    "SELECT incident * (cause=? AND ended+?>? AND NOT EXISTS (SELECT 1 FROM"
					    " interruption_notes n WHERE n.id=i.id AND is_planned))"
					    " FROM interruptions i WHERE uuid=? ORDER BY id DESC LIMIT 1",
					    "uuus", (uint64_t)i->cause,
					    x->guest.short_boots > 2 ? BOOT_LOOP_UPTIME : SAME_FAULT, i->began,
					    i->uuid));
	if (i->cause < CAUSE_DRAIN)
		return 0;
	return sql_number(&x->s->q, sql_query(q,
					      "SELECT incident FROM interruptions WHERE id>? AND cause=? AND began+?>?"
					      " AND (from_node=? OR (cause=? AND ended=0)) ORDER BY id DESC LIMIT 1",
					      "uuuusu", oldest, (uint64_t)i->cause, SAME_MAINTENANCE, i->began, i->from,
					      (uint64_t)CAUSE_SITE_SHUTDOWN));
}

/* The guest was asked to end, and may still be serving. */
static bool is_request(const struct subject *x)
{
	return x->vm->owner && !x->open.placed && (cause_is_planned(x->open.cause) || x->open.cause == CAUSE_EVICTED);
}

/* I2: does @cause end the open interruption, and begin another? */
static bool supersedes(const struct subject *x, uint32_t cause)
{
	const struct interruption *open = &x->open;

	if (cause == CAUSE_STOP)
		return open->cause != CAUSE_STOP;
	if (cause_is_planned(cause) || !x->vm->spec.run)
		return false;
	if (!cause_is_planned(open->cause))
		return cause >= CAUSE_NODE_LOST && (open->placed || open->cause < CAUSE_NODE_LOST);
	if (cause == CAUSE_NO_NODE)
		return open->cause != CAUSE_DRAIN || x->s->wall >= open->began + DRAIN_TIME_MAX;
	return cause != CAUSE_RESET || x->guest.short_boots >= BOOT_LOOP_BOOTS;
}

/* I3: a node that was lost has returned before its VM was moved, and knows what happened. */
static void correct(struct subject *x, const struct command_vm_observed *c)
{
	struct interruption *i = &x->open;

	if (i->cause == CAUSE_DISK && c->cause == CAUSE_FROZEN)
		i->cause = CAUSE_FROZEN;
	if (i->cause < CAUSE_NODE_LOST || i->placed || c->cause <= CAUSE_NO_NODE || c->cause == CAUSE_NODE_LOST)
		return;
	if (i->cause == CAUSE_NODE_LOST || c->cause < CAUSE_NODE_LOST)
		i->cause = c->cause == CAUSE_SITE_POWER ? CAUSE_NODE_POWER : c->cause;
	memcpy(i->detail, c->detail, sizeof i->detail);
	i->began = clamp(clamp(i->began, c->at, c->at + c->uncertainty), x->guest.up_since, x->s->wall);
	i->uncertainty = time_between(i->began, c->at + c->uncertainty);
}

static void count_boots(struct guest_record *g, const struct command_vm_observed *c)
{
	if (c->cause >= CAUSE_EXIT && c->cause <= CAUSE_RESET)
		g->short_boots =
			c->at < g->booted + BOOT_LOOP_UPTIME && c->cause == g->last_cause ? g->short_boots + 1 : 1;
	else if (cause_is_planned(c->cause))
		g->short_boots = 0;
	g->last_cause = c->cause;
}

/* I5: in a boot loop, a QEMU that runs is no evidence that the guest was up. */
static bool was_never_up(const struct subject *x, uint32_t cause)
{
	return cause == CAUSE_RESET && x->guest.short_boots >= BOOT_LOOP_BOOTS && x->guest.up_since == x->guest.booted;
}

static void open_record(struct subject *x, const struct command_vm_observed *c)
{
	struct interruption *i = &x->open;
	struct store *s = x->s;

	*i = (struct interruption){.id = count(s, "interruptions"),
				   .entry = s->entry.index,
				   .cause = c->cause,
				   .began = clamp(was_never_up(x, c->cause) ? 0 : c->at, x->guest.up_since, s->wall),
				   .recorded = s->wall};
	i->uncertainty = clamp(c->at + c->uncertainty, i->began, s->wall) - i->began;
	text_fit(i->uuid, sizeof i->uuid, x->vm->spec.uuid);
	memcpy(i->detail, c->detail, sizeof i->detail);
	name_node(s, x->vm->owner, i->from);
	i->incident = find_incident(x, i);
	if (!i->incident)
		i->incident = count(s, "incidents");
}

/* Stopping a VM does not hide that it was down already. */
static void insert_before_stop(struct subject *x, const struct command_vm_observed *c)
{
	struct interruption stop = x->open;

	if (c->cause < CAUSE_EXIT || c->at + c->uncertainty >= stop.began || x->guest.up_since >= stop.began)
		return;
	withdraw(x);
	open_record(x, c);
	finish(x, stop.began, END_SUPERSEDED);
	x->open = stop;
	x->open.id = count(x->s, "interruptions");
}

static void begin(struct subject *x, const struct command_vm_observed *c)
{
	struct interruption *i = &x->open;

	count_boots(&x->guest, c);
	/* I2: a closed record of the restart would keep insert_before_stop() from recording an earlier failure. */
	if (c->cause == CAUSE_STOP && i->cause == CAUSE_RESTART && is_request(x) &&
	    x->s->level >= FEATURE_MERGED_STOPS) {
		i->cause = CAUSE_STOP;
		memcpy(i->detail, c->detail, sizeof i->detail);
		return;
	}
	if (i->cause == CAUSE_STOP && is_request(x))
		insert_before_stop(x, c);
	if (i->id && !supersedes(x, c->cause)) {
		correct(x, c);
		return;
	}
	if (is_request(x))
		i->uncertainty = time_between(i->began, c->at);
	if (i->id)
		finish(x, c->at, END_SUPERSEDED);
	open_record(x, c);
}

static void begin_now(struct subject *x, uint32_t cause, const char *detail)
{
	struct command_vm_observed c = {.cause = cause, .at = x->s->wall};

	text_fit(c.detail, sizeof c.detail, detail);
	begin(x, &c);
}

/* ---- observations ---- */

static void observe_boot(struct subject *x, const struct command_vm_observed *c)
{
	struct interruption *i = &x->open;
	usec_t earliest = i->placed > i->began ? i->placed : i->began;

	x->guest.booted = clamp(c->at, earliest, x->s->wall);
	x->guest.boot_cause = i->cause;
	if (!i->id || i->booted)
		return;
	i->booted = x->guest.booted;
	if (c->start_time)
		i->starting = clamp(time_between(c->start_time, c->at), earliest, i->booted);
}

static void observe_up(struct subject *x, const struct command_vm_observed *c)
{
	const struct interruption *i = &x->open;
	bool was_presumed = !i->placed && !i->booted && (i->cause >= CAUSE_NODE_LOST || i->cause == CAUSE_STOP);

	if (!i->id || !x->vm->spec.run || (x->vm->end_gen >= x->vm->gen && is_request(x)) || c->end < END_RUNNING ||
	    c->end > END_CHECK)
		return;
	if (c->type == OBSERVED_STILL_UP && was_presumed && c->at <= i->began + i->uncertainty + SAME_MOMENT)
		withdraw(x); /* I3 */
	else
		finish(x, c->at ? c->at : x->s->wall, c->end);
}

/* When the records of a VM without any begin, or 0. What has never run cannot be interrupted. */
static usec_t first_time(const struct store *s, const struct store_vm *vm, const struct command_vm_observed *c)
{
	if (c->type == OBSERVED_DOWN && c->cause < CAUSE_EXIT)
		return 0;
	return c->type == OBSERVED_STILL_UP ? s->wall : clamp(c->at, vm->since, s->wall);
}

/* A request can overtake the report that ends an interruption, or that begins a VM's records. */
static void follow_requests(struct subject *x)
{
	if (!x->vm->spec.run)
		begin_now(x, CAUSE_STOP, "");
	else if (!x->open.id && x->vm->end_gen >= x->vm->gen)
		begin_now(x, CAUSE_RESTART, "");
}

void store_apply_vm_observed(struct store *s, const struct command_vm_observed *given, struct store_result *)
{
	struct command_vm_observed c = *given;
	struct store_vm vm;
	struct subject x;

	c.at = clamp(c.at, 0, s->wall);
	c.uncertainty = clamp(c.uncertainty, 0, s->wall - c.at);
	if (!store_vm(s, c.vm, &vm) || vm.gen != c.gen || !load(s, &vm, first_time(s, &vm, &c), &x))
		return;
	if (c.cause == CAUSE_RESET && store_is_being_patched(s, c.vm))
		c.cause = CAUSE_PATCH;
	if (c.cause == CAUSE_FROZEN) /* I6 */
		store_outage_explain(s, vm.owner, c.at, c.detail);
	if (c.type == OBSERVED_DOWN && cause_code(c.cause))
		begin(&x, &c);
	else if (c.type == OBSERVED_BOOT)
		observe_boot(&x, &c);
	else if (c.type == OBSERVED_UP || c.type == OBSERVED_STILL_UP)
		observe_up(&x, &c);
	x.guest.has_passed_check |= c.end == END_CHECK && s->level >= FEATURE_SILENT_GUESTS;
	follow_requests(&x);
	save(&x);
}

/* ---- other commands ---- */

void store_guest_ends(struct store *s, const struct store_vm *vm, uint32_t cause, const char *detail)
{
	char by[REASON_BYTES_MAX];
	struct subject x;

	if (!load(s, vm, 0, &x))
		return;
	/* This is how an administrator ends the wait for a guest that no longer uses its network. */
	if (x.open.id && x.guest.booted && s->wall >= x.guest.booted + BOOT_TIME_MAX &&
	    (x.open.booted || x.open.cause == CAUSE_UNHEALTHY))
		x.guest.uses_network = false;
	(void)snprintf(by, sizeof by, "by %s", s->actor);
	begin_now(&x, cause == CAUSE_RESTART && store_is_being_patched(s, vm->spec.name) ? CAUSE_PATCH : cause,
		  detail ? detail : by);
	save(&x);
}

void store_guest_moves(struct store *s, const struct store_vm *vm, const struct command_move *c)
{
	struct subject x;
	struct interruption *i = &x.open;

	if (!load(s, vm, 0, &x))
		return;
	if (!vm->spec.run)
		begin_now(&x, CAUSE_STOP, "");
	else if (!i->id)
		begin_now(&x, c->confirmed ? CAUSE_RESTART : CAUSE_NODE_LOST, c->reason);
	/* A guest that shuts down stops serving at some time between the request and this entry. */
	if (is_request(&x))
		i->uncertainty = time_between(i->began, s->wall);
	if (c->to) {
		name_node(s, c->to, i->to);
		i->placed = s->wall;
		i->starting = i->booted = x.guest.booted = 0;
	}
	if (c->to && vm->owner && !c->confirmed) {
		i->is_failover = true;
		(void)count(s, "failovers");
	}
	save(&x);
}

void store_guest_heard(struct store *s, const struct store_vm *vm)
{
	sql_write(&s->q, "UPDATE guests SET uses_network=uses_network|? WHERE uuid=?", "us", (uint64_t)SIGN_NETWORK,
		  vm->spec.uuid);
}

void store_guest_migrated(struct store *s, const struct store_vm *vm, usec_t pause)
{
	struct subject x;

	if (pause < PAUSE_MIN || !load(s, vm, 0, &x) || x.open.id)
		return;
	begin(&x, &(struct command_vm_observed){.cause = CAUSE_MIGRATION, .at = time_between(pause, s->wall)});
	name_node(s, vm->migration.source, x.open.from);
	name_node(s, vm->migration.target, x.open.to);
	finish(&x, s->wall, END_RUNNING);
	save(&x);
}

/* It stays stopped, so that an undeleted VM continues its records. */
void store_guest_deleted(struct store *s, const struct store_vm *vm)
{
#define SURPLUS                                                                                                      \
	" WHERE uuid IN (SELECT uuid FROM guests WHERE deleted AND uuid NOT IN (SELECT uuid FROM vms WHERE uuid<>?)" \
	" ORDER BY deleted DESC, uuid LIMIT -1 OFFSET ?)"
	static const char *const deletions[] = {"DELETE FROM interruptions" SURPLUS, "DELETE FROM downtime" SURPLUS,
						"DELETE FROM guests" SURPLUS};
	struct subject x;

	if (!load(s, vm, 0, &x))
		return;
	begin_now(&x, CAUSE_STOP, "");
	x.guest.deleted = s->wall;
	save(&x);
	if (count(s, "deletions") % INTERRUPTIONS_TRIM_EVERY == 0)
		for (size_t i = 0; i < ARRAY_LEN(deletions); i++)
			sql_write(&s->q, deletions[i], "su", vm->spec.uuid, (uint64_t)DELETED_GUESTS_MAX);
}

/* Open interruptions and uptimes keep their length. A stop keeps its date, also if a wrong clock has moved that back.
 */
void store_guests_follow_clock(struct store *s, usec_t from, usec_t to)
{
#define SHIFT(column) " " #column "=iif(" #column ", max(1, " #column "-?1+?2), 0)"
	sql_write(&s->q,
		  "UPDATE interruptions SET" SHIFT(began) "," SHIFT(recorded) "," SHIFT(placed) "," SHIFT(
			  starting) "," SHIFT(booted) " WHERE ending=0 AND cause<>?3",
		  "uuu", from, to, (uint64_t)CAUSE_STOP);
	sql_write(&s->q, "UPDATE interruptions SET began=recorded WHERE ending=0 AND cause=? AND recorded>?", "uu",
		  (uint64_t)CAUSE_STOP, from);
	sql_write(&s->q, "UPDATE guests SET" SHIFT(booted), "uu", from, to);
}
