/* SPDX-License-Identifier: Apache-2.0
 * A VM as another hypervisor describes it, reduced to what Kedge can represent. */
#ifndef KEDGE_CONVERT_MACHINE_H
#define KEDGE_CONVERT_MACHINE_H

#include "cli/convert/package.h"

#define MACHINES_MAX       16
#define MACHINE_TEXT_BYTES 128
#define MAC_TEXT_BYTES     18

struct machine_disk {
	char file[PACKAGE_NAME_BYTES]; /* in the package; "": an empty disk */
	uint64_t size;                 /* 0: only the file has it */
	bool is_gzip;
	uint64_t chunks; /* of the file; 0: it is whole, or their number is unknown */
};

struct machine_nic {
	char mac[MAC_TEXT_BYTES]; /* "": none specified */
	char network[MACHINE_TEXT_BYTES];
	bool is_unplugged;
};

struct machine {
	char name[NAME_BYTES_MAX]; /* valid */
	uint64_t vcpus, memory;
	uint64_t cores; /* per socket; 0: all */
	char uuid[40];  /* as the guest sees it; "": none specified */
	enum { NETWORK_BOOT_NEVER, NETWORK_BOOT_FIRST, NETWORK_BOOT_LAST } network_boot;
	bool names_boot_disk; /* it is the first one; otherwise their content decides */
	size_t boot_disk;
	unsigned boot_rank;
	bool is_uefi, has_secure_boot, has_tpm, is_windows;
	bool is_encrypted; /* its volumes in Kedge, not its files */
	size_t n_disks, n_nics;
	struct machine_disk disks[VM_DISKS_MAX];
	struct machine_nic nics[VM_CARDS_MAX];
};

/* Zero-initialize; buf_free() @left_out. */
struct appliance {
	struct machine machines[MACHINES_MAX];
	size_t n_machines;
	struct buf left_out; /* strings, each with its terminator */
};

/* ovf.c: @configuration is the ID of a deployment option, or NULL for the default. */
int ovf_parse(const struct buf *text, const char *configuration, struct appliance *ret, struct err *e);

/* vmx.c: modifies @text. */
int vmx_parse(char *text, struct appliance *ret, struct err *e);

/* ovf_write.c: the descriptor for @m, whose disk i is a streamOptimized VMDK of @file_bytes[i] bytes. */
void ovf_write(const struct machine *m, const uint64_t *file_bytes, struct buf *ret);

/* For the parsers. */
void appliance_leave_out(struct appliance *a, const char *fmt, ...) KEDGE_PRINTF(2, 3);
void machine_set_name(struct machine *m, const char *title);
int machine_add_disk(struct machine *m, const struct machine_disk *disk, struct err *e);
/* @mac may be "", and may lack separators. */
void machine_add_nic(struct appliance *a, struct machine *m, const char *mac, const char *network, bool is_unplugged);
void machine_move_disk_first(struct machine *m, size_t disk);
/* Is VMware's name of a guest system one of Windows? */
bool machine_is_windows(const char *type);
/* @text has 32 hexadecimal digits, with any separators; otherwise @ret is "". VMware lists the bytes of the SMBIOS
 * table, whose first three fields are little-endian to Windows, and to all guests from its hardware version 13: @swaps
 * converts either way. */
void machine_uuid(const char *text, bool swaps, char ret[40]);
/* List a VMware setting that changes the guest's behaviour and has no equivalent. */
void machine_note_setting(struct appliance *a, const struct machine *m, const char *key, const char *value);
int machine_check(struct appliance *a, struct machine *m, struct err *e);
/* A decimal number, multiplied by @unit. */
bool machine_number(const char *text, uint64_t unit, uint64_t *ret);

#endif
