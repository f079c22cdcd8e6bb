/* SPDX-License-Identifier: Apache-2.0
 * Replicas whose files are damaged, missing or copied: nothing that may be the last copy is thrown away, and what can
 * be used is. The engines are real ones. */
#include "tests/unit/engine/engine_fixture.h"

#include <fcntl.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cmocka.h>

#define FOLDER "volumes/" ID

static void path_of(const struct host *h, const char *name, char ret[256])
{
	(void)snprintf(ret, 256, "%s/" FOLDER "%s", h->dir, name);
}

static void start(struct host *h)
{
	kedged_begin(h); /* which starts the engine */
	UNTIL(h->lab, engine_link_is_connected(h->link));
}

static void stop(struct host *h)
{
	kedged_die(h);
	engine_kill(h);
	h->status = (struct engine_status){0};
}

/* All of them serve a volume whose first block holds 'a', and are off again. */
static struct lab *begin(void **state)
{
	struct lab *lab = *state;
	struct host *a = &lab->hosts[0];
	int fd;

	for (size_t i = 0; i < lab->n; i++)
		start(&lab->hosts[i]);
	store_create(lab);
	UNTIL(lab, a->status.serves && (lab->n == 1 || store_is_in_sync(lab, 2)));
	fd = guest_open(a, "disk");
	assert_true(guest_writes(a, fd, 0, 'a'));
	guest_close(fd);
	for (size_t i = 0; i < lab->n; i++)
		stop(&lab->hosts[i]);
	return lab;
}

static void it_is_there(struct host *h)
{
	int fd;

	UNTIL(h->lab, h->status.serves);
	fd = guest_open(h, "disk");
	assert_true(guest_reads(h, fd, 0, 'a'));
	guest_close(fd);
}

static void cut_short(const struct host *h)
{
	char path[256];

	path_of(h, "/data", path);
	assert_int_equal(truncate(path, 4096), 0);
}

/* ---- one replica: it is the last one ---- */

static void damage_is_told_and_kept(void **state)
{
	struct host *h = &begin(state)->hosts[0];
	struct stat st;
	char path[256];

	cut_short(h);
	start(h);
	UNTIL(h->lab, h->status.problem[0]);
	assert_false(h->status.broken); /* not at once: it may be a moment's */
	UNTIL(h->lab, h->status.broken);
	path_of(h, "/data", path);
	assert_true(stat(path, &st) == 0 && st.st_size == 4096);
	assert_int_equal(truncate(path, DISK_BYTES), 0); /* what a repair might do */
	it_is_there(h);
	assert_false(h->status.broken);
}

/* Their file system may come later: an empty replica in their place would count as the volume. */
static void files_that_are_missing_are_waited_for(void **state)
{
	struct host *h = &begin(state)->hosts[0];
	char path[256], away[256];

	path_of(h, "", path);
	path_of(h, ".away", away);
	assert_int_equal(rename(path, away), 0);
	start(h);
	UNTIL(h->lab, h->status.broken);
	assert_non_null(strstr(h->status.problem, "are missing"));
	assert_int_equal(access(path, F_OK), -1);
	assert_int_equal(rename(away, path), 0);
	it_is_there(h);
}

static void a_damaged_map_is_no_damage_of_the_data(void **state)
{
	struct host *h = &begin(state)->hosts[0];
	char path[256], junk[4096];
	int fd;

	memset(junk, 'x', sizeof junk);
	path_of(h, "/epochs", path);
	fd = open(path, O_WRONLY | O_CLOEXEC);
	assert_int_equal(pwrite(fd, junk, sizeof junk, 0), sizeof junk);
	(void)close(fd);
	start(h);
	it_is_there(h);
}

/* ---- V31 ---- */

/* As the leader has it: which replica was in sync is not known any more, and this one shall lead. */
static void force(struct lab *lab)
{
	memset(lab->members[0].replica, 0, sizeof lab->members[0].replica);
	lab->row.primary_since = lab->row.vm_epoch = lab->row.fork = lab->row.epoch + 1;
	lab->members[0].incarnation = lab->members[0].reported = 0;
	store_commit(lab, true);
}

static void copy_files(const struct host *h)
{
	char path[256], away[256], command[800];

	path_of(h, "", path);
	path_of(h, ".away", away);
	assert_int_equal(rename(path, away), 0);
	(void)snprintf(command, sizeof command, "cp -a '%s' '%s' && rm -r '%s'", away, path, away);
	assert_int_equal(system(command), 0); /* as an administrator does */
}

static void a_copy_is_used_when_an_administrator_says_so(void **state)
{
	struct host *h = &begin(state)->hosts[0];

	copy_files(h);
	start(h);
	UNTIL(h->lab, h->status.broken);
	assert_non_null(strstr(h->status.problem, "are a copy"));
	force(h->lab);
	it_is_there(h);
}

static void what_is_forced_away_is_put_aside(void **state)
{
	struct host *h = &begin(state)->hosts[0];
	char path[256];

	cut_short(h);
	start(h);
	UNTIL(h->lab, h->status.broken);
	force(h->lab);
	UNTIL(h->lab, h->status.serves);
	path_of(h, ".damaged/data", path);
	assert_int_equal(access(path, F_OK), 0);
	assert_true(engine_link_drop(h->link, ID, false));
	UNTIL(h->lab, h->n_dropped == 1);
	assert_int_equal(access(path, F_OK), -1);
}

/* ---- V35 ---- */

/* Runs @command in the replica's folder. */
static void shell(const struct host *h, const char *command)
{
	char line[800];

	(void)snprintf(line, sizeof line, "cd '%s/" FOLDER "' && %s", h->dir, command);
	assert_int_equal(system(line), 0);
}

/* It serves under a whole seal, and the store would accept any copy that has it. */
static struct host *sealed(struct lab *lab)
{
	struct host *h = &lab->hosts[0];

	start(h);
	it_is_there(h);
	assert_int_equal(h->status.seal_state, ENGINE_SEAL_WHOLE);
	lab->row.seal = h->status.seal;
	lab->row.seal_state = ENGINE_SEAL_ACCEPTED;
	store_commit(lab, false);
	return h;
}

static void it_waits(struct host *h, enum engine_seal seal)
{
	start(h);
	UNTIL(h->lab, h->status.problem[0] || h->status.incarnation);
	assert_non_null(strstr(h->status.problem, "are a copy"));
	assert_int_equal(h->status.seal_state, seal);
}

static void a_sealed_copy_goes_on_when_the_store_says_so(void **state)
{
	struct lab *lab = begin(state);
	struct host *h = sealed(lab);

	lab->row.grow_to = 2 * DISK_BYTES; /* the engine's own work breaks no seal */
	lab->row.seal_state = ENGINE_SEAL_WHOLE;
	store_commit(lab, false);
	UNTIL(lab, h->status.size == 2 * DISK_BYTES);
	stop(h);
	copy_files(h);
	it_waits(h, ENGINE_SEAL_COPIED);
	assert_int_equal(h->status.seal, lab->row.seal);
	lab->row.seal_state = ENGINE_SEAL_ACCEPTED;
	store_commit(lab, false);
	UNTIL(lab, h->status.incarnation && lab->members[0].reported != lab->members[0].incarnation);
	assert_int_not_equal(h->status.seal, lab->row.seal);
	lab->members[0].incarnation = lab->members[0].reported;
	lab->row.primary_since = lab->row.vm_epoch = lab->row.cold = lab->row.epoch + 1;
	store_commit(lab, true);
	it_is_there(h);
}

/* The seal first, so that the watch on the data cannot help. */
static void a_copy_made_in_use_has_no_seal(void **state)
{
	struct host *h = sealed(begin(state));

	shell(h, "mkdir ../hot && timeout 10 cp -a seal meta epochs data ../hot");
	UNTIL(h->lab, h->status.seal_state == ENGINE_SEAL_BROKEN);
	it_is_there(h);
	stop(h);
	shell(h, "mv ../hot/* .");
	it_waits(h, ENGINE_SEAL_BROKEN);
}

static void a_copy_begun_in_use_has_no_seal(void **state)
{
	struct host *h = sealed(begin(state));
	struct stat st;
	char path[256];

	shell(h, "mkdir ../hot && cp -a data ../hot");
	path_of(h, "/seal", path);
	UNTIL(h->lab, stat(path, &st) == 0 && st.st_size == 0);
	stop(h);
	shell(h, "cp -a seal meta epochs ../hot && mv ../hot/* .");
	it_waits(h, ENGINE_SEAL_BROKEN);
}

static void a_copy_of_an_earlier_opening_waits(void **state)
{
	struct host *h = &begin(state)->hosts[0];

	shell(h, "cp -a . ../old");
	stop(sealed(h->lab));
	shell(h, "mv ../old/* .");
	it_waits(h, ENGINE_SEAL_COPIED);
}

static void a_seal_does_not_vouch_for_old_data_beside_it(void **state)
{
	struct host *h = &begin(state)->hosts[0];

	shell(h, "cp -a data ../old");
	stop(sealed(h->lab));
	shell(h, "mv ../old data");
	it_waits(h, ENGINE_SEAL_BROKEN);
	stop(h);
	copy_files(h);
	it_waits(h, ENGINE_SEAL_BROKEN);
}

static void half_a_sealed_copy_waits(void **state)
{
	struct host *h = sealed(begin(state));

	stop(h);
	copy_files(h);
	cut_short(h);
	it_waits(h, ENGINE_SEAL_BROKEN);
}

static void a_replica_that_cannot_be_sealed_is_served(void **state)
{
	struct host *h = &begin(state)->hosts[0];

	shell(h, "rm seal && mkdir seal");
	start(h);
	it_is_there(h);
	assert_int_equal(h->status.seal_state, ENGINE_SEAL_BROKEN);
	assert_int_not_equal(h->status.seal, 0);
}

/* ---- two: the other one is whole ---- */

static void take_out(struct lab *lab)
{
	lab->members[1].in_sync = false;
	store_commit(lab, true);
}

/* First it is in sync by the row, then the other one is not there yet: only then is it worth nothing. */
static void it_is_made_anew(void **state)
{
	struct lab *lab = begin(state);
	struct host *a = &lab->hosts[0], *b = &lab->hosts[1];
	struct stat st;
	char path[256];

	cut_short(b);
	start(b);
	UNTIL(lab, b->status.broken);
	take_out(lab);
	lab_run(lab, 2500 * USEC_PER_MS);
	path_of(b, "/data", path);
	assert_true(stat(path, &st) == 0 && st.st_size == 4096);
	start(a);
	UNTIL(lab, store_is_in_sync(lab, 2));
	lab->row.primary = 2;
	lab->row.primary_since = lab->row.vm_epoch = lab->row.epoch + 1;
	lab->serve[0] = ENGINE_SERVE_NOBODY;
	lab->serve[1] = ENGINE_SERVE_VM;
	store_commit(lab, true);
	it_is_there(b);
}

static void a_copy_is_kept_until_the_other_is_there(void **state)
{
	struct lab *lab = begin(state);
	struct host *a = &lab->hosts[0], *b = &lab->hosts[1];
	char path[256], first = 0;
	int fd;

	copy_files(b);
	take_out(lab);
	start(b);
	UNTIL(lab, b->status.broken);
	path_of(b, "/data", path);
	fd = open(path, O_RDONLY | O_CLOEXEC);
	assert_true(pread(fd, &first, 1, 0) == 1 && first == 'a');
	(void)close(fd);
	start(a);
	UNTIL(lab, store_is_in_sync(lab, 2));
}

static void a_copy_of_one_that_joins_proves_nothing(void **state)
{
	struct lab *lab = begin(state);
	struct host *b = &lab->hosts[1];

	take_out(lab);
	lab->is_mute = true;
	lab->last = (struct engine_propose){0};
	start(&lab->hosts[0]);
	start(b);
	UNTIL(lab, lab->last.node == 2); /* its ADD */
	stop(&lab->hosts[0]);
	stop(b);
	copy_files(b);
	it_waits(b, ENGINE_SEAL_BROKEN);
}

/* ---- encryption (B17) ---- */

static const uint8_t key_a[ENGINE_KEY_BYTES] = {1}, key_b[ENGINE_KEY_BYTES] = {2};

/* @key NULL: the volume is plain. */
static void set_key(struct lab *lab, const uint8_t *key)
{
	lab->row.encrypted = key != NULL;
	lab->row.key = (struct message_bin){key, key ? ENGINE_KEY_BYTES : 0};
	store_commit(lab, false);
}

static void is_refused(struct host *h, const char *reason)
{
	UNTIL(h->lab, strstr(h->status.problem, reason));
	assert_false(h->status.serves);
	assert_int_equal(guest_open(h, "disk"), -1);
}

static void a_plain_replica_is_not_used_for_an_encrypted_volume(void **state)
{
	struct host *h = &begin(state)->hosts[0];

	start(h);
	it_is_there(h);
	set_key(h->lab, key_a);
	is_refused(h, "is not encrypted");
	set_key(h->lab, NULL);
	it_is_there(h);
}

static void an_encrypted_replica_needs_its_own_key(void **state)
{
	struct host *h = &((struct lab *)*state)->hosts[0];
	int fd;

	store_create(h->lab);
	set_key(h->lab, key_a);
	start(h);
	UNTIL(h->lab, h->status.serves);
	fd = guest_open(h, "disk");
	assert_true(guest_writes(h, fd, 0, 'a'));
	guest_close(fd);
	set_key(h->lab, key_b);
	is_refused(h, "a different key");
	set_key(h->lab, NULL);
	is_refused(h, "but the volume is not");
	set_key(h->lab, key_a);
	it_is_there(h);
}

#define ONE(f) cmocka_unit_test_setup_teardown(f, set_up_one, tear_down_lab)
#define TWO(f) cmocka_unit_test_setup_teardown(f, set_up_two, tear_down_lab)

int main(void)
{
	const struct CMUnitTest tests[] = {
		ONE(damage_is_told_and_kept),
		ONE(files_that_are_missing_are_waited_for),
		ONE(a_damaged_map_is_no_damage_of_the_data),
		ONE(a_copy_is_used_when_an_administrator_says_so),
		ONE(what_is_forced_away_is_put_aside),
		ONE(a_sealed_copy_goes_on_when_the_store_says_so),
		ONE(a_copy_made_in_use_has_no_seal),
		ONE(a_copy_begun_in_use_has_no_seal),
		ONE(a_copy_of_an_earlier_opening_waits),
		ONE(a_seal_does_not_vouch_for_old_data_beside_it),
		ONE(half_a_sealed_copy_waits),
		ONE(a_replica_that_cannot_be_sealed_is_served),
		ONE(a_plain_replica_is_not_used_for_an_encrypted_volume),
		ONE(an_encrypted_replica_needs_its_own_key),
		TWO(a_copy_of_one_that_joins_proves_nothing),
		TWO(it_is_made_anew),
		TWO(a_copy_is_kept_until_the_other_is_there),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
