/* SPDX-License-Identifier: Apache-2.0
 * The registry of resource kinds. See docs/internals/adding-a-kind.md. */
#ifndef KEDGE_RESOURCE_KINDS_H
#define KEDGE_RESOURCE_KINDS_H

#include "proto/resource/kind.h"

extern const struct kind vm_kind, volume_kind, network_kind, secret_kind, project_kind, device_kind, node_profile_kind,
	placement_policy_kind;

/* A feature with a directory kinds/ defines the table NAME_kinds, which ends with an empty row. */
struct kind_row {
	const struct kind *kind;
	const char *after; /* see registry_add() */
};

/* [any] The name in a spec of a registered kind. */
char *kind_spec_name(const struct kind *k, const void *spec);

/* [any] The field `project` of @spec; NULL if projects do not own objects of @k. */
char *kind_spec_project(const struct kind *k, const void *spec);

/* [any] Report that @name, the value at @at, is not a registered kind, and list those that are. Returns -EINVAL. */
int kind_unknown(const char *name, const struct msgpack_object *at, struct mistake *m);

#endif
