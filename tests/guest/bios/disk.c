/* SPDX-License-Identifier: Apache-2.0
 * A polled driver for a virtio 1 disk, with one request at a time. The BIOS's own driver cannot flush, and keeps a
 * CPU busy while the disk stalls. Registers are accessed through PCI configuration space, so no BAR is mapped. */
#include "tests/guest/bios/guest.h"

#define QUEUE_SIZE 4

enum { PCI_ADDRESS = 0xcf8, PCI_DATA = 0xcfc, PCI_COMMAND = 4, PCI_MEMORY_AND_DMA = 6, PCI_CAPABILITIES = 0x34 };
enum { PCI_VENDOR_CAPABILITY = 9, PCI_VIRTIO_DISK = 0x10421af4, PCI_TRANSITIONAL_DISK = 0x10011af4 };
enum region { COMMON = 1, NOTIFY = 2, DEVICE = 4, WINDOW = 5, REGIONS };
enum { CAPABILITY_BAR = 4, CAPABILITY_OFFSET = 8, CAPABILITY_LENGTH = 12, CAPABILITY_DATA = 16 };
enum { FEATURE_SELECT = 8, FEATURES = 12, STATUS = 20, SIZE = 24, ENABLE = 28, TABLE = 32, AVAILABLE = 40, USED = 48 };
enum { STATUS_DRIVER = 3, STATUS_FEATURES_OK = 8, STATUS_DRIVER_OK = 4, FEATURE_FLUSH = 1 << 9, FEATURE_VERSION_1 = 1 };
enum { HAS_NEXT = 1, DEVICE_WRITES = 2, NO_INTERRUPT = 1 };

static _Alignas(16) struct descriptor {
	uint64_t address;
	uint32_t bytes;
	uint16_t flags, next;
} table[QUEUE_SIZE];
/* Every request starts at descriptor 0, so the entries never change. */
static struct {
	uint16_t flags, index;
	uint32_t entries[2 * QUEUE_SIZE + 1];
} available = {.flags = NO_INTERRUPT}, used;
static uint32_t device, capabilities[REGIONS];

static uint32_t config_port(uint32_t offset)
{
	out32(PCI_ADDRESS, 1U << 31 | device << 11 | offset);
	return PCI_DATA;
}

static uint32_t register_port(enum region region, uint32_t offset, uint32_t bytes)
{
	uint32_t bar = in8(config_port(capabilities[region] + CAPABILITY_BAR));
	uint32_t base = in32(config_port(capabilities[region] + CAPABILITY_OFFSET));

	out8(config_port(capabilities[WINDOW] + CAPABILITY_BAR), bar);
	out32(config_port(capabilities[WINDOW] + CAPABILITY_OFFSET), base + offset);
	out32(config_port(capabilities[WINDOW] + CAPABILITY_LENGTH), bytes);
	return config_port(capabilities[WINDOW] + CAPABILITY_DATA);
}

static void set_common(uint32_t offset, uint32_t bytes, uintptr_t value)
{
	out32(register_port(COMMON, offset, bytes), (uint32_t)value);
}

static bool find_device(void)
{
	for (device = 0; device < 256 * 32; device++) {
		uint32_t id = in32(config_port(0));

		if (id == PCI_VIRTIO_DISK || id == PCI_TRANSITIONAL_DISK)
			return true;
	}
	return false;
}

bool disk_open(void)
{
	if (!find_device())
		return false;
	for (uint32_t at = in8(config_port(PCI_CAPABILITIES)), header; at; at = header >> 8 & 0xff) {
		header = in32(config_port(at));
		if ((header & 0xff) == PCI_VENDOR_CAPABILITY && header >> 24 < REGIONS)
			capabilities[header >> 24] = at;
	}
	out16(config_port(PCI_COMMAND), PCI_MEMORY_AND_DMA);
	set_common(STATUS, 1, 0);
	set_common(STATUS, 1, STATUS_DRIVER);
	set_common(FEATURE_SELECT, 4, 0);
	set_common(FEATURES, 4, FEATURE_FLUSH);
	set_common(FEATURE_SELECT, 4, 1);
	set_common(FEATURES, 4, FEATURE_VERSION_1);
	set_common(STATUS, 1, STATUS_DRIVER | STATUS_FEATURES_OK);
	set_common(SIZE, 2, QUEUE_SIZE);
	set_common(TABLE, 4, (uintptr_t)table);
	set_common(AVAILABLE, 4, (uintptr_t)&available);
	set_common(USED, 4, (uintptr_t)&used);
	set_common(ENABLE, 2, 1);
	set_common(STATUS, 1, STATUS_DRIVER | STATUS_FEATURES_OK | STATUS_DRIVER_OK);
	return true;
}

uint64_t disk_bytes(void)
{
	uint64_t high = in32(register_port(DEVICE, 4, 4));

	return (high << 32 | in32(register_port(DEVICE, 0, 4))) * SECTOR_BYTES;
}

bool disk_request(enum disk_request type, uint64_t offset, uintptr_t buffer, uint32_t bytes)
{
	static uint64_t header[2];
	static uint8_t status;

	header[0] = type;
	header[1] = offset / SECTOR_BYTES;
	status = UINT8_MAX;
	table[0] = (struct descriptor){(uintptr_t)header, sizeof header, HAS_NEXT, bytes ? 1 : 2};
	table[1] = (struct descriptor){buffer, bytes, HAS_NEXT | (type == DISK_READ ? DEVICE_WRITES : 0), 2};
	table[2] = (struct descriptor){(uintptr_t)&status, sizeof status, DEVICE_WRITES, 0};
	__atomic_store_n(&available.index, available.index + 1, __ATOMIC_RELEASE);
	out32(register_port(NOTIFY, 0, 2), 0);
	while (__atomic_load_n(&used.index, __ATOMIC_ACQUIRE) != available.index)
		guest_yield();
	return status == 0;
}
