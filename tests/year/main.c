/* SPDX-License-Identifier: Apache-2.0
 * The events of the year, and the test: it passes without a bug, and each injected bug breaks the expected check.
 *
 * A pair with N+1 gets two large VMs on day 100, and a third node on day 110. KEDGE_YEARS runs further seeds. */
#include "tests/year/year.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#define START     (20822 * DAY) /* Monday, 4 January 2027 */
#define SETTLES   DAY
#define BUG_SEEDS 8

static struct site site;

static void disturb_until(struct site *s, usec_t end)
{
	s->calm_at = s->calm_at > end + SETTLES ? s->calm_at : end + SETTLES;
}

/* One at a time, since N+1 promises no more. */
static void begin_trouble(struct site *s)
{
	struct host *h = &s->hosts[1 + site_draw(s, (unsigned)s->n_nodes)];
	const usec_t end = s->now + (1 + site_draw(s, site_draw(s, 2) ? 8 : 200)) * STEP;
	const unsigned kind = site_draw(s, 4);

	if (kind < 2) {
		h->down_since = s->now;
		h->down_until = end;
		s->counts.failures++;
	} else {
		*(kind == 2 ? &h->maintenance_until : &h->unreliable_until) = end + DAY;
	}
	disturb_until(s, kind < 2 ? end : end + DAY);
}

/* Now and then, a technician drains the first node for two hours in the middle of a patch. */
static void run_technician(struct site *s)
{
	static usec_t until;

	if (s->patch.phase == PATCH_INSTALLING && s->update.phase == UPDATE_IDLE && site_is_complete(s) &&
	    site_is_in_sync(s) && site_draw(s, 12) == 0) {
		s->hosts[1].is_draining = true;
		until = s->now + 2 * HOUR;
		disturb_until(s, until);
	} else if (s->hosts[1].is_draining && s->update.phase <= UPDATE_QUEUED && s->now >= until) {
		s->hosts[1].is_draining = false;
	}
}

static void run_events(struct site *s)
{
	const usec_t elapsed = s->now - s->began;

	if (elapsed == 100 * DAY) {
		(void)site_add_vm(s, "erp", ROLE_PLAIN, 8 * GIB, 3);
		(void)site_add_vm(s, "mail", ROLE_PLAIN, 7 * GIB, 1);
		s->is_overfilled = true;
	} else if (elapsed == 110 * DAY) {
		s->n_nodes++;
		s->is_overfilled = false;
		disturb_until(s, s->now);
	} else if (site_is_complete(s) && site_is_in_sync(s) && site_draw(s, 9 * DAY / STEP) == 0) {
		begin_trouble(s);
	}
	run_technician(s);
}

static void run_year(unsigned short seed)
{
	struct site *s = &site;

	*s = (struct site){
		.now = START, .began = START, .random = {seed, seed, 7}, .n_nodes = 2, .calm_at = START + HOUR};
	CHECK(calendar_parse_window(WINDOW, &s->window, NULL) == 0);
	(void)site_add_vm(s, "dongle", ROLE_TIED, 1 * GIB, 0.2f);
	(void)site_add_vm(s, "till", ROLE_PLAIN, 4 * GIB, 1);
	(void)site_add_vm(s, "db", ROLE_RESIZING, 4 * GIB, 2);
	(void)site_add_vm(s, "office", ROLE_PLAIN, 3 * GIB, 1);
	(void)site_add_vm(s, "cameras", ROLE_PLAIN, 3 * GIB, 2);
	for (; s->now < START + 365 * DAY && !s->violation[0]; s->now += STEP) {
		run_events(s);
		site_step(s);
		actors_step(s);
		checks_step(s);
	}
	if (s->counts.returns == 0)
		violate(s, "no VM has returned after a drain");
}

static unsigned long number_in(const char *variable)
{
	const char *text = getenv(variable);

	return text ? strtoul(text, NULL, 10) : 1;
}

static void a_year_keeps_the_rules(void **)
{
	for (unsigned long i = 0; i < number_in("KEDGE_YEARS"); i++) {
		const unsigned short seed = (unsigned short)(number_in("KEDGE_TEST_SEED") + i);
		const struct counts *c = &site.counts;

		run_year(seed);
		if (site.violation[0])
			fail_msg("seed %u, day %.2f: %s", seed, (double)(site.now - START) / DAY, site.violation);
		(void)printf("seed %u: %u members, %u limited, %u resizes, %u refused, %u patches, %u nodes updated, "
			     "%u failures, "
			     "%u migrations, %u copies, %u returns, %u calm days\n",
			     seed, c->members, c->limited, c->resizes, c->refused_resizes, c->patches, c->updates,
			     c->failures, c->moves, c->copies, c->returns, c->calm_days);
		/* No actor was starved, and the checks were in force for most of the year. */
		assert_true(c->members > 365 && c->limited > 0 && c->resizes > 50 && c->patches > 100 &&
			    c->updates > 15);
		assert_true(c->failures > 0 && c->copies > 0 && c->calm_days > 180);
	}
}

static void injected_bugs_are_caught(void **)
{
	static const char *const expected[BUGS] = {
		[BUG_NO_RESERVE] = "N+1",
		[BUG_BLIND_BALANCING] = "N+1",
		[BUG_NO_HYSTERESIS] = "oscillation",
		[BUG_NO_COPIES] = "N+1",
		[BUG_NO_RETURN] = "no VM has returned",
		[BUG_NO_SCALING_IN] = "unsettled",
		[BUG_AVOIDS_NOTHING] = "avoided node",
		[BUG_DRAIN_IGNORES_PATCH] = "two actors",
		[BUG_DRAIN_IGNORES_WINDOW] = "window",
		[BUG_CLOCK_RUNS] = "timeout",
	};

	for (injected = BUG_NONE + 1; injected < BUGS; injected++) {
		unsigned short seed = 0;

		do
			run_year(++seed);
		while (!strstr(site.violation, expected[injected]) && seed < BUG_SEEDS);
		(void)printf("bug %d: seed %u, day %llu: %s\n", injected, seed,
			     (unsigned long long)((site.now - START) / DAY), site.violation);
		if (!strstr(site.violation, expected[injected]))
			fail_msg("bug %d was not caught", injected);
	}
	injected = BUG_NONE;
}

int main(void)
{
	const struct CMUnitTest tests[] = {cmocka_unit_test(a_year_keeps_the_rules),
					   cmocka_unit_test(injected_bugs_are_caught)};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
