/* SPDX-License-Identifier: Apache-2.0
 * Queries of a running domain's definition. */
#include "hypervisor/running.h"

#include <errno.h>
#include <libxml/parser.h>
#include <libxml/xpath.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define QUERY_BYTES 256

void running_failed(struct hypervisor_event *ev)
{
	ev->code = -EIO;
	hypervisor_error(ev->text, sizeof ev->text);
}

xmlDocPtr running_load(virDomainPtr dom, struct hypervisor_event *ev)
{
	char *xml = dom ? virDomainGetXMLDesc(dom, 0) : NULL;
	xmlDocPtr doc = NULL;

	if (xml)
		doc = xmlReadMemory(xml, (int)strlen(xml), NULL, NULL, XML_PARSE_NONET | XML_PARSE_NOERROR);
	if (dom && !doc)
		running_failed(ev);
	free(xml);
	return doc;
}

bool running_text(xmlDocPtr doc, char ret[RUNNING_TEXT_BYTES], const char *fmt, ...)
{
	char path[QUERY_BYTES], query[QUERY_BYTES + 32];
	xmlXPathContextPtr context = xmlXPathNewContext(doc);
	xmlXPathObjectPtr result;
	va_list ap;
	bool found;

	va_start(ap, fmt);
	(void)vsnprintf(path, sizeof path, fmt, ap);
	va_end(ap);
	(void)snprintf(query, sizeof query, "string(/domain/devices/%s)", path);
	result = xmlXPathEvalExpression(BAD_CAST query, context);
	CHECK(result && result->stringval);
	found = result->stringval[0] != '\0';
	if (ret)
		text_fit(ret, RUNNING_TEXT_BYTES, (const char *)result->stringval);
	xmlXPathFreeObject(result);
	xmlXPathFreeContext(context);
	return found;
}
