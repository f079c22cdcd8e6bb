/* SPDX-License-Identifier: Apache-2.0
 * A VM as another hypervisor describes it, reduced to what Kedge can represent. */
#ifndef KEDGE_CONVERT_MACHINE_H
#define KEDGE_CONVERT_MACHINE_H

#include "cli/convert/package.h"
#include "proto/resource/resource.h"

#define MACHINES_MAX       16
#define MACHINE_TEXT_BYTES 128
#define MAC_TEXT_BYTES     18

#define MACHINE_WORD_BYTES 40

/* The values of the VM field "devices", by their disk controller. */
enum machine_bus { BUS_OTHER, BUS_IDE, BUS_SATA, BUS_VIRTIO, BUS_VIRTIO_SCSI };

struct machine_disk {
	char file[PACKAGE_NAME_BYTES]; /* in the package; "": an empty disk */
	uint64_t size;                 /* 0: only the file has it */
	bool is_gzip;
	uint64_t chunks;                     /* of the file; 0: it is whole, or their number is unknown */
	char controller[MACHINE_WORD_BYTES]; /* "ide", "sata", "virtio", "virtio-scsi", another name, or "": unknown */
	char serial[MACHINE_TEXT_BYTES];     /* "": unknown */
	bool skips_backup, has_large_sectors;
	uint64_t iops, bandwidth; /* limits per second; 0: none */
	/* of a QEMU host */
	bool is_luks;                      /* only its QEMU can read it */
	char id[MACHINE_WORD_BYTES];       /* of the device */
	char location[PACKAGE_NAME_BYTES]; /* a path, or a volume of @pool or of a Proxmox storage; "": neither */
	char pool[MACHINE_TEXT_BYTES];
	char format[MACHINE_WORD_BYTES]; /* "": the content decides */
};

struct machine_nic {
	char mac[MAC_TEXT_BYTES]; /* "": none specified */
	char network[MACHINE_TEXT_BYTES];
	bool is_unplugged;
	char model[MACHINE_WORD_BYTES]; /* "": unknown */
	uint64_t pci_slot, bus;         /* Linux names it ensN or enpNs0; 0: it does not, or this is unknown */
	uint64_t vlan;
	char trunk[MACHINE_TEXT_BYTES];                      /* valid VLANs and ranges, separated by spaces */
	bool is_filtered;                                    /* the source's firewall applies to it */
	uint64_t bandwidth;                                  /* bytes per second; 0: no limit */
	char address[NET_BYTES_MAX], gateway[NET_BYTES_MAX]; /* from cloud-init; the first has a prefix length */
};

/* What the guest does not see as hardware. Zero is Kedge's default. */
struct machine_settings {
	bool is_protected, reports_free_pages, has_parallel_io;
	char firewall[LONG_TEXT_BYTES]; /* the items of that field, as lines of YAML */
	uint64_t priority, shutdown_sec;
	uint64_t cpu_weight, cpu_percent, disk_iops, disk_bandwidth, network_bandwidth;
	char cpu_pins[MACHINE_WORD_BYTES];
	char description[DESCRIPTION_BYTES_MAX], notes[LONG_TEXT_BYTES];
	size_t n_labels;
	struct named_text labels[LABELS_MAX];
	bool has_cloud_init;                                      /* the rest is only for such a guest */
	char user[NAME_BYTES_MAX], ssh_keys[LONG_TEXT_BYTES];     /* one key per line */
	char dns[MACHINE_TEXT_BYTES], search[MACHINE_TEXT_BYTES]; /* separated by spaces */
};

struct machine {
	char name[NAME_BYTES_MAX]; /* valid */
	uint64_t vcpus, memory;
	uint64_t cores; /* per socket; 0: all */
	char uuid[40];  /* as the guest sees it; "": none specified */
	enum { NETWORK_BOOT_NEVER, NETWORK_BOOT_FIRST, NETWORK_BOOT_LAST } network_boot;
	bool names_boot_disk; /* it is the first one; otherwise their content decides */
	bool is_reordered;    /* that has changed the order of the disks */
	size_t boot_disk;
	unsigned boot_rank;
	bool is_uefi, has_secure_boot, has_tpm, is_windows;
	char serial[MACHINE_TEXT_BYTES];
	struct vm_smbios smbios;
	char type[MACHINE_WORD_BYTES]; /* QEMU's machine type with its version; "": unknown */
	uint32_t cpu_level;            /* as vm_cpu_level() */
	bool is_from_qemu, is_nested, has_rng;
	uint64_t max_vcpus; /* that can be plugged in; 0: none */
	struct machine_settings settings;
	enum { CLOCK_BY_SYSTEM, CLOCK_UTC, CLOCK_LOCAL } clock;
	enum { GUEST_CURRENT, GUEST_WITHOUT_XHCI, GUEST_WITHOUT_AHCI } age;
	bool has_usb;
	bool has_legacy_virtio;        /* the devices of an i440fx machine also offer virtio 0.9 */
	struct machine_disk variables; /* of UEFI, if it has a file */
	enum machine_bus bus;          /* in Kedge */
	bool is_encrypted;             /* its volumes in Kedge, not its files */
	size_t n_disks, n_nics;
	struct machine_disk disks[VM_DISKS_MAX];
	struct machine_nic nics[VM_CARDS_MAX];
};

/* Zero-initialize. */
struct appliance {
	struct machine machines[MACHINES_MAX];
	size_t n_machines;
	struct buf left_out; /* strings, each with its terminator */
	struct buf changed;  /* likewise */
	struct buf unused;   /* likewise: "OWNER: KEY" for each key of the definition that has had no effect */
};

void appliance_free(struct appliance *a);

/* ovf.c: @configuration is the ID of a deployment option, or NULL for the default. */
int ovf_parse(const struct buf *text, const char *configuration, struct appliance *ret, struct err *e);

/* vmx.c: modifies @text. */
int vmx_parse(char *text, struct appliance *ret, struct err *e);

/* proxmox.c: a VM's configuration. Modifies @text and @firewall, which is its .fw file, or nullptr if that is
 * unknown. @title names a VM without a name. */
int proxmox_parse(char *text, char *firewall, const char *title, struct appliance *ret, struct err *e);

/* libvirt.c: a domain. A disk with the missing file LIBVIRT_BLOCKER only keeps it from starting. */
#define LIBVIRT_BLOCKER "/nonexistent/moved-to-kedge"
int libvirt_parse(const struct buf *text, struct appliance *ret, struct err *e);

/* hardware.c: choose the controller and the NICs, and list what differs from the source. */
void machine_choose_hardware(struct appliance *a, struct machine *m);
/* The value of the field "devices", and the NIC model that it implies. */
const char *machine_devices(const struct machine *m);
const char *machine_usual_nic(const struct machine *m);

/* settings.c: set a field of smbios_kind, the notes or a label; each lists a value that Kedge cannot have. */
void machine_set_smbios(struct appliance *a, struct machine *m, const char *field, const char *value);
void machine_set_notes(struct appliance *a, struct machine *m, const char *text);
void machine_add_label(struct appliance *a, struct machine *m, const char *name, const char *value);
/* Set the x86-64 level of QEMU's CPU @model. */
void machine_set_cpu(struct appliance *a, struct machine *m, const char *model);
/* Set the CPUs on which the vCPUs run, such as "0-3,8". */
void machine_set_pins(struct appliance *a, struct machine *m, const char *cpus);
/* Add a VLAN or a range, such as "20-29", to the trunk of @nic. */
void machine_add_trunk(struct appliance *a, const struct machine *m, struct machine_nic *nic, const char *vlans);
/* Set the weight from @shares, of which an ordinary VM has 100 under cgroup v2, and 1024 under v1. */
void machine_set_weight(struct machine *m, uint64_t shares);
/* Make the limits of the disks and NICs those of the VM, and drop the serial numbers that Kedge cannot have. */
void machine_choose_settings(struct appliance *a, struct machine *m);
/* Append @text, in which @escape and two hexadecimal digits stand for a byte, and a terminator. */
void machine_unescape(const char *text, char escape, struct buf *ret);

#define BOARD_I440FX "Standard PC (i440FX + PIIX, 1996)" /* QEMU's product names */
#define BOARD_Q35    "Standard PC (Q35 + ICH9, 2009)"
constexpr uint64_t PRIORITY_OF_ORDER_0 = 200; /* Proxmox VE starts the lowest order first */

/* libvirt_write.c, proxmox_write.c: the definition of @m, whose disks are qcow2 files, and whose variables, if it has
 * a file, are raw. Each appends to @changes what the guest will find changed, as strings with terminators. */
void libvirt_write(const struct machine *m, const char *directory, struct buf *ret, struct buf *changes);
void proxmox_write(const struct machine *m, const char *id, struct buf *ret, struct buf *changes);
/* Append a string to such a @list. */
void machine_list_add(struct buf *list, const char *fmt, ...) KEDGE_PRINTF(2, 3);

/* uefi.c: false unless @flash starts with a variable store of UEFI_FLASH_BYTES. */
#define UEFI_FLASH_BYTES (528u << 10)
bool uefi_inspect(const struct buf *flash, bool *ret_has_secure_boot);

/* ovf_write.c: the descriptor for @m, whose disk i is a streamOptimized VMDK of @file_bytes[i] bytes. */
void ovf_write(const struct machine *m, const uint64_t *file_bytes, struct buf *ret);

/* For the parsers. */
void appliance_leave_out(struct appliance *a, const char *fmt, ...) KEDGE_PRINTF(2, 3);
void appliance_note_change(struct appliance *a, const char *fmt, ...) KEDGE_PRINTF(2, 3);
/* @key must not contain a value that may be secret. */
void appliance_note_unused(struct appliance *a, const char *owner, const char *key);
void machine_set_name(struct machine *m, const char *title);
int machine_add_disk(struct machine *m, const struct machine_disk *disk, struct err *e);
/* @mac may be "", and may lack separators. NULL: the NIC is left out. */
struct machine_nic *machine_add_nic(struct appliance *a, struct machine *m, const char *mac, const char *network,
				    bool is_unplugged);
void machine_move_disk_first(struct machine *m, size_t disk);
/* Is VMware's name of a guest system one of Windows? */
bool machine_is_windows(const char *type);
/* Set the age from the name that any hypervisor has for the guest system. */
void machine_set_age(struct machine *m, const char *type);
/* Set the SMBIOS data of VMware's hardware @version and the firmware of @m, unless @uuid is missing, as in an
 * appliance. The serial number derives from its bytes. */
void machine_set_vmware_identity(struct machine *m, const char *uuid, unsigned long version);
/* The N of ensN for VMware's pciSlotNumber, or 0. */
uint64_t machine_vmware_slot(const char *number);
/* Set the location, and the file to its last component. */
int machine_locate_disk(struct machine_disk *disk, const char *location, struct err *e);
/* @text has 32 hexadecimal digits, with any separators; otherwise @ret is "". VMware lists the bytes of the SMBIOS
 * table, whose first three fields are little-endian to Windows, and to all guests from its hardware version 13: @swaps
 * converts either way. */
void machine_uuid(const char *text, bool swaps, char ret[40]);
/* Apply or list a VMware setting that changes the guest's behaviour. False: it is no such setting. */
bool machine_note_setting(struct appliance *a, struct machine *m, const char *key, const char *value);
int machine_check(struct appliance *a, struct machine *m, struct err *e);
/* A decimal number, multiplied by @unit. */
bool machine_number(const char *text, uint64_t unit, uint64_t *ret);

#endif
