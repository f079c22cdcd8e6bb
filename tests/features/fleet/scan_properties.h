/* SPDX-License-Identifier: Apache-2.0
 * What must hold for the scanners of features/fleet/scan.h on any text. The real YAML parser is the judge. The unit
 * test and the fuzzer share these. */
#ifndef KEDGE_TESTS_FEATURES_FLEET_SCAN_PROPERTIES_H
#define KEDGE_TESTS_FEATURES_FLEET_SCAN_PROPERTIES_H

#include "features/fleet/files/rollout.h"
#include "features/fleet/protocol.h"
#include "features/fleet/scan.h"

#include <stdlib.h>
#include <string.h>

/* Check that the private scalars of @text lie inside it, in order. Appends the text without them to @ret. */
static inline void check_private_scalars(const char *text, struct buf *ret)
{
	const char *copied = text;

	for (struct private_scalar s = {0}; scan_next_private(text, &s); copied = s.end) {
		CHECK(copied < s.start && s.start < s.end && s.end <= text + strlen(text));
		CHECK(!s.field || (s.kind && s.field->is_secret));
		buf_printf(ret, "%.*s\"hidden\"", (int)(s.start - copied), copied);
	}
	buf_append(ret, copied, strlen(copied) + 1);
}

static inline bool have_same_value(const struct msgpack_object *a, const struct msgpack_object *b)
{
	struct buf first = {0}, second = {0};
	bool is_same;

	unpack_copy(a, &first);
	unpack_copy(b, &second);
	is_same = first.len == second.len && memcmp(first.data, second.data, first.len) == 0;
	buf_free(&first);
	buf_free(&second);
	return is_same;
}

/* Check that each entry of @part that is not in @later has its value in @whole. Only `none` can be missing. */
static inline void check_entries(const struct msgpack_object *part, const struct msgpack_object *later,
				 const struct msgpack_object *whole, bool may_remove)
{
	const struct msgpack_object *key, *value;
	char name[NAME_BYTES_MAX], word[sizeof "none"];

	for (size_t i = 0; unpack_pair(part, i, &key, &value); i++) {
		CHECK(unpack_str(key, name, sizeof name));
		if (unpack_key(later, name))
			continue;
		if (unpack_key(whole, name))
			CHECK(have_same_value(value, unpack_key(whole, name)));
		else
			CHECK(may_remove && unpack_str(value, word, sizeof word) && strcmp(word, "none") == 0);
	}
}

/* Check that a merge of valid secrets changes no value and adds no name. Returns whether there was such a merge. */
static inline bool check_merged_secrets(const char *old, const char *update)
{
	struct buf merged = {0}, parsed[3] = {0};
	struct unpack u[3] = {0};
	struct err e = {0};
	bool is_merged = scan_merge_site_secrets(old, update, &merged) &&
			 fleet_read_site_secrets(old, &parsed[0], &e) == 0 &&
			 fleet_read_site_secrets(update, &parsed[1], &e) == 0;

	buf_append(&merged, "", 1);
	CHECK(!is_merged || fleet_read_site_secrets((const char *)merged.data, &parsed[2], &e) == 0);
	for (size_t i = 0; is_merged && i < ARRAY_LEN(u); i++)
		(void)fleet_open(&u[i], fleet_view(&parsed[i]));
	check_entries(u[0].root, u[1].root, u[2].root, false);
	check_entries(u[1].root, nullptr, u[2].root, true);
	check_entries(u[2].root, u[1].root, u[0].root, false);
	for (size_t i = 0; i < ARRAY_LEN(u); i++) {
		unpack_free(&u[i]);
		buf_free(&parsed[i]);
	}
	buf_free(&merged);
	return is_merged;
}

#endif
