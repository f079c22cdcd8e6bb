/* SPDX-License-Identifier: Apache-2.0
 * cloud-init data that a document contains in place of a path. Such a text can have passwords, so it never enters a
 * spec, which is shown and compared: the spec has INLINE_PATH, and the text is sent like the content of a file. */
#ifndef KEDGE_RESOURCE_INLINE_TEXT_H
#define KEDGE_RESOURCE_INLINE_TEXT_H

#include "proto/resource/kind.h"

#define INLINE_PATH "/(inline)"

/* [any] Is @value a text rather than a path? */
bool inline_text_is(const char *value);

/* [any] Check the text at @o, and write INLINE_PATH to @ret, which is the member of @f. -EINVAL, and @m says why. */
[[nodiscard]] int inline_text_mark(const struct field *f, const struct msgpack_object *o, char *ret, struct mistake *m);

/* [any] Append the text of cloud-init.@key in the document @root, a VM or one with a template. False: it has none. */
bool inline_text_read(const struct msgpack_object *root, const char *key, struct buf *ret);

#endif
