/* SPDX-License-Identifier: Apache-2.0
 * Preloaded under qemu-user, which lacks the kernel AIO that libraft needs. A context holds one completed write. */
#include <dlfcn.h>
#include <errno.h>
#include <linux/aio_abi.h>
#include <stdarg.h>
#include <stdlib.h>
#include <sys/eventfd.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <unistd.h>

/* NOLINTBEGIN(performance-no-int-to-ptr): the kernel's interface has pointers in integers */
static long submit(struct io_event *context, const struct iocb *io)
{
	int fd = (int)io->aio_fildes;
	const void *data = (const void *)io->aio_buf;
	ssize_t n = io->aio_lio_opcode == IOCB_CMD_PWRITEV ? pwritev(fd, data, (int)io->aio_nbytes, io->aio_offset)
							   : pwrite(fd, data, io->aio_nbytes, io->aio_offset);

	*context = (struct io_event){.data = io->aio_data, .res = n < 0 || fdatasync(fd) < 0 ? -errno : n};
	return io->aio_flags & IOCB_FLAG_RESFD && eventfd_write((int)io->aio_resfd, 1) < 0 ? -1 : 1;
}
/* NOLINTEND(performance-no-int-to-ptr) */

long syscall(long sysno, ...)
{
	void *arg[6];
	va_list list;

	va_start(list, sysno);
	for (size_t i = 0; i < sizeof arg / sizeof *arg; i++)
		arg[i] = va_arg(list, void *);
	va_end(list);
	switch (sysno) {
	case SYS_io_setup:
		*(void **)arg[1] = calloc(1, sizeof(struct io_event));
		return 0;
	case SYS_io_destroy:
		free(arg[0]);
		return 0;
	case SYS_io_submit:
		return submit(arg[0], *(struct iocb **)arg[2]);
	case SYS_io_getevents:
		*(struct io_event *)arg[3] = *(struct io_event *)arg[0];
		return 1;
	default:
		return ((long (*)(long, ...))dlsym(RTLD_NEXT, "syscall"))(sysno, arg[0], arg[1], arg[2], arg[3], arg[4],
									  arg[5]);
	}
}
