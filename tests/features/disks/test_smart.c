/* SPDX-License-Identifier: Apache-2.0
 * Wear and unreadable sectors, in the forms in which smartctl 7.3 reports them. */
#include "features/disks/devices.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

#define PASSED                   "json = {};\njson.smart_status.passed = true;\n"
#define KNOWN                    PASSED "json.in_smartctl_database = true;\n"
#define SCSI                     PASSED "json.device.protocol = \"SCSI\";\n"
#define SPINS                    PASSED "json.rotation_rate = 7200;\n"
#define FAILED(when, prefailure) ROW "when_failed = \"" when "\";\n" ROW "flags.prefailure = " prefailure ";\n"
#define ROW                      "json.ata_smart_attributes.table[2]."
#define ATTRIBUTE(id, name, value, raw)                                                                           \
	ROW "id = " #id ";\n" ROW "name = \"" name "\";\n" ROW "value = " #value ";\n" ROW "raw.string = \"" #raw \
	    "\";\n"

static void only_a_worn_or_damaged_disk_is_blamed(void **)
{
	static const struct {
		const char *text;
		int wear;
		enum disk_state state;
	} cases[] = {
		{PASSED "json.scsi_percentage_used_endurance_indicator = 93;\n", 93, DISK_WARNING},
		{PASSED "json.ata_device_statistics.pages[0].table[0].value = 7;\n", 7, DISK_OK},
		{KNOWN ATTRIBUTE(177, "Wear_Leveling_Count", 2, 90), 98, DISK_WARNING},
		{PASSED ATTRIBUTE(177, "Wear_Leveling_Count", 2, 90), -1, DISK_OK},
		{KNOWN ATTRIBUTE(177, "Wear_Range_Delta", 2, 2), -1, DISK_OK},
		{KNOWN ATTRIBUTE(202, "Percent_Lifetime_Remain", 5, 95), 95, DISK_WARNING},
		{KNOWN ATTRIBUTE(230, "Media_Wearout_Indicator", 1, 1), -1, DISK_OK},
		{KNOWN ATTRIBUTE(231, "SSD_Life_Left", 1, 99), 1, DISK_OK},
		{KNOWN ATTRIBUTE(231, "SSD_Life_Left", 0, 1), -1, DISK_OK},
		{KNOWN ATTRIBUTE(197, "Current_Pending_ECC_Cnt", 100, 1), -1, DISK_OK},
		{PASSED ATTRIBUTE(197, "Current_Pending_Sector", 100, 1), -1, DISK_WARNING},
		{KNOWN ATTRIBUTE(202, "Percent_Lifetime_Remain", 0, 100), 100, DISK_WARNING},
		{KNOWN ATTRIBUTE(177, "Wear_Leveling_Count", 0, 3012), 100, DISK_WARNING},
		{KNOWN ATTRIBUTE(177, "Wear_Leveling_Count", 0, 0), -1, DISK_OK},
		{KNOWN ATTRIBUTE(231, "SSD_Life_Left", 0, 0), 100, DISK_WARNING},
		{PASSED ATTRIBUTE(198, "Offline_Uncorrectable", 100, 8), -1, DISK_WARNING},
		{KNOWN ATTRIBUTE(198, "Host_Reads_GiB", 100, 8), -1, DISK_OK},
		{SPINS ATTRIBUTE(5, "Reallocated_Sector_Ct", 90, 4000), -1, DISK_WARNING},
		{SPINS ATTRIBUTE(5, "Reallocated_Sector_Ct", 100, 8), -1, DISK_OK},
		{PASSED FAILED("now", "true"), -1, DISK_WARNING},
		{PASSED FAILED("now", "false"), -1, DISK_OK},
		{PASSED FAILED("past", "true"), -1, DISK_OK},
		{SCSI "json.temperature.current = 0;\n", -1, DISK_UNKNOWN},
		{SCSI "json.temperature.current = 31;\n", -1, DISK_OK},
	};

	for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
		struct disk_device device = {0};

		disk_read_smart(cases[i].text, &device);
		if (device.readings[DISK_WEAR_PERCENT] != cases[i].wear || device.state != cases[i].state)
			fail_msg("misjudged: %s", cases[i].text);
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {cmocka_unit_test(only_a_worn_or_damaged_disk_is_blamed)};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
