/* SPDX-License-Identifier: Apache-2.0
 * Turns a directory of resource files into the documents of one apply. It reads files only through the tree. */
#include "features/gitops/gitops.h"
#include "base/utf16.h"
#include "features/backup/kinds/backup_target.h"
#include "features/sets/kinds/vm_set.h"

#include <errno.h>
#include <fnmatch.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

struct bundle {
	const struct gitops_tree *tree;
	struct pack pack;
	const char *file; /* that is being read */
	int n;
	struct {
		const struct kind *kind;
		char name[NAME_BYTES_MAX];
		const char *file;
	} seen[GITOPS_DOCUMENTS_MAX];
};

/* Resolves "." and "..". The root is ".". */
static int normalize(const char *path, char ret[PATH_BYTES_MAX], struct err *e)
{
	char copy[PATH_BYTES_MAX], *rest = copy;
	bool is_inside = path[0] != '/' && strlen(path) < sizeof copy;
	size_t n = 0;

	text_fit(copy, sizeof copy, path);
	while (rest && is_inside) {
		const char *part = strsep(&rest, "/");

		if (strcmp(part, "..") == 0) {
			const char *slash = n > 0 ? memrchr(ret, '/', n) : NULL;

			is_inside = n > 0;
			n = slash ? (size_t)(slash - ret) : 0;
		} else if (part[0] && strcmp(part, ".") != 0) {
			n += (size_t)snprintf(ret + n, PATH_BYTES_MAX - n, "%s%s", n > 0 ? "/" : "", part);
		}
	}
	if (n == 0)
		ret[n++] = '.';
	ret[n] = '\0';
	return is_inside ? 0
			 : err_set(e, -EINVAL, "%.200s is outside the repository: use a relative path inside it", path);
}

static bool starts_with(const struct buf *text, const char *prefix)
{
	return text->data && text->len >= strlen(prefix) && memcmp(text->data, prefix, strlen(prefix)) == 0;
}

/* cloud-init ignores a file with a byte-order mark, and cannot run a script with CRLF. */
static int read_text(const struct gitops_tree *tree, const char *path, struct buf *ret, struct err *e)
{
	char normal[PATH_BYTES_MAX];
	size_t n = 0;

	if (normalize(path, normal, e) < 0 || tree->read(tree->ctx, normal, ret, e) < 0)
		return -EINVAL;
	utf16_normalize(ret);
	if (ret->len > 0 && memchr(ret->data, 0, ret->len))
		return err_set(e, -EINVAL, "%.200s is not a text file: save it as UTF-8", normal);
	for (size_t i = 0; i < ret->len; i++)
		if (ret->data[i] != '\r' || i + 1 == ret->len || ret->data[i + 1] != '\n')
			ret->data[n++] = ret->data[i];
	ret->len = n;
	(void)buf_reserve(ret, 1); /* an empty file has a buffer too */
	return 0;
}

struct seeds {
	const struct gitops_tree *tree;
	const struct document *doc;
};

static int read_seed(const void *ctx, const char *key, const char *path, struct buf *ret, struct err *e)
{
	const struct seeds *seeds = ctx;
	const char *text = document_inline_text(seeds->doc, key, path);
	int rc = text ? 0 : read_text(seeds->tree, path, ret, e);

	if (text)
		buf_append(ret, text, strlen(text));
	if (rc == 0 && ret->len > SEED_BYTES_MAX)
		return err_set(e, -EINVAL, "%.200s exceeds %u KiB", path, SEED_BYTES_MAX >> 10);
	return rc;
}

static const char *no_digest(const void *, const char *)
{
	return NULL;
}

static bool is_path(const char *value)
{
	return value[0] && strcmp(value, VALUE_KEPT) != 0;
}

static int check_document(const struct document *doc, const struct msgpack_object *root, struct mistake *m)
{
	const struct vm_spec *vm = document_vm(doc);
	char type[NAME_BYTES_MAX] = "";

	(void)unpack_str(unpack_key(root, "type"), type, sizeof type);
	if (!gitops_may_define(doc->kind->name))
		return mistake_set(m, root, "a source cannot define %s: use kedge apply -f FILE", doc->kind->article);
	if (doc->kind == &backup_target_kind && strcasecmp(type, "directory") == 0)
		return mistake_set(m, root, "a source cannot name a directory on the nodes: use kedge apply -f FILE");
	if (!vm)
		return 0;
	if (doc->kind == &vm_set_kind)
		root = unpack_key(root, "template");
	if (is_path(vm->boot.kernel) || is_path(vm->boot.initrd))
		return mistake_set(
			m, unpack_key(root, "boot"),
			"a source cannot upload a kernel or initrd: boot from an image, or write " VALUE_KEPT);
	return 0;
}

struct mounted {
	struct pack *pack;
	size_t prefix, n, bytes;
};

static int mounted_cb(void *arg, const char *path, unsigned mode, const struct buf *content, struct err *e)
{
	struct mounted *m = arg;

	m->n++;
	m->bytes += content->len + strlen(path);
	if (text_mistake(path) || strlen(path) >= PATH_BYTES_MAX)
		return err_set(e, -EINVAL, "a file name is too long or not printable UTF-8: rename the file");
	if (m->bytes > GITOPS_MOUNTED_BYTES_MAX)
		return err_set(e, -EINVAL, "the mounted files exceed %u KiB: put the large ones into the image",
			       GITOPS_MOUNTED_BYTES_MAX >> 10);
	pack_key(m->pack, path + m->prefix);
	pack_map(m->pack);
	pack_kv_u64(m->pack, "mode", mode);
	pack_key(m->pack, "content");
	pack_bin(m->pack, content->data, content->len);
	pack_end(m->pack);
	return 0;
}

/* In the form of features/container_files/api/container_files.h. */
static int add_mounted(struct bundle *b, const struct vm_container *c, struct err *e)
{
	struct mounted m = {.pack = &b->pack};
	char path[PATH_BYTES_MAX];
	int rc = 0;

	if (c->n_files == 0 || !c->files[0].source[0])
		return 0;
	pack_key(&b->pack, "sources");
	pack_array(&b->pack);
	for (size_t i = 0; rc == 0 && i < c->n_files; i++) {
		size_t before = m.n;

		rc = normalize(c->files[i].source, path, e);
		m.prefix = rc == 0 ? strlen(path) : 0;
		pack_map(&b->pack);
		if (rc == 0 && strcmp(path, ".") != 0)
			rc = b->tree->walk(b->tree->ctx, path, mounted_cb, &m, e);
		pack_end(&b->pack);
		if (rc == 0 && m.n == before)
			rc = err_set(e, -EINVAL, "the source of %s must be a file or a subdirectory in the repository",
				     c->files[i].path);
	}
	pack_end(&b->pack);
	return rc;
}

static int add_document(struct bundle *b, const struct document *doc, struct err *e)
{
	const struct shape_files files = {&(struct seeds){b->tree, doc}, no_digest, read_seed};
	int rc = 0;

	for (int i = 0; i < b->n; i++)
		if (b->seen[i].kind == doc->kind && strcmp(b->seen[i].name, document_name(doc)) == 0)
			return err_set(e, -EINVAL, "%s '%s' is also defined in %.200s: remove one", doc->kind->name,
				       document_name(doc), b->seen[i].file);
	if (b->n == GITOPS_DOCUMENTS_MAX)
		return err_set(e, -EINVAL, "more than %d documents: split the directory", GITOPS_DOCUMENTS_MAX);
	b->seen[b->n].kind = doc->kind;
	b->seen[b->n].file = b->file;
	text_fit(b->seen[b->n++].name, NAME_BYTES_MAX, document_name(doc));
	pack_map(&b->pack);
	pack_kv_str(&b->pack, "where", doc->where);
	if (shape_has_flat(doc->kind))
		rc = shape_pack_flat(doc->kind, doc->spec, &files, &b->pack, e);
	else
		shape_pack(doc->kind, doc->spec, true, &b->pack);
	if (rc == 0 && doc->kind == &vm_kind)
		rc = add_mounted(b, &doc->vm.container, e);
	pack_end(&b->pack);
	if (rc == 0 && document_vm(doc))
		rc = cloud_init_check_network(document_vm(doc)->cloud_init.network_config, e);
	if (rc == 0 && b->pack.out->len > GITOPS_BUNDLE_BYTES_MAX)
		rc = err_set(e, -EINVAL, "the documents exceed %u MiB: split the directory",
			     GITOPS_BUNDLE_BYTES_MAX >> 20);
	return rc;
}

static int visit_cb(void *b, const struct document *doc, struct err *e)
{
	return add_document(b, doc, e) < 0 ? err_wrap(e, -EINVAL, "%.200s", doc->where) : 0;
}

static int add_file(struct bundle *b, const char *path, struct err *e)
{
	const char *slash = strrchr(path, '/');
	char directory[PATH_BYTES_MAX] = ".";
	struct buf text = {0};
	int rc = text_mistake(path) ? err_set(e, -EINVAL, "a file name is not printable UTF-8: rename the file")
				    : read_text(b->tree, path, &text, e);

	b->file = path;
	if (slash)
		(void)snprintf(directory, sizeof directory, "%.*s", (int)(slash - path), path);
	if (rc == 0 && !starts_with(&text, "#cloud-config") && !starts_with(&text, "## template:"))
		rc = documents_visit(path, directory, &text, check_document, visit_cb, b, e);
	buf_free(&text);
	return rc;
}

static bool is_resource_file(const char *directory, const char *path)
{
	const char *below = strcmp(directory, ".") == 0 ? path : path + strnlen(path, strlen(directory));

	return below[0] != '.' && !strstr(below, "/.") &&
	       (fnmatch("*.yaml", below, FNM_CASEFOLD) == 0 || fnmatch("*.yml", below, FNM_CASEFOLD) == 0);
}

int gitops_bundle(const struct gitops_tree *tree, const char *directory, struct buf *ret, struct err *e)
{
	struct bundle *b = xcalloc(1, sizeof *b);
	char normal[PATH_BYTES_MAX];
	struct buf paths = {0};
	int rc = normalize(directory, normal, e);

	if (rc == 0)
		rc = tree->list(tree->ctx, normal, &paths, e);
	buf_append(&paths, "", 1);
	b->tree = tree;
	b->pack.out = ret;
	pack_array(&b->pack);
	for (size_t at = 0; rc == 0 && at < paths.len; at += strlen((char *)paths.data + at) + 1)
		if (is_resource_file(normal, (char *)paths.data + at))
			rc = add_file(b, (char *)paths.data + at, e);
	pack_end(&b->pack);
	if (rc == 0 && b->n == 0)
		rc = err_set(e, -EINVAL,
			     "directory '%.200s' has no resource files: add a *.yaml file, or correct the path",
			     normal);
	rc = rc < 0 ? -EINVAL : b->n;
	if (rc < 0)
		buf_free(ret);
	buf_free(&paths);
	free(b);
	return rc;
}
