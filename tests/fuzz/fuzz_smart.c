/* SPDX-License-Identifier: Apache-2.0
 * smartctl's output, which repeats what a disk says: any input leaves bounded, printable texts. */
#include "features/disks/devices.h"
#include "tests/fuzz/fuzz.h"

bool fuzz_seed(unsigned i, struct buf *ret)
{
	buf_printf(ret, "json = {};\njson.serial_number = \"S3Z9\";\njson.smart_status.passed = true;\n"
			"json.ata_smart_attributes.table[0].id = 197;\n"
			"json.ata_smart_attributes.table[0].raw.string = \"8\";\n");
	return i == 0;
}

void fuzz_begin(void)
{
}

int LLVMFuzzerTestOneInput(const uint8_t *p, size_t n)
{
	struct disk_device device = {0};
	struct buf text = {0};

	buf_append(&text, p, n);
	buf_append(&text, "", 1);
	disk_read_smart((char *)text.data, &device);
	CHECK(!text_mistake(device.serial) && !text_mistake(device.model) && !text_mistake(device.problem));
	buf_free(&text);
	return 0;
}
