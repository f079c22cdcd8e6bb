/* SPDX-License-Identifier: Apache-2.0
 * Finds the files of the disks, checks them against the definition, and makes up a VM for disks that have none.
 *
 * A definition from a QEMU host may come from anywhere, so its paths are never followed. A disk is a file that the user
 * names, or one with the same name next to such a file. Where a name fits two disks or two files, the user must choose.
 */
#include "cli/imports/import.h"

#include "cli/arguments/size.h"
#include "cli/output/transfer.h"

#include <stdlib.h>
#include <string.h>

#define DEFAULT_VCPUS  2
#define DEFAULT_MEMORY (4ULL << 30)
#define ROUNDING_BYTES (4u << 20) /* LVM enlarges a disk to a multiple of this */

/* ---- opening ---- */

static void rank_disk(struct machine *m, size_t disk, const struct disk *d)
{
	unsigned rank = m->n_disks > 1 && !m->names_boot_disk ? disk_boot_rank(d, m->is_uefi) : 0;

	if (rank > m->boot_rank) {
		m->boot_rank = rank;
		m->boot_disk = disk;
	}
}

/* A guest can write any header to its raw disk. Such a disk is told from an image by its exact size. */
static int check_format(const struct machine_disk *source, const struct import_disk *d, size_t number, struct err *e)
{
	const char *signature = disk_format_name(d->disk.signature);

	if (d->disk.format != DISK_RAW)
		return 0;
	if (source->format[0] && strcmp(source->format, "raw") != 0)
		return err_set(
			e, PROTO_E_INVALID,
			"not a %s file that can be read; convert it to qcow2, or write disk%zu=raw:PATH if it is raw",
			source->format, number);
	if (d->disk.signature != DISK_RAW && !d->is_format_stated && d->disk.size != source->size)
		return err_set(
			e, PROTO_E_INVALID,
			"a raw disk is expected, but this is a %s file; write disk%zu=%s:PATH, or disk%zu=raw:PATH if "
			"the guest has written that header",
			signature, number, signature, number);
	return 0;
}

/* OVF, which states no format, may enlarge an image. */
static int check_size(const struct machine_disk *source, const struct disk *d, struct err *e)
{
	char found[32], expected[32];

	if (d->format == DISK_RAW && d->size < source->size && !source->format[0])
		return err_set(e, PROTO_E_INVALID, "unknown disk format, or a truncated raw disk");
	if (d->size < source->size ? !source->format[0] : !source->size || d->size - source->size < ROUNDING_BYTES)
		return 0;
	size_write(d->size, found, sizeof found);
	size_write(source->size, expected, sizeof expected);
	return err_set(e, PROTO_E_INVALID,
		       "the disk has %s, but %s in the definition, so it is %sanother disk; name the right file, or "
		       "correct the definition",
		       found, expected, d->size < source->size ? "truncated or " : "");
}

/* Some exporters state the size of the file as the capacity. An OVF names its files exactly, so their headers count. A
 * remote disk is opened too late for that: its volume exists. */
static bool outgrows_descriptor(const struct import *im, const struct machine_disk *source, const struct disk *d)
{
	char found[32], expected[32];

	if (!package_has_suffix(im->package->main, ".ovf") || im->package->is_remote || d->format == DISK_RAW ||
	    !source->size || d->size < source->size + ROUNDING_BYTES)
		return false;
	size_write(d->size, found, sizeof found);
	size_write(source->size, expected, sizeof expected);
	transfer_warn("%.100s has %s, but %s in the descriptor; all of it is imported", source->file, found, expected);
	return true;
}

static int check_unshared(const struct import *im, size_t machine, size_t disk, struct err *e)
{
	const struct machine *m = &im->appliance.machines[machine];
	const struct import_disk *all = im->disks[machine];

	for (size_t i = 0; i < m->n_disks; i++)
		if (i != disk && all[i].disk.size > 0 &&
		    (strcmp(m->disks[i].file, m->disks[disk].file) == 0 ||
		     disk_shares_data(&all[i].disk, &all[disk].disk)))
			return err_set(e, PROTO_E_INVALID,
				       "disk%zu and disk%zu would get the same data; give each its own file",
				       all[i].number, all[disk].number);
	return 0;
}

static int check_chunks(struct package *p, const struct machine_disk *source, struct err *e)
{
	for (uint64_t i = 0; i < source->chunks; i++) {
		char chunk[PACKAGE_NAME_BYTES + 24];

		(void)snprintf(chunk, sizeof chunk, "%s.%09llu", source->file, (unsigned long long)i);
		if (package_check_name(chunk, NULL) < 0 || !package_has(p, chunk))
			return err_set(e, PROTO_E_NOT_FOUND, "the chunk %.100s is missing", chunk);
	}
	return 0;
}

static int open_as_described(struct import *im, size_t machine, size_t disk, struct err *e)
{
	const struct machine_disk *source = &im->appliance.machines[machine].disks[disk];
	struct import_disk *d = &im->disks[machine][disk];
	int rc = strcmp(source->format, "raw") == 0
			 ? disk_open_raw(im->package, source->file, &d->disk, e)
			 : disk_open(im->package, source->file, source->is_gzip, &d->disk, e);

	if (rc == 0)
		rc = check_unshared(im, machine, disk, e);
	if (rc == 0)
		rc = check_format(source, d, d->number, e);
	return rc < 0 || outgrows_descriptor(im, source, &d->disk) ? rc : check_size(source, &d->disk, e);
}

int import_open_disk(struct import *im, size_t machine, size_t disk, struct err *e)
{
	struct machine_disk *source = &im->appliance.machines[machine].disks[disk];
	struct disk *d = &im->disks[machine][disk].disk;
	const char *name = source->file;
	int rc;

	if (name[0] == '\0' || d->size > 0)
		return 0;
	if ((rc = check_chunks(im->package, source, e)) < 0)
		return rc;
	transfer_step("%s %s", im->package->is_remote ? "downloading" : "checking", name);
	rc = open_as_described(im, machine, disk, e);
	if (rc < 0) {
		const struct package *home = package_home(im->package, &name);

		disk_close(d);
		return err_wrap(e, rc, "%.100s%.100s", home == im->package ? "" : home->place, name);
	}
	if (d->size > source->size)
		source->size = d->size;
	rank_disk(&im->appliance.machines[machine], disk, d);
	return 0;
}

/* ---- the definition of a QEMU host ---- */

/* A volume of LVM or ZFS has no suffix, but its copy often has one. */
static const char *const suffixes[] = {"", ".raw", ".img", ".qcow2"};

static bool find_word(const struct import *im, const char *name, struct package_word *ret)
{
	for (size_t i = 0; i < im->args.n_words; i++) {
		*ret = package_read_word(im->args.words[i]);
		if (strcmp(ret->name, name) == 0)
			return true;
	}
	return false;
}

/* 1: @d now names its file. One that the user has named comes first, and then one with the exact name. */
static int find_file(const struct import *im, struct machine_disk *d, struct err *e)
{
	char name[PACKAGE_NAME_BYTES + 8], best[sizeof name] = "", rival[sizeof name] = "";
	unsigned best_rank = 0;

	for (size_t i = 0; i < ARRAY_LEN(suffixes); i++) {
		struct package_word w;
		unsigned rank;

		(void)snprintf(name, sizeof name, "%s%s", d->file, suffixes[i]);
		if (package_check_name(name, NULL) < 0 || !package_has(im->package, name))
			continue;
		rank = 1 + (i == 0) + 2 * find_word(im, name, &w);
		if (rank >= best_rank)
			text_fit(rival, sizeof rival, rank == best_rank ? name : "");
		if (rank > best_rank) {
			text_fit(best, sizeof best, name);
			best_rank = rank;
		}
	}
	if (rival[0])
		return err_set(e, PROTO_E_INVALID, "both %.100s and %.100s exist; add the path of the right one", best,
			       rival);
	if (!best[0])
		return 0;
	if (strcmp(best + strlen(d->file), ".qcow2") == 0)
		text_fit(d->format, sizeof d->format, "qcow2");
	text_fit(d->file, sizeof d->file, best);
	return 1;
}

/* Could the file @name, which was found for @own, be that of @other? Different sizes rule that out when it is opened.
 */
static bool is_contested(const char *name, const struct machine_disk *own, const struct machine_disk *other)
{
	size_t n = strlen(other->file);

	if (own->size && other->size &&
	    (own->size >= other->size + ROUNDING_BYTES || other->size >= own->size + ROUNDING_BYTES))
		return false;
	for (size_t i = 0; i < ARRAY_LEN(suffixes) && strncmp(name, other->file, n) == 0; i++)
		if (strcmp(name + n, suffixes[i]) == 0)
			return i == 0 || strcmp(name, own->file) != 0;
	return false;
}

static bool take_alias(struct import *im, const char *alias, size_t i)
{
	struct machine_disk *d = &im->appliance.machines[0].disks[i];
	struct package_word w;

	if (!find_word(im, alias, &w) || !w.is_alias)
		return false;
	text_fit(d->file, sizeof d->file, alias);
	if (w.format)
		text_fit(d->format, sizeof d->format, w.format);
	im->disks[0][i].is_format_stated = w.format != NULL;
	return true;
}

/* @defined has the names of the definition. */
static int find_disk(struct import *im, const struct machine *defined, size_t i, struct err *e)
{
	struct machine_disk *d = &im->appliance.machines[0].disks[i];
	const char *title = d->location[0] ? d->location : defined->disks[i].file;
	char alias[32];
	int rc;

	im->disks[0][i].number = i;
	if (d->is_luks)
		return err_set(e, PROTO_E_INVALID,
			       "the host encrypts the disk %.100s; move the running VM with libvirt://HOST/NAME",
			       d->file);
	(void)snprintf(alias, sizeof alias, "disk%zu", i);
	if (take_alias(im, alias, i))
		return import_open_disk(im, 0, i, e);
	rc = find_file(im, d, e);
	if (rc == 0 && !im->args.dry_run)
		return err_set(e, PROTO_E_NOT_FOUND, "the disk %.150s is not next to the definition; add %s=PATH",
			       title, alias);
	for (size_t k = 0; rc > 0 && k < defined->n_disks; k++)
		if (k != i && is_contested(d->file, &defined->disks[i], &defined->disks[k]))
			return err_set(e, PROTO_E_INVALID, "two disks are named %.100s; add %s=PATH for %.150s",
				       d->file, alias, title);
	return rc <= 0 ? rc : import_open_disk(im, 0, i, e);
}

static int read_variables(struct import *im, struct machine_disk *source, struct err *e)
{
	struct disk d = {0};
	int rc = source->file[0] ? find_file(im, source, e) : 0;

	if (rc <= 0)
		return rc;
	rc = strcmp(source->format, "raw") == 0 ? disk_open_raw(im->package, source->file, &d, e)
						: disk_open(im->package, source->file, false, &d, e);
	if (rc == 0 && d.size >= UEFI_FLASH_BYTES)
		rc = disk_read_start(&d, UEFI_FLASH_BYTES, &im->variables, e);
	disk_close(&d);
	if (rc == 0)
		import_take_variables(im);
	return rc < 0 ? err_wrap(e, rc, "%.100s", source->file) : 0;
}

/* A mistyped name must not let another file take the place of the intended one. */
static int check_named(const struct import *im, const char *word, struct err *e)
{
	const struct machine *m = &im->appliance.machines[0];
	const struct package_word w = package_read_word(word);
	char firewall[PACKAGE_NAME_BYTES];

	package_sibling(im->package, ".fw", firewall);
	for (size_t i = 0; i < m->n_disks; i++)
		if (strcmp(m->disks[i].file, w.name) == 0 && !import_omits(im, m, i))
			return 0;
	if (strcmp(m->variables.file, w.name) == 0 || strcmp(firewall, w.name) == 0)
		return 0;
	return err_set(e, PROTO_E_INVALID,
		       "the definition has no disk named %.100s; write diskN=PATH, with the number from --dry-run",
		       w.name);
}

int import_find_disks(struct import *im, struct err *e)
{
	struct machine *m = &im->appliance.machines[0];
	struct machine *defined = xcalloc(1, sizeof *defined);
	int rc = 0;

	*defined = *m;
	for (size_t i = 0; rc == 0 && i < m->n_disks; i++)
		rc = import_omits(im, m, i) ? 0 : find_disk(im, defined, i, e);
	free(defined);
	if (rc == 0)
		rc = read_variables(im, &m->variables, e);
	for (size_t i = 1; rc == 0 && i < im->args.n_words; i++)
		rc = check_named(im, im->args.words[i], e);
	return rc;
}

/* ---- disks without a definition ---- */

static int add_disk(struct import *im, const char *name, struct err *e)
{
	struct machine *m = &im->appliance.machines[0];
	struct machine_disk disk = {0};
	const char *given = name;
	struct package_word w;
	size_t i = m->n_disks;
	int rc;

	if (find_word(im, name, &w) && w.is_alias)
		given = strrchr(w.path, '/') ? strrchr(w.path, '/') : w.path;
	text_fit(disk.file, sizeof disk.file, name);
	if (!strchr(given, '.') || package_has_suffix(given, ".raw"))
		text_fit(disk.format, sizeof disk.format, "raw");
	rc = machine_add_disk(m, &disk, e);
	if (rc < 0 || import_omits(im, m, i))
		return rc;
	im->disks[0][i].number = i;
	(void)take_alias(im, name, i);
	return import_open_disk(im, 0, i, e);
}

/* The firmware follows from the first disk that can boot. */
static void guess_system(struct import *im)
{
	struct machine *m = &im->appliance.machines[0];

	m->boot_disk = 0;
	for (size_t i = 0; i < m->n_disks; i++) {
		const struct disk *d = &im->disks[0][i].disk;

		if (disk_boot_rank(d, true) == 0 && disk_boot_rank(d, false) < 2)
			continue;
		disk_guess_system(d, &m->is_uefi, &m->is_windows);
		m->boot_disk = i;
		return;
	}
}

int import_describe_disks(struct import *im, char *list, struct err *e)
{
	struct appliance *a = &im->appliance;
	struct machine *m = &a->machines[0];
	char title[PACKAGE_NAME_BYTES];
	int rc = 0;

	a->n_machines = 1;
	*m = (struct machine){.vcpus = DEFAULT_VCPUS, .memory = DEFAULT_MEMORY, .names_boot_disk = true};
	while (rc == 0 && list) {
		const char *name = strsep(&list, "\r\n");

		rc = name[0] ? add_disk(im, name, e) : 0;
	}
	if (rc < 0)
		return rc;
	guess_system(im);
	text_fit(title, sizeof title, m->disks[m->boot_disk].file);
	title[strcspn(title, ".")] = '\0';
	machine_set_name(m, title);
	(void)machine_add_nic(a, m, "", "unknown", false);
	appliance_note_change(a,
			      "%s: the disks have no definition that can be read, so the firmware and the clock are "
			      "guessed, and the UUID is new; check vcpus and memory, and set the old MAC address",
			      m->name);
	return machine_check(a, m, e);
}
