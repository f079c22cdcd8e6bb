/* SPDX-License-Identifier: Apache-2.0
 * The host's USB, PCI and serial devices in a domain. Kedge never takes a PCI device from a host driver. */
#include "hypervisor/passthrough.h"

#include "hypervisor/account.h"
#include "hypervisor/jobs.h"
#include "hypervisor/running.h"

#include <errno.h>
#include <libvirt/libvirt-qemu.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define FIRST_SLOT 0x10 /* on the root bus, so that addresses do not depend on the number of disks */
#define ISA_PORTS  4
#define ALIAS      "ua-passthrough%zu"

bool passthrough_has_usb(const struct hypervisor_hostdevs *hostdevs)
{
	for (size_t i = 0; i < hostdevs->n; i++)
		if (!hostdevs->v[i].is_pci && !hostdevs->v[i].is_serial)
			return true;
	return false;
}

static void number(xmlNodePtr node, const char *name, size_t value)
{
	char text[24];

	(void)snprintf(text, sizeof text, "%zu", value);
	attribute(node, name, text);
}

static void add_slot(xmlNodePtr node, size_t i)
{
	xmlNodePtr address = child(node, "address", NULL);

	attribute(address, "type", "pci");
	number(address, "bus", 0);
	number(address, "slot", FIRST_SLOT + i);
}

xmlNodePtr passthrough_add(xmlNodePtr devices, const struct hypervisor_hostdevs *hostdevs, size_t i)
{
	const struct hypervisor_hostdev *d = &hostdevs->v[i];
	xmlNodePtr node = child(devices, "hostdev", NULL),
		   address = child(child(node, "source", NULL), "address", NULL);
	char alias[RUNNING_TEXT_BYTES];

	attribute(node, "mode", "subsystem");
	attribute(node, "type", d->is_pci ? "pci" : "usb");
	attribute(node, "managed", "no");
	(void)snprintf(alias, sizeof alias, ALIAS, i);
	attribute(child(node, "alias", NULL), "name", alias);
	number(address, "bus", d->bus);
	number(address, d->is_pci ? "slot" : "device", d->device);
	if (!d->is_pci)
		return node;
	number(address, "domain", d->domain);
	number(address, "function", d->function);
	add_slot(node, i);
	return node;
}

size_t passthrough_port_after(const struct hypervisor_hostdevs *hostdevs)
{
	size_t port = 0;

	for (size_t i = 0; i < hostdevs->n; i++)
		port += hostdevs->v[i].is_serial && port < ISA_PORTS - 1;
	return port;
}

void passthrough_add_serial_ports(xmlNodePtr devices, const struct hypervisor_hostdevs *hostdevs, size_t console_port)
{
	for (size_t i = 0, port = 0; i < hostdevs->n; i++) {
		char alias[RUNNING_TEXT_BYTES];
		xmlNodePtr node, target;

		if (!hostdevs->v[i].is_serial)
			continue;
		port += port == console_port;
		node = child(devices, "serial", NULL);
		attribute(node, "type", "dev");
		attribute(child(node, "source", NULL), "path", hostdevs->v[i].path);
		(void)snprintf(alias, sizeof alias, ALIAS, i);
		attribute(child(node, "alias", NULL), "name", alias);
		target = child(node, "target", NULL);
		attribute(target, "type", port < ISA_PORTS ? "isa-serial" : "pci-serial");
		number(target, "port", port);
		if (port++ >= ISA_PORTS)
			add_slot(node, i);
	}
}

/* libvirt changes no owners for these domains. */
static bool grant(struct hypervisor *h, const struct hypervisor_hostdev *d, const struct account *account,
		  struct hypervisor_event *ev)
{
	int rc = d->path[0] ? account_give(h, account, d->path, 0600) : -ENODEV;

	if (rc == 0)
		return true;
	ev->code = -ENODEV;
	if (d->path[0])
		(void)snprintf(ev->text, sizeof ev->text, "device '%s': grant QEMU access to %s: %s", d->name, d->path,
			       strerror(-rc));
	else
		(void)snprintf(ev->text, sizeof ev->text, "device '%s' is not available on this node", d->name);
	return false;
}

bool passthrough_prepare(struct hypervisor *h, const struct hypervisor_hostdevs *hostdevs,
			 const struct account *account, struct hypervisor_event *ev)
{
	for (size_t i = 0; i < hostdevs->n; i++)
		if (!grant(h, &hostdevs->v[i], account, ev))
			return false;
	return true;
}

static void attach(virDomainPtr dom, const struct hypervisor_hostdevs *hostdevs, size_t i, struct hypervisor_event *ev)
{
	xmlDocPtr doc = xmlNewDoc(BAD_CAST "1.0");
	xmlNodePtr devices = xmlNewNode(NULL, BAD_CAST "devices");
	char *xml;

	CHECK(doc && devices);
	(void)xmlDocSetRootElement(doc, devices);
	xml = dump(passthrough_add(devices, hostdevs, i));
	if (virDomainAttachDeviceFlags(dom, xml, VIR_DOMAIN_AFFECT_LIVE) < 0)
		running_failed(ev);
	free(xml);
	xmlFreeDoc(doc);
}

/* The kernel gives a USB device another number each time it is plugged in. */
static void reconnect(struct hypervisor *h, virDomainPtr dom, xmlDocPtr definition,
		      const struct hypervisor_hostdevs *hostdevs, size_t i, struct hypervisor_event *ev)
{
	const struct hypervisor_hostdev *d = &hostdevs->v[i];
	char alias[RUNNING_TEXT_BYTES];

	(void)snprintf(alias, sizeof alias, ALIAS, i);
	if (running_text(definition, NULL, "hostdev[alias/@name='%s']/source/address[@bus=%u][@device=%u]/@bus", alias,
			 d->bus, d->device))
		return;
	if (!running_text(definition, NULL, "hostdev/alias[@name='%s']/@name", alias)) {
		const struct account account = account_of(h, virDomainGetName(dom));

		if (d->path[0] && grant(h, d, &account, ev))
			attach(dom, hostdevs, i, ev);
	} else if (running_unplug(dom, alias, ev) && ev->code == 0) {
		ev->code = -EAGAIN;
	}
}

/* QEMU must close an unplugged adapter, or the kernel gives it another name when it returns. */
static void reopen(struct hypervisor *h, virDomainPtr dom, const struct hypervisor_hostdev *d, size_t i,
		   struct hypervisor_event *ev)
{
	const struct account account = account_of(h, virDomainGetName(dom));
	char backend[128] = "\"null\", \"data\": {}", command[320], *response = NULL;

	if (d->path[0] && !grant(h, d, &account, ev))
		return;
	if (d->path[0])
		(void)snprintf(backend, sizeof backend, "\"serial\", \"data\": {\"device\": \"%s\"}", d->path);
	(void)snprintf(command, sizeof command,
		       "{\"execute\": \"chardev-change\", \"arguments\": {\"id\": \"char" ALIAS
		       "\", \"backend\": {\"type\": %s}}}",
		       i, backend);
	if (virDomainQemuMonitorCommand(dom, command, &response, 0) < 0 || strstr(response, "\"error\"")) {
		ev->code = -EIO;
		(void)snprintf(ev->text, sizeof ev->text, "device '%s': QEMU cannot open %s; restart the VM", d->name,
			       d->path);
	}
	free(response);
}

void job_usb(struct hypervisor *h, const struct hypervisor_vm *vm, struct hypervisor_event *ev)
{
	virDomainPtr dom = job_find(h, vm->name, ev);
	xmlDocPtr definition = running_load(dom, ev);

	ev->kind = HYPERVISOR_USB;
	for (size_t i = 0; definition && i < vm->hostdevs.n; i++)
		if (vm->hostdevs.v[i].is_serial)
			reopen(h, dom, &vm->hostdevs.v[i], i, ev);
		else if (!vm->hostdevs.v[i].is_pci)
			reconnect(h, dom, definition, &vm->hostdevs, i, ev);
	xmlFreeDoc(definition);
	if (dom)
		(void)virDomainFree(dom);
}
