/* SPDX-License-Identifier: Apache-2.0
 * Support bundles: archives of diagnostics without secrets. Everything is redacted as it is added. [worker] */
#ifndef KEDGE_SUPPORT_SUPPORT_H
#define KEDGE_SUPPORT_SUPPORT_H

#include "proto/proto.h"

#define SUPPORT_REDACTED "[redacted]"

struct support_bundle;

/* Begin a .tar.gz file in memory, with all members below @directory. */
struct support_bundle *support_bundle_open(const char *directory);

void support_bundle_add_text(struct support_bundle *b, const char *name, const struct buf *text);
void support_bundle_add_json(struct support_bundle *b, const char *name, const struct msgpack_object *value);

/* Record in the manifest why @name is missing or incomplete. */
void support_bundle_add_error(struct support_bundle *b, const char *name, const char *error);

/* Add this machine's logs and settings, until @deadline. @dir is the node's data directory. */
void support_bundle_add_machine(struct support_bundle *b, const char *dir, usec_t deadline);

/* Frees @b. The caller frees the archive, and the packed array of {name, error}. */
void support_bundle_close(struct support_bundle *b, struct buf *ret_archive, struct buf *ret_errors);

/* Append @text with URLs reduced to their scheme and host, and without words like USER:PASSWORD@HOST. */
void support_redact_text(const char *text, size_t n, struct buf *ret);

/* Copy @value with its strings redacted, and without the content of the resources' free-text fields. */
void support_redact_value(const struct msgpack_object *value, struct pack *ret);

#endif
