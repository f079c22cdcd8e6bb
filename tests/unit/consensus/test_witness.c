/* SPDX-License-Identifier: Apache-2.0
 * A witness can neither read nor alter what it stores (L44), and its links carry nothing else (L46). */
#include "net/net.h"
#include "proto/proto.h"
#include "tests/unit/engine/encrypted_help.h"

#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <string.h>

#include <cmocka.h>

#define BOX_BYTES 64 /* of the helper's command */

static void a_changed_command_is_refused(void **)
{
	struct buf frame = {0};

	encrypted_help_frame(false, 1, &frame);
	assert_null(memmem(frame.data, frame.len, "readable", 8));
	assert_int_equal(encrypted_help_accepted(frame.data, frame.len), 1);
	for (size_t i = 0; i < frame.len; i++) { /* the helper checks index and term of what is accepted */
		frame.data[i] ^= 1;
		assert_true(encrypted_help_accepted(frame.data, frame.len) == 0 || i < frame.len - BOX_BYTES);
		frame.data[i] ^= 1;
	}
	buf_free(&frame);
}

static void a_changed_snapshot_is_refused(void **)
{
	struct buf frame = {0};

	encrypted_help_frame(true, 1, &frame);
	assert_null(memmem(frame.data, frame.len, "CREATE TABLE", 12));
	assert_int_equal(encrypted_help_accepted(frame.data, frame.len), 1);
	frame.data[frame.len / 2] ^= 1;
	assert_int_equal(encrypted_help_accepted(frame.data, frame.len), 0);
	buf_free(&frame);
}

static void another_key_is_refused(void **)
{
	for (int is_snapshot = 0; is_snapshot < 2; is_snapshot++) {
		struct buf frame = {0};

		encrypted_help_frame(is_snapshot, 2, &frame);
		assert_int_equal(encrypted_help_accepted(frame.data, frame.len), 0);
		buf_free(&frame);
	}
}

static void the_key_depends_on_the_ca_key(void **)
{
	struct buf keys[2] = {{0}}, certs[2] = {{0}};
	struct net_cipher first, second, again;

	for (size_t i = 0; i < ARRAY_LEN(keys); i++)
		assert_int_equal(net_pki_make_ca("cluster", &keys[i], &certs[i], NULL), 0);
	assert_int_equal(net_cipher_init(&keys[0], &first), 0);
	assert_int_equal(net_cipher_init(&keys[1], &second), 0);
	assert_memory_not_equal(&first, &second, sizeof first);
	buf_append(&keys[0], "\r\n", 2);
	assert_int_equal(net_cipher_init(&keys[0], &again), 0);
	assert_memory_equal(&first, &again, sizeof first);
	assert_int_equal(net_cipher_init(&certs[0], &again), -EINVAL);
	assert_int_equal(net_cipher_init(&(struct buf){0}, &again), -EINVAL);
	for (size_t i = 0; i < ARRAY_LEN(keys); i++) {
		buf_free(&keys[i]);
		buf_free(&certs[i]);
	}
}

static void only_lease_and_certificate_frames_pass_besides_raft(void **)
{
	uint64_t to = 0, from = 0;

	for (uint32_t id = 1; id < PEER_RAFT_FIRST; id++) {
		const struct message_type type = {.id = id};
		struct buf frame = {0};

		message_encode(&type, &id, &frame);
		to |= (uint64_t)peer_frame_suits_witness(frame.data, frame.len, false) << id;
		from |= (uint64_t)peer_frame_suits_witness(frame.data, frame.len, true) << id;
		buf_free(&frame);
	}
	assert_int_equal(to, 1 << PEER_LEASE_PING | 1 << PEER_LEASE_GRANT | 1 << PEER_LEASE_AGES |
				     UINT64_C(1) << PEER_PKI_RECORD | UINT64_C(1) << PEER_PKI_CERTIFICATE);
	assert_int_equal(from, 1 << PEER_LEASE_REQ | 1 << PEER_LEASE_PONG | 1 << PEER_LEASE_AGE | 1 << PEER_NODE_INFO |
				       1 << PEER_PKI_REPORT);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_changed_command_is_refused),
		cmocka_unit_test(a_changed_snapshot_is_refused),
		cmocka_unit_test(another_key_is_refused),
		cmocka_unit_test(the_key_depends_on_the_ca_key),
		cmocka_unit_test(only_lease_and_certificate_frames_pass_besides_raft),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
