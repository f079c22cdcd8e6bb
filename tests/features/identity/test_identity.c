/* SPDX-License-Identifier: Apache-2.0
 * Source networks, long group lists, tickets and the cache of a provider, on a virtual clock. */
#include "features/identity/identity.h"
#include "features/identity/worker/id_token.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#define NOW_SEC 1800000000ULL
#define NOW     (NOW_SEC * USEC_PER_SEC)
#define DAY     (86400 * USEC_PER_SEC)

static void networks_contain_addresses(void **)
{
	static const struct {
		struct identity_network network;
		const char *address;
		bool is_inside;
	} cases[] = {
		{{0, "10.0.0.0/9"}, "10.127.255.255", true},
		{{0, "10.0.0.0/9"}, "10.128.0.0", false},
		{{0, "10.0.0.0/8"}, "::ffff:10.1.2.3", true},
		{{0, "0.0.0.0/0"}, "192.0.2.1", true},
		{{0, "0.0.0.0/0"}, "2001:db8::1", false},
		{{0, "2001:db8::/33"}, "2001:db8:7fff::1", true},
		{{0, "2001:db8::/33"}, "2001:db8:8000::", false},
		{{0, "::/0"}, "local socket", false},
		{{0, "::/0"}, "", false},
		{{0, "10.0.0.1/"}, "10.0.0.1", false},
		{{0, "10.0.0.1/33"}, "10.0.0.1", false},
	};

	for (size_t i = 0; i < ARRAY_LEN(cases); i++)
		if (identity_network_contains(&cases[i].network, cases[i].address) != cases[i].is_inside)
			fail_msg("%s in %s", cases[i].address, cases[i].network.cidr);
}

static void named_groups_survive_a_long_list(void **)
{
	static struct identity_provider p = {.spec = {.name = "ad", .n_rules = 1, .rules = {{.group = "VM Admins"}}}};
	struct buf groups = {0};
	struct identity id;

	for (int i = 0; i < 2000; i++)
		buf_printf(&groups, "group %d\n", i);
	buf_append(&groups, "vm admins", sizeof "vm admins");
	assert_int_equal(identity_init(&p, "otto", &id, NULL), 0);
	identity_set_claims(&p, &id, (const char *)groups.data, "", "pwd");
	assert_true(identity_rule_applies(&p, &p.spec.rules[0], &id, "192.0.2.1"));
	assert_true(identity_has_group(&p, &id, "group 0"));
	assert_false(identity_has_group(&p, &id, "group"));
	assert_false(identity_has_group(&p, &id, ""));
	buf_free(&groups);
}

static void a_person_has_several_names_and_one_id(void **)
{
	static const struct identity_provider p = {.spec = {.name = "ad", .ldap.domain = "corp.example"}};
	static const char *const names[] = {"Özlem", "özlem", "ÖZLEM@Corp.Example", "s-1-5-21-7", "κωστας@example.com",
					    "Κωστασ"};
	static const char *const others[] = {"", "ozlem", "özlem@example.com", "özle", "S-1-5-21-70", "\xc3"};
	struct identity id = {
		.provider = "ad", .user = "Özlem", .subject = "S-1-5-21-7", .alias = "ΚΩΣΤΑΣ@example.com"};
	char before[PERSON_BYTES], after[PERSON_BYTES], cut[4];

	for (size_t i = 0; i < ARRAY_LEN(names); i++)
		if (!identity_is_called(&p, &id, names[i]))
			fail_msg("%s", names[i]);
	for (size_t i = 0; i < ARRAY_LEN(others); i++)
		if (identity_is_called(&p, &id, others[i]))
			fail_msg("%s", others[i]);
	assert_false(identity_name_equals("\u212Aim", "kim"));
	identity_fold("ÄÖ", cut, sizeof cut);
	assert_string_equal(cut, "ä");

	identity_person(&id, before);
	text_fit(id.user, sizeof id.user, "renamed");
	identity_person(&id, after);
	assert_string_equal(before, after);
	text_fit(id.provider, sizeof id.provider, "other");
	identity_person(&id, after);
	assert_string_not_equal(before, after);
}

static void tickets_expire_and_depend_on_the_key(void **)
{
	static const uint8_t key[IDENTITY_TICKET_KEY_BYTES] = {1}, other_key[IDENTITY_TICKET_KEY_BYTES] = {2};
	char ticket[IDENTITY_TICKET_BYTES_MAX];
	struct identity_ticket t, other;

	assert_false(identity_ticket_new("corp", "https://a b/", 0, ticket));
	assert_true(identity_ticket_new("corp", "https://[::1]:7400/", 0, ticket));
	assert_false(identity_ticket_open(key, ticket, IDENTITY_TICKET_LIFETIME, &t));
	assert_true(identity_ticket_open(key, ticket, IDENTITY_TICKET_LIFETIME - 1, &t));
	assert_true(identity_ticket_open(other_key, ticket, 0, &other));
	assert_string_equal(t.redirect_uri, "https://[::1]:7400/");
	assert_true(identity_ticket_has_state(&t, t.state));
	assert_false(identity_ticket_has_state(&t, other.state));
	assert_false(identity_ticket_has_state(&t, ""));
	assert_string_not_equal(t.state, t.verifier);
}

static bool use(struct identity_cache *c, usec_t wall, unsigned number, uint64_t issued_sec)
{
	return identity_cache_use(c, wall, (struct message_bin){(const uint8_t *)&number, sizeof number}, issued_sec);
}

static void restart(struct identity_cache *c, uint64_t uid)
{
	struct buf file = {0};

	identity_cache_encode(c, &file);
	identity_cache_free(c);
	*c = (struct identity_cache){.uid = uid};
	identity_cache_decode(c, &file);
	buf_free(&file);
}

static int judge(uint64_t now_sec, uint64_t issued_sec)
{
	struct oidc_policy policy = {.issuer = "i", .client_id = "c", .user_claim = "sub", .now_sec = now_sec};
	json_t *claims = json_pack("{ss ss ss sI sI}", "iss", "i", "aud", "c", "sub", "s", "iat",
				   (json_int_t)issued_sec, "exp", (json_int_t)issued_sec + 60);
	struct id_token token = {0};
	int rc = id_token_read_claims(&policy, claims, &token, NULL);

	id_token_free(&token);
	json_decref(claims);
	return rc;
}

static void clocks_may_differ_by_the_skew(void **)
{
	assert_int_equal(judge(NOW_SEC - OIDC_SKEW_SEC, NOW_SEC), 0);
	assert_int_not_equal(judge(NOW_SEC - OIDC_SKEW_SEC - 1, NOW_SEC), 0);
	assert_int_equal(judge(NOW_SEC + 59 + OIDC_SKEW_SEC, NOW_SEC), 0);
	assert_int_not_equal(judge(NOW_SEC + 60 + OIDC_SKEW_SEC, NOW_SEC), 0);
}

static void a_clock_that_is_set_back_revives_no_token(void **)
{
	struct identity_cache c = {.uid = 1};

	assert_int_equal(judge(identity_cache_now(&c, NOW - DAY), NOW_SEC - 86400), 0);
	assert_true(use(&c, NOW, 1, NOW_SEC + 100));
	restart(&c, 1);
	assert_int_equal(identity_cache_now(&c, NOW - DAY), NOW_SEC);
	assert_int_not_equal(judge(identity_cache_now(&c, NOW - DAY), NOW_SEC - 86400), 0);
	restart(&c, 2);
	assert_int_equal(identity_cache_now(&c, 0), 0);
}

static void a_token_is_used_once_even_if_forgotten(void **)
{
	struct identity_cache c = {.uid = 1};

	for (unsigned i = 0; i < 3 * IDENTITY_USED_MAX; i++)
		assert_true(use(&c, NOW, i, NOW_SEC - 500 + i));
	restart(&c, 1);
	for (unsigned i = 0; i < 3 * IDENTITY_USED_MAX; i++)
		assert_false(use(&c, NOW, i, NOW_SEC - 500 + i));
}

static void keys_outlast_a_restart_but_not_a_month(void **)
{
	struct oidc_metadata m = {.n_keys = 2};
	struct identity_cache c = {.uid = 1};
	struct buf encoded = {0};

	message_encode(&oidc_metadata_type, &m, &encoded);
	identity_cache_set_metadata(&c, NOW, (struct message_bin){encoded.data, encoded.len});
	restart(&c, 1);
	assert_true(identity_cache_metadata(&c, NOW + 29 * DAY, &m));
	assert_false(identity_cache_metadata(&c, NOW + 30 * DAY, &m));
	identity_cache_free(&c);
	buf_free(&encoded);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(networks_contain_addresses),
		cmocka_unit_test(named_groups_survive_a_long_list),
		cmocka_unit_test(a_person_has_several_names_and_one_id),
		cmocka_unit_test(tickets_expire_and_depend_on_the_key),
		cmocka_unit_test(clocks_may_differ_by_the_skew),
		cmocka_unit_test(a_clock_that_is_set_back_revives_no_token),
		cmocka_unit_test(a_token_is_used_once_even_if_forgotten),
		cmocka_unit_test(keys_outlast_a_restart_but_not_a_month),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
