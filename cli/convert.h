/* SPDX-License-Identifier: Apache-2.0
 * The commands that convert disks and VMs. [worker] */
#ifndef KEDGE_CLI_CONVERT_H
#define KEDGE_CLI_CONVERT_H

#include "cli/command.h"
#include "cli/volumes/source.h"

/* kedge-convert implements these in import.c, export.c and support.c. In kedge, convert_exec.c executes it. */
int command_import(const struct args *args, struct err *e);
int command_export(const struct args *args, struct err *e);
int command_support_bundle(const struct args *args, struct err *e);

/* convert_image.c: like source_open(), but a local VMDK, VHDX, VHD or VDI is converted to qcow2. */
[[nodiscard]] int convert_source_open(const char *from, const char *sha256, struct source *ret, struct err *e);

#endif
