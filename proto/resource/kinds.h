/* SPDX-License-Identifier: Apache-2.0
 * The registry of resource kinds. See docs/internals/adding-a-kind.md. */
#ifndef KEDGE_RESOURCE_KINDS_H
#define KEDGE_RESOURCE_KINDS_H

#include "proto/resource/kind.h"

/* X(NAME) registers the field table NAME_kind and the server operations NAME_ops. */
#define KINDS(X)             \
	X(vm)                \
	X(volume)            \
	X(network)           \
	X(vm_set)            \
	X(load_balancer)     \
	X(vpn)               \
	X(secret)            \
	X(project)           \
	X(web_server)        \
	X(user)              \
	X(identity_provider) \
	X(user_token)        \
	X(role_grant)        \
	X(notification)      \
	X(backup_target)     \
	X(backup_policy)     \
	X(recovery_plan)     \
	X(device)            \
	X(node_profile)      \
	X(placement_policy)  \
	X(price_list)        \
	X(budget)            \
	X(policy)            \
	X(encryption_policy) \
	X(key_provider)      \
	X(source)            \
	X(fleet_site)        \
	X(fleet_rollout)     \
	X(fleet_link)        \
	X(audit_target)      \
	X(metrics_target)

#define KIND_DECLARE(name) extern const struct kind name##_kind;
KINDS(KIND_DECLARE)

/* [any] The name in a spec of a registered kind. */
char *kind_spec_name(const struct kind *k, const void *spec);

/* [any] The field `project` of @spec; NULL if projects do not own objects of @k. */
char *kind_spec_project(const struct kind *k, const void *spec);

/* [any] Report that @name, the value at @at, is not a registered kind, and list those that are. Returns -EINVAL. */
int kind_unknown(const char *name, const struct msgpack_object *at, struct mistake *m);

#endif
