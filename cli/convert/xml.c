/* SPDX-License-Identifier: Apache-2.0
 * A thin layer over libxml2. */
#include "cli/convert/xml.h"

#include <libxml/parser.h>
#include <stdio.h>
#include <string.h>

#define SPACES " \t\r\n"

static void doctype_cb(void *ctx, const xmlChar *, const xmlChar *, const xmlChar *)
{
	xmlParserCtxt *parser = ctx;

	*(bool *)parser->_private = true;
	xmlStopParser(parser);
}

/* Encoding errors bypass XML_PARSE_NOERROR. */
static void ignore_cb(void *, const char *, ...)
{
}

int xml_parse(const struct buf *text, xmlDoc **ret, struct err *e)
{
	const int options =
		XML_PARSE_NONET | XML_PARSE_NOERROR | XML_PARSE_NOWARNING | XML_PARSE_NOCDATA | XML_PARSE_NODICT;
	xmlParserCtxt *parser = xmlNewParserCtxt();
	bool has_doctype = false;
	const xmlError *error;
	xmlDoc *doc;
	int rc = 0;

	CHECK(parser != NULL);
	xmlSetGenericErrorFunc(NULL, ignore_cb);
	parser->_private = &has_doctype;
	parser->sax->internalSubset = doctype_cb;
	doc = xmlCtxtReadMemory(parser, (const char *)text->data, (int)text->len, NULL, NULL, options);
	error = xmlCtxtGetLastError(parser);
	if (has_doctype)
		rc = err_set(e, PROTO_E_INVALID, "XML with a DOCTYPE or entities is not accepted; remove the DOCTYPE");
	else if (!doc && error && error->message)
		rc = err_set(e, PROTO_E_INVALID, "invalid XML in line %d: %.*s", error->line,
			     (int)strcspn(error->message, "\n"), error->message);
	else if (!doc)
		rc = err_set(e, PROTO_E_INVALID, "invalid XML");
	xmlFreeParserCtxt(parser);
	if (rc < 0)
		xmlFreeDoc(doc);
	else
		*ret = doc;
	return rc;
}

static char is_read, is_all_read; /* their addresses are the marks */

static const xmlNode *mark(const xmlNode *node)
{
	if (node && !node->_private)
		((xmlNode *)node)->_private = &is_read;
	return node;
}

void xml_mark_all(const xmlNode *node)
{
	if (node)
		((xmlNode *)node)->_private = &is_all_read;
}

static bool matches(const xmlNode *node, const char *name)
{
	return node && node->type == XML_ELEMENT_NODE && (!name || strcmp((const char *)node->name, name) == 0);
}

bool xml_is(const xmlNode *node, const char *name)
{
	return matches(node, name) && (!name || mark(node));
}

static const xmlNode *first_from(const xmlNode *node, const char *name)
{
	while (node && !xml_is(node, name))
		node = node->next;
	return node;
}

const xmlNode *xml_child(const xmlNode *node, const char *name)
{
	return node ? first_from(node->children, name) : NULL;
}

const xmlNode *xml_next(const xmlNode *node, const char *name)
{
	return node ? first_from(node->next, name) : NULL;
}

const xmlNode *xml_find(const xmlNode *node, const char *name, const char *attribute, const char *value)
{
	const xmlNode *child = xml_child(node, NULL);

	while (child && !(matches(child, name) && strcmp(xml_attribute(child, attribute), value) == 0))
		child = xml_next(child, NULL);
	return mark(child);
}

const char *xml_attribute(const xmlNode *node, const char *name)
{
	for (xmlAttr *a = node ? node->properties : NULL; a; a = a->next)
		if (strcmp((const char *)a->name, name) == 0 && a->children && a->children->content) {
			a->_private = &is_read;
			return (const char *)a->children->content;
		}
	return "";
}

/* Trims in place, which XML_PARSE_NODICT permits: no text is shared. */
const char *xml_text(const xmlNode *node)
{
	char *text;

	if (!node || !node->children || node->children->type != XML_TEXT_NODE || !node->children->content)
		return "";
	text = (char *)node->children->content;
	text += strspn(text, SPACES);
	for (size_t n = strlen(text); n > 0 && strchr(SPACES, text[n - 1]); n--)
		text[n - 1] = '\0';
	return text;
}

/* An entry of a list is known by its key. */
static void note_element(const xmlNode *node, xml_note_fn note, void *ctx)
{
	const char *key = xml_attribute(node, xml_attribute(node, "key")[0] ? "key" : "name");
	char path[200];

	(void)snprintf(path, sizeof path, key[0] ? "%.40s/%.40s[%.100s]" : "%.40s/%.40s%s",
		       (const char *)node->parent->name, (const char *)node->name, key);
	note(ctx, path);
}

/* libxml2 limits the depth to 256. */
void xml_list_unread(const xmlNode *node, xml_note_fn note, void *ctx)
{
	char path[200];

	if (!node || node->_private == &is_all_read)
		return;
	for (const xmlAttr *a = node->properties; a; a = a->next) {
		(void)snprintf(path, sizeof path, "%.80s@%.80s", (const char *)node->name, (const char *)a->name);
		if (!a->_private)
			note(ctx, path);
	}
	for (const xmlNode *child = xml_child(node, NULL); child; child = xml_next(child, NULL))
		if (child->_private)
			xml_list_unread(child, note, ctx);
		else
			note_element(child, note, ctx);
	xml_mark_all(node);
}

void xml_escape(const char *text, struct buf *ret)
{
	for (const char *c = text; *c; c++)
		buf_printf(ret, strchr("<>&\"", *c) ? "&#%d;" : "%c", *c);
}
