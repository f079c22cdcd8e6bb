/* SPDX-License-Identifier: Apache-2.0
 * The parts of a domain's definition that the hardware options add. Everything is [any]. */
#ifndef KEDGE_HYPERVISOR_PLATFORM_XML_H
#define KEDGE_HYPERVISOR_PLATFORM_XML_H

#include "hypervisor/hypervisor.h"
#include "hypervisor/xml.h"

/* Whether the guest is likely to be used through its screen. */
bool platform_is_graphical(const struct hypervisor_platform *platform);
bool platform_boots_from_network(const struct hypervisor_platform *platform);

void platform_add_boot_order(xmlNodePtr os, const struct hypervisor_platform *platform);
/* @variables and @tpm are the sockets of kedge-firmware. */
void platform_add_firmware(xmlNodePtr os, const struct hypervisor_platform *platform, const char *variables);
void platform_add_devices(xmlNodePtr devices, const struct hypervisor_platform *platform, const char *tpm);
void platform_add_features(xmlNodePtr domain, xmlNodePtr features, xmlNodePtr clock,
			   const struct hypervisor_platform *platform);

/* The devices with which the domain with the definition @running, which may be NULL, was started. */
enum hypervisor_devices platform_running_devices(xmlDocPtr running);
/* The definition of its CD-ROM drive @i with @medium, to be freed. NULL if it has that medium, or no such drive. */
char *platform_changed_drive(const char *running, size_t i, const char *medium);

/* The namespace of the elements that are specific to QEMU, which is declared if necessary. */
xmlNsPtr platform_qemu_namespace(xmlNodePtr domain);
/* Append an option that libvirt does not know to QEMU's command line. */
void platform_add_option(xmlNodePtr domain, const char *option, const char *value);
/* The system's UUID and serial number. */
void platform_add_smbios(xmlNodePtr domain, const struct hypervisor_platform *platform);

/* The NIC on @device with another link state, for free(); NULL if it has that state. */
char *platform_changed_link(xmlDocPtr running, const char *device, bool is_down);

/* [any] The path of the UEFI firmware. */
const char *platform_firmware_code(const struct hypervisor_platform *platform);

#endif
