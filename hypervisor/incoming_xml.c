/* SPDX-License-Identifier: Apache-2.0
 * The definition of a domain that receives a running guest. It derives from the source's, not from the VM's row: the
 * row may have changes that wait for a restart, and an older release may have chosen other devices. */
#include "hypervisor/incoming_xml.h"
#include "hypervisor/buses_xml.h"
#include "hypervisor/clock_xml.h"
#include "hypervisor/domain_xml.h"
#include "hypervisor/platform_xml.h"

#include <errno.h>
#include <libxml/parser.h>
#include <libxml/tree.h>
#include <stdio.h>
#include <string.h>

static xmlNodePtr next_named(xmlNodePtr node, const char *name)
{
	while (node && !(node->type == XML_ELEMENT_NODE && xmlStrEqual(node->name, BAD_CAST name)))
		node = node->next;
	return node;
}

static xmlNodePtr first(xmlNodePtr parent, const char *name)
{
	return parent ? next_named(parent->children, name) : NULL;
}

/* "" if there is none. */
static const char *attribute_of(xmlNodePtr node, const char *name)
{
	xmlAttrPtr found = node ? xmlHasProp(node, BAD_CAST name) : NULL;

	return found && found->children ? (const char *)found->children->content : "";
}

static void remove_all(xmlNodePtr parent, const char *name)
{
	for (xmlNodePtr node = first(parent, name); node; node = first(parent, name)) {
		xmlUnlinkNode(node);
		xmlFreeNode(node);
	}
}

/* Replaces the children called @name by that of @from, if it has one. */
static void take(xmlNodePtr to, xmlNodePtr from, const char *name)
{
	remove_all(to, name);
	if (first(from, name))
		(void)xmlAddChild(to, xmlDocCopyNode(first(from, name), to->doc, 1));
}

/* The device among @devices with the same element name as @like, and the same @attribute of its @part. */
static xmlNodePtr counterpart(xmlNodePtr devices, xmlNodePtr like, const char *part, const char *attribute)
{
	const char *name = (const char *)like->name, *wanted = attribute_of(first(like, part), attribute);
	xmlNodePtr node = first(devices, name);

	while (node && strcmp(attribute_of(first(node, part), attribute), wanted) != 0)
		node = next_named(node->next, name);
	return node;
}

static int changed(struct err *e, const char *what)
{
	return err_set(e, -EINVAL, "the VM's %s changed since it started; restart it first", what);
}

static void set_geometry(xmlNodePtr disk, const struct hypervisor_vm *vm)
{
	const char *volume = attribute_of(first(disk, "source"), "name");
	uint64_t size = 0;

	for (size_t i = 0; i < vm->n_disks; i++)
		if (strcmp(vm->disks[i].volume, volume) == 0)
			size = vm->disks[i].size;
	if (volume[0] && !first(disk, "geometry"))
		domain_add_geometry(disk, size);
}

static bool is_drive(xmlNodePtr disk)
{
	return strcmp(attribute_of(disk, "device"), "cdrom") == 0;
}

/* A medium's file is named after its digest. An empty drive stays empty until the guest runs here. */
static int adapt_drive(xmlNodePtr drive, xmlNodePtr local, struct err *e)
{
	xmlNodePtr own = counterpart(local, drive, "target", "dev");
	const char *has = strrchr(attribute_of(first(drive, "source"), "file"), '/');
	const char *here = strrchr(attribute_of(first(own, "source"), "file"), '/');

	if (!has)
		return 0;
	if (!here || strcmp(has, here) != 0)
		return err_set(e, -EINVAL, "the VM's CD-ROM is not on the target yet; try again, or eject it");
	take(drive, own, "source");
	return 0;
}

/* The cloud-init disk is the one whose source has no name. */
static int adapt_disks(xmlNodePtr devices, xmlNodePtr local, const struct hypervisor_vm *vm, struct err *e)
{
	for (xmlNodePtr disk = first(devices, "disk"); disk; disk = next_named(disk->next, "disk")) {
		xmlNodePtr own = counterpart(local, disk, "source", "name");

		if (is_drive(disk) && adapt_drive(disk, local, e) < 0)
			return -EINVAL;
		if (is_drive(disk))
			continue;
		if (!own || is_drive(own))
			return changed(e, "disks or cloud-init data");
		take(disk, own, "source");
		set_geometry(disk, vm);
	}
	return 0;
}

static int adapt_nics(xmlNodePtr devices, xmlNodePtr local, const struct hypervisor_vm *vm, struct err *e)
{
	size_t count = 0;

	for (xmlNodePtr nic = first(devices, "interface"); nic; nic = next_named(nic->next, "interface")) {
		xmlNodePtr own = counterpart(local, nic, "mac", "address");

		if (!own)
			return changed(e, "NICs");
		(void)xmlSetProp(nic, BAD_CAST "type", BAD_CAST attribute_of(own, "type"));
		take(nic, own, "source");
		take(nic, own, "target");
		count++;
	}
	return count == vm->cards.n ? 0 : changed(e, "NICs");
}

/* QEMU reads the files only when the guest reboots, but a kernel adds an option ROM. */
static int adapt_boot(xmlNodePtr os, xmlNodePtr local, struct err *e)
{
	if (!first(os, "kernel"))
		return 0;
	if (!first(local, "kernel"))
		return changed(e, "boot settings");
	take(os, local, "kernel");
	take(os, local, "initrd");
	take(os, local, "cmdline");
	return 0;
}

/* The sockets of kedge-firmware. */
static int adapt_firmware(xmlNodePtr domain, xmlNodePtr local, struct err *e)
{
	xmlNodePtr nvram = first(first(domain, "os"), "nvram"), own_nvram = first(first(local, "os"), "nvram");
	xmlNodePtr tpm = first(first(domain, "devices"), "tpm"), own_tpm = first(first(local, "devices"), "tpm");

	if (!nvram != !own_nvram || !tpm != !own_tpm)
		return changed(e, "firmware or TPM");
	if (nvram)
		take(nvram, own_nvram, "source");
	if (tpm)
		take(tpm, own_tpm, "backend");
	return 0;
}

static int adapt(xmlNodePtr domain, xmlNodePtr local, const struct hypervisor_vm *vm, struct err *e)
{
	xmlNodePtr devices = first(domain, "devices"), own = first(local, "devices");
	int rc;

	if (!devices || !own)
		return err_set(e, -EINVAL, "the source sent an unusable definition");
	rc = adapt_boot(first(domain, "os"), first(local, "os"), e);
	if (rc == 0)
		rc = adapt_firmware(domain, local, e);
	if (rc == 0)
		rc = adapt_disks(devices, own, vm, e);
	if (rc == 0)
		rc = adapt_nics(devices, own, vm, e);
	take(domain, local, "title");
	take(domain, local, "seclabel");
	remove_all(domain, "resource");
	remove_all(domain, "cputune"); /* it may not suit this node, and is set again once the guest runs */
	take(devices, own, "serial");
	remove_all(devices, "console");
	remove_all(devices, "emulator");
	if (first(devices, "channel"))
		take(first(devices, "channel"), first(own, "channel"), "source");
	remove_all(domain, "capabilities"); /* a source that was rolled back leaves a quick start in */
	remove_all(domain, "commandline");
	platform_add_smbios(domain, &vm->platform);
	clock_adapt(domain, &vm->platform);
	buses_show_slot_numbers(domain);
	buses_add_error_policies(domain);
	platform_add_option(domain, "-incoming", "defer");
	return rc;
}

static xmlDocPtr parse(const char *text)
{
	return xmlReadMemory(text, (int)strlen(text), NULL, NULL, XML_PARSE_NONET | XML_PARSE_NOERROR);
}

char *incoming_xml(const char *running, const char *local, const struct hypervisor_vm *vm, struct err *e)
{
	xmlDocPtr doc = parse(running), own = parse(local);
	xmlChar *text = NULL;
	char *ret = NULL;

	if (adapt(xmlDocGetRootElement(doc), xmlDocGetRootElement(own), vm, e) == 0) {
		xmlDocDumpMemory(doc, &text, NULL);
		CHECK(text != NULL);
		ret = xstrdup((char *)text);
		xmlFree(text);
	}
	xmlFreeDoc(doc);
	xmlFreeDoc(own);
	return ret;
}
