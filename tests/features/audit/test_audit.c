/* SPDX-License-Identifier: Apache-2.0
 * The files of the audit trail: crashes, tampering, bounds and copies. */
#include "features/audit/files.h"

#include <fcntl.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <cmocka.h>

static char dir[64];

static void clear(void)
{
	struct segments all;

	assert_int_equal(segments_list(dir, NULL, &all, NULL), 0);
	for (size_t i = 0; i < all.n; i++)
		segment_remove(dir, &all.v[i]);
	free(all.v);
}

static int set_up(void **state)
{
	(void)state;
	(void)snprintf(dir, sizeof dir, "/dev/shm/kedge-audit-XXXXXX");
	return mkdtemp(dir) ? 0 : -1;
}

static int tear_down(void **state)
{
	(void)state;
	clear();
	return rmdir(dir);
}

static struct writer writer_of(uint32_t number, enum stream stream)
{
	return (struct writer){.end = {.number = number, .stream = stream}};
}

static void add(struct writer *w, size_t n, const char *object)
{
	struct buf description = {0}, drafts = {0};

	entry_describe(&(struct audit_event){{[AUDIT_ACTION] = "test", [AUDIT_OBJECT] = object}}, &description);
	for (size_t i = 0; i < n; i++)
		entry_draft(clock_wall(), "n1", &description, 0, &drafts);
	assert_int_equal(writer_append(dir, w, &drafts, NULL), 0);
	assert_int_equal(drafts.len, 0);
	buf_free(&description);
	buf_free(&drafts);
}

static size_t count_problems(const struct anchor *anchor)
{
	struct check_result r = {0};
	size_t n;

	check_own(dir, 1, anchor, anchor ? 1 : 0, &r);
	n = r.problems.len / sizeof(struct check_problem);
	check_result_free(&r);
	return n;
}

static void put(const struct segment *s, const void *p, size_t n)
{
	int fd = segment_open(dir, s, O_WRONLY | O_CREAT | O_TRUNC, NULL);

	assert_int_equal(write(fd, p, n), n);
	assert_int_equal(close(fd), 0);
}

static struct buf get(const struct segment *s)
{
	struct buf data = {0};

	assert_int_equal(segment_read(dir, s, &data, NULL), 0);
	return data;
}

static void restart_after_crash(const struct segment *s, const uint8_t *p, size_t n, const struct anchor *anchor)
{
	struct writer next = writer_of(1, STREAM_ACTIONS);

	clear();
	put(s, p, n);
	assert_int_equal(count_problems(anchor), 0);
	add(&next, 1, "after");
	assert_int_equal(count_problems(anchor), 0);
	assert_true(!anchor || next.head.seq > anchor->link.seq);
}

/* The last batch is cut off at each byte, or has a hole there. */
static void test_a_crash_is_not_tampering(void **state)
{
	struct writer w = writer_of(1, STREAM_ACTIONS);
	struct anchor durable;
	struct buf data, torn = {0};

	(void)state;
	add(&w, 1, "durable");
	durable = (struct anchor){w.end, w.head, "n2"};
	add(&w, 2, "in flight");
	data = get(&w.end);
	for (size_t at = 0; at < data.len; at++) {
		const struct anchor *anchor = at >= durable.segment.bytes ? &durable : NULL;

		restart_after_crash(&w.end, data.data, at, anchor);
		torn.len = 0;
		buf_append(&torn, data.data, data.len);
		memset(torn.data + at, 0, data.len - at < 64 ? data.len - at : 64);
		restart_after_crash(&w.end, torn.data, torn.len, anchor);
	}
	buf_free(&data);
	buf_free(&torn);
}

static void test_every_changed_byte_and_every_cut_is_found(void **state)
{
	struct writer w = writer_of(1, STREAM_ACTIONS);
	struct anchor anchor;
	struct buf data;

	(void)state;
	add(&w, 3, "vm/web");
	anchor = (struct anchor){w.end, w.head, "n2"};
	data = get(&w.end);
	for (size_t at = 0; at < data.len; at++) {
		data.data[at] ^= 1;
		put(&w.end, data.data, data.len);
		assert_int_equal(count_problems(&anchor), 1);
		assert_int_equal(count_problems(NULL), at + 1 < data.len); /* without its newline, a line is torn */
		data.data[at] ^= 1;
		put(&w.end, data.data, at);
		assert_int_equal(count_problems(&anchor), 1);
	}
	put(&w.end, data.data, data.len);
	assert_int_equal(count_problems(&anchor), 0);
	buf_free(&data);
}

static void test_a_missing_file_is_found_without_anchors(void **state)
{
	struct segment files[3];

	(void)state;
	for (size_t i = 0; i < ARRAY_LEN(files); i++) {
		struct writer w = writer_of(1, STREAM_ACTIONS);

		add(&w, 2, "vm/web");
		files[i] = w.end;
	}
	for (size_t i = 0; i + 1 < ARRAY_LEN(files); i++) {
		struct buf data = get(&files[i]);

		segment_remove(dir, &files[i]);
		assert_int_equal(count_problems(NULL), 1);
		put(&files[i], data.data, data.len);
		assert_int_equal(count_problems(NULL), 0);
		buf_free(&data);
	}
}

static uint64_t chain_bytes(const struct segment *of, size_t *ret_n)
{
	struct segments chain;
	uint64_t total = 0;

	assert_int_equal(segments_list(dir, of, &chain, NULL), 0);
	for (size_t i = 0; i < chain.n; i++)
		total += chain.v[i].bytes;
	*ret_n = chain.n;
	free(chain.v);
	return total;
}

static void test_expiry_bounds_a_chain_and_is_not_tampering(void **state)
{
	struct writer actions = writer_of(1, STREAM_ACTIONS), refusals = writer_of(1, STREAM_REFUSALS);
	char object[AUDIT_OBJECT_BYTES_MAX] = "";
	struct segments chain;
	struct anchor expired;
	size_t n;

	(void)state;
	memset(object, '\n', sizeof object - 1);
	add(&actions, 1, "kept");
	add(&refusals, 1, object);
	expired = (struct anchor){refusals.end, refusals.head, "n2"};
	for (int i = 0; i < 24; i++) {
		add(&refusals, 250, object);
		assert_true(chain_bytes(&refusals.end, &n) <= 8u << 20);
	}
	assert_true(chain_bytes(&refusals.end, &n) > 6u << 20);
	assert_int_equal(chain_bytes(&actions.end, &n), actions.end.bytes);
	assert_int_equal(count_problems(&expired), 0);
	assert_int_equal(segments_list(dir, &refusals.end, &chain, NULL), 0);
	assert_true(chain.v[0].order > expired.segment.order);
	segment_remove(dir, &chain.v[0]);
	segment_remove(dir, &chain.v[1]);
	assert_int_equal(count_problems(NULL), 1);
	free(chain.v);
}

static void test_restarts_are_bounded(void **state)
{
	struct writer w;
	size_t n;

	(void)state;
	for (int day = 0; day < 400; day++) {
		w = writer_of(1, STREAM_ACTIONS);
		add(&w, 1, "");
	}
	(void)chain_bytes(&w.end, &n);
	assert_int_equal(n, 400);
	assert_int_equal(w.head.seq, 400);
	assert_false(w.usage.is_full);
	assert_int_equal(count_problems(NULL), 0);
	for (struct segment old = {1, STREAM_ACTIONS, 1, 0}; old.order <= CHAIN_SEGMENTS_MAX; old.order++)
		assert_int_equal(close(segment_open(dir, &old, O_RDWR | O_CREAT, NULL)), 0);
	w = writer_of(1, STREAM_ACTIONS);
	add(&w, 1, "");
	(void)chain_bytes(&w.end, &n);
	assert_int_equal(n, CHAIN_SEGMENTS_MAX);
	assert_true(w.usage.is_full);
}

static uint64_t copy(struct segment at, uint64_t offset, const struct buf *data, size_t end)
{
	at.bytes = offset;
	assert_int_equal(copy_append(dir, 1, &at, (struct message_bin){data->data + offset, end - offset}, 0, NULL), 0);
	return at.bytes;
}

static void test_a_copy_only_grows_by_its_own_chain(void **state)
{
	struct writer w = writer_of(2, STREAM_ACTIONS), forger = writer_of(3, STREAM_ACTIONS);
	struct buf data, forged, copied;
	size_t first;

	(void)state;
	add(&w, 1, "vm/a");
	first = w.end.bytes;
	add(&w, 1, "vm/b");
	add(&forger, 2, "vm/x");
	data = get(&w.end);
	forged = get(&forger.end);
	clear();
	assert_int_equal(copy(w.end, first, &data, data.len), 0);
	assert_int_equal(copy(w.end, 0, &data, first), first);
	assert_int_equal(copy(w.end, 0, &forged, forged.len), first);
	assert_int_equal(copy(w.end, first, &forged, forged.len), first);
	put(&w.end, data.data, first + 20); /* torn */
	assert_int_equal(copy(w.end, first, &data, data.len), data.len);
	copied = get(&w.end);
	assert_memory_equal(copied.data, data.data, data.len);
	for (w.end.number = 3; w.end.number < 20; w.end.number++)
		assert_int_equal(copy(w.end, 0, &data, data.len), data.len);
	assert_int_equal(chain_bytes(NULL, &first), COPIED_NODES_MAX * data.len);
	buf_free(&data);
	buf_free(&forged);
	buf_free(&copied);
}

static void test_the_longest_entry_fits(void **state)
{
	struct buf description = {0}, draft = {0}, line = {0};
	struct entry_link head = {0};
	struct audit_event event;
	char text[1024] = "";
	struct entry e;

	(void)state;
	memset(text, '"', sizeof text - 1);
	for (enum audit_field field = 0; field < AUDIT_FIELDS; field++)
		event.text[field] = text;
	entry_describe(&event, &description);
	entry_draft(0, text, &description, 1ULL << 59, &draft);
	entry_seal((struct message_bin){draft.data, draft.len - 1}, &head, &line);
	assert_true(entry_parse((struct message_bin){line.data, line.len - 1}, &e) && entry_hash_matches(&e));
	buf_free(&description);
	buf_free(&draft);
	buf_free(&line);
}

#define CASE(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(void)
{
	const struct CMUnitTest tests[] = {
		CASE(test_a_crash_is_not_tampering),
		CASE(test_every_changed_byte_and_every_cut_is_found),
		CASE(test_a_missing_file_is_found_without_anchors),
		CASE(test_expiry_bounds_a_chain_and_is_not_tampering),
		CASE(test_restarts_are_bounded),
		CASE(test_a_copy_only_grows_by_its_own_chain),
		CASE(test_the_longest_entry_fits),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
