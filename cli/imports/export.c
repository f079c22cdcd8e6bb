/* SPDX-License-Identifier: Apache-2.0
 * kedge export: writes a VM's disks, as of one instant, to an OVA, to a disk image, or next to a definition for libvirt
 * or Proxmox VE. Each file is written under a temporary name. The one that the user named gets its name last, so it
 * never refers to an incomplete disk. */
#include "cli/convert.h"

#include "base/derive.h"
#include "base/firmware_volume.h"
#include "cli/arguments/size.h"
#include "cli/client/disk_stream.h"
#include "cli/imports/export.h"
#include "cli/output/transfer.h"

#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

struct export_file {
	char path[PATH_MAX], partial[PATH_MAX]; /* @partial is "" unless that file exists */
	struct part part;
};

struct export_job {
	const struct args *args;
	const struct output_format *format;
	struct export_vm vm;
	struct disk_stream stream;
	char directory[PATH_MAX], stem[NAME_MAX + 1]; /* of the output, whose name is the stem and a suffix */
	/* The output itself; then, for a definition, each disk and the UEFI variables. */
	struct export_file files[1 + VM_DISKS_MAX + 1];
	size_t n_files;
};

/* ---- the names ---- */

static enum export_form form_of(const char *path)
{
	if (package_has_suffix(path, ".ova"))
		return EXPORT_OVA;
	if (package_has_suffix(path, ".xml"))
		return EXPORT_LIBVIRT;
	return package_has_suffix(path, ".conf") ? EXPORT_PROXMOX : EXPORT_DISK;
}

static int read_output(struct export_job *x, struct err *e)
{
	const char *to = x->args->output;
	char copy[PATH_MAX];

	x->format = to ? output_format_of(to) : NULL;
	if (!x->format)
		return err_set(e, PROTO_E_INVALID,
			       "specify --output FILE, ending in .xml (libvirt), .conf (Proxmox VE), .ova, .qcow2, "
			       ".vmdk, .vhdx or .vhd");
	x->vm.form = form_of(to);
	text_fit(copy, sizeof copy, to);
	text_fit(x->stem, sizeof x->stem, basename(copy));
	x->stem[strrchr(x->stem, '.') ? strrchr(x->stem, '.') - x->stem : 0] = '\0';
	text_fit(copy, sizeof copy, to);
	if (!realpath(dirname(copy), x->directory))
		return err_set(e, PROTO_E_INVALID, "create %.200s: %s", to, strerror(errno));
	if (x->vm.form == EXPORT_PROXMOX && (strlen(x->stem) < 3 || x->stem[strspn(x->stem, "0123456789")]))
		return err_set(e, PROTO_E_INVALID, "name the file after a free VM ID of Proxmox VE, as in 100.conf");
	text_fit(x->files[x->n_files++].path, PATH_MAX, to);
	return 0;
}

static void add_file(struct export_job *x, const char *name)
{
	(void)snprintf(x->files[x->n_files++].path, PATH_MAX, "%.3500s/%s", x->directory, name);
}

/* Proxmox VE recognizes the owner of a disk by its name. */
static void name_files(struct export_job *x)
{
	struct machine *m = &x->vm.machine;
	bool is_proxmox = x->vm.form == EXPORT_PROXMOX, is_definition = is_proxmox || x->vm.form == EXPORT_LIBVIRT;

	for (size_t i = 0; i < m->n_disks; i++) {
		(void)snprintf(m->disks[i].file, PACKAGE_NAME_BYTES,
			       is_proxmox      ? "vm-%s-disk-%zu.qcow2"
			       : is_definition ? "%s-disk%zu.qcow2"
					       : "%s-disk%zu.vmdk",
			       is_definition ? x->stem : m->name, i);
		if (is_definition)
			add_file(x, m->disks[i].file);
	}
	if (!is_definition || !m->is_uefi)
		return;
	if (is_proxmox)
		(void)snprintf(m->variables.file, PACKAGE_NAME_BYTES, "vm-%s-disk-%zu.raw", x->stem, m->n_disks);
	else
		(void)snprintf(m->variables.file, PACKAGE_NAME_BYTES, "%s_VARS.fd", x->stem);
	add_file(x, m->variables.file);
}

/* ---- the content ---- */

/* Copies @volume into @to. PROTO_E_CONFLICT: the stream lacks it. */
static int write_volume(struct export_job *x, const char *volume, const struct output_format *format, struct part *to,
			uint64_t *ret_size, struct err *e)
{
	const struct msgpack_object *disks = unpack_key(x->stream.status.result, "disks");
	char name[NAME_BYTES_MAX];

	transfer_step("reading %s", volume);
	for (size_t k = 0; k < unpack_count(disks); k++) {
		int fd;

		if (strcmp(text_of(unpack_at(disks, k), "volume", name, sizeof name), volume) != 0)
			continue;
		*ret_size = number_of(unpack_at(disks, k), "size");
		fd = disk_stream_attach(&x->stream, k, e);
		return fd < 0 ? fd
			      : disk_stream_detach(&x->stream,
						   output_disk(format, fd, *ret_size, to, transfer_watch, e), e);
	}
	return err_set(e, PROTO_E_CONFLICT, "the VM's disks changed during the export; try again");
}

static int write_disk(struct export_job *x, size_t i, struct part *to, struct err *e)
{
	return write_volume(x, x->vm.volumes[i], x->format, to, &x->vm.machine.disks[i].size, e);
}

static int write_ova(struct export_job *x, struct err *e)
{
	struct part disks[VM_DISKS_MAX];
	size_t n = 0;
	int rc = 0;

	for (; rc == 0 && n < x->vm.machine.n_disks; n++) {
		disks[n] = (struct part){.fd = -1};
		rc = part_create(x->directory, &disks[n], e);
		if (rc == 0)
			rc = write_disk(x, n, &disks[n], e);
	}
	disk_stream_close(&x->stream);
	transfer_step("writing the archive");
	if (rc == 0)
		rc = output_ova(&x->vm.machine, disks, x->files->part.fd, transfer_watch, e);
	while (n > 0)
		part_close(&disks[--n]);
	return rc;
}

static void discard(struct export_file *file)
{
	if (!file->partial[0])
		return;
	(void)unlink(file->partial);
	file->partial[0] = '\0';
	part_close(&file->part);
}

/* Writes the last file. The firmware volume, which also has the keys of the TPM, is read into a file without a name.
 * A VM that has never run has no variables, and so no such file. */
static int write_variables(struct export_job *x, struct err *e)
{
	static const struct output_format raw = {".raw", "raw", "preallocation=off", SECTOR_BYTES};
	struct export_file *file = &x->files[x->n_files - 1];
	struct part volume = {.fd = -1};
	struct buf flash = {0};
	char name[NAME_BYTES_MAX];
	int rc = part_create(x->directory, &volume, e);

	(void)name_of_disk(x->vm.machine.name, FIRMWARE_DISK, name);
	if (rc == 0)
		rc = write_volume(x, name, &raw, &volume, &(uint64_t){0}, e);
	if (rc == 0 && pread(volume.fd, buf_reserve(&flash, UEFI_FLASH_BYTES), UEFI_FLASH_BYTES,
			     FIRMWARE_VARIABLES_AT) == UEFI_FLASH_BYTES)
		flash.len = UEFI_FLASH_BYTES;
	if (rc == 0 && uefi_inspect(&flash, &(bool){false})) {
		rc = part_append(&file->part, flash.data, flash.len, e);
	} else if (rc == 0) {
		discard(file);
		x->n_files--;
		x->vm.machine.variables.file[0] = '\0';
	}
	part_close(&volume);
	buf_free(&flash);
	return rc;
}

static int write_definition(struct export_job *x, struct err *e)
{
	const struct machine *m = &x->vm.machine;
	struct buf text = {0};
	int rc = 0;

	for (size_t i = 0; rc == 0 && i < m->n_disks; i++)
		rc = write_disk(x, i, &x->files[1 + i].part, e);
	if (rc == 0 && m->variables.file[0])
		rc = write_variables(x, e);
	if (rc < 0)
		return rc;
	if (x->vm.form == EXPORT_LIBVIRT)
		libvirt_write(m, x->directory, &text, &x->vm.changed);
	else
		proxmox_write(m, x->stem, &text, &x->vm.changed);
	rc = part_append(&x->files->part, text.data, text.len, e);
	buf_free(&text);
	return rc;
}

static int write_once(struct export_job *x, bool *ret_frozen, struct err *e)
{
	int rc;

	transfer_step("waiting for the disks");
	x->stream = (struct disk_stream){.args = x->args};
	rc = disk_stream_open(&x->stream, "vm", x->vm.machine.name, e);
	*ret_frozen = flag_of(x->stream.status.result, "frozen");
	if (rc == 0 && x->vm.form == EXPORT_DISK)
		rc = write_disk(x, 0, &x->files->part, e);
	else if (rc == 0)
		rc = x->vm.form == EXPORT_OVA ? write_ova(x, e) : write_definition(x, e);
	disk_stream_close(&x->stream);
	return rc;
}

/* ---- the files ---- */

static int create_partial(struct export_file *file, bool may_replace, struct err *e)
{
	struct stat st;

	if (lstat(file->path, &st) == 0 && (!may_replace || !S_ISREG(st.st_mode)))
		return err_set(e, PROTO_E_EXISTS, "%.200s already exists; --force replaces a regular file", file->path);
	(void)snprintf(file->partial, sizeof file->partial, "%.4000s.XXXXXX.part", file->path);
	file->part.fd = mkostemps(file->partial, (int)strlen(".part"), O_CLOEXEC);
	if (file->part.fd >= 0)
		return 0;
	file->partial[0] = '\0';
	return err_set(e, PROTO_E_INVALID, "create %.200s: %s", file->path, strerror(errno));
}

/* The file may have been created during the export. Not every file system supports RENAME_NOREPLACE. */
static int move_into_place(const struct export_file *file, bool may_replace)
{
	if (may_replace)
		return rename(file->partial, file->path);
	if (renameat2(AT_FDCWD, file->partial, AT_FDCWD, file->path, RENAME_NOREPLACE) == 0)
		return 0;
	return errno == EEXIST ? -1 : rename(file->partial, file->path);
}

static int publish(struct export_job *x, struct err *e)
{
	struct stat st;
	int directory;

	transfer_step("syncing");
	for (struct export_file *file = x->files; file < x->files + x->n_files; file++) {
		if (fsync(file->part.fd) < 0 || fstat(file->part.fd, &st) < 0)
			return err_set(e, PROTO_E_INVALID, "write %.200s: %s", file->path, strerror(errno));
		file->part.size = (uint64_t)st.st_size;
	}
	for (size_t i = x->n_files; i-- > 0;) {
		if (move_into_place(&x->files[i], x->args->force) < 0)
			return err_set(e, PROTO_E_INVALID, "write %.200s: %s", x->files[i].path, strerror(errno));
		x->files[i].partial[0] = '\0';
		(void)close(x->files[i].part.fd);
	}
	directory = open(x->directory, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	if (directory >= 0) {
		(void)fsync(directory); /* not every file system supports it */
		(void)close(directory);
	}
	return 0;
}

/* After a failure of the stream, all disks are read again, as of a new instant. */
static int write_files(struct export_job *x, bool *ret_frozen, struct err *e)
{
	unsigned attempt = 0;
	int rc = 0;

	transfer_catch_signals();
	for (size_t i = 0; rc == 0 && i < x->n_files; i++)
		rc = create_partial(&x->files[i], x->args->force, e);
	if (rc == 0)
		do
			rc = write_once(x, ret_frozen, e);
		while (x->stream.error.code < 0 && transfer_may_retry(rc, ++attempt, e));
	if (rc == 0)
		rc = publish(x, e);
	for (size_t i = 0; i < x->n_files; i++)
		discard(&x->files[i]);
	return rc;
}

/* ---- the result ---- */

static const char *next_item(const struct buf *list, const char *previous)
{
	size_t at = previous ? (size_t)(previous - (const char *)list->data) + strlen(previous) + 1 : 0;

	return at < list->len ? (const char *)list->data + at : NULL;
}

static void warn_of_differences(const struct export_job *x, bool is_frozen)
{
	struct buf names = {0};

	for (const char *item = NULL; (item = next_item(&x->vm.left_out, item));)
		buf_printf(&names, "%s%s", names.len ? ", " : "", item);
	if (names.len > 0)
		print_warning("left out: %.*s", (int)names.len, (char *)names.data);
	buf_free(&names);
	for (const char *item = NULL; (item = next_item(&x->vm.changed, item));)
		print_warning("changed: %s", item);
	if (x->vm.is_running && !is_frozen)
		print_warning(
			"the VM is running and was not frozen, so the export is only crash-consistent; stop it, or "
			"install a guest agent (Windows also needs --freeze)");
}

static uint64_t total_bytes(const struct export_job *x)
{
	uint64_t bytes = 0;

	for (size_t i = 0; i < x->n_files; i++)
		bytes += x->files[i].part.size;
	return bytes;
}

static void pack_list(struct pack *p, const char *key, const struct buf *list)
{
	pack_key(p, key);
	pack_array(p);
	for (const char *item = NULL; (item = next_item(list, item));)
		pack_str(p, item);
	pack_end(p);
}

static void print_as_json(const struct export_job *x, bool is_frozen)
{
	struct buf packed = {0};
	struct pack p = {.out = &packed};
	struct unpack result;

	pack_map(&p);
	pack_kv_str(&p, "vm", x->vm.machine.name);
	pack_kv_str(&p, "file", x->args->output);
	pack_kv_u64(&p, "bytes", total_bytes(x));
	pack_kv_bool(&p, "running", x->vm.is_running);
	pack_kv_bool(&p, "frozen", is_frozen);
	pack_key(&p, "further_files");
	pack_array(&p);
	for (size_t i = 1; i < x->n_files; i++)
		pack_str(&p, x->files[i].path);
	pack_end(&p);
	pack_list(&p, "left_out", &x->vm.left_out);
	pack_list(&p, "changed", &x->vm.changed);
	pack_end(&p);
	CHECK(unpack_open(&result, packed.data, packed.len) == 0);
	print_json(result.root, 0);
	unpack_free(&result);
	buf_free(&packed);
}

static void print_as_text(const struct export_job *x)
{
	const char *bridges = x->vm.machine.n_nics > 0 ? "; first give each NIC a bridge of that host" : "";
	char size[32];

	size_format(total_bytes(x), size, sizeof size);
	(void)printf("vm %s: exported to %s (%s)\n", x->vm.machine.name, x->args->output, size);
	for (size_t i = 1; i < x->n_files; i++)
		(void)printf("  with %s\n", x->files[i].path);
	if (x->vm.form == EXPORT_LIBVIRT)
		(void)printf("to run it: virsh define %s, with the other files at these paths%s\n", x->args->output,
			     bridges);
	if (x->vm.form == EXPORT_PROXMOX)
		(void)printf("to run it: copy it to /etc/pve/qemu-server/, and the other files to "
			     "/var/lib/vz/images/%s/%s\n",
			     x->stem, bridges);
}

int command_export(const struct args *args, struct err *e)
{
	struct export_job *x = xcalloc(1, sizeof *x);
	bool is_frozen = false;
	int rc;

	x->args = args;
	rc = read_output(x, e);
	if (rc == 0)
		rc = export_read_vm(args, &x->vm, e);
	if (rc == 0)
		rc = disk_stream_check_access(args, e);
	if (rc == 0) {
		name_files(x);
		rc = write_files(x, &is_frozen, e);
	}
	if (rc < 0)
		(void)err_wrap(e, rc, "export %.64s", args->words[0]);
	if (transfer_end(rc, e) == 0) {
		warn_of_differences(x, is_frozen);
		if (args->json)
			print_as_json(x, is_frozen);
		else
			print_as_text(x);
	}
	buf_free(&x->vm.left_out);
	buf_free(&x->vm.changed);
	free(x);
	return rc;
}
