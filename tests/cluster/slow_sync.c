/* SPDX-License-Identifier: Apache-2.0
 * Preloaded, it delays each sync by as many milliseconds as the file SYNC_DELAY_FILE has bytes. */
#include <stdlib.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

static int delayed(long call, int fd)
{
	const char *path = getenv("SYNC_DELAY_FILE");
	struct stat st;

	if (path && stat(path, &st) == 0)
		(void)usleep((useconds_t)st.st_size * 1000);
	return (int)syscall(call, fd);
}

int fsync(int fd)
{
	return delayed(SYS_fsync, fd);
}

int fdatasync(int fildes)
{
	return delayed(SYS_fdatasync, fildes);
}
