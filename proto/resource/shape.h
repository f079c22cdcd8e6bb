/* SPDX-License-Identifier: Apache-2.0
 * The two msgpack shapes of a document. The documented shape mirrors the YAML file. The flat shape predates it: it has
 * no `boot`, `ha` or `cloud-init` groups, carries file contents, and clears a field with nil. */
#ifndef KEDGE_RESOURCE_SHAPE_H
#define KEDGE_RESOURCE_SHAPE_H

#include "proto/resource/kind.h"

/* Resolves the paths in a VM's spec. */
struct shape_files {
	const void *ctx;
	/* The SHA-256 of an uploaded file; NULL: it was not uploaded. */
	const char *(*digest)(const void *ctx, const char *path);
	/* Read the cloud-init file for the flat key @key into the empty @ret. Negative on failure. */
	int (*read)(const void *ctx, const char *key, const char *path, struct buf *ret, struct err *e);
};

/* [any] Can clients send @k in the flat shape? */
bool shape_has_flat(const struct kind *k);

/* [any] Is @doc in the flat shape? A document that is valid in both shapes counts as flat, as it always has. */
bool shape_is_flat(const struct kind *k, const struct msgpack_object *doc);

/* [any] Pack @spec into an open map, in the flat shape. PROTO_E_INVALID: a file could not be read. */
[[nodiscard]] int shape_pack_flat(const struct kind *k, const void *spec, const struct shape_files *files,
				  struct pack *p, struct err *e);

/* [any] Pack @spec into an open map, in the documented shape: either the fields that were given, or all that have a
 * value. */
void shape_pack(const struct kind *k, const void *spec, bool only_given, struct pack *p);

/* [any] Pack [kind, name] into an open array for each reference of @spec to an object of a registered kind. */
void shape_pack_references(const struct kind *k, const void *spec, struct pack *p);

#endif
