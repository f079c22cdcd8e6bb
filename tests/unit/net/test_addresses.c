/* SPDX-License-Identifier: Apache-2.0
 * When the addresses of a guest expire, and which of them are recorded. The test plays the guest and the clock. */
#include "agent/host/address_list.h"
#include "net/lan/lan_internal.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#define OLD "10.0.0.5"
#define NEW "10.0.0.6"
#define V6  "fd00::5"
#define DAY (24 * 1800) /* ticks */

/* The guest replies for the addresses in @has, each of which ends with a space. Returns the number of probes. */
static unsigned pass(struct learned *l, unsigned ticks, const char *has, enum learned_evidence evidence)
{
	char word[LAN_ADDRESS_BYTES_MAX + 1];
	unsigned probes = 0;

	while (ticks-- > 0) {
		if (!learned_tick(l))
			continue;
		probes++;
		for (size_t i = 0; i < ARRAY_LEN(l->v); i++) {
			(void)snprintf(word, sizeof word, "%s ", l->v[i].text);
			if (l->v[i].state == LEARNED_FREE || !strstr(has, word))
				continue;
			word[strlen(word) - 1] = '\0';
			learned_note(l, word, evidence);
		}
	}
	return probes;
}

static bool has(struct learned *l, const char *address)
{
	const struct learned_address *a = learned_find(l, address);

	return a && a->state > LEARNED_DORMANT;
}

static void a_quiet_guest_keeps_its_addresses(void **)
{
	struct learned l = {0};

	learned_note(&l, OLD, LEARNED_USE);
	learned_note(&l, V6, LEARNED_USE);
	assert_in_range(pass(&l, DAY, OLD " " V6 " ", LEARNED_ECHO), 2880, 2882);
	assert_true(has(&l, OLD) && has(&l, V6));
}

static void so_does_one_that_ignores_probes(void **)
{
	struct learned l = {0};

	learned_note(&l, OLD, LEARNED_USE);
	learned_note(&l, NEW, LEARNED_USE);
	(void)pass(&l, DAY, NEW " ", LEARNED_REPLY); /* only that is in a subnet of the node */
	assert_true(has(&l, OLD));
	learned_find(&l, OLD)->is_requested = true;
	(void)pass(&l, LEARNED_PROBE_EVERY + LEARNED_REPLACED, NEW " ", LEARNED_REPLY);
	assert_false(has(&l, OLD));
}

static void a_replaced_address_expires_within_seconds(void **)
{
	struct learned l = {0};

	learned_note(&l, OLD, LEARNED_USE);
	(void)pass(&l, 100, OLD " ", LEARNED_ECHO);
	learned_note(&l, NEW, LEARNED_USE);
	(void)pass(&l, LEARNED_REPLACED, NEW " ", LEARNED_ECHO);
	assert_true(has(&l, OLD));
	(void)pass(&l, 1, NEW " ", LEARNED_ECHO);
	assert_false(has(&l, OLD));
	assert_true(has(&l, NEW));
}

static void lost_probes_expire_nothing(void **)
{
	struct learned l = {0};

	learned_note(&l, OLD, LEARNED_USE);
	learned_note(&l, NEW, LEARNED_USE);
	for (int i = 0; i < 100; i++) {
		(void)pass(&l, LEARNED_REPLACED - 1, NEW " ", LEARNED_ECHO);
		(void)pass(&l, 1, NEW " " OLD " ", LEARNED_ECHO);
		assert_true(has(&l, OLD));
	}
}

static void a_lone_address_outlasts_a_reboot_and_returns_after_a_hang(void **)
{
	struct learned l = {0};

	learned_note(&l, OLD, LEARNED_USE);
	learned_note(&l, V6, LEARNED_USE);
	(void)pass(&l, 1, OLD " " V6 " ", LEARNED_ECHO);
	(void)pass(&l, LEARNED_SILENT - 1, V6 " ", LEARNED_ECHO);
	assert_true(has(&l, OLD));
	(void)pass(&l, LEARNED_PROBE_EVERY + 2, V6 " ", LEARNED_ECHO);
	assert_false(has(&l, OLD));
	(void)pass(&l, LEARNED_PROBE_EVERY, OLD " ", LEARNED_ECHO);
	assert_true(has(&l, OLD));
}

static void another_host_takes_an_address_unless_the_guest_defends_it(void **)
{
	struct learned l = {0};

	learned_note(&l, OLD, LEARNED_USE);
	learned_contest(&l, OLD);
	(void)pass(&l, 20, OLD " ", LEARNED_ECHO);
	assert_true(has(&l, OLD) && !learned_find(&l, OLD)->is_contested);
	learned_contest(&l, OLD);
	(void)pass(&l, LEARNED_CONTESTED + 1, "", LEARNED_ECHO);
	assert_false(has(&l, OLD));
}

static void an_expected_address_is_confirmed_or_expires(void **)
{
	struct learned l = {0};

	learned_suggest(&l, OLD, LEARNED_EXPECTED);
	learned_suggest(&l, NEW, LEARNED_EXPECTED);
	assert_int_equal(pass(&l, 20, "", LEARNED_ECHO), 20); /* it boots */
	assert_int_equal(learned_find(&l, OLD)->state, LEARNED_EXPECTED);
	(void)pass(&l, LEARNED_REPLACED + 1, NEW " ", LEARNED_ECHO);
	assert_int_equal(learned_find(&l, NEW)->state, LEARNED_ECHOED);
	assert_false(has(&l, OLD));
	learned_note(&l, NEW, LEARNED_REPLY);
	assert_int_equal(learned_find(&l, NEW)->state, LEARNED_OWN);
}

static void a_flood_displaces_neither_the_first_address_nor_the_other_family(void **)
{
	char address[LAN_ADDRESS_BYTES_MAX];
	struct learned l = {0};

	learned_note(&l, OLD, LEARNED_USE);
	learned_note(&l, NEW, LEARNED_USE);
	learned_note(&l, V6, LEARNED_USE);
	for (int i = 0; i < 100; i++) {
		(void)snprintf(address, sizeof address, "fd01::%x", i);
		learned_note(&l, address, LEARNED_USE);
		assert_true(has(&l, address));
		(void)snprintf(address, sizeof address, "10.1.0.%d", i); /* as by proxy ARP */
		learned_suggest(&l, address, LEARNED_DORMANT);
		assert_false(has(&l, address));
	}
	assert_true(has(&l, OLD) && has(&l, NEW) && has(&l, V6));
}

static void the_record_has_ipv4_first_and_every_nic(void **)
{
	char text[REASON_BYTES_MAX];
	struct address_list l = {0};

	for (int i = 0; i < 6; i++) {
		(void)snprintf(text, sizeof text, "2001:db8:1111:2222:3333:4444:5555:666%d", i);
		address_list_add(&l, text, 1);
		(void)snprintf(text, sizeof text, "10.0.0.%d", i);
		address_list_add(&l, text, 1);
	}
	address_list_add(&l, "10.1.0.1", 2);
	address_list_add(&l, V6, 2);
	address_list_format(&l, text);
	assert_string_equal(text,
			    "10.0.0.0, 10.0.0.1, 10.0.0.2, 10.0.0.3, 10.1.0.1, 2001:db8:1111:2222:3333:4444:5555:6660, "
			    "2001:db8:1111:2222:3333:4444:5555:6661, " V6);
	address_list_add(&l, OLD, 3);
	address_list_remove(&l, NULL, 1);
	address_list_remove(&l, "10.1.0.1", 2);
	address_list_format(&l, text);
	assert_string_equal(text, OLD ", " V6);
	free(l.v);
}

static void unanswered_dhcp_requests_are_forgotten(void **)
{
	struct card nic = {.asked = 5, .asked_at = USEC_PER_SEC};

	assert_true(lan_awaits_lease(&nic, 70 * USEC_PER_SEC));
	assert_false(lan_awaits_lease(&nic, 100 * USEC_PER_SEC));
	nic.rests = true;
	assert_true(lan_awaits_lease(&nic, 310 * USEC_PER_SEC));
	assert_false(lan_awaits_lease(&nic, 400 * USEC_PER_SEC));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_quiet_guest_keeps_its_addresses),
		cmocka_unit_test(so_does_one_that_ignores_probes),
		cmocka_unit_test(a_replaced_address_expires_within_seconds),
		cmocka_unit_test(lost_probes_expire_nothing),
		cmocka_unit_test(a_lone_address_outlasts_a_reboot_and_returns_after_a_hang),
		cmocka_unit_test(another_host_takes_an_address_unless_the_guest_defends_it),
		cmocka_unit_test(an_expected_address_is_confirmed_or_expires),
		cmocka_unit_test(a_flood_displaces_neither_the_first_address_nor_the_other_family),
		cmocka_unit_test(the_record_has_ipv4_first_and_every_nic),
		cmocka_unit_test(unanswered_dhcp_requests_are_forgotten),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
