/* SPDX-License-Identifier: Apache-2.0
 * Reads a VMware .vmx file: lines of key = "value", with keys in any case. */
#include "cli/convert/machine.h"

#include <ctype.h>
#include <iconv.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#define SETTINGS_MAX 4096
#define DEVICE_BYTES 32
#define CONTROLLERS  4
#define UNITS        65 /* of a paravirtual SCSI controller */
#define INSTANCES    64 /* of any other device */

struct vmx {
	struct {
		const char *key, *value;
		bool is_read;
	} settings[SETTINGS_MAX];
	size_t n;
	struct appliance *appliance;
	struct machine *machine;
};

/* Removes the quotes, and decodes "|22". */
static const char *unquote(char *value)
{
	const char *from = value;
	char *to = value;

	if (*from++ != '"')
		return value;
	while (*from && *from != '"') {
		if (from[0] == '|' && isxdigit((unsigned char)from[1]) && isxdigit((unsigned char)from[2])) {
			const char digits[] = {from[1], from[2], '\0'};

			*to++ = (char)strtoul(digits, NULL, 16);
			from += 3;
		} else {
			*to++ = *from++;
		}
	}
	*to = '\0';
	return value;
}

static int split(char *text, struct vmx *v, struct err *e)
{
	while (text) {
		char *line = text_line(strsep(&text, "\r\n")), *equals = strchr(line, '=');

		if (line[0] == '#' || !equals)
			continue;
		if (v->n == SETTINGS_MAX)
			return err_set(e, PROTO_E_INVALID, "the file has more than %d settings", SETTINGS_MAX);
		*equals = '\0';
		v->settings[v->n].key = text_line(line);
		v->settings[v->n++].value = unquote(text_line(equals + 1));
	}
	return 0;
}

/* The last value of the key @prefix@name, or "". */
static const char *get(struct vmx *v, const char *prefix, const char *name)
{
	size_t n = strlen(prefix);

	for (size_t i = v->n; i-- > 0;)
		if (strncasecmp(v->settings[i].key, prefix, n) == 0 && strcasecmp(v->settings[i].key + n, name) == 0) {
			v->settings[i].is_read = true;
			return v->settings[i].value;
		}
	return "";
}

static bool is_present(struct vmx *v, const char *device)
{
	return strcasecmp(get(v, device, ".present"), "true") == 0;
}

/* ASCII, and text that the encoding does not fit, stay as they are. */
static void to_utf8(struct vmx *v, const char *text, char *ret, size_t size)
{
	iconv_t converter = iconv_open("UTF-8", get(v, "", ".encoding"));
	char *copy = xstrdup(text), *in = copy, *out = ret;
	size_t in_left = strlen(text) + 1, out_left = size;
	bool is_open = (intptr_t)converter != -1;

	if (!is_open || iconv(converter, &in, &in_left, &out, &out_left) == (size_t)-1)
		text_fit(ret, size, text);
	if (is_open)
		(void)iconv_close(converter);
	free(copy);
}

/* An absolute path is that of the original host. Disks in different datastores often have the same name. */
static int locate_disk(struct vmx *v, const char *path, struct machine_disk *ret, struct err *e)
{
	bool is_absolute = path[0] == '/' || strstr(path, ":\\") == path + 1;
	const char *name = ret->file;

	to_utf8(v, path, ret->file, sizeof ret->file);
	if (is_absolute) {
		appliance_leave_out(v->appliance, "%s: the directory of %.150s; the file is read from the VM's own",
				    v->machine->name, name);
		while (strpbrk(name, "/\\"))
			name++;
		memmove(ret->file, name, strlen(name) + 1);
	}
	for (size_t i = 0; i < v->machine->n_disks; i++)
		if (strcmp(v->machine->disks[i].file, ret->file) == 0)
			return err_set(
				e, PROTO_E_INVALID,
				"two disks are named %.100s; put one into a subdirectory, and correct the reference",
				ret->file);
	return 0;
}

static void read_controller(struct vmx *v, const char *device, char ret[MACHINE_WORD_BYTES])
{
	char adapter[DEVICE_BYTES];
	const char *model;

	(void)snprintf(adapter, sizeof adapter, "%.*s", (int)strcspn(device, ":"), device);
	model = get(v, adapter, ".virtualDev");
	adapter[strcspn(adapter, "0123456789")] = '\0';
	text_fit(ret, MACHINE_WORD_BYTES, model[0] ? model : adapter);
}

static int add_drive(struct vmx *v, const char *device, struct err *e)
{
	const char *type = get(v, device, ".deviceType"), *file = get(v, device, ".fileName");
	struct machine_disk disk = {0};

	if (!is_present(v, device))
		return 0;
	if (strcasestr(type, "cdrom") || strcasestr(type, "passthru") || !package_has_suffix(file, ".vmdk")) {
		appliance_leave_out(v->appliance, "%s: the drive %s (%.30s)", v->machine->name, device,
				    type[0] ? type : file);
		return 0;
	}
	if (strlen(file) >= sizeof disk.file)
		return err_set(e, PROTO_E_INVALID, "%s: the file name is too long", device);
	read_controller(v, device, disk.controller);
	return locate_disk(v, file, &disk, e) < 0 ? PROTO_E_INVALID : machine_add_disk(v->machine, &disk, e);
}

/* VMware names the disk that a VM is created with after it. */
static void prefer_original_disk(struct vmx *v)
{
	char original[PACKAGE_NAME_BYTES];

	(void)snprintf(original, sizeof original, "%s.vmdk", get(v, "", "displayName"));
	for (size_t i = 0; i < v->machine->n_disks && !v->machine->names_boot_disk; i++)
		if (strcmp(v->machine->disks[i].file, original) == 0)
			machine_move_disk_first(v->machine, i);
}

/* The first disk must be the boot disk. Without a hint, the order is that of the buses. */
static int add_drives(struct vmx *v, struct err *e)
{
	static const char *const buses[] = {"ide", "scsi", "sata", "nvme"};
	const char *order = get(v, "", "bios.hddOrder");
	char first[DEVICE_BYTES], device[DEVICE_BYTES];
	int rc;

	(void)snprintf(first, sizeof first, "%.*s", (int)strcspn(order, ", "), order);
	rc = first[0] ? add_drive(v, first, e) : 0;
	v->machine->names_boot_disk = v->machine->n_disks > 0;
	for (unsigned i = 0; rc == 0 && i < ARRAY_LEN(buses) * CONTROLLERS * UNITS; i++) {
		(void)snprintf(device, sizeof device, "%s%u:%u", buses[i / UNITS / CONTROLLERS],
			       i / UNITS % CONTROLLERS, i % UNITS);
		if (strcasecmp(device, first) != 0)
			rc = add_drive(v, device, e);
	}
	return rc;
}

static void add_nics(struct vmx *v)
{
	for (unsigned i = 0; i < INSTANCES; i++) {
		char device[DEVICE_BYTES];
		struct machine_nic *nic;
		const char *network;
		bool is_static;

		(void)snprintf(device, sizeof device, "ethernet%u", i);
		if (!is_present(v, device))
			continue;
		network = get(v, device, ".networkName");
		is_static = strcasecmp(get(v, device, ".addressType"), "static") == 0 ||
			    get(v, device, ".generatedAddress")[0] == '\0';
		nic = machine_add_nic(v->appliance, v->machine,
				      get(v, device, is_static ? ".address" : ".generatedAddress"),
				      network[0] ? network : get(v, device, ".connectionType"),
				      strcasecmp(get(v, device, ".startConnected"), "false") == 0);
		if (!nic)
			continue;
		text_fit(nic->model, sizeof nic->model, get(v, device, ".virtualDev"));
		nic->pci_slot = machine_vmware_slot(get(v, device, ".pciSlotNumber"));
	}
}

static void leave_out_others(struct vmx *v)
{
	static const char *const handled[] = {"ide",       "scsi", "sata", "nvme", "ethernet", "vtpm",
					      "pciBridge", "svga", "hpet", "vmci", "ehci"};
	const size_t suffix = strlen(".present");

	for (size_t i = 0; i < v->n; i++) {
		const char *key = v->settings[i].key;
		bool is_handled = false;

		v->settings[i].is_read |= machine_note_setting(v->appliance, v->machine, key, v->settings[i].value);
		if (!package_has_suffix(key, ".present") || strcasecmp(v->settings[i].value, "true") != 0)
			continue;
		for (size_t k = 0; k < ARRAY_LEN(handled); k++)
			is_handled |= strncasecmp(key, handled[k], strlen(handled[k])) == 0;
		v->settings[i].is_read |= !is_handled;
		if (!is_handled)
			appliance_leave_out(v->appliance, "%s: the device '%.*s'", v->machine->name,
					    (int)(strlen(key) - suffix), key);
	}
}

static void read_identity(struct vmx *v)
{
	const char *order = get(v, "", "bios.bootOrder"), *nic = strcasestr(order, "ethernet"),
		   *disk = strcasestr(order, "hdd");
	struct machine *m = v->machine;

	m->is_windows = machine_is_windows(get(v, "", "guestOS"));
	m->has_usb = is_present(v, "usb") || is_present(v, "ehci");
	machine_set_age(m, get(v, "", "guestOS"));
	machine_set_vmware_identity(m, get(v, "", "uuid.bios"), strtoul(get(v, "", "virtualHW.version"), nullptr, 10));
	m->cores = strtoull(get(v, "", "cpuid.coresPerSocket"), NULL, 10);
	machine_uuid(get(v, "", "uuid.bios"), m->is_windows || strtoul(get(v, "", "virtualHW.version"), NULL, 10) >= 13,
		     m->uuid);
	if (nic)
		m->network_boot = disk && disk < nic ? NETWORK_BOOT_LAST : NETWORK_BOOT_FIRST;
}

static void read_notes(struct vmx *v)
{
	struct buf text = {0};

	machine_unescape(get(v, "", "annotation"), '|', &text);
	machine_set_notes(v->appliance, v->machine, (const char *)text.data);
	buf_free(&text);
}

static int read_machine(struct vmx *v, struct err *e)
{
	const char *vcpus = get(v, "", "numvcpus");
	struct machine *m = v->machine;
	int rc;

	if (get(v, "", "encryption.keySafe")[0] && get(v, "", "memsize")[0] == '\0')
		return err_set(e, PROTO_E_INVALID, "the VM is encrypted; decrypt it in VMware first");
	if (get(v, "", "checkpoint.vmState")[0])
		return err_set(e, PROTO_E_INVALID, "the VM is suspended; resume it and shut it down first");
	if (!machine_number(vcpus[0] ? vcpus : "1", 1, &m->vcpus) ||
	    !machine_number(get(v, "", "memsize"), 1 << 20, &m->memory))
		return err_set(e, PROTO_E_INVALID, "not a valid .vmx file: memsize or numvcpus is missing or invalid");
	machine_set_name(m, get(v, "", "displayName"));
	m->is_uefi = strcasecmp(get(v, "", "firmware"), "efi") == 0;
	m->has_secure_boot = m->is_uefi && strcasecmp(get(v, "", "uefi.secureBoot.enabled"), "true") == 0;
	m->has_tpm = is_present(v, "vtpm");
	read_identity(v);
	read_notes(v);
	rc = add_drives(v, e);
	prefer_original_disk(v);
	add_nics(v);
	leave_out_others(v);
	for (size_t i = 0; i < v->n; i++)
		if (!v->settings[i].is_read && v->settings[i].key[0] != '.')
			appliance_note_unused(v->appliance, m->name, v->settings[i].key);
	return rc < 0 ? rc : machine_check(v->appliance, m, e);
}

int vmx_parse(char *text, struct appliance *ret, struct err *e)
{
	struct vmx *v = xcalloc(1, sizeof *v);
	int rc = split(text, v, e);

	v->appliance = ret;
	v->machine = &ret->machines[0];
	ret->n_machines = 1;
	if (rc == 0)
		rc = read_machine(v, e);
	free(v);
	return rc;
}
