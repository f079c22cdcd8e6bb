/* SPDX-License-Identifier: Apache-2.0
 * Recovery keys, the unlock file, and the rules by which a node replaces its slots (docs/internals/unlock.md). The
 * providers are replaced by a table. */
#include "features/encryption/slot.h"
#include "features/encryption/wrap.h"

#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

static const uint8_t storage_key[UNLOCK_KEY_BYTES] = {1, 2, 3};
static const struct recovery_key recovery = {{9, 8, 7}};

/* ---- providers, named by one letter ---- */

static struct {
	int wrap_rc, unwrap_rc;
	bool returns_wrong_key;
	unsigned wraps;
} providers[128];

int keys_wrap(const struct keys_provider *p, const uint8_t share[KEYS_SHARE_BYTES], const struct keys_options *o,
	      struct buf *ret, struct err *e)
{
	uint8_t id = (uint8_t)p->name[0];

	(void)o;
	providers[id].wraps++;
	buf_append(ret, &id, 1);
	buf_append(ret, share, KEYS_SHARE_BYTES);
	buf_append(ret, p->credential, 1);
	return providers[id].wrap_rc ? err_set(e, providers[id].wrap_rc, "failed") : 0;
}

int keys_blob_provider(const uint8_t *blob, size_t n, struct keys_provider *ret)
{
	ret->credential[0] = (char)blob[n - 1];
	return 0;
}

int slot_ask(const char *dir, const struct unlock_slot *slot, const struct keys_options *o,
	     uint8_t ret[UNLOCK_KEY_BYTES], struct err *e)
{
	uint8_t id = slot->blob.data[0];

	(void)dir;
	(void)o;
	memcpy(ret, slot->blob.data + 1, UNLOCK_KEY_BYTES);
	ret[0] ^= providers[id].returns_wrong_key;
	return providers[id].unwrap_rc ? err_set(e, providers[id].unwrap_rc, "failed") : 0;
}

/* @policy has groups of letters, separated by spaces. @version is the digest, and begins with the credential. The
 * providers in @down are unreachable. */
static void run(struct wrap_round *round, const char *policy, const char *version, const char *down)
{
	struct encryption_plan *plan = xcalloc(1, sizeof *plan + strlen(policy) * sizeof *plan->providers);

	recovery_public(&recovery, plan->recovery);
	for (plan->n_groups = 1; *policy; policy++) {
		struct plan_provider *p = &plan->providers[plan->n_providers];

		plan->n_groups += *policy == ' ';
		plan->n_providers += *policy != ' ';
		p->group = plan->n_groups - 1;
		p->name[0] = p->settings.name[0] = *policy;
		p->settings.credential[0] = version[0];
		text_fit(p->digest, sizeof p->digest, version);
	}
	for (const char *c = down; *c; c++)
		providers[(int)*c].wrap_rc = providers[(int)*c].unwrap_rc = -EAGAIN;
	round->plan = plan;
	round->has_changed = false;
	wrap_round_run(round);
	for (const char *c = down; *c; c++)
		providers[(int)*c].wrap_rc = providers[(int)*c].unwrap_rc = 0;
	free(plan);
}

/* Letters of slots with the digest "1" are lower case, and others upper case. */
static void assert_slots(const struct unlock_content *content, const char *expected)
{
	char text[32] = "";
	size_t n = 0;

	for (size_t g = 0; g < content->n_groups; g++) {
		if (g > 0)
			text[n++] = ' ';
		for (const struct unlock_slot *s = content->groups[g].slots;
		     s < content->groups[g].slots + content->groups[g].n; s++)
			text[n++] = (char)(s->provider[0] - (strcmp(s->digest, "1") == 0 ? 0 : 'a' - 'A'));
	}
	assert_string_equal(text, expected);
}

/* ---- slots ---- */

static void test_changes_never_lock_out(void **state)
{
	static const struct {
		const char *before, *after, *version, *down, *slots;
		bool follows, cannot_unlock;
	} cases[] = {
		{"t ab", "t ab", "1", "", "t ab", true, false},     {"t ab", "t ab", "1", "a", "t ab", true, false},
		{"t ab", "t ab", "1", "ab", "t ab", true, true},    {"t ab", "t ab", "2", "", "T AB", true, false},
		{"t ab", "t ab", "2", "b", "T Ab", true, false},    {"t ab", "t ab", "2", "tab", "t ab", true, true},
		{"t ab", "t abc", "1", "c", "t ab", true, false},   {"t ab", "t abc", "1", "t", "t abc", true, true},
		{"t ab", "t b", "1", "", "t b", true, false},       {"t ab", "t b", "1", "b", "t ab", false, false},
		{"t ab", "t c", "2", "c", "T ab", false, false},    {"t ab", "t c", "1", "abc", "t ab", false, true},
		{"t ab", "t b", "1", "ab", "t ab", false, true},    {"t ab", "t a b", "1", "b", "t ab", false, false},
		{"t ab", "t ab c", "1", "c", "t ab", false, false}, {"t a b", "t ab", "1", "b", "t ab", true, false},
		{"t ab", "c", "1", "tab", "c", true, false},
	};

	(void)state;
	for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
		struct wrap_round round = {0};

		run(&round, cases[i].before, "1", "");
		run(&round, cases[i].after, cases[i].version, cases[i].down);
		assert_slots(&round.content, cases[i].slots);
		assert_int_equal(round.has_changed, strcmp(cases[i].before, cases[i].slots) != 0);
		assert_int_equal(round.report.follows_policy, cases[i].follows);
		assert_int_equal(round.report.cannot_unlock, cases[i].cannot_unlock);
		unlock_content_free(&round.content);
	}
}

static void test_a_slot_must_be_proven(void **state)
{
	struct wrap_round round = {0};

	(void)state;
	providers['a'].returns_wrong_key = true;
	providers['b'].unwrap_rc = -EINVAL; /* it may encrypt, but not decrypt */
	run(&round, "ab", "1", "");
	assert_slots(&round.content, "");
	assert_true(round.report.cannot_unlock && !round.report.follows_policy);
	memset(providers, 0, sizeof providers);
}

static void test_a_rejected_credential_is_tried_once(void **state)
{
	struct wrap_round round = {0};

	(void)state;
	run(&round, "a", "1", "");
	providers['a'].wrap_rc = -EKEYREJECTED;
	providers['a'].wraps = 0;
	for (int i = 0; i < 3; i++)
		run(&round, "a", "2", "");
	assert_int_equal(providers['a'].wraps, 1);
	assert_slots(&round.content, "a");
	assert_false(round.report.cannot_unlock);

	providers['a'].unwrap_rc = -EKEYREJECTED; /* the old credential is revoked too */
	run(&round, "a", "2", "");
	assert_true(round.report.cannot_unlock);
	providers['a'].unwrap_rc = 0; /* a rewrap with the slot's credential must not try that twice */
	run(&round, "a", "1 again", "");
	assert_true(round.report.cannot_unlock);

	providers['a'].wrap_rc = 0;
	run(&round, "a", "3", "");
	assert_slots(&round.content, "A");
	unlock_content_free(&round.content);
}

/* ---- the file ---- */

static void encode(const char *policy, struct buf *ret)
{
	struct wrap_round round = {0};

	run(&round, policy, "1", "");
	assert_int_equal(unlock_encode(&round.content, storage_key, ret, NULL), 0);
	unlock_content_free(&round.content);
}

static void test_every_group_is_needed(void **state)
{
	struct unlock_reader reader;
	struct unlock_group group;
	struct buf file = {0};

	(void)state;
	encode("t ab", &file);
	for (size_t choice = 0; choice < 2; choice++) {
		assert_int_equal(unlock_reader_open(&reader, &file, NULL), 0);
		reader.group = 1;
		unlock_reader_slots(&reader, &group);
		assert_int_equal(group.slots[choice].blob.len, 0); /* the first share protects the credentials */
		unlock_group_free(&group);
		for (reader.group = 0; reader.group < 2; unlock_group_free(&group)) {
			size_t i = reader.group * choice;

			assert_memory_not_equal(reader.key, storage_key, sizeof storage_key);
			unlock_reader_slots(&reader, &group);
			assert_false(unlock_reader_advance(&reader, i, storage_key));
			assert_true(unlock_reader_advance(&reader, i, group.slots[i].blob.data + 1));
		}
		assert_memory_equal(reader.key, storage_key, sizeof storage_key);
		unlock_reader_close(&reader);
	}
	buf_free(&file);
}

static void test_damage_is_noticed(void **state)
{
	struct unlock_content content;
	struct buf file = {0};

	(void)state;
	encode("t a", &file);
	assert_false(unlock_decode(&file, (uint8_t[UNLOCK_KEY_BYTES]){0}, &content));
	for (size_t i = 0; i < file.len; i++) {
		file.data[i] ^= 4;
		if (unlock_decode(&file, storage_key, &content))
			fail_msg("byte %zu", i);
		file.data[i] ^= 4;
	}
	assert_true(unlock_decode(&file, storage_key, &content));
	assert_slots(&content, "t a");
	unlock_content_free(&content);
	buf_free(&file);
}

static void test_only_the_recovery_key_recovers(void **state)
{
	char low_order[RECOVERY_PUBLIC_TEXT_BYTES];
	struct unlock_reader reader;
	struct buf file = {0};

	(void)state;
	encode("t a", &file);
	assert_int_equal(unlock_reader_open(&reader, &file, NULL), 0);
	assert_false(unlock_reader_recover(&reader, &(struct recovery_key){{1}}));
	assert_true(unlock_reader_recover(&reader, &recovery));
	assert_memory_equal(reader.key, storage_key, sizeof storage_key);
	unlock_reader_close(&reader);
	for (uint8_t x = 0; x < 2; x++) {
		recovery_public_format((uint8_t[RECOVERY_PUBLIC_BYTES]){x}, low_order);
		assert_false(recovery_seal(low_order, storage_key, &file));
	}
	buf_free(&file);
}

/* ---- the text of a recovery key ---- */

static bool finds(const char *text)
{
	struct recovery_key found;

	return recovery_find((const uint8_t *)text, strlen(text), &(size_t){0}, &found) &&
	       memcmp(&found, &recovery, sizeof found) == 0;
}

/* Keys on paper must stay valid, so the text and the public key are fixed. */
static void test_the_text_of_a_key(void **state)
{
	static const char *const good[] = {"1440E-00000-00000-00000-00000-00000-007P3-DPKHA",
					   "\ufeff1440E-00000-00000-00000-00000-00000-007P3-DPKHA\r\n",
					   "{\"recovery_key\": \"1440E-00000-00000-00000-00000-00000-007P3-DPKHA\"}",
					   "l44oe \u2013 ooooo ooooo ooooo ooooo ooooo oo7p3 dpkha"};
	char text[RECOVERY_PUBLIC_TEXT_BYTES];

	(void)state;
	recovery_public(&recovery, text);
	assert_string_equal(text, "67022977dfe8cc893ca494a46c40d395d46ded2c301f0e2489b81267a18b5b631bbf5817");
	recovery_format(&recovery, text);
	assert_string_equal(text, good[0]);
	for (size_t i = 0; i < ARRAY_LEN(good); i++)
		assert_true(finds(good[i]));
	for (size_t i = 0; text[i]; i++) {
		char before = text[i];

		text[i] = before == '2' ? '3' : '2';
		assert_false(finds(text));
		text[i] = before;
	}
	assert_false(finds(text + 1));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_changes_never_lock_out),
		cmocka_unit_test(test_a_slot_must_be_proven),
		cmocka_unit_test(test_a_rejected_credential_is_tried_once),
		cmocka_unit_test(test_every_group_is_needed),
		cmocka_unit_test(test_damage_is_noticed),
		cmocka_unit_test(test_only_the_recovery_key_recovers),
		cmocka_unit_test(test_the_text_of_a_key),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
