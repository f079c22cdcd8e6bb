/* SPDX-License-Identifier: Apache-2.0
 * Judges a disk by smartctl's output. Its flat format has one `json.PATH = VALUE;` per line, so kedged needs no JSON
 * parser. */
#include "features/disks/devices.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define NVME_LOG           "nvme_smart_health_information_log."
#define NVME_TOO_HOT       2 /* in critical_warning */
#define ATA_ATTRIBUTES_MAX 30
#define ATA_REALLOCATED    5
#define ATA_PENDING        197
#define WORN_PERCENT       90

void disk_judge(struct disk_device *device, enum disk_state state, const char *format, ...)
{
	va_list args;

	if (state <= device->state)
		return;
	device->state = state;
	va_start(args, format);
	(void)vsnprintf(device->problem, sizeof device->problem, format, args);
	va_end(args);
}

void disk_copy_label(const char *text, char ret[NAME_BYTES_MAX])
{
	size_t n;

	text += strspn(text, " ");
	n = strcspn(text, "\"\n");
	while (n > 0 && (n >= NAME_BYTES_MAX || text[n - 1] == ' '))
		n--;
	for (size_t i = 0; i < n; i++) {
		ret[i] = (char)(text[i] >= ' ' && text[i] <= '~' ? text[i] : '?');
		ret[i + 1] = '\0';
	}
}

/* The rest of @text from the value on, after any opening quote; "" if there is none. */
static const char *value_of(const char *text, const char *path)
{
	char key[128];
	const char *found;

	(void)snprintf(key, sizeof key, "\njson.%s = ", path);
	found = strstr(text, key);
	if (!found)
		return "";
	found += strlen(key);
	return found + (*found == '"');
}

static int64_t number_at(const char *text, const char *path)
{
	const char *value = value_of(text, path);

	return *value >= '0' && *value <= '9' ? strtoll(value, NULL, 10) : -1;
}

/* The string is the count as smartctl's drive database decodes it; the raw number may have other fields in it. */
static int64_t ata_count(const char *text, int id)
{
	char path[64];

	for (int i = 0; i < ATA_ATTRIBUTES_MAX; i++) {
		(void)snprintf(path, sizeof path, "ata_smart_attributes.table[%d].id", i);
		if (number_at(text, path) != id)
			continue;
		(void)snprintf(path, sizeof path, "ata_smart_attributes.table[%d].raw.string", i);
		return number_at(text, path);
	}
	return -1;
}

static int64_t either(int64_t first, int64_t second)
{
	return first >= 0 ? first : second;
}

void disk_read_smart(const char *text, struct disk_device *device)
{
	const char *passed = value_of(text, "smart_status.passed");
	int64_t warning = number_at(text, NVME_LOG "critical_warning"), pending = ata_count(text, ATA_PENDING);
	int64_t wear =
		either(number_at(text, NVME_LOG "percentage_used"), number_at(text, "endurance_used.current_percent"));

	disk_copy_label(value_of(text, "model_name"), device->model);
	disk_copy_label(value_of(text, "serial_number"), device->serial);
	device->readings[DISK_TEMPERATURE] = number_at(text, "temperature.current");
	device->readings[DISK_WEAR_PERCENT] = wear;
	device->readings[DISK_BAD_SECTORS] =
		either(number_at(text, NVME_LOG "media_errors"),
		       either(ata_count(text, ATA_REALLOCATED), number_at(text, "scsi_grown_defect_list")));
	if (warning == NVME_TOO_HOT)
		disk_judge(device, DISK_WARNING, "is outside its temperature range");
	else if (warning > 0)
		disk_judge(device, DISK_FAILED, "reports the NVMe critical warning 0x%02llx",
			   (unsigned long long)warning);
	else if (*passed == 'f')
		disk_judge(device, DISK_FAILED, "fails its SMART health check");
	else if (*passed == 't')
		disk_judge(device, DISK_OK, "%s", "");
	if (*value_of(text, "kedge_silent"))
		disk_judge(device, DISK_WARNING, "no longer answers SMART queries");
	if (pending > 0)
		disk_judge(device, DISK_WARNING, "has unreadable sectors (%lld)", (long long)pending);
	if (wear >= WORN_PERCENT)
		disk_judge(device, DISK_WARNING, "has used %lld%% of its rated writes", (long long)wear);
}
