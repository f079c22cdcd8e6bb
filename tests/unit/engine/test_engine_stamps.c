/* SPDX-License-Identifier: Apache-2.0
 * V22: a replica that is opened sets the intents of the blocks that it has received since it was last active. */
#include "volume/engine/engine_stamps.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include <cmocka.h>

static char root[] = "/tmp/kedge-stamps-XXXXXX";

static int set_up(void **)
{
	return mkdtemp(root) ? 0 : -1;
}

static int tear_down(void **)
{
	char command[64];

	(void)snprintf(command, sizeof command, "rm -r %s", root);
	return system(command);
}

static void stamps_above_active_get_an_intent(void **)
{
	static const struct volume_ballot last[] = {{4, 7}, {5, 1}, {5, 2}, {6, 0}};
	static const struct vol v = {.name = "disk"};
	struct volume_stamps *stamps;
	struct volume_replica *r;
	struct volume_state s;
	struct err e = {0};
	uint8_t bits[VOLUME_INTENTS_BYTES] = {0xf};
	char dir[64];

	(void)snprintf(dir, sizeof dir, "%s/replica", root);
	assert_int_equal(volume_replica_create(dir, v.id, ARRAY_LEN(last) * VOLUME_EXTENT_BYTES, NULL, &e), 0);
	assert_int_equal(volume_replica_open(dir, &(struct volume_replica_options){0}, &r, &e), 0);
	s = *volume_replica_state(r);
	s.active = (struct volume_ballot){5, 1};
	s.promised = (struct volume_ballot){6, 0};
	assert_int_equal(volume_replica_write_state(r, &s, &e), 0);
	assert_int_equal(volume_replica_write_intents(r, bits, &e), 0);
	for (uint32_t i = 0; i < ARRAY_LEN(last); i++) {
		struct volume_ballot page[VOLUME_EXTENT_BLOCKS] = {[VOLUME_EXTENT_BLOCKS - 1] = last[i]};

		assert_int_equal(volume_replica_write_maps(r, &(struct volume_map_write){i, page}, 1, true, &e), 0);
	}
	bits[0] = 0;
	assert_int_equal(volume_replica_write_intents(r, bits, &e), 0);
	assert_int_equal(stamps_open(&v, r, NULL, &stamps, &e), 0);
	assert_int_equal(volume_replica_intents(r)[0], 1 << 2 | 1 << 3);
	stamps = volume_stamps_free(stamps);
	r = volume_replica_close(r);
}

int main(void)
{
	const struct CMUnitTest tests[] = {cmocka_unit_test(stamps_above_active_get_an_intent)};

	return cmocka_run_group_tests(tests, set_up, tear_down);
}
