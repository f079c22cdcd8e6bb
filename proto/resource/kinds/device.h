/* SPDX-License-Identifier: Apache-2.0
 * The spec of a passthrough device: a name for equivalent hardware on one or more nodes. */
#ifndef KEDGE_RESOURCE_KINDS_DEVICE_H
#define KEDGE_RESOURCE_KINDS_DEVICE_H

#include "proto/resource/spec.h"

#define DEVICE_ID_BYTES       10 /* "0529:0001" */
#define DEVICE_ID_ANY         "any"
#define DEVICE_SERIAL_BYTES   128
#define DEVICE_LOCATION_BYTES 32 /* a USB port or a PCI address */

struct device_node {
	uint64_t said;
	char node[NAME_BYTES_MAX];
	char id[DEVICE_ID_BYTES];
	char serial[DEVICE_SERIAL_BYTES];
	char port[DEVICE_LOCATION_BYTES], address[DEVICE_LOCATION_BYTES];
	char path[160]; /* of a serial port */
};

struct device_spec {
	uint64_t said;
	char name[NAME_BYTES_MAX];
	char type[8];
	bool auto_failover;
	uint32_t n_nodes;
	struct device_node nodes[NODES_MAX];
	char description[DESCRIPTION_BYTES_MAX], notes[LONG_TEXT_BYTES];
	uint32_t n_labels;
	struct named_text labels[LABELS_MAX];
};

/* [any] NULL if @spec has no entry for @node. */
const struct device_node *device_spec_on(const struct device_spec *spec, const char *node);

#endif
