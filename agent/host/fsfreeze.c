/* SPDX-License-Identifier: Apache-2.0
 * The steps of a freeze, of which one is in progress at a time:
 *
 *	[IDENTIFY] -> PROBE -> NOTE -> FREEZE -> [CONFIRM] -> FROZEN -> THAW -> UNNOTE -> OVER
 *	     `-> FLUSH -> FLUSHING -> OVER
 *
 * The agent executes commands in order, so a command that follows an unanswered freeze sees its effect.
 *
 * An optional freeze first identifies the guest's system, and only flushes Windows. There, the agent's freeze is a VSS
 * backup of the type VSS_BT_FULL, unless the guest's registry selects another. That truncates Exchange's logs, and
 * becomes the base of SQL Server's differential backups. No command of the agent selects the type. */
#include "agent/host/fsfreeze.h"

#include "agent/host/guests.h"
#include "base/backoff.h"

#include <dirent.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <uv.h>

#define NOTE_PREFIX   "frozen-"
#define CONFIRMATIONS 4 /* of a few seconds each, for a guest with much to flush */
#define RETRY_FIRST   (250 * USEC_PER_MS)
#define RETRY_MAX     (10 * USEC_PER_SEC)
#define FLUSH_POLL    (200 * USEC_PER_MS)

#define COMMAND(name) "{\"execute\": \"guest-fsfreeze-" name "\"}"
#define FLUSH_COMMAND                                                                                            \
	"{\"execute\": \"guest-exec\", \"arguments\": {\"path\": \"powershell.exe\", \"arg\": [\"-NoProfile\", " \
	"\"-NonInteractive\", \"-Command\", \"Get-Volume | Where-Object { $_.DriveType -eq 'Fixed' -and "        \
	"$_.FileSystem -in 'NTFS', 'ReFS' } | Write-VolumeCache -ErrorAction Stop\"]}}"
#define FLUSH_FAILED "Windows did not flush its file cache; check that Write-VolumeCache works in kedge vm exec"

enum step { IDENTIFY, FLUSH, FLUSHING, PROBE, NOTE, FREEZE, CONFIRM, FROZEN, THAW, UNNOTE, OVER };

struct fsfreeze {
	struct fsfreeze *next;
	struct fsfreezes *all; /* NULL: closed while a note was being written or removed */
	char vm[NAME_BYTES_MAX];
	uint64_t gen;
	enum step step;
	bool is_busy;        /* the step has begun */
	bool is_unreachable; /* the guest could not run at the last attempt */
	bool wants_thaw, has_handle, is_optional;
	bool is_skipped; /* see FSFREEZE_SKIPPED */
	unsigned long long flush_pid;
	unsigned confirmations;
	usec_t retry_at, retry_after;
	char problem[REASON_BYTES_MAX];
	uv_fs_t fs;
};

/* The first problem is the cause. */
static void fail(struct fsfreeze *f, enum step next, const char *problem)
{
	if (!f->problem[0])
		text_fit(f->problem, sizeof f->problem, problem);
	f->step = next;
}

static void skip(struct fsfreeze *f)
{
	CHECK(f->is_optional && f->step < NOTE); /* nothing is left to undo */
	f->is_skipped = true;
	f->step = OVER;
}

/* ---- the note ---- */

static void note_cb(uv_fs_t *request)
{
	struct fsfreeze *f = CONTAINER_OF(request, struct fsfreeze, fs);
	int rc = (int)request->result;

	uv_fs_req_cleanup(request);
	f->is_busy = false;
	if (!f->all)
		free(f);
	else if (f->step == UNNOTE)
		f->step = OVER;
	else if (rc == 0 || rc == UV_EEXIST)
		f->step = FREEZE;
	else
		fail(f, UNNOTE, "cannot record the freeze in the data directory; check the node's disk");
}

static void change_note(struct fsfreeze *f)
{
	char path[PATH_BYTES_MAX + NAME_BYTES_MAX + 16];

	(void)snprintf(path, sizeof path, "%s/run/" NOTE_PREFIX "%s", f->all->dir, f->vm);
	f->is_busy = true;
	if (f->step == NOTE)
		CHECK(uv_fs_mkdir(f->all->loop, &f->fs, path, 0700, note_cb) == 0);
	else
		CHECK(uv_fs_rmdir(f->all->loop, &f->fs, path, note_cb) == 0);
}

/* ---- the agent ---- */

/* The text from the value of @key on, or "". @key has its quotes and its colon. libvirt has parsed the response and
 * formatted it again. */
static const char *value_of(const char *response, const char *key)
{
	const char *value = response ? strstr(response, key) : NULL;

	return value ? value + strlen(key) + strspn(value + strlen(key), " ") : "";
}

static bool starts_with(const char *text, const char *prefix)
{
	return strncmp(text, prefix, strlen(prefix)) == 0;
}

static bool is_number(const char *value)
{
	return value[0] >= '0' && value[0] <= '9';
}

/* Returns why the agent has not accepted a command that precedes the freeze. */
static const char *obstacle(const struct fsfreeze *f, int code, const char *reason)
{
	if (code != -EOPNOTSUPP)
		return reason;
	if (guests_is_container(f->all->guests, f->vm, f->gen))
		return "the container's kedge-init is too old to freeze; run kedge vm pull, and restart the container";
	return "the guest agent refuses guest-get-osinfo or guest-fsfreeze-*; update it, or allow these commands";
}

static void identified(struct fsfreeze *f, const char *value, int code, const char *reason)
{
	if (value[0] == '{')
		f->step = starts_with(value_of(value, "\"id\":"), "\"mswindows\"") ? FLUSH : PROBE;
	else if (code == -ENOTCONN)
		skip(f);
	else
		fail(f, OVER, obstacle(f, code, reason));
}

static void flush_started(struct fsfreeze *f, const char *value)
{
	f->flush_pid = strtoull(value_of(value, "\"pid\":"), NULL, 10);
	if (f->flush_pid)
		f->step = FLUSHING;
	else
		fail(f, OVER, FLUSH_FAILED);
}

/* A guest that is busy with the flush may miss a poll. The mark's deadline ends the wait. */
static void flush_polled(struct fsfreeze *f, const char *value, int code)
{
	if (code != -EOPNOTSUPP && !starts_with(value_of(value, "\"exited\":"), "true"))
		f->retry_at = clock_boottime() + FLUSH_POLL;
	else if (value_of(value, "\"exitcode\":")[0] == '0')
		skip(f);
	else
		fail(f, OVER, FLUSH_FAILED);
}

static void probed(struct fsfreeze *f, const char *value, const char *reason)
{
	if (starts_with(value, "\"thawed\""))
		f->step = NOTE;
	else if (starts_with(value, "\"frozen\""))
		fail(f, OVER, "another program has frozen the guest's file systems");
	else
		fail(f, OVER, reason);
}

/* Without an answer, the freeze may still be in progress. An agent that has frozen nothing still needs its thaw. */
static void froze(struct fsfreeze *f, const char *value)
{
	f->is_skipped = f->is_optional && value[0] == '0';
	f->step = is_number(value) ? FROZEN : CONFIRM;
}

static void confirmed(struct fsfreeze *f, const char *value, const char *reason)
{
	if (starts_with(value, "\"frozen\""))
		f->step = FROZEN;
	else if (starts_with(value, "\"thawed\""))
		fail(f, UNNOTE, "the guest agent could not freeze the file systems; see its log in the guest");
	else if (++f->confirmations == CONFIRMATIONS)
		fail(f, THAW, reason);
}

static void thawed(struct fsfreeze *f, const char *value, const char *reason)
{
	if (value[0] == '0' && !f->is_skipped) {
		fail(f, UNNOTE, "no file system of the guest was frozen at the time of the mark");
	} else if (is_number(value)) {
		f->step = UNNOTE;
	} else {
		if (f->retry_after == 0)
			log_warning("vm %s: cannot thaw its file systems, retrying: %s", f->vm, reason);
		fail(f, THAW, reason);
		f->retry_after = backoff_next(RETRY_FIRST, RETRY_MAX, f->retry_after);
		f->retry_at = clock_boottime() + f->retry_after;
	}
}

static void response_cb(void *ctx, const char *response, int code, const char *reason)
{
	struct fsfreeze *f = ctx;
	const char *value = value_of(response, "\"return\":");

	f->is_busy = false;
	if (response || !reason[0])
		reason = "the guest agent sent an unexpected response";
	if (f->step == IDENTIFY)
		identified(f, value, code, reason);
	else if (f->step == FLUSH)
		flush_started(f, value);
	else if (f->step == FLUSHING)
		flush_polled(f, value, code);
	else if (f->step == PROBE)
		probed(f, value, obstacle(f, code, reason));
	else if (f->step == FREEZE)
		froze(f, value);
	else if (f->step == CONFIRM)
		confirmed(f, value, reason);
	else
		thawed(f, value, reason);
}

static void call_agent(struct fsfreeze *f)
{
	static const char *const commands[OVER] = {
		[IDENTIFY] = "{\"execute\": \"guest-get-osinfo\"}",
		[FLUSH] = FLUSH_COMMAND,
		[PROBE] = COMMAND("status"),
		[FREEZE] = COMMAND("freeze"),
		[CONFIRM] = COMMAND("status"),
		[THAW] = COMMAND("thaw"),
	};
	char poll[96];
	const char *command = f->step == FLUSHING ? poll : commands[f->step];

	CHECK(command != NULL);
	(void)snprintf(poll, sizeof poll, "{\"execute\": \"guest-exec-status\", \"arguments\": {\"pid\": %llu}}",
		       f->flush_pid);
	f->is_busy = guests_call_agent(f->all->guests, f->vm, f->gen, command, response_cb, f);
	f->is_unreachable = !f->is_busy;
	if (f->is_unreachable && f->step == IDENTIFY) /* it is starting, and may have no agent to wait for */
		skip(f);
}

/* ---- steps ---- */

static bool is_noted(const struct fsfreeze *f)
{
	return f->step > NOTE && f->step < OVER;
}

static void redirect(struct fsfreeze *f)
{
	enum step without_thaw = is_noted(f) ? UNNOTE : OVER;

	if (f->step >= UNNOTE)
		return;
	if (guests_generation(f->all->guests, f->vm) != f->gen || f->gen == 0)
		fail(f, without_thaw, "the guest has stopped");
	else if (f->step == FREEZE && !guests_pin(f->all->guests, f->vm, f->gen, true))
		fail(f, without_thaw, "the guest is migrating");
	else if (f->wants_thaw && f->step <= FREEZE)
		f->step = without_thaw;
	else if (f->wants_thaw)
		f->step = THAW;
}

static void advance(struct fsfreeze *f, usec_t now)
{
	if (f->is_busy)
		return;
	redirect(f);
	if (f->step == UNNOTE)
		(void)guests_pin(f->all->guests, f->vm, f->gen, false);
	if (f->step == NOTE || f->step == UNNOTE)
		change_note(f);
	else if (f->step != FROZEN && f->step != OVER && now >= f->retry_at)
		call_agent(f);
}

/* Two freezes of a guest would share the note and the thaw. */
static bool has_predecessor(const struct fsfreeze *f)
{
	for (const struct fsfreeze *older = f->next; older; older = older->next)
		if (older->step != OVER && strcmp(older->vm, f->vm) == 0)
			return true;
	return false;
}

void fsfreezes_step(struct fsfreezes *all, usec_t now)
{
	for (struct fsfreeze **at = &all->list; *at;) {
		struct fsfreeze *f = *at;

		if (f->wants_thaw || !has_predecessor(f))
			advance(f, now);
		if (f->step != OVER || f->has_handle) {
			at = &f->next;
			continue;
		}
		*at = f->next;
		free(f);
	}
}

void fsfreezes_unthawed(const struct fsfreezes *all, char *ret, size_t size)
{
	for (const struct fsfreeze *f = all->list; f; f = f->next) {
		size_t used = strlen(ret);

		if (f->step == THAW && f->retry_after && used + strlen(f->vm) + 1 < size)
			(void)snprintf(ret + used, size - used, "%s ", f->vm);
	}
}

/* ---- handles ---- */

static struct fsfreeze *add(struct fsfreezes *all, const char *vm)
{
	struct fsfreeze *f = xcalloc(1, sizeof *f);

	f->next = all->list;
	f->all = all;
	(void)snprintf(f->vm, sizeof f->vm, "%.*s", NAME_BYTES_MAX - 1, vm);
	f->gen = guests_generation(all->guests, vm);
	all->list = f;
	return f;
}

struct fsfreeze *fsfreeze_begin(struct fsfreezes *all, const char *vm, bool is_optional)
{
	struct fsfreeze *f = guests_generation(all->guests, vm) ? add(all, vm) : NULL;

	if (!f)
		return NULL;
	f->has_handle = true;
	f->is_optional = is_optional;
	f->step = is_optional ? IDENTIFY : PROBE;
	if (!has_predecessor(f))
		advance(f, clock_boottime());
	return f;
}

enum fsfreeze_phase fsfreeze_phase(const struct fsfreeze *f)
{
	if (f->problem[0])
		return FSFREEZE_FAILED;
	if (f->step >= UNNOTE)
		return f->is_skipped ? FSFREEZE_SKIPPED : FSFREEZE_THAWED;
	if (f->wants_thaw)
		return FSFREEZE_THAWING;
	return f->step == FROZEN ? FSFREEZE_FROZEN : FSFREEZE_FREEZING;
}

const char *fsfreeze_problem(const struct fsfreeze *f)
{
	return f->problem;
}

void fsfreeze_thaw(struct fsfreeze *f)
{
	if (!f->wants_thaw && f->step < FROZEN)
		fail(f, f->step, f->flush_pid ? FLUSH_FAILED : "the guest did not freeze its file systems in time");
	f->wants_thaw = true;
	advance(f, clock_boottime());
}

void fsfreeze_abandon(struct fsfreeze *f, const char *problem)
{
	fail(f, f->step, problem);
	fsfreeze_thaw(f);
}

struct fsfreeze *fsfreeze_put(struct fsfreeze *f)
{
	if (f) {
		fsfreeze_thaw(f);
		f->has_handle = false;
	}
	return NULL;
}

/* ---- life ---- */

void fsfreezes_recover(struct fsfreezes *all)
{
	char path[PATH_BYTES_MAX + 16];
	DIR *directory;

	(void)snprintf(path, sizeof path, "%s/run", all->dir);
	directory = opendir(path);
	if (!directory)
		return;
	for (const struct dirent *entry = readdir(directory); entry; entry = readdir(directory)) {
		struct fsfreeze *f;

		if (!starts_with(entry->d_name, NOTE_PREFIX) || !name_is_valid(entry->d_name + strlen(NOTE_PREFIX)))
			continue;
		f = add(all, entry->d_name + strlen(NOTE_PREFIX));
		f->step = THAW;
		f->wants_thaw = true;
		(void)guests_pin(all->guests, f->vm, f->gen, true);
		if (f->gen)
			log_info("vm %s: thawing its file systems after an interrupted backup", f->vm);
	}
	(void)closedir(directory);
}

bool fsfreezes_thaw(struct fsfreezes *all)
{
	bool is_pending = false;

	for (struct fsfreeze *f = all->list; f; f = f->next) {
		fsfreeze_thaw(f);
		is_pending |= is_noted(f) && !f->is_unreachable;
	}
	return is_pending;
}

void fsfreezes_close(struct fsfreezes *all)
{
	while (all->list) {
		struct fsfreeze *f = all->list;

		all->list = f->next;
		guests_cancel_calls(all->guests, f);
		if (f->step >= FREEZE && f->step <= THAW)
			(void)guests_call_agent(all->guests, f->vm, f->gen, COMMAND("thaw"), NULL, NULL);
		if (f->is_busy && (f->step == NOTE || f->step == UNNOTE))
			f->all = NULL;
		else
			free(f);
	}
}
