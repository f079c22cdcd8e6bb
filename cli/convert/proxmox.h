/* SPDX-License-Identifier: Apache-2.0
 * What the files that read a configuration of Proxmox VE share. Reading a key or an item marks it as used. */
#ifndef KEDGE_CONVERT_PROXMOX_H
#define KEDGE_CONVERT_PROXMOX_H

#include "cli/convert/machine.h"

constexpr unsigned PROXMOX_FIRST_NIC_SLOT = 18;
constexpr unsigned PROXMOX_NICS_ON_BUS_0 = 6;

struct conf;

/* The value of @key, or "". */
const char *proxmox_get(struct conf *c, const char *key);
/* The item @name of such a value, or "". With @is_main, its name may be omitted. Valid until the next call. */
const char *proxmox_item(struct conf *c, const char *list, const char *name, bool is_main);
bool proxmox_is_true(const char *text);

/* proxmox_settings.c: read the keys that are no devices. @comment has the lines that begin with '#'. */
void proxmox_read_settings(struct conf *c, const char *comment, struct appliance *a, struct machine *m);
/* Read the serial number, the limits and the backup flag of the disk @key. */
void proxmox_read_disk_settings(struct conf *c, const char *key, bool is_q35, struct machine_disk *ret);
/* Read the limit, the queues and the static address of the NIC @number of @m. */
void proxmox_read_nic_settings(struct conf *c, unsigned number, struct machine *m, struct machine_nic *ret);

/* proxmox_firewall.c: read the VM's .fw file @text, which may be nullptr, after its NICs. Modifies @text. */
void proxmox_read_firewall(char *text, struct appliance *a, struct machine *m);

#endif
