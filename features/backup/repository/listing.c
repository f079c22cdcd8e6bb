/* SPDX-License-Identifier: Apache-2.0
 * Parses the XML of S3's ListObjectsV2 and ListObjectVersions, and of Azure's List Blobs. An unexpected response is an
 * error, and is never taken for an empty listing (B13). */
#include "features/backup/repository/target.h"
#include "base/date.h"

#include <errno.h>
#include <libxml/parser.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* The names of the XML elements in S3's or Azure's listings. */
struct dialect {
	const char *root, *file, *file_name, *directory, *directory_name, *next;
};

static const struct dialect s3 = {"ListBucketResult", "Contents", "Key",
				  "CommonPrefixes",   "Prefix",   "NextContinuationToken"};
static const struct dialect azure = {"EnumerationResults", "Blob", "Name", "BlobPrefix", "Name", "NextMarker"};

static void ignore_cb(void *ctx, const char *format, ...)
{
	(void)ctx;
	(void)format;
}

static xmlDoc *parse(const struct buf *xml)
{
	if (xml->len == 0 || xml->len > PLAIN_BYTES_MAX)
		return NULL;
	xmlSetGenericErrorFunc(NULL, ignore_cb);
	return xmlReadMemory((const char *)xml->data, (int)xml->len, NULL, NULL,
			     XML_PARSE_NONET | XML_PARSE_NOERROR | XML_PARSE_NOWARNING);
}

static bool is_named(const xmlNode *node, const char *name)
{
	return node && node->type == XML_ELEMENT_NODE && strcmp((const char *)node->name, name) == 0;
}

static const xmlNode *child(const xmlNode *parent, const char *name)
{
	for (const xmlNode *node = parent ? parent->children : NULL; node; node = node->next)
		if (is_named(node, name))
			return node;
	return NULL;
}

/* Returns the text of the child element @name, or "". */
static const char *text(const xmlNode *parent, const char *name)
{
	const xmlNode *node = child(parent, name);

	return node && node->children && node->children->type == XML_TEXT_NODE ? (const char *)node->children->content
									       : "";
}

/* Returns whether @root is a page of a listing that says consistently whether another page follows. */
static bool is_complete(const xmlNode *root, const struct dialect *d)
{
	if (!is_named(root, d->root))
		return false;
	if (d == &azure)
		return child(root, "Blobs") && child(root, d->next);
	return strcmp(text(root, "IsTruncated"), text(root, d->next)[0] ? "true" : "false") == 0;
}

/* Calls @found for the file or directory @node, with @prefix removed from its name. */
static void report(const xmlNode *node, const struct dialect *d, const char *prefix, target_found found, void *ctx)
{
	bool is_file = is_named(node, d->file);
	const char *name = text(node, is_file ? d->file_name : d->directory_name);
	const char *size = d == &azure ? text(child(node, "Properties"), "Content-Length") : text(node, "Size");
	char rest[PATH_BYTES_MAX];

	if (strncmp(name, prefix, strlen(prefix)) != 0)
		return;
	(void)snprintf(rest, sizeof rest, "%s", name + strlen(prefix));
	if (!is_file)
		rest[strcspn(rest, "/")] = '\0';
	found(ctx, rest, strtoull(size, NULL, 10));
}

int listing_parse(const struct buf *xml, bool is_azure, const char *prefix, bool wants_directories, target_found found,
		  void *ctx, struct buf *ret_next)
{
	const struct dialect *d = is_azure ? &azure : &s3;
	xmlDoc *document = parse(xml);
	const xmlNode *root = document ? xmlDocGetRootElement(document) : NULL;
	const xmlNode *parent = is_azure ? child(root, "Blobs") : root;
	const char *next = text(root, d->next);

	if (!parent || !is_complete(root, d)) {
		xmlFreeDoc(document);
		return -EBADMSG;
	}
	for (const xmlNode *node = parent->children; node; node = node->next)
		if (is_named(node, wants_directories ? d->directory : d->file))
			report(node, d, prefix, found, ctx);
	ret_next->len = 0;
	if (next[0])
		buf_append(ret_next, next, strlen(next) + 1);
	xmlFreeDoc(document);
	return 0;
}

/* Appends the version, delete marker or directory @node to @ret. Returns false if @node is invalid. */
static bool add_version(const xmlNode *node, const char *prefix, bool is_directory, struct buf *ret)
{
	struct target_version v = {.bytes = strtoull(text(node, "Size"), NULL, 10), .position = ret->len};
	const char *name = text(node, is_directory ? "Prefix" : "Key");

	if (strncmp(name, prefix, strlen(prefix)) != 0 || strlen(name) - strlen(prefix) >= sizeof v.name.text)
		return true; /* skip the object: Kedge writes no such names */
	text_fit(v.name.text, sizeof v.name.text, name + strlen(prefix));
	if (is_directory)
		v.name.text[strcspn(v.name.text, "/")] = '\0';
	else if (!text(node, "VersionId")[0] || !date_parse_rfc3339(text(node, "LastModified"), &v.time))
		return false;
	if (is_named(node, "Version")) {
		v.id = strdup(text(node, "VersionId"));
		CHECK(v.id != NULL);
	}
	buf_append(ret, &v, sizeof v);
	return true;
}

int listing_parse_versions(const struct buf *xml, const char *prefix, bool wants_directories,
			   struct version_marker *marker, struct buf *ret)
{
	xmlDoc *document = parse(xml);
	const xmlNode *root = document ? xmlDocGetRootElement(document) : NULL;
	bool is_last = strcmp(text(root, "IsTruncated"), "false") == 0;
	bool is_valid = is_named(root, "ListVersionsResult") && (is_last || text(root, "NextKeyMarker")[0]);

	for (const xmlNode *node = is_valid ? root->children : NULL; node && is_valid; node = node->next)
		if (wants_directories ? is_named(node, "CommonPrefixes")
				      : is_named(node, "Version") || is_named(node, "DeleteMarker"))
			is_valid = add_version(node, prefix, wants_directories, ret);
	text_fit(marker->key, sizeof marker->key, is_last ? "" : text(root, "NextKeyMarker"));
	text_fit(marker->version, sizeof marker->version, text(root, "NextVersionIdMarker"));
	xmlFreeDoc(document);
	return is_valid ? 0 : -EBADMSG;
}

void listing_text(const struct buf *xml, const char *const *path, char *ret, size_t size)
{
	xmlDoc *document = parse(xml);
	const xmlNode *node = document ? xmlDocGetRootElement(document) : NULL;

	for (; path[1]; path++)
		node = child(node, path[0]);
	(void)snprintf(ret, size, "%s", text(node, path[0]));
	xmlFreeDoc(document);
}

void listing_error_code(const struct buf *xml, char *ret, size_t size)
{
	xmlDoc *document = parse(xml);
	const char *code = text(document ? xmlDocGetRootElement(document) : NULL, "Code");

	(void)snprintf(ret, size, "%.*s",
		       (int)strspn(code, "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789"), code);
	xmlFreeDoc(document);
}
