/* SPDX-License-Identifier: Apache-2.0
 * Detects a node address that comes from DHCP or a router advertisement, or that is gone. */
#ifndef KEDGE_NET_LEASED_H
#define KEDGE_NET_LEASED_H

#include <stdbool.h>

#define NET_LEASED_TEXT   "is leased, as by DHCP, so a short loss of the link can remove it and stop VMs"
#define NET_LEASED_REMEDY "configure the same address as a static one on the host"

/* [worker] Does this machine have the host of HOST:PORT only for a limited time? False if that is unknown. */
bool net_address_is_leased(const char *address);

/* [any] Does this machine lack the host of HOST:PORT? False if that is unknown. */
bool net_address_is_gone(const char *address);

#endif
