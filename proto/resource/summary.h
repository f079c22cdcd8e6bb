/* SPDX-License-Identifier: Apache-2.0
 * The values of a spec, or their changes, as text without secrets. */
#ifndef KEDGE_RESOURCE_SUMMARY_H
#define KEDGE_RESOURCE_SUMMARY_H

#include "proto/resource/kind.h"

#define SUMMARY_SEPARATOR "; "

/* [any] Append "FIELD: OLD -> NEW" for each difference, "FIELD: +ITEM" and "FIELD: -ITEM" for lists, and
 * SUMMARY_SEPARATOR between them. If one spec is NULL, "FIELD: VALUE" describes the other. Without @shows_text, all
 * free text is hidden. The result is not terminated. */
void kind_summarize(const struct kind *k, const void *from, const void *to, bool shows_text, struct buf *ret);

#endif
