/* SPDX-License-Identifier: Apache-2.0
 * The conversion of a node's files loses nothing and leaves no plaintext, wherever it is interrupted (P4, P7).
 *
 * This program replaces the calls that change a directory or sync a file, and injects a fault at each in turn. Every
 * start of the node is a child process. */
#include "agent/storage.h"
#include "consensus/watermark.h"
#include "base/storage/storage.h"

#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <sched.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/mman.h>
#include <sys/mount.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cmocka.h>

#define NODE       "disk/node"
#define STATE      NODE "/state.db"
#define PEM        "-----BEGIN EC PRIVATE KEY-----\nMARKER\n"
#define LAST_INDEX 20
#define STEPS_MIN  40
#ifdef KEDGE_SANITIZED /* the plain build tries every step */
#define STRIDE 5
#else
#define STRIDE 1
#endif

#define EXT4_SHUTDOWN     _IOR('X', 125, uint32_t)
#define EXT4_NO_LOG_FLUSH 2

enum fault { FAULT_CRASH, FAULT_IO_ERROR, FAULT_POWER_LOSS };

static char root[] = "/tmp/kt-convert-XXXXXX";
static struct agent agent = {.config = {.dir = NODE, .key = NODE "/pki/node.key", .listen = "a"}};
static struct consensus_config config = {
	.self = 1, .server = 1, .address = "a", .dir = NODE "/raft", .watermark = NODE "/log-watermark"};
static uint8_t key[STORAGE_KEY_BYTES];
static enum fault fault;
static int fault_step;
static atomic_int *steps; /* shared with the children */
static bool is_armed, is_done, has_mounts;
static enum integrity_verdict expected_verdict;
static bool expects_state;

/* ---- what agent/storage.c needs of kedged ---- */

void folder_path(const struct agent *a, const char *file, char ret[PATH_BYTES_MAX + 32])
{
	(void)snprintf(ret, PATH_BYTES_MAX + 32, "%s/%s", a->config.dir, file);
}

uint64_t self_server(const struct agent *)
{
	return 1;
}

/* ---- faults ---- */

/* ext4 forgets everything that is not yet in its journal. */
static void cut_power(void)
{
	int fd = open("disk", O_RDONLY | O_CLOEXEC);

	CHECK(fd >= 0 && ioctl(fd, EXT4_SHUTDOWN, &(uint32_t){EXT4_NO_LOG_FLUSH}) == 0);
	(void)close(fd);
}

static bool fails(void)
{
	if (!is_armed || ++*steps != fault_step)
		return false;
	if (fault == FAULT_POWER_LOSS)
		cut_power();
	if (fault != FAULT_IO_ERROR)
		_exit(1);
	errno = EIO;
	return true;
}

int fsync(int fd)
{
	return fails() ? -1 : (int)syscall(SYS_fsync, fd);
}

int rename(const char *from, const char *to)
{
	return fails() ? -1 : renameat(AT_FDCWD, from, AT_FDCWD, to);
}

int unlink(const char *path)
{
	return fails() ? -1 : unlinkat(AT_FDCWD, path, 0);
}

int rmdir(const char *path)
{
	return fails() ? -1 : unlinkat(AT_FDCWD, path, AT_REMOVEDIR);
}

/* libraft destroys an AIO context whenever it opens a log, and the kernel takes tens of milliseconds for each. At exit,
 * it destroys all of them at once. */
__attribute__((no_sanitize_address)) long syscall(long number, ...)
{
	long (*next)(long, ...) = dlsym(RTLD_NEXT, "syscall");
	long a[6];
	va_list list;

	va_start(list, number);
	for (size_t i = 0; i < ARRAY_LEN(a); i++)
		a[i] = va_arg(list, long);
	va_end(list);
	return number == SYS_io_destroy ? 0 : next(number, a[0], a[1], a[2], a[3], a[4], a[5]);
}

/* ---- children ---- */

static bool succeeds(void (*body)(void))
{
	pid_t child = fork();
	int status;

	if (child == 0) {
		(void)signal(SIGABRT, SIG_DFL);
		(void)signal(SIGSEGV, SIG_DFL);
		body();
		_exit(0);
	}
	assert_true(waitpid(child, &status, 0) == child && WIFEXITED(status));
	return WEXITSTATUS(status) == 0;
}

static void done_cb(struct raft_io_append *, int status)
{
	CHECK(status == 0);
	is_done = true;
}

static void put_cb(struct raft_io_snapshot_put *, int status)
{
	done_cb(NULL, status);
}

static void finish(int rv)
{
	CHECK(rv == 0);
	for (is_done = false; !is_done;)
		(void)uv_run(config.loop, UV_RUN_ONCE);
}

static struct buf command_at(uint64_t index)
{
	struct command_vm_put vm = {.vcpus = 1, .memory_bytes = 64 << 20};
	struct buf entry = {0};

	(void)snprintf(vm.name, sizeof vm.name, "MARKER%u", (unsigned)index);
	(void)snprintf(vm.uuid, sizeof vm.uuid, "%036u", (unsigned)index);
	command_begin(&(struct command_head){.wall = 1, .actor = "test", .bodies = 1}, &entry);
	message_encode(&command_vm_put_type, &vm, &entry);
	while (entry.len % 8)
		buf_append(&entry, "", 1);
	return entry;
}

static void put_snapshot(struct raft_io *io, raft_index index)
{
	struct raft_buffer image;
	struct raft_snapshot s = {.index = index, .term = 2, .configuration_index = 1, .bufs = &image, .n_bufs = 1};
	struct raft_io_snapshot_put req;

	CHECK(raft_configuration_add(&s.configuration, 1, "a", RAFT_VOTER) == 0);
	store_snapshot(config.store, &image.base, &image.len);
	finish(io->snapshot_put(io, 100, &req, &s, put_cb));
}

/* A crashed node with two snapshots, closed and open segments, and a state whose last changes are in the WAL. */
static void write_plain_node(void)
{
	static struct disk disk;
	static uv_loop_t loop;
	struct log_content l;

	config.loop = &loop;
	CHECK(store_open(STATE, &config.store, NULL) == 0);
	CHECK(uv_loop_init(&loop) == 0 && disk_init(&disk, &loop, &config, NULL) == 0);
	raft_uv_set_segment_size(&disk.io, 65536);
	watermark_attach(&disk, &config, &(struct consensus_callbacks){0});
	CHECK(disk.io.init(&disk.io, 1, "a") == 0);
	CHECK(disk.io.load(&disk.io, &l.term, &l.vote, &l.snapshot, &l.start, &l.entries, &l.n) == 0);
	CHECK(disk.io.set_term(&disk.io, 2) == 0 && disk.io.set_vote(&disk.io, 3) == 0);
	for (uint64_t index = 1; index <= LAST_INDEX; index++) {
		const struct buf command = command_at(index);
		const struct raft_entry entry = {.term = 2, .type = RAFT_COMMAND, .buf = {command.data, command.len}};
		struct raft_io_append req;
		struct store_result result;

		finish(disk.io.append(&disk.io, &req, &entry, 1, done_cb));
		CHECK(store_apply(config.store, index, command.data, command.len, &result) == 0);
		store_commit(config.store);
		if (index == 4 || index == 8)
			put_snapshot(&disk.io, index);
		if (index == 10)
			CHECK(store_checkpoint(STATE) == 0);
	}
}

static void start_node(void)
{
	struct err e = {0};

	log_setup(LOG_LEVEL_ERROR, false);
	if (agent_open_storage(&agent, &e) == 0 && agent_convert_storage(&agent, &e) == 0)
		return;
	if (!is_armed)
		log_error("%s", e.text);
	_exit(1);
}

static void start_with_fault(void)
{
	is_armed = true;
	start_node();
	if (fault == FAULT_POWER_LOSS)
		cut_power();
}

static void check_entries(void)
{
	struct log_session s = {0};
	struct log_content log = {0};

	CHECK(log_session_open(&s, &config, NULL) == 0 && log_session_load(&s, &config, &log, NULL) == 0);
	CHECK(log.term == 2 && log.vote == 3 && log.start + log.n == LAST_INDEX + 1);
	CHECK(log.snapshot->index == 8 && log.snapshot->configuration.n == 1 && log.start == 9);
	for (size_t i = 0; i < log.n; i++) {
		const struct buf command = command_at(log.start + i);

		CHECK(log.entries[i].buf.len == command.len);
		CHECK(memcmp(log.entries[i].buf.base, command.data, command.len) == 0);
	}
}

static void start_and_check(void)
{
	struct integrity found;
	struct buf pem = {0};
	struct err e = {0};

	start_node();
	CHECK(storage_is_converted(NODE));
	CHECK(storage_file_read(NODE, agent.config.key, 100, &pem, NULL) == 0 && pem.len == strlen(PEM));
	CHECK(store_open(STATE, &config.store, &e) == 0);
	CHECK(expects_state ? e.code == 0 && store_applied(config.store) == LAST_INDEX : e.code == -EUCLEAN);
	config.storage_key = agent_storage_key();
	CHECK(integrity_check(&config, true, &found, NULL) == 0);
	CHECK(found.verdict == expected_verdict && found.last_index == LAST_INDEX);
	if (found.verdict == INTEGRITY_OK)
		check_entries();
}

/* libuv is not built for ThreadSanitizer, which therefore does not see how its threads hand over descriptors. */
const char *__tsan_default_suppressions(void);

const char *__tsan_default_suppressions(void)
{
	return "race:epoll_ctl\n";
}

/* ---- the parent ---- */

static void shell(const char *script)
{
	if (system(script) != 0)
		fail_msg("step %d: %s", fault_step, script);
}

/* The copy of state.db has another inode, so it gets a mark that matches it. */
static void restore_plain_node(void)
{
	storage_key_forget(NODE);
	shell("rm -rf " NODE "; cp -a saved " NODE "; stat -c '%i %.9Z %s' " STATE " >" STATE "-mark");
	assert_int_equal(storage_key_cache(NODE, key, NULL), 0);
}

static void expect(enum integrity_verdict verdict, bool keeps_state)
{
	expected_verdict = verdict;
	expects_state = keeps_state;
	if (!succeeds(start_and_check))
		fail_msg("the node does not start after a fault at step %d", fault_step);
	shell("! grep -r MARKER " NODE " && test -z \"$(find " NODE " -name 'convert.*' -o -name '*.new')\"");
}

static void interrupt_each_step(enum fault kind)
{
	fault = kind;
	fault_step = 0;
	do {
		fault_step += STRIDE;
		*steps = 0;
		restore_plain_node();
		if (kind == FAULT_POWER_LOSS)
			shell("sync -f disk");
		(void)succeeds(start_with_fault);
		if (kind == FAULT_POWER_LOSS) {
			storage_key_forget(NODE);
			shell("umount disk && mount -o loop image disk");
			assert_int_equal(storage_key_cache(NODE, key, NULL), 0);
		}
		expect(INTEGRITY_OK, true);
	} while (*steps >= fault_step);
	assert_true(fault_step > STEPS_MIN);
}

static void load_log(void)
{
	struct log_session s = {0};
	struct log_content log = {0};

	CHECK(log_session_open(&s, &config, NULL) == 0 && log_session_load(&s, &config, &log, NULL) == 0);
}

/* Loading an open segment takes longer than all the other steps together. */
static int close_saved_segments(void **)
{
	restore_plain_node();
	assert_true(succeeds(load_log));
	shell("rm -r saved/raft; cp -a " NODE "/raft saved");
	return 0;
}

static void a_crash_at_any_step(void **)
{
	interrupt_each_step(FAULT_CRASH);
}

static void an_io_error_at_any_step(void **)
{
	interrupt_each_step(FAULT_IO_ERROR);
}

static void a_power_loss_at_any_step(void **)
{
	storage_key_forget(NODE);
	if (!has_mounts ||
	    system("truncate -s 128M image && mkfs.ext4 -q -b 4096 image && mount -o loop image disk") != 0)
		skip();
	interrupt_each_step(FAULT_POWER_LOSS);
	storage_key_forget(NODE);
	shell("umount disk");
}

static void change(const char *script)
{
	char line[600];

	(void)snprintf(line, sizeof line,
		       "set -e; poke() { printf ZZZZ | dd of=$1 bs=1 seek=$2 conv=notrunc status=none; }; cd " NODE
		       "; %s",
		       script);
	shell(line);
}

static void damage_is_detected_before_and_after(void **)
{
	static const struct {
		const char *script;
		enum integrity_verdict verdict;
		bool keeps_state;
	} cases[] = {
		{"poke $(grep -l MARKER20 raft/* || ls raft/0*) 500", INTEGRITY_ENTRIES_LOST, true},
		{"poke $(ls raft/0* | tail -1) 200", INTEGRITY_ENTRIES_LOST, true},
		{"poke raft/snapshot-2-8-*[0-9] 9000", INTEGRITY_ENTRIES_LOST, true},
		{"poke raft/snapshot-2-8-*[0-9] 0", INTEGRITY_ENTRIES_LOST, true},
		{"truncate -s 9 raft/snapshot-2-8-*[0-9]", INTEGRITY_ENTRIES_LOST, true},
		{"rm raft/metadata?", INTEGRITY_VOTE_LOST, true},
		{"echo 1 >state.db-mark", INTEGRITY_OK, false},
		{"rm -f state.db-*; poke state.db 0", INTEGRITY_OK, false},
	};

	for (size_t i = 0; i < 2 * ARRAY_LEN(cases); i++) {
		fault_step = (int)i;
		restore_plain_node();
		if (i % 2)
			assert_true(succeeds(start_node));
		change(cases[i / 2].script);
		expect(cases[i / 2].verdict, cases[i / 2].keeps_state);
	}
}

static void the_conversion_can_be_repeated(void **)
{
	restore_plain_node();
	change("cp -a raft raft.old");
	expect(INTEGRITY_OK, true);
	change("rm encrypted");
	expect(INTEGRITY_OK, true);
	change("echo damaged >encrypted");
	expect(INTEGRITY_OK, true);
	change("rm -r raft state.db*; cp -a ../../saved/. .; rm state.db-mark");
	expect(INTEGRITY_OK, true);
}

static void a_read_only_key_is_refused_beforehand(void **)
{
	restore_plain_node();
	if (!has_mounts)
		skip();
	assert_int_equal(agent_storage_can_convert(&agent, NULL), 0);
	change("mkdir fixed; mv pki/ca.key fixed; ln -s ../fixed/ca.key pki; mount --bind -r fixed fixed");
	assert_int_equal(agent_storage_can_convert(&agent, NULL), -EACCES);
	change("umount fixed");
}

static unsigned callbacks;

static void canceled_cb(struct raft_io_snapshot_put *, int status)
{
	CHECK(status == RAFT_CANCELED && callbacks++ < 2);
}

static void got_cb(struct raft_io_snapshot_get *, struct raft_snapshot *snapshot, int status)
{
	CHECK(status == 0 && memcmp(snapshot->bufs[0].base, "SQLite", 6) == 0 && callbacks++ < 2);
}

static void closed_cb(struct raft_io *)
{
	CHECK(callbacks++ == 2);
}

static void close_during_snapshots(void)
{
	struct raft_buffer image = {key, sizeof key};
	const struct raft_snapshot snapshot = {.index = 9, .term = 2, .bufs = &image, .n_bufs = 1};
	struct raft_io_snapshot_put put;
	struct raft_io_snapshot_get get;
	struct log_session s = {0};
	struct raft_io *io = &s.disk.io;

	start_node();
	config.storage_key = key;
	CHECK(log_session_open(&s, &config, NULL) == 0);
	CHECK(io->snapshot_put(io, 100, &put, &snapshot, canceled_cb) == 0 && io->snapshot_get(io, &get, got_cb) == 0);
	io->close(io, closed_cb);
	(void)uv_run(&s.loop, UV_RUN_DEFAULT);
	CHECK(callbacks == 3);
}

static void closing_waits_for_the_workers(void **)
{
	restore_plain_node();
	assert_true(succeeds(close_during_snapshots));
}

static int set_up(void **)
{
	shell("mkdir -p " NODE "/raft " NODE "/pki");
	assert_true(succeeds(write_plain_node));
	assert_int_equal(file_replace(agent.config.key, PEM, strlen(PEM), 0600, NULL), 0);
	change("touch unlock; cp pki/node.key pki/ca.key; cp state.db state.db.new; cp state.db state.db.damaged; "
	       "cp state.db-wal state.db.damaged-wal; for f in state.db state.db-wal raft/0* raft/snapshot-*[0-9]; "
	       "do grep -q MARKER $f; done");
	shell("mv " NODE " saved");
	return 0;
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(closing_waits_for_the_workers),
		cmocka_unit_test(a_read_only_key_is_refused_beforehand),
		cmocka_unit_test(the_conversion_can_be_repeated),
		cmocka_unit_test(damage_is_detected_before_and_after),
		cmocka_unit_test_setup(a_crash_at_any_step, close_saved_segments),
		cmocka_unit_test(an_io_error_at_any_step),
		cmocka_unit_test(a_power_loss_at_any_step),
	};
	int failed;

	steps = mmap(NULL, sizeof *steps, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
	CHECK(steps != MAP_FAILED && mkdtemp(root));
	/* Thousands of syncs would take minutes on a busy disk. */
	has_mounts = unshare(CLONE_NEWNS) == 0 && mount(NULL, "/", NULL, MS_REC | MS_PRIVATE, NULL) == 0 &&
		     mount("none", root, "tmpfs", 0, NULL) == 0;
	CHECK(chdir(root) == 0);
	random_bytes(key, sizeof key);
	failed = cmocka_run_group_tests(tests, set_up, NULL);
	storage_key_forget(NODE);
	failed |= has_mounts ? umount2(root, MNT_DETACH) : system("rm -rf disk saved");
	return rmdir(root) < 0 || failed;
}
