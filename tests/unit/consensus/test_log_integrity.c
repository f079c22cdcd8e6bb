/* SPDX-License-Identifier: Apache-2.0
 * Damage to libraft's files is detected, and what a crash leaves behind is not taken for damage (M15). */
#include "consensus/watermark.h"

#include <setjmp.h>
#include <signal.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cmocka.h>

static char root[] = "/tmp/kt-integrity-XXXXXX";
static uv_loop_t loop;
static struct disk disk;
static struct consensus_config config = {
	.self = 1, .server = 1, .address = "a", .dir = "node/raft", .watermark = "node/mark", .loop = &loop};
static bool is_done;

/* `poke FILE OFFSET` overwrites one byte. */
static void shell(const char *script)
{
	char line[600];

	(void)snprintf(line, sizeof line,
		       "set -e; poke() { printf Z | dd of=$1 bs=1 seek=$2 conv=notrunc status=none; }; %s", script);
	assert_int_equal(system(line), 0);
}

static void fatal_cb(void *, const char *)
{
	abort();
}

static void append_cb(struct raft_io_append *, int status)
{
	CHECK(status == 0);
	is_done = true;
}

static void put_cb(struct raft_io_snapshot_put *, int status)
{
	append_cb(NULL, status);
}

static void finish(int rv)
{
	CHECK(rv == 0);
	for (is_done = false; !is_done;)
		(void)uv_run(&loop, UV_RUN_ONCE);
}

/* Each entry takes 96 bytes of its segment, after a header of 8. */
static void append(unsigned n, raft_term term)
{
	char data[64] = "entry";
	const struct raft_entry entry = {.term = term, .type = RAFT_COMMAND, .buf = {data, sizeof data}};
	struct raft_io_append req;

	while (n-- > 0)
		finish(disk.io.append(&disk.io, &req, &entry, 1, append_cb));
}

static void snapshot(raft_index index, unsigned trailing)
{
	struct raft_buffer image;
	struct raft_snapshot s = {.index = index, .term = 2, .configuration_index = 1, .bufs = &image, .n_bufs = 1};
	struct raft_io_snapshot_put req;

	CHECK(raft_configuration_add(&s.configuration, 1, "a", RAFT_VOTER) == 0);
	store_snapshot(config.store, &image.base, &image.len);
	finish(disk.io.snapshot_put(&disk.io, trailing, &req, &s, put_cb));
}

/* A child writes entries 1 to 10 to a closed segment, a snapshot at 8, and entries 11 to 20 to an open segment. Then
 * it runs @more and crashes. */
static void write_log(void (*more)(void))
{
	struct log_content l;
	int status;

	shell("rm -rf node; mkdir -p node/raft");
	if (fork() > 0) {
		assert_true(wait(&status) > 0 && WIFSIGNALED(status) && WTERMSIG(status) == SIGKILL);
		return;
	}
	CHECK(uv_loop_init(&loop) == 0 && disk_init(&disk, &loop, &config, NULL) == 0);
	raft_uv_set_segment_size(&disk.io, 65536);
	watermark_attach(&disk, &config, &(struct consensus_callbacks){.fatal = fatal_cb});
	CHECK(disk.io.init(&disk.io, 1, "a") == 0);
	CHECK(disk.io.load(&disk.io, &l.term, &l.vote, &l.snapshot, &l.start, &l.entries, &l.n) == 0);
	CHECK(disk.io.set_term(&disk.io, 2) == 0 && disk.io.set_vote(&disk.io, 3) == 0);
	append(10, 2);
	snapshot(8, 100);
	append(10, 2);
	if (more)
		more();
	(void)raise(SIGKILL);
}

static struct integrity check(void)
{
	struct integrity found;
	struct err e = {0};

	if (integrity_check(&config, true, &found, &e) < 0)
		fail_msg("%s", e.text);
	return found;
}

/* The verdict must survive a restart, although loading changes the files. */
static void expect(enum integrity_verdict verdict, const char *const *scripts, size_t n)
{
	char line[400];

	write_log(NULL);
	shell("rm -rf saved; mv node saved");
	for (size_t i = 0; i < n; i++) {
		struct integrity found;

		(void)snprintf(line, sizeof line,
			       "rm -rf node; cp -a saved node; cd node/raft; open=$(grep -l entry open-*); %s",
			       scripts[i]);
		shell(line);
		found = check();
		if (found.verdict != verdict || check().verdict != verdict)
			fail_msg("%s: verdict %d, %s", scripts[i], found.verdict, found.reason);
		if (found.server)
			assert_int_equal(found.last_index, 20);
		if (verdict == INTEGRITY_VOTE_LOST) {
			assert_int_equal(integrity_reset_term(&config, &found, NULL), 0);
			assert_int_equal(check().verdict, INTEGRITY_OK);
		}
	}
}

static void a_torn_tail_is_no_damage(void **)
{
	static const char *const scripts[] = {
		"true",
		"dd if=$open of=$open bs=1 skip=8 seek=968 count=34 conv=notrunc status=none",
		"dd if=$open of=$open bs=1 skip=8 seek=1064 count=96 conv=notrunc status=none", /* sectors reordered */
		"poke open-99 5000",
		": >open-99",
		"cp snapshot-*.meta snapshot-2-20-1.meta",
		": >metadata1", /* the older one */
		"rm ../mark",
		"poke ../mark 40",
	};

	expect(INTEGRITY_OK, scripts, ARRAY_LEN(scripts));
}

static void lost_entries_are_detected(void **)
{
	static const char *const scripts[] = {
		"poke $open 0",
		"poke $open 500",
		"poke $open 967",
		"truncate -s 872 $open",
		"truncate -s 900 $open",
		": >$open",
		"rm $open",
		"dd if=/dev/zero of=$open count=1 conv=notrunc status=none",
		"poke 0* 500",
		"truncate -s 500 0*",
		": >$(echo 0*)",
		"rm 0*",
		"poke snapshot-*[0-9] 9000",
		"truncate -s 4096 snapshot-*[0-9]",
		"rm snapshot-*[0-9]",
		"poke snapshot-*.meta 20",
		"truncate -s 9 snapshot-*.meta",
		"rm snapshot-*.meta",
		"rm ./*",
		"rm ./* ../mark",
		"rm ../mark; poke snapshot-*[0-9] 0",
	};

	expect(INTEGRITY_ENTRIES_LOST, scripts, ARRAY_LEN(scripts));
}

static void a_lost_vote_is_detected(void **)
{
	static const char *const scripts[] = {
		"rm metadata2",           "rm metadata?",      "rm metadata? ../mark", ": >metadata2",
		"cp metadata1 metadata2", "poke metadata1 8",  "poke metadata2 0",     "poke metadata2 23",
		"poke metadata2 24",      "poke metadata2 32",
	};

	expect(INTEGRITY_VOTE_LOST, scripts, ARRAY_LEN(scripts));
}

/* Any byte of any file except the metadata is either unused or protected. */
static void random_damage_never_shortens_the_log_silently(void **)
{
	static const char *const files[] = {"$(grep -l entry open-*)", "0*", "snapshot-*[0-9]", "snapshot-*.meta"};
	unsigned seed = 1;
	char line[300];

	write_log(NULL);
	shell("rm -rf saved; mv node saved");
	for (size_t i = 0; i < 120; i++) {
		unsigned offset = (unsigned)rand_r(&seed) % (i % 4 == 3 ? 56 : 1000);

		(void)snprintf(line, sizeof line,
			       "rm -rf node; cp -a saved node; cd node/raft; cut() { truncate -s $2 $1; }; %s %s %u",
			       i % 3 ? "poke" : "cut", files[i % 4], offset);
		shell(line);
		assert_int_equal(check().last_index, 20); /* it is either all there, or reported with its former end */
	}
}

static void truncate_only(void)
{
	CHECK(disk.io.truncate(&disk.io, 15) == 0);
	(void)uv_run(&loop, UV_RUN_DEFAULT);
}

static void truncate_during_append(void)
{
	static uint64_t data;
	static const struct raft_entry entry = {.term = 2, .type = RAFT_COMMAND, .buf = {&data, sizeof data}};
	static struct raft_io_append req;

	CHECK(disk.io.append(&disk.io, &req, &entry, 1, append_cb) == 0);
	truncate_only();
}

static void install(void)
{
	snapshot(12, 0);
	append(2, 2);
}

static void a_log_may_become_shorter(void **)
{
	void (*const ways[])(void) = {truncate_only, truncate_during_append, install};

	for (size_t i = 0; i < ARRAY_LEN(ways); i++) {
		write_log(ways[i]);
		assert_int_equal(check().verdict, INTEGRITY_OK);
		assert_int_equal(check().last_index, 14);
		assert_int_equal(watermark_read(config.watermark).last_index, 14);
	}
}

static void an_upgrade_accepts_a_state_ahead_of_its_log(void **)
{
	struct store_result result;
	struct buf entry = {0};

	write_log(NULL);
	shell("rm node/mark");
	command_begin(&(struct command_head){.wall = 1, .actor = "test", .bodies = 1}, &entry);
	message_encode(&command_vm_put_type, &(struct command_vm_put){.name = "a"}, &entry);
	assert_int_equal(store_apply(config.store, 21, entry.data, entry.len, &result), 0);
	buf_free(&entry);
	assert_int_equal(store_applied(config.store), 21);
	assert_int_equal(check().verdict, INTEGRITY_OK);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_torn_tail_is_no_damage),
		cmocka_unit_test(lost_entries_are_detected),
		cmocka_unit_test(a_lost_vote_is_detected),
		cmocka_unit_test(random_damage_never_shortens_the_log_silently),
		cmocka_unit_test(a_log_may_become_shorter),
		cmocka_unit_test(an_upgrade_accepts_a_state_ahead_of_its_log),
	};
	int failed;

	CHECK(mkdtemp(root) && chdir(root) == 0 && store_open(":memory:", &config.store, NULL) == 0);
	failed = cmocka_run_group_tests(tests, NULL, NULL);
	config.store = store_close(config.store);
	shell("rm -rf node saved");
	return rmdir(root) < 0 || failed;
}
