/* SPDX-License-Identifier: Apache-2.0
 * The main program of kedge-files. It drops its privileges, starts the VM of libguestfs, and answers the requests of
 * kedged (protocol.h). */
#include "base/confine.h"
#include "features/backup/browse/files.h"

#include <errno.h>
#include <ftw.h>
#include <grp.h>
#include <poll.h>
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#define NICENESS 10

/* The directory for temporary files. It is in memory, because the disks may be from encrypted volumes. */
static char directory[] = "/dev/shm/" FILES_PROGRAM "-XXXXXX";

/* Makes kvm the only supplementary group, if it exists, so that the VM of libguestfs can use /dev/kvm. */
static int join_kvm(const struct passwd *)
{
	const struct group *kvm = getgrnam("kvm");

	return kvm ? setgroups(1, &kvm->gr_gid) : setgroups(0, NULL);
}

static int remove_cb(const char *path, const struct stat *, int, struct FTW *)
{
	(void)remove(path);
	return 0;
}

/* Waits until kedged closes the socket, removes the temporary files, and kills the process group, which includes the VM
 * of libguestfs. It is a separate thread, because the main thread may be blocked on that VM. */
static void *end_with_parent(void *)
{
	while (poll(&(struct pollfd){.fd = STDIN_FILENO, .events = POLLRDHUP}, 1, -1) <= 0)
		continue;
	(void)nftw(directory, remove_cb, 8, FTW_DEPTH | FTW_PHYS);
	(void)kill(-getpid(), SIGKILL);
	_exit(0);
}

/* Sends the status @e to kedged, together with @fd unless that is -1. Closes @fd. Returns whether the reply was
 * sent. */
static bool reply(const struct err *e, int fd)
{
	int rc = fdpass_send(STDIN_FILENO, &(struct files_reply){*e}, sizeof(struct files_reply), fd);

	if (fd >= 0)
		(void)close(fd);
	return rc == 0;
}

/* Loads libguestfs, sends kedged the listening socket on which to serve the disks, and boots the appliance. */
static int start(struct guestfs *g, unsigned disks, struct err *e)
{
	struct sockaddr_un address = {.sun_family = AF_UNIX};
	int fd;

	if (appliance_load(g, e) < 0)
		return e->code;
	(void)snprintf(address.sun_path, sizeof address.sun_path, "%s/nbd", directory);
	fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
	if (fd < 0 || bind(fd, (const struct sockaddr *)&address, sizeof address) < 0 || listen(fd, VM_DISKS_MAX) < 0)
		return err_set(e, -EIO, "listen on %s: %s", address.sun_path, strerror(errno));
	return reply(e, fd) ? appliance_start(g, directory, address.sun_path, disks, e) : -EPIPE;
}

/* Waits for one request, and answers it. Returns false if the connection to kedged has failed or closed. */
static bool serve(struct tree *tree)
{
	struct files_request request;
	struct buf result = {0};
	struct pack p = {.out = &result};
	struct err e = {0};
	int fd = -1;

	if (poll(&(struct pollfd){.fd = STDIN_FILENO, .events = POLLIN}, 1, -1) < 0 ||
	    fdpass_recv(STDIN_FILENO, &request, sizeof request, &fd) < 0)
		return false;
	if (tree_serve(tree, &request, &p, &e) == 0) {
		fd = memfd_create("result", MFD_CLOEXEC);
		if (fd < 0 || write(fd, result.data, result.len) != (ssize_t)result.len)
			(void)err_set(&e, -EIO, "no memory for the result");
	}
	buf_free(&result);
	return reply(&e, fd);
}

int main(int argc, char **argv)
{
	static const struct confinement confinement = {.program = FILES_PROGRAM, .join_groups = join_kvm};
	static struct tree tree;
	struct err e = {0};
	pthread_t watcher;
	int type = 0, rc;

	if (argc != 2 || getsockopt(STDIN_FILENO, SOL_SOCKET, SO_TYPE, &type, &(socklen_t){sizeof type}) < 0) {
		log_error(FILES_PROGRAM " is started by kedged; see `kedge backup files --help`");
		return 2;
	}
	(void)umask(022); /* libguestfs requires this umask for its cache */
	confine_resources(CONFINE_OOM_JOB, NICENESS, 0);
	rc = confine(&confinement, &e);
	if (rc == 0 && (!mkdtemp(directory) || setenv("XDG_RUNTIME_DIR", directory, 1) < 0))
		rc = err_set(&e, -EIO, "create a directory in /dev/shm: %s", strerror(errno));
	CHECK(pthread_create(&watcher, NULL, end_with_parent, NULL) == 0);
	if (rc == 0)
		rc = start(&tree.g, (unsigned)strtoul(argv[1], NULL, 10), &e);
	for (bool is_open = reply(&e, -1) && rc == 0; is_open;)
		is_open = serve(&tree);
	return pthread_join(watcher, NULL);
}
