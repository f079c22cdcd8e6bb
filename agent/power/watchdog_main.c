/* SPDX-License-Identifier: Apache-2.0
 * kedge-watchdog: feeds a hardware watchdog for as long as the node's guests are certain to be frozen in time.
 *
 * The main thread never waits for a disk or a log. A second one follows the link to the guard page and reports. If the
 * process dies, the device stays armed; only SIGTERM or SIGINT disarms it. */
#include "agent/power/watchdog.h"

#include <errno.h>
#include <fcntl.h>
#include <getopt.h>
#include <linux/watchdog.h>
#include <poll.h>
#include <pthread.h>
#include <sched.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#define FEED_EVERY        (250 * USEC_PER_MS)
#define FOLLOW_EVERY_MS   100
#define TIMEOUT_SEC_MAX   600
#define REALTIME_PRIORITY 10
#define STACK_BYTES       (256u << 10) /* all memory is locked */
#define EXIT_USAGE        2

struct watchdog {
	const char *device; /* there is no default, so that nothing is armed by accident */
	char run[PATH_BYTES_MAX];
	int timeout_sec;
	int fd;
	struct guard_page *_Atomic page;
	_Atomic bool is_starving;
};

/* A page is replaced only if it was lost. The old one stays mapped, because the main thread may be reading it. */
static void find_page(struct watchdog *w, ino_t *known)
{
	int fd = guard_file_find(w->run);
	struct guard_page *page;
	struct stat st;

	if (fd < 0)
		return;
	if (fstat(fd, &st) == 0 && st.st_ino != *known && (page = guard_file_map(fd))) {
		*known = st.st_ino;
		atomic_store(&w->page, page);
		log_info("watching the VMs of this node");
	}
	(void)close(fd);
}

static void *follow(void *arg)
{
	struct watchdog *w = arg;
	bool was_starving = false;
	ino_t known = 0;

	for (;;) {
		bool is_starving = atomic_load(&w->is_starving);

		if (is_starving && !was_starving)
			log_warning("the lease is about to expire; the node resets unless its VMs are frozen in time");
		else if (was_starving && !is_starving)
			log_info("the VMs are frozen, or the lease was renewed");
		was_starving = is_starving;
		find_page(w, &known);
		(void)poll(NULL, 0, FOLLOW_EVERY_MS);
	}
	return NULL;
}

/* With nowayout, the driver ignores this. */
static void disarm(const struct watchdog *w)
{
	(void)!write(w->fd, "V", 1);
	(void)close(w->fd);
}

/* Drivers refuse a timeout below their minimum, or round it. */
static int set_timeout(struct watchdog *w, struct err *e)
{
	for (int wanted = w->timeout_sec; wanted <= TIMEOUT_SEC_MAX; wanted++) {
		int actual = wanted;

		if (ioctl(w->fd, WDIOC_SETTIMEOUT, &actual) == 0) {
			w->timeout_sec = actual;
			return 0;
		}
		if (errno != EINVAL)
			break;
	}
	if (errno == EOPNOTSUPP && ioctl(w->fd, WDIOC_GETTIMEOUT, &w->timeout_sec) == 0)
		return 0;
	return err_set(e, -errno, "%s: cannot set a timeout of %d s: %s", w->device, w->timeout_sec, strerror(errno));
}

static int arm(struct watchdog *w, struct err *e)
{
	struct watchdog_info info = {0};
	int rc;

	w->fd = open(w->device, O_WRONLY | O_NONBLOCK | O_NOCTTY | O_CLOEXEC);
	if (w->fd < 0)
		return err_set(e, -errno, "open %s: %s (%s)", w->device, strerror(errno),
			       errno == EBUSY ? "another program uses it, such as systemd with RuntimeWatchdogSec"
					      : "check that the watchdog's driver is loaded");
	if (ioctl(w->fd, WDIOC_GETSUPPORT, &info) < 0) {
		(void)close(w->fd);
		return err_set(e, -ENOTTY, "%s is not a watchdog device", w->device);
	}
	rc = set_timeout(w, e);
	if (rc < 0) {
		disarm(w);
		return rc;
	}
	log_info("%s (%.32s) is armed with a timeout of %d s", w->device, (const char *)info.identity, w->timeout_sec);
	if ((usec_t)w->timeout_sec * USEC_PER_SEC > WATCHDOG_IN_TIME)
		log_warning("with this timeout, a reset may come up to %d s after another node has taken over the VMs",
			    w->timeout_sec - 1);
	return 0;
}

static void start_follower(struct watchdog *w)
{
	pthread_attr_t attr;
	pthread_t thread;

	CHECK(pthread_attr_init(&attr) == 0 && pthread_attr_setstacksize(&attr, STACK_BYTES) == 0);
	CHECK(pthread_create(&thread, &attr, follow, w) == 0);
	(void)pthread_attr_destroy(&attr);
}

static void harden(void)
{
	const struct sched_param param = {.sched_priority = REALTIME_PRIORITY};

	if (mlockall(MCL_CURRENT | MCL_FUTURE | MCL_ONFAULT) < 0 || sched_setscheduler(0, SCHED_FIFO, &param) < 0)
		log_warning("no real-time priority or locked memory, so heavy load may reset the node: %s",
			    strerror(errno));
}

/* Drivers are loaded in parallel with services. systemd grants access only to a device that exists when the unit
 * starts, so this waits, and the caller then exits to be restarted. False: a signal came first. */
static bool await_device(const struct watchdog *w, const sigset_t *signals)
{
	const struct timespec pause = {.tv_sec = 1};

	log_warning("%s does not exist, so nothing is armed; waiting for its driver", w->device);
	while (sigtimedwait(signals, NULL, &pause) < 0)
		if (access(w->device, F_OK) == 0)
			return true;
	return false;
}

static void feed_until_signal(struct watchdog *w, const sigset_t *signals)
{
	const struct timespec tick = {.tv_nsec = (long)(WATCHDOG_TICK * 1000)};
	usec_t next_feed = 0;

	do {
		usec_t now = clock_boottime();
		enum watchdog_verdict verdict = watchdog_judge(atomic_load(&w->page), now);

		atomic_store(&w->is_starving, verdict == WATCHDOG_UNSAFE);
		if (verdict == WATCHDOG_CLOSING || (verdict == WATCHDOG_SAFE && now >= next_feed)) {
			(void)ioctl(w->fd, WDIOC_KEEPALIVE, 0);
			next_feed = now + FEED_EVERY;
		}
	} while (sigtimedwait(signals, NULL, &tick) < 0);
}

static bool parse_timeout(const char *text, int *ret)
{
	char *end;
	long value = strtol(text, &end, 10);

	*ret = (int)value;
	return *end == '\0' && value >= 1 && value <= TIMEOUT_SEC_MAX;
}

static bool parse(int argc, char **argv, struct watchdog *w)
{
	static const struct option options[] = {{"dir", required_argument, NULL, 'd'},
						{"device", required_argument, NULL, 'w'},
						{"timeout", required_argument, NULL, 't'},
						{NULL, 0, NULL, 0}};
	int c;

	while ((c = getopt_long(argc, argv, "", options, NULL)) != -1) {
		if (c == 'd')
			(void)snprintf(w->run, sizeof w->run, "%.1000s/run", optarg);
		else if (c == 'w')
			w->device = optarg;
		else if (c != 't' || !parse_timeout(optarg, &w->timeout_sec))
			return false;
	}
	return w->run[0] && w->device && optind == argc;
}

int main(int argc, char **argv)
{
	struct watchdog w = {.timeout_sec = 1};
	struct err e = {0};
	sigset_t signals;

	if (!parse(argc, argv, &w)) {
		(void)fprintf(stderr, "usage: kedge-watchdog --dir DIR --device FILE [--timeout SECONDS]   (1 to %d)\n",
			      TIMEOUT_SEC_MAX);
		return EXIT_USAGE;
	}
	log_setup(LOG_LEVEL_INFO, getenv("JOURNAL_STREAM") != NULL);
	(void)signal(SIGPIPE, SIG_IGN);
	(void)sigemptyset(&signals);
	(void)sigaddset(&signals, SIGTERM);
	(void)sigaddset(&signals, SIGINT);
	CHECK(sigprocmask(SIG_BLOCK, &signals, NULL) == 0);
	if (access(w.device, F_OK) < 0 && errno == ENOENT)
		return await_device(&w, &signals) ? EXIT_FAILURE : 0;
	start_follower(&w);
	harden();
	if (arm(&w, &e) < 0) {
		log_error("%s", e.text);
		exit(EXIT_USAGE);
	}
	feed_until_signal(&w, &signals);
	disarm(&w);
	log_info("%s is disarmed", w.device);
	exit(0); /* the other thread still uses @w */
}
