/* SPDX-License-Identifier: Apache-2.0
 * Imports a backup of Proxmox VE. The archive interleaves its disks, so all volumes are written at once, in one pass.
 */
#include "cli/imports/import.h"

#include "base/storage/data_file.h"
#include "cli/output/transfer.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

struct extraction {
	struct import *im;
	unsigned devices[VM_DISKS_MAX], variables; /* their numbers in the archive; 0: it has none */
	struct target *targets[VM_DISKS_MAX];
	struct import_link links[VM_DISKS_MAX];
	bool has_write_failed;
	struct part files[VM_DISKS_MAX]; /* instead of the targets */
};

static void match_disks(struct import *im)
{
	struct machine *m = &im->appliance.machines[0];
	uint64_t size = 0;

	for (size_t i = 0; i < m->n_disks; i++) {
		struct machine_disk *d = &m->disks[i];

		text_fit(d->file, sizeof d->file, vma_find(im->backup, d->id, &d->size) ? d->id : "");
	}
	im->has_variables =
		m->is_uefi && !im->args.output && vma_find(im->backup, "efidisk0", &size) && size >= UEFI_FLASH_BYTES;
}

int import_read_backup(struct import *im, const char *path, struct err *e)
{
	struct part *file = &im->backup_file;
	struct buf text = {0}, firewall = {0};
	struct stat st;
	int rc;

	file->fd = open(path, O_RDONLY | O_NONBLOCK | O_CLOEXEC);
	if (file->fd < 0 || data_file_stat(file->fd, &st) < 0) {
		rc = err_set(e, PROTO_E_INVALID, "%s", strerror(errno));
	} else {
		file->size = (uint64_t)st.st_size;
		rc = S_ISREG(st.st_mode) ? vma_open(file, &im->backup, e)
					 : err_set(e, PROTO_E_INVALID, "not a regular file");
	}
	if (rc < 0) {
		part_close(file);
		return rc;
	}
	if (vma_configuration(im->backup, "qemu-server.fw", &firewall, nullptr) < 0)
		buf_append(&firewall, "", 1); /* the VM has no rules */
	rc = vma_configuration(im->backup, "qemu-server.conf", &text, e);
	if (rc == 0)
		rc = proxmox_parse((char *)text.data, (char *)firewall.data, "vm", &im->appliance, e);
	if (rc == 0)
		match_disks(im);
	buf_free(&text);
	buf_free(&firewall);
	return rc < 0 ? rc : import_select_disks(im, e);
}

static int store(void *extraction, unsigned device, uint64_t offset, const uint8_t *data, size_t n, struct err *e)
{
	struct extraction *x = extraction;

	if (device == x->variables && offset < UEFI_FLASH_BYTES)
		memcpy(x->im->variables.data + offset, data,
		       n < UEFI_FLASH_BYTES - offset ? n : UEFI_FLASH_BYTES - offset);
	for (size_t i = 0; i < VM_DISKS_MAX; i++) {
		if (x->devices[i] != device)
			continue;
		if (x->targets[i]) {
			int rc = target_write(x->targets[i], offset, data, n, transfer_watch, e);

			x->has_write_failed = rc < 0;
			return rc;
		}
		if (data_file_write(x->files[i].fd, data, n, offset) < 0)
			return err_set(e, PROTO_E_INVALID, "write a temporary file: %s", strerror(errno));
	}
	return 0;
}

static struct extraction *extraction_new(struct import *im)
{
	const struct machine *m = &im->appliance.machines[0];
	struct extraction *x = xcalloc(1, sizeof *x);
	uint64_t size;

	x->im = im;
	for (size_t i = 0; i < m->n_disks; i++)
		x->devices[i] = vma_find(im->backup, m->disks[i].id, &size);
	if (m->is_uefi) {
		x->variables = vma_find(im->backup, "efidisk0", &size);
		im->variables.len = 0;
		memset(buf_reserve(&im->variables, UEFI_FLASH_BYTES), 0, UEFI_FLASH_BYTES);
		im->variables.len = UEFI_FLASH_BYTES;
	}
	return x;
}

static int extract(struct extraction *x, struct err *e)
{
	struct import *im = x->im;
	bool is_planned = im->has_variables;
	int rc;

	transfer_step("extracting the backup");
	rc = vma_extract(im->backup, store, x, transfer_watch, e);
	if (rc < 0)
		return rc;
	import_take_variables(im);
	if (is_planned && !im->has_variables)
		print_warning("the UEFI variables are left out, because they are not those of OVMF's 4 MiB build");
	return 0;
}

static int open_target(struct extraction *x, size_t i, struct err *e)
{
	const struct import_disk *d = &x->im->disks[0][i];
	int rc = import_export(x->im, 0, d, e);

	if (rc == 0)
		rc = import_connect(x->im, 0, d, &x->links[i], e);
	if (rc < 0)
		return rc;
	rc = target_open(x->links[i].fd, d->volume, transfer_watch, &x->targets[i], e);
	return rc < 0 ? import_disconnect(&x->links[i], rc, e) : 0;
}

static int write_once(struct import *im, bool *ret_is_final, struct err *e)
{
	struct extraction *x = extraction_new(im);
	int rc = 0;

	for (size_t i = 0; rc == 0 && i < VM_DISKS_MAX; i++)
		rc = x->devices[i] ? open_target(x, i, e) : 0;
	if (rc == 0) {
		rc = extract(x, e);
		*ret_is_final = rc < 0 && !x->has_write_failed;
	}
	for (size_t i = 0; i < VM_DISKS_MAX; i++) {
		if (!x->targets[i])
			continue;
		if (rc == 0)
			rc = target_flush(x->targets[i], transfer_watch, e);
		if (rc == 0 && (rc = target_compare(x->targets[i], transfer_watch, e)) < 0) {
			*ret_is_final = rc == PROTO_E_CONFLICT;
			(void)err_wrap(e, rc, "compare %s with its source", im->disks[0][i].volume);
		}
		(void)target_close(x->targets[i]);
		rc = import_disconnect(&x->links[i], rc, e);
	}
	free(x);
	return rc;
}

/* What an earlier attempt wrote is correct, so zeroes are still skipped. */
static int write_all(struct import *im, struct err *e)
{
	bool is_final = false;
	int rc = write_once(im, &is_final, e);

	for (unsigned attempt = 1; !is_final && transfer_may_retry(rc, attempt, e); attempt++) {
		struct vma *again = NULL;

		if (vma_open(&im->backup_file, &again, e) < 0)
			return PROTO_E_INVALID;
		(void)vma_free(im->backup);
		im->backup = again;
		rc = write_once(im, &is_final, e);
	}
	return rc;
}

int import_write_backup(struct import *im, struct err *e)
{
	const struct machine *m = &im->appliance.machines[0];
	int rc = import_create_volumes(im, 0, e);

	if (rc == 0)
		rc = write_all(im, e);
	for (size_t i = 0; rc == 0 && i < m->n_disks; i++)
		rc = import_unexport(im, im->disks[0][i].volume, e);
	return rc;
}

int import_scan_backup(struct import *im, struct err *e)
{
	struct extraction *x = extraction_new(im);
	int rc;

	memset(x->devices, 0, sizeof x->devices);
	im->has_variables = false; /* nothing is planned yet */
	rc = extract(x, e);
	free(x);
	return rc;
}

int import_unpack_backup(struct import *im, struct err *e)
{
	const struct machine *m = &im->appliance.machines[0];
	struct extraction *x = extraction_new(im);
	int rc = 0;

	for (size_t i = 0; rc == 0 && i < m->n_disks; i++) {
		rc = part_create(im->args.output, &x->files[i], e);
		if (rc == 0 && data_file_truncate(x->files[i].fd, m->disks[i].size) < 0) {
			rc = err_set(e, PROTO_E_INVALID, "create a temporary file: %s", strerror(errno));
			part_close(&x->files[i]);
		}
		if (rc == 0)
			rc = disk_from_part(&x->files[i], transfer_watch, &im->disks[0][i].disk, e);
	}
	if (rc == 0)
		rc = extract(x, e);
	free(x);
	return rc;
}
