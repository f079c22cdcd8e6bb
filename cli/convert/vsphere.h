/* SPDX-License-Identifier: Apache-2.0
 * A client for the parts of the vSphere Web Services API that ESXi and vCenter share. It only reads. */
#ifndef KEDGE_CONVERT_VSPHERE_H
#define KEDGE_CONVERT_VSPHERE_H

#include "cli/convert/package.h"
#include "cli/convert/xml.h"

#define VSPHERE_TEXT_BYTES 256

struct vsphere;

struct vsphere_object {
	char type[VSPHERE_TEXT_BYTES], id[VSPHERE_TEXT_BYTES];
};

struct vsphere *vsphere_new(const struct esxi_source *source, watch_fn watch);
struct vsphere *vsphere_free(struct vsphere *v);

/* All other calls need a session. Logging out without one does nothing. */
int vsphere_login(struct vsphere *v, struct err *e);
void vsphere_logout(struct vsphere *v);

/* The @properties (a NULL-terminated list) of @object, or of all objects of @type below @container, which is NULL for
 * the root folder. @ret is the first element "returnval", or NULL; it is valid until the next call. */
int vsphere_get(struct vsphere *v, const struct vsphere_object *object, const char *const *properties,
		const xmlNode **ret, struct err *e);
int vsphere_list(struct vsphere *v, const struct vsphere_object *container, const char *type,
		 const char *const *properties, const xmlNode **ret, struct err *e);

/* The value of a property in a "returnval", or NULL; and the object that such an element refers to. */
const xmlNode *vsphere_property(const xmlNode *result, const char *name);
struct vsphere_object vsphere_object_of(const xmlNode *reference);

/* Append a file of a datastore to @to. */
int vsphere_download(struct vsphere *v, const char *datacenter, const char *datastore, const char *path,
		     struct part *to, struct err *e);

#endif
