/* SPDX-License-Identifier: Apache-2.0
 * Finds parts of YAML texts for kedged, which links no YAML parser and must keep those texts byte for byte. Everything
 * is [any], and accepts any string. */
#ifndef KEDGE_FEATURES_FLEET_SCAN_H
#define KEDGE_FEATURES_FLEET_SCAN_H

#include "proto/resource/kind.h"

/* ---- scan_documents.c: the documents of a rollout ---- */

/* A literal value of a write-only field, or inline user-data. */
struct private_scalar {
	const char *start, *end;
	size_t column;             /* of its key */
	const struct field *field; /* NULL for user-data */
	const struct kind *kind;   /* of its document; may be NULL for user-data */

	const char *line, *document_end; /* private */
};

/* Advance @s, which is zero at first, to the next private scalar of @text. False: there is none. */
bool scan_next_private(const char *text, struct private_scalar *s);
bool scan_contains(const struct private_scalar *s, const char *part);
/* Returns the end of the quoted scalar at @at, or of the text. */
const char *scan_end_of_quoted(const char *at);

/* ---- scan_secrets.c: the secrets of a site ---- */

struct site_secret {
	char name[NAME_BYTES_MAX];
	const char *start, *end; /* of all that follows its colon */
};

/* Append a struct site_secret for each entry of the mapping @text. False: it has a form that this cannot split. */
[[nodiscard]] bool scan_site_secrets(const char *text, struct buf *ret);
/* Append the mapping that has the entries of @old and @update, without a NUL. Those of @update take precedence, and
 * remove a name with the unquoted value `none`. False: one of the texts cannot be split. */
[[nodiscard]] bool scan_merge_site_secrets(const char *old, const char *update, struct buf *ret);
/* Returns the entry with this @name in a @list from scan_site_secrets(), or NULL. */
const struct site_secret *scan_find_site_secret(const struct buf *list, const char *name);

#endif
