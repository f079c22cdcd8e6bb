/* SPDX-License-Identifier: Apache-2.0
 * QEMU sends a response to whichever client is connected when the command finishes. libvirt ignores the response's ID,
 * fails to reconnect, and kills the guest. A monitor serves one client at a time, so we connect before libvirt does and
 * stay until QEMU has responded to a command of our own. */
#include "hypervisor/monitor_drain.h"

#include "hypervisor/internal.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#define BACKLOG_SLOTS 2 /* libvirt calls listen(fd, 1), and Linux allows one more */

struct drain {
	struct sockaddr_un address;
	int fd;
	bool is_connected;
};

static bool connect_monitor(struct drain *d)
{
	if (!d->is_connected)
		d->is_connected = connect(d->fd, (struct sockaddr *)&d->address, sizeof d->address) == 0;
	return d->is_connected;
}

/* Truncates a long line. A blocked fgets() would hold a lock that exit() needs. */
static bool read_line(int fd, char *ret, size_t size)
{
	size_t n = 0;
	char c = '\0';

	while (TEMP_FAILURE_RETRY(read(fd, &c, 1)) == 1 && c != '\n')
		if (n + 1 < size)
			ret[n++] = c;
	ret[n] = '\0';
	return c == '\n';
}

/* The ID is random because the late response may belong to an earlier drain. */
static void await_own_response(int fd)
{
	char id[32], line[256];
	int n;

	(void)snprintf(id, sizeof id, "kedge-%016llx", (unsigned long long)random_u64());
	n = snprintf(line, sizeof line, "{\"execute\": \"qmp_capabilities\", \"id\": \"%s\"}", id);
	if (send(fd, line, (size_t)n, MSG_NOSIGNAL) != n)
		return;
	while (read_line(fd, line, sizeof line) && !strstr(line, id))
		;
}

/* It may outlive the hypervisor, and ends with its QEMU at the latest. */
static void *drain_thread(void *ctx)
{
	struct drain *d = ctx;

	if (fcntl(d->fd, F_SETFL, 0) == 0 && connect_monitor(d))
		await_own_response(d->fd);
	(void)shutdown(d->fd, SHUT_RDWR); /* a forked child may hold a copy */
	(void)close(d->fd);
	free(d);
	return NULL;
}

/* Returns true if the backlog is full, and the drain waits for a slot. */
static bool start_drain(const struct sockaddr_un *address)
{
	struct drain *d = xcalloc(1, sizeof *d);

	d->address = *address;
	d->fd = socket(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
	if (d->fd >= 0 && (connect_monitor(d) || errno == EAGAIN)) {
		bool waits = !d->is_connected;
		pthread_t thread;

		CHECK(pthread_create(&thread, NULL, drain_thread, d) == 0);
		CHECK(pthread_detach(thread) == 0);
		return waits;
	}
	if (d->fd >= 0)
		(void)close(d->fd);
	free(d);
	return false;
}

/* Repeated restarts of kedged fill the backlog of a frozen QEMU. Each slot that it frees wakes one waiting client, so
 * libvirt cannot overtake us if we wait for all of them. */
static void drain_domain(const char *directory, const char *domain)
{
	struct sockaddr_un address = {.sun_family = AF_UNIX};
	int n = snprintf(address.sun_path, sizeof address.sun_path, "%s/%s/monitor.sock", directory, domain);

	if (n >= (int)sizeof address.sun_path)
		return;
	for (int i = 0; i < BACKLOG_SLOTS; i++)
		if (!start_drain(&address))
			break;
}

void monitor_drain_all(const char *root)
{
	char directory[PATH_BYTES_MAX + 16];
	const struct dirent *entry;
	DIR *dir;

	(void)snprintf(directory, sizeof directory, "%s/lib/qemu", root);
	dir = opendir(directory);
	if (!dir)
		return;
	while ((entry = readdir(dir)))
		if (strncmp(entry->d_name, "domain-", strlen("domain-")) == 0)
			drain_domain(directory, entry->d_name);
	(void)closedir(dir);
}
