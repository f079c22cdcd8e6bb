/* SPDX-License-Identifier: Apache-2.0
 * What policies decide about one object, and the package lists for vulnerability reports. Everything is [any]. */
#ifndef KEDGE_POLICY_POLICY_H
#define KEDGE_POLICY_POLICY_H

#include "proto/resource/resource.h"
#include "features/policy/kinds/policy.h"

#define PACKAGES_RELEASE_PATH   "/etc/os-release"
#define PACKAGES_KERNEL_PATH    "/proc/version"
#define PACKAGES_STATUS_PATH    "/var/lib/dpkg/status"
#define PACKAGES_FILE_BYTES_MAX (16u << 20)

struct policy_object {
	const struct kind *kind;
	const char *name, *project;
	const char *owner;                   /* the name of its VM set, or "" */
	const void *spec;                    /* NULL: the object does not exist */
	const struct msgpack_object *status; /* may be NULL */
	const struct vm_spec *attached;      /* its disks are the attachments of a VM; may be NULL */
};

/* ---- policy.c ---- */

bool policy_selects(const struct policy_spec *p, const struct policy_object *o);

/* NULL: none is valid at @wall. */
const struct policy_exemption *policy_exemption_of(const struct policy_spec *p, const struct policy_object *o,
						   usec_t wall);

/* Append the evidence as one string: the values that fail, or all if none does. @ret may be NULL. */
bool policy_is_met(const struct policy_spec *p, const struct policy_object *o, struct buf *ret);

/* PROTO_E_DENIED if @p refuses the change. A violation that @old has already is no reason. */
[[nodiscard]] int policy_admit(const struct policy_spec *p, const struct policy_object *old,
			       const struct policy_object *o, usec_t wall, struct err *e);

/* ---- defaults.c ---- */

/* Fill the defaults of @p into the packed flat document @doc. An existing object, whose spec is @old, gets only those
 * that it has already, so that applying its file again changes nothing. */
void policy_fill_defaults(const struct policy_spec *p, const struct kind *k, const void *old, struct buf *doc);
/* The same as for a new object, except for the fields that an installed guest or its data depend on. */
void policy_fill_changeable(const struct policy_spec *p, const struct kind *k, struct buf *doc);

/* Give @doc, which is all of the existing @o in the documented shape, the default @c. It replaces only a built-in
 * default. */
enum policy_fix { FIX_NEEDLESS, FIX_IMPOSSIBLE, FIX_FILLED };
enum policy_fix policy_fix(const struct condition *c, const struct policy_object *o, struct buf *doc);

/* ---- packages.c ---- */

/* The code name in the content of an os-release file. False: the system is not Debian. */
bool packages_suite(const char *release, char ret[NAME_BYTES_MAX]);

/* Append what debsecan reads of dpkg's status file, as a string. */
void packages_filter(const char *status, struct buf *ret);
/* The same, in a form that debsecan judges correctly. @system may have the line of PACKAGES_KERNEL_PATH. @listed is
 * from versions_index(), or NULL. */
struct json_t;
void packages_normalize(const char *system, const char *status, const struct json_t *listed, struct buf *ret);

#endif
