/* SPDX-License-Identifier: Apache-2.0
 * Documents of resource files: each by its kind's table, then as a whole, and beside the others. */
#include "proto/resource/document.h"

#include "proto/resource/inline_text.h"
#include "proto/resource/yaml.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

struct reader {
	const char *folder;
	document_check check;
	struct document *docs;
	size_t n;
	struct buf texts;     /* the user_data and meta_data of each document as strings, which are empty for none */
	document_visit visit; /* instead of @docs */
	void *ctx;
	bool has_visited;
};

const char *document_name(const struct document *doc)
{
	return kind_spec_name(doc->kind, doc->spec);
}

extern const struct document_rule *const registered_files[];

const struct document_rule *document_rule_of(const struct kind *k)
{
	for (const struct document_rule *const *table = registered_files; *table; table++)
		for (const struct document_rule *rule = *table; rule->kind; rule++)
			if (rule->kind == k)
				return rule;
	return NULL;
}

const struct vm_spec *document_vm(const struct document *doc)
{
	if (doc->kind->sample_vm)
		return (const void *)(doc->spec + kind_field(doc->kind, "template")->offset);
	return doc->kind == &vm_kind ? &doc->vm : NULL;
}

const char *document_inline_text(const struct document *doc, const char *key, const char *path)
{
	if (strcmp(path, INLINE_PATH) != 0)
		return NULL;
	return strcmp(key, "user_data") == 0 ? doc->user_data : doc->meta_data;
}

static void add_texts(const struct msgpack_object *root, struct buf *texts)
{
	(void)inline_text_read(root, "user-data", texts);
	buf_append(texts, "", 1);
	(void)inline_text_read(root, "meta-data", texts);
	buf_append(texts, "", 1);
}

/* Returns the texts of the next document. */
static const char *point_to_texts(struct document *doc, const char *texts)
{
	const char *second = texts + strlen(texts) + 1;

	doc->user_data = texts[0] ? texts : NULL;
	doc->meta_data = second[0] ? second : NULL;
	return second + strlen(second) + 1;
}

/* The value at @key of @o, or @o itself. */
static const struct msgpack_object *value_at(const struct msgpack_object *o, const char *key)
{
	return unpack_key(o, key) ? unpack_key(o, key) : o;
}

static int check_whole(const struct reader *r, const struct document *doc, const struct msgpack_object *root,
		       struct mistake *m)
{
	int rc = 0;

	for (size_t i = 0; i < r->n; i++)
		if (r->docs[i].kind == doc->kind && strcmp(document_name(&r->docs[i]), document_name(doc)) == 0)
			return mistake_set(m, value_at(root, "name"), "%s '%s' is defined twice in this file",
					   doc->kind->name, document_name(doc));
	if (r->n == DOCUMENTS_MAX)
		return mistake_set(m, root, "more than %d documents: split the file", DOCUMENTS_MAX);
	if (document_rule_of(doc->kind))
		rc = document_rule_of(doc->kind)->check(doc->spec, root, m);
	if (rc == 0 && doc->kind->check)
		rc = doc->kind->check(doc->spec, root, m);
	return rc == 0 && r->check ? r->check(doc, root, m) : rc;
}

static int take(void *arg, const struct yaml_value *v)
{
	const struct yaml_place place = yaml_find(v, v->root);
	struct document *doc = xcalloc(1, sizeof *doc);
	struct reader *r = arg;
	size_t start = r->texts.len;
	struct mistake m = {0};
	char kind[NAME_BYTES_MAX] = "";
	int rc;

	(void)unpack_str(unpack_key(v->root, "kind"), kind, sizeof kind);
	doc->kind = kind_named(kind);
	if (!doc->kind)
		doc->kind = &vm_kind; /* whose table says what is wrong */
	(void)snprintf(doc->where, sizeof doc->where, "%.900s:%zu:%zu", v->source->file, place.line + 1,
		       place.column + 1);
	CHECK(doc->kind->size <= sizeof doc->spec);
	rc = kind_read(doc->kind, v->root, r->folder, doc->spec, &m);
	if (rc == 0) {
		add_texts(v->root, &r->texts);
		(void)point_to_texts(doc, (char *)r->texts.data + start);
		rc = check_whole(r, doc, v->root, &m);
	}
	if (rc < 0) {
		free(doc);
		return yaml_report(v, &m);
	}
	if (r->visit) {
		r->has_visited = true;
		rc = r->visit(r->ctx, doc, v->source->e);
		r->texts.len = 0;
		free(doc);
		return rc;
	}
	if ((r->n & (r->n - 1)) == 0) /* 0 or a power of two: the array is full */
		r->docs = xrealloc(r->docs, (r->n ? 2 * r->n : 1) * sizeof *r->docs);
	r->docs[r->n++] = *doc;
	free(doc);
	return 0;
}

/* Put the texts behind the documents, so that one free() releases both. */
static void join_texts(struct reader *r)
{
	const char *at;

	r->docs = xrealloc(r->docs, r->n * sizeof *r->docs + r->texts.len);
	at = memcpy(r->docs + r->n, r->texts.data, r->texts.len);
	for (size_t i = 0; i < r->n; i++)
		at = point_to_texts(&r->docs[i], at);
}

int documents_read(const char *file, const char *folder, const struct buf *text, document_check check,
		   struct document **ret, size_t *ret_n, struct err *e)
{
	struct yaml_source source = {file, text, e};
	struct reader r = {.folder = folder, .check = check};
	int rc = yaml_each(&source, take, &r);

	if (rc == 0 && r.n == 0)
		rc = yaml_say(&source, (struct yaml_place){0, 0}, "the file contains no documents");
	if (rc >= 0 && r.n > 0)
		join_texts(&r);
	buf_free(&r.texts);
	if (rc < 0) {
		free(r.docs);
		return rc;
	}
	*ret = r.docs;
	*ret_n = r.n;
	return 0;
}

int documents_visit(const char *file, const char *folder, const struct buf *text, document_check check,
		    document_visit visit, void *ctx, struct err *e)
{
	struct yaml_source source = {file, text, e};
	struct reader r = {.folder = folder, .check = check, .visit = visit, .ctx = ctx};
	int rc = yaml_each(&source, take, &r);

	buf_free(&r.texts);
	return rc < 0 || r.has_visited ? rc
				       : yaml_say(&source, (struct yaml_place){0, 0}, "the file contains no documents");
}
