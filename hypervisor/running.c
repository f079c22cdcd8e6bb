/* SPDX-License-Identifier: Apache-2.0
 * Queries of a running domain's definition, and the removal of its devices. */
#include "hypervisor/running.h"

#include <errno.h>
#include <jansson.h>
#include <libvirt/libvirt-qemu.h>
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

/* NULL if the device is gone or will go. */
static const char *unplug_refusal(const json_t *response)
{
	const json_t *error = json_object_get(response, "error");
	const char *class = json_string_value(json_object_get(error, "class"));
	const char *text = json_string_value(json_object_get(error, "desc"));

	if (json_object_get(response, "return"))
		return NULL;
	if (!class || !text)
		return "invalid response";
	return strcmp(class, "DeviceNotFound") == 0 || strstr(text, "in the process of unplug") ? NULL : text;
}

/* libvirt's own functions use freed memory if the guest has just released the device (docs/internals/platform.md). */
bool running_unplug(virDomainPtr dom, const char *alias, struct hypervisor_event *ev)
{
	char command[RUNNING_TEXT_BYTES + 64], *text = NULL;
	const char *refusal;
	json_t *response;

	(void)snprintf(command, sizeof command, "{\"execute\": \"device_del\", \"arguments\": {\"id\": \"%s\"}}",
		       alias);
	if (virDomainQemuMonitorCommand(dom, command, &text, 0) < 0) {
		running_failed(ev);
		return false;
	}
	response = json_loads(text, 0, NULL);
	refusal = unplug_refusal(response);
	if (refusal) {
		ev->code = -EIO;
		(void)snprintf(ev->text, sizeof ev->text, "QEMU: %s", refusal);
	}
	json_decref(response);
	free(text);
	return refusal == NULL;
}
