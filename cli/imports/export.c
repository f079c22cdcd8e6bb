/* SPDX-License-Identifier: Apache-2.0
 * kedge export: writes a VM's disks, as of one instant, to an OVA or a disk image on this machine. */
#include "cli/convert.h"

#include "cli/client/disk_stream.h"
#include "cli/arguments/size.h"
#include "cli/output/transfer.h"
#include "cli/convert/convert.h"
#include "base/derive.h"

#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

struct export_job {
	const struct args *args;
	const struct output_format *format;
	bool is_ova, is_running;
	struct machine machine;
	char volumes[VM_DISKS_MAX][2 * NAME_BYTES_MAX]; /* of machine.disks */
	struct disk_stream stream;
	char directory[PATH_MAX], partial[PATH_MAX];
	struct part file;
};

/* ---- the VM ---- */

static void read_hardware(const struct vm_spec *spec, struct machine *m)
{
	bool has_disk = false;

	m->has_tpm = spec->tpm;
	m->cores = spec->vcpus % spec->sockets == 0 ? spec->vcpus / spec->sockets : 0;
	memcpy(m->uuid, spec->bios_uuid, sizeof m->uuid);
	for (size_t i = 0; i < spec->n_networks; i++)
		m->nics[i].is_unplugged = spec->networks[i].unplugged;
	for (size_t i = 0; i < spec->n_boot_order; i++) {
		has_disk |= strcmp(spec->boot_order[i].device, "disk") == 0;
		if (strcmp(spec->boot_order[i].device, "network") == 0)
			m->network_boot = has_disk ? NETWORK_BOOT_LAST : NETWORK_BOOT_FIRST;
	}
}

static void name_nic_fields(const struct vm_spec *spec, struct buf *names)
{
	for (size_t i = 0; i < spec->n_networks; i++) {
		if (spec->networks[i].n_trunk > 0 || spec->networks[i].any_mac)
			buf_printf(names, "%strunk and any-mac of NIC %zu", names->len ? ", " : "", i);
		if (spec->networks[i].n_extra_addresses > 0 || spec->networks[i].forwards)
			buf_printf(names, "%sforwards and extra-addresses of NIC %zu", names->len ? ", " : "", i);
		if (spec->networks[i].pci_slot || strcmp(spec->networks[i].model, "auto") != 0)
			buf_printf(names, "%smodel and pci-slot of NIC %zu", names->len ? ", " : "", i);
	}
}

static void warn_of_fields(const struct vm_spec *spec)
{
	static const char carried[] =
		" kind name project vcpus sockets memory size run hardware devices firmware secure-boot tpm "
		"find-loader bios-uuid clock hyperv boot-order on-shutdown boot disks networks ";
	struct buf names = {0};
	char word[NAME_BYTES_MAX];

	for (const struct field *f = vm_kind.fields; f < vm_kind.fields + vm_kind.n; f++) {
		(void)snprintf(word, sizeof word, " %s ", f->name);
		if (!strstr(carried, word) && kind_said(&vm_kind, spec, f->name))
			buf_printf(&names, "%s%s", names.len ? ", " : "", f->name);
	}
	if (strcmp(spec->devices, "scsi") == 0 || strcmp(spec->devices, "legacy") == 0)
		buf_printf(&names, "%sdevices (the guest needs drivers for SATA and E1000)", names.len ? ", " : "");
	name_nic_fields(spec, &names);
	if (names.len > 0)
		print_warning("left out: %.*s", (int)names.len, (char *)names.data);
	buf_free(&names);
}

static void read_platform(const struct vm_spec *spec, struct machine *m)
{
	m->is_uefi = strcmp(spec->firmware, "uefi") == 0;
	m->has_secure_boot = spec->secure_boot;
	m->is_windows = spec->hyperv;
	read_hardware(spec, m);
	if (m->is_uefi || spec->tpm)
		print_warning("UEFI variables and the content of a TPM are not exported");
	if (spec->boot.kernel[0])
		print_warning("the VM boots a kernel directly, which is not exported");
}

static int select_disks(struct export_job *x, const struct vm_spec *spec, struct err *e)
{
	struct machine *m = &x->machine;

	for (size_t i = 0; i < spec->n_disks; i++) {
		const struct volume_spec *d = &spec->disks[i];

		if (x->args->disk && strcmp(d->name, x->args->disk) != 0)
			continue;
		if (d->encrypted && !x->args->decrypt)
			return err_set(e, PROTO_E_INVALID,
				       "disk '%s' is encrypted, but the file would not be; confirm that with --decrypt",
				       d->name);
		m->is_encrypted |= d->encrypted;
		if (d->volume[0])
			text_fit(x->volumes[m->n_disks], sizeof x->volumes[0], d->volume);
		else
			(void)name_of_disk(spec->name, d->name, x->volumes[m->n_disks]);
		(void)snprintf(m->disks[m->n_disks++].file, PACKAGE_NAME_BYTES, "%s-disk%zu.vmdk", spec->name, i);
	}
	if (m->n_disks == 0)
		return err_set(e, PROTO_E_NOT_FOUND, "the VM has no %s (kedge get vm %s)",
			       x->args->disk ? "such disk" : "disks", spec->name);
	if (m->n_disks > 1 && !x->is_ova)
		return err_set(e, PROTO_E_INVALID, "the VM has several disks; export an .ova, or select one: --disk %s",
			       spec->disks[0].name);
	return 0;
}

static int read_spec(struct export_job *x, struct err *e)
{
	struct document *documents = NULL;
	struct args args = *x->args;
	struct buf text = {0};
	size_t n = 0;
	int rc = edit_fetch(&args, "vm", args.words[0], &text, e);

	if (rc == 0 && documents_read("<vm>", "/", &text, NULL, &documents, &n, e) < 0)
		rc = PROTO_E_INVALID;
	if (rc == 0) {
		const struct vm_spec *spec = &documents->vm;

		memcpy(x->machine.name, spec->name, sizeof spec->name);
		x->machine.vcpus = spec->vcpus;
		x->machine.memory = spec->memory;
		rc = select_disks(x, spec, e);
		if (rc == 0)
			read_platform(spec, &x->machine);
		if (rc == 0 && x->is_ova)
			warn_of_fields(spec);
	}
	free(documents);
	buf_free(&text);
	return rc;
}

/* Only the status has the generated MAC addresses. */
static int read_status(struct export_job *x, struct err *e)
{
	const struct msgpack_object *vm, *nics;
	struct rpc_answer answer = {0};
	struct machine *m = &x->machine;
	char state[16];
	int rc = ask_call(x->args, ASK_READ, "vm.show", ARGS(ARG_STR("name", m->name)), &answer, e);

	vm = unpack_key(answer.result, "vm");
	nics = unpack_key(vm, "networks");
	if (!m->uuid[0])
		(void)text_of(vm, "uuid", m->uuid, sizeof m->uuid);
	x->is_running = strcmp(text_of(vm, "state", state, sizeof state), "stopped") != 0;
	for (; m->n_nics < unpack_count(nics) && m->n_nics < VM_CARDS_MAX; m->n_nics++) {
		struct machine_nic *nic = &m->nics[m->n_nics];

		(void)text_of(unpack_at(nics, m->n_nics), "network", nic->network, sizeof nic->network);
		(void)text_of(unpack_at(nics, m->n_nics), "mac", nic->mac, sizeof nic->mac);
	}
	rpc_free(&answer);
	return rc;
}

/* ---- the files ---- */

static int write_disk(struct export_job *x, size_t i, struct part *to, struct err *e)
{
	const struct msgpack_object *disks = unpack_key(x->stream.status.result, "disks");
	char volume[NAME_BYTES_MAX];

	transfer_step("reading %s", x->volumes[i]);
	for (size_t k = 0; k < unpack_count(disks); k++) {
		uint64_t size = number_of(unpack_at(disks, k), "size");
		int fd;

		if (strcmp(text_of(unpack_at(disks, k), "volume", volume, sizeof volume), x->volumes[i]) != 0)
			continue;
		x->machine.disks[i].size = size;
		fd = disk_stream_attach(&x->stream, k, e);
		return fd < 0 ? fd
			      : disk_stream_detach(&x->stream, output_disk(x->format, fd, size, to, transfer_watch, e),
						   e);
	}
	return err_set(e, PROTO_E_CONFLICT, "the VM's disks changed during the export; try again");
}

static int write_ova(struct export_job *x, struct err *e)
{
	struct part disks[VM_DISKS_MAX];
	size_t n = 0;
	int rc = 0;

	for (; rc == 0 && n < x->machine.n_disks; n++) {
		disks[n] = (struct part){.fd = -1};
		rc = part_create(x->directory, &disks[n], e);
		if (rc == 0)
			rc = write_disk(x, n, &disks[n], e);
	}
	disk_stream_close(&x->stream);
	transfer_step("writing the archive");
	if (rc == 0)
		rc = output_ova(&x->machine, disks, x->file.fd, transfer_watch, e);
	while (n > 0)
		part_close(&disks[--n]);
	return rc;
}

static int create_partial(struct export_job *x, struct err *e)
{
	const char *to = x->args->output;
	char copy[PATH_MAX];
	struct stat st;

	if (lstat(to, &st) == 0 && (!x->args->force || !S_ISREG(st.st_mode)))
		return err_set(e, PROTO_E_EXISTS, "%.200s already exists; --force replaces a regular file", to);
	text_fit(copy, sizeof copy, to);
	text_fit(x->directory, sizeof x->directory, dirname(copy));
	(void)snprintf(x->partial, sizeof x->partial, "%.4000s.XXXXXX.part", to);
	x->file.fd = mkostemps(x->partial, (int)strlen(".part"), O_CLOEXEC);
	return x->file.fd < 0 ? err_set(e, PROTO_E_INVALID, "create %.200s: %s", to, strerror(errno)) : 0;
}

/* The file may have been created during the export. Not every file system supports RENAME_NOREPLACE. */
static int move_into_place(const struct export_job *x)
{
	if (x->args->force)
		return rename(x->partial, x->args->output);
	if (renameat2(AT_FDCWD, x->partial, AT_FDCWD, x->args->output, RENAME_NOREPLACE) == 0)
		return 0;
	return errno == EEXIST ? -1 : rename(x->partial, x->args->output);
}

static int publish(struct export_job *x, struct err *e)
{
	struct stat st;
	int directory;

	transfer_step("syncing");
	if (fsync(x->file.fd) < 0 || fstat(x->file.fd, &st) < 0 || move_into_place(x) < 0)
		return err_set(e, PROTO_E_INVALID, "write %.200s: %s", x->args->output, strerror(errno));
	x->file.size = (uint64_t)st.st_size;
	directory = open(x->directory, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	if (directory >= 0) {
		(void)fsync(directory); /* not every file system supports it */
		(void)close(directory);
	}
	return 0;
}

static int write_once(struct export_job *x, bool *ret_frozen, struct err *e)
{
	int rc;

	transfer_step("waiting for the disks");
	x->stream = (struct disk_stream){.args = x->args};
	rc = disk_stream_open(&x->stream, "vm", x->machine.name, e);
	*ret_frozen = flag_of(x->stream.status.result, "frozen");
	if (rc == 0)
		rc = x->is_ova ? write_ova(x, e) : write_disk(x, 0, &x->file, e);
	disk_stream_close(&x->stream);
	return rc;
}

/* After a failure of the stream, all disks are read again, as of a new instant. */
static int write_file(struct export_job *x, bool *ret_frozen, struct err *e)
{
	unsigned attempt = 0;
	int rc;

	transfer_catch_signals();
	rc = create_partial(x, e);
	if (rc < 0)
		return rc;
	do
		rc = write_once(x, ret_frozen, e);
	while (x->stream.error.code < 0 && transfer_may_retry(rc, ++attempt, e));
	if (rc == 0)
		rc = publish(x, e);
	if (rc < 0)
		(void)unlink(x->partial);
	part_close(&x->file);
	return rc;
}

static void print_result(const struct export_job *x, bool is_frozen)
{
	struct buf packed = {0};
	struct pack p = {.out = &packed};
	struct unpack result;
	char size[32];

	if (x->is_running && !is_frozen)
		print_warning(
			"the VM is running and was not frozen, so the export is only crash-consistent; stop it, or "
			"install a guest agent (Windows also needs --freeze)");
	if (!x->args->json) {
		size_format(x->file.size, size, sizeof size);
		(void)printf("vm %s: exported to %s (%s)\n", x->machine.name, x->args->output, size);
		return;
	}
	pack_map(&p);
	pack_kv_str(&p, "vm", x->machine.name);
	pack_kv_str(&p, "file", x->args->output);
	pack_kv_u64(&p, "bytes", x->file.size);
	pack_kv_bool(&p, "running", x->is_running);
	pack_kv_bool(&p, "frozen", is_frozen);
	pack_end(&p);
	CHECK(unpack_open(&result, packed.data, packed.len) == 0);
	print_json(result.root, 0);
	unpack_free(&result);
	buf_free(&packed);
}

int command_export(const struct args *args, struct err *e)
{
	struct export_job x = {.args = args};
	bool is_frozen = false;
	int rc;

	x.format = args->output ? output_format_of(args->output) : NULL;
	if (!x.format)
		return err_set(e, PROTO_E_INVALID,
			       "export: specify --output FILE, ending in .ova, .qcow2, .vmdk, .vhdx or .vhd");
	x.is_ova = package_has_suffix(args->output, ".ova");
	rc = read_spec(&x, e);
	if (rc == 0)
		rc = read_status(&x, e);
	if (rc == 0)
		rc = disk_stream_check_access(args, e);
	if (rc == 0)
		rc = write_file(&x, &is_frozen, e);
	if (rc < 0)
		(void)err_wrap(e, rc, "export %.64s", args->words[0]);
	if (transfer_end(rc, e) == 0)
		print_result(&x, is_frozen);
	return rc;
}
