/* SPDX-License-Identifier: Apache-2.0
 * What an import will create, as documents, as a summary and as JSON. */
#include "cli/imports/import.h"

#include "cli/arguments/size.h"
#include "base/derive.h"

#include <limits.h>
#include <stdlib.h>
#include <string.h>

#define VM_NAME_MAX  48 /* "export:NAME.disk0" must be a name too */
#define LINE_COLUMNS 116

/* ---- options ---- */

static int read_size(struct import *im, struct err *e)
{
	struct machine *m = &im->appliance.machines[0];

	if (!im->args.memory && !im->args.vcpus)
		return 0;
	if (im->appliance.n_machines > 1)
		return err_set(e, PROTO_E_INVALID, "--memory and --vcpus require a package with a single VM");
	if (im->args.memory && !size_parse(im->args.memory, &m->memory))
		return err_set(e, PROTO_E_INVALID, "--memory: expected a size such as 8GiB");
	if (im->args.vcpus && !machine_number(im->args.vcpus, 1, &m->vcpus))
		return err_set(e, PROTO_E_INVALID, "--vcpus: expected a number");
	return machine_check(&im->appliance, m, e);
}

static int set_name(struct import *im, struct err *e)
{
	const char *name = im->args.name;

	if (im->appliance.n_machines > 1)
		return err_set(e, PROTO_E_INVALID, "--name requires a package with a single VM");
	if (!name_is_valid(name) || strlen(name) > VM_NAME_MAX)
		return err_set(
			e, PROTO_E_INVALID,
			"invalid name '%.80s': use at most %d letters, digits, '.', '_' and '-', starting with a "
			"letter or digit",
			name, VM_NAME_MAX);
	text_fit(im->appliance.machines[0].name, NAME_BYTES_MAX, name);
	return 0;
}

static void note_platform(struct appliance *a, const struct machine *m, bool has_variables)
{
	if (m->is_uefi && !has_variables)
		appliance_leave_out(a, "%s: the UEFI variables, such as boot entries", m->name);
	if (m->has_tpm)
		appliance_leave_out(a, "%s: the content of the TPM; BitLocker will need its recovery key", m->name);
}

static int read_options(struct import *im, struct err *e)
{
	int rc = import_choose_networks(im, e);

	if (rc == 0)
		rc = import_choose_storage(im, e);
	if (rc == 0)
		rc = read_size(im, e);
	return rc == 0 && im->args.name ? set_name(im, e) : rc;
}

int import_adapt(struct import *im, struct err *e)
{
	struct appliance *a = &im->appliance;
	char certificate[PACKAGE_NAME_BYTES];
	int rc = read_options(im, e);

	for (size_t i = 0; rc == 0 && i < a->n_machines; i++) {
		struct machine *m = &a->machines[i];

		for (size_t k = 0; k < i; k++)
			if (strcmp(a->machines[k].name, m->name) == 0)
				return err_set(e, PROTO_E_INVALID,
					       "two VMs are named '%s'; rename one in the descriptor", m->name);
		for (size_t k = 0; k < m->n_disks; k++)
			(void)name_derive(im->disks[i][k].volume, NAME_BYTES_MAX, "%s.disk%zu", m->name,
					  im->disks[i][k].number);
		m->is_encrypted = im->args.encrypt || (m->is_encrypted && !im->args.decrypt);
		note_platform(a, m, im->has_variables);
	}
	(void)name_derive(im->firmware.volume, NAME_BYTES_MAX, "%s." FIRMWARE_DISK, a->machines[0].name);
	if (!im->package)
		return rc;
	package_sibling(im->package, ".cert", certificate);
	if (!im->package->is_remote && package_has(im->package, certificate))
		appliance_leave_out(a, "the check of the signature in %.100s", certificate);
	return rc;
}

void import_choose_hardware(struct import *im)
{
	for (size_t i = 0; i < im->appliance.n_machines; i++) {
		machine_choose_hardware(&im->appliance, &im->appliance.machines[i]);
		import_fit_trunks(im, i);
	}
}

/* ---- documents ---- */

static size_t index_of(const struct import *im, const struct machine *m)
{
	return (size_t)(m - im->appliance.machines);
}

void import_storage_fields(const struct import *im, const struct machine *m, const struct import_disk *d,
			   struct buf *ret)
{
	if (d->pool[0])
		buf_printf(ret, ", pool: \"%s\"", d->pool);
	if (im->replicas)
		buf_printf(ret, ", replicas: %u", (unsigned)im->replicas);
	if (m->is_encrypted || im->args.decrypt)
		buf_printf(ret, ", encrypted: %s", m->is_encrypted ? "true" : "false");
}

static void write_platform(const struct machine *m, struct buf *ret)
{
	buf_printf(ret, "firmware: %s\non-shutdown: stop\n", m->is_uefi ? "uefi" : "bios");
	if (m->bus != BUS_VIRTIO)
		buf_printf(ret, "devices: %s\n", machine_devices(m));
	if (m->has_secure_boot)
		buf_printf(ret, "secure-boot: true\n");
	if (m->has_tpm)
		buf_printf(ret, "tpm: true\n");
	if (m->clock == CLOCK_LOCAL || (m->clock == CLOCK_BY_SYSTEM && m->is_windows))
		buf_printf(ret, "clock: local\n");
	if (m->is_windows && m->age != GUEST_WITHOUT_AHCI)
		buf_printf(ret, "hyperv: true\n");
}

static void write_nics(const struct import *im, const struct machine *m, struct buf *ret)
{
	buf_printf(ret, "networks:");
	for (size_t i = 0; i < m->n_nics; i++) {
		buf_printf(ret, "\n- {network: \"%s\"", im->networks[index_of(im, m)][i]);
		if (m->nics[i].mac[0])
			buf_printf(ret, ", mac: \"%s\"", m->nics[i].mac);
		if (strcmp(m->nics[i].model, machine_usual_nic(m)) != 0)
			buf_printf(ret, ", model: %s", m->nics[i].model);
		if (m->nics[i].pci_slot)
			buf_printf(ret, ", pci-slot: %u", (unsigned)m->nics[i].pci_slot);
		if (m->nics[i].bus)
			buf_printf(ret, ", slot: %u", (unsigned)m->nics[i].bus);
		import_write_address(m, &m->nics[i], ret);
		buf_printf(ret, "%s}", m->nics[i].is_unplugged ? ", unplugged: true" : "");
	}
	buf_printf(ret, "%s\n", m->n_nics ? "" : " []");
	if (m->n_nics > 0 && m->network_boot)
		buf_printf(ret, "boot-order: [%s]\n",
			   m->network_boot == NETWORK_BOOT_FIRST ? "network, disk" : "disk, network");
}

static void write_head(const struct machine *m, bool runs, struct buf *ret)
{
	char size[32];

	size_write(m->memory, size, sizeof size);
	buf_printf(ret, "---\nkind: vm\nname: \"%s\"\nrun: %s\nvcpus: %llu\nmemory: %s\n", m->name,
		   runs ? "true" : "false", (unsigned long long)m->vcpus, size);
	write_platform(m, ret);
	import_write_identity(m, ret);
	import_write_settings(m, ret);
}

static void write_disks(const struct import *im, const struct machine *m, bool unpin, struct buf *ret)
{
	char size[32];

	buf_printf(ret, "disks:\n");
	for (size_t place = 0; place < m->n_disks; place++) {
		size_t i = place == 0 ? m->boot_disk : place - (place <= m->boot_disk);
		const struct import_disk *d = &im->disks[index_of(im, m)][i];

		size_write(import_volume_size(m->disks[i].size), size, sizeof size);
		buf_printf(ret, "- {name: disk%zu, size: %s", d->number, size);
		if (im->args.output && m->disks[i].file[0])
			buf_printf(ret, ", image: \"%s.disk%zu\"", m->name, d->number);
		if (m->disks[i].serial[0]) {
			buf_printf(ret, ", serial: ");
			import_quote(m->disks[i].serial, ret);
		}
		if (m->disks[i].skips_backup)
			buf_printf(ret, ", backup: false");
		if (im->keeps_sectors)
			buf_printf(ret, ", small-sectors: true");
		import_storage_fields(im, m, d, ret);
		buf_printf(ret, "%s}%s\n", unpin ? ", nodes: [], description: \"\"" : "",
			   m->disks[i].size ? "" : " # a placeholder: only the disk file has the size");
	}
}

static void write_machine(const struct import *im, const struct machine *m, bool unpin, struct buf *ret)
{
	write_head(m, false, ret);
	write_disks(im, m, unpin, ret);
	write_nics(im, m, ret);
}

void import_trial_document(const struct import *im, bool has_stand_in, struct buf *ret)
{
	const struct machine *m = im->appliance.machines;

	write_head(m, true, ret);
	if (has_stand_in) {
		buf_printf(ret, "disks: [{name: trial, size: 1MiB");
		import_storage_fields(im, m, &im->disks[0][m->boot_disk], ret);
		buf_printf(ret, "}]\n");
	} else {
		write_disks(im, m, false, ret);
	}
	write_nics(im, m, ret);
}

void import_documents(const struct import *im, bool unpin, struct buf *ret)
{
	for (size_t i = 0; i < im->appliance.n_machines; i++)
		write_machine(im, &im->appliance.machines[i], unpin, ret);
}

/* ---- output ---- */

static const char *plain(const char *text, char ret[PACKAGE_NAME_BYTES])
{
	text_fit(ret, PACKAGE_NAME_BYTES, text);
	return text_plain(ret);
}

static const char *next_note(const struct buf *all, const char *previous)
{
	size_t at = previous ? (size_t)(previous - (const char *)all->data) + strlen(previous) + 1 : 0;

	return at < all->len ? (const char *)all->data + at : NULL;
}

static void print_notes(const struct buf *all, const char *prefix, const char *title, FILE *to)
{
	char text[PACKAGE_NAME_BYTES];

	for (const char *item = next_note(all, NULL); item; item = next_note(all, item))
		(void)fprintf(to, "%s%s: %s\n", prefix, title, plain(item, text));
}

/* The keys of one owner share lines. */
static void print_unused(const struct buf *all, const char *prefix, FILE *to)
{
	char text[PACKAGE_NAME_BYTES];
	const char *first = NULL;
	size_t width = 0;

	for (const char *item = next_note(all, NULL); item; item = next_note(all, item)) {
		size_t owner = strcspn(item, ":") + strlen(": ");

		if (first && strncmp(first, item, owner) == 0 && width + strlen(item) - owner < LINE_COLUMNS) {
			width += (size_t)fprintf(to, ", %s", plain(item + owner, text));
			continue;
		}
		width = (size_t)fprintf(to, "%s%snot used: %s", first ? "\n" : "", prefix, plain(item, text));
		first = item;
	}
	if (first)
		(void)fputc('\n', to);
}

void import_print_left_out(const struct import *im, const char *prefix, FILE *to)
{
	print_notes(&im->appliance.left_out, prefix, "left out", to);
	print_notes(&im->appliance.changed, prefix, "changed", to);
	print_unused(&im->appliance.unused, prefix, to);
}

/* Where the data of a disk is read from; "": it is empty. */
static const char *path_of(const struct import *im, const struct machine_disk *d, char ret[PACKAGE_PATH_BYTES])
{
	char real[PATH_MAX];

	if (im->package && d->file[0])
		package_path(im->package, d->file, ret);
	else if (im->backup && d->file[0])
		(void)snprintf(ret, PACKAGE_PATH_BYTES, "%.900s:%s",
			       realpath(im->args.words[0], real) ? real : im->args.words[0], d->id);
	else
		text_fit(ret, PACKAGE_PATH_BYTES, d->location[0] && d->file[0] ? d->location : d->file);
	return text_plain(ret);
}

static void print_source(const struct import *im, const struct machine_disk *d, FILE *to)
{
	char path[PACKAGE_PATH_BYTES], text[PACKAGE_NAME_BYTES];

	(void)fprintf(to, "%s%s", d->file[0] ? "from " : "empty", path_of(im, d, path));
	if (d->location[0] && strcmp(plain(d->location, text), path) != 0)
		(void)fprintf(to, " (was %s)", text);
	(void)fputc('\n', to);
}

void import_print_sources(const struct import *im, FILE *to)
{
	for (size_t i = 0; i < im->appliance.n_machines; i++)
		for (size_t k = 0; k < im->appliance.machines[i].n_disks; k++) {
			(void)fprintf(to, "# %s: ", im->disks[i][k].volume);
			print_source(im, &im->appliance.machines[i].disks[k], to);
		}
}

static void print_machine(const struct import *im, const struct machine *m, FILE *to)
{
	char size[32], text[PACKAGE_NAME_BYTES];

	size_format(m->memory, size, sizeof size);
	(void)fprintf(to, "vm %s: %llu vCPU%s, %s of memory, %s%s\n", m->name, (unsigned long long)m->vcpus,
		      m->vcpus == 1 ? "" : "s", size, m->is_uefi ? "UEFI" : "BIOS",
		      m->has_secure_boot ? " with secure boot" : "");
	for (size_t i = 0; i < m->n_disks; i++) {
		const struct import_disk *d = &im->disks[index_of(im, m)][i];

		size_format(m->disks[i].size, size, sizeof size);
		(void)fprintf(to, "  disk%zu: %s%s%s%s, ", d->number, m->disks[i].size ? size : "size unknown",
			      d->pool[0] ? " in " : "", d->pool, m->is_encrypted ? ", encrypted" : "");
		print_source(im, &m->disks[i], to);
	}
	for (size_t i = 0; i < m->n_nics; i++)
		(void)fprintf(to, "  NIC %zu: in %s (was '%s'), %s%s\n", i, im->networks[index_of(im, m)][i],
			      plain(m->nics[i].network, text), m->nics[i].mac[0] ? m->nics[i].mac : "new MAC address",
			      m->nics[i].is_unplugged ? ", unplugged" : "");
}

void import_print_plan(const struct import *im, FILE *to)
{
	for (size_t i = 0; i < im->appliance.n_machines; i++)
		print_machine(im, &im->appliance.machines[i], to);
	import_print_left_out(im, "", to);
	(void)fflush(to);
}

static void pack_optional(struct pack *p, const char *key, const char *text)
{
	char copy[PACKAGE_NAME_BYTES];

	pack_key(p, key);
	if (text[0])
		pack_str(p, plain(text, copy));
	else
		pack_nil(p);
}

static void pack_machine(const struct import *im, size_t index, struct pack *p)
{
	const struct machine *m = &im->appliance.machines[index];
	char path[PACKAGE_PATH_BYTES];

	pack_map(p);
	pack_kv_str(p, "name", m->name);
	pack_kv_u64(p, "vcpus", m->vcpus);
	pack_kv_u64(p, "memory_bytes", m->memory);
	pack_kv_str(p, "firmware", m->is_uefi ? "uefi" : "bios");
	pack_key(p, "disks");
	pack_array(p);
	for (size_t i = 0; i < m->n_disks; i++) {
		pack_map(p);
		pack_kv_str(p, "volume", im->disks[index][i].volume);
		pack_kv_u64(p, "size", m->disks[i].size);
		pack_optional(p, "pool", im->disks[index][i].pool);
		pack_kv_bool(p, "encrypted", m->is_encrypted);
		pack_optional(p, "file", m->disks[i].file);
		pack_kv_str(p, "path", m->disks[i].file[0] ? path_of(im, &m->disks[i], path) : NULL);
		pack_end(p);
	}
	pack_end(p);
	pack_key(p, "networks");
	pack_array(p);
	for (size_t i = 0; i < m->n_nics; i++) {
		pack_map(p);
		pack_kv_str(p, "network", im->networks[index][i]);
		pack_optional(p, "mac", m->nics[i].mac);
		pack_kv_bool(p, "unplugged", m->nics[i].is_unplugged);
		pack_optional(p, "source", m->nics[i].network);
		pack_end(p);
	}
	pack_end(p);
	pack_end(p);
}

static void pack_notes(struct pack *p, const char *key, const struct buf *all)
{
	char text[PACKAGE_NAME_BYTES];

	pack_key(p, key);
	pack_array(p);
	for (const char *item = next_note(all, NULL); item; item = next_note(all, item))
		pack_str(p, plain(item, text));
	pack_end(p);
}

static void pack_missing(const struct import *im, struct pack *p)
{
	const struct import_missing *missing = (const void *)im->missing.data;

	pack_key(p, "missing_replicas");
	pack_array(p);
	for (size_t i = 0; i < im->missing.len / sizeof *missing; i++) {
		pack_map(p);
		pack_kv_str(p, "volume", missing[i].volume);
		pack_optional(p, "node", missing[i].node);
		pack_end(p);
	}
	pack_end(p);
}

void import_print_json(const struct import *im, bool is_imported)
{
	struct buf packed = {0}, documents = {0};
	struct pack p = {.out = &packed};
	struct unpack result;

	import_documents(im, false, &documents);
	buf_append(&documents, "", 1);
	pack_map(&p);
	pack_kv_bool(&p, "imported", is_imported);
	pack_kv_u64(&p, "verified_files", (uint64_t)im->n_verified);
	pack_key(&p, "vms");
	pack_array(&p);
	for (size_t i = 0; i < im->appliance.n_machines; i++)
		pack_machine(im, i, &p);
	pack_end(&p);
	pack_notes(&p, "left_out", &im->appliance.left_out);
	pack_notes(&p, "changed", &im->appliance.changed);
	pack_notes(&p, "unused", &im->appliance.unused);
	pack_missing(im, &p);
	pack_kv_str(&p, "documents", (char *)documents.data);
	pack_end(&p);
	CHECK(unpack_open(&result, packed.data, packed.len) == 0);
	print_json(result.root, 0);
	unpack_free(&result);
	buf_free(&packed);
	buf_free(&documents);
}
