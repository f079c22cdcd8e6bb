/* SPDX-License-Identifier: Apache-2.0
 * The rules that apply to an imported VM, whichever descriptor it comes from. */
#include "cli/convert/machine.h"

#include <ctype.h>
#include <errno.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define DERIVED_NAME_MAX 40 /* leaves space for the names of its volumes and their exports */
#define MAC_DIGITS       12

void appliance_leave_out(struct appliance *a, const char *fmt, ...)
{
	char text[300];
	va_list ap;

	va_start(ap, fmt);
	(void)vsnprintf(text, sizeof text, fmt, ap);
	va_end(ap);
	buf_append(&a->left_out, text, strlen(text) + 1);
}

void machine_set_name(struct machine *m, const char *title)
{
	size_t n = 0;

	for (const char *c = title; *c && n < DERIVED_NAME_MAX; c++) {
		if (isalnum((unsigned char)*c))
			m->name[n++] = *c;
		else if (n > 0 && isalnum((unsigned char)m->name[n - 1]))
			m->name[n++] = *c == '.' || *c == '_' ? *c : '-';
	}
	while (n > 0 && !isalnum((unsigned char)m->name[n - 1]))
		n--;
	m->name[n] = '\0';
	if (n == 0)
		memcpy(m->name, "imported", sizeof "imported");
}

int machine_add_disk(struct machine *m, const struct machine_disk *disk, struct err *e)
{
	if (m->n_disks == VM_DISKS_MAX)
		return err_set(e, PROTO_E_INVALID, "the VM has more than %d disks; detach some before the import",
			       VM_DISKS_MAX);
	if (disk->size > VOLUME_BYTES_MAX)
		return err_set(e, PROTO_E_INVALID, "a disk exceeds 64 TiB, the maximum volume size");
	if (disk->file[0] && package_check_name(disk->file, e) < 0)
		return err_wrap(e, PROTO_E_INVALID, "%.100s", disk->file);
	m->disks[m->n_disks++] = *disk;
	return 0;
}

/* False unless @text is a unicast address. */
static bool read_mac(const char *text, char ret[MAC_TEXT_BYTES])
{
	size_t digits = 0;

	memcpy(ret, "00:00:00:00:00:00", MAC_TEXT_BYTES);
	for (const char *c = text; *c; c++) {
		if (*c == ':' || *c == '-')
			continue;
		if (!isxdigit((unsigned char)*c) || digits == MAC_DIGITS)
			return false;
		ret[digits + digits / 2] = (char)tolower((unsigned char)*c);
		digits++;
	}
	return digits == MAC_DIGITS && strchr("02468ace", ret[1]) && strcmp(ret, "00:00:00:00:00:00") != 0;
}

void machine_add_nic(struct appliance *a, struct machine *m, const char *mac, const char *network)
{
	struct machine_nic *nic;

	if (m->n_nics == VM_CARDS_MAX) {
		appliance_leave_out(a, "%s: the NIC in '%.60s', because a VM has at most %d", m->name, network,
				    VM_CARDS_MAX);
		return;
	}
	nic = &m->nics[m->n_nics++];
	text_fit(nic->network, sizeof nic->network, network);
	if (read_mac(mac, nic->mac))
		return;
	nic->mac[0] = '\0';
	if (mac[0])
		appliance_leave_out(a, "%s: the invalid MAC address '%.30s'", m->name, mac);
}

int machine_check(const struct machine *m, struct err *e)
{
	if (m->vcpus < 1 || m->vcpus > VCPUS_MAX)
		return err_set(e, PROTO_E_INVALID, "the number of CPUs must be from 1 to %d", VCPUS_MAX);
	if (m->memory < MEMORY_BYTES_MIN || m->memory > MEMORY_BYTES_MAX)
		return err_set(e, PROTO_E_INVALID, "the memory size is missing, or not from 32 MiB to 4 TiB");
	return m->n_disks == 0 ? err_set(e, PROTO_E_INVALID, "the VM has no disks") : 0;
}

bool machine_number(const char *text, uint64_t unit, uint64_t *ret)
{
	uint64_t value;
	char *end;

	errno = 0;
	value = strtoull(text, &end, 10);
	return isdigit((unsigned char)text[0]) && *end == '\0' && errno == 0 &&
	       !__builtin_mul_overflow(value, unit, ret);
}
