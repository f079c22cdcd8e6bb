/* SPDX-License-Identifier: Apache-2.0
 * Validates the static address, gateway and DNS settings of a NIC. */
#ifndef KEDGE_API_STATIC_ADDRESS_H
#define KEDGE_API_STATIC_ADDRESS_H

#include "proto/resource/resource.h"

/* [any] Split "ADDRESS/PREFIX" into its two fields. An invalid or contradictory value is left unchanged. */
void static_address_split(struct vm_card *nic);

/* [any] Returns an error message about @ret_field, or NULL. The address itself must be valid or empty. */
const char *static_address_check(const struct vm_card *nic, bool has_dhcp, const char **ret_field);

/* [any] Add the settings of @nic that are set to an open map. */
void static_address_pack(const struct vm_card *nic, struct pack *p);

#endif
