/* SPDX-License-Identifier: Apache-2.0
 * Reads a VMware .vmx file: lines of key = "value", with keys in any case. */
#include "cli/convert/machine.h"

#include <ctype.h>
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
static const char *get(const struct vmx *v, const char *prefix, const char *name)
{
	size_t n = strlen(prefix);

	for (size_t i = v->n; i-- > 0;)
		if (strncasecmp(v->settings[i].key, prefix, n) == 0 && strcasecmp(v->settings[i].key + n, name) == 0)
			return v->settings[i].value;
	return "";
}

static bool is_present(const struct vmx *v, const char *device)
{
	return strcasecmp(get(v, device, ".present"), "true") == 0;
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
	text_fit(disk.file, sizeof disk.file, file);
	return machine_add_disk(v->machine, &disk, e);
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
		const char *network;
		bool is_static;

		(void)snprintf(device, sizeof device, "ethernet%u", i);
		if (!is_present(v, device))
			continue;
		network = get(v, device, ".networkName");
		is_static = strcasecmp(get(v, device, ".addressType"), "static") == 0 ||
			    get(v, device, ".generatedAddress")[0] == '\0';
		machine_add_nic(v->appliance, v->machine, get(v, device, is_static ? ".address" : ".generatedAddress"),
				network[0] ? network : get(v, device, ".connectionType"));
	}
}

static void leave_out_others(struct vmx *v)
{
	static const char *const kinds[] = {"floppy", "serial", "parallel", "pciPassthru", "sound", "usb"};
	const size_t suffix = strlen(".present");

	for (size_t i = 0; i < v->n; i++) {
		const char *key = v->settings[i].key;

		if (!package_has_suffix(key, ".present") || strcasecmp(v->settings[i].value, "true") != 0)
			continue;
		for (size_t k = 0; k < ARRAY_LEN(kinds); k++)
			if (strncasecmp(key, kinds[k], strlen(kinds[k])) == 0)
				appliance_leave_out(v->appliance, "%s: the device '%.*s'", v->machine->name,
						    (int)(strlen(key) - suffix), key);
	}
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
	m->is_windows = strncasecmp(get(v, "", "guestOS"), "win", 3) == 0;
	rc = add_drives(v, e);
	add_nics(v);
	leave_out_others(v);
	return rc < 0 ? rc : machine_check(m, e);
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
