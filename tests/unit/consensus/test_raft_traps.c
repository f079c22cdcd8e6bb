/* SPDX-License-Identifier: Apache-2.0
 * The traps of libraft, one case each: what it demands of its sends, what it gets wrong, and what it never tells. One
 * real node with libraft's own log on a real disk; the other end of its links is played here. */
#include "consensus/internal.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>
#include <uv.h>

#include <cmocka.h>

#define FRAMES_MAX 4096
#define ROOM_ALL   SIZE_MAX

struct fixture {
	char dir[64];
	struct uv_loop_s loop;
	struct uv_timer_s beat; /* the loop turns at least this often */
	struct store *store;
	struct consensus *c;
	bool is_open;

	/* what went out */
	struct buf frames[FRAMES_MAX];
	size_t n_frames;
	size_t room;     /* frames that the link still takes, then -EAGAIN */
	int broken;      /* else the link's error */
	uint32_t speaks; /* the level that the other end knows */
	bool is_to_end;  /* by fatal_cb(), which jumps to @end */
	jmp_buf end;
	char last_words[512];

	/* what libraft was given, and its answers */
	int got[16];
	unsigned got_entries[16];
	size_t n_got;
	int told, told_status;
	struct raft_io_send reqs[4];
	size_t n_reqs;
	int done, done_status;
	size_t odd_entries;
	void *state; /* in which the store is opened; NULL: none */
	size_t state_bytes;
	int (*append)(struct raft_io *io, struct raft_io_append *req, const struct raft_entry entries[], unsigned n,
		      raft_io_append_cb cb);
};

static struct fixture *now; /* libraft's receive callback has no room for a context */

/* ---- the played end ---- */

static int send_cb(void *ctx, node_id_t to, const void *p, size_t n)
{
	struct fixture *f = ctx;

	assert_int_equal(to, 2);
	if (f->broken)
		return f->broken;
	if (f->room != ROOM_ALL && f->room-- == 0) {
		f->room = 0;
		return -EAGAIN;
	}
	assert_true(f->n_frames < FRAMES_MAX);
	buf_append(&f->frames[f->n_frames++], p, n);
	return 0;
}

static uint32_t speaks_cb(void *ctx, node_id_t to)
{
	(void)to;
	return ((struct fixture *)ctx)->speaks;
}

static _Noreturn void fatal_cb(void *ctx, const char *why)
{
	struct fixture *f = ctx;

	if (!f->is_to_end)
		fail_msg("fatal: %s", why);
	(void)snprintf(f->last_words, sizeof f->last_words, "%s", why);
	longjmp(f->end, 1);
}

/* Takes what a message owns, as libraft would. */
static void record(struct raft_io *io, struct raft_message *m)
{
	(void)io;
	assert_true(now->n_got < ARRAY_LEN(now->got));
	now->got_entries[now->n_got] = 0;
	now->got[now->n_got] = m->type;
	if (m->type == RAFT_APPEND_ENTRIES && m->append_entries.n_entries) {
		now->got_entries[now->n_got] = m->append_entries.n_entries;
		assert_true(m->append_entries.entries[0].type == RAFT_CHANGE || now->n_got == 0);
		for (unsigned i = 1; i < m->append_entries.n_entries; i++)
			assert_int_not_equal(m->append_entries.entries[i].type, RAFT_CHANGE);
		raft_free(m->append_entries.entries[0].batch);
		raft_free(m->append_entries.entries);
	}
	if (m->type == RAFT_INSTALL_SNAPSHOT) {
		raft_configuration_close(&m->install_snapshot.conf);
		raft_free(m->install_snapshot.data.base);
	}
	now->n_got++;
}

static int watched_append(struct raft_io *io, struct raft_io_append *req, const struct raft_entry entries[], unsigned n,
			  raft_io_append_cb cb)
{
	for (unsigned i = 0; i < n; i++)
		now->odd_entries += entries[i].buf.len % 8 != 0;
	return now->append(io, req, entries, n, cb);
}

static void told_cb(struct raft_io_send *req, int status)
{
	struct fixture *f = req->data;

	f->told++;
	f->told_status = status;
}

static void done_cb(void *ctx, int status, const struct store_result *result)
{
	struct fixture *f = ctx;

	(void)result;
	f->done++;
	f->done_status = status;
}

/* ---- the node ---- */

static void nothing(struct uv_timer_s *)
{
}

static int open_node(struct fixture *f, struct err *e)
{
	struct consensus_config config = {
		.self = 1, .address = "127.0.0.1:1", .timing = &timing_lan, .dir = f->dir, .loop = &f->loop};
	struct consensus_callbacks cb = {.ctx = f, .send = send_cb, .fatal = fatal_cb, .speaks = speaks_cb};
	int rc;

	assert_int_equal(store_open(":memory:", &f->store, e), 0);
	if (f->state)
		assert_int_equal(store_restore(f->store, f->state, f->state_bytes), 0);
	config.store = f->store;
	rc = consensus_open(&config, &cb, &f->c, e);
	if (rc < 0)
		return rc;
	f->is_open = true;
	rc = consensus_bootstrap(f->c, e);
	if (rc != 0 && rc != -EEXIST)
		return rc;
	f->append = f->c->io->append;
	f->c->io->append = watched_append;
	return consensus_start(f->c, e);
}

static void turn(struct fixture *f)
{
	(void)uv_run(&f->loop, UV_RUN_ONCE);
	consensus_begin(f->c);
	consensus_step(f->c);
	consensus_end(f->c);
}

static void turn_until(struct fixture *f, const int *count, int wanted)
{
	usec_t deadline = clock_boottime() + 20 * USEC_PER_SEC;

	while (*count < wanted) {
		assert_true(clock_boottime() < deadline);
		turn(f);
	}
}

static void closed_cb(void *ctx)
{
	((struct fixture *)ctx)->is_open = false;
}

static void close_node(struct fixture *f)
{
	if (f->is_open)
		consensus_close(f->c, closed_cb, f);
	while (f->is_open)
		(void)uv_run(&f->loop, UV_RUN_ONCE);
	if (f->store)
		f->store = store_close(f->store);
}

static void lead(struct fixture *f)
{
	struct consensus_view v = {0};

	for (usec_t end = clock_boottime() + 20 * USEC_PER_SEC; !v.is_leader;) {
		assert_true(clock_boottime() < end);
		turn(f);
		consensus_view(f->c, &v);
	}
}

static int set_up(void **state)
{
	struct fixture *f = xcalloc(1, sizeof *f);
	struct err e = {0};

	now = f;
	f->room = ROOM_ALL;
	f->speaks = CLUSTER_LEVEL;
	(void)snprintf(f->dir, sizeof f->dir, "/tmp/kt-%d-raft-XXXXXX", (int)getpid());
	assert_non_null(mkdtemp(f->dir));
	assert_int_equal(uv_loop_init(&f->loop), 0);
	assert_int_equal(uv_timer_init(&f->loop, &f->beat), 0);
	assert_int_equal(uv_timer_start(&f->beat, nothing, 10, 10), 0);
	assert_int_equal(open_node(f, &e), 0);
	lead(f);
	*state = f;
	return 0;
}

static int tear_down(void **state)
{
	struct fixture *f = *state;
	char command[96];

	close_node(f);
	uv_close((uv_handle_t *)&f->beat, NULL);
	while (uv_run(&f->loop, UV_RUN_DEFAULT))
		;
	assert_int_equal(uv_loop_close(&f->loop), 0);
	(void)snprintf(command, sizeof command, "rm -rf '%s'", f->dir);
	assert_int_equal(system(command), 0);
	for (size_t i = 0; i < f->n_frames; i++)
		buf_free(&f->frames[i]);
	free(f);
	return 0;
}

static void propose(struct fixture *f, size_t n)
{
	struct command_head head = {.wall = 1, .actor = "test", .bodies = 1};
	struct command_vm_put put = {.name = "a", .uuid = "u", .vcpus = 1, .memory_bytes = 1 << 20, .machine = "m"};
	struct buf entry = {0};

	command_begin(&head, &entry);
	memset(put.kernel, 'k', n); /* entries of every length modulo 8 */
	message_encode(&command_vm_put_type, &put, &entry);
	assert_int_equal(consensus_propose(f->c, entry.data, entry.len, done_cb, f), 0);
	buf_free(&entry);
}

static void post(struct fixture *f, struct raft_message *m, raft_io_send_cb cb)
{
	struct raft_io_send *req = &f->reqs[f->n_reqs++];

	req->data = f;
	m->server_id = 2;
	m->server_address = "127.0.0.1:2";
	assert_int_equal(f->c->io->send(f->c->io, req, m, cb), 0);
}

/* The answers that are on their way to the other end, as its libraft would get them. */
static struct raft_message last_sent;
static void keep(void *ctx, struct raft_message *m)
{
	(void)ctx;
	last_sent = *m;
	if (m->type == RAFT_INSTALL_SNAPSHOT)
		raft_configuration_close(&m->install_snapshot.conf), raft_free(m->install_snapshot.data.base);
}

static const struct raft_message *sent(struct fixture *f)
{
	const struct buf *b = &f->frames[f->n_frames - 1];

	assert_true(f->n_frames > 0);
	assert_int_equal(wire_decode(1, "x", b->data, b->len, keep, NULL), 0);
	return &last_sent;
}

/* ---- the contract of io->send ---- */

static void sends_are_answered_in_the_next_step(void **state)
{
	struct fixture *f = *state;
	struct raft_message m = {.type = RAFT_REQUEST_VOTE};

	post(f, &m, told_cb);
	assert_int_equal(f->told, 0); /* libraft's state is half changed while it sends */
	consensus_step(f->c);
	assert_int_equal(f->told, 1);
	assert_int_equal(f->told_status, 0);
}

static void a_send_may_have_no_callback(void **state)
{
	struct fixture *f = *state;
	struct raft_message m = {.type = RAFT_TIMEOUT_NOW};

	post(f, &m, NULL);
	consensus_step(f->c);
	assert_int_equal(sent(f)->type, RAFT_TIMEOUT_NOW);
}

static void a_full_or_broken_link_makes_raft_probe(void **state)
{
	struct fixture *f = *state;
	struct raft_message m = {.type = RAFT_REQUEST_VOTE};

	f->room = 0;
	post(f, &m, told_cb);
	consensus_step(f->c);
	assert_int_equal(f->told_status, RAFT_NOCONNECTION);
	f->told_status = 0;
	f->broken = -ENOTCONN;
	post(f, &m, told_cb);
	consensus_step(f->c);
	assert_int_equal(f->told_status, RAFT_NOCONNECTION);
	assert_int_equal(f->told, 2);
}

static void what_raft_sends_is_copied(void **state)
{
	struct fixture *f = *state;
	char text[16] = "0123456789abcde";
	struct raft_entry entry = {.term = 1, .type = RAFT_COMMAND, .buf = {text, sizeof text}};
	struct raft_message m = {.type = RAFT_APPEND_ENTRIES};
	bool found = false;

	m.append_entries.entries = &entry;
	m.append_entries.n_entries = 1;
	post(f, &m, told_cb);
	memset(text, 'x', sizeof text);
	for (size_t i = 0; i + sizeof text <= f->frames[0].len; i++)
		found |= memcmp(f->frames[0].data + i, "0123456789abcde", sizeof text) == 0;
	assert_true(found);
	consensus_step(f->c);
}

/* The first release would refuse the entry and go on. */
static void nobody_is_sent_what_it_does_not_know(void **state)
{
	struct command_head heads[] = {{.bodies = 1}, {.level = CLUSTER_LEVEL, .bodies = 1}};
	struct raft_entry entries[2] = {{.term = 1, .type = RAFT_COMMAND}, {.term = 1, .type = RAFT_COMMAND}};
	struct raft_message m = {.type = RAFT_APPEND_ENTRIES};
	struct fixture *f = *state;
	struct buf bytes[2] = {{0}};

	for (size_t i = 0; i < 2; i++) {
		command_begin(&heads[i], &bytes[i]);
		entries[i].buf = (struct raft_buffer){bytes[i].data, bytes[i].len};
	}
	m.append_entries.entries = entries;
	m.append_entries.n_entries = 2;
	f->speaks = CLUSTER_LEVEL - 1;
	post(f, &m, told_cb);
	consensus_step(f->c);
	assert_int_equal(f->told_status, RAFT_NOCONNECTION);
	assert_int_equal(f->n_frames, 0);
	m.append_entries.n_entries = 1;
	post(f, &m, told_cb);
	consensus_step(f->c);
	assert_int_equal(f->told_status, 0);
	m.append_entries.n_entries = 2;
	f->speaks = CLUSTER_LEVEL;
	post(f, &m, told_cb);
	consensus_step(f->c);
	assert_int_equal(f->told_status, 0);
	assert_int_equal(f->n_frames, 2);
	buf_free(&bytes[0]);
	buf_free(&bytes[1]);
}

/* ---- the only voter (M28) ---- */

static raft_index latest_sent;
static void note_index(void *ctx, struct raft_message *m)
{
	const struct raft_append_entries *a = &m->append_entries;

	(void)ctx;
	assert_int_equal(m->type, RAFT_APPEND_ENTRIES);
	if (a->prev_log_index + a->n_entries > latest_sent)
		latest_sent = a->prev_log_index + a->n_entries;
	if (a->n_entries) {
		raft_free(a->entries[0].batch);
		raft_free(a->entries);
	}
}

/* Node 2 confirms whatever it is sent. Returns the last index that it has seen. */
static raft_index answer_all(struct fixture *f)
{
	struct raft_message m = {.type = RAFT_APPEND_ENTRIES_RESULT, .server_id = 2, .server_address = "127.0.0.1:2"};
	size_t n = f->n_frames;

	for (; f->n_frames > 0; buf_free(&f->frames[f->n_frames])) {
		const struct buf *frame = &f->frames[--f->n_frames];

		assert_int_equal(wire_decode(1, "x", frame->data, frame->len, note_index, NULL), 0);
	}
	m.append_entries_result = (struct raft_append_entries_result){
		.version = 1, .term = f->c->raft.current_term, .last_log_index = latest_sent};
	if (n > 0)
		f->c->recv(f->c->io, &m);
	return latest_sent;
}

static void settle(struct fixture *f, bool is_replicated)
{
	struct raft *raft = &f->c->raft;

	for (usec_t end = clock_boottime() + 20 * USEC_PER_SEC;
	     raft->legacy.change || raft->configuration_uncommitted_index ||
	     raft->last_stored < raft_last_index(raft) || (is_replicated && latest_sent < raft_last_index(raft));) {
		assert_true(clock_boottime() < end);
		turn(f);
		(void)answer_all(f);
	}
}

/* The loop does not run here, so the last entry cannot have been stored. */
static void assert_sent_at_once(struct fixture *f, bool is_expected)
{
	raft_index last = raft_last_index(&f->c->raft);

	consensus_step(f->c);
	assert_true(f->c->raft.last_stored < last);
	assert_int_equal(answer_all(f) == last, is_expected);
	settle(f, true);
}

static void add_standby(struct fixture *f)
{
	latest_sent = 0;
	f->c->election.leader_ms = 60000; /* node 2 is silent while this test is not scheduled */
	consensus_step(f->c);
	assert_int_equal(raft_add(&f->c->raft, &f->c->change, 2, "127.0.0.1:2", NULL), 0);
	settle(f, false);
	assert_true(consensus_set_voter(f->c, 2, false));
	settle(f, true);
}

static void the_only_voter_sends_what_it_has_stored(void **state)
{
	struct fixture *f = *state;

	add_standby(f);
	propose(f, 1);
	assert_sent_at_once(f, false);
	assert_true(consensus_set_voter(f->c, 2, true));
	assert_sent_at_once(f, false);
	propose(f, 2);
	assert_sent_at_once(f, true); /* two voters store an entry at the same time */
	assert_true(consensus_set_voter(f->c, 2, false));
	assert_sent_at_once(f, false);
}

static void unstored_entries_are_not_sent_when_it_closes(void **state)
{
	struct fixture *f = *state;

	add_standby(f);
	propose(f, 1);
	close_node(f);
	assert_int_equal(f->n_frames, 0);
}

/* ---- receiving ---- */

static void a_change_of_members_is_first_in_its_batch(void **state)
{
	struct fixture *f = *state;
	char text[16] = {0};
	struct raft_entry entries[] = {
		{.term = 1, .type = RAFT_COMMAND, .buf = {text, 8}},
		{.term = 1, .type = RAFT_COMMAND, .buf = {text, 8}},
		{.term = 1, .type = RAFT_CHANGE, .buf = {text, 16}},
		{.term = 1, .type = RAFT_COMMAND, .buf = {text, 8}},
		{.term = 1, .type = RAFT_CHANGE, .buf = {text, 16}},
	};
	struct raft_message m = {.type = RAFT_APPEND_ENTRIES};

	m.append_entries.entries = entries;
	m.append_entries.n_entries = ARRAY_LEN(entries);
	post(f, &m, told_cb);
	f->c->recv = record;
	assert_int_equal(consensus_receive(f->c, 2, f->frames[0].data, f->frames[0].len), 0);
	assert_int_equal(f->n_got, 3);
	assert_int_equal(f->got_entries[0], 2);
	assert_int_equal(f->got_entries[1], 2);
	assert_int_equal(f->got_entries[2], 1);
}

/* Discards the configuration, as libraft does at a membership change. */
static void record_change(struct raft_io *io, struct raft_message *m)
{
	assert_string_equal(m->server_address, "127.0.0.2:1");
	raft_configuration_close(&now->c->raft.configuration);
	raft_configuration_init(&now->c->raft.configuration);
	record(io, m);
}

static void the_senders_address_outlives_a_change(void **state)
{
	struct fixture *f = *state;
	char text[16] = {0};
	struct raft_entry change = {.term = 1, .type = RAFT_CHANGE, .buf = {text, 16}}, entries[] = {change, change};
	struct raft_message m = {.type = RAFT_APPEND_ENTRIES, .append_entries = {.entries = entries, .n_entries = 2}};
	struct raft_configuration *members = &f->c->raft.configuration, before = *members;

	post(f, &m, told_cb);
	raft_configuration_init(members);
	assert_int_equal(raft_configuration_add(members, 2, "127.0.0.2:1", RAFT_VOTER), 0);
	f->c->recv = record_change;
	assert_int_equal(consensus_receive(f->c, 2, f->frames[0].data, f->frames[0].len), 0);
	assert_int_equal(f->n_got, 2);
	*members = before;
}

static void a_truncated_configuration_is_refused(void **state)
{
	struct fixture *f = *state;
	struct raft_entry entry = {.term = 1, .type = RAFT_CHANGE};
	struct raft_message m = {.type = RAFT_APPEND_ENTRIES, .append_entries = {.entries = &entry, .n_entries = 1}};
	struct raft_configuration members;

	raft_configuration_init(&members);
	assert_int_equal(raft_configuration_add(&members, 1, "127.0.0.1:1", RAFT_VOTER), 0);
	assert_int_equal(raft_configuration_encode(&members, &entry.buf), 0);
	f->c->recv = record;
	for (size_t i = 0; entry.buf.len > 0; i++, entry.buf.len -= 8) {
		post(f, &m, told_cb);
		assert_int_equal(consensus_receive(f->c, 2, f->frames[i].data, f->frames[i].len), i ? -EBADMSG : 0);
	}
	assert_int_equal(f->n_got, 1);
	raft_free(entry.buf.base);
	raft_configuration_close(&members);
}

/* One snapshot of @bytes on its way to node 2; the frames are kept. */
static void send_snapshot(struct fixture *f, size_t bytes)
{
	struct raft_message m = {.type = RAFT_INSTALL_SNAPSHOT};
	char *data = xcalloc(1, bytes);

	m.install_snapshot.last_index = 40;
	m.install_snapshot.last_term = 3;
	raft_configuration_init(&m.install_snapshot.conf);
	assert_int_equal(raft_configuration_add(&m.install_snapshot.conf, 1, "127.0.0.1:1", RAFT_VOTER), 0);
	m.install_snapshot.data = (struct raft_buffer){data, bytes};
	f->c->got_term = 7;
	post(f, &m, told_cb);
	f->c->got_term = 0;
	consensus_begin(f->c);
	raft_configuration_close(&m.install_snapshot.conf);
	free(data);
}

static void a_snapshot_waits_until_ours_is_written(void **state)
{
	struct fixture *f = *state;

	send_snapshot(f, 100);
	f->c->recv = record;
	f->c->snapshotting = true;
	assert_int_equal(consensus_receive(f->c, 2, f->frames[0].data, f->frames[0].len), 0);
	consensus_step(f->c);
	assert_int_equal(f->n_got, 0);
	f->c->snapshotting = false;
	consensus_step(f->c);
	assert_int_equal(f->n_got, 1);
	assert_int_equal(f->got[0], RAFT_INSTALL_SNAPSHOT);
}

static void a_snapshot_during_an_install_is_lost_and_not_leaked(void **state)
{
	struct fixture *f = *state;

	send_snapshot(f, 100);
	f->c->recv = record;
	f->c->raft.snapshot.installing = true;
	assert_int_equal(consensus_receive(f->c, 2, f->frames[0].data, f->frames[0].len), 0);
	f->c->raft.snapshot.installing = false;
	assert_int_equal(f->n_got, 0);
	consensus_step(f->c);
}

static void a_big_snapshot_lets_others_pass(void **state)
{
	struct fixture *f = *state;
	struct raft_message vote = {.type = RAFT_REQUEST_VOTE};

	f->room = 2;
	vote.request_vote.candidate_id = 2; /* it comes back as if the other end had sent it */
	send_snapshot(f, 4u << 20);
	consensus_step(f->c);
	assert_int_equal(f->n_frames, 2);
	assert_int_equal(f->told, 0);
	f->room = 1;
	post(f, &vote, told_cb);
	f->room = ROOM_ALL;
	for (unsigned i = 0; i < (4u << 20) / SNAPSHOT_CHUNK_BYTES; i++)
		consensus_step(f->c);
	assert_int_equal(f->told, 2);
	f->c->recv = record;
	for (size_t i = 0; i < f->n_frames; i++) {
		assert_true(f->frames[i].len <= FRAME_BYTES_MAX);
		assert_int_equal(consensus_receive(f->c, 2, f->frames[i].data, f->frames[i].len), 0);
	}
	assert_int_equal(f->n_got, 2);
	assert_int_equal(f->got[0], RAFT_REQUEST_VOTE);
	assert_int_equal(f->got[1], RAFT_INSTALL_SNAPSHOT);
}

static void pieces_end_with_their_link(void **state)
{
	struct fixture *f = *state;

	f->room = 2;
	send_snapshot(f, 4u << 20);
	consensus_step(f->c);
	assert_int_equal(consensus_receive(f->c, 2, f->frames[0].data, f->frames[0].len), 0);
	consensus_link_down(f->c, 2);
	consensus_step(f->c);
	assert_int_equal(f->told_status, RAFT_NOCONNECTION);
	assert_int_equal(consensus_receive(f->c, 2, f->frames[1].data, f->frames[1].len), -EBADMSG);
}

/* ---- what it gets wrong ---- */

static void a_refused_pre_vote_tells_the_true_term(void **state)
{
	struct fixture *f = *state;
	struct raft_message m = {.type = RAFT_REQUEST_VOTE_RESULT};

	f->c->raft.current_term += 5;
	m.request_vote_result = (struct raft_request_vote_result){.version = 2, .term = 1, .pre_vote = true};
	post(f, &m, told_cb);
	assert_true(sent(f)->request_vote_result.term == f->c->raft.current_term);
	consensus_step(f->c);
}

static void a_late_answer_to_a_pre_vote_is_not_heard(void **state)
{
	struct fixture *f = *state;
	struct raft_message m = {.type = RAFT_REQUEST_VOTE_RESULT};
	unsigned short leads = f->c->raft.state;

	post(f, &m, told_cb);
	f->c->recv = record;
	assert_int_equal(consensus_receive(f->c, 2, f->frames[0].data, f->frames[0].len), 0);
	assert_int_equal(f->n_got, 0);
	f->c->raft.state = RAFT_CANDIDATE;
	assert_int_equal(consensus_receive(f->c, 2, f->frames[0].data, f->frames[0].len), 0);
	assert_int_equal(f->n_got, 1);
	f->c->raft.state = leads;
}

/* The leader may have stepped down before it sent the promotion. */
static void a_spare_grants_its_vote(void **state)
{
	struct fixture *f = *state;
	struct raft *raft = &f->c->raft;
	struct raft_message beat = {.type = RAFT_APPEND_ENTRIES}, request = {.type = RAFT_REQUEST_VOTE};

	beat.append_entries.term = raft->current_term + 1;
	request.request_vote = (struct raft_request_vote){
		.term = raft->current_term + 2, .candidate_id = 2, .last_log_index = 100, .last_log_term = 100};
	post(f, &beat, told_cb);
	post(f, &request, told_cb);
	assert_int_equal(consensus_receive(f->c, 2, f->frames[0].data, f->frames[0].len), 0);
	raft->configuration.servers[0].role = RAFT_SPARE;
	assert_int_equal(consensus_receive(f->c, 2, f->frames[1].data, f->frames[1].len), 0);
	assert_int_equal(sent(f)->type, RAFT_REQUEST_VOTE_RESULT);
	assert_true(sent(f)->request_vote_result.vote_granted);
	assert_int_equal(raft->configuration.servers[0].role, RAFT_SPARE);
	consensus_step(f->c);
}

static void a_snapshot_goes_out_with_its_own_term(void **state)
{
	struct fixture *f = *state;

	send_snapshot(f, 8);
	assert_true(sent(f)->install_snapshot.last_term == 7);
	consensus_step(f->c);
}

static raft_io_recv_cb libraft_recv;

static __attribute__((noinline)) void soil_stack(void)
{
	_Atomic uint8_t bytes[16384];

	for (size_t i = 0; i < sizeof bytes; i++)
		bytes[i] = 0x55;
}

static void recv_on_soiled_stack(struct raft_io *io, struct raft_message *m)
{
	soil_stack();
	libraft_recv(io, m);
}

static void a_snapshot_of_an_old_term_confirms_nothing(void **state)
{
	struct fixture *f = *state;

	send_snapshot(f, 8);
	libraft_recv = f->c->recv;
	f->c->recv = recv_on_soiled_stack;
	assert_int_equal(consensus_receive(f->c, 2, f->frames[0].data, f->frames[0].len), 0);
	assert_int_equal(sent(f)->type, RAFT_APPEND_ENTRIES_RESULT);
	assert_int_equal(sent(f)->append_entries_result.last_log_index, 0);
	consensus_step(f->c);
}

static void entries_below_the_commit_index_are_never_refused(void **state)
{
	struct fixture *f = *state;
	struct raft_message m = {.type = RAFT_APPEND_ENTRIES_RESULT};

	propose(f, 1);
	turn_until(f, &f->done, 1);
	m.append_entries_result.term = f->c->raft.current_term;
	m.append_entries_result.rejected = f->c->raft.commit_index;
	post(f, &m, told_cb);
	assert_int_equal(sent(f)->append_entries_result.rejected, 0);
	assert_true(sent(f)->append_entries_result.last_log_index == f->c->raft.commit_index);
	m.append_entries_result.rejected = f->c->raft.commit_index + 1; /* that one may well contradict */
	post(f, &m, told_cb);
	assert_true(sent(f)->append_entries_result.rejected == f->c->raft.commit_index + 1);
	consensus_step(f->c);
}

/* ---- what it never tells ---- */

static void entries_of_any_length_survive_a_restart(void **state)
{
	struct fixture *f = *state;
	struct err e = {0};
	uint64_t hash, applied;

	for (int i = 0; i < 16; i++) {
		propose(f, (size_t)i + 1);
		turn_until(f, &f->done, i + 1);
		assert_int_equal(f->done_status, 0);
		assert_true(store_applied(f->store) == raft_last_applied(&f->c->raft));
	}
	assert_int_equal(f->odd_entries, 0);
	hash = store_hash(f->store);
	applied = store_applied(f->store);
	close_node(f);
	assert_int_equal(open_node(f, &e), 0);
	lead(f);
	f->done = 0;
	assert_int_equal(consensus_barrier(f->c, done_cb, f), 0);
	turn_until(f, &f->done, 1);
	assert_true(store_applied(f->store) == applied);
	assert_true(store_hash(f->store) == hash);
}

static int full_append(struct raft_io *io, struct raft_io_append *req, const struct raft_entry entries[], unsigned n,
		       raft_io_append_cb cb)
{
	(void)io;
	(void)entries;
	(void)n;
	cb(req, RAFT_NOSPACE);
	return 0;
}

void __lsan_disable(void) __attribute__((weak));
void __lsan_enable(void) __attribute__((weak));

/* libraft would wait for ever. */
static void a_failed_write_of_the_log_ends_the_process(void **state)
{
	struct fixture *f = *state;

	f->is_to_end = true;
	f->c->io_append = full_append;
	if (__lsan_disable) /* the jump replaces an exit, and abandons the request */
		__lsan_disable();
	if (setjmp(f->end) == 0) {
		propose(f, 1);
		turn_until(f, &f->done, 1);
	}
	if (__lsan_enable)
		__lsan_enable();
	assert_string_equal(f->last_words, "the Raft log cannot be written: Not enough disk space");
	f->is_to_end = false;
}

static void lost_leadership_is_an_unknown_outcome(void **state)
{
	struct fixture *f = *state;

	propose(f, 1);
	f->c->raft.current_term++; /* as when another leader's message came in this very turn */
	consensus_step(f->c);
	assert_int_equal(f->done, 1);
	assert_int_equal(f->done_status, PROTO_E_UNKNOWN_OUTCOME);
	f->c->raft.current_term--;
}

/* Flip a byte in the middle of the longest segment. */
static void damage(const char *path)
{
	char name[512], longest[512] = "";
	DIR *d = opendir(path);
	struct dirent *entry;
	off_t size = 0;
	uint8_t byte;
	struct stat st;
	int fd;

	assert_non_null(d);
	while ((entry = readdir(d))) {
		(void)snprintf(name, sizeof name, "%s/%.200s", path, entry->d_name);
		if (strchr(entry->d_name, '-') && stat(name, &st) == 0 && st.st_size > size) {
			size = st.st_size;
			memcpy(longest, name, sizeof longest);
		}
	}
	(void)closedir(d);
	fd = open(longest, O_RDWR);
	assert_true(fd >= 0);
	assert_int_equal(pread(fd, &byte, 1, size / 2), 1);
	byte ^= 0x40;
	assert_int_equal(pwrite(fd, &byte, 1, size / 2), 1);
	(void)close(fd);
}

static void a_damaged_log_is_refused_and_kept(void **state)
{
	struct fixture *f = *state;
	struct err e = {0};

	for (int i = 0; i < 16; i++) {
		propose(f, 100);
		turn_until(f, &f->done, i + 1);
	}
	close_node(f);
	damage(f->dir);
	for (int i = 0; i < 2; i++) { /* and again: nothing was renamed or cut away in silence */
		assert_int_equal(open_node(f, &e), -EUCLEAN);
		assert_non_null(strstr(e.text, "is damaged"));
		close_node(f);
	}
}

/* A state that is ahead of its log would skip the next entries, and call them applied. */
static void a_state_ahead_of_its_log_is_made_anew(void **state)
{
	struct fixture *f = *state;
	struct consensus_view v;
	struct store_result r;
	struct err e = {0};

	propose(f, 100);
	turn_until(f, &f->done, 1);
	assert_int_equal(store_apply(f->store, store_applied(f->store) + 100, "x", 1, &r), 0);
	store_snapshot(f->store, &f->state, &f->state_bytes);
	close_node(f);
	assert_int_equal(open_node(f, &e), 0);
	free(f->state);
	f->state = NULL;
	lead(f);
	propose(f, 100);
	turn_until(f, &f->done, 2);
	consensus_view(f->c, &v);
	assert_true(v.applied > 1 && store_applied(f->store) <= v.applied);
}

int main(void)
{
#define TEST(t) cmocka_unit_test_setup_teardown(t, set_up, tear_down)
	const struct CMUnitTest tests[] = {
		TEST(sends_are_answered_in_the_next_step),
		TEST(a_send_may_have_no_callback),
		TEST(a_full_or_broken_link_makes_raft_probe),
		TEST(what_raft_sends_is_copied),
		TEST(nobody_is_sent_what_it_does_not_know),
		TEST(the_only_voter_sends_what_it_has_stored),
		TEST(unstored_entries_are_not_sent_when_it_closes),
		TEST(a_change_of_members_is_first_in_its_batch),
		TEST(the_senders_address_outlives_a_change),
		TEST(a_truncated_configuration_is_refused),
		TEST(a_snapshot_waits_until_ours_is_written),
		TEST(a_snapshot_during_an_install_is_lost_and_not_leaked),
		TEST(a_big_snapshot_lets_others_pass),
		TEST(pieces_end_with_their_link),
		TEST(a_refused_pre_vote_tells_the_true_term),
		TEST(a_late_answer_to_a_pre_vote_is_not_heard),
		TEST(a_spare_grants_its_vote),
		TEST(a_snapshot_goes_out_with_its_own_term),
		TEST(a_snapshot_of_an_old_term_confirms_nothing),
		TEST(entries_below_the_commit_index_are_never_refused),
		TEST(entries_of_any_length_survive_a_restart),
		TEST(a_failed_write_of_the_log_ends_the_process),
		TEST(lost_leadership_is_an_unknown_outcome),
		TEST(a_damaged_log_is_refused_and_kept),
		TEST(a_state_ahead_of_its_log_is_made_anew),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
