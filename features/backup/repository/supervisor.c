/* SPDX-License-Identifier: Apache-2.0
 * Implements the connection to the supervisor. An operation is crash-safe at every step, so cancelling simply exits the
 * process. */
#include "features/backup/repository/supervisor.h"

#include <errno.h>
#include <poll.h>
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <sys/signalfd.h>
#include <time.h>
#include <unistd.h>

#define REPORT_MS         500
#define BYTES_PER_SEC_MIN (16u << 10) /* the lowest bandwidth limit; slower transfers would look stalled */

struct progress progress;

static struct {
	void (*periodic)(void *ctx), (*cleanup)(void *ctx);
	void *ctx;
	int signals;
	_Atomic bool is_idle, is_exiting;
	uint64_t bytes_per_sec;
	pthread_mutex_t mutex;
	usec_t paid_until; /* the time at which the bandwidth limit will have allowed all bytes transferred so far */
} self = {.mutex = PTHREAD_MUTEX_INITIALIZER};

/* Maps error codes to outcomes. Any other code is REPOSITORY_RETRY. */
static const struct {
	int code;
	enum repository_outcome outcome;
} outcomes[] = {
	{0, REPOSITORY_OK},
	{-EINVAL, REPOSITORY_INVALID},
	{-EACCES, REPOSITORY_DENIED},
	{-ENOSPC, REPOSITORY_FULL},
	{-EBUSY, REPOSITORY_LOCKED},
	{-ESTALE, REPOSITORY_DEPOSED},
	{-EKEYREJECTED, REPOSITORY_WRONG_KEY},
	{-ENOENT, REPOSITORY_NOT_FOUND},
	{-EBADMSG, REPOSITORY_DAMAGED},
	{-ENODATA, REPOSITORY_NEEDS_FULL},
	{-ENOMEDIUM, REPOSITORY_NO_COPY},
	{-ENOLINK, REPOSITORY_ABANDONED},
};

static int send_message(const struct message_type *type, const void *message, int fd, bool waits)
{
	struct buf out = {0};
	int rc;

	message_encode(type, message, &out);
	while ((rc = fdpass_send(STDIN_FILENO, out.data, out.len, fd)) == -EAGAIN && waits)
		(void)poll(&(struct pollfd){.fd = STDIN_FILENO, .events = POLLOUT}, 1, -1);
	buf_free(&out);
	return rc;
}

[[noreturn]] void supervisor_exit(struct repository_result *result, const struct err *e)
{
	struct repository_result empty = {0};

	while (atomic_exchange(&self.is_exiting, true))
		(void)pause();
	if (self.cleanup)
		self.cleanup(self.ctx);
	if (!result)
		result = &empty;
	result->outcome = REPOSITORY_RETRY;
	for (size_t i = 0; i < ARRAY_LEN(outcomes); i++)
		if (outcomes[i].code == e->code)
			result->outcome = outcomes[i].outcome;
	(void)snprintf(result->error, sizeof result->error, "%s", e->text);
	result->done = progress.done;
	result->sent = progress.sent;
	result->received = progress.received;
	(void)pthread_mutex_lock(&self.mutex); /* never unlocked, so that no progress report follows the result */
	(void)send_message(&repository_result_type, result, -1, true);
	_exit(e->code != 0);
}

[[noreturn]] static void cancel(void)
{
	supervisor_exit(NULL, &(struct err){.code = -ECANCELED, .text = "cancelled"});
}

void supervisor_send(const struct message_type *type, const void *message, int fd)
{
	if (send_message(type, message, fd, true) < 0)
		cancel();
}

uint32_t supervisor_receive(struct buf *ret, int *ret_fd)
{
	uint32_t id;
	int rc;

	ret->len = 0;
	(void)buf_reserve(ret, REPOSITORY_MESSAGE_BYTES_MAX);
	supervisor_set_idle(true);
	while ((rc = fdpass_recv_any(STDIN_FILENO, ret->data, REPOSITORY_MESSAGE_BYTES_MAX, &ret->len, ret_fd)) ==
	       -EAGAIN)
		(void)poll(&(struct pollfd){.fd = STDIN_FILENO, .events = POLLIN}, 1, -1);
	supervisor_set_idle(false);
	if (rc < 0)
		cancel();
	return message_id(ret->data, ret->len, &id) < 0 ? 0 : id;
}

void supervisor_set_idle(bool is_idle)
{
	self.is_idle = is_idle;
	progress.activity++;
}

static void report(void)
{
	struct repository_progress now = {progress.done, progress.total, progress.sent, progress.received};

	(void)pthread_mutex_lock(&self.mutex);
	(void)send_message(&repository_progress_type, &now, -1, false);
	(void)pthread_mutex_unlock(&self.mutex);
}

/* The watchdog thread: reports progress until the supervisor closes the socket or a signal arrives, and then exits the
 * process. */
static void *watch(void *unused)
{
	struct pollfd events[] = {{.fd = STDIN_FILENO, .events = POLLRDHUP}, {.fd = self.signals, .events = POLLIN}};
	uint64_t reported = 0;

	while (poll(events, ARRAY_LEN(events), REPORT_MS) <= 0) {
		if (self.is_idle || reported != progress.activity) {
			reported = progress.activity;
			report();
		}
		self.periodic(self.ctx);
	}
	cancel();
	return unused;
}

void supervisor_watch(uint64_t bytes_per_sec, void (*periodic)(void *ctx), void (*cleanup)(void *ctx), void *ctx)
{
	pthread_t thread;
	sigset_t signals;

	self.bytes_per_sec = bytes_per_sec && bytes_per_sec < BYTES_PER_SEC_MIN ? BYTES_PER_SEC_MIN : bytes_per_sec;
	self.periodic = periodic;
	self.cleanup = cleanup;
	self.ctx = ctx;
	CHECK(sigemptyset(&signals) == 0 && sigaddset(&signals, SIGTERM) == 0 && sigaddset(&signals, SIGINT) == 0);
	CHECK(pthread_sigmask(SIG_BLOCK, &signals, NULL) == 0);
	self.signals = signalfd(-1, &signals, SFD_CLOEXEC);
	CHECK(self.signals >= 0 && pthread_create(&thread, NULL, watch, NULL) == 0);
}

void supervisor_sleep(usec_t duration)
{
	struct timespec left = {(time_t)(duration / USEC_PER_SEC), (long)(duration % USEC_PER_SEC) * 1000};

	while (nanosleep(&left, &left) < 0 && errno == EINTR)
		continue;
	progress.activity++;
}

void supervisor_transfer(_Atomic uint64_t *counter, size_t n)
{
	usec_t now = clock_boottime(), until;

	*counter += n;
	progress.activity++;
	if (!self.bytes_per_sec)
		return;
	(void)pthread_mutex_lock(&self.mutex);
	until = (self.paid_until > now ? self.paid_until : now) + n * USEC_PER_SEC / self.bytes_per_sec;
	self.paid_until = until;
	(void)pthread_mutex_unlock(&self.mutex);
	/* Allow running 50 ms ahead of the limit, so that the time of the transfer itself is not added to the pause. */
	if (until > now + 50 * USEC_PER_MS)
		supervisor_sleep(until - now - 50 * USEC_PER_MS);
}

static void *run_task(void *ctx)
{
	struct task *t = ctx;

	t->rc = t->run(t);
	return NULL;
}

void task_start(struct task *t, int (*run)(struct task *t))
{
	CHECK(!t->is_started);
	t->run = run;
	t->is_started = true;
	CHECK(pthread_create(&t->thread, NULL, run_task, t) == 0);
}

int task_wait(struct task *t, struct err *e)
{
	if (!t->is_started)
		return 0;
	CHECK(pthread_join(t->thread, NULL) == 0);
	t->is_started = false;
	if (t->rc < 0 && e)
		*e = t->e;
	return t->rc;
}
