/* SPDX-License-Identifier: Apache-2.0
 * Gives an imported VM the UEFI variables of its source. */
#include "cli/imports/import.h"

#include "cli/output/transfer.h"
#include "base/firmware_volume.h"

void import_take_variables(struct import *im)
{
	im->has_variables =
		uefi_inspect(&im->variables, &im->appliance.machines[0].has_secure_boot) && !im->args.output;
}

int import_write_variables(struct import *im, struct err *e)
{
	struct buf content = {0};
	struct part file = {.fd = -1};
	int rc;

	if (!im->has_variables)
		return 0;
	CHECK(im->variables.len >= UEFI_FLASH_BYTES);
	firmware_volume_make(im->variables.data, UEFI_FLASH_BYTES, &content);
	rc = part_create(NULL, &file, e);
	if (rc == 0)
		rc = part_append(&file, content.data, content.len, e);
	buf_free(&content);
	if (rc < 0) {
		part_close(&file);
		return rc;
	}
	rc = disk_from_part(&file, transfer_watch, &im->firmware.disk, e);
	if (rc == 0)
		rc = import_create_volume(im, 0, &im->firmware, FIRMWARE_VOLUME_BYTES, e);
	if (rc == 0)
		rc = import_write_disk(im, 0, &im->firmware, e);
	disk_close(&im->firmware.disk);
	return rc;
}
