/* SPDX-License-Identifier: Apache-2.0
 * What the first release left on three nodes (tests/releases/): its states open, its log gives them again, and
 * when the level rises all is still there. */
#include "store/store.h"

#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>
#include <zlib.h>

#include <cmocka.h>

/* Before each command of the log: its index and its length. */
#define HEAD_BYTES 12

static void read_recorded(const char *name, struct buf *ret)
{
	char path[PATH_BYTES_MAX];
	gzFile f;
	int n;

	(void)snprintf(path, sizeof path, FOLDER "/%s", name);
	f = gzopen(path, "rb");
	if (!f)
		fail_msg("%s is not there", path);
	while ((n = gzread(f, buf_reserve(ret, 65536), 65536)) > 0)
		ret->len += (size_t)n;
	assert_int_equal(n, 0);
	assert_int_equal(gzclose(f), Z_OK);
}

/* The state of a node, as a file that is opened like any other. */
static struct store *open_node(unsigned node)
{
	char folder[] = "/tmp/kt-first-XXXXXX", path[64], name[16];
	struct store *s = NULL, *memory;
	struct buf file = {0};
	struct err e = {0};
	void *image;
	size_t n;

	(void)snprintf(name, sizeof name, "n%u.db.gz", node);
	read_recorded(name, &file);
	assert_non_null(mkdtemp(folder));
	(void)snprintf(path, sizeof path, "%s/state.db", folder);
	assert_int_equal(file_replace(path, file.data, file.len, 0600, &e), 0);
	if (store_open(path, &s, &e) < 0 || e.text[0])
		fail_msg("%s", e.text);
	store_snapshot(s, &image, &n);
	s = store_close(s);
	assert_int_equal(unlink(path), 0);
	(void)snprintf(path, sizeof path, "%s/state.db-mark", folder);
	assert_int_equal(unlink(path), 0);
	(void)snprintf(path, sizeof path, "%s/state.db-sum", folder);
	assert_int_equal(unlink(path), 0);
	assert_int_equal(rmdir(folder), 0);
	assert_int_equal(store_open(":memory:", &memory, &e), 0);
	assert_int_equal(store_restore(memory, image, n), 0);
	free(image);
	buf_free(&file);
	return memory;
}

static uint64_t number_at(const uint8_t *p, unsigned bytes)
{
	uint64_t v = 0;

	while (bytes-- > 0)
		v = v << 8 | p[bytes];
	return v;
}

/* Apply the recorded log up to @last. */
static struct store *replay(const struct buf *log, uint64_t last)
{
	struct store *s;

	assert_int_equal(store_open(":memory:", &s, NULL), 0);
	for (size_t at = 0; at < log->len;) {
		uint64_t index = number_at(log->data + at, 8), n = number_at(log->data + at + 8, 4);
		struct store_result r;

		at += HEAD_BYTES;
		if (index > last)
			break;
		assert_int_equal(store_apply(s, index, log->data + at, n, &r), 0);
		at += n;
	}
	store_commit(s);
	return s;
}

/* The state at an index depends on the log only, never on the program that applied it. */
static void the_log_gives_the_states(void **)
{
	struct buf log = {0};

	read_recorded("log.gz", &log);
	for (unsigned node = 1; node <= 3; node++) {
		struct store *s = open_node(node), *again = replay(&log, store_applied(s));

		assert_int_equal(store_level(s), 1);
		assert_true(store_applied(s) > 50);
		assert_int_equal(store_applied(again), store_applied(s));
		assert_true(store_hash(again) == store_hash(s));
		s = store_close(s);
		again = store_close(again);
	}
	buf_free(&log);
}

/* A node restores a witness's snapshot in memory, and that snapshot may be from an earlier release. */
static void an_image_in_memory_gets_the_new_tables(void **)
{
	struct buf file = {0};
	struct store_vm vm;
	struct store *s;

	read_recorded("n1.db.gz", &file);
	assert_int_equal(store_open(":memory:", &s, NULL), 0);
	assert_int_equal(store_restore(s, file.data, file.len), 0);
	assert_true(store_vm(s, "till-7", &vm));
	s = store_close(s);
	buf_free(&file);
}

static void check_vms(struct store *s)
{
	struct buf user_data = {0}, meta_data = {0};
	struct store_vm vm;

	assert_true(store_vm(s, "till-7", &vm));
	assert_int_equal(vm.spec.vcpus, 2);
	assert_true(vm.spec.memory_bytes == 512ULL << 20 && !vm.spec.run && vm.owner == 0);
	assert_int_equal(vm.spec.priority, 7);
	assert_string_equal(vm.spec.cmdline, "console=ttyS0 quiet");
	assert_int_equal(strlen(vm.kernel_digest), 64);
	assert_int_equal(strlen(vm.spec.uuid), 36);
	assert_true(store_vm_seed(s, "till-7", &user_data, &meta_data));
	buf_append(&user_data, "", 1);
	assert_string_equal((char *)user_data.data, "#cloud-config\nhostname: till-7\n");
	assert_true(store_vm(s, "runs", &vm) && vm.spec.run && vm.owner != 0 && vm.gen > 1);
	assert_false(store_vm(s, "gone", &vm));
	buf_free(&user_data);
	buf_free(&meta_data);
}

static void check_volumes(struct store *s)
{
	static const struct {
		const char *name, *vm;
		uint64_t mib;
		size_t replicas;
	} wanted[] = {{"till-7.root", "till-7", 8, 3},
		      {"till-7.data", "till-7", 4, 2},
		      {"runs.root", "runs", 64, 2},
		      {"scratch", STORE_EXPORT "scratch", 20, 1},
		      {"gone.root", "", 4, 2}};
	struct store_image image;
	struct store_volume v;

	for (size_t i = 0; i < ARRAY_LEN(wanted); i++) {
		assert_true(store_volume(s, wanted[i].name, &v));
		assert_string_equal(v.vm, wanted[i].vm);
		assert_true(v.size == wanted[i].mib << 20 && v.created > 0 && v.used == 0);
		assert_int_equal(v.n_members, wanted[i].replicas);
	}
	assert_true(store_volume(s, "till-7.root", &v) && !v.filling);
	assert_string_equal(v.image, "tiny");
	assert_true(store_volume(s, "till-7.data", &v) && v.nodes[0] == 2 && v.nodes[1] == 3);
	assert_true(store_image(s, "tiny", &image) && image.copies == 2 && strcmp(image.digest, v.digest) != 0);
	assert_true(store_holders(s, image.digest) != 0);
}

static void check_rest(struct store *s, uint64_t events)
{
	struct store_event *all = xcalloc(1000, sizeof *all);
	struct store_cluster cluster;
	struct store_node nodes[4];

	store_cluster(s, &cluster);
	assert_string_equal(cluster.name, "kedge");
	assert_int_equal(cluster.event_max, events);
	assert_int_equal(store_events(s, 0, all, 1000), events);
	assert_string_equal(all[0].kind, "cluster");
	assert_int_equal(store_nodes(s, nodes, 4), 3);
	assert_string_equal(nodes[2].name, "n3");
	free(all);
}

/* A request of an administrator that is in the log; sent again, it is answered and changes nothing. */
static void ask_again(struct store *s, const struct buf *log, uint64_t index)
{
	uint64_t changes = 0, hash = store_hash(s);

	for (size_t at = 0; at < log->len; at += HEAD_BYTES + number_at(log->data + at + 8, 4)) {
		const uint8_t *entry = log->data + at + HEAD_BYTES;
		size_t n = number_at(log->data + at + 8, 4);
		struct command_head head;
		struct store_result r;

		assert_int_equal(message_decode(&command_head_type, entry, n, &head, NULL), 0);
		if (head.session == 0 || number_at(log->data + at, 8) >= index)
			continue;
		assert_int_equal(store_apply(s, index + ++changes, entry, n, &r), 0);
		assert_int_equal(r.code, 0);
	}
	store_commit(s);
	assert_true(changes > 5);
	assert_int_not_equal(store_hash(s), hash); /* by the index alone */
}

static void the_level_rises_and_all_is_there(void **)
{
	const struct command_head head = {.level = 2, .wall = 1, .actor = "test", .bodies = 1};
	const struct command_level level = {2};
	struct store_cluster cluster;
	struct store *s = open_node(2);
	struct buf entry = {0}, log = {0};
	struct store_result r;
	uint64_t index = store_applied(s) + 1;

	store_cluster(s, &cluster);
	check_vms(s);
	check_volumes(s);
	check_rest(s, cluster.event_max);
	command_begin(&head, &entry);
	message_encode(&command_level_type, &level, &entry);
	assert_int_equal(store_apply(s, index, entry.data, entry.len, &r), 0);
	assert_true(r.code == 0 && store_level(s) == 2);
	store_commit(s);
	read_recorded("log.gz", &log);
	ask_again(s, &log, index);
	check_vms(s);
	check_volumes(s);
	check_rest(s, cluster.event_max + 1); /* that it has risen */
	s = store_close(s);
	buf_free(&entry);
	buf_free(&log);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(the_log_gives_the_states),
		cmocka_unit_test(an_image_in_memory_gets_the_new_tables),
		cmocka_unit_test(the_level_rises_and_all_is_there),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
