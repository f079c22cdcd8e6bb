/* SPDX-License-Identifier: Apache-2.0
 * Resource files: YAML documents, several to a file, checked before anything is sent. */
#ifndef KEDGE_RESOURCE_DOCUMENT_H
#define KEDGE_RESOURCE_DOCUMENT_H

#include "proto/resource/kind.h"
#include "proto/resource/spec.h"

#define DOCUMENTS_MAX 1024

/* A resource as a file says it. */
struct document {
	const struct kind *kind;
	union {
		struct vm_spec vm;
		struct volume_spec volume;
		struct network_spec network;
		char spec[sizeof(struct vm_spec) + FIELD_LINES_BYTES_MAX]; /* of any kind */
	};
	char where[PATH_BYTES_MAX + 40]; /* FILE:LINE:COLUMN of the document */
	/* The texts of proto/resource/inline_text.h, or NULL. They are freed with the array of documents. */
	const char *user_data, *meta_data;
};

/* A further check of a document, for what only the caller can know. @root has its keys and values, for the place of a
 * mistake. Returns 0, or mistake_set(). */
typedef int (*document_check)(const struct document *doc, const struct msgpack_object *root, struct mistake *m);

/* [any] Read the documents in @text (of the file called @file; paths in it are relative to @folder) into a malloc()ed
 * array. On a mistake -EINVAL, and @e says FILE:LINE:COLUMN: what, why. @check may be NULL. */
[[nodiscard]] int documents_read(const char *file, const char *folder, const struct buf *text, document_check check,
				 struct document **ret, size_t *ret_n, struct err *e);

/* [any] The same without keeping them or looking for duplicates. @visit returns 0, or a negative code with @e set. */
typedef int (*document_visit)(void *ctx, const struct document *doc, struct err *e);
[[nodiscard]] int documents_visit(const char *file, const char *folder, const struct buf *text, document_check check,
				  document_visit visit, void *ctx, struct err *e);

/* [any] The name that a document gives its resource. */
const char *document_name(const struct document *doc);

/* [any] The spec of a VM, the template of a VM set, or NULL. */
const struct vm_spec *document_vm(const struct document *doc);

/* [any] The text that @doc contains for the arguments of shape_files.read(), or NULL if @path is that of a file. */
const char *document_inline_text(const struct document *doc, const char *key, const char *path);

/* A check that needs the YAML parser, which kedged does not link. A feature with a directory files/ defines NAME_files.
 */
struct document_rule {
	const struct kind *kind;
	int (*check)(const void *spec, const struct msgpack_object *root, struct mistake *m);
};

/* [any] The rule for documents of @k, or NULL. */
const struct document_rule *document_rule_of(const struct kind *k);

#endif
