/* SPDX-License-Identifier: Apache-2.0
 * Parses the XML that S3 and Azure send: listings of files, of versions and of lifecycle rules, and errors. An
 * unexpected response is an error, and is never taken for an empty listing (B13). */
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

/* Appends the blob, version or directory @node of Azure to @ret. Returns false if @node is invalid. A version's ID is
 * the time at which it was written. */
static bool add_azure_version(const xmlNode *node, const char *prefix, bool is_directory, struct buf *ret)
{
	const xmlNode *properties = child(node, "Properties");
	const char *name = text(node, "Name"), *id = text(node, "VersionId");
	struct target_version v = {.bytes = strtoull(text(properties, "Content-Length"), NULL, 10),
				   .position = SIZE_MAX - ret->len};

	if (strncmp(name, prefix, strlen(prefix)) != 0 || strlen(name) - strlen(prefix) >= sizeof v.name.text ||
	    text(node, "Snapshot")[0])
		return true;
	text_fit(v.name.text, sizeof v.name.text, name + strlen(prefix));
	if (is_directory) {
		v.name.text[strcspn(v.name.text, "/")] = '\0';
	} else {
		v.time = date_parse(text(properties, "Last-Modified"), DATE_RFC5322 " GMT");
		if (id[0] ? !date_parse_rfc3339(id, &v.time) : v.time == 0)
			return false;
		v.id = strdup(id);
		CHECK(v.id != NULL);
	}
	buf_append(ret, &v, sizeof v);
	return true;
}

static bool add_azure_versions(const xmlNode *root, const char *prefix, bool wants_directories,
			       struct version_marker *marker, struct buf *ret)
{
	bool is_valid = is_complete(root, &azure) && strlen(text(root, azure.next)) < sizeof marker->key;

	for (const xmlNode *node = is_valid ? child(root, "Blobs")->children : NULL; node && is_valid;
	     node = node->next)
		if (is_named(node, wants_directories ? azure.directory : azure.file))
			is_valid = add_azure_version(node, prefix, wants_directories, ret);
	text_fit(marker->key, sizeof marker->key, text(root, azure.next));
	return is_valid;
}

static bool add_s3_versions(const xmlNode *root, const char *prefix, bool wants_directories,
			    struct version_marker *marker, struct buf *ret)
{
	bool is_last = strcmp(text(root, "IsTruncated"), "false") == 0;
	bool is_valid = is_named(root, "ListVersionsResult") && (is_last || text(root, "NextKeyMarker")[0]);

	for (const xmlNode *node = is_valid ? root->children : NULL; node && is_valid; node = node->next)
		if (wants_directories ? is_named(node, "CommonPrefixes")
				      : is_named(node, "Version") || is_named(node, "DeleteMarker"))
			is_valid = add_version(node, prefix, wants_directories, ret);
	text_fit(marker->key, sizeof marker->key, is_last ? "" : text(root, "NextKeyMarker"));
	text_fit(marker->version, sizeof marker->version, text(root, "NextVersionIdMarker"));
	return is_valid;
}

int listing_parse_versions(const struct buf *xml, bool is_azure, const char *prefix, bool wants_directories,
			   struct version_marker *marker, struct buf *ret)
{
	xmlDoc *document = parse(xml);
	const xmlNode *root = document ? xmlDocGetRootElement(document) : NULL;
	bool is_valid = (is_azure ? add_azure_versions : add_s3_versions)(root, prefix, wants_directories, marker, ret);

	xmlFreeDoc(document);
	return is_valid ? 0 : -EBADMSG;
}

/* Returns whether the lifecycle @rule is enabled, and can match a file below @path. Kedge's files have no tags. */
static bool is_applicable(const xmlNode *rule, const char *path)
{
	const xmlNode *filter = child(rule, "Filter"), *all = child(filter, "And");
	const char *prefix = text(all, "Prefix")[0]      ? text(all, "Prefix")
			     : text(filter, "Prefix")[0] ? text(filter, "Prefix")
							 : text(rule, "Prefix");
	size_t n = strlen(prefix) < strlen(path) ? strlen(prefix) : strlen(path);

	return strcmp(text(rule, "Status"), "Enabled") == 0 && !text(child(filter, "Tag"), "Key")[0] &&
	       !text(child(all, "Tag"), "Key")[0] && strncmp(prefix, path, n) == 0;
}

/* Returns whether the lifecycle @action makes current files unreadable. Glacier Instant Retrieval does not. */
static bool takes_files_away(const xmlNode *action)
{
	const char *class = text(action, "StorageClass");

	if (is_named(action, "Transition"))
		return strcmp(class, "GLACIER") == 0 || strcmp(class, "DEEP_ARCHIVE") == 0;
	return is_named(action, "Expiration") && (strtoul(text(action, "Days"), NULL, 10) || text(action, "Date")[0]);
}

/* Adds the actions of @rule to @ret, in which the earliest ones remain. */
static void add_rule(const xmlNode *rule, struct bucket_rules *ret)
{
	uint32_t days = (uint32_t)strtoul(text(child(rule, "NoncurrentVersionExpiration"), "NoncurrentDays"), NULL, 10);

	if (days && (!ret->versions_days || days < ret->versions_days))
		ret->versions_days = days;
	for (const xmlNode *action = rule->children; action; action = action->next) {
		days = (uint32_t)strtoul(text(action, "Days"), NULL, 10);
		if (!takes_files_away(action) || (ret->expiry_rule[0] && days >= ret->expiry_days))
			continue;
		text_fit(ret->expiry_rule, sizeof ret->expiry_rule, text(rule, "ID")[0] ? text(rule, "ID") : "?");
		ret->expiry_days = days;
		ret->archives = is_named(action, "Transition");
	}
}

void listing_parse_lifecycle(const struct buf *xml, const char *path, struct bucket_rules *ret)
{
	xmlDoc *document = parse(xml);
	const xmlNode *root = document ? xmlDocGetRootElement(document) : NULL;

	ret->has_read_lifecycle = is_named(root, "LifecycleConfiguration");
	for (const xmlNode *rule = ret->has_read_lifecycle ? root->children : NULL; rule; rule = rule->next)
		if (is_named(rule, "Rule") && is_applicable(rule, path))
			add_rule(rule, ret);
	xmlFreeDoc(document);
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
