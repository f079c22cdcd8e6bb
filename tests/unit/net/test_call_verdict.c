/* SPDX-License-Identifier: Apache-2.0
 * The verdict on a network, from seeded rounds of calls. */
#include "net/lan/call_verdict.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

static const struct calls_place tills = {.network = "tills", .card = "eth1", .mtu = 1500, .is_thorough = true};
static unsigned short seed[3] = {1, 2, 3};

static bool survives(double loss)
{
	return erand48(seed) >= loss;
}

static bool any_survives(double loss, unsigned tries)
{
	while (tries > 0 && !survives(loss))
		tries--;
	return tries > 0;
}

/* Adds a round in which a share of the round trips is lost, and the other node stalls with the probability @stall.
 * Returns the time until the next. */
static usec_t add_round(struct call_verdict *v, double loss, double stall, enum bystander_word bystander)
{
	struct call_round r = {.as_guest = any_survives(loss, 3),
			       .as_node = any_survives(loss, 3),
			       .in_lan = true,
			       .other_mtu = 1500,
			       .bystander = bystander};
	bool stalls = !survives(stall);

	r.sent = r.as_guest ? call_verdict_probes(v) : 0;
	for (unsigned i = 0; i < (stalls ? r.sent / 2 : r.sent); i++)
		r.returned += survives(loss);
	r.is_counted = !stalls && (r.returned == r.sent || any_survives(loss, 6));
	call_verdict_add(v, &tills, &r);
	return call_verdict_pause(v);
}

static void a_loaded_site_has_no_alarm_in_a_year(void **)
{
	struct call_verdict v = {};

	for (usec_t time = 0; time < 365 * USEC_PER_SEC * 86400;) {
		time += add_round(&v, 0.01, 0.3, BYSTANDER_NONE);
		assert_int_equal(v.fault, CALL_WORKS);
	}
	assert_true(v.is_verified);
}

static void a_lossy_port_is_reported_until_it_is_repaired(void **)
{
	for (int site = 0; site < 1000; site++) {
		struct call_verdict v = {};
		int rounds = 0;

		while (v.fault != CALL_LOSSY && rounds++ < 30)
			(void)add_round(&v, 0.4, 0.1, BYSTANDER_NONE);
		for (int i = 0; i < 100; i++) {
			assert_true(call_verdict_finding(&v, &tills).doubt[0]);
			(void)add_round(&v, 0.5, 0.1, BYSTANDER_NONE);
		}
		for (int i = 0; i < 2; i++)
			(void)add_round(&v, 0, 0, BYSTANDER_NONE);
		assert_true(v.is_verified);
	}
}

static void a_bystander_excuses_the_healthy_end(void **)
{
	struct call_verdict v = {};

	for (int i = 0; i < 100; i++) {
		(void)add_round(&v, 0.2, 0, i < 8 ? BYSTANDER_TRYING : BYSTANDER_ANSWERS);
		assert_int_equal(v.fault, CALL_WORKS);
	}
	assert_true(v.is_verified);
}

static struct calls_finding after(const struct calls_place *place, struct call_round round)
{
	struct call_verdict v = {};

	for (int i = 0; i < 20; i++)
		call_verdict_add(&v, place, &round);
	return call_verdict_finding(&v, place);
}

static void only_evidence_verifies(void **)
{
	static const struct {
		struct call_round round;
		bool is_lan;
		const char *doubt; /* "": verified; nullptr: not tried */
	} cases[] = {
		{{}, false, nullptr},
		{{.bystander = BYSTANDER_ANSWERS}, false, nullptr},
		{{.bystander = BYSTANDER_ANSWERS}, true, ""},
		{{.as_guest = true, .other_mtu = 1500, .sent = 8}, false, nullptr},
		{{.as_guest = true, .is_counted = true, .sent = 8, .bystander = BYSTANDER_PROVEN}, true, "full-size"},
		{{.as_guest = true, .is_counted = true, .sent = 8, .returned = 4}, true, ""},
		{{.in_lan = true, .bystander = BYSTANDER_TRYING}, false, "no other node"},
		{{.in_lan = true, .bystander = BYSTANDER_ANSWERS}, false, "no other node"},
		{{.in_lan = true, .bystander = BYSTANDER_SHARED}, false, nullptr},
		{{.in_lan = true, .bystander = BYSTANDER_PROVEN}, false, ""},
		{{.as_node = true, .bystander = BYSTANDER_PROVEN}, false, "one MAC"},
	};
	struct calls_place place = tills;

	for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
		const char *doubt = cases[i].doubt;
		struct calls_finding f;

		place.is_lan = cases[i].is_lan;
		f = after(&place, cases[i].round);
		if (f.is_untried != !doubt || (doubt && doubt[0] ? !strstr(f.doubt, doubt) : f.doubt[0] != '\0'))
			fail_msg("case %zu: '%s', untried %d", i, f.doubt, f.is_untried);
	}
	place.is_thorough = false;
	assert_false(after(&place, (struct call_round){}).is_untried);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_loaded_site_has_no_alarm_in_a_year),
		cmocka_unit_test(a_lossy_port_is_reported_until_it_is_repaired),
		cmocka_unit_test(a_bystander_excuses_the_healthy_end),
		cmocka_unit_test(only_evidence_verifies),
	};

	return cmocka_run_group_tests(tests, nullptr, nullptr);
}
