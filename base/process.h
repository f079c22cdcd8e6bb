/* SPDX-License-Identifier: Apache-2.0
 * Processes of the machine, by /proc and pidfd. A number alone names nobody: after a reboot, or when numbers wrap, it
 * is another program's. So whoever signals opens the process first and then looks who it is: the descriptor stays with
 * that one process, whatever becomes of its number. */
#ifndef KEDGE_BASE_PROCESS_H
#define KEDGE_BASE_PROCESS_H

#include "base/types.h"

/* [any] A descriptor for @pid, whoever that is: -ESRCH when there is no such process. */
[[nodiscard]] int process_open(int32_t pid);

/* [any] The same if it began at @start_time (process_start_time()); -ESRCH when it is another one, or has ended. */
[[nodiscard]] int process_open_same(int32_t pid, uint64_t start_time);

/* [any] The same if it is a QEMU that runs the guest @vm (NULL: any) and has something below the folder @path, which
 * ends with a slash, in its command line (NULL: not asked). */
[[nodiscard]] int process_open_guest(int32_t pid, const char *vm, const char *path);

/* [any] The same if it is @program, which is the last part of its path. */
[[nodiscard]] int process_open_program(int32_t pid, const char *program);

/* [any] Send @number. 0 or a negative errno. */
int process_signal(int pidfd, int number);

/* [any] Send SIGSTOP to each thread. The kernel hands a process's signal to one thread, and the others keep running for
 * as long as that one is blocked or gets no CPU. Allocates nothing. */
void process_stop_threads(int pidfd);

/* [any] Stop the process and each of its threads, or else kill it. */
void process_freeze(int pidfd);

/* [any] Field 22 of /proc/PID/stat; 0 when it is gone, or only a zombie is left. With the pid it names a process for
 * good. */
uint64_t process_start_time(int32_t pid);

/* [any] 0: it has ended. */
uint64_t process_resident_bytes(int32_t pid);

/* [any] Can @pid, which was killed, execute nothing of its own any more? Each thread has ended, is ending, or waits in
 * the kernel, which ends it before it returns. A disk that hangs can keep such a process for ever. */
bool process_is_over(int32_t pid);

/* [any] Every QEMU that runs a guest (`-name guest=...`) with something below the folder @path, which ends with
 * a slash, in its command line; at most @max. */
size_t process_find_guests(const char *path, int32_t *ret, size_t max);

/* [any] Every @program that was given the argument @arg; at most @max. */
size_t process_find_programs(const char *program, const char *arg, int32_t *ret, size_t max);

#endif
