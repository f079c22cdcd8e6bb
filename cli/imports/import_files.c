/* SPDX-License-Identifier: Apache-2.0
 * kedge import --output: converts an appliance to files, without a cluster. */
#include "cli/imports/import.h"

#include "cli/output/transfer.h"

#include <errno.h>
#include <limits.h>
#include <string.h>

static int create_file(const struct import *im, const char *name, const char *suffix, FILE **ret, struct err *e)
{
	char path[PATH_MAX];

	(void)snprintf(path, sizeof path, "%s/%s%s", im->args.output ? im->args.output : ".", name, suffix);
	*ret = fopen(path, "w+xe");
	return *ret ? 0 : err_set(e, PROTO_E_INVALID, "create %.300s: %s", path, strerror(errno));
}

static int convert_disk(struct import *im, size_t machine, size_t disk, struct err *e)
{
	struct import_disk *d = &im->disks[machine][disk];
	int rc = import_open_disk(im, machine, disk, e);
	FILE *file = NULL;

	transfer_step("converting %s", d->volume);
	if (rc == 0 && d->disk.size > 0)
		rc = create_file(im, d->volume, ".qcow2", &file, e);
	if (file) {
		rc = disk_to_qcow2(&d->disk, fileno(file), e);
		(void)fclose(file);
	}
	disk_close(&d->disk);
	return rc;
}

int import_write_files(struct import *im, struct err *e)
{
	int rc = 0;

	for (size_t i = 0; i < im->appliance.n_machines; i++)
		for (size_t k = 0; rc == 0 && k < im->appliance.machines[i].n_disks; k++)
			rc = convert_disk(im, i, k, e);
	return rc < 0 ? rc : import_write_documents(im, e);
}

int import_write_documents(const struct import *im, struct err *e)
{
	struct buf text = {0};
	FILE *file = NULL;
	int rc = create_file(im, "vms", ".yaml", &file, e);

	if (!file)
		return rc;
	import_print_left_out(im, "# ", file);
	import_documents(im, false, &text);
	rc = fwrite(text.data, text.len, 1, file) == 1 ? 0 : -1;
	buf_free(&text);
	return fclose(file) == 0 && rc == 0 ? 0 : err_set(e, PROTO_E_INVALID, "write vms.yaml: %s", strerror(errno));
}
