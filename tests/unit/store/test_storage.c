/* SPDX-License-Identifier: Apache-2.0
 * The key cache, protected files, and SQLite on the encrypting VFS. */
#include "base/storage/storage.h"
#include "store/store.h"

#include <errno.h>
#include <setjmp.h>
#include <sqlite3.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cmocka.h>

#define PEM "-----BEGIN EC PRIVATE KEY-----\nMARKER\n"

static char root[] = "/tmp/kt-storage-XXXXXX";
static uint8_t key[STORAGE_KEY_BYTES], other[STORAGE_KEY_BYTES], found[STORAGE_KEY_BYTES];

static void shell(const char *script)
{
	if (system(script) != 0)
		fail_msg("%s", script);
}

static void put(const char *path, const void *p, size_t n)
{
	assert_int_equal(file_replace(path, p, n, 0600, NULL), 0);
}

static int read_pem(const char *dir, const char *path)
{
	struct buf text = {0};
	int rc = storage_file_read(dir, path, strlen(PEM), &text, NULL);

	assert_int_equal(text.len, rc == 0 ? strlen(PEM) : 0);
	if (rc == 0)
		assert_memory_equal(text.data, PEM, text.len);
	buf_free(&text);
	return rc;
}

static int set_up(void **)
{
	shell("mkdir -p node/pki; touch node/unlock");
	return storage_key_cache("node", key, NULL);
}

static int tear_down(void **)
{
	storage_key_forget("node");
	storage_key_forget("copy");
	return system("rm -rf node copy");
}

static void the_cache_is_private_and_not_copied(void **)
{
	char path[PATH_BYTES_MAX], file[PATH_BYTES_MAX + 8];
	struct stat st;

	assert_true(storage_key_cached("./node/", found));
	assert_memory_equal(found, key, sizeof key);
	assert_int_equal(storage_private_dir("node", path, NULL), 0);
	(void)snprintf(file, sizeof file, "%s/key", path);
	assert_true(stat(file, &st) == 0 && (st.st_mode & 0777) == 0600);
	shell("cp -rL node copy; test $(find copy ! -type d) = copy/unlock");
	assert_false(storage_key_cached("copy", found));
	storage_key_forget("node");
	assert_false(storage_key_cached("node", found));
	assert_int_equal(access(path, F_OK), -1);
}

static void a_plain_node_writes_plain_files(void **)
{
	shell("rm node/unlock");
	assert_int_equal(storage_file_write("node", "node/pki/k", PEM, strlen(PEM), NULL), 0);
	shell("grep -q MARKER node/pki/k");
	assert_int_equal(read_pem("node", "node/pki/k"), 0);
}

static void a_locked_node_neither_reads_nor_writes(void **)
{
	assert_int_equal(storage_file_write("node", "node/pki/k", PEM, strlen(PEM), NULL), 0);
	assert_int_equal(read_pem(NULL, "node/pki/k"), 0);
	storage_key_forget("node");
	assert_int_equal(read_pem("node", "node/pki/k"), -ENOKEY);
	assert_int_equal(read_pem(NULL, "node/pki/k"), -ENOKEY);
	assert_int_equal(storage_file_write("node", "node/pki/k", PEM, strlen(PEM), NULL), -ENOKEY);
	shell("! grep -rq MARKER node");
}

/* Without its magic number, a file is returned as it is, and is then no valid key. */
static void no_damaged_file_is_decrypted(void **)
{
	struct buf file = {0};

	assert_int_equal(storage_file_write("node", "node/pki/k", PEM, strlen(PEM), NULL), 0);
	assert_int_equal(file_read("node/pki/k", 1000, &file, NULL), 0);
	for (size_t i = 0; i < file.len; i++) {
		file.data[i] ^= 1;
		put("node/pki/k", file.data, file.len);
		assert_int_equal(read_pem("node", "node/pki/k"), i < 8 ? -EFBIG : i < 16 ? -ENOKEY : -EBADMSG);
		file.data[i] ^= 1;
		put("node/pki/k", file.data, i);
		if (i >= 16)
			assert_int_equal(read_pem("node", "node/pki/k"), -EBADMSG);
	}
	buf_free(&file);
}

static void opening_encrypts_every_private_key(void **)
{
	static const char *const paths[] = {"node/own", "node/pki/ca.key", "node/pki/copy.pem", "node/pki/k.new"};

	for (size_t i = 0; i < ARRAY_LEN(paths); i++)
		put(paths[i], PEM, strlen(PEM));
	shell("ln -s ../own node/pki/link; echo public >node/pki/ca.crt");
	assert_int_equal(storage_open("node", "node/pki/link", found, NULL), 0);
	shell("! grep -rq MARKER node && test -L node/pki/link && grep -q public node/pki/ca.crt");
	for (size_t i = 0; i < ARRAY_LEN(paths); i++)
		assert_int_equal(read_pem("node", paths[i]), i < 3 ? 0 : -ENOENT);
}

static void a_wrong_key_changes_nothing(void **)
{
	put("node/pki/k", PEM, strlen(PEM));
	assert_int_equal(storage_open("node", "node/pki/k", found, NULL), 0);
	shell("cp -a node copy");
	assert_int_equal(storage_open("copy", "copy/pki/k", found, NULL), -ENOKEY);
	assert_int_equal(storage_key_cache("copy", other, NULL), -EKEYREJECTED);
	shell("rm copy/unlock");
	assert_true(storage_is_encrypted("copy"));
	shell("touch copy/unlock; echo damaged | tee node/encrypted >copy/encrypted");
	assert_int_equal(storage_key_cache("copy", other, NULL), 0);
	assert_int_equal(storage_open("copy", "copy/pki/k", found, NULL), -EKEYREJECTED);
	shell("diff -r node copy");
}

/* ---- SQLite ---- */

static sqlite3 *run(const char *path, const char *script)
{
	sqlite3 *db = NULL;

	assert_int_equal(sqlite3_open(path, &db), SQLITE_OK);
	if (sqlite3_exec(db, script, NULL, NULL, NULL) != SQLITE_OK)
		fail_msg("%s", sqlite3_errmsg(db));
	return db;
}

static void expect_rows(const char *path, int n)
{
	sqlite3 *db = run(path, "");
	sqlite3_stmt *st = NULL;

	assert_int_equal(sqlite3_prepare_v2(db,
					    "SELECT count(*) FROM t, pragma_integrity_check "
					    "WHERE integrity_check = 'ok' AND v LIKE 'MARKER%'",
					    -1, &st, NULL),
			 SQLITE_OK);
	assert_int_equal(sqlite3_step(st), SQLITE_ROW);
	assert_int_equal(sqlite3_column_int(st, 0), n);
	(void)sqlite3_finalize(st);
	(void)sqlite3_close(db);
}

#define FILL                                                                                                       \
	"PRAGMA cache_size=5; CREATE TABLE t(v); WITH RECURSIVE n(i) AS (VALUES(1) UNION ALL SELECT i + 1 FROM n " \
	"WHERE i < 300) INSERT INTO t SELECT 'MARKER' || hex(randomblob(i * 7)) FROM n;"
#define SPOIL "BEGIN; UPDATE t SET v = 'x' || v; UPDATE t SET v = 'x' || v;"

/* A small cache makes SQLite overwrite frames within a transaction, and then rewrite their checksums. */
static void the_wal_is_recovered_and_may_be_torn(void **)
{
	sqlite3 *db = run("node/db", "PRAGMA journal_mode=WAL; PRAGMA wal_autocheckpoint=0;" FILL SPOIL
				     "UPDATE t SET v = substr(v, 3); COMMIT; DELETE FROM t WHERE rowid > 100;");

	shell("! grep -rq MARKER node && cp -a node copy");
	expect_rows("copy/db", 100);
	shell("rm -r copy; cp -a node copy; truncate -s -1001 copy/db-wal");
	expect_rows("copy/db", 300);
	(void)sqlite3_close(db);
	shell("! grep -rq MARKER node");
}

static void a_hot_journal_is_rolled_back(void **)
{
	sqlite3 *db = run("node/db", FILL SPOIL);

	shell("test -s node/db-journal && ! grep -rq MARKER node && cp -a node copy");
	expect_rows("copy/db", 300);
	(void)sqlite3_close(db);
}

static void temporary_files_are_encrypted(void **)
{
	sqlite3 *db = run("", "PRAGMA temp_store=FILE;" FILL);

	shell("f=$(find /proc/$PPID/fd -lname '*etilqs*'); test -s $f && ! grep -q MARKER $f");
	assert_int_equal(sqlite3_exec(db, SPOIL "ROLLBACK; CREATE INDEX i ON t(v); VACUUM", NULL, NULL, NULL), 0);
	(void)sqlite3_close(db);
}

static void a_damaged_state_is_set_aside(void **)
{
	static const char *const scripts[] = {
		"printf 0123456789 | dd of=state.db conv=notrunc status=none",
		"printf 0123456789 | dd of=state.db bs=4096 seek=1 conv=notrunc status=none",
		"truncate -s 5000 state.db", "truncate -s 100 state.db"};
	char line[200];

	for (size_t i = 0; i < ARRAY_LEN(scripts); i++) {
		struct store *s = NULL;
		struct err e = {0};

		assert_int_equal(store_open("node/state.db", &s, &e), 0);
		assert_int_equal(e.code, 0);
		s = store_close(s);
		(void)snprintf(line, sizeof line, "cd node; rm state.db-mark; %s", scripts[i]);
		shell(line);
		assert_int_equal(store_open("node/state.db", &s, &e), 0);
		assert_non_null(strstr(e.text, "was damaged"));
		s = store_close(s);
	}
	shell("! grep -rq 'CREATE TABLE' node");
}

static void a_restored_image_is_encrypted(void **)
{
	struct store *memory = NULL, *s = NULL;
	void *image = NULL;
	size_t n = 0;

	assert_int_equal(store_open(":memory:", &memory, NULL), 0);
	assert_int_equal(store_open("node/state.db", &s, NULL), 0);
	store_snapshot(memory, &image, &n);
	assert_int_equal(store_restore(s, image, n), 0);
	assert_int_equal(store_hash(s), store_hash(memory));
	shell("! grep -rq 'CREATE TABLE' node");
	free(image);
	(void)store_close(s);
	(void)store_close(memory);
}

static void an_encrypted_state_is_compacted(void **)
{
	struct store *s = NULL;
	void *image = NULL;
	size_t n = 0;

	(void)sqlite3_close(run("node/state.db", FILL "CREATE TABLE big AS SELECT zeroblob(12 << 20); DROP TABLE big"));
	assert_int_equal(store_open("node/state.db", &s, NULL), 0);
	shell("test $(stat -c %s node/state.db) -gt 12000000");
	store_hold(s);
	store_snapshot(s, &image, &n);
	store_let_go(s);
	free(image);
	(void)store_close(s);
	shell("test $(stat -c %s node/state.db) -lt 2000000 && ! grep -rq MARKER node");
	expect_rows("node/state.db", 300);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(the_cache_is_private_and_not_copied),    TEST(a_plain_node_writes_plain_files),
		TEST(a_locked_node_neither_reads_nor_writes), TEST(no_damaged_file_is_decrypted),
		TEST(opening_encrypts_every_private_key),     TEST(a_wrong_key_changes_nothing),
		TEST(the_wal_is_recovered_and_may_be_torn),   TEST(a_hot_journal_is_rolled_back),
		TEST(temporary_files_are_encrypted),          TEST(a_damaged_state_is_set_aside),
		TEST(a_restored_image_is_encrypted),          TEST(an_encrypted_state_is_compacted),
	};
	int failed;

	random_bytes(key, sizeof key);
	random_bytes(other, sizeof other);
	store_use_key(key);
	CHECK(mkdtemp(root) && chdir(root) == 0);
	failed = cmocka_run_group_tests(tests, NULL, NULL);
	return rmdir(root) < 0 || failed;
}
