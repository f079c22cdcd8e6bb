/* SPDX-License-Identifier: Apache-2.0
 * Lockout and inactivity, on a virtual clock. */
#include "features/identity/account.h"

#include "proto/proto.h"

#include <setjmp.h>
#include <stdarg.h>
#include <string.h>

#include <cmocka.h>

#define START    1000000
#define DURATION 1800
#define LIMIT    90000

static const struct login_policy_spec policy = {
	.lockout_attempts = 3, .lockout_duration = DURATION, .inactivity_limit = LIMIT};

static unsigned guess(struct account *a, enum account_client client, usec_t now, unsigned n)
{
	unsigned counted = 0;

	while (n-- > 0)
		counted += account_fail(a, &policy, client, now);
	return counted;
}

static void a_lockout_begins_at_the_limit_and_is_not_extended(void **state)
{
	struct account a = {0};

	(void)state;
	assert_int_equal(guess(&a, CLIENT_ANY, START, 2), 2);
	assert_int_equal(account_locked_until(&a, &policy, CLIENT_ANY, START), 0);
	assert_int_equal(guess(&a, CLIENT_ANY, START, 9), 1);
	assert_int_equal(guess(&a, CLIENT_ANY, START + DURATION - 1, 9), 0);
	assert_int_equal(account_locked_until(&a, &policy, CLIENT_ANY, START + DURATION - 1), START + DURATION);
	assert_int_equal(
		account_locked_until(&a, &(struct login_policy_spec){.lockout_duration = DURATION}, CLIENT_ANY, START),
		0);
	assert_int_equal(account_locked_until(&a, &policy, CLIENT_ANY, START + DURATION), 0);
	assert_int_equal(guess(&a, CLIENT_ANY, START + DURATION, 9), 3);
}

static void a_login_or_an_unlock_forgives(void **state)
{
	struct account a = {0};

	(void)state;
	assert_int_equal(guess(&a, CLIENT_ANY, START, 2), 2);
	account_succeed(&a, &policy, "10.0.0.1", START);
	assert_int_equal(guess(&a, CLIENT_FAMILIAR, START, 9), 3);
	account_activate(&a, START);
	assert_int_equal(guess(&a, CLIENT_FAMILIAR, START, 9), 3);
	assert_int_equal(a.generation, 2);
}

static void strangers_do_not_lock_out_a_familiar_client(void **state)
{
	struct account a = {0};

	(void)state;
	assert_int_equal(guess(&a, CLIENT_ANY, START, 9), 3);
	assert_int_equal(account_locked_until(&a, &policy, CLIENT_FAMILIAR, START), 0);
	account_succeed(&a, &policy, "10.0.0.1", START + 1);
	assert_int_equal(guess(&a, CLIENT_FAMILIAR, START + 2, 9), 3);
	assert_int_equal(account_locked_until(&a, &policy, CLIENT_ANY, START + 2), START + DURATION);
	account_activate(&a, START);
	assert_int_equal(guess(&a, CLIENT_FAMILIAR, START, 9), 3);
	assert_int_equal(guess(&a, CLIENT_ANY, START, 9), 0);
}

static void the_last_addresses_are_remembered(void **state)
{
	static const char *const order[] = {"a", "b", "c", "d", "a", "a", "e"};
	struct account a = {0};

	(void)state;
	assert_false(account_has_address(&a, ""));
	for (size_t i = 0; i < ARRAY_LEN(order); i++)
		account_succeed(&a, &policy, order[i], START);
	for (char name[] = "a"; name[0] <= 'e'; name[0]++)
		assert_int_equal(account_has_address(&a, name), name[0] != 'b');
}

static void the_higher_count_is_valid(void **state)
{
	struct account stored = {0}, node = {0}, view;

	(void)state;
	assert_int_equal(guess(&stored, CLIENT_ANY, START, 2) + guess(&node, CLIENT_ANY, START, 1), 3);
	view = stored;
	account_merge(&view, node.failures, &policy, START);
	assert_int_equal(guess(&view, CLIENT_ANY, START, 9), 1);
	node = view;
	view = stored;
	account_merge(&view, node.failures, &policy, START);
	assert_int_equal(guess(&view, CLIENT_ANY, START, 9), 0);
	view = (struct account){0};
	account_merge(&view, node.failures, &policy, START + DURATION);
	assert_int_equal(guess(&view, CLIENT_ANY, START + DURATION, 9), 3);
}

static void inactivity_counts_from_the_last_login_or_activation(void **state)
{
	struct account a = {0};

	(void)state;
	assert_false(account_is_inactive(&a, &policy, START));
	account_activate(&a, START);
	assert_false(account_is_inactive(&a, &policy, START - 1));
	assert_false(account_is_inactive(&a, &policy, START + LIMIT - 1));
	assert_true(account_is_inactive(&a, &policy, START + LIMIT));
	assert_false(account_is_inactive(&a, &(struct login_policy_spec){0}, START + LIMIT));
	account_succeed(&a, &policy, "10.0.0.1", START + 1);
	assert_false(account_is_inactive(&a, &policy, START + LIMIT));
}

static void a_check_covers_only_rules_that_are_no_stricter(void **state)
{
	struct login_policy_spec rule = {.password_length = 8};
	struct account a = {0};

	(void)state;
	assert_true(account_password_is_checked(&a, &rule));
	rule.password_length = 12;
	assert_false(account_password_is_checked(&a, &rule));
	a.checked_length = 12;
	assert_true(account_password_is_checked(&a, &rule));
	rule.letters_and_digits = true;
	assert_false(account_password_is_checked(&a, &rule));
	a.checked_letters_and_digits = true;
	assert_true(account_password_is_checked(&a, &rule));
	rule.password_length = 13;
	assert_false(account_password_is_checked(&a, &rule));
}

static void the_largest_account_fits_a_status(void **state)
{
	struct buf packed = {0};
	struct account a;

	(void)state;
	memset(&a, 'x', sizeof a);
	a.has_own_password = a.checked_letters_and_digits = true;
	a.user[sizeof a.user - 1] = '\0';
	for (size_t i = 0; i < ACCOUNT_ADDRESSES; i++)
		a.addresses[i][sizeof a.addresses[i] - 1] = '\0';
	account_pack(&a, &packed);
	assert_in_range(packed.len, sizeof a.addresses, RESOURCE_STATUS_BYTES_MAX);
	buf_free(&packed);
}

static void an_account_survives_storing(void **state)
{
	struct buf packed = {0};
	struct account a, copy;
	struct unpack u = {0};

	(void)state;
	account_read(NULL, &a);
	account_activate(&a, START);
	account_succeed(&a, &policy, "fd00::1", START + 1);
	assert_int_equal(guess(&a, CLIENT_FAMILIAR, START + 2, 3), 3);
	a.has_own_password = a.checked_letters_and_digits = true;
	a.checked_length = 12;
	a.totp_key = a.totp_step = a.totp_attempt = UINT64_MAX;
	text_fit(a.user, sizeof a.user, "corp/anna");
	account_pack(&a, &packed);
	assert_int_equal(unpack_open(&u, packed.data, packed.len), 0);
	account_read(u.root, &copy);
	assert_memory_equal(&a, &copy, sizeof a);
	unpack_free(&u);
	buf_free(&packed);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_lockout_begins_at_the_limit_and_is_not_extended),
		cmocka_unit_test(a_login_or_an_unlock_forgives),
		cmocka_unit_test(strangers_do_not_lock_out_a_familiar_client),
		cmocka_unit_test(the_last_addresses_are_remembered),
		cmocka_unit_test(the_higher_count_is_valid),
		cmocka_unit_test(inactivity_counts_from_the_last_login_or_activation),
		cmocka_unit_test(a_check_covers_only_rules_that_are_no_stricter),
		cmocka_unit_test(the_largest_account_fits_a_status),
		cmocka_unit_test(an_account_survives_storing),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
