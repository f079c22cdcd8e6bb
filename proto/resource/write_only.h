/* SPDX-License-Identifier: Apache-2.0
 * Write-only fields. Their values are stored in a map of their own and never enter a spec that is shown, compared or
 * validated: such a spec holds a placeholder instead. */
#ifndef KEDGE_RESOURCE_WRITE_ONLY_H
#define KEDGE_RESOURCE_WRITE_ONLY_H

#include "proto/resource/kind.h"

/* [any] In @spec, set each write-only field that has a value in the map @stored to VALUE_KEPT. */
void write_only_mask(const struct kind *k, const struct msgpack_object *stored, void *spec);

/* [any] Append the map that results from applying @doc to @stored (NULL: none), or nothing if it is empty. @spec gets a
 * placeholder for each value, which shows whether it changes. -EINVAL, and @m says why. */
[[nodiscard]] int write_only_merge(const struct kind *k, const struct msgpack_object *stored,
				   const struct msgpack_object *doc, void *spec, struct buf *ret, struct mistake *m);

/* [any] Refuse an unknown key of @doc that follows a write-only field, without quoting it: YAML ends an unquoted value
 * at a comma or a line break, and reads the rest of it as a key. */
[[nodiscard]] int write_only_check_keys(const struct kind *k, const struct msgpack_object *doc, struct mistake *m);

#endif
