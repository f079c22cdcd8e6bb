/* SPDX-License-Identifier: Apache-2.0
 * What the tests of the store share. */
#include "tests/unit/store/store_help.h"
#include "store/volumes/copy.h"

int apply_all(struct fixture *f, const struct body *bodies, uint32_t n)
{
	struct command_head head = {.wall = WALL, .actor = "test", .bodies = n};
	struct store_result r;
	struct buf entry = {0};

	command_begin(&head, &entry);
	for (uint32_t i = 0; i < n; i++)
		message_encode(bodies[i].type, bodies[i].body, &entry);
	CHECK(store_apply(f->s, ++f->index, entry.data, entry.len, &r) == 0);
	store_commit(f->s);
	if (f->copy) {
		struct store_verdict verdict = store_last_verdict(f->s);

		store_replay(f->copy, &verdict, entry.data, entry.len);
	}
	buf_free(&entry);
	return r.code;
}

int apply(struct fixture *f, const struct message_type *t, const void *body)
{
	return apply_all(f, &(struct body){t, body}, 1);
}

void rise_to_current(struct fixture *f)
{
	while (store_level(f->s) < CLUSTER_LEVEL)
		CHECK(apply(f, &command_level_type, &(struct command_level){store_level(f->s) + 1}) == 0);
}
