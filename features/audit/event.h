/* SPDX-License-Identifier: Apache-2.0
 * The content of an entry of the audit trail. */
#ifndef KEDGE_AUDIT_EVENT_H
#define KEDGE_AUDIT_EVENT_H

#define AUDIT_OBJECT_BYTES_MAX 512
#define AUDIT_DETAIL_BYTES_MAX 256

enum audit_field {
	AUDIT_TIME,
	AUDIT_NODE,
	AUDIT_USER,
	AUDIT_ROLE,
	AUDIT_SOURCE,
	AUDIT_VIA,
	AUDIT_ACTION,
	AUDIT_OBJECT,
	AUDIT_DETAIL,
	AUDIT_OUTCOME,
	AUDIT_CREDENTIAL_ID, /* a line omits it if it is empty */
	AUDIT_FIELDS,
};

/* What happened. NULL is empty, and long text is cut. The time and the node are supplied by the trail. */
struct audit_event {
	const char *text[AUDIT_FIELDS];
};

#endif
