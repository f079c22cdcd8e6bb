/* SPDX-License-Identifier: Apache-2.0
 * Whatever the versions of the cryptographic libraries: stored formats stay the same, and threads and children can use
 * TLS at once. */
#include "base/codec.h"
#include "base/crypto.h"
#include "base/storage/storage.h"
#include "features/container_files/seal.h"
#include "features/encryption/recovery.h"
#include "net/cipher.h"
#include "net/x509.h"
#include "tests/unit/base/crypto_samples.h"

#include <errno.h>
#include <pthread.h>
#include <setjmp.h>
#include <stdarg.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cmocka.h>

#define TEXT(s) (&(const struct buf){.data = (uint8_t *)(s), .len = sizeof(s) - 1})

static uint8_t key[32], plain[70000];

static int set_up(void **state)
{
	(void)state;
	for (size_t i = 0; i < sizeof plain; i++)
		plain[i] = (uint8_t)(i % 251);
	memcpy(key, plain, sizeof key);
	return 0;
}

static size_t from_hex(const char *digits, uint8_t *ret)
{
	size_t n = strlen(digits) / 2;

	assert_true(hex_decode(digits, n, ret));
	return n;
}

static void assert_hex(const uint8_t *p, const char *digits)
{
	uint8_t expected[64];
	size_t n = from_hex(digits, expected);

	assert_memory_equal(p, expected, n);
}

static void assert_sha256(const uint8_t *p, size_t n, const char *digits)
{
	uint8_t hash[CRYPTO_SHA256_BYTES];

	crypto_sha256(p, n, hash);
	assert_hex(hash, digits);
}

static void test_sealed_records(void **state)
{
	uint8_t sealed[128], out[128];
	size_t n = from_hex(sealed_record, sealed);
	struct net_cipher cipher;
	struct buf disk = {0};

	(void)state;
	storage_derive(key, "label", "salt", 4, out, 64);
	assert_hex(out, derived);
	assert_int_equal(storage_decrypt(key, "head", 4, sealed, n, out), 0);
	assert_memory_equal(out, plain, n - STORAGE_AEAD_OVERHEAD);
	crypto_seal(key, sealed, "head", 4, plain, n - STORAGE_AEAD_OVERHEAD, out);
	assert_memory_equal(out, sealed + CRYPTO_NONCE_BYTES, n - CRYPTO_NONCE_BYTES);
	for (size_t i = 0; i < n; sealed[i++] ^= 1) {
		sealed[i] ^= 1;
		assert_int_equal(storage_decrypt(key, "head", 4, sealed, n, out), -EBADMSG);
		assert_memory_equal(out, (uint8_t[128]){0}, n - STORAGE_AEAD_OVERHEAD);
	}

	n = from_hex(witness_entry, sealed);
	assert_int_equal(net_cipher_init(TEXT(ca_key), &cipher), 0);
	assert_int_equal(net_cipher_decrypt(&cipher, (const uint8_t *)"head", 4, sealed, n, out), 0);
	assert_memory_equal(out, plain, n - NET_CIPHER_OVERHEAD);

	container_files_seal(&(struct buf){.data = plain, .len = sizeof plain}, key, &disk);
	assert_sha256(disk.data, disk.len, files_disk_sha256);
	buf_free(&disk);
}

static void test_database_pages(void **state)
{
	struct storage_xts *xts = storage_xts_new(key, "label");
	uint8_t unit[4096];

	(void)state;
	storage_xts_encrypt(xts, 1, 1ULL << 40, memcpy(unit, plain, sizeof unit), sizeof unit);
	assert_sha256(unit, sizeof unit, page_sha256);
	storage_xts_encrypt(xts, 2, 32, memcpy(unit, plain, 24), 24); /* steals ciphertext */
	assert_hex(unit, short_unit);
	for (size_t n = 16; n < 100; n++) {
		storage_xts_encrypt(xts, 2, n, memcpy(unit, plain, n), n);
		storage_xts_decrypt(xts, 2, n, unit, n);
		assert_memory_equal(unit, plain, n);
	}
	(void)storage_xts_free(xts);
}

static void test_recovery_key(void **state)
{
	char public_key[RECOVERY_PUBLIC_TEXT_BYTES];
	uint8_t slot[128], out[32];
	size_t n = from_hex(recovery_slot, slot), at = 0;
	struct recovery_key recovery;

	(void)state;
	assert_true(recovery_find((const uint8_t *)recovery_text, strlen(recovery_text), &at, &recovery));
	recovery_public(&recovery, public_key);
	assert_string_equal(public_key, recovery_public_key);
	assert_true(recovery_unseal(&recovery, slot, n, out));
	assert_memory_equal(out, key, sizeof key);
	for (uint8_t low_order = 0; low_order < 2; low_order++)
		assert_false(crypto_x25519(key, (uint8_t[32]){low_order}, out));
}

static void test_certificates(void **state)
{
	char id[NET_KEY_ID_BYTES], fingerprint[65];
	struct buf issued = {0}, new_key = {0}, request = {0};
	struct net_identity who;
	usec_t expires;

	(void)state;
	assert_int_equal(net_pki_key_id(TEXT(node_key), id), 0);
	assert_string_equal(id, node_key_id);
	assert_int_equal(net_pki_fingerprint(TEXT(ca_cert), fingerprint, NULL), 0);
	assert_string_equal(fingerprint, ca_fingerprint);
	assert_true(net_pki_is_issuer(TEXT(ca_cert), TEXT(node_cert)));
	assert_int_equal(net_pki_inspect(TEXT(node_cert), TEXT(node_key), &expires, NULL), 0);
	assert_int_equal(net_pki_inspect(TEXT(node_cert), TEXT(ca_key), &expires, NULL), -EINVAL);
	assert_int_equal(net_pki_inspect(TEXT(rsa_cert), TEXT(rsa_key), &expires, NULL), 0);
	assert_int_equal(net_pki_inspect(TEXT(node_cert), TEXT(rsa_key), &expires, NULL), -EINVAL);

	assert_int_equal(
		net_pki_sign(TEXT(ca_key), TEXT(ca_cert), TEXT(node_request), "node:1", "test", 1, &issued, NULL), 0);
	assert_true(net_pki_is_issuer(TEXT(ca_cert), &issued));
	assert_int_equal(net_pki_describe(&issued, &who, &expires), 0);
	assert_string_equal(who.proof.key, node_key_id);

	assert_int_equal(net_pki_make_request("any", &new_key, &request, NULL), 0);
	assert_memory_equal(new_key.data, node_key, strcspn(node_key, "\n") + 10); /* SEC 1, of the same length */
	buf_free(&issued);
	buf_free(&new_key);
	buf_free(&request);
}

/* Threads cannot use cmocka's assertions. */
static void converse(void)
{
	struct tls_identity ids[2] = {0};
	struct tls ends[2] = {0};
	uint8_t got[100];

	for (int i = 0; i < 2; i++)
		CHECK(x509_parse_cert(&ids[i].ca, TEXT(ca_cert)) == 0 &&
		      x509_parse_cert(&ids[i].cert, TEXT(node_cert)) == 0 &&
		      x509_parse_key(&ids[i].key, TEXT(node_key)) == 0 &&
		      tls_init(&ends[i], TLS_PEER, i == 0, &ids[i], NULL) == 0);
	for (int turn = 0, i = 0; turn < 200; turn++, i = !i) {
		int rc = tls_handshake(&ends[i], NULL);

		CHECK(rc == (turn < 3 ? -EAGAIN : 0));
		if (turn > 4)
			CHECK(tls_read(&ends[i], got, sizeof got) == sizeof got && memcmp(got, plain, sizeof got) == 0);
		if (turn > 3)
			CHECK(tls_write(&ends[i], plain, sizeof got) == 0);
		buf_append(&ends[!i].in, ends[i].out.data, ends[i].out.len);
		ends[i].out.len = 0;
	}
	for (int i = 0; i < 2; i++) {
		tls_free(&ends[i]);
		tls_identity_free(&ids[i]);
	}
}

static void *converse_cb(void *unused)
{
	for (int i = 0; i < 8; i++)
		converse();
	for (size_t i = 0; i < 2000; i++) { /* version 4 takes and releases a slot of its key store each time */
		const struct tls t = {
			.secrets = {.known = true, .prf = MBEDTLS_SSL_TLS_PRF_SHA256, .master = {(uint8_t)i}}};
		uint8_t blocks[2][16];

		CHECK(tls_key_block(&t, blocks[0], 16) == 0 && tls_key_block(&t, blocks[1], 16) == 0);
		CHECK(memcmp(blocks[0], blocks[1], 16) == 0);
	}
	return unused;
}

static void new_key_id(char ret[NET_KEY_ID_BYTES])
{
	struct buf new_key = {0}, request = {0};

	CHECK(net_pki_make_request("any", &new_key, &request, NULL) == 0 && net_pki_key_id(&new_key, ret) == 0);
	buf_free(&new_key);
	buf_free(&request);
}

static void assert_child_has_other_keys(void)
{
	char own[NET_KEY_ID_BYTES], other[NET_KEY_ID_BYTES];
	int ends[2];
	pid_t child;

	assert_int_equal(pipe(ends), 0);
	child = fork();
	new_key_id(own);
	if (child == 0)
		_exit(write(ends[1], own, sizeof own) < 0);
	(void)close(ends[1]);
	assert_int_equal(read(ends[0], other, sizeof other), sizeof other);
	(void)close(ends[0]);
	assert_int_equal(waitpid(child, NULL, 0), child);
	assert_string_not_equal(own, other);
}

static void test_threads_and_children(void **state)
{
	pthread_t threads[4];

	(void)state;
	assert_child_has_other_keys();
	for (size_t i = 0; i < ARRAY_LEN(threads); i++)
		assert_int_equal(pthread_create(&threads[i], NULL, converse_cb, NULL), 0);
	for (size_t i = 0; i < ARRAY_LEN(threads); i++)
		assert_int_equal(pthread_join(threads[i], NULL), 0);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_sealed_records),       cmocka_unit_test(test_database_pages),
		cmocka_unit_test(test_recovery_key),         cmocka_unit_test(test_certificates),
		cmocka_unit_test(test_threads_and_children),
	};

	return cmocka_run_group_tests(tests, set_up, NULL);
}
