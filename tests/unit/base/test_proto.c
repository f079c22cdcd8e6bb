/* SPDX-License-Identifier: Apache-2.0
 * Messages: what is written is read; what a stranger sends is refused, never trusted. */
#include "store/command.h"

#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

static const struct message_type *const types[] = {
	&command_head_type,    &command_genesis_type,   &command_node_add_type, &command_token_add_type,
	&command_vm_put_type,  &command_vm_delete_type, &command_vm_want_type,  &command_vm_restart_type,
	&command_move_type,    &peer_lease_req_type,    &peer_lease_grant_type, &peer_lease_ping_type,
	&peer_lease_pong_type, &peer_stopped_type,      &peer_node_info_type,   &peer_vm_state_type,
	&peer_lease_age_type,  &peer_lease_ages_type,
};

static uint64_t next(uint64_t *x)
{
	*x ^= *x << 13;
	*x ^= *x >> 7;
	*x ^= *x << 17;
	return *x;
}

static void a_move_comes_back_as_it_was(void **)
{
	struct command_move in = {.vm = "till-7", .to = 3, .gen = UINT64_MAX, .failed = true, .reason = "why"}, out;
	struct buf b = {0};
	size_t used = 0;

	message_encode(&command_move_type, &in, &b);
	assert_int_equal(message_decode(&command_move_type, b.data, b.len, &out, &used), 0);
	assert_int_equal(used, b.len);
	assert_string_equal(out.vm, in.vm);
	assert_int_equal(out.to, in.to);
	assert_true(out.gen == in.gen && out.failed);
	for (size_t n = 0; n < b.len; n++) /* truncated anywhere */
		assert_int_equal(message_decode(&command_move_type, b.data, n, &out, NULL), -EBADMSG);
	assert_int_equal(message_decode(&command_head_type, b.data, b.len, &out, NULL), -EBADMSG);
	buf_free(&b);
}

static void text_that_does_not_fit_is_refused(void **)
{
	char name[NAME_BYTES_MAX + 1];
	struct command_vm_delete out;
	struct buf b = {0};
	struct pack p = {.out = &b};

	memset(name, 'a', sizeof name - 1);
	name[sizeof name - 1] = '\0';
	pack_array(&p);
	pack_u64(&p, MESSAGE_VERSION);
	pack_u64(&p, COMMAND_VM_DELETE);
	pack_str(&p, name);
	pack_end(&p);
	assert_int_equal(message_decode(&command_vm_delete_type, b.data, b.len, &out, NULL), -EBADMSG);
	buf_free(&b);
}

/* A newer writer's fields are skipped, an older one's missing fields are zero. */
static void releases_understand_each_other(void **)
{
	struct command_vm_want out;
	struct buf b = {0};
	struct pack p = {.out = &b};

	pack_array(&p);
	pack_u64(&p, MESSAGE_VERSION);
	pack_u64(&p, COMMAND_VM_WANT);
	pack_str(&p, "a");
	pack_bool(&p, true);
	pack_bool(&p, true);
	pack_str(&p, "a field of tomorrow");
	pack_end(&p);
	assert_int_equal(message_decode(&command_vm_want_type, b.data, b.len, &out, NULL), 0);
	assert_true(out.run && out.hard);
	b.len = 0;
	pack_array(&p);
	pack_u64(&p, MESSAGE_VERSION);
	pack_u64(&p, COMMAND_VM_WANT);
	pack_str(&p, "a");
	pack_end(&p);
	assert_int_equal(message_decode(&command_vm_want_type, b.data, b.len, &out, NULL), 0);
	assert_false(out.run || out.hard);
	buf_free(&b);
}

static void lengths_are_not_believed(void **)
{
	static const uint8_t lies[][6] = {
		{0xdd, 0xff, 0xff, 0xff, 0xff, 0x00}, /* an array of 4 G elements */
		{0xdf, 0xff, 0xff, 0xff, 0xff, 0x00}, /* a map */
		{0xdb, 0xff, 0xff, 0xff, 0xff, 'a'},  /* a text */
		{0xc6, 0xff, 0xff, 0xff, 0xff, 'a'},  /* bytes */
	};
	struct unpack u;

	for (size_t i = 0; i < ARRAY_LEN(lies); i++) {
		assert_int_equal(unpack_open(&u, lies[i], sizeof lies[i]), -EBADMSG);
		unpack_free(&u);
	}
}

static void nesting_has_an_end(void **)
{
	uint8_t deep[100000];
	size_t used;

	memset(deep, 0x91, sizeof deep); /* an array in an array in an array ... */
	assert_int_equal(unpack_scan(deep, sizeof deep, &used), -EBADMSG);
}

/* Every byte by itself, as the slowest writer sends them. What was read is spoilt: to read it again would fail. */
static void a_scan_goes_on_where_it_stopped(void **)
{
	struct unpack_progress seen = {0};
	struct buf b = {0};
	struct pack p = {.out = &b};
	size_t used = 0, n = 0;
	int rc = -EAGAIN;

	pack_array(&p);
	for (int i = 0; i < 1000; i++)
		pack_u64(&p, (uint64_t)i << i % 60);
	pack_map(&p);
	pack_kv_str(&p, "key", "a text");
	pack_end(&p);
	pack_end(&p);
	while (rc == -EAGAIN) {
		assert_true(n < b.len);
		rc = unpack_scan_on(&seen, b.data, ++n, &used);
		memset(b.data, 0xc1, seen.at);
	}
	assert_int_equal(rc, 0);
	assert_int_equal(used, b.len);
	assert_int_equal(n, b.len);
	assert_false(seen.began);
	buf_free(&b);
}

/* Random bytes, and good messages with random bytes changed: an answer, never a crash (run with sanitizers too). */
static void garbage_is_survived(void **)
{
	uint64_t x = 88172645463325252ULL;
	uint8_t bytes[256];
	unsigned read = 0;

	for (unsigned round = 0; round < 40000; round++) {
		const struct message_type *t = types[next(&x) % ARRAY_LEN(types)];
		uint8_t msg[8192] = {0};
		struct buf b = {0};
		struct unpack u;
		size_t used, n;

		assert_true(t->size <= sizeof msg);
		message_encode(t, msg, &b);
		n = b.len < sizeof bytes ? b.len : sizeof bytes;
		memcpy(bytes, b.data, n);
		buf_free(&b);
		if (round % 2)
			n = next(&x) % sizeof bytes;
		for (unsigned i = 0; i < (round % 2 ? n : 1 + next(&x) % 4); i++)
			bytes[round % 2 ? i : next(&x) % n] = (uint8_t)next(&x);
		if (message_decode(t, bytes, n, msg, &used) == 0) {
			assert_true(used <= n);
			read++;
		}
		(void)!unpack_scan(bytes, n, &used);
		(void)!unpack_open(&u, bytes, n);
		unpack_free(&u);
	}
	assert_true(read > 0); /* the control: some are still messages */
}

static void a_message_has_any_number_of_fields(void **)
{
	uint64_t sent[64], got[64];
	struct message_field fields[64];
	const struct message_type type = {1, "wide", sizeof sent, ARRAY_LEN(fields), fields};
	struct buf b = {0};

	for (size_t i = 0; i < ARRAY_LEN(fields); i++) {
		fields[i] = (struct message_field){"n", MESSAGE_U64, i * sizeof *sent, sizeof *sent};
		sent[i] = 1ULL << i;
	}
	message_encode(&type, sent, &b);
	assert_int_equal(message_decode_whole(&type, b.data, b.len, got, NULL), 0);
	assert_memory_equal(sent, got, sizeof sent);
	buf_free(&b);
}

static void every_form_is_read_as_msgpack_reads_it(void **)
{
	for (unsigned i = 0; i < 5 * 0x10000; i++) {
		const uint8_t bytes[300] = {0x93, 1, 1, (uint8_t)(i >> 8), (uint8_t)i, 1, 'x'};
		union {
			uint64_t number;
			bool flag;
			struct message_bin bin;
			char text[16];
		} got, expected = {.text = ""};
		const struct message_field field = {"f", (enum message_kind)(i >> 16), 0, sizeof got};
		const struct message_type type = {1, "one", sizeof got, 1, &field};
		struct unpack u;
		const struct msgpack_object *o =
			unpack_open(&u, bytes, sizeof bytes) == 0 ? unpack_at(u.root, 2) : NULL;
		const bool is[] = {[MESSAGE_U64] = unpack_u64(o, &expected.number),
				   [MESSAGE_BOOL] = unpack_bool(o, &expected.flag),
				   [MESSAGE_STR] = unpack_str(o, expected.text, sizeof got),
				   [MESSAGE_BIN] = unpack_bin(o, &expected.bin.p, &expected.bin.n)};
		bool fits =
			field.kind == MESSAGE_U32 ? is[MESSAGE_U64] && expected.number <= UINT32_MAX : is[field.kind];

		assert_int_equal(message_decode(&type, bytes, sizeof bytes, &got, NULL) == 0, fits);
		if (fits && (field.kind != MESSAGE_BIN || got.bin.n + expected.bin.n > 0))
			assert_memory_equal(&got, &expected, sizeof got);
		unpack_free(&u);
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_move_comes_back_as_it_was),
		cmocka_unit_test(text_that_does_not_fit_is_refused),
		cmocka_unit_test(releases_understand_each_other),
		cmocka_unit_test(lengths_are_not_believed),
		cmocka_unit_test(nesting_has_an_end),
		cmocka_unit_test(a_scan_goes_on_where_it_stopped),
		cmocka_unit_test(garbage_is_survived),
		cmocka_unit_test(a_message_has_any_number_of_fields),
		cmocka_unit_test(every_form_is_read_as_msgpack_reads_it),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
