/* SPDX-License-Identifier: Apache-2.0
 * Small helpers for building and reading libvirt's XML. */
#include "hypervisor/xml.h"

#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#define TEXT_BYTES (CMDLINE_BYTES_MAX + 16)

xmlNodePtr child(xmlNodePtr parent, const char *name, const char *fmt, ...)
{
	char text[TEXT_BYTES] = "";
	va_list ap;

	if (fmt) {
		va_start(ap, fmt);
		(void)vsnprintf(text, sizeof text, fmt, ap);
		va_end(ap);
	}
	return xmlNewTextChild(parent, NULL, BAD_CAST name, fmt ? BAD_CAST text : NULL);
}

void attribute(xmlNodePtr node, const char *name, const char *value)
{
	(void)xmlNewProp(node, BAD_CAST name, BAD_CAST value);
}

void number_attribute(xmlNodePtr node, const char *name, uint64_t value)
{
	char text[24];

	(void)snprintf(text, sizeof text, "%llu", (unsigned long long)value);
	attribute(node, name, text);
}

char *dump(xmlNodePtr node)
{
	xmlBufferPtr text = xmlBufferCreate();
	char *ret = NULL;

	if (text && node && xmlNodeDump(text, node->doc, node, 0, 0) >= 0)
		ret = strdup((const char *)xmlBufferContent(text));
	xmlBufferFree(text);
	return ret;
}

xmlNodePtr find_child(xmlNodePtr parent, const char *name)
{
	xmlNodePtr node = parent ? parent->children : NULL;

	while (node && strcmp((const char *)node->name, name) != 0)
		node = node->next;
	return node;
}
