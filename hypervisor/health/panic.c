/* SPDX-License-Identifier: Apache-2.0
 * Recognizes a Linux panic from the serial console and the vCPU state.
 *
 * Distributions build pvpanic as a module, so it misses early panics such as an unmountable root file system. A kernel
 * that neither reboots nor dumps prints a final line, then spins on one CPU and halts the others with interrupts off.
 */
#include "hypervisor/health/health.h"

#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#define TAIL_BYTES      1280 /* a panic message has at most 1024 */
#define FLAG_INTERRUPTS 0x200

bool health_ends_with_panic(const char *output, size_t n)
{
	static const char marker[] = "---[ end Kernel panic - not syncing";
	size_t start;

	while (n > 0 && (output[n - 1] == '\n' || output[n - 1] == '\r'))
		n--;
	start = n;
	while (start > 0 && output[start - 1] != '\n')
		start--;
	return memmem(output + start, n - start, marker, strlen(marker)) != NULL;
}

bool health_console_shows_panic(const char *path)
{
	int fd = open(path, O_RDONLY | O_CLOEXEC | O_NOFOLLOW);
	char tail[TAIL_BYTES];
	struct stat st;
	ssize_t n = 0;

	if (fd < 0)
		return false;
	if (fstat(fd, &st) == 0)
		n = pread(fd, tail, sizeof tail, st.st_size > TAIL_BYTES ? st.st_size - TAIL_BYTES : 0);
	(void)close(fd);
	return n > 0 && health_ends_with_panic(tail, (size_t)n);
}

/* On a full disk the line cannot be appended, and the log is emptied instead. */
void health_console_begin(const char *path)
{
	static const char line[] = "\r\n[kedge: VM restarted]\r\n";
	int fd = health_console_shows_panic(path) ? open(path, O_WRONLY | O_APPEND | O_CLOEXEC | O_NOFOLLOW) : -1;

	if (fd < 0)
		return;
	if (write(fd, line, strlen(line)) != (ssize_t)strlen(line))
		(void)!ftruncate(fd, 0);
	(void)close(fd);
}

/* Each vCPU has a line such as "RIP=ffffffff81000000 RFL=00000246 [---Z-P-] CPL=0 II=0 A20=1 SMM=0 HLT=1". */
bool health_registers_show_panic(const char *dump)
{
	bool has_vcpu = false;

	for (const char *at = strstr(dump, "FL="); at; at = strstr(at + 1, "FL=")) {
		const char *halted = strstr(at, "HLT=");
		unsigned long flags = strtoul(at + strlen("FL="), NULL, 16);

		if (!halted || (halted[strlen("HLT=")] == '1' && (flags & FLAG_INTERRUPTS)))
			return false;
		has_vcpu = true;
	}
	return has_vcpu && !strstr(dump, "CPL=3");
}
