/* SPDX-License-Identifier: Apache-2.0
 * Seeded properties of rings and templates, and the treatment of releases that are too old. */
#include "features/fleet/rules.h"
#include "features/fleet/files/rollout.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#define ROUNDS 5000

static void no_ring_opens_behind_an_unproven_one(void **)
{
	unsigned seed = 1, seen = 0;

	for (unsigned round = 0; round < ROUNDS; round++) {
		struct fleet_ring rings[FLEET_RINGS_MAX + 1] = {0};
		uint32_t reached = (uint32_t)rand_r(&seed) % 4, failed = 0;
		struct fleet_decision d;

		for (unsigned i = 1; i <= 4; i++) {
			rings[i].passed = (uint32_t)rand_r(&seed) % 3;
			rings[i].offline = (uint32_t)rand_r(&seed) % 3;
			rings[i].busy = rand_r(&seed) % 4 == 0;
			failed += rings[i].failed = rand_r(&seed) % 20 == 0;
		}
		d = fleet_decide(rings, reached);
		seen |= 1u << d.state;
		assert_int_equal(d.state == FLEET_STOPPED, failed > 0);
		assert_true(failed ? d.ring == reached : d.ring >= reached);
		for (uint32_t i = reached; i < d.ring; i++)
			assert_true(rings[i].busy == 0 && rings[i].passed >= rings[i].offline);
	}
	assert_int_equal(seen, 7);
}

static void a_value_stays_one_string(void **)
{
	static const char *const parts[] = {"\n", "---", ": ", "\"", "'",           "}",
					    "[",  "#",   "*a", "&a", "${values.a}", "\\"};
	static const char yaml[] = "kind: vm\ndescription: ${values.a}\nname: ${HOME}\n";
	unsigned seed = 1;

	for (unsigned round = 0; round < ROUNDS; round++) {
		struct buf value = {0}, values = {0}, out = {0};
		struct pack v = {.out = &values}, p = {.out = &out};
		const struct msgpack_object *documents;
		struct unpack given, rendered;
		char text[NAME_BYTES_MAX];

		for (unsigned i = 0; i < 5; i++)
			buf_printf(&value, "%s", parts[(size_t)rand_r(&seed) % ARRAY_LEN(parts)]);
		buf_append(&value, "", 1);
		pack_map(&v);
		pack_kv_str(&v, "values.a", (char *)value.data);
		pack_end(&v);
		pack_map(&p);
		assert_int_equal(fleet_render((struct message_bin){(const uint8_t *)yaml, strlen(yaml)},
					      fleet_open(&given, fleet_view(&values)), &p, &(struct err){0}),
				 0);
		pack_end(&p);
		documents = unpack_key(fleet_open(&rendered, fleet_view(&out)), "documents");
		assert_true(unpack_count(documents) == 1 && unpack_count(unpack_at(documents, 0)) == 3);
		assert_true(unpack_str(unpack_key(unpack_at(documents, 0), "description"), text, sizeof text));
		assert_string_equal(text, (char *)value.data);
		assert_true(unpack_str(unpack_key(unpack_at(documents, 0), "name"), text, sizeof text));
		assert_string_equal(text, "${HOME}");
		unpack_free(&given);
		unpack_free(&rendered);
		buf_free(&value);
		buf_free(&values);
		buf_free(&out);
	}
}

static void a_rise_alone_is_not_news(void **state)
{
	const struct fleet_month reported = {"2026-11", 3, 1, 990000, "till", 2, 1};
	const struct fleet_month risen = {"2026-11", 3, 1, 990100, "till", 2, 0};
	const struct fleet_month news[] = {{"2026-12", 3, 1, 990100, "till", 2, 0},
					   {"2026-11", 4, 1, 990100, "till", 2, 0},
					   {"2026-11", 3, 0, 999000, "till", 2, 0},
					   {"2026-11", 3, 1, 989999, "till", 2, 0},
					   {"2026-11", 3, 1, 990100, "till", 3, 0}};

	(void)state;
	assert_false(fleet_month_is_news(&reported, &reported));
	assert_false(fleet_month_is_news(&reported, &risen));
	for (size_t i = 0; i < ARRAY_LEN(news); i++)
		assert_true(fleet_month_is_news(&reported, &news[i]));
}

static void an_old_site_is_told_its_release(void **)
{
	const struct fleet_report current[] = {{.level = CLUSTER_LEVEL_LOWEST, .cluster_level = CLUSTER_LEVEL_LOWEST},
					       {.level = CLUSTER_LEVEL + 1, .cluster_level = CLUSTER_LEVEL + 1},
					       {RELEASE_LOWEST ".0", .is_witness_host = true},
					       {"10.0.0", .is_witness_host = true}};
	const struct fleet_report old[] = {
		{.versions = "0.5.0"},
		{.level = CLUSTER_LEVEL_LOWEST - 1, .cluster_level = CLUSTER_LEVEL_LOWEST - 1},
		{"0.11.0", .is_witness_host = true},
		{"0.9.0", .is_witness_host = true}};
	const struct fleet_report unfinished = {.level = CLUSTER_LEVEL_LOWEST,
						.cluster_level = CLUSTER_LEVEL_LOWEST - 1};

	for (size_t i = 0; i < ARRAY_LEN(current); i++)
		assert_null(fleet_site_outdated(&current[i]));
	for (size_t i = 0; i < ARRAY_LEN(old); i++) {
		assert_non_null(fleet_site_outdated(&old[i]));
		assert_non_null(strstr(fleet_site_outdated(&old[i]), "upgrade it to Kedge " RELEASE_LOWEST));
	}
	assert_non_null(fleet_site_outdated(&unfinished));
	assert_non_null(strstr(fleet_site_outdated(&unfinished), "finish its upgrade to Kedge " RELEASE_LOWEST));
}

static void a_hub_that_ignores_probes_is_too_old(void **)
{
	struct fleet_hub_release hub = {0};

	for (unsigned pings = 0; pings < 3; pings++) {
		assert_null(fleet_hub_outdated(&hub));
		assert_true(fleet_hub_needs_probe(&hub));
	}
	assert_non_null(fleet_hub_outdated(&hub));
	assert_non_null(strstr(fleet_hub_outdated(&hub), "Kedge " RELEASE_LOWEST));
	assert_true(fleet_hub_needs_probe(&hub));
	hub.is_supported = true; /* it was only slow */
	assert_null(fleet_hub_outdated(&hub));
	assert_false(fleet_hub_needs_probe(&hub));
}

static bool declines(const char *key, struct fleet_result *ret)
{
	struct buf context = {0};
	struct pack p = {.out = &context};
	bool is_declined;

	pack_map(&p);
	pack_kv_u64(&p, key, 7);
	pack_end(&p);
	is_declined =
		fleet_decline_offer(&(struct fleet_offer){.uid = 3, .digest = 5, .context = fleet_view(&context)}, ret);
	buf_free(&context);
	return is_declined;
}

static void an_offer_without_a_revision_stays_pending(void **)
{
	struct fleet_result result;

	assert_false(fleet_decline_offer(&(struct fleet_offer){.uid = 3, .digest = 5}, &result)); /* terms */
	assert_false(declines("revision", &result));
	assert_true(declines("values", &result));
	assert_int_equal(result.uid, 3);
	assert_int_equal(result.digest, 5);
	assert_int_equal(result.outcome, FLEET_PENDING);
	assert_non_null(strstr(result.text, "Kedge " RELEASE_LOWEST));
}

static void a_report_shows_its_problems(void **)
{
	const struct fleet_report well = {.nodes = 3, .nodes_up = 3, .level = CLUSTER_LEVEL};
	struct fleet_report r = well;

	assert_int_equal(fleet_report_problems(&r, CLUSTER_LEVEL), 0);
	r.is_unverified = true;
	assert_int_equal(fleet_report_problems(&r, CLUSTER_LEVEL), fleet_problems_named("failover"));
	r.nodes_up = 2;
	assert_int_equal(fleet_report_problems(&r, CLUSTER_LEVEL), 0);
	r = (struct fleet_report){.nodes = 1, .nodes_up = 1, .risk = "one node", .level = CLUSTER_LEVEL_LOWEST};
	assert_int_equal(fleet_report_problems(&r, CLUSTER_LEVEL_LOWEST), 0);
	assert_int_equal(fleet_report_problems(&r, CLUSTER_LEVEL), fleet_problems_named("version"));
	r = well;
	r.has_overdue_update = r.has_failed_update = true;
	r.backup_alerts = 2;
	assert_int_equal(fleet_report_problems(&r, CLUSTER_LEVEL), fleet_problems_named("version") |
									   fleet_problems_named("update") |
									   fleet_problems_named("backups"));
}

static void a_site_follows_the_nodes_that_it_reaches(void **)
{
	const struct fleet_addresses replaced = {.nodes = "b:1,c:1"}, again = {.nodes = "c:1,d:1"};

	assert_string_equal(fleet_choose_addresses(&replaced, "b:1,c:1", ""), "");
	assert_string_equal(fleet_choose_addresses(&replaced, "a:1,b:1", ""), "b:1,c:1");
	assert_string_equal(fleet_choose_addresses(&again, "a:1,b:1", "b:1,c:1"), "c:1,d:1");
	assert_string_equal(fleet_choose_addresses(&again, "nat:1", "other:1"), "other:1");
	assert_string_equal(fleet_choose_addresses(&(struct fleet_addresses){"x:1", "a:1"}, "a:1", ""), "x:1");
	assert_string_equal(fleet_choose_addresses(&(struct fleet_addresses){"x y", ""}, "a:1", ""), "");
}

int main(void)
{
	const struct CMUnitTest tests[] = {cmocka_unit_test(no_ring_opens_behind_an_unproven_one),
					   cmocka_unit_test(a_value_stays_one_string),
					   cmocka_unit_test(a_report_shows_its_problems),
					   cmocka_unit_test(a_site_follows_the_nodes_that_it_reaches),
					   cmocka_unit_test(a_rise_alone_is_not_news),
					   cmocka_unit_test(an_old_site_is_told_its_release),
					   cmocka_unit_test(a_hub_that_ignores_probes_is_too_old),
					   cmocka_unit_test(an_offer_without_a_revision_stays_pending)};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
