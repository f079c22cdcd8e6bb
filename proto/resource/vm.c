/* SPDX-License-Identifier: Apache-2.0
 * The fields of a VM. */
#include "proto/resource/presets.h"
#include "proto/resource/table.h"

#include <string.h>

#define S struct vm_boot
static const struct field boot_fields[] = {
	{"kernel", "path of the kernel, relative to the resource file", PATH(kernel), .required = true,
	 .counts = COUNTS_NEXT_START, .example = "./vmlinuz"},
	{"initrd", "path of the initial RAM disk", PATH(initrd), .counts = COUNTS_NEXT_START,
	 .example = "./initrd.img"},
	{"cmdline", "kernel command line", TEXT(cmdline), .counts = COUNTS_NEXT_START, .example = "console=ttyS0"},
};
static const struct kind boot_kind = {"boot", "boot", "direct kernel boot", FIELDS(boot_fields)};
#undef S

#define S struct vm_smbios
static const struct field smbios_fields[] = {
	{"manufacturer", "QEMU if omitted", TEXT(manufacturer), .counts = COUNTS_NEXT_START, .example = "ExampleCorp"},
	{"product", "the name of the virtual board if omitted", TEXT(product), .counts = COUNTS_NEXT_START,
	 .example = "LabelBox"},
	{"version", "the product's version; the machine type if omitted", TEXT(version), .counts = COUNTS_NEXT_START,
	 .example = "B2"},
	{"sku", "the product's SKU number", TEXT(sku), .counts = COUNTS_NEXT_START, .example = "LB-200"},
	{"family", "the product's family", TEXT(family), .counts = COUNTS_NEXT_START, .example = "Labellers"},
};
const struct kind smbios_kind = {"smbios", "smbios", "system information", FIELDS(smbios_fields)};
#undef S

#define S struct vm_check
static const struct field check_fields[] = {
	{"type", "what must respond: qemu-guest-agent, a TCP port or an HTTP server of the guest",
	 ENUM(type, "agent", "tcp", "http"), .required = true, .example = "http"},
	{"port", "required for tcp; http uses 80 if omitted", U32(port), .max = UINT16_MAX, .preset = "0"},
	{"path", "the HTTP path, which must return a status from 200 to 399; / if omitted", TEXT(path),
	 .example = "/healthz"},
	{"host", "the name in the HTTP Host header; the guest's address if omitted", NAME(host),
	 .example = "shop.example.com"},
	{"interval", "time between probes", DURATION(interval), .min = USEC_PER_SEC, .max = 3600 * USEC_PER_SEC,
	 .preset = "10s"},
	{"timeout", "time limit of one probe", DURATION(timeout), .min = USEC_PER_SEC, .max = 60 * USEC_PER_SEC,
	 .preset = "5s"},
	{"failures", "consecutive failures that restart the VM", U32(failures), .min = 1, .max = 1000, .preset = "6"},
	{"start-period", "time for the guest to boot; failures are ignored until it ends or the check first passes",
	 DURATION(start_period), .min = USEC_PER_SEC, .max = 86400 * USEC_PER_SEC, .preset = "10m"},
};
static const struct kind check_kind = {"check", "a health check", "a health check", FIELDS(check_fields)};
#undef S

#define S struct vm_ha
static const struct field ha_fields[] = {
	{"priority", "VMs with a higher priority start first, and stop last in a site shutdown", U32(priority),
	 .max = 1000, .preset = "100"},
	{"check", "a health check that restarts the VM when it fails", GROUP(check, check_kind), .in_specs = true},
	{"takeover-wait",
	 "how long the guest stays frozen on a silent node before it fails over; if omitted, as the placement policy "
	 "says",
	 DURATION(takeover_wait), .min = USEC_PER_SEC, .max = TAKEOVER_WAIT_MAX, .in_specs = true, .example = "30s"},
	{"on-quorum-loss", .type = FIELD_LATER},
};
static const struct kind ha_kind = {"ha", "ha", "failover settings", FIELDS(ha_fields)};
#undef S

#define S struct vm_cloud_init
static const struct field cloud_init_fields[] = {
	{"user-data", "#cloud-config, a script, or another format that cloud-init supports; it is never shown",
	 PATH(user_data), .may_be_inline = true, .counts = COUNTS_FIRST_BOOT, .example = "./user-data"},
	{"meta-data", "the meta-data; if omitted, the instance ID and hostname are generated", PATH(meta_data),
	 .may_be_inline = true, .counts = COUNTS_NEXT_START, .example = "./meta-data"},
	{"network-config", "the text of a cloud-init network configuration that replaces the generated one",
	 LINES(network_config), .in_specs = true, .counts = COUNTS_NEXT_START},
};
static const struct kind cloud_init_kind = {"cloud-init", "cloud-init", "cloud-init data for the first boot",
					    FIELDS(cloud_init_fields)};
#undef S

#define S struct ssh_key
static const struct field ssh_key_fields[] = {
	{"key", "one line in authorized_keys format", TEXT(key), .required = true, .counts = COUNTS_FIRST_BOOT,
	 .example = "ssh-ed25519 AAAAC3... otto"},
};
static const struct kind ssh_key_kind = {"ssh-key", "an SSH key", "a public key", FIELDS(ssh_key_fields)};
#undef S

#define S struct vm_login
static const struct field login_fields[] = {
	{"user", "user to create, with passwordless sudo or doas", NAME(user), .preset = "admin", .shows_default = true,
	 .counts = COUNTS_FIRST_BOOT},
	{"ssh-keys", "SSH public keys authorized for this user", LIST(ssh_keys, ssh_key_kind), .by_name = true,
	 .counts = COUNTS_FIRST_BOOT, .example = "[ssh-ed25519 AAAAC3... otto]"},
};
static const struct kind login_kind = {"login", "login", "login account", FIELDS(login_fields)};
#undef S

#define S struct dns_entry
static const struct field dns_fields[] = {
	{"server", "an IP address", TEXT(text), .required = true, .counts = COUNTS_NEXT_START,
	 .example = "192.168.1.1"},
};
static const struct kind dns_kind = {"dns", "a DNS server", "a DNS server", FIELDS(dns_fields)};
static const struct field search_fields[] = {
	{"domain", "a domain name", NAME(text), .required = true, .counts = COUNTS_NEXT_START,
	 .example = "example.org"},
};
static const struct kind search_kind = {"search", "a search domain", "a search domain", FIELDS(search_fields)};
static const struct field alias_fields[] = {
	{"alias", "a host name without dots", NAME(text), .required = true, .example = "db"},
};
static const struct kind alias_kind = {"alias", "an alias", "a further DNS name", FIELDS(alias_fields)};
#undef S

#define S struct vlan_range
static const struct field vlan_fields[] = {
	{"vlan", "a VLAN ID or a range", TEXT(text), .required = true, .example = "10"},
};
static const struct kind vlan_kind = {"vlan", "a VLAN", "tagged VLANs", FIELDS(vlan_fields)};
#undef S

#define S struct nic_address
static const struct field extra_address_fields[] = {
	{"address", "an IP address or a subnet", TEXT(text), .required = true, .example = "192.168.1.60"},
};
static const struct kind extra_address_kind = {"extra-address", "an address", "a further address",
					       FIELDS(extra_address_fields)};
#undef S

#define S struct vm_card
static const struct field card_fields[] = {
	{"network", "network name: lan (the node's own network) or one from kedge network ls", NAME(network),
	 .required = true, .example = "lan"},
	{"mac", "MAC address; if omitted, a stable address is generated", TEXT(mac), .example = "52:54:00:12:34:56"},
	{"slot",
	 "slot of the NIC in the guest; assigned when it is added, so that other NICs keep their interface names",
	 U32(slot), .is_computed = true, .max = VM_CARDS_MAX, .preset = "0"},
	{"address", "IP address; anti-spoofing rules restrict the NIC to it and keep other guests from using it",
	 TEXT(address), .is_computed = true, .example = "192.168.1.50"},
	{"prefix",
	 "the prefix length, also accepted as address: 192.168.1.50/24; if set, cloud-init configures the address "
	 "statically",
	 U32(prefix), .max = 128, .preset = "0", .counts = COUNTS_NEXT_START},
	{"gateway", "the default gateway for a static address", TEXT(gateway), .counts = COUNTS_NEXT_START,
	 .example = "192.168.1.1"},
	{"dns", "DNS servers, configured by cloud-init", LIST(dns, dns_kind), .by_name = true,
	 .counts = COUNTS_NEXT_START, .example = "[192.168.1.1]"},
	{"search", "DNS search domains, configured by cloud-init", LIST(search, search_kind), .by_name = true,
	 .counts = COUNTS_NEXT_START, .example = "[example.org]"},
	{"aliases", "further DNS names of the VM in a managed network; the name of another VM takes precedence",
	 LIST(aliases, alias_kind), .by_name = true, .example = "[db]"},
	{"unplugged", "the NIC has no link", BOOL(unplugged), .preset = "false"},
	{"trunk", "VLANs that the guest may use with tags; requires an admin and a network with a bridge",
	 LIST(trunk, vlan_kind), .by_name = true, .example = "[10, 20-29]"},
	{"any-mac", "the guest may send from any MAC address; requires an admin and a network with a bridge",
	 BOOL(any_mac), .preset = "false"},
	{"forwards",
	 "the guest is a router: it may send packets from any IP address, and be the nodes' gateway; requires an admin",
	 BOOL(forwards), .preset = "false"},
	{"extra-addresses",
	 "further IP addresses or subnets that the guest may use, and that other NICs may list too; requires an admin",
	 LIST(extra_addresses, extra_address_kind), .by_name = true, .example = "[192.168.1.60]"},
	{"model", "the NIC that the guest sees; auto follows the VM's devices",
	 ENUM(model, "auto", "virtio", "e1000e", "e1000", "rtl8139", "vmxnet3"), .preset = "auto",
	 .counts = COUNTS_NEXT_START},
	{"pci-slot", "the slot number after which Linux names the NIC, such as 18 for ens18; 0 for none", U32(pci_slot),
	 .max = VM_PCI_SLOT_MAX, .preset = "0", .counts = COUNTS_NEXT_START},
};
static const struct kind card_kind = {"network", "a NIC", "a NIC", FIELDS(card_fields)};
#undef S

#define S struct boot_device
static const struct field boot_device_fields[] = {
	{"device", "the first disk, the first CD-ROM drive or the first NIC", ENUM(device, "disk", "cdrom", "network"),
	 .required = true, .counts = COUNTS_NEXT_START, .example = "disk"},
};
static const struct kind boot_device_kind = {"boot-device", "a boot device", "a boot device",
					     FIELDS(boot_device_fields)};
#undef S

#define CPU_MODELS "host", "baseline", "x86-64-v3", "x86-64-v4"
static const char *const cpu_models[] = {CPU_MODELS};

uint32_t vm_cpu_level(const char *cpu)
{
	for (uint32_t i = 1; i < ARRAY_LEN(cpu_models); i++)
		if (strcmp(cpu, cpu_models[i]) == 0)
			return i + 1;
	return 0;
}

const char *vm_cpu_name(uint32_t level)
{
	return cpu_models[level > 0 && level <= ARRAY_LEN(cpu_models) ? level - 1 : 0];
}

const char *vm_machine(uint64_t hardware, const char *devices, const char *stored)
{
	if (strcmp(devices, "legacy") == 0)
		return VM_MACHINE_LEGACY;
	return hardware >= VM_HARDWARE_GENERATION ? VM_MACHINE_4 : stored;
}

#define S struct vm_spec
static const struct field vm_fields[] = {
	{"kind", "vm", .type = FIELD_KIND, .required = true},
	{"name", "VM name, unique in the cluster", NAME(name), .required = true, .counts = COUNTS_NEVER,
	 .example = "till-7"},
	PROJECT_FIELD,
	{"vcpus", "number of virtual CPUs", U32(vcpus), .min = 1, .max = VCPUS_MAX, .preset = "1",
	 .counts = COUNTS_NEXT_START},
	{"sockets", "the number of CPU sockets, which must divide vcpus", U32(sockets), .min = 1, .max = VCPUS_MAX,
	 .preset = "1", .in_specs = true, .counts = COUNTS_NEXT_START},
	{"cpu",
	 "the CPU model: host is the node's own; the others allow live migration between different CPUs, and baseline "
	 "is x86-64-v2",
	 ENUM(cpu, CPU_MODELS), .preset = "host", .in_specs = true, .counts = COUNTS_NEXT_START},
	{"nested",
	 "let the guest run a hypervisor; requires cpu host, which always allows that before hardware version 4",
	 BOOL(nested), .preset = "false", .in_specs = true, .counts = COUNTS_NEXT_START},
	{"memory", "guest memory size; the default is for a new VM", SIZE(memory), .instead = "size",
	 .is_computed = true, .default_help = PRESET_MEMORY, .min = MEMORY_BYTES_MIN, .max = MEMORY_BYTES_MAX,
	 .counts = COUNTS_NEXT_START, .example = "512MiB"},
	{"size", "instead of vcpus and memory: nano has 512MiB, and each next one twice as much, with a vCPU per 2GiB",
	 ENUM(size, VM_SIZE_NAMES), .in_specs = true, .example = "small"},
	{"run", "whether the VM should run; if omitted, a new VM starts and an existing VM keeps its setting",
	 BOOL(run), .shows_default = true, .preset = "true"},
	{"hardware",
	 "the virtual hardware version; if omitted, a new VM gets the latest and an existing VM keeps its version",
	 U32(hardware), .min = 1, .max = VM_HARDWARE_LATEST, .preset = "1", .default_help = "the latest",
	 .in_specs = true, .stays = true, .counts = COUNTS_NEXT_START},
	{"devices",
	 "compatible provides SATA disks and Intel e1000e NICs, for guests without virtio drivers; scsi provides "
	 "virtio-scsi disks; legacy is an i440FX machine with IDE, e1000 and USB 2",
	 ENUM(devices, "virtio", "compatible", "scsi", "legacy"), .preset = "virtio", .in_specs = true,
	 .counts = COUNTS_NEXT_START},
	{"firmware", "if omitted, a new VM gets uefi if its image requires it, and an existing VM keeps its firmware",
	 ENUM(firmware, "bios", "uefi"), .preset = "bios", .in_specs = true, .stays = true,
	 .counts = COUNTS_NEXT_START},
	{"secure-boot", "start only boot loaders signed by Microsoft or Debian; requires uefi", BOOL(secure_boot),
	 .preset = "false", .in_specs = true, .counts = COUNTS_NEXT_START},
	{"tpm", "provide a TPM 2.0 with replicated state; requires uefi", BOOL(tpm), .preset = "false",
	 .in_specs = true, .counts = COUNTS_NEXT_START},
	{"find-loader", "uefi: add boot entries for the loaders of common systems, which an imported disk needs",
	 BOOL(find_loader), .preset = "false", .in_specs = true, .counts = COUNTS_NEXT_START},
	{"bios-uuid", "the system UUID that the guest sees; the VM's own if omitted", TEXT(bios_uuid), .in_specs = true,
	 .counts = COUNTS_NEXT_START, .example = "01004d56-0302-0504-0607-08090a0b0c0d"},
	{"bios-serial", "the system serial number that the guest sees; none if omitted", TEXT(bios_serial),
	 .in_specs = true, .counts = COUNTS_NEXT_START, .example = "SN-0042"},
	{"smbios", "the system information (DMI) that the guest sees, on which a licence may depend",
	 GROUP(smbios, smbios_kind), .in_specs = true, .level = FEATURE_SAME_MACHINE},
	{"com1", "the guest's first serial port; with passthrough, the console follows the serial devices",
	 ENUM(com1, "console", "passthrough"), .preset = "console", .in_specs = true, .counts = COUNTS_NEXT_START},
	{"clock", "the time in the hardware clock; local is the site's time zone, as Windows expects",
	 ENUM(clock, "utc", "local"), .preset = "utc", .in_specs = true, .counts = COUNTS_NEXT_START},
	{"hyperv", "provide Hyper-V enlightenments, which speed up Windows", BOOL(hyperv), .preset = "false",
	 .in_specs = true, .counts = COUNTS_NEXT_START},
	{"rng", "provide a virtio random number generator", BOOL(rng), .preset = "false", .in_specs = true,
	 .counts = COUNTS_NEXT_START},
	{"cdrom", "the image in each CD-ROM drive, or none; media change immediately, drives at the next start",
	 NAMES(cdrom), .refers_to = "image", .in_specs = true, .example = "[installer]"},
	{"boot-order", "the devices to boot from; if omitted, the disk and then the CD-ROM",
	 LIST(boot_order, boot_device_kind), .by_name = true, .in_specs = true, .counts = COUNTS_NEXT_START,
	 .example = "[cdrom, disk]"},
	{"on-shutdown", "what happens when the guest powers itself off", ENUM(on_shutdown, "restart", "stop"),
	 .preset = "restart", .in_specs = true},
	{"shutdown-timeout",
	 "time for the guest to shut down, before it is forced off; if omitted, until it has not written to its disks "
	 "for 3m, and at most 20m",
	 DURATION(shutdown_timeout), .min = USEC_PER_SEC, .max = 86400 * USEC_PER_SEC, .in_specs = true,
	 .example = "45m"},
	{"boot", "direct kernel boot; if omitted, the VM boots from its first disk", GROUP(boot, boot_kind)},
	{"ha", "failover settings", GROUP(ha, ha_kind)},
	{"disks",
	 "replicated volumes in guest order, starting at /dev/vda; disk NAME is stored in volume VM.NAME. virtio disks "
	 "are added and removed immediately",
	 LIST(disks, disk_kind), .counts = COUNTS_NEXT_START},
	{"volume-slots", "PCI slots for volumes that are attached outside this document, as by Kubernetes",
	 U32(volume_slots), .max = VM_ATTACHED_MAX, .preset = "0", .in_specs = true, .counts = COUNTS_NEXT_START},
	{"networks",
	 "NICs, each given by its network name; by default a new VM has one in lan, if available; [] means none",
	 LIST(networks, card_kind), .in_specs = true, .stays = true, .by_name = true, .example = "[lan]"},
	{"dhcp-by-mac",
	 "before hardware version 4: the guest's DHCP identity is its MAC address; set for copies, and kept if omitted",
	 BOOL(dhcp_by_mac), .preset = "false", .in_specs = true, .stays = true, .counts = COUNTS_NEXT_START},
	{"firewall",
	 "firewall rules; the first match decides. With any from rule that allows, other inbound connections are "
	 "blocked, and likewise for to rules. Replies, ARP, DHCP and by default ping pass",
	 LIST(firewall, firewall_rule_kind), .in_specs = true, .example = "[{from: any, ports: [443]}]"},
	{"filter-ping", "the firewall also blocks ping, unless a rule without ports allows it", BOOL(filter_ping),
	 .preset = "false", .in_specs = true},
	{"internal",
	 "block outbound connections and pings, except within its managed networks and as firewall rules allow",
	 BOOL(internal), .preset = "false", .in_specs = true},
	{"passthrough",
	 "USB, PCI and serial devices from kedge device ls; the VM runs only where all of them are. Stop it to change "
	 "them",
	 NAMES(passthrough), .refers_to = "device", .in_specs = true, .counts = COUNTS_NEXT_START,
	 .example = "[dongle]"},
	{"placement", "rules for starts, failovers and migrations; changing them does not move a running VM",
	 GROUP(placement, placement_kind), .in_specs = true},
	{"qos", "resource limits and I/O tuning", GROUP(qos, qos_kind), .in_specs = true},
	{"scaling", "change vcpus and memory while the VM runs", GROUP(scaling, scaling_kind), .in_specs = true},
	{"cloud-init", "cloud-init data for the first boot", GROUP(cloud_init, cloud_init_kind)},
	{"login",
	 "login account that cloud-init creates at the first boot; a user that the user-data defines gets only its "
	 "keys",
	 GROUP(login, login_kind), .in_specs = true, .stays = true},
	{"container", "run a container image; the kernel and the root disk are then added",
	 GROUP(container, container_kind), .in_specs = true},
	{"protect", "refuse to delete the VM or detach its disks; if omitted, an existing VM keeps its setting",
	 BOOL(protect), .preset = "false", .in_specs = true, .stays = true},
	{"description", "free-form description", TEXT(description), .in_specs = true, .example = "checkout terminal 1"},
	{"labels", "labels for filtering: kedge vm ls --label shop=12", MAP(labels), .in_specs = true,
	 .example = "{shop: 12, zone: north}"},
	{"notes", "free-form text of several lines, visible to viewers", LINES(notes), .in_specs = true,
	 .is_live = true, .example = "Call the vendor before an update."},
};
const struct kind vm_kind = {
	"vm", "a VM", "a virtual machine", FIELDS(vm_fields), .check = vm_spec_check, .writes_blocks = true};

const struct kind vm_template_kind = {"template",
				      "a template",
				      "the definition of each member",
				      .size = sizeof(S),
				      .fields = vm_fields + VM_TEMPLATE_SKIPS,
				      .n = ARRAY_LEN(vm_fields) - VM_TEMPLATE_SKIPS};
