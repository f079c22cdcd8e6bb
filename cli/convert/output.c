/* SPDX-License-Identifier: Apache-2.0
 * Writes disk images with qemu-img, and OVAs with libarchive. */
#include "cli/convert/output.h"

#include "cli/convert/tool.h"

#include <archive.h>
#include <archive_entry.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

#define USTAR_BYTES_MAX ((8ULL << 30) - 1)
#define VMDK_OPTIONS    "subformat=streamOptimized,adapter_type=lsilogic"

static const struct output_format formats[] = {
	{".ova", "vmdk", VMDK_OPTIONS, SECTOR_BYTES},
	{".vmdk", "vmdk", VMDK_OPTIONS, SECTOR_BYTES},
	{".qcow2", "qcow2", "compat=1.1", SECTOR_BYTES},
	{".xml", "qcow2", "compat=1.1", SECTOR_BYTES},
	{".conf", "qcow2", "compat=1.1", SECTOR_BYTES},
	{".vhdx", "vhdx", "subformat=dynamic", SECTOR_BYTES},
	{".vhd", "vpc", "subformat=fixed,force_size=on", 1 << 20}, /* as Azure requires */
};

const struct output_format *output_format_of(const char *path)
{
	for (size_t i = 0; i < ARRAY_LEN(formats); i++)
		if (package_has_suffix(path, formats[i].suffix))
			return &formats[i];
	return NULL;
}

int output_disk(const struct output_format *format, int source, uint64_t size, struct part *file, watch_fn watch,
		struct err *e)
{
	char from[TOOL_NAME_BYTES], to[TOOL_NAME_BYTES], bytes[24];
	const char *const create[] = {"qemu-img", "create",        "-q", "-f",  format->driver,
				      "-o",       format->options, to,   bytes, NULL};
	/* Without a cache mode, qemu-img does not flush. The caller syncs the file. */
	const char *const convert[] = {"qemu-img",     "convert", "-p", "-n", "--target-is-zero", "-f", "raw", "-O",
				       format->driver, from,      to,   NULL};
	struct stat st;
	int rc;

	tool_nbd_name(source, "view", from);
	tool_file_name(file->fd, to);
	size = (size + format->alignment - 1) / format->alignment * format->alignment;
	(void)snprintf(bytes, sizeof bytes, "%llu", (unsigned long long)size);
	rc = tool_run(&(struct tool){.argv = create, .output = file->fd, .watch = watch}, NULL, e);
	if (rc == 0)
		rc = tool_run(&(struct tool){convert, &source, 1, file->fd, watch, 0}, NULL, e);
	CHECK(fstat(file->fd, &st) == 0);
	file->size = (uint64_t)st.st_size;
	return rc;
}

/* ---- OVA ---- */

static int archive_failed(struct archive *a, struct err *e)
{
	return err_set(e, PROTO_E_INVALID, "write the archive: %s", strerror(archive_errno(a)));
}

static int archive_sink(void *ctx, const uint8_t *data, size_t n, struct err *e)
{
	return archive_write_data(ctx, data, n) == (la_ssize_t)n ? 0 : archive_failed(ctx, e);
}

static int begin_member(struct archive *a, const char *name, uint64_t size, struct err *e)
{
	struct archive_entry *entry = archive_entry_new();
	int status;

	CHECK(entry != NULL);
	archive_entry_set_pathname(entry, name);
	archive_entry_set_mode(entry, AE_IFREG | 0644);
	archive_entry_set_size(entry, (la_int64_t)size);
	archive_entry_set_mtime(entry, (time_t)(clock_wall() / USEC_PER_SEC), 0);
	status = archive_write_header(a, entry);
	archive_entry_free(entry);
	return status == ARCHIVE_OK ? 0 : archive_failed(a, e);
}

static int write_text(struct archive *a, const char *name, const struct buf *text, struct err *e)
{
	int rc = begin_member(a, name, text->len, e);

	return rc < 0 ? rc : archive_sink(a, text->data, text->len, e);
}

/* The descriptor and the manifest come first, so that a consumer can stream the archive. */
static int write_head(struct archive *a, const struct machine *m, const struct part *disks, watch_fn watch,
		      struct err *e)
{
	char ovf_name[NAME_BYTES_MAX + 8], manifest_name[NAME_BYTES_MAX + 8];
	struct buf ovf = {0}, manifest = {0};
	uint64_t sizes[VM_DISKS_MAX] = {0};
	int rc = 0;

	(void)snprintf(ovf_name, sizeof ovf_name, "%s.ovf", m->name);
	(void)snprintf(manifest_name, sizeof manifest_name, "%s.mf", m->name);
	for (size_t i = 0; i < m->n_disks; i++)
		sizes[i] = disks[i].size;
	ovf_write(m, sizes, &ovf);
	manifest_add_text(ovf_name, &ovf, &manifest);
	for (size_t i = 0; rc == 0 && i < m->n_disks; i++)
		rc = manifest_add(m->disks[i].file, &disks[i], watch, &manifest, e);
	if (rc == 0)
		rc = write_text(a, ovf_name, &ovf, e);
	if (rc == 0)
		rc = write_text(a, manifest_name, &manifest, e);
	buf_free(&ovf);
	buf_free(&manifest);
	return rc;
}

int output_ova(const struct machine *m, struct part *disks, int fd, watch_fn watch, struct err *e)
{
	struct archive *a = archive_write_new();
	bool is_large = false;
	int rc;

	for (size_t i = 0; i < m->n_disks; i++)
		is_large |= disks[i].size > USTAR_BYTES_MAX;
	CHECK(a && archive_write_set_format(a, is_large ? ARCHIVE_FORMAT_TAR_GNUTAR : ARCHIVE_FORMAT_TAR_USTAR) == 0);
	(void)archive_write_set_bytes_per_block(a, 0); /* unbuffered */
	rc = archive_write_open_fd(a, fd) == ARCHIVE_OK ? write_head(a, m, disks, watch, e) : archive_failed(a, e);
	for (size_t i = 0; rc == 0 && i < m->n_disks; i++) {
		rc = begin_member(a, m->disks[i].file, disks[i].size, e);
		if (rc == 0)
			rc = part_stream(&disks[i], archive_sink, a, watch, e);
		part_close(&disks[i]);
	}
	if (rc == 0 && archive_write_close(a) != ARCHIVE_OK)
		rc = archive_failed(a, e);
	if (rc < 0)
		(void)archive_write_fail(a); /* or it would pad the member to its full size */
	(void)archive_write_free(a);
	return rc;
}
