/* SPDX-License-Identifier: Apache-2.0
 * What placement needs to know of passthrough devices, which are generic resources (FEATURE_DEVICES). */
#ifndef KEDGE_STORE_DEVICES_H
#define KEDGE_STORE_DEVICES_H

#include "proto/proto.h"

struct store;

struct store_device {
	char name[NAME_BYTES_MAX];
	char vm[NAME_BYTES_MAX]; /* that lists it; "": none */
	uint64_t revision;
	uint64_t nodes; /* that it is mapped on: 1 << (node - 1) each */
	bool is_pci;
	bool ties; /* its VM must not fail over automatically */
};

/* [loop] In the order of their names. */
size_t store_devices(struct store *s, struct store_device ret[DEVICES_MAX]);

#endif
