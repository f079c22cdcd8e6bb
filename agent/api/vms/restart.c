/* SPDX-License-Identifier: Apache-2.0
 * What a VM gets only when it starts anew: its definition beside the arguments of its QEMU. */
#include "agent/api/vms/restart.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define STAMP       " kedge.settings="
#define STAMP_BYTES (sizeof STAMP + 8)

static const struct {
	const char *field;
	enum peer_pending bit;
} bits[] = {{"networks", PENDING_NETWORKS}, {"secure-boot", PENDING_SECURE_BOOT}, {"hardware", PENDING_HARDWARE}};

/* The argument behind @option; NULL: it is not there. */
static const char *value_of(const struct buf *args, const char *option)
{
	const char *at = (const char *)args->data, *end = at ? at + args->len : NULL;

	for (; at && at < end; at += strlen(at) + 1)
		if (strcmp(at, option) == 0 && at + strlen(at) + 1 < end)
			return at + strlen(at) + 1;
	return NULL;
}

static void add(char text[REASON_BYTES_MAX], const char *what)
{
	size_t n = strlen(text);

	(void)snprintf(text + n, REASON_BYTES_MAX - n, "%s%s", n ? ", " : "", what);
}

void restart_add(char text[REASON_BYTES_MAX], const char *what)
{
	if (what && what[0])
		add(text, what);
}

void restart_add_field(struct peer_wait *report, const char *field)
{
	for (size_t i = 0; i < ARRAY_LEN(bits); i++) {
		if (strcmp(field, bits[i].field) != 0)
			continue;
		if (report->pending & bits[i].bit)
			return;
		report->pending |= bits[i].bit;
	}
	add(report->text, field);
}

/* libvirt gives whole MiB, and writes them as size=98304k. */
static uint64_t mib_of(uint64_t kib)
{
	return (kib + 1023) >> 10;
}

struct vm_size restart_live_size(const struct store_vm *vm, const struct hypervisor_qos *qos, struct vm_size measured)
{
	if (qos->max_vcpus && !measured.vcpus)
		measured.vcpus = vm->spec.vcpus;
	if (qos->max_memory && !measured.memory_bytes)
		measured.memory_bytes = vm->spec.memory_bytes;
	return measured;
}

static void compare_size(const struct buf *args, const struct store_vm *vm, struct vm_size live,
			 char ret[REASON_BYTES_MAX])
{
	const char *memory = value_of(args, "-m"), *vcpus = value_of(args, "-smp");
	uint64_t wanted = mib_of((vm->spec.memory_bytes + 1023) >> 10), has = wanted;
	char text[80];

	if (vcpus && !live.vcpus)
		live.vcpus = (uint32_t)strtoul(vcpus, NULL, 10);
	if (live.vcpus && live.vcpus != vm->spec.vcpus) {
		(void)snprintf(text, sizeof text, "vcpus %u -> %u", live.vcpus, vm->spec.vcpus);
		add(ret, text);
	}
	if (live.memory_bytes)
		has = mib_of(live.memory_bytes >> 10);
	else if (memory && strncmp(memory, "size=", 5) == 0)
		has = mib_of(strtoull(memory + 5, NULL, 10));
	if (has != wanted) {
		(void)snprintf(text, sizeof text, "memory %llu -> %llu MiB", (unsigned long long)has,
			       (unsigned long long)wanted);
		add(ret, text);
	}
}

/* A file that the cluster holds is named by its digest. */
static bool is_file(const char *has, const char *path, const char *digest)
{
	const char *slash = has ? strrchr(has, '/') : NULL;

	if (path[0] == '\0' || !has)
		return path[0] == '\0' && !has;
	return digest[0] && slash ? strcmp(slash + 1, digest) == 0 : strcmp(has, path) == 0;
}

static bool is_cmdline(const char *has, const char *wanted)
{
	size_t n = strlen(wanted);

	if (!has)
		return n == 0;
	return strncmp(has, wanted, n) == 0 && (has[n] == '\0' || strncmp(has + n, STAMP, strlen(STAMP)) == 0);
}

/* How many arguments hold @part? */
static size_t count(const struct buf *args, const char *part)
{
	const char *at = (const char *)args->data, *end = at ? at + args->len : NULL;
	size_t n = 0;

	for (; at && at < end; at += strlen(at) + 1)
		n += strstr(at, part) != NULL;
	return n;
}

/* libvirt writes what a device is as JSON. */
static bool has_value(const struct buf *args, const char *key, const char *value)
{
	char part[NAME_BYTES_MAX + 24];

	(void)snprintf(part, sizeof part, "\"%s\":\"%s\"", key, value);
	return count(args, part) > 0;
}

void restart_explain(const struct buf *args, const struct store_vm *vm, struct vm_size live,
		     const struct store_volume *disks, size_t n_disks, bool lacks_cards, struct peer_wait *report)
{
	char *ret = report->text;
	size_t known = 0;

	ret[0] = '\0';
	report->pending = PENDING_REPORTED;
	if (args->len == 0 || args->data[args->len - 1] != '\0')
		return;
	if (n_disks > 0 && disks[n_disks - 1].disk == VM_FIRMWARE_DISK) /* QEMU does not open it */
		n_disks--;
	compare_size(args, vm, live, ret);
	if (!is_file(value_of(args, "-kernel"), vm->spec.kernel, vm->kernel_digest))
		add(ret, "kernel");
	if (!is_file(value_of(args, "-initrd"), vm->spec.initrd, vm->initrd_digest))
		add(ret, "initrd");
	if (!is_cmdline(value_of(args, "-append"), vm->spec.cmdline))
		add(ret, "cmdline");
	for (size_t i = 0; i < n_disks; i++)
		known += has_value(args, "export", disks[i].name);
	if (disks && (known != n_disks || known != count(args, "\"export\":\"")))
		add(ret, "disks");
	if (lacks_cards)
		restart_add_field(report, "networks");
}

void restart_explain_serials(const struct buf *args, const struct disk_name *disks, size_t n,
			     char ret[REASON_BYTES_MAX])
{
	bool differs = false;

	if (args->len == 0 || args->data[args->len - 1] != '\0')
		return;
	for (const struct disk_name *d = disks; d < disks + n; d++)
		differs |= has_value(args, "export", d->volume) && !has_value(args, "serial", d->serial);
	if (differs)
		add(ret, "disks.serial");
}

/* Only between virtio and compatible: the start stamp records the other choices. */
static bool has_other_devices(const struct buf *args, const struct hypervisor_platform *platform)
{
	bool nics_tell = !platform->has_nic_models;
	bool has_compatible = has_value(args, "driver", "ide-hd") || (nics_tell && has_value(args, "driver", "e1000e"));
	bool has_virtio =
		count(args, "\"werror\":\"stop\"") > 0 || (nics_tell && has_value(args, "driver", "virtio-net-pci"));

	if (count(args, "-i440fx-") > 0 || has_value(args, "driver", "virtio-scsi-pci"))
		return false;
	if (platform->devices == HYPERVISOR_COMPATIBLE)
		return has_virtio && !has_compatible;
	return platform->devices == HYPERVISOR_VIRTIO && has_compatible;
}

static bool is_of_version_5(const struct buf *args)
{
	static const char id[] = "\"id\":\"" START_STAMP_PREFIX;
	const char *stamp = memmem(args->data, args->len, id, strlen(id));

	return stamp && strstr(stamp, START_STAMP_VERSION_5);
}

/* A clock in the site's zone has a date as its base, and names the host's clock. One that corrects the node's time does
 * not show its zone (hypervisor/clock_xml.c). */
static bool has_other_clock(const struct buf *args, const struct hypervisor_platform *platform)
{
	const char *rtc = value_of(args, "-rtc");

	if (!rtc || strstr(rtc, "base=utc"))
		return platform->has_local_clock;
	return (strstr(rtc, "base=localtime") || strstr(rtc, "clock=host")) && !platform->has_local_clock;
}

void restart_explain_platform(const struct buf *args, const struct hypervisor_platform *platform, struct peer_wait *ret)
{
	char topology[32], uuid[64];
	const struct {
		const char *field, *argument;
		bool is_wanted;
	} signs[] = {
		{platform->sockets > 1 ? "sockets" : "hardware", topology,
		 platform->is_version_3 || platform->sockets > 1},
		{"hardware", "\"driver\":\"vmgenid\"", platform->is_version_4},
		{"nested", ",vmx=off", platform->hides_nesting},
		{"bios-uuid", uuid, platform->bios_uuid[0] != '\0'},
		{"firmware", ",pflash0=", platform->is_uefi},
		{"secure-boot", "property=secure,value=on", platform->has_secure_boot},
		{"tpm", "\"driver\":\"tpm-crb\"", platform->has_tpm},
		{"hyperv", ",hv-relaxed", platform->has_hyperv},
		{"rng", "\"driver\":\"virtio-rng-pci\"", platform->has_rng},
		{"qos.free-page-reporting", "\"free-page-reporting\":true", platform->qos.reports_free_pages},
	};

	if (args->len == 0 || args->data[args->len - 1] != '\0')
		return;
	(void)snprintf(topology, sizeof topology, ",sockets=%u,dies=1,", platform->sockets > 1 ? platform->sockets : 1);
	(void)snprintf(uuid, sizeof uuid, "type=1,uuid=%s", platform->bios_uuid);
	if (has_other_devices(args, platform))
		add(ret->text, "devices");
	for (size_t i = 0; i < ARRAY_LEN(signs); i++)
		if ((count(args, signs[i].argument) > 0) != signs[i].is_wanted)
			restart_add_field(ret, signs[i].field);
	if (has_other_clock(args, platform))
		restart_add_field(ret, "clock");
	if (!platform->has_large_sectors && !is_of_version_5(args) && /* then the stamp tells */
	    (count(args, "\"qom-type\":\"iothread\"") > 0) != platform->qos.has_parallel_io)
		restart_add_field(ret, "qos.parallel-io");
	if (count(args, "\"driver\":\"ide-cd\"") < platform->n_drives)
		add(ret->text, "cdrom");
}

void restart_explain_emulation(const struct buf *args, char ret[REASON_BYTES_MAX])
{
	const char *accel = args->len > 0 && args->data[args->len - 1] == '\0' ? value_of(args, "-accel") : NULL;

	if (accel && strncmp(accel, "tcg", 3) == 0)
		add(ret, "emulation -> KVM");
}

/* It covers the names of secrets, whose revisions are in the start stamp. */
static void stamp_of(const struct vm_container *c, char ret[STAMP_BYTES])
{
	struct vm_container *at_start = xcalloc(1, sizeof *at_start);
	struct buf text = {0};

	*at_start = *c;
	text_fit(at_start->restart, sizeof at_start->restart, kind_field(&container_kind, "restart")->preset);
	text_fit(at_start->repair, sizeof at_start->repair, kind_field(&container_kind, "repair")->preset);
	at_start->max_retries = 0;
	at_start->disk_limit = 0;
	for (size_t i = 0; i < container_kind.n; i++)
		if (container_kind.fields[i].counts == COUNTS_AT_ONCE)
			at_start->said &= ~(1ULL << i);
	kind_write(&container_kind, at_start, &text);
	free(at_start);
	(void)snprintf(ret, STAMP_BYTES, STAMP "%08x", crc32c(0, text.data, text.len));
	buf_free(&text);
}

void restart_stamp_container(const struct vm_container *c, char cmdline[CMDLINE_BYTES_MAX])
{
	size_t n = strlen(cmdline);

	if (c->image[0] && n + STAMP_BYTES <= CMDLINE_BYTES_MAX)
		stamp_of(c, cmdline + n);
}

void restart_explain_container(const struct buf *args, const struct vm_container *c, char ret[REASON_BYTES_MAX])
{
	char stamp[STAMP_BYTES];

	if (args->len == 0 || args->data[args->len - 1] != '\0' || count(args, STAMP) == 0)
		return;
	stamp_of(c, stamp);
	if (count(args, stamp) == 0)
		add(ret, "container");
}
