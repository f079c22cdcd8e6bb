/* SPDX-License-Identifier: Apache-2.0
 * kedged's side of marks, with a real engine. The test stands in for the node's state and for the guest's agent. */
#define store_commit store_commit_unused /* the fixture has its own */
#include "agent/host/guests.h"
#include "agent/host/marks.h"
#undef store_commit
#include "tests/unit/engine/engine_fixture.h"

#include <errno.h>
#include <fcntl.h>
#include <sched.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>
#include <sys/mount.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cmocka.h>

#define BLOCK   ((uint64_t)64 << 10)
#define THAWED  "{\"return\":\"thawed\"}"
#define FROZEN  "{\"return\":\"frozen\"}"
#define TWO     "{\"return\":2}"
#define ZERO    "{\"return\":0}"
#define LINUX   "{\"return\":{\"name\":\"mswindows\",\"version-id\":\"13\",\"id\":\"debian\"}}"
#define WINDOWS "{\"return\":{\"version-id\":\"2022\",\"id\":\"mswindows\"}}"
#define PID     "{\"return\":{\"pid\":4711}}"

static struct world {
	struct host *h;
	struct marks *marks;
	struct store_volume disk;
	size_t n_disks;
	bool has_lease, is_migrating, is_pinned, is_done, is_container, is_starting;
	uint64_t gen;
	char command[512]; /* that awaits its response */
	guests_agent_cb cb;
	void *ctx;
	struct mark_result result;
} w;

/* ---- the node and the guest ---- */

const struct store_vm *node_find_vm(const struct node *, const char *name)
{
	static const struct store_vm vm = {.owner = 1};

	return strcmp(name, "vm") == 0 ? &vm : NULL;
}

const struct store_volume *node_disks(const struct node *, const struct store_vm *, size_t *ret_n)
{
	*ret_n = w.n_disks;
	return &w.disk;
}

const struct store_volume *node_volumes(const struct node *n, size_t *ret_n)
{
	return node_disks(n, NULL, ret_n);
}

bool node_lease_valid(const struct node *)
{
	return w.has_lease;
}

bool node_knows(const struct node *)
{
	return true;
}

uint64_t guests_generation(const struct guests *, const char *vm)
{
	return strcmp(vm, "vm") == 0 ? w.gen : 0;
}

bool guests_pin(struct guests *, const char *, uint64_t, bool is_pinned)
{
	w.is_pinned = is_pinned && !w.is_migrating;
	return !w.is_migrating;
}

bool guests_is_container(struct guests *, const char *, uint64_t)
{
	return w.is_container;
}

bool guests_call_agent(struct guests *, const char *, uint64_t, const char *command, guests_agent_cb cb, void *ctx)
{
	assert_null(w.cb);
	if (w.is_starting)
		return false;
	(void)snprintf(w.command, sizeof w.command, "%s", command);
	w.cb = cb;
	w.ctx = ctx;
	return true;
}

void guests_cancel_calls(struct guests *, const void *)
{
	w.cb = NULL;
}

/* ---- helpers ---- */

static bool after_step(const bool *condition)
{
	marks_step(w.marks);
	return *condition;
}

static bool is_called(void)
{
	marks_step(w.marks);
	return w.cb != NULL;
}

static bool has_note(void)
{
	char path[128];

	marks_step(w.marks);
	(void)snprintf(path, sizeof path, "%s/run/frozen-vm", w.h->dir);
	return access(path, F_OK) == 0;
}

/* The next command must contain @command. It gets @response, or else fails with @code. */
static void respond(const char *command, const char *response, int code)
{
	guests_agent_cb cb;

	UNTIL(w.h->lab, is_called());
	assert_non_null(strstr(w.command, command));
	if (strstr(w.command, "-freeze") || strstr(w.command, "-thaw"))
		assert_true(has_note() && w.is_pinned);
	cb = w.cb;
	w.cb = NULL;
	cb(w.ctx, response, code, response ? "" : "no response");
}

/* @response NULL: it times out. */
static void agent(const char *command, const char *response)
{
	respond(command, response, response ? 0 : -EIO);
}

static void done_cb(void *, const struct mark_result *result)
{
	assert_false(w.is_done);
	w.result = *result;
	w.is_done = true;
}

static void begin(const struct mark_request *request)
{
	w.is_done = false;
	marks_begin(w.marks, request, done_cb, NULL);
}

static int outcome(void)
{
	UNTIL(w.h->lab, after_step(&w.is_done));
	return w.result.rc;
}

static int mark(const struct mark_request *request)
{
	begin(request);
	return outcome();
}

static void begin_frozen(void)
{
	begin(&(struct mark_request){.vm = "vm", .n_readers = 1, .freeze = MARK_FREEZE_REQUIRED});
}

static void begin_optional(void)
{
	begin(&(struct mark_request){.vm = "vm", .n_readers = 1, .freeze = MARK_FREEZE_OPTIONAL});
}

/* An empty @text expects no failure. */
static void assert_marked(bool is_frozen, const char *text)
{
	assert_int_equal(outcome(), 0);
	assert_int_equal(w.result.is_frozen, is_frozen);
	assert_non_null(strstr(w.result.text, text));
	assert_int_equal(w.result.text[0] != '\0', text[0] != '\0');
	(void)close(w.result.views[0][0].fd);
}

static void assert_released(void)
{
	UNTIL(w.h->lab, !has_note());
	assert_false(w.is_pinned);
}

static int open_view(size_t reader)
{
	return guest_admitted(w.h, guest_greet(w.h, w.result.views[reader][0].fd, ""));
}

static void open_marks(void)
{
	w.marks = marks_open(
		&(struct marks_config){.loop = &w.h->lab->loop, .dir = w.h->dir, .self = 1, .engine = w.h->link});
}

static void start(void **state)
{
	struct lab *lab = *state;

	w = (struct world){.h = &lab->hosts[0],
			   .disk = {.id = ID, .name = "disk", .primary = 1},
			   .n_disks = 1,
			   .has_lease = true,
			   .gen = 5};
	(void)engine_start(w.h);
	UNTIL(lab, engine_pid(w.h) > 0);
	kedged_begin(w.h);
	store_create(lab);
	UNTIL(lab, w.h->status.serves);
	open_marks();
}

static int tear_down(void **state)
{
	w.marks = marks_close(w.marks);
	return tear_down_lab(state);
}

/* ---- marks ---- */

static void each_reader_has_its_own_base(void **state)
{
	struct mark_request request = {.vm = "vm", .n_readers = 1};
	int guest, view;

	start(state);
	guest = guest_open(w.h, "disk");
	assert_true(guest_writes(w.h, guest, 0, 'a'));
	assert_int_equal(mark(&request), 0);
	assert_int_equal(w.result.disks[0].size, DISK_BYTES);
	assert_true(w.result.views[0][0].is_full);
	assert_true(guest_writes(w.h, guest, 0, 'b'));
	view = open_view(0);
	assert_true(guest_reads(w.h, view, 0, 'a'));
	guest_close(view);

	request.n_readers = MARK_READERS_MAX;
	for (size_t i = 0; i < MARK_READERS_MAX; i++)
		memcpy(request.bases[i][0].token, w.result.views[0][0].token, MARK_TOKEN_BYTES);
	request.bases[1][0].token[2] = 'f'; /* another volume */
	request.bases[2][0].token[40] = '\0';
	memset(request.bases[3][0].token, ':', MARK_TOKEN_BYTES);
	assert_int_equal(mark(&request), 0);
	assert_true(guest_writes(w.h, guest, 0, 'c'));
	for (size_t i = 0; i < MARK_READERS_MAX; i++) {
		assert_int_equal(w.result.views[i][0].is_full, i > 0);
		assert_string_equal(w.result.views[i][0].token, w.result.views[0][0].token);
		view = open_view(i);
		assert_true(guest_reads(w.h, view, 0, 'b'));
		guest_close(view);
	}
	guest_close(guest);
}

static void refusals(void **state)
{
	const struct mark_request good = {.vm = "vm", .n_readers = 1};

	start(state);
	assert_int_equal(mark(&(struct mark_request){.vm = "other", .n_readers = 1}), -ENOENT);
	assert_int_equal(mark(&(struct mark_request){.vm = "vm"}), -EINVAL);
	assert_int_equal(mark(&(struct mark_request){.vm = "vm", .n_readers = 1, .bases[0][0].chunk_bytes = 4096}),
			 -EINVAL);
	w.disk.primary = 2;
	assert_int_equal(mark(&good), -EREMOTE);
	w.disk.primary = 1;
	w.disk.filling = true;
	assert_int_equal(mark(&good), -EAGAIN);
	w.disk.filling = false;

	begin(&good);
	marks_step(w.marks);
	w.has_lease = false;
	assert_int_equal(outcome(), -EAGAIN);
	assert_non_null(strstr(w.result.text, "no lease"));
	w.has_lease = true;
	w.n_disks = 0;
	assert_int_equal(mark(&good), 0);
	assert_int_equal(w.result.n_disks, 0);
}

static void fill_disk(const char *directory)
{
	static const char block[BLOCK];
	struct room_size room;
	char path[160];
	int fd;

	(void)snprintf(path, sizeof path, "%s/ballast", directory);
	fd = open(path, O_WRONLY | O_CREAT | O_CLOEXEC, 0600);
	while (room_look(directory, &room) && room.free > room_kept(room.total))
		assert_int_equal(write(fd, block, 4096), 4096);
	(void)close(fd);
}

/* B5 */
static void scratch_space_goes_to_the_guest(void **state)
{
	const struct lab *lab = *state;
	char directory[128];
	int guest, view;

	(void)snprintf(directory, sizeof directory, "%s/volumes", lab->hosts[0].dir);
	if (unshare(CLONE_NEWNS) < 0 || mount(NULL, "/", NULL, MS_REC | MS_PRIVATE, NULL) < 0) {
		print_message("skipped: mounting a small tmpfs needs root\n");
		skip();
	}
	assert_int_equal(mkdir(directory, 0700), 0);
	assert_int_equal(mount("none", directory, "tmpfs", 0, "size=16m"), 0);
	start(state);
	guest = guest_open(w.h, "disk");
	assert_true(guest_writes(w.h, guest, 0, 'a'));
	assert_int_equal(mark(&(struct mark_request){.vm = "vm", .n_readers = 1}), 0);
	view = open_view(0);
	assert_true(guest_writes(w.h, guest, 0, 'b'));
	assert_true(guest_reads(w.h, view, 0, 'a'));
	fill_disk(directory);
	lab_run(w.h->lab, 200 * USEC_PER_MS); /* the engine's figure for the free space is valid for half as long */
	assert_null(marks_why_broken(w.marks, w.result.id));
	assert_true(guest_writes(w.h, guest, BLOCK, 'c'));
	UNTIL(w.h->lab, marks_why_broken(w.marks, w.result.id));
	assert_non_null(strstr(marks_why_broken(w.marks, w.result.id), "guests need the disk space"));
	guest_close(view);
	guest_close(guest);
	assert_int_equal(umount2(directory, MNT_DETACH), 0);
}

/* ---- freezing ---- */

static void the_mark_lies_between_freeze_and_thaw(void **state)
{
	int guest, view;

	start(state);
	guest = guest_open(w.h, "disk");
	begin_frozen();
	agent("-status", THAWED);
	assert_true(guest_writes(w.h, guest, 0, 'a'));
	agent("-freeze", TWO);
	UNTIL(w.h->lab, is_called());
	assert_true(guest_writes(w.h, guest, 0, 'b'));
	assert_false(after_step(&w.is_done));
	agent("-thaw", TWO);
	assert_int_equal(outcome(), 0);
	assert_true(w.result.is_frozen);
	view = open_view(0);
	assert_true(guest_reads(w.h, view, 0, 'a'));
	assert_released();
	guest_close(view);
	guest_close(guest);
}

static void without_a_freeze_the_mark_is_crash_consistent(void **state)
{
	start(state);
	begin_frozen();
	agent("-status", NULL);
	assert_marked(false, "no response");
	begin_frozen();
	agent("-status", FROZEN);
	assert_marked(false, "another program");
	begin_frozen();
	agent("-status", THAWED);
	agent("-freeze", NULL);
	agent("-status", THAWED);
	assert_marked(false, "could not freeze");
	begin_frozen();
	agent("-status", THAWED);
	agent("-freeze", TWO);
	agent("-thaw", ZERO);
	assert_marked(false, "no file system");
	w.is_migrating = true;
	begin_frozen();
	agent("-status", THAWED);
	assert_marked(false, "migrating");
	assert_released();
	assert_null(w.cb);
}

static void a_slow_freeze_is_awaited(void **state)
{
	start(state);
	begin_frozen();
	agent("-status", THAWED);
	agent("-freeze", NULL);
	agent("-status", NULL);
	agent("-status", FROZEN);
	agent("-thaw", TWO);
	assert_marked(true, "");
}

static void the_thaw_is_repeated(void **state)
{
	start(state);
	begin_frozen();
	agent("-status", THAWED);
	agent("-freeze", NULL);
	for (int i = 0; i < 4; i++)
		agent("-status", NULL);
	assert_marked(false, "no response");
	agent("-thaw", NULL);
	agent("-thaw", "{\"error\":{}}");
	agent("-thaw", TWO);
	assert_released();
}

static void a_failed_mark_thaws(void **state)
{
	start(state);
	begin_frozen();
	agent("-status", THAWED);
	UNTIL(w.h->lab, is_called());
	w.disk.id[0] = 'f'; /* the engine has no such volume */
	agent("-freeze", TWO);
	assert_int_equal(outcome(), -EREMOTE);
	agent("-thaw", NULL);
	w.gen = 0;
	assert_released();
}

static void the_next_kedged_thaws(void **state)
{
	start(state);
	begin_frozen();
	agent("-status", THAWED);
	UNTIL(w.h->lab, is_called());
	w.marks = marks_close(w.marks);
	assert_int_equal(w.result.rc, -ECANCELED);
	w.is_pinned = false;
	open_marks();
	agent("-thaw", TWO);
	assert_released();
}

static void an_optional_freeze_fails_only_if_there_is_something_to_freeze(void **state)
{
	start(state);
	begin_optional();
	respond("-osinfo", NULL, -ENOTCONN);
	assert_marked(false, "");
	begin_optional();
	agent("-osinfo", LINUX);
	agent("-status", THAWED);
	agent("-freeze", ZERO);
	agent("-thaw", ZERO);
	assert_marked(false, "");
	begin_optional();
	agent("-osinfo", LINUX);
	agent("-status", THAWED);
	agent("-freeze", TWO);
	agent("-thaw", ZERO);
	assert_marked(false, "no file system");
	begin_optional();
	agent("-osinfo", NULL);
	assert_marked(false, "no response");
	begin_optional();
	respond("-osinfo", NULL, -EOPNOTSUPP); /* it could be Windows */
	assert_marked(false, "refuses");
	w.is_container = true;
	begin_optional();
	agent("-osinfo", LINUX);
	respond("-status", NULL, -EOPNOTSUPP);
	assert_marked(false, "kedge vm pull");
	w.is_starting = true;
	begin_optional();
	assert_marked(false, "");
	assert_released();
}

/* No command of the family guest-fsfreeze reaches it, because agent() accepts only the expected one. */
static void windows_is_only_flushed(void **state)
{
	start(state);
	begin_optional();
	agent("-osinfo", WINDOWS);
	agent("Write-VolumeCache", PID);
	agent("4711", "{\"return\":{\"exited\":false}}");
	agent("4711", NULL);
	assert_false(after_step(&w.is_done));
	agent("4711", "{\"return\":{\"exitcode\":0,\"exited\":true}}");
	assert_marked(false, "");
	begin_optional();
	agent("-osinfo", WINDOWS);
	agent("Write-VolumeCache", PID);
	agent("4711", "{\"return\":{\"exitcode\":1,\"exited\":true}}");
	assert_marked(false, "did not flush");
	begin_optional();
	agent("-osinfo", WINDOWS);
	respond("Write-VolumeCache", NULL, -EOPNOTSUPP);
	assert_marked(false, "did not flush");
	assert_false(is_called());
}

static void a_volume_freezes_the_guest_that_it_is_attached_to(void **state)
{
	const struct mark_request request = {.vm = ":" ID, .n_readers = 1, .freeze = MARK_FREEZE_OPTIONAL};

	start(state);
	begin(&request);
	assert_marked(false, "");
	text_fit(w.disk.vm, sizeof w.disk.vm, "vm");
	begin(&request);
	agent("-osinfo", LINUX);
	agent("-status", THAWED);
	agent("-freeze", TWO);
	agent("-thaw", TWO);
	assert_marked(true, "");
}

/* The engine has no view left until the guest has been thawed. */
static void a_mark_that_is_too_slow_for_a_freeze_is_repeated_without_one(void **state)
{
	int views[256];

	start(state);
	for (size_t i = 0; i < ARRAY_LEN(views); i++) {
		if (i % MARK_READERS_MAX == 0)
			assert_int_equal(mark(&(struct mark_request){.vm = "vm", .n_readers = MARK_READERS_MAX}), 0);
		views[i] = w.result.views[i % MARK_READERS_MAX][0].fd;
	}
	begin_frozen();
	agent("-status", THAWED);
	agent("-freeze", TWO);
	agent("-thaw", TWO);
	for (size_t i = 0; i < ARRAY_LEN(views); i++)
		(void)close(views[i]);
	assert_marked(false, "too busy or slow");
	assert_released();
}

int main(void)
{
#define TEST(f) cmocka_unit_test_setup_teardown(f, set_up_one, tear_down)
	const struct CMUnitTest tests[] = {
		TEST(scratch_space_goes_to_the_guest), /* first: unshare() needs a process without threads */
		TEST(each_reader_has_its_own_base),
		TEST(refusals),
		TEST(the_mark_lies_between_freeze_and_thaw),
		TEST(without_a_freeze_the_mark_is_crash_consistent),
		TEST(a_slow_freeze_is_awaited),
		TEST(the_thaw_is_repeated),
		TEST(a_failed_mark_thaws),
		TEST(the_next_kedged_thaws),
		TEST(an_optional_freeze_fails_only_if_there_is_something_to_freeze),
		TEST(windows_is_only_flushed),
		TEST(a_mark_that_is_too_slow_for_a_freeze_is_repeated_without_one),
		TEST(a_volume_freezes_the_guest_that_it_is_attached_to),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
