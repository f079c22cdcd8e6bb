/* SPDX-License-Identifier: Apache-2.0
 * Prepares the container, waits for its program or for the power button, and powers the VM off. */
#include "features/containers/init/init.h"

#include "features/containers/init/channel.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/reboot.h>
#include <sys/resource.h>
#include <sys/signalfd.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <termios.h>
#include <unistd.h>

#define TICK_MS       1000
#define TIGHT_TICK_MS 200 /* while a disk may fill up within a tick */
#define FILES_MAX     65536
#define OOM_SECONDS   10 /* a failure so soon after a kill for lack of memory is attributed to it */
#define ARGUMENTS_MAX 24
#define NAME          "kedge-init: "

void say(const char *format, ...)
{
	char line[PATH_BYTES];
	va_list ap;

	va_start(ap, format);
	(void)vsnprintf(line, sizeof line, format, ap);
	va_end(ap);
	(void)dprintf(STDERR_FILENO, NAME "%s\n", line);
}

[[noreturn]] static void power_off(void)
{
	disks_thaw();
	(void)kill(-1, SIGKILL);
	while (wait(NULL) > 0)
		continue;
	disks_close();
	(void)tcdrain(STDERR_FILENO);
	(void)reboot(RB_POWER_OFF);
	abort();
}

void fail(const char *format, ...)
{
	char line[PATH_BYTES];
	int error = errno;
	va_list ap;

	va_start(ap, format);
	(void)vsnprintf(line, sizeof line, format, ap);
	va_end(ap);
	say("error: %s%s%s", line, error ? ": " : "", error ? strerror(error) : "");
	power_off();
}

char *text(const char *format, ...)
{
	char *result;
	va_list ap;
	int n;

	va_start(ap, format);
	n = vasprintf(&result, format, ap);
	va_end(ap);
	if (n < 0)
		abort();
	return result;
}

/* udhcpc would report each step in the container's log. */
bool busybox(const char *applet, ...)
{
	const char *argv[ARGUMENTS_MAX + 1] = {applet};
	int status = -1;
	va_list ap;
	pid_t pid;

	va_start(ap, applet);
	for (size_t n = 1; n < ARGUMENTS_MAX && (argv[n] = va_arg(ap, const char *)); n++)
		continue;
	va_end(ap);
	pid = fork();
	if (pid == 0) {
		if (strcmp(applet, "udhcpc") == 0)
			(void)dup2(open("/dev/null", O_WRONLY | O_CLOEXEC), STDERR_FILENO);
		(void)execv("/busybox", (char *const *)argv);
		_exit(1);
	}
	errno = 0;
	return pid > 0 && waitpid(pid, &status, 0) == pid && status == 0;
}

/* The program may survive the kill of a child. */
bool watch_memory(void)
{
	static unsigned long long seen;
	static long seen_at;
	unsigned long long kills = program_oom_kills();

	if (kills > seen) {
		seen = kills;
		seen_at = clock_uptime();
		say("out of memory: a process was killed; raise the VM's memory (x-kedge.memory in a Compose file)");
	}
	return seen > 0 && clock_uptime() <= seen_at + OOM_SECONDS;
}

static void reap(int signals)
{
	struct signalfd_siginfo info;
	int status;

	(void)!read(signals, &info, sizeof info);
	for (pid_t pid; (pid = waitpid(-1, &status, WNOHANG)) > 0;) {
		sessions_child_exited(pid, status);
		services_child_exited(pid, status);
	}
}

static void each_second(bool is_stopping)
{
	static long last = -1;

	if (clock_uptime() == last)
		return;
	last = clock_uptime();
	clock_follow_node();
	(void)watch_memory();
	sessions_expire();
	if (is_stopping)
		sync(); /* the VM may be forced off at any moment */
}

/* Serves only the channel until the file systems are thawed. A channel without the node is always readable. */
static void await_thaw(int channel)
{
	while (disks_stay_frozen())
		if (poll(&(struct pollfd){channel, POLLIN, 0}, 1, TICK_MS) != 0 && !channel_serve(channel))
			(void)poll(NULL, 0, TIGHT_TICK_MS);
}

static void supervise(int signals, int channel)
{
	enum { SIGNALS, BUTTON, CHANNEL, DESCRIPTORS };
	struct pollfd fds[] = {{signals, POLLIN, 0}, {devices_open_button(), POLLIN, 0}, {channel, POLLIN, 0}};
	bool is_stopping = false;

	while (services_step(is_stopping)) {
		bool is_tight = !is_stopping && disks_step();

		if (poll(fds, DESCRIPTORS, is_tight ? TIGHT_TICK_MS : TICK_MS) < 0)
			return;
		if (fds[BUTTON].revents) {
			fds[BUTTON].fd = -1;
			is_stopping = true;
			disks_thaw();
		}
		fds[CHANNEL].fd = !fds[CHANNEL].revents || channel_serve(channel) ? channel : -1;
		await_thaw(channel);
		each_second(is_stopping);
		if (fds[SIGNALS].revents)
			reap(signals);
	}
}

int main(void)
{
	sigset_t wanted;
	int signals, channel;

	if (getpid() != 1) {
		say("this program runs only as the first process of a container's VM");
		return 1;
	}
	(void)umask(022);
	(void)setrlimit(RLIMIT_NOFILE, &(struct rlimit){FILES_MAX, FILES_MAX}); /* one for each mount point */
	devices_begin();
	services_read(records_read(devices_find_disk("cidata")));
	roots_mount();
	network_begin();
	(void)sigemptyset(&wanted);
	(void)sigaddset(&wanted, SIGCHLD);
	signals = sigprocmask(SIG_BLOCK, &wanted, NULL) == 0 ? signalfd(-1, &wanted, SFD_CLOEXEC) : -1;
	if (signals < 0)
		fail("watch for signals");
	clock_follow_node();
	channel = devices_open_channel();
	if (channel < 0 && records_find(services->image, "check", NULL))
		say("this kernel cannot report the health check; pull the image again, or set "
		    "container.healthcheck=none");
	if (services_are_idle())
		say("no program runs during the repair");
	supervise(signals, channel);
	power_off();
}
