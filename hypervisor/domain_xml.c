/* SPDX-License-Identifier: Apache-2.0
 * The definition of a domain. What the guest sees comes from the VM's row, so that it is the same on every node; only
 * with KVM its CPU is the one of the machine, which a guest that boots anew can bear.
 */
#include "hypervisor/domain_xml.h"

#include "hypervisor/buses_xml.h"
#include "hypervisor/clock_xml.h"
#include "hypervisor/cpu_xml.h"
#include "hypervisor/passthrough.h"
#include "hypervisor/platform_xml.h"
#include "hypervisor/qos_xml.h"
#include "base/data_dir.h"
#include "base/derive.h"

#include <libxml/parser.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>

#define PORTS_SLOT     1 /* on the first bus: the ports that network cards are behind */
#define PORTS_PER_SLOT 8
#define PORTS_MAX      (VM_CARDS_MAX_20 + VM_DISKS_MAX + 1)
#define PORTS_LATE     (VM_CARDS_MAX - VM_CARDS_MAX_20)           /* follow those, in a VM that has such NICs */
#define PORTS_LIMIT    (PORTS_MAX + PORTS_LATE + VM_ATTACHED_MAX) /* with volume slots */
#define PORTS_SPARE    4                                          /* for hot-plugged disks */
#define RNG_SLOT       0x1a
#define USB_SLOT       0x1b
#define VIDEO_SLOT     0x1d
#define AGENT_CHANNEL  "org.qemu.guest_agent.0"
#define AGENT_SLOT     0x1e /* the guest agent's channel */

#define LETTERS       26
#define DISCARD_BYTES 65536 /* Windows 11 cannot trim a virtio disk that reports single sectors */

#define HEADS         16 /* QEMU's default geometry */
#define SECTORS       63
#define CYLINDERS_MIN 2
#define CYLINDERS_MAX 16383

static void add_identity(xmlNodePtr domain, const struct hypervisor_vm *vm, const struct domain_place *place)
{
	xmlNodePtr memory;

	attribute(domain, "type", place->type);
	(void)child(domain, "name", "%s", vm->name);
	(void)child(domain, "uuid", "%s", vm->uuid);
	if (vm->generation[0])
		(void)child(domain, "genid", "%s", vm->generation);
	(void)child(domain, "title", "%s", place->title);
	memory = child(domain, "memory", "%llu", (unsigned long long)vm->memory_bytes);
	attribute(memory, "unit", "bytes");
	(void)child(domain, "vcpu", "%u", qos_all_vcpus(vm));
}

static void add_boot(xmlNodePtr domain, const struct hypervisor_vm *vm, const struct domain_place *place)
{
	xmlNodePtr os = child(domain, "os", NULL), type = child(os, "type", "hvm");

	attribute(type, "arch", "x86_64");
	attribute(type, "machine", vm->machine);
	if (vm->kernel[0])
		(void)child(os, "kernel", "%s", vm->kernel);
	if (vm->initrd[0])
		(void)child(os, "initrd", "%s", vm->initrd);
	if (vm->cmdline[0])
		(void)child(os, "cmdline", "%s", vm->cmdline);
	if (!vm->kernel[0])
		platform_add_boot_order(os, &vm->platform);
	platform_add_firmware(os, &vm->platform, place->variables);
}

/* ACPI and APIC: without them virtio disks hang in the guest, and the power button reaches nobody. */
static void add_hardware(xmlNodePtr domain, const struct hypervisor_vm *vm, bool is_kvm)
{
	xmlNodePtr features = child(domain, "features", NULL), clock;

	(void)child(features, "acpi", NULL);
	(void)child(features, "apic", NULL);
	if (vm->platform.is_version_4 && vm->cpu_level && is_kvm) /* `host` includes it */
		attribute(child(features, "pvspinlock", NULL), "state", "on");
	cpu_add(domain, vm, is_kvm);
	clock = clock_add(domain, &vm->platform);
	platform_add_features(domain, features, clock, &vm->platform);
	(void)child(domain, "on_poweroff", "destroy");
	(void)child(domain, "on_reboot", vm->platform.boots_once ? "destroy" : "restart");
	/* Preserved so that kedged can determine the cause; a release that we may roll back to would leave it paused.
	 */
	(void)child(domain, "on_crash", vm->has_fixed_layout ? "preserve" : "destroy");
}

void domain_disk_target(size_t i, char ret[DOMAIN_TARGET_BYTES])
{
	(void)snprintf(ret, DOMAIN_TARGET_BYTES, "vd%s%c", i < LETTERS ? "" : "a", (char)('a' + i % LETTERS));
}

size_t domain_disk_index(const char *target)
{
	return target[3] ? LETTERS + (size_t)(target[3] - 'a') : (size_t)(target[2] - 'a');
}

unsigned domain_disk_bus(unsigned i)
{
	return i <= VM_DISKS_MAX ? VM_CARDS_RESERVED + 1 + i : PORTS_MAX + i - VM_DISKS_MAX;
}

/* QEMU cannot distinguish a lost block (V41) from an engine that it has stopped waiting for. So read errors reach the
 * guest only if QEMU always waits. Any other error pauses the guest, which does not see it. */
static xmlNodePtr add_disk(xmlNodePtr devices, const struct hypervisor_disk *disk, size_t i,
			   enum hypervisor_devices kind, const struct domain_place *place)
{
	char delay[16];
	xmlNodePtr node = child(devices, "disk", NULL), driver, source, host, target;
	char name[DOMAIN_TARGET_BYTES];

	domain_disk_target(i, name);
	name[0] = kind == HYPERVISOR_VIRTIO ? 'v' : 's';
	attribute(node, "type", "network");
	attribute(node, "device", "disk");
	driver = child(node, "driver", NULL);
	attribute(driver, "name", "qemu");
	attribute(driver, "type", "raw");
	attribute(driver, "cache", "none");
	attribute(driver, "error_policy", "stop");
	attribute(driver, "rerror_policy", place->reconnect == HYPERVISOR_RECONNECT_ALWAYS ? "report" : "stop");
	attribute(driver, "discard", "unmap");
	source = child(node, "source", NULL);
	attribute(source, "protocol", "nbd");
	attribute(source, "name", disk->volume);
	host = child(source, "host", NULL);
	attribute(host, "transport", "unix");
	attribute(host, "socket", place->nbd_socket);
	(void)snprintf(delay, sizeof delay, "%u", place->reconnect);
	if (place->reconnect)
		attribute(child(source, "reconnect", NULL), "delay", delay);
	target = child(node, "target", NULL);
	attribute(target, "dev", name);
	attribute(target, "bus", buses_of_disks(kind));
	(void)child(node, "serial", "%s", disk->serial);
	return node;
}

static void add_block_sizes(xmlNodePtr node, const struct hypervisor_disk *disk)
{
	xmlNodePtr sizes = child(node, "blockio", NULL);

	number_attribute(sizes, "discard_granularity", DISCARD_BYTES);
	if (disk->physical_sector)
		number_attribute(sizes, "physical_block_size", disk->physical_sector);
}

void domain_add_geometry(xmlNodePtr disk, uint64_t size)
{
	xmlNodePtr geometry = child(disk, "geometry", NULL);
	uint64_t cylinders = size / 512 / HEADS / SECTORS;

	if (cylinders < CYLINDERS_MIN)
		cylinders = CYLINDERS_MIN;
	number_attribute(geometry, "cyls", cylinders < CYLINDERS_MAX ? cylinders : CYLINDERS_MAX);
	number_attribute(geometry, "heads", HEADS);
	number_attribute(geometry, "secs", SECTORS);
}

/* On virtio too: kernels for clouds know no other disks. */
static xmlNodePtr add_seed(xmlNodePtr devices, const char *path, size_t i)
{
	xmlNodePtr node = child(devices, "disk", NULL), driver, target;
	char name[DOMAIN_TARGET_BYTES];

	domain_disk_target(i, name);
	attribute(node, "type", "file");
	attribute(node, "device", "disk");
	driver = child(node, "driver", NULL);
	attribute(driver, "name", "qemu");
	attribute(driver, "type", "raw");
	attribute(child(node, "source", NULL), "file", path);
	(void)child(node, "backingStore", NULL); /* none; AppArmor does not let virt-aa-helper look for one */
	target = child(node, "target", NULL);
	attribute(target, "dev", name);
	attribute(target, "bus", "virtio");
	(void)child(node, "readonly", NULL);
	(void)child(node, "serial", "cidata");
	return node;
}

/* ---- network cards ---- */

/* Bus @bus, slot @slot: the guest names its cards after that. */
static void add_address(xmlNodePtr node, unsigned bus, unsigned slot, unsigned function)
{
	xmlNodePtr address = child(node, "address", NULL);
	const unsigned numbers[] = {0, bus, slot, function};
	const char *const names[] = {"domain", "bus", "slot", "function"};
	char text[12];

	attribute(address, "type", "pci");
	for (size_t i = 0; i < ARRAY_LEN(numbers); i++) {
		(void)snprintf(text, sizeof text, "0x%x", numbers[i]);
		attribute(address, names[i], text);
	}
	if (slot >= PORTS_SLOT && slot <= PORTS_SLOT + (PORTS_LIMIT - 1) / PORTS_PER_SLOT && function == 0)
		attribute(address, "multifunction", "on");
}

/* Root ports for buses 1 to @n. The guest names a NIC after its VM_CARD_BUS(). */
static void add_slots(xmlNodePtr devices, unsigned n, const struct hypervisor_cards *cards)
{
	char index[12];
	xmlNodePtr node;

	for (unsigned i = 0; i < n; i++) {
		node = child(devices, "controller", NULL);
		attribute(node, "type", "pci");
		(void)snprintf(index, sizeof index, "%u", i + 1);
		attribute(node, "index", index);
		attribute(node, "model", "pcie-root-port");
		add_address(node, 0, PORTS_SLOT + i / PORTS_PER_SLOT, i % PORTS_PER_SLOT);
		for (const struct hypervisor_card *card = cards->v; card < cards->v + cards->n; card++)
			if (card->pci_slot && VM_CARD_BUS(card->slot + 1) == i + 1)
				buses_number_port(node, i + 1, card->pci_slot);
	}
}

/* Without a ROM unless the VM boots from the network: the file need not be there. */
static xmlNodePtr add_card(xmlNodePtr devices, const char *vm, const struct hypervisor_card *card, const char *root,
			   const struct lan_place *place, const struct hypervisor_platform *platform)
{
	const char *model = card->model[0] ? card->model : buses_nic_model(platform->devices);
	bool is_own = lan_device_is_own(place);
	char device[IFNAMSIZ];
	xmlNodePtr node = child(devices, "interface", NULL), target;

	attribute(node, "type", is_own ? "ethernet" : "bridge");
	attribute(child(node, "mac", NULL), "address", card->mac);
	if (!is_own)
		attribute(child(node, "source", NULL), "bridge", place->card);
	target = child(node, "target", NULL);
	lan_device(root, vm, card->slot, device);
	attribute(target, "dev", device);
	if (is_own)
		attribute(target, "managed", "no");
	attribute(child(node, "model", NULL), "type", model);
	if (card->queues && strcmp(model, "virtio") == 0)
		number_attribute(child(node, "driver", NULL), "queues", card->queues);
	if (card->options.is_unplugged)
		attribute(child(node, "link", NULL), "state", "down");
	if (!platform_boots_from_network(platform))
		attribute(child(node, "rom", NULL), "enabled", "no");
	return node;
}

static void place_card(xmlNodePtr node, const struct hypervisor_card *card, enum hypervisor_devices kind)
{
	if (kind == HYPERVISOR_LEGACY)
		(void)buses_place_on_root(node, card->legacy_slot, 0);
	else
		add_address(node, VM_CARD_BUS(card->slot + 1), 0, 0);
}

/* The serial port is the console (libvirt adds the alias). What the guest says is in the file, whoever is connected to
 * the socket. A path that is too long for a socket leaves the file alone. */
static void add_console(xmlNodePtr devices, const struct domain_place *place, size_t port)
{
	xmlNodePtr node = child(devices, "serial", NULL), source = child(node, "source", NULL), file = source;
	bool has_socket = strlen(place->typed) < SOCKET_PATH_BYTES;

	attribute(node, "type", has_socket ? "unix" : "file");
	if (has_socket) {
		attribute(source, "mode", "bind");
		attribute(source, "path", place->typed);
		file = child(node, "log", NULL);
	}
	attribute(file, has_socket ? "file" : "path", place->console);
	attribute(file, "append", "on");
	number_attribute(child(node, "target", NULL), "port", port);
}

/* Where the path that libvirt chooses may be too long, the socket is next to that of the console. */
static void add_agent_socket(xmlNodePtr channel, const struct domain_place *place)
{
	char path[SOCKET_PATH_BYTES];
	xmlNodePtr source;

	if (!place->root ||
	    strlen(place->root) + sizeof "/run/qemu/channel/" LIBVIRT_GUEST_DIR "/" AGENT_CHANNEL <= sizeof path ||
	    !name_derive(path, sizeof path, "%s.ga.sock", place->typed))
		return;
	source = child(channel, "source", NULL);
	attribute(source, "mode", "bind");
	attribute(source, "path", path);
}

/* For QEMU's guest agent. At a place that nothing else has, so that all other devices keep theirs. */
static void add_agent(xmlNodePtr devices, const struct domain_place *place)
{
	xmlNodePtr node = child(devices, "controller", NULL), target;

	attribute(node, "type", "virtio-serial");
	attribute(node, "index", "0");
	add_address(node, 0, AGENT_SLOT, 0);
	node = child(devices, "channel", NULL);
	attribute(node, "type", "unix");
	add_agent_socket(node, place);
	target = child(node, "target", NULL);
	attribute(target, "type", "virtio");
	attribute(target, "name", AGENT_CHANNEL);
}

/* GRUB hangs without a video device if its output includes gfxterm, as in Debian's cloud images. */
static void add_video(xmlNodePtr devices, const struct hypervisor_platform *platform, const char *stamp)
{
	xmlNodePtr node = child(devices, "video", NULL), model = child(node, "model", NULL);

	attribute(model, "type", "vga");
	attribute(model, "vram", platform_is_graphical(platform) ? "16384" : "4096");
	if (stamp[0])
		attribute(child(node, "alias", NULL), "name", stamp);
	add_address(node, 0, VIDEO_SLOT, 0);
}

/* QEMU listens nowhere: each viewer gets one end of a socket pair through libvirt. */
static void add_screen(xmlNodePtr devices)
{
	xmlNodePtr node = child(devices, "graphics", NULL);

	attribute(node, "type", "vnc");
	attribute(node, "sharePolicy", "ignore");
	attribute(child(node, "listen", NULL), "type", "none");
}

static unsigned count_late_ports(const struct hypervisor_vm *vm)
{
	for (size_t i = 0; i < vm->cards.n; i++)
		if (vm->cards.v[i].slot >= VM_CARDS_MAX_20)
			return PORTS_LATE;
	return 0;
}

/* A VM without volume slots gets the ports that it had in earlier releases. @n_disks includes the cloud-init disk. */
static unsigned count_ports(const struct hypervisor_vm *vm, unsigned n_disks)
{
	unsigned n_attached = (unsigned)vm->n_attached, n;
	unsigned own = n_disks - n_attached +
		       (vm->has_fixed_layout && vm->platform.devices == HYPERVISOR_VIRTIO ? PORTS_SPARE : 0);
	unsigned most = (vm->n_disks - n_attached > VM_DISKS_MAX_10 ? VM_DISKS_MAX : VM_DISKS_MAX_10) + 1;
	unsigned slots = vm->platform.volume_slots > n_attached ? vm->platform.volume_slots : n_attached;

	n = (own < most ? own : most) + slots;
	n = n > 0 ? domain_disk_bus(n - 1) : VM_CARDS_RESERVED;
	for (size_t i = 0; i < vm->cards.n && n < PORTS_MAX; i++)
		if (vm->cards.v[i].slot >= VM_CARDS_RESERVED)
			n = PORTS_MAX;
	return n + count_late_ports(vm);
}

static void adapt_to_start(xmlNodePtr node, const struct hypervisor_vm *vm, const struct hypervisor_disk *disk,
			   const struct domain_place *place)
{
	if (disk->is_fetched && place->reconnect == HYPERVISOR_RECONNECT_ALWAYS)
		buses_leave_out_error_policies(node);
	if (vm->is_prepared)
		domain_add_geometry(node, disk->size);
}

/* The disk @i, or the cloud-init disk after the last. That and the attached volumes are always virtio. */
static void add_any_disk(xmlNodePtr devices, const struct hypervisor_vm *vm, unsigned i,
			 const struct domain_place *place)
{
	enum hypervisor_devices kind = i < vm->n_disks - vm->n_attached ? vm->platform.devices : HYPERVISOR_VIRTIO;
	bool is_volume = i < vm->n_disks, is_virtio = kind == HYPERVISOR_VIRTIO || kind == HYPERVISOR_SCSI;
	xmlNodePtr node = is_volume ? add_disk(devices, &vm->disks[i], i, kind, place) : add_seed(devices, vm->seed, i);
	unsigned bus = domain_disk_bus(i);

	if (kind != HYPERVISOR_VIRTIO)
		buses_place_disk(node, &vm->platform, i);
	if (vm->platform.is_version_4 && is_volume && is_virtio)
		add_block_sizes(node, &vm->disks[i]);
	if (is_volume)
		adapt_to_start(node, vm, &vm->disks[i], place);
	if (vm->has_fixed_layout && kind == HYPERVISOR_VIRTIO && vm->platform.devices != HYPERVISOR_LEGACY)
		add_address(node, bus > PORTS_MAX ? bus + count_late_ports(vm) : bus, 0, 0);
}

/* Without the fixed layout, libvirt puts disks on the lowest free buses, and there they must stay. The ports that
 * it leaves empty take hot-plugged NICs. */
static void add_nics_and_disks(xmlNodePtr devices, const struct hypervisor_vm *vm, const struct domain_place *place)
{
	unsigned n_disks = (unsigned)vm->n_disks + (vm->seed[0] ? 1 : 0);
	xmlNodePtr node;

	if ((vm->has_fixed_layout || vm->cards.n) && vm->platform.devices != HYPERVISOR_LEGACY)
		add_slots(devices, count_ports(vm, n_disks), &vm->cards);
	buses_add_disk_controllers(devices, &vm->platform, vm->n_disks - vm->n_attached);
	for (size_t i = 0; i < vm->cards.n; i++) {
		node = add_card(devices, vm->name, &vm->cards.v[i], place->root, &place->cards[i], &vm->platform);
		place_card(node, &vm->cards.v[i], vm->platform.devices);
	}
	for (unsigned i = 0; i < n_disks; i++)
		add_any_disk(devices, vm, i, place);
}

static void add_usb3(xmlNodePtr devices, bool has_tablet, bool has_others)
{
	xmlNodePtr node = child(devices, "controller", NULL);

	attribute(node, "type", "usb");
	attribute(node, "model", has_tablet || has_others ? "qemu-xhci" : "none");
	if (has_others)
		attribute(node, "ports", "8"); /* libvirt would otherwise add a slow hub */
	if (has_tablet || has_others)
		add_address(node, 0, USB_SLOT, 0);
}

/* A tablet keeps the guest's pointer under the viewer's. */
static void add_usb(xmlNodePtr devices, const struct hypervisor_vm *vm)
{
	bool has_tablet = platform_is_graphical(&vm->platform);
	xmlNodePtr node;

	if (vm->platform.devices == HYPERVISOR_LEGACY)
		buses_add_usb2(devices, USB_SLOT);
	else
		add_usb3(devices, has_tablet, passthrough_has_usb(&vm->hostdevs));
	if (!has_tablet)
		return;
	node = child(devices, "input", NULL);
	attribute(node, "type", "tablet");
	attribute(node, "bus", "usb");
}

static void add_rng(xmlNodePtr devices)
{
	xmlNodePtr node = child(devices, "rng", NULL);

	attribute(node, "model", "virtio");
	attribute(child(node, "backend", NULL), "model", "builtin");
	add_address(node, 0, RNG_SLOT, 0);
}

/* What libvirt would add by itself is said to be absent. */
static void add_devices(xmlNodePtr domain, const struct hypervisor_vm *vm, const struct domain_place *place)
{
	xmlNodePtr devices = child(domain, "devices", NULL), node;
	size_t console_port = vm->platform.passes_com1 ? passthrough_port_after(&vm->hostdevs) : 0;

	add_usb(devices, vm);
	for (size_t i = 0; i < vm->hostdevs.n; i++)
		if (!vm->hostdevs.v[i].is_serial)
			(void)passthrough_add(devices, &vm->hostdevs, i);
	add_nics_and_disks(devices, vm, place);
	platform_add_devices(devices, &vm->platform, place->tpm);
	if (vm->platform.has_rng)
		add_rng(devices);
	add_console(devices, place, console_port);
	passthrough_add_serial_ports(devices, &vm->hostdevs, console_port);
	if (strcmp(place->type, "test") != 0)
		add_agent(devices, place);
	node = child(devices, "memballoon", NULL);
	attribute(node, "model", "none");
	add_screen(devices);
	add_video(devices, &vm->platform, vm->stamp);
	attribute(child(devices, "panic", NULL), "model", "isa");
}

/* libvirt would give QEMU's user the files, and so the right to write them. It still does that with those that are not
 * the node's: only VMs of the first release have such. */
static void add_owner(xmlNodePtr domain, const struct domain_place *place)
{
	xmlNodePtr node = child(domain, "seclabel", NULL);

	attribute(node, "type", place->uid ? "static" : "none");
	attribute(node, "model", "dac");
	if (!place->uid)
		return;
	attribute(node, "relabel", "no");
	(void)child(node, "label", "+%u:+%u", place->uid, place->gid);
}

/* libxml2 would write what is no text cut short, without saying so. */
static bool is_text(const char *s)
{
	for (const char *c = s; *c; c++)
		if ((unsigned char)*c < ' ' && *c != '\t' && *c != '\n')
			return false;
	return xmlCheckUTF8((const unsigned char *)s);
}

static bool can_be_written(const struct hypervisor_vm *vm, const struct domain_place *place)
{
	const char *const all[] = {vm->name,    vm->uuid, vm->machine,  vm->kernel,     vm->initrd,
				   vm->cmdline, vm->seed, place->title, place->console, place->typed};

	for (size_t i = 0; i < ARRAY_LEN(all); i++)
		if (!is_text(all[i]))
			return false;
	return true;
}

char *domain_xml(const struct hypervisor_vm *vm, const struct domain_place *place)
{
	xmlDocPtr doc = can_be_written(vm, place) ? xmlNewDoc(BAD_CAST "1.0") : NULL;
	xmlNodePtr domain = doc ? xmlNewNode(NULL, BAD_CAST "domain") : NULL;
	xmlChar *text = NULL;
	char *ret = NULL;

	if (domain) {
		(void)xmlDocSetRootElement(doc, domain);
		add_identity(domain, vm, place);
		add_boot(domain, vm, place);
		add_hardware(domain, vm, strcmp(place->type, "kvm") == 0);
		add_devices(domain, vm, place);
		qos_add(domain, vm);
		platform_add_smbios(domain, &vm->platform);
		buses_show_slot_numbers(domain);
		buses_add_error_policies(domain);
		if (vm->own_files && strcmp(place->type, "test") != 0)
			add_owner(domain, place);
		xmlDocDumpMemory(doc, &text, NULL);
	}
	if (text)
		ret = strdup((char *)text);
	xmlFree(text);
	if (doc)
		xmlFreeDoc(doc);
	return ret;
}

char *domain_disk(const struct hypervisor_disk *disk, unsigned letter, unsigned bus, struct domain_traits how,
		  const struct domain_place *place)
{
	xmlDocPtr doc = xmlNewDoc(BAD_CAST "1.0");
	xmlNodePtr devices = xmlNewNode(NULL, BAD_CAST "devices"), node;
	char *ret;

	CHECK(doc && devices);
	(void)xmlDocSetRootElement(doc, devices);
	node = add_disk(devices, disk, letter, HYPERVISOR_VIRTIO, place);
	if (how.is_version_4)
		add_block_sizes(node, disk);
	if (how.has_io_thread)
		attribute(find_child(node, "driver"), "iothread", "1");
	add_address(node, bus, 0, 0);
	ret = dump(node);
	xmlFreeDoc(doc);
	return ret;
}

/* ---- one card ---- */

char *domain_card(const char *vm, const struct hypervisor_card *card, const char *root, const struct lan_place *place,
		  bool in_own_slot, enum hypervisor_devices kind)
{
	const struct hypervisor_platform platform = {.devices = kind};
	xmlDocPtr doc = xmlNewDoc(BAD_CAST "1.0");
	xmlNodePtr devices = xmlNewNode(NULL, BAD_CAST "devices"), node;
	char *ret;

	CHECK(doc && devices);
	(void)xmlDocSetRootElement(doc, devices);
	node = add_card(devices, vm, card, root, place, &platform);
	if (in_own_slot)
		place_card(node, card, kind);
	ret = dump(node);
	xmlFreeDoc(doc);
	return ret;
}
