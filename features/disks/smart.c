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
#define ATA_UNCORRECTABLE  198
#define WORN_PERCENT       90
#define REALLOCATED_MANY   100 /* on a hard disk; an SSD retires blocks as it wears */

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

static int64_t as_number(const char *value)
{
	return *value >= '0' && *value <= '9' ? strtoll(value, NULL, 10) : -1;
}

static int64_t number_at(const char *text, const char *path)
{
	return as_number(value_of(text, path));
}

static const char *ata_value(const char *text, int row, const char *field)
{
	char path[64];

	(void)snprintf(path, sizeof path, "ata_smart_attributes.table[%d].%s", row, field);
	return value_of(text, path);
}

/* @field of the attribute @id, if smartctl's drive database calls it @name or that is NULL. Vendors reuse the IDs. */
static int64_t ata_field(const char *text, int id, const char *name, const char *field)
{
	char found[NAME_BYTES_MAX] = "";

	for (int i = 0; i < ATA_ATTRIBUTES_MAX; i++) {
		if (as_number(ata_value(text, i, "id")) != id)
			continue;
		disk_copy_label(ata_value(text, i, "name"), found);
		return !name || strcmp(found, name) == 0 ? as_number(ata_value(text, i, field)) : -1;
	}
	return -1;
}

/* The string is the count as the database decodes it; the raw number may have other fields in it. */
static int64_t ata_count(const char *text, int id, const char *name)
{
	return ata_field(text, id, name, "raw.string");
}

enum raw_life {
	RAW_UNRELATED,
	RAW_USED, /* percent, or erase cycles */
	RAW_LEFT, /* on some firmware, which may have the wear in the normalized value */
};

/* Their normalized value is the remaining life in percent. */
static const struct {
	const char *name;
	int id;
	enum raw_life raw;
} life_attributes[] = {
	{"Percent_Lifetime_Remain", 202, RAW_USED},      {"SSD_Life_Left", 231, RAW_LEFT},
	{"Remaining_Lifetime_Perc", 169, RAW_LEFT},      {"Wear_Leveling_Count", 177, RAW_USED},
	{"Media_Wearout_Indicator", 233, RAW_UNRELATED},
};

/* A normalized 0 can also mean that the attribute is not implemented, so the raw value must agree. */
static bool is_used_up(enum raw_life meaning, int64_t raw)
{
	return meaning == RAW_USED ? raw >= 100 : meaning == RAW_LEFT && raw == 0;
}

/* For a model that is not in the database, the names are guesses. */
static int64_t vendor_wear(const char *text)
{
	for (size_t i = 0; i < ARRAY_LEN(life_attributes) && *value_of(text, "in_smartctl_database") == 't'; i++) {
		int64_t left = ata_field(text, life_attributes[i].id, life_attributes[i].name, "value");
		int64_t raw = ata_count(text, life_attributes[i].id, life_attributes[i].name);

		if (left == 0 && is_used_up(life_attributes[i].raw, raw))
			return 100;
		if (left > 0 && left <= 100)
			return 100 - (life_attributes[i].raw == RAW_LEFT && raw > left && raw <= 100 ? raw : left);
	}
	return -1;
}

/* kedge-smart requests one page of the device statistics, whose only entry is the wear. */
static int64_t read_wear(const char *text)
{
	static const char *const paths[] = {(NVME_LOG "percentage_used"), "scsi_percentage_used_endurance_indicator",
					    "ata_device_statistics.pages[0].table[0].value",
					    "endurance_used.current_percent"};

	for (size_t i = 0; i < ARRAY_LEN(paths); i++)
		if (number_at(text, paths[i]) >= 0)
			return number_at(text, paths[i]);
	return vendor_wear(text);
}

static int64_t either(int64_t first, int64_t second)
{
	return first >= 0 ? first : second;
}

static void judge_sectors(const char *text, struct disk_device *device)
{
	int64_t pending = either(ata_count(text, ATA_PENDING, "Current_Pending_Sector"),
				 ata_count(text, ATA_PENDING, "Pending_Sector_Count"));
	int64_t unreadable = pending > 0 ? pending : ata_count(text, ATA_UNCORRECTABLE, "Offline_Uncorrectable");

	if (unreadable > 0)
		disk_judge(device, DISK_WARNING, "has unreadable sectors (%lld)", (long long)unreadable);
	if (number_at(text, "rotation_rate") > 0 && device->readings[DISK_BAD_SECTORS] >= REALLOCATED_MANY)
		disk_judge(device, DISK_WARNING, "has reallocated %lld sectors",
			   (long long)device->readings[DISK_BAD_SECTORS]);
}

/* Bit 5 of smartctl's status would also blame a disk that is merely old, or was once too warm. */
static void judge_thresholds(const char *text, struct disk_device *device)
{
	for (int i = 0; i < ATA_ATTRIBUTES_MAX; i++) {
		char name[NAME_BYTES_MAX] = "";

		if (*ata_value(text, i, "when_failed") != 'n' || *ata_value(text, i, "flags.prefailure") != 't')
			continue;
		disk_copy_label(ata_value(text, i, "name"), name);
		disk_judge(device, DISK_WARNING, "has reached the failure threshold of %s", name);
	}
}

/* A RAID volume or a virtual disk passes whatever its state. Unlike a SAS disk, it measures nothing. */
static bool is_logical(const char *text, const struct disk_device *device)
{
	return strncmp(value_of(text, "device.protocol"), "SCSI", strlen("SCSI")) == 0 &&
	       device->readings[DISK_TEMPERATURE] <= 0 && device->readings[DISK_WEAR_PERCENT] < 0;
}

void disk_read_smart(const char *text, struct disk_device *device)
{
	const char *passed = value_of(text, "smart_status.passed");
	int64_t warning = number_at(text, NVME_LOG "critical_warning"), wear = read_wear(text);

	device->checked_at = *passed ? (usec_t)either(number_at(text, "kedge_checked"), 0) * USEC_PER_SEC : 0;
	disk_copy_label(value_of(text, "model_name"), device->model);
	disk_copy_label(value_of(text, "serial_number"), device->serial);
	device->readings[DISK_TEMPERATURE] = number_at(text, "temperature.current");
	device->readings[DISK_WEAR_PERCENT] = wear;
	device->readings[DISK_BAD_SECTORS] =
		either(number_at(text, NVME_LOG "media_errors"),
		       either(ata_count(text, ATA_REALLOCATED, NULL), number_at(text, "scsi_grown_defect_list")));
	if (warning == NVME_TOO_HOT)
		disk_judge(device, DISK_WARNING, "is outside its temperature range");
	else if (warning > 0)
		disk_judge(device, DISK_FAILED, "reports the NVMe critical warning 0x%02llx",
			   (unsigned long long)warning);
	else if (*passed == 'f')
		disk_judge(device, DISK_FAILED, "fails its SMART health check");
	else if (*passed == 't' && !is_logical(text, device))
		disk_judge(device, DISK_OK, "%s", "");
	if (*value_of(text, "kedge_silent"))
		disk_judge(device, DISK_WARNING, "no longer answers SMART queries");
	judge_sectors(text, device);
	if (wear >= WORN_PERCENT)
		disk_judge(device, DISK_WARNING, "has used %lld%% of its rated writes", (long long)wear);
	judge_thresholds(text, device);
}
