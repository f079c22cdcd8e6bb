/* SPDX-License-Identifier: Apache-2.0
 * Untrusted XML, read by local names. All functions accept a NULL node. */
#ifndef KEDGE_CONVERT_XML_H
#define KEDGE_CONVERT_XML_H

#include "proto/proto.h"

#include <libxml/tree.h>

/* Refuses a DOCTYPE, and with it all entity declarations. Free the result with xmlFreeDoc(). */
int xml_parse(const struct buf *text, xmlDoc **ret, struct err *e);

bool xml_is(const xmlNode *node, const char *name);

/* The first child element, or the next sibling, called @name; any element if @name is NULL. */
const xmlNode *xml_child(const xmlNode *node, const char *name);
const xmlNode *xml_next(const xmlNode *node, const char *name);

/* The first child called @name whose @attribute has @value. */
const xmlNode *xml_find(const xmlNode *node, const char *name, const char *attribute, const char *value);

/* "" if absent. The text has no surrounding white space. Both point into the document. */
const char *xml_attribute(const xmlNode *node, const char *name);
const char *xml_text(const xmlNode *node);

/* The functions above mark what they find by name. This marks @node with all its content. */
void xml_mark_all(const xmlNode *node);
/* Pass all that is unmarked below @node to @note, as "PARENT/ELEMENT" or "ELEMENT@ATTRIBUTE", and mark it. */
typedef void (*xml_note_fn)(void *ctx, const char *path);
void xml_list_unread(const xmlNode *node, xml_note_fn note, void *ctx);

/* Append @text as character data. */
void xml_escape(const char *text, struct buf *ret);

#endif
