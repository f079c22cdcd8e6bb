/* SPDX-License-Identifier: Apache-2.0
 * Reads the counters of the node, of QEMU processes and of guests' NICs from /proc. */
#include "features/metrics/host.h"

#include "net/lan/filter.h"
#include "net/lan/lan.h"

#include <glob.h>
#include <linux/ethtool.h>
#include <linux/sockios.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/socket.h>
#include <time.h>
#include <unistd.h>

#define PROC_BYTES_MAX (4u << 20)
#define CPU_EXCESS_MAX (180 * USEC_PER_SEC)
#define PRESSURE_HIGH  2000
#define PRESSURE_LOW   1000

/* Columns of /proc/stat, /proc/net/dev and schedstat. */
enum { CPU_USER, CPU_NICE, CPU_SYSTEM, CPU_IRQ = 5, CPU_SOFTIRQ, CPU_COLUMNS };
enum { DEV_RECEIVED, DEV_SENT = 8, DEV_COLUMNS };
enum { RUN_DELAY_NS = 1, RUN_SLICES, RUN_COLUMNS };

/* An empty string if the file cannot be read. */
static const char *read_text(const char *path, struct buf *ret)
{
	if (file_read(path, PROC_BYTES_MAX, ret, NULL) < 0)
		ret->len = 0;
	buf_append(ret, "", 1);
	return (const char *)ret->data;
}

/* The @n numbers that follow @label. Those that are missing are 0. */
static bool numbers_after(const char *text, const char *label, uint64_t *ret, size_t n)
{
	const char *at = strstr(text, label);

	memset(ret, 0, n * sizeof *ret);
	if (!at)
		return false;
	at += strlen(label);
	for (size_t i = 0; i < n; i++) {
		char *end;

		ret[i] = strtoull(at, &end, 10);
		at = end;
	}
	return true;
}

/* Other sensors are not read, because that would wake disks. The first input of these drivers covers the package. */
static uint32_t cpu_temperature(void)
{
	static const char *const drivers[] = {"coretemp\n", "k10temp\n"};
	uint32_t highest = 0;
	glob_t found = {0};

	(void)glob("/sys/class/hwmon/hwmon*", 0, NULL, &found);
	for (size_t i = 0; i < found.gl_pathc; i++) {
		struct buf name = {0}, input = {0};
		char path[PATH_BYTES_MAX];
		long degrees = 0;

		(void)snprintf(path, sizeof path, "%s/name", found.gl_pathv[i]);
		(void)read_text(path, &name);
		(void)snprintf(path, sizeof path, "%s/temp1_input", found.gl_pathv[i]);
		for (size_t k = 0; k < ARRAY_LEN(drivers); k++)
			if (strcmp((char *)name.data, drivers[k]) == 0)
				degrees = strtol(read_text(path, &input), NULL, 10) / 1000;
		highest = degrees > highest ? (uint32_t)degrees : highest;
		buf_free(&name);
		buf_free(&input);
	}
	globfree(&found);
	return highest;
}

/* The first line is "some avg10=0.00 avg60=0.00 avg300=0.00 total=0". */
static void measure_pressure(struct report *ret)
{
	struct buf file = {0};
	const char *text = read_text("/proc/pressure/memory", &file), *minute = strstr(text, "avg60=");
	double percent = minute ? strtod(minute + strlen("avg60="), NULL) : 0;

	ret->has_pressure = numbers_after(text, "total=", &ret->memory_stall_us, 1);
	ret->memory_pressure = percent > 0 && percent <= 100 ? (uint32_t)(percent * 100) : 0;
	buf_free(&file);
}

void host_measure_node(struct report *ret)
{
	struct buf stat = {0}, memory = {0};
	const char *meminfo = read_text("/proc/meminfo", &memory);
	uint64_t cpu[CPU_COLUMNS], total_kib, available_kib, ticks;

	(void)numbers_after(read_text("/proc/stat", &stat), "cpu ", cpu, CPU_COLUMNS);
	(void)numbers_after(meminfo, "MemTotal:", &total_kib, 1);
	(void)numbers_after(meminfo, "MemAvailable:", &available_kib, 1);
	ticks = cpu[CPU_USER] + cpu[CPU_NICE] + cpu[CPU_SYSTEM] + cpu[CPU_IRQ] + cpu[CPU_SOFTIRQ];
	ret->cpus = (uint32_t)sysconf(_SC_NPROCESSORS_ONLN);
	ret->temperature = cpu_temperature();
	measure_pressure(ret);
	ret->cpu_us = ticks * (USEC_PER_SEC / (uint64_t)sysconf(_SC_CLK_TCK));
	ret->memory_bytes = total_kib << 10;
	ret->memory_used_bytes = total_kib > available_kib ? (total_kib - available_kib) << 10 : 0;
	buf_free(&stat);
	buf_free(&memory);
}

void host_judge_cpu(const struct report *before, usec_t elapsed, struct report *ret)
{
	usec_t allowed = elapsed / 10 * 9, excess;

	if (!before->measured || ret->cpus == 0 || ret->cpu_us < before->cpu_us)
		return;
	excess = before->cpu_excess_us + (ret->cpu_us - before->cpu_us) / ret->cpus;
	excess = excess > allowed ? excess - allowed : 0;
	ret->cpu_excess_us = excess < CPU_EXCESS_MAX ? excess : CPU_EXCESS_MAX;
	ret->is_saturated = excess >= CPU_EXCESS_MAX || (before->is_saturated && excess > 0);
}

void host_judge_memory(const struct report *before, struct report *ret)
{
	ret->lacks_memory = ret->memory_pressure >= (before->lacks_memory ? PRESSURE_LOW : PRESSURE_HIGH);
}

static const char *read_in(const char *dir, const char *name, struct buf *ret)
{
	char path[PATH_BYTES_MAX];

	ret->len = 0;
	return snprintf(path, sizeof path, "%s/%s", dir, name) < (int)sizeof path ? read_text(path, ret) : "";
}

/* cgroup v2 counts microseconds, and v1 nanoseconds. */
static usec_t group_throttled(const char *root, const char *group, size_t length)
{
	char dir[PATH_BYTES_MAX];
	struct buf text = {0};
	const char *stat;
	uint64_t us, ns;

	if (snprintf(dir, sizeof dir, "%s%.*s", root, (int)length, group) >= (int)sizeof dir)
		return 0;
	stat = read_in(dir, "cpu.stat", &text);
	(void)numbers_after(stat, "throttled_usec ", &us, 1);
	(void)numbers_after(stat, "throttled_time ", &ns, 1);
	buf_free(&text);
	return us + ns / 1000;
}

/* libvirt sets the limit on a control group for each vCPU. @groups has a line "ID:CONTROLLERS:PATH" per hierarchy. */
static usec_t vcpu_throttled(const char *groups)
{
	static const char *const roots[] = {"/sys/fs/cgroup", "/sys/fs/cgroup/cpu"};
	usec_t throttled = 0;

	for (const char *at = strstr(groups, ":/"); at; at = strstr(at + 1, ":/")) {
		size_t length = strcspn(at + 1, "\n");

		if (!memmem(at + 1, length, "/vcpu", strlen("/vcpu")))
			continue;
		for (size_t i = 0; i < ARRAY_LEN(roots) && !throttled; i++)
			throttled = group_throttled(roots[i], at + 1, length);
	}
	return throttled;
}

/* QEMU names these threads "CPU 0/KVM", "CPU 0/TCG" or "ALL CPUs/TCG". */
static void measure_vcpus(int32_t pid, struct report_vm *ret)
{
	struct buf text = {0};
	glob_t threads = {0};
	char pattern[32];

	(void)snprintf(pattern, sizeof pattern, "/proc/%d/task/*", (int)pid);
	(void)glob(pattern, GLOB_NOSORT, NULL, &threads);
	for (size_t i = 0; i < threads.gl_pathc; i++) {
		const char *thread = threads.gl_pathv[i];
		uint64_t columns[RUN_COLUMNS];

		if (!strstr(read_in(thread, "comm", &text), "CPU"))
			continue;
		(void)numbers_after(read_in(thread, "schedstat", &text), "", columns, RUN_COLUMNS);
		ret->has_cpu_waits |= columns[RUN_SLICES] > 0;
		ret->totals[VM_CPU_WAIT_US] += columns[RUN_DELAY_NS] / 1000;
		ret->totals[VM_CPU_THROTTLED_US] += vcpu_throttled(read_in(thread, "cgroup", &text));
	}
	globfree(&threads);
	buf_free(&text);
}

bool host_measure_process(int32_t pid, struct report_vm *ret)
{
	struct timespec used;
	clockid_t cpu_clock;

	if (pid <= 0 || clock_getcpuclockid(pid, &cpu_clock) != 0 || clock_gettime(cpu_clock, &used) < 0)
		return false;
	ret->totals[VM_CPU_US] = (uint64_t)used.tv_sec * USEC_PER_SEC + (uint64_t)used.tv_nsec / 1000;
	ret->memory_bytes = process_resident_bytes(pid);
	measure_vcpus(pid, ret);
	return true;
}

void host_read_interfaces(struct buf *ret)
{
	(void)read_text("/proc/thread-self/net/dev", ret);
}

/* A tap counts from the host's side, and a macvtap from the guest's. */
static bool is_tap(const char *device)
{
	struct ethtool_drvinfo info = {.cmd = ETHTOOL_GDRVINFO};
	struct ifreq request = {.ifr_data = (char *)&info};
	int fd = socket(AF_INET, SOCK_DGRAM | SOCK_CLOEXEC, 0);

	if (fd < 0)
		return false;
	memcpy(request.ifr_name, device, IFNAMSIZ);
	(void)ioctl(fd, SIOCETHTOOL, &request);
	(void)close(fd);
	return strcmp(info.driver, "tun") == 0;
}

void host_measure_nics(const struct buf *interfaces, const char *dir, struct report_vm *ret)
{
	char root[PATH_BYTES_MAX];

	(void)snprintf(root, sizeof root, "%.900s/libvirt", dir);
	for (size_t slot = 0; slot < VM_CARDS_MAX; slot++) {
		char device[IFNAMSIZ] = "", label[IFNAMSIZ + 1];
		uint64_t columns[DEV_COLUMNS];
		bool is_reversed;

		lan_device(root, ret->name, slot, device);
		(void)snprintf(label, sizeof label, "%s:", device);
		if (!numbers_after((const char *)interfaces->data, label, columns, DEV_COLUMNS))
			continue;
		ret->has_firewall |= filter_add_drops(device, ret->drops);
		ret->counts_spoofed |= filter_add_spoofed(device, &ret->spoofed);
		is_reversed = is_tap(device);
		ret->totals[VM_NET_RECEIVE] += columns[is_reversed ? DEV_SENT : DEV_RECEIVED];
		ret->totals[VM_NET_TRANSMIT] += columns[is_reversed ? DEV_RECEIVED : DEV_SENT];
	}
}
