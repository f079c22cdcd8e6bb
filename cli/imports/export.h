/* SPDX-License-Identifier: Apache-2.0
 * What the files of kedge export share. [worker] */
#ifndef KEDGE_CLI_EXPORT_H
#define KEDGE_CLI_EXPORT_H

#include "cli/command.h"
#include "cli/convert/convert.h"

enum export_form { EXPORT_DISK, EXPORT_OVA, EXPORT_LIBVIRT, EXPORT_PROXMOX };

struct export_vm {
	enum export_form form;
	bool is_running;
	struct machine machine; /* its disks lack their sizes and files */
	char volumes[VM_DISKS_MAX][2 * NAME_BYTES_MAX];
	struct buf left_out, changed; /* strings, each with its terminator */
};

/* export_machine.c: describe the VM that @args name, for the form that @x already has. */
[[nodiscard]] int export_read_vm(const struct args *args, struct export_vm *x, struct err *e);

#endif
