/* SPDX-License-Identifier: Apache-2.0
 * The specs of all kinds, as plain structs. To add a field: a member here, a line in the kind's table, and the place
 * that acts on it. */
#ifndef KEDGE_RESOURCE_SPEC_H
#define KEDGE_RESOURCE_SPEC_H

#include "proto/resource/container.h"
#include "proto/resource/kinds.h"
#include "proto/resource/placement.h"
#include "proto/resource/qos.h"

/* The first member of every spec says which fields were said: kind_said(). The others have their defaults. */

#define LABELS_MAX            16
#define DESCRIPTION_BYTES_MAX 512
#define VOLUME_ACTIVE_MIN     ((uint64_t)4 << 30)
#define VOLUME_ACTIVE_MAX     ((uint64_t)1 << 40)

/* A volume, or a disk of a VM. */
struct volume_spec {
	uint64_t said;
	char name[NAME_BYTES_MAX], project[NAME_BYTES_MAX];
	uint64_t size;
	uint32_t replicas;
	bool encrypted, protect, backup, small_sectors;
	uint64_t active_size;
	char serial[21]; /* of a disk; "": derived from its name */
	char pool[NAME_BYTES_MAX];
	uint32_t n_nodes; /* that shall have a replica */
	char nodes[REPLICAS_MAX][NAME_BYTES_MAX];
	char image[NAME_BYTES_MAX];  /* it is filled from; "": none */
	char volume[NAME_BYTES_MAX]; /* of a disk: which one it is; "": VM.NAME */
	char description[DESCRIPTION_BYTES_MAX];
	uint32_t n_labels;
	struct named_text labels[LABELS_MAX];
};

struct vm_boot {
	uint64_t said;
	char kernel[PATH_BYTES_MAX];
	char initrd[PATH_BYTES_MAX];
	char cmdline[CMDLINE_BYTES_MAX];
};

#define SMBIOS_TEXT_BYTES 65

struct vm_smbios {
	uint64_t said;
	char manufacturer[SMBIOS_TEXT_BYTES], product[SMBIOS_TEXT_BYTES], version[SMBIOS_TEXT_BYTES];
	char sku[SMBIOS_TEXT_BYTES], family[SMBIOS_TEXT_BYTES];
};

/* Its fields are strings, and have the names of QEMU's option -smbios. */
extern const struct kind smbios_kind;

/* [any] Whether libvirt accepts @serial for a disk. */
bool disk_serial_is_valid(const char *serial);

#define CHECK_PATH_BYTES_MAX 256

struct vm_check {
	uint64_t said;
	char type[8]; /* "": the VM has no check */
	uint32_t port;
	char path[CHECK_PATH_BYTES_MAX], host[NAME_BYTES_MAX];
	usec_t interval, timeout, start_period;
	uint32_t failures;
};

struct vm_ha {
	uint64_t said;
	uint32_t priority;
	struct vm_check check;
	usec_t takeover_wait; /* 0: the cluster's */
};

#define NETWORK_CONFIG_BYTES_MAX 4096

struct vm_cloud_init {
	uint64_t said;
	char user_data[PATH_BYTES_MAX];
	char meta_data[PATH_BYTES_MAX];
	char network_config[NETWORK_CONFIG_BYTES_MAX];
};

#define SSH_KEYS_MAX      32
#define SSH_KEY_BYTES_MAX 1024

/* A line as in authorized_keys. */
struct ssh_key {
	uint64_t said;
	char key[SSH_KEY_BYTES_MAX];
};

/* Who can log in to a guest that has cloud-init. */
struct vm_login {
	uint64_t said;
	char user[NAME_BYTES_MAX];
	uint32_t n_ssh_keys;
	struct ssh_key ssh_keys[SSH_KEYS_MAX];
};

#define FIREWALL_RULES_MAX 64
#define FIREWALL_PORTS_MAX 8
#define NET_BYTES_MAX      50 /* "fd00::/8" */

/* "443", "8000-8100", "53/udp" */
struct firewall_port {
	uint64_t said;
	char port[20];
};

struct firewall_rule {
	uint64_t said;
	char from[NET_BYTES_MAX], to[NET_BYTES_MAX]; /* one of them: "any", an address, or a network */
	uint32_t n_ports;
	struct firewall_port ports[FIREWALL_PORTS_MAX];
	bool deny;
	char protocol[8]; /* a name or a number; "": that of the ports, or any */
};

extern const struct kind firewall_rule_kind;
/* [any] Whether @rule allows TCP or UDP. */
bool firewall_rule_opens_ports(const struct firewall_rule *rule);

#define DNS_ENTRIES_MAX 3
#define NIC_ALIASES_MAX 8

/* A DNS server or a search domain. */
struct dns_entry {
	uint64_t said;
	char text[NAME_BYTES_MAX];
};

/* A network card. */
#define TRUNK_RANGES_MAX 16

struct vlan_range {
	uint64_t said;
	char text[16];
};

#define NIC_EXTRA_ADDRESSES_MAX 8

/* An IP address or a subnet. */
struct nic_address {
	uint64_t said;
	char text[NET_BYTES_MAX];
};

struct vm_card {
	uint64_t said;
	char network[NAME_BYTES_MAX];
	char mac[18];  /* "": made of the VM's own */
	uint32_t slot; /* from 1 on; 0: not chosen yet */
	char address[NET_BYTES_MAX];
	uint32_t prefix; /* length in bits; 0: the guest uses DHCP */
	char gateway[NET_BYTES_MAX];
	uint32_t n_dns, n_search;
	struct dns_entry dns[DNS_ENTRIES_MAX], search[DNS_ENTRIES_MAX];
	bool unplugged, any_mac;
	char model[8];     /* "auto": as the VM's devices imply */
	uint32_t pci_slot; /* 0: none */
	uint32_t n_trunk;
	struct vlan_range trunk[TRUNK_RANGES_MAX];
	uint32_t n_aliases;
	struct dns_entry aliases[NIC_ALIASES_MAX];
	bool forwards;
	uint32_t n_extra_addresses;
	struct nic_address extra_addresses[NIC_EXTRA_ADDRESSES_MAX];
};

#define BOOT_DEVICES_MAX 3
#define CDROM_EMPTY      "none"

struct boot_device {
	uint64_t said;
	char device[8];
};

#define VM_HARDWARE_FIXED_LAYOUT 2 /* the first hardware version with reserved NIC slots and a network-config */
#define VM_HARDWARE_ONE_SOCKET   3 /* the first whose vCPUs are cores; see docs/reference/hardware-versions.md */
#define VM_HARDWARE_GENERATION   4 /* the first with a generation ID */
#define VM_HARDWARE_IO_THREAD    5 /* the first with an I/O thread, and 4 KiB physical sectors */
#define VM_HARDWARE_LATEST       5
#define VM_MACHINE_4             "pc-q35-10.0" /* the package depends on a QEMU that has it */
#define VM_MACHINE_LEGACY        "pc-i440fx-10.0"
#define VM_PCI_SLOT_MAX          8191 /* the field of a PCI Express port has 13 bits */

/* [any] QEMU's machine type for a VM with this @hardware version and these @devices, whose row has @stored. */
const char *vm_machine(uint64_t hardware, const char *devices, const char *stored);
/* [any] The slot of @nic on the only PCI bus of a legacy machine. */
uint32_t vm_legacy_pci_slot(const struct vm_card *nic);
/* [any] The x86-64 level of the model @cpu; 0 for host. And the reverse. */
uint32_t vm_cpu_level(const char *cpu);
const char *vm_cpu_name(uint32_t level);

struct vm_spec {
	uint64_t said;
	char name[NAME_BYTES_MAX], project[NAME_BYTES_MAX];
	uint32_t vcpus, sockets;
	char cpu[16], bios_uuid[40], bios_serial[SMBIOS_TEXT_BYTES];
	struct vm_smbios smbios;
	uint64_t memory;
	bool run, protect, filter_ping, internal;
	uint32_t hardware; /* version */
	char devices[12], firmware[8], clock[8], on_shutdown[8], com1[12];
	usec_t shutdown_timeout;
	bool secure_boot, tpm, hyperv, rng, find_loader, nested, dhcp_by_mac;
	uint32_t n_cdrom;
	char cdrom[VM_CDROMS_MAX][NAME_BYTES_MAX]; /* an image or CDROM_EMPTY for each drive */
	uint32_t n_boot_order;
	struct boot_device boot_order[BOOT_DEVICES_MAX];
	struct vm_boot boot;
	struct vm_ha ha;
	struct vm_placement placement;
	char size[12];
	struct vm_qos qos;
	struct vm_scaling scaling;
	struct vm_cloud_init cloud_init;
	uint32_t n_disks;
	struct volume_spec disks[VM_DISKS_MAX];
	uint32_t volume_slots;
	uint32_t n_networks;
	struct vm_card networks[VM_CARDS_MAX];
	uint32_t n_passthrough;
	char passthrough[VM_DEVICES_MAX][NAME_BYTES_MAX];
	uint32_t n_firewall;
	struct firewall_rule firewall[FIREWALL_RULES_MAX];
	struct vm_login login;
	struct vm_container container;
	char description[DESCRIPTION_BYTES_MAX];
	uint32_t n_labels;
	struct named_text labels[LABELS_MAX];
	char notes[LONG_TEXT_BYTES];
};

#define VLAN_MAX         4094
#define DEVICE_BYTES_MAX 16 /* the name of a network device, with its zero */

/* What a network is on one node. */
struct network_node {
	uint64_t said;
	char node[NAME_BYTES_MAX];
	char bridge[DEVICE_BYTES_MAX];
	char uplink[DEVICE_BYTES_MAX];
	uint32_t vlan; /* 0: as it comes */
};

struct network_spec {
	uint64_t said;
	char name[NAME_BYTES_MAX], project[NAME_BYTES_MAX];
	char bridge[DEVICE_BYTES_MAX];
	char uplink[DEVICE_BYTES_MAX];
	uint32_t vlan;
	bool managed;
	char subnet[NET_BYTES_MAX];
	char managed_range[NET_BYTES_MAX];
	bool encrypt, gateway, dhcp;
	uint32_t number; /* 0: not chosen yet, or it is not managed */
	uint32_t n_nodes;
	struct network_node nodes[NODES_MAX];
	char description[DESCRIPTION_BYTES_MAX];
	uint32_t n_labels;
	struct named_text labels[LABELS_MAX];
};

extern const struct kind disk_kind;

/* [any] False: @range is neither a VLAN nor two with a hyphen. */
bool vlan_range_parse(const struct vlan_range *range, uint16_t ret[2]);

/* [any] Check the BIOS UUID, the sockets and the trunks. @root may be NULL. */
int vm_spec_check_hardware(const struct vm_spec *vm, uint32_t vcpus, const struct msgpack_object *root,
			   struct mistake *m);

/* [any] The `check` of vm_kind. */
int vm_spec_check(const void *spec, const struct msgpack_object *root, struct mistake *m);

#define VM_TEMPLATE_SKIPS 3 /* a template has the fields of a VM after kind, name and project */
extern const struct kind vm_template_kind;

#endif
