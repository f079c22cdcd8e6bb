/* SPDX-License-Identifier: Apache-2.0
 * A guest without an operating system: the counter, disk log and power button of deploy/guest/init, with the same
 * output and disk format. It accepts kedge.pause, kedge.exit and kedge.cpuid. It has no network, agent or hot-plugging.
 * With kedge.keys=1, an r on its console resets it, and a p reports a kernel panic. */
#include "tests/guest/bios/guest.h"

#include <cpuid.h>

#define TICK_MS     20U
#define COUNT_MS    200U
#define BLOCK_BYTES 4096U
#define RING_BLOCKS 1024U

#define CPUID_LEAVES    40U
#define CPUID_SUBLEAVES 4U

enum { SERIAL_DATA = 0x3f8, SERIAL_FORMAT = 0x3fb, SERIAL_8N1 = 3, SERIAL_STATUS = 0x3fd, SERIAL_EMPTY = 0x20 };
enum { ACPI_STATUS = 0x600, ACPI_ENABLE = 0x602, ACPI_CONTROL = 0x604, ACPI_BUTTON = 0x100, ACPI_OFF = 0x2000 };
enum { SERIAL_READY = 1, RESET_CONTROL = 0xcf9, RESET_HARD = 6, PVPANIC = 0x505, PVPANIC_PANICKED = 1 };
enum { TIMER_DATA = 0x40, TIMER_MODE = 0x43, TIMER_PERIODIC = 0x34, TIMER_KHZ = 1193, IRQ_MASK = 0x21 };

extern char ring[RING_BLOCKS][BLOCK_BYTES]; /* not cleared at boot; see guest.ld */
static char boot[9], line[BLOCK_BYTES];
static uint32_t uptime_ms, exit_ms, cpuid_ms;
static bool has_keys;

/* These three return the end of the string. */
static char *put_text(char *at, const char *text)
{
	while ((*at = *text++))
		at++;
	return at;
}

static char *put_hex(char *at, const void *data, uint32_t bytes)
{
	for (const uint8_t *byte = data; bytes--; byte++) {
		*at++ = "0123456789abcdef"[*byte >> 4];
		*at++ = "0123456789abcdef"[*byte & 15];
	}
	return put_text(at, "");
}

/* By subtraction, because a 64-bit division needs a 32-bit libgcc. */
static char *put_number(char *at, uint64_t n)
{
	uint64_t powers[19] = {1};
	int i = 0;

	for (; i < 18 && powers[i] * 10 <= n; i++)
		powers[i + 1] = powers[i] * 10;
	for (; i >= 0; i--, at++)
		for (*at = '0'; n >= powers[i]; n -= powers[i])
			++*at;
	return put_text(at, "");
}

static uint32_t parse_number(const char **text)
{
	uint32_t n = 0;

	for (; **text >= '0' && **text <= '9'; ++*text)
		n = n * 10 + (uint32_t)(**text - '0');
	return n;
}

/* The last value of an option in seconds, with up to three decimals. */
static uint32_t option_ms(const char *cmdline, const char *prefix, uint32_t ms)
{
	for (; *cmdline; cmdline++) {
		const char *at = cmdline, *rest = prefix;

		for (; *rest && *rest == *at; rest++)
			at++;
		if (*rest)
			continue;
		ms = parse_number(&at) * 1000;
		for (uint32_t unit = *at == '.' ? 100 : 0; unit && *++at >= '0' && *at <= '9'; unit /= 10)
			ms += (uint32_t)(*at - '0') * unit;
	}
	return ms;
}

static void print(const char *message)
{
	char text[128];

	put_text(put_text(put_text(put_text(put_text(text, "kedge-guest boot="), boot), " "), message), "\r\n");
	for (const char *at = text; *at; at++) {
		while (!(in8(SERIAL_STATUS) & SERIAL_EMPTY))
			wait_for_timer();
		out8(SERIAL_DATA, (uint8_t)*at);
	}
}

static void report(const char *prefix, uint64_t n)
{
	char text[64];

	put_number(put_text(text, prefix), n);
	print(text);
}

static void obey_key(void)
{
	uint32_t key = has_keys && in8(SERIAL_STATUS) & SERIAL_READY ? in8(SERIAL_DATA) : 0;

	if (key == 'r')
		out8(RESET_CONTROL, RESET_HARD);
	if (key == 'p')
		out8(PVPANIC, PVPANIC_PANICKED);
}

/* A hash of the basic, the hypervisor's and the extended leaves. */
static uint32_t hash_cpuid(void)
{
	uint32_t hash = 0, r[4];

	for (uint32_t range = 0; range < 3; range++)
		for (uint32_t i = 0; i < CPUID_LEAVES * CPUID_SUBLEAVES; i++) {
			__cpuid_count(range << 30 | i / CPUID_SUBLEAVES, i % CPUID_SUBLEAVES, r[0], r[1], r[2], r[3]);
			for (int k = 0; k < 4; k++)
				hash = ((hash << 5 | hash >> 27) ^ r[k]) * 16777619U;
		}
	return hash;
}

void guest_yield(void)
{
	obey_key();
	if (uptime_ms % COUNT_MS == 0) {
		char text[64], *at = put_number(put_text(text, "count="), uptime_ms / COUNT_MS + 1);

		at = put_number(put_text(at, " uptime="), uptime_ms / 1000);
		put_number(put_text(at, "."), uptime_ms / 100 % 10);
		print(text);
	}
	if (cpuid_ms && uptime_ms % cpuid_ms == 0)
		report("cpuid=", hash_cpuid());
	if (in16(ACPI_STATUS) & ACPI_BUTTON || uptime_ms >= exit_ms) {
		print("powering off");
		out16(ACPI_CONTROL, ACPI_OFF);
		for (;;)
			wait_for_timer();
	}
	wait_for_timer();
	uptime_ms += TICK_MS;
}

/* Numbers only grow, so each line covers the one before. */
static void format_line(uint32_t n)
{
	char *end = put_text(put_text(put_text(put_number(line, n), " "), boot), "\n");
	uint32_t digest[4];

	md5(line, (uint32_t)(end - line), digest);
	end[-1] = ' ';
	put_text(put_hex(end, digest, sizeof digest), "\n");
}

static bool store_line(uint64_t block)
{
	return disk_request(DISK_WRITE, block * BLOCK_BYTES, (uintptr_t)line, BLOCK_BYTES) &&
	       disk_request(DISK_FLUSH, 0, 0, 0);
}

/* The highest line number in these blocks. If they cannot be read together, the unreadable ones are skipped. */
static uint32_t last_line(uint64_t first, uint32_t blocks)
{
	bool has_all = disk_request(DISK_READ, first * BLOCK_BYTES, (uintptr_t)ring, blocks * BLOCK_BYTES);
	uint32_t last = 0;

	for (uint32_t i = 0; i < blocks; i++)
		if (has_all || disk_request(DISK_READ, (first + i) * BLOCK_BYTES, (uintptr_t)ring[i], BLOCK_BYTES)) {
			uint32_t n = parse_number(&(const char *){ring[i]});

			last = n > last ? n : last;
		}
	return last;
}

[[noreturn]] static void write_log(uint32_t pause_ms)
{
	uint64_t size = disk_bytes(), blocks = size / BLOCK_BYTES;
	uint32_t n = last_line(0, blocks < RING_BLOCKS ? (uint32_t)blocks : RING_BLOCKS);
	uint32_t end = last_line(blocks - 1, 1);

	report("found=", n);
	report("size=", size);
	if (end)
		report("end=", end);
	for (;;) {
		uint32_t next_ms = uptime_ms + pause_ms;
		uint64_t now = disk_bytes();

		format_line(++n);
		report(store_line(n % RING_BLOCKS) ? "wrote=" : "failed=", n);
		if (now != size && store_line(now / BLOCK_BYTES - 1))
			report("grown=", now);
		size = now;
		do
			guest_yield();
		while (uptime_ms < next_ms);
	}
}

void guest_main(uint32_t boot_id, const char *cmdline)
{
	put_hex(boot, &boot_id, sizeof boot_id);
	exit_ms = option_ms(cmdline, "kedge.exit=", UINT32_MAX);
	has_keys = option_ms(cmdline, "kedge.keys=", 0) != 0;
	cpuid_ms = option_ms(cmdline, "kedge.cpuid=", 0);
	out8(SERIAL_FORMAT, SERIAL_8N1);
	out16(ACPI_ENABLE, ACPI_BUTTON);
	out8(TIMER_MODE, TIMER_PERIODIC);
	out8(TIMER_DATA, TIMER_KHZ * TICK_MS % 256);
	out8(TIMER_DATA, TIMER_KHZ * TICK_MS / 256);
	out8(IRQ_MASK, 0xfe);
	if (disk_open())
		write_log(option_ms(cmdline, "kedge.pause=", 0));
	for (;;)
		guest_yield();
}
