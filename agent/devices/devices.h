/* SPDX-License-Identifier: Apache-2.0
 * The passthrough devices of this node: finds the hardware that they are mapped to, and reports it to the leader. It
 * scans only while a device is mapped here, or on request. Everything is [loop]. */
#ifndef KEDGE_DEVICES_DEVICES_H
#define KEDGE_DEVICES_DEVICES_H

#include "hypervisor/hypervisor.h"
#include "agent/node/node.h"
#include "proto/resource/resource.h"

struct devices;
struct request;
struct uv_loop_s;

/* The pointers must stay valid. */
struct devices_config {
	struct uv_loop_s *loop;
	node_id_t self;
	struct store *store;
	struct node *node;
	void (*answer)(struct request *r, int code, const char *text, const struct buf *result);
};

struct devices *devices_open(const struct devices_config *config);
/* Once per turn, after node_step(). */
void devices_step(struct devices *d);

/* The devices of @vm, in the order of their names. False: this node has not looked for them yet. */
bool devices_of(const struct devices *d, const char *vm, struct hypervisor_hostdevs *ret);

/* The method node.devices. It is answered after a new scan. */
void devices_list(struct devices *d, struct request *r);

/* False: there is no such device. */
bool devices_load(struct store *store, const char *name, struct device_spec *ret);

/* Call devices_free() after the loop has ended. Both accept NULL. */
void devices_close(struct devices *d);
struct devices *devices_free(struct devices *d);

extern const struct result devices_list_result;

#endif
