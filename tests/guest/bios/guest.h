/* SPDX-License-Identifier: Apache-2.0
 * The parts of the BIOS guest. It has one thread and no paging, so a pointer is a physical address. */
#ifndef KEDGE_TESTS_GUEST_BIOS_GUEST_H
#define KEDGE_TESTS_GUEST_BIOS_GUEST_H

#include <stdbool.h>
#include <stdint.h>

#define SECTOR_BYTES 512U

/* start.S */
void wait_for_timer(void);
uint32_t in8(uint32_t port);
uint32_t in16(uint32_t port);
uint32_t in32(uint32_t port);
void out8(uint32_t port, uint32_t value);
void out16(uint32_t port, uint32_t value);
void out32(uint32_t port, uint32_t value);

/* main.c */
[[noreturn]] void guest_main(uint32_t boot_id, const char *cmdline);
/* Sleep for one tick. Everything waits here, so the counter and the power button also work while the disk stalls. */
void guest_yield(void);

/* disk.c */
enum disk_request { DISK_READ = 0, DISK_WRITE = 1, DISK_FLUSH = 4 };
/* Open the first virtio disk. False if there is none. */
bool disk_open(void);
uint64_t disk_bytes(void);
/* Returns when the request is complete. False after an I/O error. */
bool disk_request(enum disk_request type, uint64_t offset, uintptr_t buffer, uint32_t bytes);

/* md5.c: @text has fewer than 56 bytes. */
void md5(const char *text, uint32_t bytes, uint32_t ret[4]);

#endif
