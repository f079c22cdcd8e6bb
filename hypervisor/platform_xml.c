/* SPDX-License-Identifier: Apache-2.0
 * The parts of a domain's definition that the hardware options add. */
#include "hypervisor/platform_xml.h"

#include "hypervisor/buses_xml.h"

#include <libxml/parser.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define CODE        "/usr/share/OVMF/OVMF_CODE_4M.fd"
#define CODE_SECURE "/usr/share/OVMF/OVMF_CODE_4M.secboot.fd" /* protects the variables with SMM */
#define FIRST_DRIVE 'y'                                       /* sdy and sdz */

#define QEMU_NAMESPACE "http://libvirt.org/schemas/domain/qemu/1.0"

/* QEMU acknowledges a flash write even if it fails, so it has to wait for kedge-firmware until kedged kills it. */
#define VARIABLES_RECONNECT_SEC "86400"

/* What a running domain says about itself. */
static const char *const descriptions[] = {[HYPERVISOR_COMPATIBLE] = "devices: compatible",
					   [HYPERVISOR_SCSI] = "devices: scsi",
					   [HYPERVISOR_LEGACY] = "devices: legacy"};

const char *platform_firmware_code(const struct hypervisor_platform *platform)
{
	return platform->has_secure_boot ? CODE_SECURE : CODE;
}

bool platform_is_graphical(const struct hypervisor_platform *platform)
{
	return platform->devices == HYPERVISOR_COMPATIBLE || platform->devices == HYPERVISOR_LEGACY ||
	       platform->is_uefi || platform->has_hyperv;
}

bool platform_boots_from_network(const struct hypervisor_platform *platform)
{
	for (size_t i = 0; i < platform->n_boot; i++)
		if (platform->boot[i] == HYPERVISOR_BOOT_NETWORK)
			return true;
	return false;
}

void platform_add_boot_order(xmlNodePtr os, const struct hypervisor_platform *platform)
{
	static const char *const names[] = {[HYPERVISOR_BOOT_DISK] = "hd",
					    [HYPERVISOR_BOOT_CDROM] = "cdrom",
					    [HYPERVISOR_BOOT_NETWORK] = "network"};

	for (size_t i = 0; i < platform->n_boot; i++)
		attribute(child(os, "boot", NULL), "dev", names[platform->boot[i]]);
	if (platform->n_boot > 0)
		return;
	attribute(child(os, "boot", NULL), "dev", "hd");
	if (platform->n_drives > 0)
		attribute(child(os, "boot", NULL), "dev", "cdrom");
}

void platform_add_firmware(xmlNodePtr os, const struct hypervisor_platform *platform, const char *variables)
{
	xmlNodePtr loader, nvram, source, host;

	if (!platform->is_uefi)
		return;
	loader = child(os, "loader", "%s", platform_firmware_code(platform));
	attribute(loader, "readonly", "yes");
	attribute(loader, "secure", platform->has_secure_boot ? "yes" : "no");
	attribute(loader, "type", "pflash");
	nvram = child(os, "nvram", NULL);
	attribute(nvram, "type", "network");
	source = child(nvram, "source", NULL);
	attribute(source, "protocol", "nbd");
	host = child(source, "host", NULL);
	attribute(host, "transport", "unix");
	attribute(host, "socket", variables);
	attribute(child(source, "reconnect", NULL), "delay", VARIABLES_RECONNECT_SEC);
}

/* Only those that do not prevent live migration. */
static void add_hyperv(xmlNodePtr features, xmlNodePtr clock, bool is_version_3)
{
	static const char *const names[] = {"relaxed", "vapic", "spinlocks", "vpindex",
					    "runtime", "synic", "stimer",    "ipi"};
	xmlNodePtr hyperv = child(features, "hyperv", NULL), timer = child(clock, "timer", NULL);

	for (size_t i = 0; i < ARRAY_LEN(names); i++)
		attribute(child(hyperv, names[i], NULL), "state", "on");
	attribute(find_child(hyperv, "spinlocks"), "retries", "8191");
	if (is_version_3) {
		attribute(child(hyperv, "tlbflush", NULL), "state", "on");
		attribute(child(find_child(hyperv, "stimer"), "direct", NULL), "state", "on");
	}
	attribute(timer, "name", "hypervclock");
	attribute(timer, "present", "yes");
}

/* Desktop systems sleep when they are idle. Windows stays awake without these states, but Linux then suspends to idle,
 * which the host cannot see; from suspend to RAM it is woken. Not every OVMF supports that together with SMM. */
static bool hides_sleep_states(const struct hypervisor_platform *platform)
{
	if (platform->is_version_3)
		return platform->has_hyperv || platform->has_secure_boot;
	return platform_is_graphical(platform);
}

void platform_add_features(xmlNodePtr domain, xmlNodePtr features, xmlNodePtr clock,
			   const struct hypervisor_platform *platform)
{
	xmlNodePtr pm;

	if (platform->has_secure_boot)
		attribute(child(features, "smm", NULL), "state", "on");
	if (platform->has_hyperv)
		add_hyperv(features, clock, platform->is_version_3);
	if (descriptions[platform->devices])
		(void)child(domain, "description", "%s", descriptions[platform->devices]);
	if (!hides_sleep_states(platform))
		return;
	pm = child(domain, "pm", NULL);
	attribute(child(pm, "suspend-to-mem", NULL), "enabled", "no");
	attribute(child(pm, "suspend-to-disk", NULL), "enabled", "no");
}

enum hypervisor_devices platform_running_devices(xmlDocPtr running)
{
	xmlNodePtr node = running ? find_child(xmlDocGetRootElement(running), "description") : NULL;

	for (size_t i = HYPERVISOR_COMPATIBLE; node && node->children && i < ARRAY_LEN(descriptions); i++)
		if (xmlStrEqual(node->children->content, BAD_CAST descriptions[i]))
			return (enum hypervisor_devices)i;
	return HYPERVISOR_VIRTIO;
}

xmlNsPtr platform_qemu_namespace(xmlNodePtr domain)
{
	xmlNsPtr ns = xmlSearchNsByHref(domain->doc, domain, BAD_CAST QEMU_NAMESPACE);

	return ns ? ns : xmlNewNs(domain, BAD_CAST QEMU_NAMESPACE, BAD_CAST "qemu");
}

void platform_add_option(xmlNodePtr domain, const char *option, const char *value)
{
	xmlNsPtr ns = platform_qemu_namespace(domain);
	xmlNodePtr line = find_child(domain, "commandline");

	if (!line)
		line = xmlNewChild(domain, ns, BAD_CAST "commandline", NULL);
	attribute(xmlNewChild(line, ns, BAD_CAST "arg", NULL), "value", option);
	attribute(xmlNewChild(line, ns, BAD_CAST "arg", NULL), "value", value);
}

/* libvirt insists that the UUID in its own SMBIOS settings is the domain's. */
void platform_add_smbios(xmlNodePtr domain, const struct hypervisor_platform *platform)
{
	struct buf value = {0};

	buf_printf(&value, "type=1%s%s%s", platform->bios_uuid[0] ? ",uuid=" : "", platform->bios_uuid,
		   platform->smbios);
	buf_append(&value, "", 1);
	if (platform->bios_uuid[0] || platform->smbios[0])
		platform_add_option(domain, "-smbios", (const char *)value.data);
	buf_free(&value);
}

/* ---- devices ---- */

static xmlNodePtr add_drive(xmlNodePtr devices, size_t i, const char *medium, enum hypervisor_devices kind)
{
	xmlNodePtr node = child(devices, "disk", NULL), driver = child(node, "driver", NULL), target;
	const char name[] = {'s', 'd', (char)(FIRST_DRIVE + i), '\0'};

	attribute(node, "type", "file");
	attribute(node, "device", "cdrom");
	attribute(driver, "name", "qemu");
	attribute(driver, "type", "raw");
	if (medium[0]) {
		attribute(child(node, "source", NULL), "file", medium);
		(void)child(node, "backingStore", NULL); /* as for the cloud-init disk */
	}
	target = child(node, "target", NULL);
	attribute(target, "dev", name);
	attribute(target, "bus", kind == HYPERVISOR_LEGACY ? "ide" : "sata");
	(void)child(node, "readonly", NULL);
	return node;
}

void platform_add_devices(xmlNodePtr devices, const struct hypervisor_platform *platform, const char *tpm)
{
	xmlNodePtr node;

	for (size_t i = 0; i < platform->n_drives; i++)
		buses_place_drive(add_drive(devices, i, platform->media[i], platform->devices), platform, i);
	if (!platform->has_tpm)
		return;
	node = child(devices, "tpm", NULL);
	attribute(node, "model", "tpm-crb");
	node = child(node, "backend", NULL);
	attribute(node, "type", "external");
	node = child(node, "source", NULL);
	attribute(node, "type", "unix");
	attribute(node, "mode", "connect");
	attribute(node, "path", tpm);
}

/* A missing attribute equals "". */
static bool has_value(xmlNodePtr node, const char *name, const char *value)
{
	xmlChar *found = node ? xmlGetProp(node, BAD_CAST name) : NULL;
	bool ret = strcmp(found ? (const char *)found : "", value) == 0;

	xmlFree(found);
	return ret;
}

char *platform_changed_drive(const char *running, size_t i, const char *medium)
{
	xmlDocPtr doc = xmlReadMemory(running, (int)strlen(running), NULL, NULL, XML_PARSE_NONET | XML_PARSE_NOERROR);
	xmlNodePtr devices = doc ? find_child(xmlDocGetRootElement(doc), "devices") : NULL;
	const char name[] = {'s', 'd', (char)(FIRST_DRIVE + i), '\0'};
	xmlNodePtr old = find_child(devices, "disk");
	char *ret = NULL;

	while (old && !has_value(find_child(old, "target"), "dev", name))
		old = old->next;
	if (old && !has_value(find_child(old, "source"), "file", medium)) {
		xmlNodePtr drive = add_drive(devices, i, medium, platform_running_devices(doc));

		(void)xmlAddChild(drive, xmlDocCopyNode(find_child(old, "address"), doc, 1));
		ret = dump(drive);
	}
	xmlFreeDoc(doc);
	return ret;
}

char *platform_changed_link(xmlDocPtr running, const char *device, bool is_down)
{
	xmlNodePtr nic = find_child(find_child(xmlDocGetRootElement(running), "devices"), "interface"), link;

	while (nic && !has_value(find_child(nic, "target"), "dev", device))
		nic = nic->next;
	link = find_child(nic, "link");
	if (!nic || has_value(link, "state", "down") == is_down)
		return NULL;
	(void)xmlSetProp(link ? link : child(nic, "link", NULL), BAD_CAST "state", BAD_CAST(is_down ? "down" : "up"));
	return dump(nic);
}
