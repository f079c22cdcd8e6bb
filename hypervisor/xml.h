/* SPDX-License-Identifier: Apache-2.0
 * Small helpers for building and reading libvirt's XML. Everything is [any]. */
#ifndef KEDGE_HYPERVISOR_XML_H
#define KEDGE_HYPERVISOR_XML_H

#include "base/base.h"

#include <libxml/tree.h>

/* A child with text, or without when @fmt is NULL; libxml2 escapes it. */
xmlNodePtr child(xmlNodePtr parent, const char *name, const char *fmt, ...) KEDGE_PRINTF(3, 4);
void attribute(xmlNodePtr node, const char *name, const char *value);
void number_attribute(xmlNodePtr node, const char *name, uint64_t value);
/* The text of @node, to be freed; NULL without one. */
char *dump(xmlNodePtr node);
/* NULL if there is none, or no @parent. */
xmlNodePtr find_child(xmlNodePtr parent, const char *name);

#endif
