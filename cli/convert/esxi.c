/* SPDX-License-Identifier: Apache-2.0
 * The directory of a VM on ESXi or vCenter as a package. Each file gets its own session, because a download can take
 * longer than a session may be idle. */
#include "cli/convert/vsphere.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define DATACENTERS_MAX 256
#define DEPTH_MAX       16

struct esxi {
	struct package package;
	struct vsphere *server;
	struct vsphere_object vm;
	char datacenter[DEPTH_MAX * VSPHERE_TEXT_BYTES]; /* its path in the inventory */
	char datastore[VSPHERE_TEXT_BYTES];
	char directory[PACKAGE_NAME_BYTES]; /* "", or with a final slash */
};

static int check_powered_off(struct esxi *x, struct err *e)
{
	static const char *const properties[] = {"runtime.powerState", NULL};
	const xmlNode *result = NULL;
	int rc = vsphere_get(x->server, &x->vm, properties, &result, e);

	if (rc == 0 && strcmp(xml_text(vsphere_property(result, properties[0])), "poweredOff") != 0)
		return err_set(e, PROTO_E_CONFLICT, "the VM is not powered off; shut it down and leave it off");
	return rc;
}

static int esxi_open(struct package *p, const char *name, struct part *ret, struct err *e)
{
	struct esxi *x = (struct esxi *)p;
	char path[2 * PACKAGE_NAME_BYTES];
	struct part file = {.fd = -1};
	int rc = part_create(NULL, &file, e);

	(void)snprintf(path, sizeof path, "%s%s", x->directory, name);
	if (rc == 0)
		rc = vsphere_login(x->server, e);
	if (rc == 0)
		rc = vsphere_download(x->server, x->datacenter, x->datastore, path, &file, e);
	vsphere_logout(x->server);
	if (rc == 0)
		rc = vsphere_login(x->server, e);
	if (rc == 0)
		rc = check_powered_off(x, e);
	vsphere_logout(x->server);
	if (rc < 0)
		part_close(&file);
	else
		*ret = file;
	return rc;
}

static void esxi_free(struct package *p)
{
	(void)vsphere_free(((struct esxi *)p)->server);
}

/* Counts the VMs called @name in @datacenter. */
static int search(struct esxi *x, const struct vsphere_object *datacenter, const char *name, struct err *e)
{
	static const char *const properties[] = {"name", NULL};
	const xmlNode *vm = NULL;
	int rc = vsphere_list(x->server, datacenter, "VirtualMachine", properties, &vm, e);

	for (; rc >= 0 && vm; vm = xml_next(vm, "returnval")) {
		if (strcmp(xml_text(vsphere_property(vm, "name")), name) != 0)
			continue;
		x->vm = vsphere_object_of(xml_child(vm, "obj"));
		rc++;
	}
	return rc;
}

static int find_vm(struct esxi *x, const char *name, struct vsphere_object *ret_datacenter, struct err *e)
{
	static const char *const properties[] = {"name", NULL};
	struct vsphere_object *datacenters = xcalloc(DATACENTERS_MAX, sizeof *datacenters);
	const xmlNode *found = NULL;
	int rc = vsphere_list(x->server, NULL, "Datacenter", properties, &found, e), matches = 0;
	size_t n = 0;

	for (; rc == 0 && found && n < DATACENTERS_MAX; found = xml_next(found, "returnval"))
		datacenters[n++] = vsphere_object_of(xml_child(found, "obj"));
	for (size_t i = 0; rc >= 0 && i < n; i++) {
		rc = search(x, &datacenters[i], name, e);
		if (rc > 0) {
			matches += rc;
			*ret_datacenter = datacenters[i];
		}
	}
	free(datacenters);
	if (rc < 0)
		return rc;
	if (matches == 0)
		return err_set(e, PROTO_E_NOT_FOUND, "the server has no VM '%.100s'", name);
	return matches > 1 ? err_set(e, PROTO_E_CONFLICT, "several VMs are called '%.100s'; rename one", name) : 0;
}

/* The path excludes the root folder, which has no parent. */
static int read_datacenter_path(struct esxi *x, struct vsphere_object object, struct err *e)
{
	static const char *const properties[] = {"name", "parent", NULL};

	for (unsigned depth = 0; depth < DEPTH_MAX; depth++) {
		const xmlNode *result = NULL;
		char below[sizeof x->datacenter];
		int rc = vsphere_get(x->server, &object, properties, &result, e);

		if (rc < 0 || !vsphere_property(result, "parent"))
			return rc;
		memcpy(below, x->datacenter, sizeof below);
		(void)snprintf(x->datacenter, sizeof x->datacenter, "%.255s%s%.3800s",
			       xml_text(vsphere_property(result, "name")), depth ? "/" : "", below);
		object = vsphere_object_of(vsphere_property(result, "parent"));
	}
	return err_set(e, PROTO_E_INVALID, "the datacenter is nested in too many folders");
}

/* "[DATASTORE] DIRECTORY/NAME.vmx" */
static int read_location(struct esxi *x, struct err *e)
{
	static const char *const properties[] = {"config.files.vmPathName", NULL};
	const xmlNode *result = NULL;
	int rc = vsphere_get(x->server, &x->vm, properties, &result, e);
	const char *text = xml_text(vsphere_property(result, properties[0])), *path = strstr(text, "] "), *name;

	if (rc < 0)
		return rc;
	if (text[0] != '[' || !path || strlen(text) >= sizeof x->directory)
		return err_set(e, PROTO_E_INVALID, "the VM's files have the unexpected location '%.100s'", text);
	(void)snprintf(x->datastore, sizeof x->datastore, "%.*s", (int)(path - text - 1), text + 1);
	path += strlen("] ");
	name = strrchr(path, '/') ? strrchr(path, '/') + 1 : path;
	memcpy(x->directory, path, (size_t)(name - path));
	text_fit(x->package.main, sizeof x->package.main, name);
	return 0;
}

int package_from_esxi(const struct esxi_source *source, watch_fn watch, struct package **ret, struct err *e)
{
	struct esxi *x = xcalloc(1, sizeof *x);
	struct vsphere_object datacenter = {0};
	int rc;

	x->package = (struct package){.is_remote = true, .watch = watch, .open = esxi_open, .free = esxi_free};
	x->server = vsphere_new(source, watch);
	rc = vsphere_login(x->server, e);
	if (rc == 0)
		rc = find_vm(x, source->vm, &datacenter, e);
	if (rc == 0)
		rc = check_powered_off(x, e);
	if (rc == 0)
		rc = read_datacenter_path(x, datacenter, e);
	if (rc == 0)
		rc = read_location(x, e);
	vsphere_logout(x->server);
	if (rc < 0)
		(void)package_free(&x->package);
	else
		*ret = &x->package;
	return rc;
}
