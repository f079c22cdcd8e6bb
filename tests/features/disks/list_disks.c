/* SPDX-License-Identifier: Apache-2.0
 * Prints what kedged would report of the disks. usage: list-disks SYSFS DATA-DIRECTORY SMART-DIRECTORY */
#include "features/disks/devices.h"

#include <stdio.h>

int main(int argc, char **argv)
{
	static struct disk_devices all;

	if (argc != 4)
		return 2;
	disk_devices_find(&(struct disk_paths){argv[1], argv[2], argv[3]}, &all);
	for (const struct disk_device *d = all.v; d < all.v + all.n; d++)
		(void)printf("%s serial=%s volumes=%d state=%d temperature=%lld: %s\n", d->name, d->serial,
			     d->has_volumes, (int)d->state, (long long)d->readings[DISK_TEMPERATURE], d->problem);
	return 0;
}
