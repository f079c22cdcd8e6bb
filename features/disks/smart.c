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

/* @field of the attribute @id, if smartctl's drive database calls it @name or that is NULL. Vendors reuse the IDs. */
static int64_t ata_field(const char *text, int id, const char *name, const char *field)
{
	char path[64], found[NAME_BYTES_MAX] = "";

	for (int i = 0; i < ATA_ATTRIBUTES_MAX; i++) {
		(void)snprintf(path, sizeof path, "ata_smart_attributes.table[%d].id", i);
		if (number_at(text, path) != id)
			continue;
		(void)snprintf(path, sizeof path, "ata_smart_attributes.table[%d].name", i);
		disk_copy_label(value_of(text, path), found);
		(void)snprintf(path, sizeof path, "ata_smart_attributes.table[%d].%s", i, field);
		return !name || strcmp(found, name) == 0 ? number_at(text, path) : -1;
	}
	return -1;
}

/* The string is the count as the database decodes it; the raw number may have other fields in it. */
static int64_t ata_count(const char *text, int id, const char *name)
{
	return ata_field(text, id, name, "raw.string");
}

/* Their normalized value is the remaining life in percent, or 0 if it is not implemented. */
static const struct {
	const char *name;
	int id;
	bool may_be_raw; /* some firmware has it there, and the wear in the normalized value */
} life_attributes[] = {
	{"Percent_Lifetime_Remain", 202, false}, {"SSD_Life_Left", 231, true},
	{"Remaining_Lifetime_Perc", 169, true},  {"Wear_Leveling_Count", 177, false},
	{"Media_Wearout_Indicator", 233, false},
};

/* For a model that is not in the database, the names are guesses. */
static int64_t vendor_wear(const char *text)
{
	for (size_t i = 0; i < ARRAY_LEN(life_attributes) && *value_of(text, "in_smartctl_database") == 't'; i++) {
		int64_t left = ata_field(text, life_attributes[i].id, life_attributes[i].name, "value");
		int64_t raw = ata_count(text, life_attributes[i].id, life_attributes[i].name);

		if (left > 0 && left <= 100)
			return 100 - (life_attributes[i].may_be_raw && raw > left && raw <= 100 ? raw : left);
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

void disk_read_smart(const char *text, struct disk_device *device)
{
	const char *passed = value_of(text, "smart_status.passed");
	int64_t warning = number_at(text, NVME_LOG "critical_warning"), wear = read_wear(text);
	int64_t pending = either(ata_count(text, ATA_PENDING, "Current_Pending_Sector"),
				 ata_count(text, ATA_PENDING, "Pending_Sector_Count"));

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
	else if (*passed == 't')
		disk_judge(device, DISK_OK, "%s", "");
	if (*value_of(text, "kedge_silent"))
		disk_judge(device, DISK_WARNING, "no longer answers SMART queries");
	if (pending > 0)
		disk_judge(device, DISK_WARNING, "has unreadable sectors (%lld)", (long long)pending);
	if (wear >= WORN_PERCENT)
		disk_judge(device, DISK_WARNING, "has used %lld%% of its rated writes", (long long)wear);
}
